//! The errors of operations on notification targets.

/// Why an operation on a target failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A `--notify` value is not `NAME=URL` with a valid name. The input is not quoted, because it may contain a
    /// secret.
    #[error("a target must be NAME=URL, with a name of 1 to 64 letters, digits, `-`, `_` and `.`")]
    Name,
    /// The URL of a notification target is invalid. Correct it.
    #[error("the URL of {name} {fault}")]
    Url {
        /// The name of the target.
        name: String,
        /// A description of the problem with the target's URL.
        fault: String,
    },
    /// The name of the notification target is unknown or ambiguous. Use another name, or `NAME:kind`.
    #[error("the target name is unknown or ambiguous")]
    NoSuchTarget,
    /// A test delivery failed. Check the target.
    #[error("{reason}")]
    Undelivered {
        /// The error from the target or the network, with secrets removed.
        reason: String,
    },
    /// The object store failed. Retry.
    #[error(transparent)]
    Store(#[from] store::Error),
}

/// The result of an operation on notification targets.
pub type Result<T> = std::result::Result<T, Error>;
