//! Errors of the metadata engine.

use std::io;
use std::path::PathBuf;

/// Result with the engine's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// A failure to store or read the metadata.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// All metadata mirrors have failed. Refuse every write until the node is restarted on working disks.
    #[error("{}", meta::Error::Unavailable)]
    Unavailable,
    /// A file operation failed. The affected mirror is out of service.
    #[error("{operation} failed on {path:?}")]
    Io {
        /// The file operation that failed.
        operation: &'static str,
        /// The file or directory on which the operation failed.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// Stored bytes are damaged, and no other mirror has a valid copy: restore from a peer or a backup.
    #[error("{what} in {path:?} is corrupt at byte {offset}, and no mirror has a valid copy")]
    Corrupt {
        /// The kind of data that is damaged.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The offset of the damage in the file, in bytes.
        offset: u64,
    },
    /// The metadata mirror is out of service because it was replaced. No action is needed.
    #[error("the mirror was replaced")]
    MirrorReplaced,
    /// The serving node no longer retains the requested snapshot. Request the newest one.
    #[error("the snapshot is no longer retained")]
    SnapshotGone,
    /// A fetched snapshot does not match the state hash in its header, although every page was verified. Nothing was
    /// installed. Either the serving node has diverged, or this node derives a different state from the same trees.
    #[error("the snapshot at entry {index} does not match the state hash in its header")]
    WrongState {
        /// Index of the last log entry that the fetched snapshot includes.
        index: u64,
    },
    /// A page or pack of the trees is unusable. The source error determines the remedy.
    #[error("cannot use the metadata trees")]
    Trees(#[from] prolly::Error),
    /// No root record is usable, and the start of the log has been purged. Reattach a missing disk.
    #[error("no root record is usable, and the log is purged up to entry {purged}")]
    NoRoot {
        /// Index of the last entry that was purged from the log.
        purged: u64,
    },
    /// The metadata file has an unsupported format, because a newer release wrote it. Upgrade this node.
    #[error("{what} in {path:?} has a format that this release does not support")]
    Unsupported {
        /// The kind of data in the file whose format is unsupported.
        what: &'static str,
        /// The file.
        path: PathBuf,
    },
    /// Two directories hold the metadata of different clusters: check which disks are mounted where.
    #[error("{first:?} and {second:?} hold the metadata of different clusters")]
    ForeignMirror {
        /// A mirror.
        first: PathBuf,
        /// The second directory, which is a metadata mirror of a different cluster than the first.
        second: PathBuf,
    },
    /// Every available mirror has missed writes. Reattach a disk with a current mirror.
    #[error("the metadata mirror {directory:?} missed writes, and no up-to-date mirror is available")]
    StaleMirrors {
        /// The directory of one of the metadata mirrors that have missed writes.
        directory: PathBuf,
    },
    /// Two mirrors were written independently (split brain). Choose one to keep, and empty the other.
    #[error("the metadata mirrors {first:?} and {second:?} have diverged")]
    Diverged {
        /// A mirror.
        first: PathBuf,
        /// The second of the two metadata mirrors that were written independently.
        second: PathBuf,
    },
    /// A durable log record is missing from every mirror. Reattach a missing disk, or restore from a backup.
    #[error("record {sequence} of the metadata log was durable, but is missing from every mirror")]
    LogHole {
        /// Sequence number of the missing log record.
        sequence: u64,
    },
    /// The appended entry does not continue the log, or is too large. This is a bug in the caller.
    #[error("entry {index} cannot be appended to a log that continues at {expected}")]
    NotConsecutive {
        /// Index of the log entry that was refused.
        index: u64,
        /// Index that the next entry must have.
        expected: u64,
    },
    /// A write to the disk timed out. Its mirror is out of service.
    #[error("write to {directory:?} timed out")]
    Stalled {
        /// The mirror.
        directory: PathBuf,
    },
    /// The metadata state machine returned an error.
    #[error(transparent)]
    Meta(#[from] meta::Error),
}

impl Error {
    /// Returns whether the disk or its quota was full. This condition is temporary and does not indicate a faulty disk.
    pub(crate) fn is_full(&self) -> bool {
        let kind = match self {
            Self::Io { source, .. } | Self::Trees(prolly::Error::Io { source, .. }) => source.kind(),
            _ => return false,
        };
        matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
    }
}

/// Formats the chain of causes of `error` for the log. Returns `None` if it has no cause.
pub(crate) fn causes(error: &dyn std::error::Error) -> Option<String> {
    let cause = error.source()?;
    Some(causes(cause).map_or_else(|| cause.to_string(), |rest| format!("{cause}: {rest}")))
}

impl From<Error> for meta::Error {
    /// Converts a metadata engine error to the error that readers of views and proposers of commands receive.
    fn from(error: Error) -> Self {
        match error {
            Error::Meta(error) => error,
            Error::Unavailable => Self::Unavailable,
            error => Self::Storage(Box::new(error)),
        }
    }
}
