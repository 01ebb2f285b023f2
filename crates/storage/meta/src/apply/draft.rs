//! The pending edits of one command while it is being applied.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use env::{Bug, UnixMillis};

use super::quota::Growth;
use super::replica;
use super::version::Key;
use crate::command::{Cause, Guard, LogStamp, Replica, ResultCounts};
use crate::error::{Error, Result};
use crate::keys;
use crate::outcome::{ObjectDeleted, Refusal, Reply};
use crate::query;
use crate::record::{
    BucketRecord, DueRecord, Event, Hlc, ObjectRecord, Record, RememberedReply, ResultRecord, ResultSlotRecord,
};
use crate::record::{ImportedId, StateRecord, UnknownFields, Versioning, WriteId};
use crate::view::{BucketId, Edit, Edits, TreeId, View, read};

/// Number of put and delete results that are remembered to deduplicate replays. A [`Counted`](crate::command::Counted)
/// command is refused once this many others have been applied since its first proposal.
const WRITE_RESULT_COUNT: u64 = 1 << 16;

/// Number of results of completed uploads that are remembered. Clients may retry a completion minutes later.
const UPLOAD_RESULT_COUNT: u64 = 1 << 13;

/// How far the log clock, or the timestamp of a preceding version, may be ahead of the present and still be trusted.
const DATE_ERROR_MILLIS: u64 = 1000;

/// The reason why a command has no effect.
pub(super) enum Stop {
    /// The command is refused, because the metadata's state forbids it.
    Refused(Refusal),
    /// The command failed, because the metadata cannot be read.
    Failed(Error),
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// The result of applying a command, or a part of it.
pub(super) type Decision<T> = std::result::Result<T, Stop>;

/// The key under which a command's result is remembered.
pub(super) enum ResultKey {
    /// The key of the remembered result of a put or a deletion: [`keys::write_result`].
    Write(Vec<u8>),
    /// The key of the remembered result of a completed upload: [`keys::upload_result`].
    Upload(Vec<u8>),
}

/// A command being applied: the view of the metadata before the command, and its edits so far. Reads do not see the
/// edits.
pub(super) struct Draft<'a> {
    view: &'a dyn View,
    stamp: LogStamp,
    /// The metadata's state record, which is written back when the command has any effect.
    pub(super) state: StateRecord,
    state_before: StateRecord,
    edits: Edits,
    /// Pending changes to the lifecycle index: `true` inserts the entry, `false` removes it.
    dues: BTreeMap<Vec<u8>, bool>,
    /// Pending changes to annotation records; `None` removes the record.
    annotations: BTreeMap<(TreeId, Vec<u8>), Option<Bytes>>,
    /// The change in usage of a bucket with a quota.
    pub(super) growth: Option<Growth>,
    /// The attributes that the new version had in another store, if it is a replica.
    pub(super) replica: Option<Replica>,
    /// The versioning state under which a replica is written to a versioned bucket.
    pub(super) replica_versioning: Versioning,
    /// The id that the new version had in another store.
    pub(super) imported_id: Option<&'a ImportedId>,
    /// The bucket that the command changes and the time at which it started to shadow a migration source, if it is a
    /// shadow bucket.
    pub(super) shadowed: Cell<Option<(BucketId, Hlc)>>,
    /// The bucket that the command changes, if it has consumers of events.
    pub(super) observed: Cell<Option<BucketId>>,
    /// The events to enqueue for the event consumers of the bucket that the command changes.
    pub(super) events: Vec<Event>,
    /// The client request that caused the command, as its events report it.
    pub(super) cause: Option<&'a Cause>,
    /// The result counts at the command's first proposal, if the command carries them.
    pub(super) counts: Option<ResultCounts>,
    /// The guard that must hold. It is removed if the command is a replay, whose guard held when it took effect.
    pub(super) guard: Cell<Option<&'a Guard>>,
    /// Whether the command's reply is the remembered result of an earlier proposal.
    is_replay: Cell<bool>,
    /// The bucket that the command changes, if it is bound to a replication source.
    pub(super) bound: Cell<Option<BucketId>>,
    /// Writes that this command has marked as shared. Kept here because reads do not see pending edits.
    pub(super) shared: BTreeSet<WriteId>,
}

