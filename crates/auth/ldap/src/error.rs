//! Errors of LDAP authentication.

/// The reason why a user was not authenticated.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The name or the password is wrong. The error does not reveal which.
    #[error("the user name or the password is wrong")]
    Refused,
    /// The LDAP login timed out. It can be retried later.
    #[error("the request to the LDAP server timed out")]
    Timeout,
    /// The LDAP attribute with the user's name is unreadable. The service account or the user needs read access to it.
    #[error("the group filter requires the user name, but the attribute {attribute} cannot be read")]
    UnreadableName {
        /// The LDAP attribute that holds the user's name.
        attribute: String,
    },
    /// An LDAP operation failed. Check the server and the settings.
    #[error("the LDAP operation failed: {0}")]
    Failed(#[from] ldap3::LdapError),
}
