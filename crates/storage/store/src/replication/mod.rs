//! [`Records`]: the versions of a bucket as canonical records, for replication and backups.
//!
//! This file reads the records, `receive` writes them, and `pair` adds two-way replication. `convert` translates
//! records, and `payload` splits a request body into pieces. `inspect` finds unreadable versions, `scan` caches its
//! result, and `repair` restores their data from a good copy. `settings` reads the bucket settings that are copied
//! too. `lead` refuses version ids from the future. `backup_term` marks the snapshots of completed backups.
//! `proven` tracks the last complete round of a replica with tables, and promotes replicas. `locked_tables` returns
//! to that round under object lock. `transfers` keeps the parts of interrupted transfers. `ciphertext` handles the
//! bodies of SSE-C versions.

pub(crate) mod backup_term;
mod ciphertext;
mod convert;
mod inspect;
mod lead;
mod locked_tables;
mod members;
mod pair;
mod payload;
mod protection;
mod proven;
mod receive;
mod repair;
mod scan;
mod settings;
mod transfers;

use futures_util::stream;
use meta::command::{DropReason, DropSnapshot};
use meta::record::BucketRecord;
use meta::{Command, View, level, query};
use replication_wire::protocol::{Description, Excerpt, FencingToken, SnapshotPin, Versioning};
use replication_wire::{Change, Name, Page, Piece, Record, SetDigest, Span, SseC};

pub(crate) use self::inspect::Sample;
pub(crate) use self::pair::{is_merge_base, refuse_merge_base};
pub use self::payload::Payload;
pub(crate) use self::proven::snapshot_command;
pub(crate) use self::scan::Scans;
pub(crate) use self::transfers::Transfers;
use crate::annotation::AnnotationTarget;
use crate::bucket::{self, Bucket, BucketId};
use crate::error::{Error, Result};
use crate::read::get::{ByteRange, GetRequest, ObjectBody};
use crate::snapshot::{Snapshot, TakeSnapshot};
use crate::store::Store;

/// Maximum number of changed versions in one exported page.
const PAGE_COUNT_MAX: usize = 1000;
/// A page of changes ends once its records have this many annotations.
const PAGE_ANNOTATIONS_MAX: usize = 4000;
/// Maximum number of pages of changes that one request adds to a digest.
const SUMMED_PAGES_MAX: usize = 20;
/// An id that no bucket has, whose tree is therefore empty.
const NO_BUCKET: BucketId = BucketId(u64::MAX);

/// Reads and writes object versions as canonical (cluster-independent) records, for replication and backup.
#[derive(Clone, Copy)]
pub struct Records<'a> {
    pub(crate) store: &'a Store,
}

impl Store {
    /// Returns the handle for reading and writing versions as canonical records.
    pub fn records(&self) -> Records<'_> {
        Records { store: self }
    }
}