impl<'a> Draft<'a> {
    pub(super) fn new(view: &'a dyn View, stamp: LogStamp) -> Result<Self> {
        let state: StateRecord = read(view, TreeId::Internal, &keys::state())?.unwrap_or_default();
        Ok(Self {
            view,
            stamp,
            state_before: state.clone(),
            state,
            edits: Vec::new(),
            dues: BTreeMap::new(),
            annotations: BTreeMap::new(),
            growth: None,
            replica: None,
            replica_versioning: Versioning::Enabled,
            imported_id: None,
            shadowed: Cell::new(None),
            observed: Cell::new(None),
            events: Vec::new(),
            cause: None,
            counts: None,
            guard: Cell::new(None),
            is_replay: Cell::new(false),
            bound: Cell::new(None),
            shared: BTreeSet::new(),
        })
    }

    /// Returns the state before the command.
    pub(super) fn view(&self) -> &'a dyn View {
        self.view
    }

    /// Returns the index of the log entry that contains the command.
    pub(super) fn index(&self) -> u64 {
        self.stamp.index
    }

    /// Returns the command's time on the log clock, which is later than that of every earlier command.
    pub(super) fn now(&self) -> Hlc {
        Hlc::from_millis(self.stamp.time).max(self.state.clock.next())
    }

    /// Returns the confirmed time, which has certainly passed. Expiry and the end of locks are decided by it.
    pub(super) fn confirmed(&self) -> UnixMillis {
        self.stamp.confirmed.unwrap_or(self.now().millis())
    }

    /// Returns the timestamp that clients see and from which periods are measured.
    ///
    /// This is the log clock, unless a clock that ran fast has pushed that ahead of the present. In that case the
    /// result is earlier than the log clock, must not be used for ordering, and is almost always unique, but not
    /// certainly.
    pub(super) fn date(&self) -> Hlc {
        let now = self.now();
        let is_right = now.millis().0 <= self.stamp.time.0.saturating_add(DATE_ERROR_MILLIS);
        if self.stamp.confirmed.is_none() || is_right { now } else { now.moved_to(self.stamp.time) }
    }

    /// Returns the timestamp for a record that replaces one with the timestamp `previous`. The result is later than
    /// `previous`, unless `previous` came from a clock that ran ahead.
    pub(super) fn date_above(&self, previous: Option<Hlc>) -> Hlc {
        let (date, above) = (self.date(), previous.map_or(Hlc::ZERO, Hlc::next_millisecond));
        let is_right = above.millis().0 <= date.millis().0.saturating_add(DATE_ERROR_MILLIS);
        if self.stamp.confirmed.is_none() || is_right { date.max(above) } else { date }
    }

    /// Returns the position of a null version with the timestamp `modified` that becomes noncurrent now. It sorts as
    /// newer than all existing noncurrent versions.
    pub(super) fn place_below(&self, modified: Hlc) -> Hlc {
        let below = self.now().previous();
        // From feature level 2 on, a version's timestamp may lag behind the log clock, so only the log clock determines
        // its order.
        if self.stamp.confirmed.is_none() { modified.min(below) } else { below }
    }

    pub(super) fn read<R: Record>(&self, tree: TreeId, key: &[u8]) -> Result<Option<R>> {
        read(self.view, tree, key)
    }

    /// Returns whether a record exists under `key`.
    pub(super) fn holds(&self, tree: TreeId, key: &[u8]) -> Result<bool> {
        Ok(self.view.get(tree, key)?.is_some())
    }

    pub(super) fn put(&mut self, tree: TreeId, key: Vec<u8>, record: &impl Record) {
        self.edits.push(Edit::Put { tree, key: key.into(), value: record.encode() });
    }

    pub(super) fn remove(&mut self, tree: TreeId, key: impl Into<Bytes>) {
        self.edits.push(Edit::Remove { tree, key: key.into() });
    }

    /// Makes `to` a copy of `from` as it was before this command. The command must not otherwise edit either tree.
    pub(super) fn copy_tree(&mut self, from: TreeId, to: TreeId) {
        debug_assert_ne!(from, to, "a tree is never replaced by itself");
        self.edits.push(Edit::CopyTree { from, to });
    }

    pub(super) fn drop_tree(&mut self, tree: TreeId) {
        let is_global = matches!(tree, TreeId::Catalog | TreeId::Internal | TreeId::Events);
        assert!(!is_global, "only the trees of a bucket are dropped");
        self.edits.push(Edit::DropTree { tree });
    }

    /// Returns whether any pending edit changes `tree`.
    pub(super) fn changes(&self, tree: TreeId) -> bool {
        let edited = self.edits.iter().map(|edit| match edit {
            Edit::Put { tree, .. } | Edit::Remove { tree, .. } | Edit::DropTree { tree } => tree,
            Edit::CopyTree { to, .. } => to,
        });
        edited.chain(self.annotations.keys().map(|(tree, _)| tree)).any(|edited| *edited == tree)
    }

    /// Inserts an entry into the lifecycle index. The last call for an entry takes precedence.
    pub(super) fn enter_due(&mut self, key: Vec<u8>) {
        self.dues.insert(key, true);
    }

    /// Records a change in the usage of `key`'s bucket, if it has a quota.
    pub(super) fn grow(&mut self, key: &Key<'_>, bytes: i64, objects: i64) {
        let Some(quota) = key.quota else { return };
        let bucket = key.bucket;
        let growth = self.growth.get_or_insert(Growth::none(bucket, quota));
        assert_eq!(growth.bucket, bucket, "a command changes one bucket");
        growth.bytes += bytes;
        growth.objects += objects;
    }

    /// Removes an entry from the lifecycle index, if it exists.
    pub(super) fn leave_due(&mut self, key: Vec<u8>) {
        self.dues.insert(key, false);
    }

    /// Writes the record of an annotation. The last call for a key takes precedence, because a new version may have an
    /// annotation with the same name as one of the version that it replaces.
    pub(super) fn put_annotation(&mut self, tree: TreeId, key: Vec<u8>, record: &ObjectRecord) {
        self.annotations.insert((tree, key), Some(record.encode()));
    }

    /// Removes the record of an annotation.
    pub(super) fn remove_annotation(&mut self, tree: TreeId, key: Vec<u8>) {
        self.annotations.insert((tree, key), None);
    }

    /// Returns the edits, including the updated state record. The list is empty if the command changed nothing.
    pub(super) fn finish(mut self) -> Edits {
        for (key, is_there) in std::mem::take(&mut self.dues) {
            if is_there {
                self.put(TreeId::Internal, key, &DueRecord::default());
            } else {
                self.remove(TreeId::Internal, key);
            }
        }
        for ((tree, key), record) in std::mem::take(&mut self.annotations) {
            let key = key.into();
            self.edits.push(match record {
                Some(value) => Edit::Put { tree, key, value },
                None => Edit::Remove { tree, key },
            });
        }
        if !self.edits.is_empty() || self.state != self.state_before {
            self.state.clock = self.now();
            let state = self.state.encode();
            self.edits.push(Edit::Put { tree: TreeId::Internal, key: keys::state().into(), value: state });
        }
        self.assert_settled();
        self.assert_state_advances();
        self.assert_state_consistent();
        self.edits
    }

    /// Asserts that the edits include all consequences of the command.
    fn assert_settled(&self) {
        assert!(self.growth.is_none(), "every change in usage reaches the quota counters");
        assert!(self.events.is_empty() || self.replica.is_some(), "every event of a change is enqueued");
        assert!(!self.is_replay.get() || self.edits.is_empty(), "a replay changes nothing");
    }

    /// Asserts what one command may do to the state record, whatever that record contained.
    fn assert_state_advances(&self) {
        let (before, after) = (&self.state_before, &self.state);
        assert!(before.clock <= after.clock, "the log clock never goes back");
        assert!(before.level <= after.level, "the feature level never falls");
        assert!(before.intent_epoch <= after.intent_epoch, "the intent epoch never falls");
        assert!(before.next_bucket <= after.next_bucket, "a bucket id is never used again");
        assert!(before.last_pool <= after.last_pool, "a pool id is never used again");
        let next_member = |state: &StateRecord| state.bundling.map(|bundling| bundling.next_member);
        assert!(next_member(before) <= next_member(after), "a member number is never used again");
        let writes = after.write_results.wrapping_sub(before.write_results);
        let uploads = after.upload_results.wrapping_sub(before.upload_results);
        assert!(matches!((writes, uploads), (0, 0 | 1) | (1, 0)), "a command remembers at most one result");
        // A second change would overwrite the first in the owner index, because reads do not see the edits.
        assert!(before.snapshots.abs_diff(after.snapshots) <= 1, "a command adds or removes at most one snapshot");
    }

    /// Asserts the relations between the fields of the state record. They depend on the stored record.
    fn assert_state_consistent(&self) {
        let (before, after) = (&self.state_before, &self.state);
        debug_assert!(
            before.intent_epoch_min <= after.intent_epoch_min,
            "an intent epoch that has passed stays passed"
        );
        debug_assert!(after.intent_epoch_min <= after.intent_epoch, "writes of the present intent epoch may commit");
        debug_assert!(
            after.unreferenced_since <= Some(after.clock),
            "a scan of the present state covers every request for a scan"
        );
    }

    /// Returns the record of a bucket or snapshot to copy from. Refuses if it does not exist, or if some manifests are
    /// not yet in the write index.
    pub(super) fn require_source(&self, bucket: BucketId) -> Decision<BucketRecord> {
        let record = query::bucket_by_id(self.view, bucket)?.ok_or(Refusal::NoSuchBucket)?;
        if self.state.ungathered.is_some() { Err(Refusal::Preparing.into()) } else { Ok(record) }
    }

    /// Counts the catalog keys that start with `prefix`, up to `limit`.
    pub(super) fn count(&self, prefix: &[u8], limit: u64) -> Result<u64> {
        let mut cursor = self.view.cursor(TreeId::Catalog)?;
        cursor.seek(prefix)?;
        let mut count = 0;
        while count < limit && cursor.next()?.is_some_and(|(key, _)| key.starts_with(prefix)) {
            count += 1;
        }
        Ok(count)
    }

    /// Returns the record of a bucket to be changed. Refuses if it does not exist or is a snapshot. Also notes whether
    /// the bucket is bound, has a shadow or has event consumers, for the checks that follow the command.
    pub(super) fn require_bucket(&self, bucket: BucketId) -> Decision<BucketRecord> {
        match query::bucket_by_id(self.view, bucket)? {
            Some(record) if record.snapshot_of.is_some() => Err(Refusal::IsSnapshot.into()),
            Some(record) => {
                debug_assert!(bucket.0 < self.state_before.next_bucket, "the id of every bucket was allocated");
                debug_assert!(
                    record.lock.is_none() || record.versioning == Some(Versioning::Enabled),
                    "a bucket with object lock has versioning enabled"
                );
                debug_assert!(record.site.is_none() || record.binding.is_some(), "a paired bucket has a fencing token");
                self.bound.set(record.is_read_only().then_some(bucket).or(self.bound.get()));
                self.shadowed.set(record.shadow.map(|shadow| (bucket, shadow)));
                self.observed.set(record.has_consumers.then_some(bucket));
                Ok(if self.replica.is_some() {
                    replica::without_defaults(record, self.replica_versioning)
                } else {
                    record
                })
            }
            None => Err(Refusal::NoSuchBucket.into()),
        }
    }

    /// Returns the current version of a key, without its body.
    pub(super) fn current(&self, bucket: BucketId, key: &str) -> Result<Option<ObjectRecord>> {
        self.read(TreeId::Objects(bucket), &keys::object(key))
    }

    /// Returns the result of an earlier proposal of the same command, if it is remembered. Refuses if there may have
    /// been one that is forgotten. Commands call this before any check that depends on the state, because the proposer
    /// takes a permanent refusal as proof that no attempt had an effect.
    fn earlier_result(&self, result: &ResultKey) -> Decision<Option<ResultRecord>> {
        let (ResultKey::Write(key) | ResultKey::Upload(key)) = result;
        let record = self.read(TreeId::Internal, key)?;
        let is_covered = self.counts.is_none_or(|counts| match result {
            ResultKey::Write(_) => self.remembers_since(counts.writes),
            ResultKey::Upload(_) => self.state.upload_results.saturating_sub(counts.uploads) <= UPLOAD_RESULT_COUNT,
        });
        if record.is_some() || is_covered { Ok(record) } else { Err(Refusal::ResultForgotten.into()) }
    }

    /// Returns the reply to an earlier proposal of the same command, if it is remembered.
    pub(super) fn remembered(&self, result: &ResultKey) -> Decision<Option<Reply>> {
        let record = self.earlier_result(result)?;
        Ok(record.filter(|_| !Bug::OutcomesForgotten.is_injected()).map(|record| self.replay(record)))
    }

    fn replay(&self, record: ResultRecord) -> Reply {
        self.guard.set(None);
        self.is_replay.set(true);
        record.reply.into()
    }

    /// Returns whether all results of puts and deletions after the first `count` are still remembered.
    pub(super) fn remembers_since(&self, count: u64) -> bool {
        self.state.write_results.saturating_sub(count) <= WRITE_RESULT_COUNT
    }

    /// Returns the reply to an earlier proposal of the same command. Refuses if the remembered result has a different
    /// fingerprint.
    pub(super) fn remembered_of(&self, result: &ResultKey, fingerprint: u128) -> Decision<Option<Reply>> {
        let Some(record) = self.earlier_result(result)? else { return Ok(None) };
        if record.fingerprint == Some(fingerprint) {
            Ok(Some(self.replay(record)))
        } else {
            Err(Refusal::TokenReused.into())
        }
    }

    /// Remembers a command's reply to deduplicate replays, evicting the oldest one from the ring buffer.
    pub(super) fn remember(&mut self, result: ResultKey, reply: RememberedReply) -> Result<()> {
        self.remember_result(result, ResultRecord { reply, fingerprint: None, unknown: UnknownFields::default() })
    }

    /// Returns the reply of a deletion that has found nothing, and remembers it. A delayed attempt would otherwise
    /// delete what was written after the reply. Levels without counted commands do not remember such a reply.
    pub(super) fn deleted_nothing(&mut self, result: ResultKey, deleted: ObjectDeleted) -> Decision<Reply> {
        if self.counts.is_some() {
            self.remember(result, RememberedReply::Deleted(deleted.clone()))?;
        }
        Ok(Reply::ObjectDeleted(deleted))
    }

    /// Remembers a command's result to deduplicate replays, evicting the oldest one from the ring buffer.
    pub(super) fn remember_result(&mut self, result: ResultKey, record: ResultRecord) -> Result<()> {
        let (ring, count, sequence, key) = match result {
            ResultKey::Write(key) => (0, WRITE_RESULT_COUNT, &mut self.state.write_results, key),
            ResultKey::Upload(key) => (1, UPLOAD_RESULT_COUNT, &mut self.state.upload_results, key),
        };
        let slot = u32::try_from(*sequence % count).expect("rings have fewer than 2^32 slots");
        *sequence += 1;
        let slot_key = keys::result_slot(ring, slot);
        if let Some(oldest) = self.read::<ResultSlotRecord>(TreeId::Internal, &slot_key)? {
            self.remove(TreeId::Internal, oldest.result_key);
        }
        let slot = ResultSlotRecord { result_key: key.clone().into(), unknown: UnknownFields::default() };
        self.put(TreeId::Internal, slot_key, &slot);
        self.put(TreeId::Internal, key, &record);
        Ok(())
    }
}
