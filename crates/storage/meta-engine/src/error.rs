//! Why the metadata cannot be kept, or cannot be read where it is kept.

use std::io;
use std::path::PathBuf;

/// Result with the engine's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// Why the metadata cannot be kept, or cannot be read where it is kept.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No mirror of the metadata works any more: refuse every write until the node is restarted on working disks.
    #[error("{}", meta::Error::Unavailable)]
    Unavailable,
    /// The call on the file failed; its mirror is out of service.
    #[error("{operation} failed on {path:?}")]
    Io {
        /// What was tried.
        operation: &'static str,
        /// On which file or directory.
        path: PathBuf,
        /// What the system says.
        source: io::Error,
    },
    /// Stored bytes are damaged, and no other mirror has a valid copy: restore from a peer or a backup.
    #[error("{what} in {path:?} is damaged at byte {offset}, and no mirror has a valid copy")]
    Corrupt {
        /// What should be there.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// Where in the file.
        offset: u64,
    },
    /// Another directory took the mirror's place; nothing to do.
    #[error("the mirror was replaced")]
    MirrorReplaced,
    /// The snapshot that was to be fetched is not kept any more where it was: ask for the newest one.
    #[error("the snapshot is not kept any more")]
    SnapshotGone,
    /// A fetched snapshot is not what its header says, though every page has its hash: nothing was installed. The node
    /// that made it has diverged, or this one makes other states of the same trees.
    #[error("the snapshot of entry {index} is not what its header says")]
    WrongState {
        /// Index of the entry applied last.
        index: u64,
    },
    /// A page or pack of the trees cannot be used; see the source for what to do.
    #[error("cannot use the metadata trees")]
    Trees(#[from] prolly::Error),
    /// No root record can be used, and the log alone does not reach back to the beginning: bring back a missing disk.
    #[error("no usable root record, and the log begins after entry {purged}")]
    NoRoot {
        /// Index of the last entry that is not in the log.
        purged: u64,
    },
    /// Newer software wrote it; upgrade this one.
    #[error("{what} in {path:?} has a format that this software does not know")]
    Unsupported {
        /// What should be there.
        what: &'static str,
        /// The file.
        path: PathBuf,
    },
    /// Two directories hold the metadata of different clusters: check which disks are mounted where.
    #[error("{first:?} and {second:?} hold the metadata of different clusters")]
    ForeignMirror {
        /// A mirror.
        first: PathBuf,
        /// One that does not belong with it.
        second: PathBuf,
    },
    /// All mirrors found missed writes: bring back a disk that did not.
    #[error("{directory:?} missed writes, and no mirror that has them is there")]
    StaleMirrors {
        /// One of them.
        directory: PathBuf,
    },
    /// Two mirrors were each written without the other: decide which one to keep, and empty the other.
    #[error("the metadata mirrors {first:?} and {second:?} went separate ways")]
    Diverged {
        /// A mirror.
        first: PathBuf,
        /// One that contradicts it.
        second: PathBuf,
    },
    /// A durable record of the log is on no mirror any more: bring back a missing disk, or restore from a backup.
    #[error("record {sequence} of the metadata log was durable, and no mirror has it")]
    LogHole {
        /// Number of the record.
        sequence: u64,
    },
    /// The entry does not continue the log, or is too large: a mistake of the caller.
    #[error("entry {index} cannot be appended to a log that continues at {expected}")]
    NotConsecutive {
        /// Index of the entry.
        index: u64,
        /// Index that the next entry must have.
        expected: u64,
    },
    /// The disk did not answer in time; its mirror is out of service.
    #[error("writing to {directory:?} takes too long")]
    Stalled {
        /// The mirror.
        directory: PathBuf,
    },
    /// The state machine says why.
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

impl Error {
    /// Whether there was no space on the disk: that passes, and nothing else is wrong with it.
    pub(crate) fn is_full(&self) -> bool {
        let kind = match self {
            Self::Io { source, .. } | Self::Trees(prolly::Error::Io { source, .. }) => source.kind(),
            _ => return false,
        };
        matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }
}

impl From<Error> for meta::Error {
    /// What whoever reads a view or proposes a command is told.
    fn from(error: Error) -> Self {
        match error {
            Error::Meta(error) => error,
            Error::Unavailable => Self::Unavailable,
            error => Self::Storage(Box::new(error)),
        }
    }
}
