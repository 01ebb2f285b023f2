//! Reads the complete metadata of many versions in one query, for inventory reports and metadata tables.

use std::collections::BTreeSet;

use meta::query::{self, ListedVersion, VersionEntry};
use meta::record::Hlc;
use meta::{BucketId, View};

use crate::bucket::Bucket;
use crate::error::{Error, Result};
use crate::events::{Current, Event, EventKind};
use crate::list::Listings;
use crate::object::{Object, find_without_body};
use crate::version::VersionName;

/// The number of versions in a page.
const PAGE_SIZE: usize = 1000;

/// Each overwrite advances a key's modification time by at least a millisecond, so that time can lead its event.
const LEAD_MILLIS: u64 = 1000;

/// The key marker and the version marker after which a page starts.
pub type Marker = (String, Option<VersionName>);

/// A version with all its metadata.
#[derive(Clone, Debug)]
pub struct DescribedVersion {
    /// The key.
    pub key: String,
    /// The version ID that clients see. `None` for a null version.
    pub id: Option<String>,
    /// Whether this is the newest version of its key.
    pub is_latest: bool,
    /// The modification time.
    pub modified: Hlc,
    /// `None` for a delete marker.
    pub object: Option<Object>,
}

/// A page of versions, in order of key and then newest first.
#[derive(Clone, Debug)]
pub struct DescribedPage {
    /// The versions and delete markers.
    pub versions: Vec<DescribedVersion>,
    /// The start of the next page; `None` at the end.
    pub next: Option<Marker>,
}

impl Listings<'_> {
    /// Lists the versions below `prefix` with their metadata. It ignores any migration source.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn described_versions(self, bucket: &Bucket, prefix: &str, after: Marker) -> Result<DescribedPage> {
        let (metadata, id, prefix) = (self.store.metadata(), bucket.id, prefix.to_owned());
        let reading = metadata.read_since(bucket.found_at).await?;
        metadata.query_on(reading, move |view| Ok(read_page(view, id, &prefix, &after))).await?
    }

    /// Returns the present metadata of the object that each event describes, or `None` if that object is gone.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn describe_events(self, bucket: &Bucket, events: Vec<Event>) -> Result<Vec<(Event, Option<Object>)>> {
        let id = bucket.id;
        let describe = move |view: &dyn View| {
            let (mut described, mut replaced) = (Vec::new(), BTreeSet::new());
            for event in events.into_iter().rev() {
                let version = (event.key.clone(), event.object.version.unwrap_or(VersionName::Null));
                let object = if replaced.contains(&version) { None } else { object_of(view, id, &event, version.1)? };
                replaced.extend((event.current == Current::New).then_some(version));
                described.push((event, object));
            }
            described.reverse();
            Ok(described)
        };
        self.store.metadata().query(move |view| Ok(describe(view))).await?
    }

    /// Returns whether two snapshots of a bucket differ in any version of the keys after `after` and up to `until`.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn versions_differ(self, sides: [&Bucket; 2], after: &str, until: Option<&str>) -> Result<bool> {
        let (ids, after, until) = (sides.map(|side| side.id), after.to_owned(), until.map(str::to_owned));
        let compare = move |view: &dyn View| query::versions_differ(view, ids, &after, until.as_deref());
        self.store.snapshots().query_relatives(sides, compare).await
    }
}

fn read_page(view: &dyn View, bucket: BucketId, prefix: &str, after: &Marker) -> Result<DescribedPage> {
    query::bucket_by_id(view, bucket)?.ok_or(Error::NoSuchBucket)?;
    let request =
        query::ListVersions { prefix, delimiter: "", key_marker: &after.0, version_marker: after.1, limit: PAGE_SIZE };
    let (page, mut versions) = (query::list_versions(view, bucket, &request)?, Vec::new());
    for entry in page.entries {
        let VersionEntry::Version { key, name, is_latest, version } = entry else { continue };
        let (modified, object) = match version {
            ListedVersion::Marker { modified } => (modified, None),
            ListedVersion::Object(head) => {
                (head.modified, Some(Object::of(&find_without_body(view, bucket, &key, Some(name))??)?))
            }
        };
        let id = name.id().map(|_| query::public_id(view, bucket, &key, name)).transpose()?;
        versions.push(DescribedVersion { key, id, is_latest, modified, object });
    }
    Ok(DescribedPage { versions, next: page.next })
}

fn object_of(view: &dyn View, bucket: BucketId, event: &Event, name: VersionName) -> Result<Option<Object>> {
    if event.object.etag.is_none() || matches!(event.kind, EventKind::PutPart | EventKind::CopyPart) {
        return Ok(None);
    }
    let found = match find_without_body(view, bucket, &event.key, Some(name))? {
        Err(Error::NoSuchVersion(_) | Error::IsDeleteMarker(_)) => return Ok(None),
        found => found?,
    };
    // A write whose event the caller has not read yet may have replaced a null version with the same content.
    let is_replaced =
        name == VersionName::Null && event.source.time.millis().0 + LEAD_MILLIS < found.record.modified.millis().0;
    let is_same = !is_replaced && event.object.etag.as_ref() == Some(&found.record.etag);
    is_same.then(|| Object::of(&found)).transpose()
}
