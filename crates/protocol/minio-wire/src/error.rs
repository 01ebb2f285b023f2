//! The errors of decryption.

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// The reason why a payload cannot be decrypted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The payload is too short, or names no known algorithm. The sender has probably not encrypted it.
    #[error("the payload is not encrypted with a known algorithm")]
    Format,
    /// The payload was changed, or was encrypted with another password.
    #[error("the payload is damaged, or was encrypted with another secret key")]
    Authentication,
}
