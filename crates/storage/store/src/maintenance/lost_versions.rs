//! Finds the versions that reference unreadable writes.
//!
//! The write index stores only one reference to each write, and it can be stale: the key may have been overwritten
//! while a snapshot keeps the write. A complete list, including copies, forks and snapshots, requires a scan of all
//! versions. It reads the buckets first, and then their snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;

use futures_util::{FutureExt, StreamExt, stream};
use meta::command::SNAPSHOT_SEPARATOR;
use meta::query::{self, Annotations, ListVersions, PackedPlace, VersionEntry};
use meta::record::{MemberId, Segment, VersionName, VersionRecord, WriteId};
use meta::{BucketId, View};
use replication_wire::readability::{Cause, Depth};
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::maintenance::Maintenance;
use crate::read::layouts::PresentLayouts;
use crate::read::member::{is_compressed, needs_lost_shard};
use crate::store::Store;
use crate::tier::{self, TierRange};

/// Versions and buckets that one page of the scan for lost versions reads.
const PAGE_SIZE: usize = 4096;

/// The size of a page in a store with tiers. Each of its versions can need a request to a tier.
const TIERED_PAGE_SIZE: usize = 256;

/// Compressed members that are read concurrently.
const READS_AT_ONCE: usize = 8;

/// How many of a key's newest versions are searched for the one that references a given write.
const VERSIONS_MAX: usize = 100;

/// A version whose data, or that of one of its annotations, cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostVersion {
    /// The name of the bucket that contains the lost version, or the name that addresses its snapshot as a bucket.
    pub bucket: String,
    /// The name of the snapshot that contains the lost version.
    pub snapshot: Option<String>,
    /// Its key.
    pub key: String,
    /// Its version id.
    pub version: VersionName,
    /// Whether the lost version is the current version of its key.
    pub is_latest: bool,
}

impl fmt::Display for LostVersion {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.bucket, self.key)?;
        if self.is_latest { Ok(()) } else { write!(formatter, " (version {})", self.version) }
    }
}

/// A position in the scan of all versions. The default is the start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionCursor {
    /// The last bucket that the scan has entered, itself or through its snapshots.
    bucket: String,
    /// The last version that the scan has read in its current bucket; `None` after the end of that bucket.
    marker: Option<(String, Option<VersionName>)>,
    /// Set once all buckets are read: the name that addresses the last snapshot of `bucket` that the scan has entered.
    snapshot: Option<String>,
}

impl VersionCursor {
    /// Encodes the cursor as the bytes that a client sends back to continue the scan.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("plain values always encode")
    }

    /// Decodes a cursor. Returns `None` for bytes that [`VersionCursor::encode`] does not produce.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        // Release 0.7 omits the last field. Postcard ignores a byte that is left over.
        postcard::from_bytes(&[bytes, &[0]].concat()).ok()
    }
}

/// A version that the scan has found.
pub(super) struct Hit {
    version: LostVersion,
    /// Its member, if that is compressed. Only a read can tell which shards such a member needs.
    compressed: Option<(MemberId, PackedPlace)>,
}

/// The versions that one page of the scan has found, and the position of the next page.
type Page = (Vec<Hit>, Option<VersionCursor>);

/// One page of the search for lost versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostVersions {
    /// The lost versions. The list can be empty although another page follows.
    pub versions: Vec<LostVersion>,
    /// The URLs of the tiers that have data of this page, and could not be checked.
    pub unavailable_tiers: BTreeSet<String>,
    /// The position of the next page.
    pub next: Option<VersionCursor>,
}

