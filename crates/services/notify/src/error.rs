//! Why something cannot be done with a target.

/// Why something cannot be done with a target.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the setting. What was given is not repeated: it may be a secret.
    #[error("a target is NAME=URL, with a name of 1 to 64 letters, digits, `-`, `_` and `.`")]
    Name,
    /// Correct the URL.
    #[error("the URL of {name} {fault}")]
    Url {
        /// The name of the target.
        name: String,
        /// What is wrong.
        fault: String,
    },
    /// Give another name, or `NAME:kind`.
    #[error("no target, or more than one, has this name")]
    NoSuchTarget,
    /// Check the target.
    #[error("{reason}")]
    Undelivered {
        /// What it or the network says, without secrets.
        reason: String,
    },
    /// Try again.
    #[error(transparent)]
    Store(#[from] store::Error),
}

/// The result of this crate.
pub type Result<T> = std::result::Result<T, Error>;
