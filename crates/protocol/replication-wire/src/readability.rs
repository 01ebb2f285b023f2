//! A cluster's reports about its unreadable versions (decision 0036).

use serde::{Deserialize, Serialize};

use crate::Name;

/// The depth of an inspection of shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Depth {
    /// The disks' indexes are consulted. They know of the damage that reads and scrubbing have found.
    Index,
    /// Every shard is read and verified.
    Bytes,
}

/// The cursor of an inspection. The default is the beginning of the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The last version that was inspected completely.
    pub after: Option<Name>,
    /// The next version, and the number of its stripes that were inspected.
    pub partial: Option<(Name, u64)>,
}

/// Why a version cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Cause {
    /// A good copy can repair the shards in place.
    #[error("too much of its data is lost or corrupt")]
    ShardsLost,
    /// A good copy can replace the version.
    #[error("its encryption key is missing")]
    KeyMissing,
    /// A good copy does not help at present.
    #[error("too many of its disks are unavailable, or its key service is unavailable")]
    Unavailable,
}

/// The result of inspecting one page of a bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Inspection {
    /// The unreadable versions, in order of name.
    pub unreadable: Vec<(Name, Cause)>,
    /// The cursor of the next page; `None` at the end of the bucket.
    pub next: Option<Position>,
}

/// Whether all versions of a bucket can be read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Readability {
    /// A complete inspection found no unreadable version.
    Readable,
    /// The inspection is incomplete. Each request advances it.
    Inspecting,
    /// These versions are unreadable. There may be others.
    Unreadable(Vec<(Name, Cause)>),
}
