//! Queries for buckets: by name, by id and as sorted listings.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::scan;
use crate::command::{Guard, ReadSet, SNAPSHOT_SEPARATOR};
use crate::deleted;
use crate::error::{Error, Result};
use crate::keys;
use crate::level;
use crate::record::{BucketNameRecord, BucketRecord, ConfigurationKind, ConfigurationRecord, SnapshotRecord};
use crate::view::{BucketId, TreeId, View, decode, read};

/// A bucket and its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// Its id.
    pub id: BucketId,
    /// Its record.
    pub record: BucketRecord,
}

/// One page of a bucket listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketPage {
    /// The buckets, sorted by name.
    pub buckets: Vec<Bucket>,
    /// Whether more buckets follow.
    pub truncated: bool,
}

/// Returns the bucket or snapshot with this name. A snapshot is addressed by its bucket's name, [`SNAPSHOT_SEPARATOR`]
/// and its own name.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bucket(view: &dyn View, name: &str) -> Result<Option<Bucket>> {
    let found = match id_of(view, name)? {
        None => snapshot(view, name)?,
        found => found,
    };
    found.map(|id| listed_bucket(view, id)).transpose()
}

fn id_of(view: &dyn View, name: &str) -> Result<Option<BucketId>> {
    let found: Option<BucketNameRecord> = read(view, TreeId::Catalog, &keys::bucket_name(name))?;
    Ok(found.map(|found| found.id))
}

fn snapshot(view: &dyn View, name: &str) -> Result<Option<BucketId>> {
    let Some((bucket, name)) = name.rsplit_once(SNAPSHOT_SEPARATOR) else { return Ok(None) };
    let Some(bucket) = id_of(view, bucket)? else { return Ok(None) };
    let found: Option<SnapshotRecord> = read(view, TreeId::Catalog, &keys::snapshot(bucket, name))?;
    Ok(found.map(|found| found.id))
}

/// Returns the snapshots of a bucket whose own names start with `prefix`, sorted by name.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn snapshots(view: &dyn View, bucket: BucketId, prefix: &str) -> Result<Vec<Bucket>> {
    let tree_prefix = keys::snapshot(bucket, prefix);
    scan(view, TreeId::Catalog, &tree_prefix, None, usize::MAX, |key, value| {
        let found: SnapshotRecord = decode(TreeId::Catalog, key, value)?;
        listed_bucket(view, found.id)
    })
}

/// Returns the record of a bucket; `None` once it is deleted.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bucket_by_id(view: &dyn View, bucket: BucketId) -> Result<Option<BucketRecord>> {
    let record: Option<BucketRecord> = read(view, TreeId::Catalog, &keys::bucket(bucket))?;
    Ok(record.filter(|record| !record.is_deleted()))
}

/// Returns the content of a bucket's configuration of this kind, if it has one.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn bucket_configuration(view: &dyn View, bucket: BucketId, kind: ConfigurationKind) -> Result<Option<Bytes>> {
    let record: Option<ConfigurationRecord> = read(view, TreeId::Catalog, &keys::configuration(bucket, kind))?;
    Ok(record.map(|record| record.value))
}

/// Returns the guard that holds while a bucket's configurations of these kinds are as in `view`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn configuration_guard(view: &dyn View, bucket: BucketId, kinds: &[ConfigurationKind]) -> Result<Guard> {
    let mut reads = ReadSet::default();
    for key in kinds.iter().map(|kind| keys::configuration(bucket, *kind)) {
        let is_consistent = reads.add(TreeId::Catalog, &key, view.get(TreeId::Catalog, &key)?.as_deref());
        assert!(is_consistent, "the lookups in one view do not contradict each other");
    }
    Ok(reads.into_guard())
}

/// Lists up to `limit` buckets whose names start with `prefix` and sort after `after`. Snapshots are included only if
/// `prefix` selects those of one bucket. Deleted buckets are included only if it starts with [`deleted::PREFIX`].
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn list_buckets(view: &dyn View, prefix: &str, after: &str, limit: usize) -> Result<BucketPage> {
    list_names(view, &keys::bucket_name, prefix, after, limit)
}

/// Like [`list_buckets`], but skips the buckets of other owners where the owner index allows that. The caller must
/// still check the owner: snapshots are not in the index, and lower feature levels have none.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn list_buckets_for(view: &dyn View, owner: &str, prefix: &str, after: &str, limit: usize) -> Result<BucketPage> {
    if view.level() < level::OWNER_INDEX {
        return list_buckets(view, prefix, after, limit);
    }
    list_names(view, &|name| keys::owned_name(owner, name), prefix, after, limit)
}

