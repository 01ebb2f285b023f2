//! A cluster's reports about its unreadable versions (decision 0028).

use serde::{Deserialize, Serialize};

use crate::Name;

/// How thoroughly a readability inspection checks the shards of each version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Depth {
    /// The inspection consults only the disks' indexes and the listings of tiers. It also knows of the damage that
    /// reads and scrubbing have found.
    Index,
    /// The inspection reads and verifies every shard, and all data at tiers.
    Bytes,
}

/// The cursor of a bucket's readability inspection. The default is the beginning of the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The last version that was inspected completely.
    pub after: Option<Name>,
    /// The version that was inspected only in part, and the number of its stripes that were inspected.
    pub partial: Option<(Name, u64)>,
}

/// Why a version cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Cause {
    /// Too many of the version's shards are lost or corrupt, or its data at a tier is. An intact copy can repair the
    /// version in place.
    #[error("too much of its data is lost or corrupt")]
    ShardsLost,
    /// The version's encryption key is missing. An intact copy can replace the version.
    #[error("its encryption key is missing")]
    KeyMissing,
    /// The version's tier, its key service or too many of its disks are unavailable. An intact copy does not help at
    /// present.
    #[error("too many of its disks are unavailable, or its tier or key service is unavailable")]
    Unavailable,
}

/// The result of checking one page of a bucket's versions for readability.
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
    /// The readability inspection of the bucket is incomplete. Each request advances it.
    Inspecting,
    /// These versions are unreadable. There may be others.
    Unreadable(Vec<(Name, Cause)>),
}
