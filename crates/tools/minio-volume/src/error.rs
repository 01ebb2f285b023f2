//! The errors of this crate.

use std::io;
use std::path::{Path, PathBuf};

use crate::KeyError;

const NETWORK_IMPORT: &str = "start MinIO and copy its data with `stonecrop import`";

/// The result of reading a volume.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a volume cannot be read. Only [`Error::Unreadable`] allows the caller to continue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// One version is lost or undecodable. Omit it with [`crate::Key::omit`].
    #[error("{reason}")]
    Unreadable {
        /// The cause, which is the same in each run.
        reason: &'static str,
    },
    /// No directory is a drive.
    #[error("no valid .minio.sys/format.json is in {paths:?}: give the directories of MinIO's command line")]
    NoVolume {
        /// The given directories.
        paths: Vec<PathBuf>,
    },
    /// Only MinIO can read the volume.
    #[error("{path:?} has MinIO's format {format:?}, which is not supported: {NETWORK_IMPORT}")]
    Unsupported {
        /// The drive, or the directory of an object.
        path: PathBuf,
        /// The name of the format.
        format: String,
    },
    /// The drive no longer holds MinIO's data.
    #[error("MinIO's files in {path:?} were freed after a conversion: serve the directory with `stonecrop server`")]
    Freed {
        /// The drive.
        path: PathBuf,
    },
    /// The drives do not belong together.
    #[error("{one:?} and {other:?} belong to different MinIO deployments: give the drives of only one")]
    TwoDeployments {
        /// A drive of one deployment.
        one: PathBuf,
        /// A drive of the other.
        other: PathBuf,
    },
    /// Two directories have the same drive ID.
    #[error("{one:?} and {other:?} are the same MinIO drive, or copies of it: give each drive once")]
    DriveTwice {
        /// The first directory.
        one: PathBuf,
        /// The second directory.
        other: PathBuf,
    },
    /// A set could hold versions of which no given drive has a record.
    #[error(
        "a MinIO erasure set of {drive_count} drives is below its read quorum of {}, with the complete drives \
         {found:?}: mount and give all drives of MinIO's command line, and let MinIO finish any healing",
        drive_count.div_ceil(2)
    )]
    BelowQuorum {
        /// The size of the set.
        drive_count: usize,
        /// The drives of the set that were given and are not healing.
        found: Vec<PathBuf>,
    },
    /// A pool was omitted, or no longer belongs to the deployment.
    #[error(
        "MinIO last ran with the pools {expected:?}, but the given drives form {found_count}: give the drives of \
         exactly these pools"
    )]
    Pools {
        /// MinIO's argument for each pool.
        expected: Vec<String>,
        /// The number of given pools.
        found_count: usize,
    },
    /// A bucket is outside its drive.
    #[error("the bucket {path:?} is a symbolic link: move or mount its directory there, or {NETWORK_IMPORT}")]
    LinkedBucket {
        /// The link.
        path: PathBuf,
    },
    /// The static key is missing or wrong.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// A directory cannot be listed, or a file cannot be read for another reason than damage.
    #[error("cannot read {path:?}: {cause}; check the mount, and run as a user who can read all of MinIO's files")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        cause: io::Error,
    },
    /// The caller has stopped a survey.
    #[error("the survey of MinIO's volume was cancelled")]
    Cancelled,
}

impl Error {
    pub(crate) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        |cause| Self::Io { path: path.to_owned(), cause }
    }
}
