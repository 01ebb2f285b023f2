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
    Storage(peer::Error),
    /// Check the cluster.
    #[error(transparent)]
    Cluster(#[from] peer::Error),
}

/// Result of this crate.
pub type Result<T> = std::result::Result<T, Error>;

impl Error {
    pub(crate) fn damaged(name: impl Into<String>) -> Self {
        Self::Damaged { name: name.into() }
    }
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        Self::Storage(error.into())
    }
}
