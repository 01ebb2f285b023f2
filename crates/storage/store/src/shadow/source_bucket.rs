//! [`SourceBucket`]: the interface to the migration source.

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

/// Connects to migration sources.
pub trait Connector: Send + Sync {
    /// Returns the migration source of `bucket`. It is called for each request that needs the source.
    fn connect<'a>(
        &'a self,
        store: &'a Store,
        bucket: &'a Bucket,
        source: &'a Source,
    ) -> BoxFuture<'a, Result<Arc<dyn SourceBucket>>>;
}

/// Read-only access to a bucket of another store. All failures are reported as `MigrationSource`.
pub trait SourceBucket: Send + Sync {
    /// Lists a page of current objects. Only the last page can be empty.
    fn list<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<ListPage>>;

    /// Lists a page of keys, each with all its versions. Only the last page can be empty.
    fn histories<'a>(&'a self, request: &'a ListRequest) -> BoxFuture<'a, Result<HistoryPage>>;

    /// Returns the request with which to write a copy of `version`, and the bytes `range` of its body.
    fn read<'a>(
        &'a self,
        key: &'a str,
        version: &'a SourceVersion,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<(PutRequest, ObjectBody)>>;
}

/// One version in the migration source.
#[derive(Clone, Debug)]
pub struct SourceVersion {
    /// The version id in the migration source; `None` in a bucket without versions.
    pub id: Option<String>,
    /// The time at which the version was written in the migration source.
    pub modified: UnixMillis,
    /// Its size.
    pub size: u64,
    /// The version's ETag; `None` for a delete marker.
    pub etag: Option<Etag>,
}

/// A key of the migration source, with its versions.
#[derive(Clone, Debug)]
pub struct History {
    /// The key.
    pub key: String,
    /// The key's versions in the migration source, the oldest first.
    pub versions: Vec<SourceVersion>,
}

/// One page of the keys of the migration source, with their versions.
#[derive(Clone, Debug, Default)]
pub struct HistoryPage {
    /// The listed keys with their versions, in order of key.
    pub histories: Vec<History>,
    /// Common prefixes in order.
    pub common_prefixes: Vec<String>,
    /// The value of `after` for the next page, which is the last entry of this page; `None` when nothing follows.
    pub next: Option<String>,
}

impl History {
    /// Returns the versions after the last one that was copied, with their positions.
    pub(super) fn behind(&self, mark: &ShadowMark) -> Vec<(HistoryPosition, &SourceVersion)> {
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

    /// Returns the total bytes of all versions of the key.
    pub(super) fn size(&self) -> u64 {
        self.versions.iter().fold(0, |size, version| size.saturating_add(version.size))
    }
}
