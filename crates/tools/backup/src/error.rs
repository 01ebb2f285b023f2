//! Why work on a repository fails.

use std::io;
use std::path::PathBuf;

/// Why work on a repository fails.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Correct its name, or make it.
    #[error("there is no repository: `stonecrop backup init` makes one")]
    NoRepository,
    /// Choose another place.
    #[error("a repository needs an empty place, and this one has files")]
    NotEmpty,
    /// Name the right file.
    #[error("a key file has 64 hexadecimal digits")]
    NoKey,
    /// Name the right file.
    #[error("the key does not open this repository")]
    WrongKey,
    /// `stonecrop backup run --full` makes a point that needs no older file.
    #[error("{name} is missing or damaged")]
    Damaged {
        /// A file of the repository, or what is in one.
        name: String,
    },
    /// Run it again.
    #[error("another run has ended meanwhile, so this one adds no restore point")]
    Overtaken,
    /// Mount the repository, and run the command again.
    #[error("the repository has disappeared or was exchanged while the command was running")]
    Exchanged,
    /// Restore the cluster first, or accept the loss.
    #[error(
        "nothing was saved, because the cluster has none of the buckets that were saved last, and lacks the data of \
         {bucket}. Restore it first. If the data was deleted on purpose, run once with --allow-missing"
    )]
    Replaced {
        /// The first bucket whose data is missing.
        bucket: String,
    },
    /// Complete the restore, or promote the bucket.
    #[error("the bucket was not saved, because its restore is incomplete")]
    BeingRestored,
    /// Replace the damaged files, or delete the point.
    #[error(
        "nothing was deleted, because a point that would stay cannot be restored: {problem}. \
         `stonecrop backup verify` lists all damaged points"
    )]
    KeptPointDamaged {
        /// The first problem that the verification has found.
        problem: String,
    },
    /// Close the bucket, or restore into another one.
    #[error(
        "nothing was restored, because the bucket has a policy or an ACL of its own that may make the objects public. \
         Remove it (`stonecrop public s3://BUCKET none`), or name a new bucket with --into"
    )]
    Public,
    /// Restore it under another name.
    #[error("the bucket is there and has other objects, which a restore never replaces: --into names another")]
    Occupied,
    /// Look at the file, the permissions, the space on the disk.
    #[error("cannot use {path:?}: {source}")]
    File {
        /// The file or directory.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// Check the service that has the repository.
    #[error("the repository: {0}")]
    Storage(replication_client::Error),
    /// Check the cluster.
    #[error(transparent)]
    Cluster(#[from] replication_client::Error),
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn damaged(name: impl Into<String>) -> Self {
        Self::Damaged { name: name.into() }
    }

    /// Returns whether the cluster has refused one request, so that others may still succeed.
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
