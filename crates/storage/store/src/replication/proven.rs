//! The snapshot of a replica's last proven round, from which its tables are read and to which a promotion returns.
//!
//! A round arrives key by key, so the replica itself may have a part of a table commit. The source pins a snapshot of
//! the replica after each round, verifies it, and reports it as proven. If that snapshot has a catalog, the replica
//! removes its expiry time. This marks it as proven, and keeps it through full comparisons and outages of the source.
//! A round also counts as proven if only objects outside the tables have failed.

use meta::command::{BindBucket, CopySnapshot, PromoteBucket, TakeSnapshot};
use meta::{Command, Refusal, View, query, warehouse};
use replication_wire::protocol::{FencingToken, SnapshotPin};

use super::Records;
use super::receive::stored;
use crate::bucket::{Bucket, BucketId, SNAPSHOT_SEPARATOR};
use crate::error::{Error, ProposeError, Result};
use crate::list::ListRequest;
use crate::snapshot::{Snapshot, SnapshotTerm};
use crate::warehouse::Warehouses;

/// The [holder](FencingToken::holder) of the binding of a bucket that is being restored from a backup.
const RESTORE_HOLDER: u64 = 0;
/// The holder of the binding of a complete bucket whose unreadable versions are being replaced from a backup.
const REPAIR_HOLDER: u64 = 1;

impl Warehouses<'_> {
    /// Returns the state of `bucket` in which its tables are consistent: the bucket itself, or for a replica the
    /// snapshot of the last proven round.
    ///
    /// # Errors
    ///
    /// `Unavailable` before the first proven round and during a restore from a backup; `InvalidBucketState` during a
    /// migration.
    pub async fn readable(self, bucket: &Bucket) -> Result<Bucket> {
        if bucket.shadow.is_some() {
            return Err(Refusal::Shadowing.into());
        }
        let (id, metadata) = (bucket.id, self.store.metadata());
        let reason = match self.store.records().source_holder(bucket).await? {
            None | Some(REPAIR_HOLDER) => return Ok(bucket.clone()),
            Some(RESTORE_HOLDER) => "the restore of the bucket from a backup is not complete",
            Some(holder) => {
                let reading = metadata.read_since(bucket.found_at).await?;
                let found_at = reading.index;
                match metadata.query_on(reading, move |view| last_proven(view, id, holder)).await? {
                    Some(snapshot) => return Ok(Bucket::of(snapshot, found_at)),
                    None => "the replica has not completed its first replication round",
                }
            }
        };
        Err(Error::Unavailable { reason: reason.to_owned() })
    }

    /// Returns whether `key` is a catalog record of `bucket`, or is in the location of one of its tables.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn belongs_to_tables(self, bucket: &Bucket, key: &str) -> Result<bool> {
        let (id, key, metadata) = (bucket.id, key.to_owned(), self.store.metadata());
        let reading = metadata.read_since(bucket.found_at).await?;
        metadata.query_small(reading, move |view| Ok(warehouse::table_folder(view, id, &key)?.is_some())).await
    }

    /// Returns the state from which a fork of `bucket` starts: the last proven round of a replica with tables, and
    /// otherwise the bucket itself.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn forkable(self, bucket: &Bucket) -> Result<Bucket> {
        let reading = self.store.metadata().read_since(bucket.found_at).await?;
        let (id, found_at) = (bucket.id, reading.index);
        let proven = self.store.metadata().query_small(reading, move |view| proven_tables(view, id)).await?;
        Ok(proven.map_or_else(|| bucket.clone(), |proven| Bucket::of(proven, found_at)))
    }
}

