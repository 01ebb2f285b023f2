//! Validation errors of credentials.

/// A configured access key or secret key has an invalid format.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum Error {
    /// The access key is not 3 to 128 letters, digits, `_`, `-`, `.`, `@` or `+`.
    #[error("access key must be 3 to 128 letters, digits and '_', '-', '.', '@', '+'")]
    BadAccessKey,
    /// The secret key is not 8 to 128 visible ASCII characters.
    #[error("secret key must be 8 to 128 visible ASCII characters")]
    BadSecretKey,
    /// The secret key of a MinIO identity has a wrong size or a control character.
    #[error("secret key must be 8 to 1024 bytes without control characters")]
    BadPassphrase,
}

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;
