//! Log entries and their ids.

use bytes::Bytes;

/// Identifies an entry by its term, its proposer and its index.
///
/// The order is Raft's: term, then proposer, then index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct LogId {
    /// Term of the leader that proposed the entry.
    pub term: u64,
    /// The node number of the leader that proposed the log entry.
    pub node: u64,
    /// Position in the log. Indexes are consecutive.
    pub index: u64,
}

/// One log entry. The log does not interpret `payload`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The entry's id.
    pub id: LogId,
    /// The type of the payload, defined by the caller.
    pub kind: u8,
    /// The entry's contents.
    pub payload: Bytes,
}

/// The bounds of the metadata log: its last purged entry and its newest entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The newest entry that was purged; the log continues right after it.
    pub purged: Option<LogId>,
    /// The newest entry; equals `purged` when the log holds none.
    pub last: Option<LogId>,
}
