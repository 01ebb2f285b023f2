//! [`Keys`]: the credentials that sign requests.

/// A pair of keys, perhaps with the token that temporary ones have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys {
    /// Who asks.
    pub access_key: String,
    /// What proves it.
    pub secret_key: String,
    /// What temporary keys come with.
    pub session_token: Option<String>,
}

impl Keys {
    /// Both keys, or `None` if neither is there; what is empty is not. One alone is a mistake, and not a wish to ask
    /// without.
    ///
    /// # Errors
    ///
    /// Returns the missing key, as the end of a sentence.
    pub fn pair(
        access_key: Option<String>,
        secret_key: Option<String>,
        session_token: Option<String>,
    ) -> Result<Option<Self>, &'static str> {
        let given = |text: Option<String>| text.filter(|text| !text.is_empty());
        match (given(access_key), given(secret_key)) {
            (Some(access_key), Some(secret_key)) => {
                Ok(Some(Self { access_key, secret_key, session_token: given(session_token) }))
            }
            (None, None) => Ok(None),
            (Some(_), None) => Err("has an access key without a secret key"),
            (None, Some(_)) => Err("has a secret key without an access key"),
        }
    }
}
