//! The errors of metadata operations.

use crate::level::FeatureLevel;
use crate::view::TreeId;

/// Result with the metadata's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// Why an operation on the metadata failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// All metadata mirrors, or half of the node's disks, have failed. Every write is refused until the node is
    /// restarted on working disks.
    #[error("the metadata cannot be written: too many of the node's disks have failed")]
    Unavailable,
    /// A lookup restricted to memory ([`crate::InMemory`]) needs a page from disk. Retry on the full view, in a context
    /// that may block.
    #[error("a page is not in memory")]
    NotInMemory,
    /// Too many commands are queued. Nothing was changed; retry later.
    #[error("too many metadata commands are queued: nothing was changed")]
    Overloaded,
    /// The metadata disks are full. Nothing was changed; delete data or add space. Commands that add no data are still
    /// accepted.
    #[error("the metadata disks are full: nothing was changed")]
    Full,
    /// No quorum of voters is reachable. Nothing was changed; retry later or on another node.
    #[error("no quorum of voters is reachable: nothing was changed")]
    NoQuorum,
    /// The commit timed out and its outcome is unknown. The command may take effect at any later time, or never.
    #[error("the metadata commit timed out: the change may still take effect")]
    OutcomeUnknown,
    /// The node is shutting down. Nothing was changed; retry on another node, or on this one after its restart.
    #[error("the node is stopping: nothing was changed")]
    Stopping,
    /// The value under a key cannot be decoded by this release. The caller must stop: the state is corrupt, or a newer
    /// release wrote it.
    #[error("unreadable record in {tree:?} at key {key:02x?}")]
    Record {
        /// The tree that holds the undecodable record.
        tree: TreeId,
        /// Its key.
        key: Vec<u8>,
        /// The decoding error.
        source: CodecError,
    },
    /// This release does not support the feature level of the data. Start a later release.
    #[error(
        "the data has feature level {level}, but this release supports only up to level {highest}: start a later \
         release"
    )]
    Unreached {
        /// The feature level of the data.
        level: FeatureLevel,
        /// The highest feature level that this release supports.
        highest: FeatureLevel,
    },
    /// The operation needs a feature level that the cluster does not have yet. Nothing was changed.
    #[error("finish the upgrade first: `stonecrop admin upgrade finish`")]
    UpgradeUnfinished,
    /// Two metadata records contradict each other. Stop and run `fsck`.
    #[error("inconsistent metadata: {0}")]
    Inconsistent(&'static str),
    /// The records that a scan has read do not add up to the summary of their tree. The scan may have missed records,
    /// so its result must not be used. Report this bug.
    #[error("the records read from {tree:?} do not add up to the summary of the tree")]
    Miscounted {
        /// The tree that was read.
        tree: TreeId,
    },
    /// The storage engine cannot read the state. The message gives the remedy.
    #[error(transparent)]
    Storage(Box<dyn std::error::Error + Send + Sync>),
}

/// The reason why bytes are not a canonical record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The record is of another kind than expected.
    #[error("expected a record of kind {expected:#04x}, found {found:#04x}")]
    Kind {
        /// The record kind that the tree key calls for.
        expected: u8,
        /// The kind that the record has.
        found: u8,
    },
    /// A newer release wrote the record. Upgrade this node.
    #[error("record of kind {kind:#04x} has version {version}, which this release does not support")]
    Version {
        /// The kind of the record.
        kind: u8,
        /// Its version.
        version: u8,
    },
    /// The encoded record ends within a field.
    #[error("record is truncated")]
    Truncated,
    /// Extra bytes follow the record's last field.
    #[error("record has {0} trailing bytes")]
    Trailing(usize),
    /// A required field is absent from the record.
    #[error("field {0} is missing")]
    Missing(u8),
    /// The value is valid, but is not in its canonical (shortest and sorted) encoding.
    #[error("{0} is not in canonical form")]
    NotCanonical(&'static str),
    /// The record has a value that the format does not allow.
    #[error("invalid {0}")]
    Invalid(&'static str),
}
