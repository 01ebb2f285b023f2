//! [`Keys`]: the credentials that sign requests.

/// An access key and its secret key, with a session token if they are temporary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys {
    /// The access key id.
    pub access_key: String,
    /// The secret key.
    pub secret_key: String,
    /// The session token of temporary credentials.
    pub session_token: Option<String>,
}

impl Keys {
    /// Combines an access key and a secret key, or returns `None` if both are missing. An empty string counts as
    /// missing.
    ///
    /// # Errors
    ///
    /// Fails if only one key is given, which is a mistake and not a request for anonymous access. The error describes
    /// the missing key, as the end of a sentence.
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
