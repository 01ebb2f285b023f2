//! Why an operation on the metadata failed.

use crate::level::Level;
use crate::view::TreeId;

/// Result with the metadata's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// Why an operation on the metadata failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No mirror of the metadata works any more: refuse every write until the node is restarted on working disks.
    #[error("the metadata cannot be written: no mirror works")]
    Unavailable,
    /// Only what is in memory was asked for ([`crate::InMemory`]), and that is not enough: ask the whole view, where
    /// blocking is allowed.
    #[error("a page is not in memory")]
    NotInMemory,
    /// Try again later: nothing was changed.
    #[error("too many commands are waiting: nothing was changed")]
    Overloaded,
    /// Delete something, or give the disks space: nothing was changed. Commands that add nothing are taken.
    #[error("the disks with the metadata are full: nothing was changed")]
    Full,
    /// Try again later, or at another node: nothing was changed.
    #[error("no majority of the nodes that decide can be reached: nothing was changed")]
    NoQuorum,
    /// Nobody knows yet: the command may take effect at any later time, or never.
    #[error("the command was not decided in time")]
    Undecided,
    /// Ask another node, or this one after its restart: nothing was changed.
    #[error("the node is stopping: nothing was changed")]
    Stopping,
    /// The bytes under a key are no record that this version understands. Stop: the state is damaged, or newer software
    /// wrote it.
    #[error("unreadable record in {tree:?} at key {key:02x?}")]
    Record {
        /// The tree that holds the record.
        tree: TreeId,
        /// Its key.
        key: Vec<u8>,
        /// What is wrong with it.
        source: CodecError,
    },
    /// Start a later release: this one does not reach the level of the data.
    #[error("this data has level {level}, and this release reaches level {highest}: start a later release")]
    Unreached {
        /// The data's level.
        level: Level,
        /// The highest that this program reaches.
        highest: Level,
    },
    /// It belongs to a level that the cluster does not have yet: nothing was changed.
    #[error("finish the upgrade first: `stonecrop admin upgrade finish`")]
    UpgradeUnfinished,
    /// Two records contradict each other. Stop and run `fsck`.
    #[error("inconsistent metadata: {0}")]
    Inconsistent(&'static str),
    /// What keeps the state cannot read it: the message says what to do.
    #[error(transparent)]
    Storage(Box<dyn std::error::Error + Send + Sync>),
}

/// Why bytes are no canonical record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// Another kind of record was expected here.
    #[error("record of kind {found:#04x} where {expected:#04x} belongs")]
    Kind {
        /// The kind that the key calls for.
        expected: u8,
        /// The kind that the record names.
        found: u8,
    },
    /// Newer software wrote the record; upgrade this one.
    #[error("record of kind {kind:#04x} has version {version}, which this software does not know")]
    Version {
        /// The kind of the record.
        kind: u8,
        /// Its version.
        version: u8,
    },
    /// The bytes end within a field.
    #[error("record ends early")]
    Truncated,
    /// Bytes follow the last field.
    #[error("record has {0} bytes behind its end")]
    Trailing(usize),
    /// A field that every record of the kind has is absent.
    #[error("field {0} is missing")]
    Missing(u8),
    /// The same value has a shorter or better ordered form.
    #[error("{0} is not in canonical form")]
    NotCanonical(&'static str),
    /// A value that the format does not allow.
    #[error("invalid {0}")]
    Invalid(&'static str),
}
