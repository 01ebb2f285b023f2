//! The error type for key access and decryption.

/// The result of an operation on encryption keys or encrypted bytes.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An error in obtaining a key or decrypting data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The key service has no key with this name. Report it to the client.
    #[error("the key {name:?} does not exist")]
    NoSuchKey {
        /// The name of the key that the key service does not have.
        name: String,
    },
    /// The key service denies this server access to the key. Report it to the client and the operator.
    #[error("the key service denied access to the key {name:?}")]
    KeyRefused {
        /// The name of the key to which the key service denies access.
        name: String,
    },
    /// The object is encrypted with SSE-C, but the request has no key.
    #[error("the object is encrypted with SSE-C, but the request has no customer-provided key")]
    CustomerKeyMissing,
    /// The request's SSE-C key is not the one that the object is encrypted with.
    #[error("the customer-provided key does not match the object's key")]
    CustomerKeyWrong,
    /// The request has an SSE-C key, but the object is not encrypted with SSE-C.
    #[error("the object is not encrypted with a customer-provided key")]
    CustomerKeyUnexpected,
    /// The key service is unreachable or returned an unusable response. Retry later.
    #[error("the key service is unavailable: {reason}")]
    ServiceUnavailable {
        /// The reason why the request to the key service failed.
        reason: String,
    },
    /// A wrapped key, an envelope or a chunk is malformed or fails authentication. The data must not be served.
    #[error("{what} is corrupt")]
    Damaged {
        /// A description of the damaged item: a wrapped key, an envelope or a chunk.
        what: &'static str,
    },
    /// A key file or another setting of a key service is invalid.
    #[error("{reason}")]
    Setting {
        /// A description of what is invalid in the key file or key service setting.
        reason: String,
    },
}
