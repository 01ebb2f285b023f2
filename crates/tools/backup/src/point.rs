//! [`Point`]: what one run has saved, down to the records. The order of fields is the format.

use std::collections::{BTreeMap, BTreeSet};

use replication_wire::protocol::{Hold, Settings, Versioning};
use replication_wire::{Digest, Name, Piece, Record, Sum};
use serde::{Deserialize, Serialize};

use crate::pack::{Blob, PackId};

/// A restore point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Point {
    /// Points count up from 1.
    pub number: u64,
    /// When its run began, in milliseconds since 1970.
    pub taken: u64,
    /// The buckets that its run was asked for; none for everything. Points of one selection are a series.
    pub selection: BTreeSet<String>,
    /// Its buckets by name.
    pub buckets: BTreeMap<String, SavedBucket>,
    /// How many versions and buckets could not be read.
    pub failed: u64,
    pub(crate) identities: Option<Blob>,
}

/// A bucket at one moment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedBucket {
    /// That moment: earlier than its point's if the run could not read the bucket.
    pub taken: u64,
    /// Of all that was saved.
    pub digest: Digest,
    /// The snapshot that has the same; `None` if some versions could not be read.
    pub(crate) hold: Option<Hold>,
    /// Its [`Index`].
    pub(crate) index: Blob,
}

/// The settings of a bucket, and where its records are.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) versioning: Versioning,
    pub(crate) settings: Settings,
    pub(crate) sum: Sum,
    /// In order of name.
    pub(crate) pages: Vec<PageLink>,
}

/// Leads to a list of [`Entry`]s.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct PageLink {
    pub(crate) last: Name,
    pub(crate) blob: Blob,
    /// All packs that the page and its entries are in.
    pub(crate) packs: BTreeSet<PackId>,
}

/// A version, and where its bytes are. One under a customer's key has none.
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

    /// Whether it has accounts, users and policies.
    pub fn has_identities(&self) -> bool {
        self.identities.is_some()
    }
}

impl Index {
    pub(crate) fn packs(&self) -> impl Iterator<Item = PackId> {
        self.pages.iter().flat_map(|page| &page.packs).copied()
    }
}
