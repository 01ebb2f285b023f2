//! Why a user is not authenticated.

/// Why a user is not authenticated.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the name or the password. Which of them is wrong is not told.
    #[error("the user name or the password is wrong")]
    Refused,
    /// Try again later.
    #[error("the LDAP server does not answer in time")]
    Timeout,
    /// Let the service account, or the user, read the attribute.
    #[error("the group filter needs the user's name, and the attribute {attribute} cannot be read")]
    UnreadableName {
        /// The attribute that holds the name.
        attribute: String,
    },
    /// Check the server and the settings.
    #[error("the LDAP server cannot be used: {0}")]
    Failed(#[from] ldap3::LdapError),
}