impl Records<'_> {
    /// Checks that the feature level supports replication.
    ///
    /// # Errors
    ///
    /// `UpgradeUnfinished`.
    pub fn require_level(self) -> Result<()> {
        Ok(level::require(self.store.cluster().consensus().newest().view.as_ref(), level::SITES)?)
    }

    /// Returns the current fingerprint, binding and versioning of a bucket.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn describe(self, bucket: &Bucket) -> Result<Description> {
        let id = bucket.id;
        let record = self.store.metadata().query(move |view| query::bucket_by_id(view, id)).await?;
        Ok(description(bucket.fingerprint(), &record.ok_or(Error::NoSuchBucket)?))
    }

    /// Takes the pinned snapshot `pin`, unless it already exists.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `TooManySnapshots`.
    pub async fn pin(self, bucket: &Bucket, pin: SnapshotPin, expiry_millis: u64) -> Result<()> {
        let expiry_millis = Some(backup_term::initial(expiry_millis));
        let snapshot = TakeSnapshot { expiry_millis, ..TakeSnapshot::manual(bucket.id, pin.name()) };
        match self.store.snapshots().take(snapshot).await {
            Err(Error::BucketExists) => Ok(()),
            taken => taken,
        }
    }

    /// Deletes the pinned snapshots of `holder`, except for the one with the tag `kept`, locked ones, and the proven
    /// rounds of a replica with tables.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn release(self, bucket: &Bucket, holder: u64, kept: Option<u64>) -> Result<()> {
        let (mut snapshots, name) =
            (self.store.snapshots().list(bucket).await?, kept.map(|tag| SnapshotPin { holder, tag }.name()));
        if let Some(kept) = snapshots.iter().find(|snapshot| Some(snapshot.name()) == name.as_deref()) {
            self.confirm_backup(kept).await?;
        }
        if self.source_holder(bucket).await? == Some(holder) {
            snapshots.retain(|snapshot| !proven::is_proven(snapshot, holder));
        }
        self.delete_pins(snapshots, holder, kept.as_slice()).await
    }

    /// Returns the pinned snapshots of `holder` with their tags, oldest first.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn pins(self, bucket: &Bucket, holder: u64) -> Result<Vec<(u64, Bucket)>> {
        let snapshots = self.store.snapshots().list(bucket).await?.into_iter();
        Ok(snapshots.filter_map(|it| Some((SnapshotPin::tag_of(holder, it.name())?, it.bucket))).collect())
    }

    /// Deletes the snapshots that a replication from `bucket` has pinned as `holder`, except for those with the tags
    /// `kept` and locked ones.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn release_except(self, bucket: &Bucket, holder: u64, kept: &[u64]) -> Result<()> {
        self.delete_pins(self.store.snapshots().list(bucket).await?, holder, kept).await
    }

    async fn delete_pins(self, snapshots: Vec<Snapshot>, holder: u64, kept: &[u64]) -> Result<()> {
        for snapshot in snapshots {
            if SnapshotPin::tag_of(holder, snapshot.name()).is_some_and(|tag| !kept.contains(&tag)) {
                let deletion = DropSnapshot { snapshot: snapshot.bucket.id, reason: DropReason::Requested };
                match self.store.metadata().propose(Command::DropSnapshot(deletion)).await.map_err(Error::from) {
                    Ok(_) | Err(Error::NoSuchBucket | Error::SnapshotLocked) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Returns the first page of the versions that have changed in `span`. The cost is proportional to the changes.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchSnapshot`.
    pub async fn changes(self, bucket: &Bucket, span: Span) -> Result<Page> {
        let id = bucket.id;
        self.store.metadata().query(move |view| Ok(page(view, id, &span))).await?
    }

    /// Returns the set digest of a bounded number of the changes in `span`, and the name of the version after which to
    /// continue.
    ///
    /// # Errors
    ///
    /// As [`Records::changes`].
    pub async fn compute_digest(
        self,
        bucket: &Bucket,
        mut span: Span,
        sse_c: SseC,
    ) -> Result<(SetDigest, Option<Name>)> {
        let id = bucket.id;
        let set_digest = move |view: &dyn View| {
            let mut set_digest = SetDigest::default();
            for _ in 0..SUMMED_PAGES_MAX {
                let Page { changes, next } = sse_c.page(page(view, id, &span)?);
                set_digest.add(&SetDigest::of(&changes));
                span.after = next;
                if span.after.is_none() {
                    break;
                }
            }
            Ok((set_digest, span.after))
        };
        self.store.metadata().query(move |view| Ok(set_digest(view))).await?
    }

    /// Returns the record of one version in a snapshot.
    ///
    /// # Errors
    ///
    /// `NoSuchSnapshot`.
    pub async fn find(self, snapshot: &Bucket, name: &Name) -> Result<Option<Record>> {
        let (id, name) = (snapshot.id, name.clone());
        let find = move |view: &dyn View| {
            query::bucket_by_id(view, id)?.ok_or(Error::NoSuchSnapshot)?;
            record(view, id, &name)
        };
        self.store.metadata().query(move |view| Ok(find(view))).await?
    }

    /// Returns, for each key, the name of its current object in a snapshot, if it has one.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `NoSuchSnapshot`.
    pub async fn current(self, bucket: &Bucket, snapshot: SnapshotPin, keys: Vec<String>) -> Result<Vec<Option<Name>>> {
        let id = bucket.id;
        let current = move |view: &dyn View| {
            let (state, mut names) = (state(view, id, Some(&snapshot.name()))?.unwrap_or(id), Vec::new());
            for key in keys {
                let object = query::object_without_body(view, state, &key)?;
                names.push(object.map(|object| convert::name(key, object.version.into())));
            }
            Ok(names)
        };
        self.store.metadata().query(move |view| Ok(current(view))).await?
    }

    /// Opens a range of a version's body, or one of its annotations, for reading. The data is plaintext, except
    /// for the body of an SSE-C version.
    ///
    /// # Errors
    ///
    /// As [`Store::get_object`].
    pub async fn read(self, snapshot: &Bucket, excerpt: Excerpt) -> Result<ObjectBody> {
        let ((key, version), range) = (convert::version_key(&excerpt.name), &excerpt.range);
        let version = Some(version);
        match excerpt.piece.clone() {
            Piece::Body if range.is_empty() => Ok(Box::pin(stream::empty())),
            Piece::Body => {
                let range = Some(ByteRange::Between(range.start, range.end - 1));
                let request = GetRequest { version, range, ..GetRequest::default() };
                match self.store.get_object(snapshot, &key, request).await {
                    // A range of ciphertext can start beyond the end of the plaintext.
                    Err(error @ (Error::Key(encryption::Error::CustomerKeyMissing) | Error::InvalidRange { .. })) => {
                        Box::pin(self.read_ciphertext(snapshot, &excerpt)).await?.ok_or(error)
                    }
                    reader => Ok(reader?.body),
                }
            }
            Piece::Annotation(name) => {
                Ok(self.store.annotations().get(snapshot, &AnnotationTarget { key, version, name }).await?.body)
            }
        }
    }
}

fn description(fingerprint: String, record: &BucketRecord) -> Description {
    let versioning = match record.versioning {
        _ if record.lock.is_some() => Versioning::Locked,
        Some(bucket::Versioning::Enabled) => Versioning::Enabled,
        Some(bucket::Versioning::Suspended) => Versioning::Suspended,
        None => Versioning::Never,
    };
    let binding = record.binding.map(|binding| FencingToken { source: binding.source, round: binding.round });
    Description { fingerprint, binding, versioning }
}

fn record(view: &dyn View, bucket: BucketId, name: &Name) -> Result<Option<Record>> {
    let (key, version) = convert::version_key(name);
    query::placed_version(view, bucket, &key, version)?.map(|it| convert::record(view, bucket, &key, it)).transpose()
}

/// Checks that `bucket` exists, and returns the id of its snapshot `name` if a name is given.
fn state(view: &dyn View, bucket: BucketId, name: Option<&str>) -> Result<Option<BucketId>> {
    // Fail for a deleted bucket: it would look empty, which would cause its replica to be emptied.
    query::bucket_by_id(view, bucket)?.ok_or(Error::NoSuchBucket)?;
    let Some(name) = name else { return Ok(None) };
    Ok(Some(query::snapshot_by_name(view, bucket, name)?.ok_or(Error::NoSuchSnapshot)?.bucket.id))
}

fn page(view: &dyn View, bucket: BucketId, span: &Span) -> Result<Page> {
    let (from, to) = (state(view, bucket, span.from.as_deref())?, state(view, bucket, span.to.as_deref())?);
    let sides = [from.unwrap_or(NO_BUCKET), to.unwrap_or(bucket)];
    let [after, until] = [&span.after, &span.until].map(|name| name.as_ref().map(convert::version_key));
    let found = query::changed_versions(view, sides, [after.as_ref(), until.as_ref()], PAGE_COUNT_MAX)?;
    let (mut page, mut annotations) = (Page::default(), 0);
    for ((key, _), [before, after]) in found.changes {
        let record = |side, it: Option<_>| it.map(|it| convert::record(view, side, &key, it)).transpose();
        let change = Change { before: record(sides[0], before)?, after: record(sides[1], after)? };
        let objects = change.before.iter().chain(&change.after).flat_map(|record| &record.object);
        annotations += objects.map(|object| object.annotations.len()).sum::<usize>();
        page.next = Some(change.name().ok_or(meta::Error::Inconsistent("an annotation has no version"))?.clone());
        if change.before != change.after {
            page.changes.push(change);
        }
        if PAGE_ANNOTATIONS_MAX <= annotations {
            return Ok(page);
        }
    }
    page.next.take_if(|_| found.rest.is_none());
    Ok(page)
}
