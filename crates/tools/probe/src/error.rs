//! The reasons why a probe cannot start or continue.

/// The reason why a probe cannot start or continue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request failed. Another node or a later attempt may succeed.
    #[error("cannot {action} through {node}: {reason}")]
    Request {
        /// The purpose of the request.
        action: &'static str,
        /// The S3 URL of the node.
        node: String,
        /// The summary of the client's error.
        reason: String,
    },
    /// The bucket lacks the probe's tag, or has the tag of another bucket. It must not be changed.
    #[error(
        "the bucket {bucket} at {node} is not the probe's own: choose an unused name with --bucket, and addresses \
         of one cluster"
    )]
    ForeignBucket {
        /// The bucket name.
        bucket: String,
        /// The S3 URL of the node.
        node: String,
    },
    /// The bucket would keep every write. Its versioning must be suspended.
    #[error("the bucket {bucket} would grow without limit, because its versioning is enabled: suspend it")]
    Versioned {
        /// The bucket name.
        bucket: String,
    },
    /// The metrics address is unusable. Another one must be chosen.
    #[error("cannot serve metrics at {address}")]
    Listen {
        /// The requested address.
        address: std::net::SocketAddr,
        /// The operating system's error.
        source: std::io::Error,
    },
}

/// The result of an operation of the probe.
pub type Result<T> = std::result::Result<T, Error>;
