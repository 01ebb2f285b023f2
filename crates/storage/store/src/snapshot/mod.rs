//! [`Snapshots`]: bucket snapshots, and the restores and forks that are based on them. Each of these operations is one
//! command, regardless of the size of the bucket.
//!
//! * `keys` compares, restores and merges key by key. `tables` leaves the keys of tables to the catalog, for which
//!   `table_step` compares files and moves merge bases.
//! * `schedule` determines which snapshots to take and to keep, and `held` measures their disk space.
//! * `effect` describes a restore or a merge for the preceding checks. `readable` checks the encryption keys and shards
//!   of the objects that it would write.
//! * `run` executes a restore or a merge and records it in the bucket's `journal`. The journal also stores the merge
//!   `bases` and the `lease` that serializes restores, merges and forks.
//! * `ancestry` finds the common ancestors of a merge in the bases of its two sides. `relatives` maintains the bases
//!   when buckets are forked and deleted, and `shared_bases` keeps those of a deleted fork that other buckets need.
//! * `origins` records the buckets that a fork descends from, and their denials.

mod ancestry;
mod bases;
mod effect;
mod held;
mod journal;
mod key_usage;
mod keys;
mod lease;
mod origins;
mod range;
mod readable;
mod relatives;
mod run;
mod schedule;
mod shared_bases;
mod table_step;
mod tables;

use env::UnixMillis;
use meta::command::{CreateBucket, ForkBucket, RestoreBucket, SetBucketConfiguration, SetSnapshot};
pub use meta::command::{ObjectBase, SnapshotTerm, TakeSnapshot};
pub use meta::query::{ChangePage, ChangedKey, KeySelection};
pub use meta::record::SnapshotKind;
use meta::{Command, View, level, query};

pub use self::effect::{Attribute, Effect, EffectKind, EffectPage, Growth, NewObject};
pub use self::held::Held;
pub(crate) use self::held::HeldCache;
pub use self::journal::Attempt;
pub use self::key_usage::KeyUsage;
pub use self::keys::{Conflicts, KeyOutcome, Plan};
pub use self::origins::{Origin, Origins, denials, only_denials};
pub use self::readable::MissingKeys;
pub use self::run::UnfinishedRun;
pub use self::schedule::{Schedule, is_time_name, time_name};
pub(crate) use self::shared_bases::{RENEWAL_MILLIS, shared_bases};
pub use self::table_step::{FilePage, RecordBases, SettledRecords, UndoSnapshots};
pub use self::tables::Omissions;
use crate::bucket::{Bucket, BucketId, NewBucket, SNAPSHOT_SEPARATOR, Usage};
use crate::error::{Error, Result};
use crate::keys::ObjectKeys;
use crate::lifecycle::Lifecycle;
use crate::metadata::Metadata;
use crate::replication::{refuse_merge_base, snapshot_command};
use crate::store::Store;

/// Limits on the bodies that are compared to measure snapshots: per snapshot, which bounds the memory, and per listing,
/// which bounds the time.
const COMPARED_MAX: usize = 200_000;
const COMPARED_TOTAL_MAX: usize = 2_000_000;

/// A snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The snapshot as a read-only bucket.
    pub bucket: Bucket,
    /// The reason why the snapshot was taken.
    pub kind: SnapshotKind,
    /// The snapshot's expiry time. A lock postpones the deletion.
    pub expires: Option<UnixMillis>,
    /// The time until which the snapshot cannot be deleted.
    pub locked_until: Option<UnixMillis>,
}

/// The size of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotSize {
    /// The total objects and bytes in the snapshot.
    pub usage: Usage,
    /// Upper bound of the bytes that deleting only this snapshot frees. `None` if too much has changed to count them.
    pub frees: Option<u64>,
    /// The bytes that the snapshot retains; see [`Held::bytes`].
    pub holds: u64,
}

