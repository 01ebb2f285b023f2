//! [`OldBucket`]: the interface to the migration source.

use std::ops::Range;
use std::sync::Arc;

use env::UnixMillis;
use futures_util::future::BoxFuture;
use meta::record::{HistoryPosition, ShadowMark};

use super::Source;
use crate::bucket::Bucket;
use crate::error::Result;
use crate::etag::Etag;
use crate::list::{ListPage, ListRequest};
use crate::read::get::ObjectBody;
use crate::store::Store;
use crate::write::put::PutRequest;

/// Reaches old stores.
pub trait Connector: Send + Sync {
    /// The old bucket that `bucket` shadows. Called for each request that needs it.
    fn connect<'a>(
        &'a self,
        store: &'a Store,
        bucket: &'a Bucket,
        source: &'a Source,
    ) -> BoxFuture<'a, Result<Arc<dyn OldBucket>>>;
}

/// A bucket of another store, which is only read. Everything fails with `OldStore`.
pub trait OldBucket: Send + Sync {
    /// A page of its current objects. Unless it is the last, it has an entry.
    fn list<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<ListPage>>;

    /// A page of its keys, each with all its versions. Unless it is the last, it has an entry.
    fn histories<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<HistoryPage>>;

    /// What a copy of a version is written with, and these of its bytes.
    fn read<'a>(
        &'a self,
        key: &'a str,
        version: &'a OldVersion,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<(PutRequest, ObjectBody)>>;
}

/// One version in the old store.
#[derive(Clone, Debug)]
pub struct OldVersion {
    /// What it is called there; `None` in a bucket without versions.
    pub id: Option<String>,
    /// When it was written.
    pub modified: UnixMillis,
    /// Its size.
    pub size: u64,
    /// Its entity tag; `None` of a delete marker.
    pub etag: Option<Etag>,
}

/// A key of the old store.
#[derive(Clone, Debug)]
pub struct History {
    /// The key.
    pub key: String,
    /// Its versions, the oldest first.
    pub versions: Vec<OldVersion>,
}

/// One page of keys.
#[derive(Clone, Debug, Default)]
pub struct HistoryPage {
    /// In order of key.
    pub histories: Vec<History>,
    /// Common prefixes in order.
    pub common_prefixes: Vec<String>,
    /// `after` for the next page, which is the last entry of this one; `None` when nothing follows.
    pub next: Option<String>,
}

impl History {
    /// The versions behind the last one that was copied, with their positions.
    pub(super) fn behind(&self, mark: &ShadowMark) -> Vec<(HistoryPosition, &OldVersion)> {
        let mut last: Option<HistoryPosition> = None;
        let placed = self.versions.iter().map(|version| {
            let position = match last {
                Some(last) if version.modified.0 <= last.millis => HistoryPosition { rank: last.rank + 1, ..last },
                _ => HistoryPosition { millis: version.modified.0, rank: 0 },
            };
            (*last.insert(position), version)
        });
        placed.filter(|(position, _)| mark.copied < Some(*position)).collect()
    }

    /// Bytes of all its versions.
    pub(super) fn size(&self) -> u64 {
        self.versions.iter().fold(0, |size, version| size.saturating_add(version.size))
    }
}