impl Maintenance {
    /// Reads one page of the versions of all buckets and snapshots, and returns those that lack more shards than their
    /// parity, or whose data at a tier is lost. A version in a snapshot is omitted if its bucket has it too.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn lost_versions(&self, after: VersionCursor) -> Result<LostVersions> {
        let (store, start) = (&self.shared.store, after.clone());
        let (reading, classes) = (store.metadata().read().await?, store.cluster().topology().classes().clone());
        let has_tier = classes.pools.keys().any(|pool| classes.tier(*pool).is_some());
        let page_size = if has_tier { TIERED_PAGE_SIZE } else { PAGE_SIZE };
        let classify = move |view: &dyn View| {
            let is_complete = query::repair_queue(view, None, 1)?.first().is_none_or(|worst| 0 <= worst.spare_shards);
            if is_complete && !has_tier { Ok(Suspects::default()) } else { suspects(view, start, page_size) }
        };
        let Suspects { mut lost, at_tiers, next } = store.metadata().query_on(reading.clone(), classify).await?;
        let since = store.bodies().tiers.listings_since(&after);
        let causes = tier::inspect(store.bodies(), at_tiers.values().collect(), Depth::Index, since).await?;
        let mut page = LostVersions { next, ..LostVersions::default() };
        for (write_id, TierRange { layout, .. }) in at_tiers {
            match causes.get(&layout.write_id) {
                Some(Cause::ShardsLost | Cause::KeyMissing) => lost.extend([write_id]),
                Some(Cause::Unavailable) => {
                    let tier = layout.pool().and_then(|pool| classes.tier(pool));
                    page.unavailable_tiers.extend(tier.map(|tier| tier.url.clone()));
                }
                None => {}
            }
        }
        if !lost.is_empty() {
            let name = move |view: &dyn View| {
                let mut is_lost = |data: &Data| {
                    let is_hit = |(_, place): &(_, PackedPlace)| is_member_unreadable(&place.layout, &place.range);
                    Ok(lost.contains(&data.write_id) && data.member.as_ref().is_none_or(is_hit))
                };
                scan(view, after, page_size, &mut is_lost)
            };
            let (hits, _) = store.metadata().query_on(reading, name).await?;
            page.versions = without_readable(store, hits).await;
        }
        Ok(page)
    }
}

/// Returns the versions of `hits`, except those whose compressed member can still be read.
pub(super) async fn without_readable(store: &Store, hits: Vec<Hit>) -> Vec<LostVersion> {
    let confirm = |Hit { version, compressed }| {
        let confirming = async move {
            let Some((member, place)) = compressed else { return Some(version) };
            store.bodies().read_packed(member, place).await.is_err().then_some(version)
        };
        confirming.boxed()
    };
    let reads: Vec<_> = hits.into_iter().map(confirm).collect();
    stream::iter(reads).buffered(READS_AT_ONCE).collect::<Vec<_>>().await.into_iter().flatten().collect()
}

/// The writes of one page of versions that are lost or may be, by the ids that records have.
#[derive(Default)]
struct Suspects {
    lost: BTreeSet<WriteId>,
    at_tiers: BTreeMap<WriteId, TierRange>,
    next: Option<VersionCursor>,
}

fn suspects(view: &dyn View, after: VersionCursor, page_size: usize) -> meta::Result<Suspects> {
    let (mut layouts, mut found) = (PresentLayouts::of(view)?, Suspects::default());
    let mut note = |&Data { write_id, .. }: &Data| {
        match layouts.find(write_id)? {
            Some(layout) if layout.is_at_tier() => found.at_tiers.extend([(write_id, TierRange::new(&layout, 0))]),
            layout => found.lost.extend(layout.filter(is_unreadable).map(|_| write_id)),
        }
        Ok(false)
    };
    let (_, next) = scan(view, after, page_size, &mut note)?;
    Ok(Suspects { next, ..found })
}

/// Returns whether a stripe of `manifest` is known to lack more shards than its parity.
pub(super) fn is_unreadable(manifest: &Segment) -> bool {
    manifest.exceptions.keys().any(|stripe| manifest.spare_shards(*stripe) < 0)
}