impl Snapshot {
    fn of(query::Snapshot { bucket, record }: query::Snapshot, found_at: u64) -> Self {
        Self {
            bucket: Bucket::of(bucket, found_at),
            kind: record.kind,
            expires: record.expires,
            locked_until: record.locked_until,
        }
    }

    /// Returns the snapshot's name without the bucket name.
    pub fn name(&self) -> &str {
        self.bucket.name.rsplit(SNAPSHOT_SEPARATOR).next().unwrap_or_default()
    }
}

/// Takes and finds snapshots, and restores, forks, compares and merges buckets. Below feature level 3, all changes fail
/// with `UpgradeUnfinished`.
#[derive(Clone, Copy)]
pub struct Snapshots<'a> {
    pub(crate) store: &'a Store,
    pub(crate) metadata: &'a Metadata,
    pub(crate) default_schedule: Option<&'a Schedule>,
    pub(crate) held: &'a HeldCache,
    pub(crate) keys: &'a ObjectKeys,
}

impl Snapshots<'_> {
    /// Takes a snapshot of a bucket. The caller must have validated the name.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `BucketExists`, `TooManySnapshots`.
    pub async fn take(self, snapshot: TakeSnapshot) -> Result<()> {
        let newest = self.store.cluster().consensus().newest();
        let command = self.metadata.query_small(newest, move |view| snapshot_command(view, snapshot.clone())).await?;
        self.propose(command).await
    }

    /// Looks up a snapshot of `bucket` by name.
    ///
    /// # Errors
    ///
    /// `NoSuchSnapshot`.
    pub async fn find(self, bucket: &Bucket, name: &str) -> Result<Snapshot> {
        self.lookup(bucket.id, name).await?.ok_or(Error::NoSuchSnapshot)
    }

    async fn lookup(self, id: BucketId, name: &str) -> Result<Option<Snapshot>> {
        let reading = self.metadata.read().await?;
        let (name, found_at) = (name.to_owned(), reading.index);
        let found = self.metadata.query_small(reading, move |view| query::snapshot_by_name(view, id, &name)).await?;
        Ok(found.map(|found| Snapshot::of(found, found_at)))
    }

    /// Lists the snapshots of a bucket, oldest first.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn list(self, bucket: &Bucket) -> Result<Vec<Snapshot>> {
        let reading = self.metadata.read_since(bucket.found_at).await?;
        let (id, found_at) = (bucket.id, reading.index);
        let found = self.metadata.query_on(reading, move |view| query::snapshots_by_age(view, id)).await?;
        Ok(found.into_iter().map(|found| Snapshot::of(found, found_at)).collect())
    }

    /// Like [`Snapshots::list`], with the size of each snapshot.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn list_with_sizes(self, bucket: &Bucket) -> Result<Vec<(Snapshot, SnapshotSize)>> {
        let reading = self.metadata.read_since(bucket.found_at).await?;
        let (id, found_at) = (bucket.id, reading.index);
        let measure = move |view: &dyn View| {
            let found = query::snapshots_by_age(view, id)?;
            let states: Vec<BucketId> = found.iter().map(|snapshot| snapshot.bucket.id).chain([id]).collect();
            Ok(found.into_iter().map(|found| Snapshot::of(found, found_at)).zip(sizes(view, &states)?).collect())
        };
        self.metadata.query_on(reading, measure).await
    }

    /// Changes the expiry or the lock of a snapshot.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`; `SnapshotLocked` for an attempt to shorten its lock; `InvalidBucketState` for the expiry of a
    /// snapshot that two-way replication needs.
    pub async fn set_term(self, snapshot: &Bucket, term: SnapshotTerm) -> Result<()> {
        if matches!(term, SnapshotTerm::Expiry(Some(_))) {
            refuse_merge_base(self.metadata, snapshot).await?;
        }
        self.propose(Command::SetSnapshot(SetSnapshot { snapshot: snapshot.id, term })).await
    }

    /// Returns the snapshot schedule that applies to a bucket.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn schedule(self, bucket: &Bucket) -> Result<Option<Schedule>> {
        let (id, reading) = (bucket.id, self.metadata.read_since(bucket.found_at).await?);
        let default = self.default_schedule.cloned();
        self.metadata.query_small(reading, move |view| Schedule::of(view, id, default.as_ref())).await
    }

    /// Sets or removes the schedule of a bucket. Removing it keeps the snapshots that it has taken.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn set_schedule(self, bucket: &Bucket, schedule: Option<&Schedule>) -> Result<()> {
        let view = self.metadata.read_since(bucket.found_at).await?.view;
        level::require(view.as_ref(), level::OWN_MANIFESTS)?;
        let off = (level::LASTING_SNAPSHOTS <= view.level()).then_some(Schedule::OFF);
        let value = schedule.map(Schedule::text).or(off).map(|text| text.as_bytes().to_vec());
        let command = SetBucketConfiguration { bucket: bucket.id, kind: Schedule::KIND, value };
        self.propose(Command::SetBucketConfiguration(command)).await
    }

    /// Atomically replaces all versions of a bucket with those of its snapshot `from`. The previous state becomes the
    /// snapshot `undo`. `lifecycle`, if given, replaces the lifecycle rules.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `BucketExists` (`undo`), `TooManySnapshots`, `Locked` if it has object lock, `ConcurrentChange`.
    pub async fn restore(self, bucket: &Bucket, from: &Bucket, undo: &str, lifecycle: Option<Lifecycle>) -> Result<()> {
        let lifecycle = lifecycle.map(|lifecycle| (lifecycle, bucket.configured));
        let command = RestoreBucket { bucket: bucket.id, from: from.id, undo: undo.to_owned(), lifecycle };
        self.propose(Command::RestoreBucket(Box::new(command)).caused_by(bucket.cause())).await
    }

    /// Creates a bucket with all versions of a bucket or snapshot.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `BucketExists`, `TooManySnapshots`.
    pub async fn fork(self, from: &Bucket, fork: NewBucket) -> Result<()> {
        let NewBucket { name, owner, region, has_lock, configurations } = fork;
        let fork = CreateBucket { name, owner, region, has_lock, configurations };
        self.propose(Command::ForkBucket(ForkBucket { from: from.id, fork })).await
    }

    async fn propose(self, command: Command) -> Result<()> {
        self.metadata.propose(command).await?;
        Ok(())
    }
}

