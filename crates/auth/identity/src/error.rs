//! Errors of identity operations and access key lookups.

use iam::PolicyError;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// The error of an identity operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The IAM entity does not exist.
    #[error("The {what} with name {name} cannot be found.")]
    NoSuchEntity {
        /// The entity type.
        what: &'static str,
        /// The entity name.
        name: String,
    },
    /// The name is already in use by another IAM entity.
    #[error("{what} with name {name} already exists.")]
    EntityAlreadyExists {
        /// The entity type.
        what: &'static str,
        /// The entity name.
        name: String,
    },
    /// The IAM entity cannot be deleted, because it has dependents that must be removed first.
    #[error("Cannot delete entity, must {0} first.")]
    DeleteConflict(&'static str),
    /// The operation would exceed an IAM quota.
    #[error("Cannot exceed quota for {what}: {limit}")]
    LimitExceeded {
        /// The name of the quota.
        what: &'static str,
        /// The maximum that the quota allows.
        limit: usize,
    },
    /// The policy document is invalid.
    #[error("{0}")]
    MalformedPolicy(#[from] PolicyError),
    /// A parameter has an invalid format or is out of range.
    #[error("{0}")]
    Validation(String),
    /// A parameter is well formed but not acceptable for this operation.
    #[error("{0}")]
    InvalidInput(String),
    /// The operation would change a built-in policy, which is not allowed.
    #[error("Policy {0} is managed by the server and cannot be changed.")]
    Unmodifiable(String),
    /// The root secret does not unwrap the sealing key. To change the secret, start the server once with the previous
    /// one as well.
    #[error(
        "user secrets are encrypted under a different root secret key: set the current key. To change the key, start \
         the server once with the previous key in STONECROP_PREVIOUS_SECRET_KEY, which re-encrypts the secrets"
    )]
    OtherRootSecret,
    /// A stored identity document cannot be read. Restore it, or delete the entity that it describes.
    #[error("cannot read the identity document {name}")]
    Damaged {
        /// The document's name.
        name: String,
    },
    /// Concurrent identity changes prevented the commit. The operation can be retried.
    #[error("too many concurrent identity changes")]
    Contended,
    /// The metadata operation failed. It can be retried later.
    #[error("the metadata is unavailable")]
    Meta(#[from] meta::Error),
}

impl Error {
    pub(crate) fn no_such(what: &'static str, name: &str) -> Self {
        Self::NoSuchEntity { what, name: name.to_owned() }
    }

    pub(crate) fn exists(what: &'static str, name: &str) -> Self {
        Self::EntityAlreadyExists { what, name: name.to_owned() }
    }
}

/// The error of an access key lookup.
#[derive(Debug, thiserror::Error)]
pub enum LookUpError {
    /// The access key does not exist, is inactive or has expired.
    #[error("the access key does not exist")]
    UnknownKey,
    /// The session token was not issued by this cluster, belongs to another key, or is no longer valid for its subject.
    #[error("the session token is not valid")]
    BadToken,
    /// The temporary credentials have expired.
    #[error("the session token has expired")]
    Expired,
    /// The access key lookup itself failed, so the key may still be valid.
    #[error(transparent)]
    Failed(#[from] Error),
}

impl From<meta::Error> for LookUpError {
    fn from(error: meta::Error) -> Self {
        Self::Failed(error.into())
    }
}