impl Records<'_> {
    /// Turns a replica or a paired bucket into an ordinary bucket, and fences its source. A replica with tables returns
    /// to its last proven round in the same command, and keeps the unfinished round in an undo snapshot.
    /// Without a proven round, it keeps its pinned snapshots until they expire. With object lock, only the tables
    /// return to that round, as new versions.
    ///
    /// # Errors
    ///
    /// `InvalidBucketState` if the source has concurrently started a round; with object lock, those of
    /// [`Records::receive`].
    pub async fn promote(self, bucket: &Bucket) -> Result<()> {
        let Some(binding) = self.describe(bucket).await?.binding else { return Ok(()) };
        self.store.buckets().set_configuration(bucket, super::pair::RECEIVED, Some(vec![1])).await?;
        let (id, expected, metadata) = (bucket.id, stored(binding), self.store.metadata());
        let proven = metadata.query(move |view| proven_tables(view, id)).await?;
        // A round that was verified before an upgrade has no mark, and may be the only state with complete tables.
        let keeps_pins = proven.is_none() && self.has_received_catalog(bucket).await?;
        let unbind = |expected| {
            Command::BindBucket(BindBucket { bucket: id, expected: Some(expected), binding: None, undo: None })
        };
        let command = match &proven {
            Some(from) => {
                let undo = format!("before-promotion-{:012x}", self.store.env().random_u128() >> 80);
                Command::PromoteBucket(PromoteBucket { bucket: id, expected, from: from.id, undo })
            }
            None => unbind(expected),
        };
        match (metadata.propose(command).await, proven) {
            (Err(ProposeError::Refused(Refusal::Locked)), Some(proven)) => {
                let fenced = Box::pin(self.rewrite_tables(bucket, binding, proven)).await?;
                metadata.propose(unbind(stored(fenced))).await?
            }
            (promoted, _) => promoted?,
        };
        // A follower may not have applied the promotion yet.
        metadata.read().await?;
        if keeps_pins { Ok(()) } else { self.release(bucket, binding.holder(), None).await }
    }

    /// Returns whether `bucket` is a replica with keys of a catalog, at any feature level.
    async fn has_received_catalog(self, bucket: &Bucket) -> Result<bool> {
        if matches!(self.source_holder(bucket).await?, None | Some(RESTORE_HOLDER | REPAIR_HOLDER)) {
            return Ok(false);
        }
        let request = ListRequest { prefix: warehouse::PREFIX.to_owned(), limit: 1, ..ListRequest::default() };
        Ok(!self.store.listings().objects(bucket, &request).await?.objects.is_empty())
    }

    /// Records that the source has verified `pin`, one of the `snapshots` of a replica. The source still uses the
    /// snapshots with the tags `used`.
    pub(super) async fn prove(self, mut snapshots: Vec<Snapshot>, pin: SnapshotPin, used: &[u64]) -> Result<()> {
        let position = snapshots.iter().position(|snapshot| snapshot.name() == pin.name());
        let proven = snapshots.remove(position.ok_or(Error::NoSuchSnapshot)?);
        let (is_marked, proven) = (is_proven(&proven, pin.holder), proven.bucket);
        snapshots.retain(|snapshot| is_proven(snapshot, pin.holder) && snapshot.bucket.id < proven.id);
        if self.store.warehouses().has_catalog(&proven).await? {
            if !is_marked {
                self.store.snapshots().set_term(&proven, SnapshotTerm::Expiry(None)).await?;
            }
            // Requests may still be reading the previous round.
            snapshots.pop();
            return self.delete_pins(snapshots, pin.holder, used).await;
        }
        self.delete_pins(snapshots, pin.holder, &[]).await
    }

    /// Deletes the proven snapshots of a former source, which would never expire.
    pub(super) async fn forget_proven(self, bucket: &Bucket, former: FencingToken) -> Result<()> {
        let mut snapshots = self.store.snapshots().list(bucket).await?;
        snapshots.retain(|snapshot| is_proven(snapshot, former.holder()));
        self.delete_pins(snapshots, former.holder(), &[]).await
    }

    /// Returns the holder of the binding of a read-only bucket. Paired, ordinary and deleted buckets have none.
    pub(super) async fn source_holder(self, bucket: &Bucket) -> Result<Option<u64>> {
        let (id, metadata) = (bucket.id, self.store.metadata());
        let reading = metadata.read_since(bucket.found_at).await?;
        metadata.query_small(reading, move |view| source_holder(view, id)).await
    }
}

/// Returns the command that takes `snapshot`. The snapshots of a replica with tables show its last proven round, and so
/// do its backups and its own replicas. Only its source pins the present state, in order to verify it.
pub(crate) fn snapshot_command(view: &dyn View, snapshot: TakeSnapshot) -> meta::Result<Command> {
    let is_other = |holder| SnapshotPin::tag_of(holder, &snapshot.name).is_none();
    if source_holder(view, snapshot.bucket)?.is_some_and(is_other)
        && let Some(proven) = proven_tables(view, snapshot.bucket)?
    {
        return Ok(Command::CopySnapshot(CopySnapshot { from: proven.id, snapshot }));
    }
    Ok(Command::TakeSnapshot(snapshot))
}

/// Returns whether `snapshot` is marked as a proven round of the source with this holder.
pub(super) fn is_proven(snapshot: &Snapshot, holder: u64) -> bool {
    snapshot.expires.is_none() && SnapshotPin::tag_of(holder, snapshot.name()).is_some()
}

/// Returns the snapshot of the last proven round. A round without a catalog has no mark. Its snapshot is the oldest
/// one, because the source releases all others before it sends the next round.
fn last_proven(view: &dyn View, bucket: BucketId, holder: u64) -> meta::Result<Option<query::Bucket>> {
    let mut pins = query::snapshots(view, bucket, &SnapshotPin::prefix(holder))?;
    pins.sort_by_key(|pin| pin.id);
    for pin in pins.iter().rev() {
        let name = pin.record.name.rsplit(SNAPSHOT_SEPARATOR).next().unwrap_or_default();
        if query::snapshot_by_name(view, bucket, name)?.is_some_and(|found| found.record.expires.is_none()) {
            return Ok(Some(pin.clone()));
        }
    }
    match pins.into_iter().next() {
        Some(oldest) if !warehouse::has_records(view, oldest.id)? => Ok(Some(oldest)),
        _ => Ok(None),
    }
}

/// Returns the snapshot that stands for a replica with tables when it is promoted, forked or snapshotted.
fn proven_tables(view: &dyn View, bucket: BucketId) -> meta::Result<Option<query::Bucket>> {
    let Some(holder) = source_holder(view, bucket)? else { return Ok(None) };
    let Some(proven) = last_proven(view, bucket, holder)? else { return Ok(None) };
    let has_tables = warehouse::has_catalog(view, proven.id)? || warehouse::has_records(view, bucket)?;
    Ok(has_tables.then_some(proven))
}

fn source_holder(view: &dyn View, bucket: BucketId) -> meta::Result<Option<u64>> {
    let binding = query::bucket_by_id(view, bucket)?.filter(|it| it.is_read_only()).and_then(|it| it.binding);
    Ok(binding.map(|it| FencingToken { source: it.source, round: it.round }.holder()))
}
