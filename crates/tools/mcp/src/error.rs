//! Errors of tools and of the sandbox. Protocol errors are in `message`.

/// The reason why a tool failed, or why a sandbox cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct the argument.
    #[error("invalid argument {name:?}: {reason}")]
    Argument {
        /// The name of the argument.
        name: String,
        /// The rule that it violates.
        reason: String,
    },
    /// The service refused a request or is unreachable.
    #[error("{}", describe(.0))]
    Request(#[from] s3_client::Error),
    /// Choose another name for the fork.
    #[error("the bucket {fork} is not a sandbox of {origin}; choose another name with --fork")]
    Unrelated {
        /// The name that the fork should have.
        fork: String,
        /// The sandboxed bucket.
        origin: String,
    },
    /// Restart the server to create a new fork.
    #[error("the fork {fork} has been deleted; restart `stonecrop mcp` to create a new one")]
    ForkDeleted {
        /// The name of the fork.
        fork: String,
    },
    /// Request less data.
    #[error("the result exceeds the size limit; {advice}")]
    TooLarge {
        /// How to get a smaller result.
        advice: String,
    },
    /// Retry later.
    #[error("too many calls are in progress; retry when one has finished")]
    Busy,
    /// Request less work, or retry.
    #[error("the call timed out; if it was a write, check whether it took effect")]
    Timeout,
}

/// The result of a tool or a sandbox operation.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn argument(name: &str, reason: &str) -> Self {
        Self::Argument { name: name.chars().take(64).collect(), reason: reason.to_owned() }
    }

    pub(crate) fn response(operation: &'static str, what: &'static str) -> Self {
        Self::Request(s3_client::Error::InvalidResponse { operation, what })
    }
}

/// Keeps only the code and the message of an error response, whose other fields can quote the session token.
fn describe(error: &s3_client::Error) -> String {
    error.refusal().map_or_else(|| error.summary(), |refusal| format!("{}: {}", refusal.code, refusal.message))
}