/// Returns whether the member at `range` needs a shard that an unreadable stripe of `layout` lacks.
pub(super) fn is_member_unreadable(layout: &Segment, range: &Range<u64>) -> bool {
    let is_missing = |stripe, index| layout.exceptions.get(&stripe).is_some_and(|it| it.missing.contains(&index));
    needs_lost_shard(layout, range, |stripe, index| layout.spare_shards(stripe) < 0 && is_missing(stripe, index))
}

/// A write that a version needs.
pub(super) struct Data {
    /// The id that the record or the bundle has for the write.
    pub(super) write_id: WriteId,
    /// The version's member and its place, if the write is that of a bundle.
    pub(super) member: Option<(MemberId, PackedPlace)>,
}

impl Data {
    fn is_same(&self, other: &Self) -> bool {
        let member = |data: &Self| data.member.as_ref().map(|(member, _)| *member);
        self.write_id == other.write_id && member(self) == member(other)
    }
}

/// A predicate that selects the data to search for.
type IsWanted<'a> = &'a mut dyn FnMut(&Data) -> meta::Result<bool>;

/// Reads one page of versions after `cursor`, and returns those that reference a wanted write.
pub(super) fn scan_page(view: &dyn View, cursor: VersionCursor, is_wanted: IsWanted<'_>) -> meta::Result<Page> {
    scan(view, cursor, PAGE_SIZE, is_wanted)
}

fn scan(view: &dyn View, mut cursor: VersionCursor, page_size: usize, is_wanted: IsWanted<'_>) -> meta::Result<Page> {
    let (mut found, mut left) = (Vec::new(), page_size);
    while 0 < left {
        let bucket = match cursor.step(view)? {
            Step::Read(bucket) => bucket,
            Step::Skip => {
                left -= 1;
                continue;
            }
            Step::End => return Ok((found, None)),
        };
        let (key_marker, version_marker) = cursor.marker.take().unwrap_or_default();
        let request = ListVersions { key_marker: &key_marker, version_marker, limit: left, ..ListVersions::default() };
        let page = query::list_versions(view, bucket.id, &request)?;
        left = left.saturating_sub(page.entries.len() + 1);
        found.extend(select(view, &bucket, page.entries, is_wanted)?);
        cursor.marker = page.next;
    }
    Ok((found, Some(cursor)))
}

/// The next action of a scan.
enum Step {
    /// Read this bucket or snapshot from the cursor's marker on.
    Read(Box<query::Bucket>),
    /// The cursor has advanced, but there is nothing to read yet.
    Skip,
    End,
}

impl VersionCursor {
    /// Returns the unfinished bucket or snapshot, or else advances to the next one.
    fn step(&mut self, view: &dyn View) -> meta::Result<Step> {
        if self.marker.is_some()
            && let Some(unfinished) = query::bucket(view, self.snapshot.as_ref().unwrap_or(&self.bucket))?
        {
            return Ok(Step::Read(Box::new(unfinished)));
        }
        self.marker = None;
        let Some(last) = &self.snapshot else {
            if let Some(next) = query::list_buckets(view, "", &self.bucket, 1)?.buckets.pop() {
                self.bucket.clone_from(&next.record.name);
                return Ok(Step::Read(Box::new(next)));
            }
            *self = Self { snapshot: Some(String::new()), ..Self::default() };
            return Ok(if query::snapshot_count(view)? == 0 { Step::End } else { Step::Skip });
        };
        let owner = query::bucket(view, &self.bucket)?;
        let snapshots = owner.map(|owner| query::snapshots(view, owner.id, "")).transpose()?.unwrap_or_default();
        if let Some(next) = snapshots.into_iter().find(|snapshot| *last < snapshot.record.name) {
            self.snapshot = Some(next.record.name.clone());
            return Ok(Step::Read(Box::new(next)));
        }
        let Some(next) = query::list_buckets_and_deleted(view, &self.bucket, 1)?.buckets.pop() else {
            return Ok(Step::End);
        };
        *self = Self { bucket: next.record.name, marker: None, snapshot: Some(String::new()) };
        Ok(Step::Skip)
    }
}