fn list_names(
    view: &dyn View,
    key_of: &dyn Fn(&str) -> Vec<u8>,
    prefix: &str,
    after: &str,
    limit: usize,
) -> Result<BucketPage> {
    let tree_prefix = key_of(prefix);
    let start = keys::just_above(key_of(after)).max(tree_prefix.clone());
    let mut cursor = view.cursor(TreeId::Catalog)?;
    cursor.seek(&start)?;
    let mut page = BucketPage::default();
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&tree_prefix)) {
        if page.buckets.len() == limit {
            page.truncated = 0 < limit;
            break;
        }
        let found: BucketNameRecord = decode(TreeId::Catalog, &key, &value)?;
        page.buckets.push(listed_bucket(view, found.id)?);
    }
    if let Some((bucket, prefix)) = prefix.rsplit_once(SNAPSHOT_SEPARATOR)
        && let Some(bucket) = id_of(view, bucket)?
    {
        let snapshots = snapshots(view, bucket, prefix)?.into_iter();
        page.buckets.extend(snapshots.filter(|snapshot| after < snapshot.record.name.as_str()));
        page.buckets.sort_by(|left, right| left.record.name.cmp(&right.record.name));
        page.truncated |= 0 < limit && limit < page.buckets.len();
        page.buckets.truncate(limit);
    }
    Ok(page)
}

/// Lists up to `limit` buckets after `after` that may have snapshots: first the existing buckets, then the deleted
/// ones.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn list_buckets_and_deleted(view: &dyn View, after: &str, limit: usize) -> Result<BucketPage> {
    let mut page = list_buckets(view, "", after, limit)?;
    if !page.truncated {
        let rest = list_buckets(view, deleted::PREFIX, after, limit)?;
        page.buckets.extend(rest.buckets);
        page.truncated = rest.truncated || limit < page.buckets.len();
        page.buckets.truncate(limit);
    }
    Ok(page)
}

/// Returns the forks that descend from `origin`, including deleted ones that still have snapshots.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn forks(view: &dyn View, origin: BucketId) -> Result<Vec<BucketId>> {
    scan(view, TreeId::Catalog, &keys::forks_of(origin), None, usize::MAX, |key, _| {
        let id = key.last_chunk().ok_or(Error::Inconsistent("malformed key of a fork"))?;
        Ok(BucketId(u64::from_be_bytes(*id)))
    })
}

/// Maps the tree of each snapshot and fork to an older, similar tree that still exists. For a snapshot this is the
/// previous snapshot, or else its bucket. For a fork it is the oldest relative. The copies that a restore keeps for its
/// events map to the restored bucket.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn nearest_relatives(view: &dyn View) -> Result<BTreeMap<TreeId, TreeId>> {
    let prefix = keys::buckets();
    let mut cursor = view.cursor(TreeId::Catalog)?;
    cursor.seek(&prefix)?;
    let (mut newest, mut oldest, mut relatives) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
        // Bucket ids ascend with time, so the scan visits older buckets and snapshots first.
        let Some(id) = keys::parse_bucket(&key) else { continue };
        let record: BucketRecord = decode(TreeId::Catalog, &key, &value)?;
        let nearest = match record.snapshot_of {
            Some(source) => newest.insert(source, id).unwrap_or(source),
            None => *oldest.entry(record.origin.unwrap_or(id)).or_insert(id),
        };
        if nearest != id {
            relatives.insert(TreeId::Objects(id), TreeId::Objects(nearest));
        }
    }
    for restore in super::events::pending_restores(view)? {
        if view.get(TreeId::Catalog, &keys::bucket(restore.bucket))?.is_some() {
            relatives.extend(restore.sides.map(|side| (TreeId::Objects(side), TreeId::Objects(restore.bucket))));
        }
    }
    Ok(relatives)
}

/// Returns up to `limit` deleted buckets whose uploads wait for [`crate::command::DrainUploads`].
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn draining_buckets(view: &dyn View, limit: usize) -> Result<Vec<BucketId>> {
    scan(view, TreeId::Internal, &keys::draining_buckets(), None, limit, |key, _| {
        keys::parse_draining(key).ok_or(Error::Inconsistent("malformed key of a draining bucket"))
    })
}

/// Returns a bucket that the catalog lists, also if it is deleted.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read, or has no such bucket.
pub fn listed_bucket(view: &dyn View, id: BucketId) -> Result<Bucket> {
    let record = read(view, TreeId::Catalog, &keys::bucket(id))?
        .ok_or(Error::Inconsistent("a bucket name refers to a missing bucket"))?;
    Ok(Bucket { id, record })
}
