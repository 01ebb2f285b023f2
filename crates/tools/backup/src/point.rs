//! [`Point`]: a restore point, and the structures that lead from it to the saved object versions. Field order is part
//! of the format.

use std::collections::{BTreeMap, BTreeSet};

use replication_wire::protocol::{Settings, SnapshotPin, Versioning};
use replication_wire::{Digest, Name, Piece, Record, SetDigest};
use serde::{Deserialize, Serialize};

use crate::pack::{Blob, PackId};

/// A restore point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Point {
    /// The sequence number of the restore point, starting at 1.
    pub number: u64,
    /// The start time of the backup run, in milliseconds since 1970.
    pub taken: u64,
    /// The buckets that the backup run was asked to save; empty for all. Restore points with the same selection form a
    /// *series*.
    pub selection: BTreeSet<String>,
    /// The saved buckets, by name.
    pub buckets: BTreeMap<String, SavedBucket>,
    /// The number of versions and buckets that the backup run could not read.
    pub failed: u64,
    pub(crate) identities: Option<Blob>,
}

/// A point-in-time backup of one bucket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedBucket {
    /// The time of the bucket's backup. It is earlier than that of the restore point if the backup run could not read
    /// the bucket.
    pub taken: u64,
    /// The digest of all saved versions.
    pub digest: Digest,
    /// The pinned snapshot in the cluster that has the same content as this backup; `None` if some versions could not
    /// be read.
    pub(crate) pin: Option<SnapshotPin>,
    /// The location of the bucket's [`Index`].
    pub(crate) index: Blob,
}

/// The settings of a saved bucket, and the locations of its records.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) versioning: Versioning,
    pub(crate) settings: Settings,
    pub(crate) set_digest: SetDigest,
    /// The pages that list the bucket's saved versions, in name order.
    pub(crate) pages: Vec<PageLink>,
}

/// A reference to a backup page, which lists saved versions as [`Entry`]s.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct PageLink {
    pub(crate) last: Name,
    pub(crate) blob: Blob,
    /// All pack files that contain the backup page or the data of its versions.
    pub(crate) packs: BTreeSet<PackId>,
}

/// A version and the location of its data. An omitted SSE-C version has no data in the backup.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) record: Record,
    pub(crate) pieces: BTreeMap<Piece, Blob>,
}

impl Point {
    pub(crate) const FOLDER: &str = "points";

    pub(crate) fn file_name(number: u64) -> String {
        format!("{}/{number:010}", Self::FOLDER)
    }

    /// Returns whether the restore point includes accounts, users and policies.
    pub fn has_identities(&self) -> bool {
        self.identities.is_some()
    }
}

impl Index {
    pub(crate) fn packs(&self) -> impl Iterator<Item = PackId> {
        self.pages.iter().flat_map(|page| &page.packs).copied()
    }
}
