//! Reads that are proxied to the migration source, because copying the key first is too slow or impossible.

use std::borrow::Cow;

use super::Shadows;
use super::fill::KeyCopy;
use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::object::Object;
use crate::read::get::{GetRequest, ObjectReader, Selection};
use crate::write::put::PutRequest;

/// A read waits for the copy of at most so many versions, with the bytes of at most so many shards (8 MiB).
const AWAITED_MAX: usize = 16;
/// While this node copies so many keys, what passes through is left to the background copy.
const UNAWAITED_FILLS_MAX: usize = 32;

/// The current object of a key, in the old store.
pub(crate) struct PassThrough {
    copy: KeyCopy,
    /// What the request reads of it.
    pub(crate) selection: Selection,
}

/// Who answers a read.
pub(crate) enum Route<'a> {
    /// This store, from this bucket.
    Here(Cow<'a, Bucket>),
    /// The old store.
    Old(Box<PassThrough>),
}

impl Shadows<'_> {
    /// Finds out who answers a read. Costs nothing in a bucket without a shadow.
    pub(crate) async fn route<'a>(self, bucket: &'a Bucket, key: &str, request: &GetRequest) -> Result<Route<'a>> {
        if bucket.shadow.is_none() {
            return Ok(Route::Here(Cow::Borrowed(bucket)));
        }
        Ok(match Box::pin(self.pass_through(bucket, key, request)).await? {
            Some(old) => Route::Old(Box::new(old)),
            None => Route::Here(Cow::Owned(bucket.without_shadow())),
        })
    }

    /// What the old store has to answer to a read. `None`: the key is settled.
    async fn pass_through(self, bucket: &Bucket, key: &str, request: &GetRequest) -> Result<Option<PassThrough>> {
        let Some(copy) = self.unsettled(bucket, key).await? else { return Ok(None) };
        if request.version.is_some() || request.part_number.is_some() || request.customer_key.is_some() {
            return copy.start().await.map(|()| None);
        }
        let size_max = (AWAITED_MAX * self.store.config().shard_unit) as u64;
        if copy.history.versions.len() <= AWAITED_MAX && copy.history.size() <= size_max {
            match copy.clone().start().await {
                Err(Error::QuotaExceeded | Error::DiskFull | Error::TooFewDisks { .. } | Error::SlowDown) => {}
                copied => return copied.map(|()| None),
            }
        } else if self.store.shadow_state().fills.lock().len() < UNAWAITED_FILLS_MAX {
            drop(copy.clone().start());
        }
        let object = describe(&copy).await?;
        request.conditions.check(&object)?;
        let range = request.range.map_or(Ok(0..object.size), |range| range.resolve(object.size))?;
        Ok(Some(PassThrough { copy, selection: Selection { object, range, part: None } }))
    }
}

impl PassThrough {
    /// Begins to read its bytes.
    pub(crate) async fn open(self) -> Result<ObjectReader> {
        let (Selection { object, range, part }, history) = (self.selection, &self.copy.history);
        let version = history.versions.last().ok_or(Error::NoSuchKey)?;
        let (_, body) = self.copy.old.read(&history.key, version, range.clone()).await?;
        Ok(ObjectReader { object, range, part, body })
    }
}

/// The current object, which has no version id here yet.
async fn describe(copy: &KeyCopy) -> Result<Object> {
    let version = copy.history.versions.last().ok_or(Error::NoSuchKey)?;
    let etag = version.etag.clone().ok_or(Error::NoSuchKey)?;
    let PutRequest { headers, user_metadata, storage_class, tags, acl, lock, .. } =
        copy.old.read(&copy.history.key, version, 0..0).await?.0;
    Ok(Object {
        size: version.size,
        modified: version.modified,
        etag,
        checksum: None,
        headers,
        user_metadata,
        storage_class,
        tags,
        acl,
        lock,
        part_count: None,
        version: None,
        encryption: None,
        annotations: 0,
    })
}
