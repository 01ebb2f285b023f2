//! Errors of operations on a backup repository.

use std::io;
use std::path::PathBuf;

/// The reason why an operation on a repository fails.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No repository exists at this location. The location is wrong, or the repository must be created first.
    #[error("no repository exists at this location: create it with `stonecrop backup init`")]
    NoRepository,
    /// The location for a new repository already contains files.
    #[error("the location is not empty: a new repository requires an empty location")]
    NotEmpty,
    /// The key file does not contain a valid key.
    #[error("invalid key file: expected 64 hexadecimal digits")]
    NoKey,
    /// The encryption key does not belong to this backup repository.
    #[error("the key does not belong to this repository")]
    WrongKey,
    /// A repository file is missing or corrupt. `stonecrop backup run --full` creates a restore point that needs no
    /// older file.
    #[error("{name} is missing or corrupt")]
    Damaged {
        /// The missing or corrupt repository file, or the affected item within a file.
        name: String,
    },
    /// A concurrent backup run has added a restore point first. The failed run can be repeated.
    #[error("a concurrent backup run finished first, so this run added no restore point")]
    Overtaken,
    /// The repository was unmounted or replaced during the command. It must be mounted again before a retry.
    #[error("the repository was removed or replaced while the command was running")]
    Exchanged,
    /// The cluster lacks the data of the last backup, and appears to be an unrestored replacement. The operator must
    /// restore it, or accept the loss.
    #[error(
        "nothing was saved, because the cluster has none of the buckets of the last backup and lacks the data of \
         {bucket}. Restore the backup first. If the data was deleted on purpose, run once with --allow-missing"
    )]
    Replaced {
        /// The first backed-up bucket whose data is missing from the cluster.
        bucket: String,
    },
    /// The bucket is only partly restored. The operator must complete the restore, or promote the bucket.
    #[error("the bucket was not saved, because its restore is incomplete")]
    BeingRestored,
    /// A restore point that pruning would keep is damaged. The operator must replace the damaged files, or delete the
    /// point.
    #[error(
        "nothing was deleted, because a restore point that would be kept cannot be restored: {problem}. Run \
         `stonecrop backup verify` to list all corrupt restore points"
    )]
    KeptPointDamaged {
        /// The first problem that the verification of the kept restore points has found.
        problem: String,
    },
    /// The target bucket of a restore may be public. The operator must make it private, or restore into another bucket.
    #[error(
        "nothing was restored, because the bucket has its own policy or ACL that may make the objects public. Remove \
         it (`stonecrop public s3://BUCKET none`), or specify a new bucket with --into"
    )]
    Public,
    /// A copy under another name would lack restrictions of the saved bucket. The message states the remedy.
    #[error("nothing was restored, because the copy would lack the restrictions of the saved bucket: {0}")]
    Unrestricted(&'static str),
    /// The target bucket of a restore holds other objects. The backup can be restored under another name.
    #[error(
        "the bucket exists and contains other objects, which a restore never replaces: specify another bucket with \
         --into"
    )]
    Occupied,
    /// A local file operation failed, for example because of permissions or a full disk.
    #[error("cannot access {path:?}: {source}")]
    File {
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// A request to the S3 service that stores the repository failed.
    #[error("repository request failed: {0}")]
    Storage(replication_client::Error),
    /// A request to the cluster failed.
    #[error(transparent)]
    Cluster(#[from] replication_client::Error),
}

/// The result of an operation on a backup repository.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn damaged(name: impl Into<String>) -> Self {
        Self::Damaged { name: name.into() }
    }

    /// Returns whether the cluster rejected one request with a 4xx status, so that other requests may still succeed.
    pub(crate) fn is_refusal(&self) -> bool {
        let Self::Cluster(replication_client::Error::Request(s3_client::Error::Refused { status, .. })) = self else {
            return false;
        };
        status.is_client_error()
    }
}

impl From<s3_client::Error> for Error {
    fn from(error: s3_client::Error) -> Self {
        Self::Storage(error.into())
    }
}

/// Turns [`Error::Damaged`] into `None`.
pub(crate) fn unless_damaged<T>(read: Result<T>) -> Result<Option<T>> {
    match read {
        Err(Error::Damaged { .. }) => Ok(None),
        read => read.map(Some),
    }
}