/// Returns the sizes of `states`, except for the last one, which is the current state of the bucket.
fn sizes(view: &dyn View, states: &[BucketId]) -> meta::Result<Vec<SnapshotSize>> {
    let (mut sizes, mut left, mut left_for_held) = (Vec::new(), COMPARED_TOTAL_MAX, COMPARED_TOTAL_MAX);
    for (position, pair) in states.windows(2).enumerate() {
        let neighbours: Vec<BucketId> = states[..position].last().copied().into_iter().chain([pair[1]]).collect();
        let frees = exclusive_bytes(view, pair[0], &neighbours, &mut left)?;
        let holds = held::bytes(view, pair[0], pair[1], &mut left_for_held)?;
        let summary = query::bucket_usage(view, pair[0])?;
        sizes.push(SnapshotSize {
            usage: Usage { objects: summary.objects, bytes: summary.bytes, ..Usage::default() },
            frees,
            holds,
        });
    }
    Ok(sizes)
}

/// Calls [`query::exclusive_bytes`] with the per-snapshot limit, and charges its work to the remaining budget `left`.
fn exclusive_bytes(
    view: &dyn View,
    snapshot: BucketId,
    neighbours: &[BucketId],
    left: &mut usize,
) -> meta::Result<Option<u64>> {
    let mut budget = COMPARED_MAX.min(*left);
    *left -= budget;
    let bytes = query::exclusive_bytes(view, snapshot, neighbours, &mut budget);
    *left += budget;
    bytes
}