/// Describes the object version, upload or bundle that references a write, without scanning all versions. `id` is the
/// id of the write or of its present layout.
pub(super) fn describe_write(view: &dyn View, id: WriteId) -> meta::Result<String> {
    let write_id = query::write_of_layout(view, id)?.unwrap_or(id);
    if let Some(bundle) = query::write_entry(view, write_id)?.and_then(|entry| entry.bundle()) {
        return Ok(format!("(small objects in bundle {}, of buckets or their snapshots)", bundle.0));
    }
    let Some((id, key)) = query::object_of(view, write_id)? else {
        return Ok("(a part of an incomplete multipart upload)".to_owned());
    };
    let Some(record) = query::bucket_by_id(view, id)? else { return Ok(format!("{key} (from a deleted bucket)")) };
    let bucket = query::Bucket { id, record };
    let request = ListVersions { prefix: &key, limit: VERSIONS_MAX, ..ListVersions::default() };
    let mut entries = query::list_versions(view, id, &request)?.entries;
    entries.retain(|entry| entry.marker().0 == key);
    Ok(match select(view, &bucket, entries, &mut |named| Ok(named.write_id == write_id))?.first() {
        Some(hit) => hit.version.to_string(),
        None => format!("{}/{key} (earlier data, in a snapshot, a fork or a copy)", bucket.record.name),
    })
}

/// Returns those of the listed versions that reference a wanted write. Of a snapshot, it omits the data that
/// the same version has in the snapshot's bucket.
fn select(
    view: &dyn View,
    bucket: &query::Bucket,
    entries: Vec<VersionEntry>,
    is_wanted: IsWanted<'_>,
) -> meta::Result<Vec<Hit>> {
    let source = bucket.record.snapshot_of;
    let snapshot = source.and(bucket.record.name.rsplit_once(SNAPSHOT_SEPARATOR)).map(|(_, name)| name);
    let is_source_live = source.map(|source| query::bucket_by_id(view, source)).transpose()?.flatten().is_some();
    let mut found = Vec::new();
    for entry in entries {
        let VersionEntry::Version { key, name, is_latest, .. } = entry else { continue };
        let in_bucket = match bucket.record.snapshot_of {
            Some(source) if is_source_live => writes_of(view, source, &key, name)?,
            _ => Vec::new(),
        };
        for data in writes_of(view, bucket.id, &key, name)? {
            if !in_bucket.iter().any(|other| other.is_same(&data)) && is_wanted(&data)? {
                let (bucket, snapshot) = (bucket.record.name.clone(), snapshot.map(str::to_owned));
                let version = LostVersion { bucket, snapshot, key, version: name, is_latest };
                found.push(Hit { version, compressed: data.member.filter(|(_, place)| is_compressed(place)) });
                break;
            }
        }
    }
    Ok(found)
}

/// Returns the writes of a version and of its annotations.
fn writes_of(view: &dyn View, bucket: BucketId, key: &str, version: VersionName) -> meta::Result<Vec<Data>> {
    let Some(object) = query::version_without_body(view, bucket, key, version)?.and_then(VersionRecord::object) else {
        return Ok(Vec::new());
    };
    let all = Annotations { key, version, prefix: "", after: None, limit: usize::MAX };
    let annotations = if object.annotations == 0 { Vec::new() } else { query::list_annotations(view, bucket, &all)? };
    let records = std::iter::once(&object).chain(annotations.iter().map(|(_, annotation)| annotation));
    let whole = records.flat_map(|record| record.segments()).map(|it| Data { write_id: it.write_id, member: None });
    let member = query::packed_body(view, &object)?
        .map(|(member, place)| Data { write_id: place.write_id, member: Some((member, place)) });
    Ok(whole.chain(member).collect())
}
