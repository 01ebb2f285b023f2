//! Snapshot and garbage collection steps of the random histories, checked against the reference model.

use std::collections::BTreeSet;

use env::UnixMillis;
use proptest::prelude::*;

use super::{BUCKETS, History, Step};
use crate::command::{
    Command, DropReason, DropSnapshot, EndWalk, FORK_BASE, GatherManifests, RaiseLevel, RetireUnnamed, SetSnapshot,
    SnapshotTerm, TakeSnapshot,
};
use crate::level;
use crate::lifecycle::DAY_MILLIS;
use crate::outcome::{Outcome, Refusal, Reply};
use crate::query;
use crate::record::WriteId;
use crate::testing::unreferenced_writes;
use crate::view::{BucketId, View};

use super::super::model::ModelBucket;

/// The records in one step of a garbage collection scan. They are few, so that most scans need several steps.
const STEP_SIZE: usize = 3;

/// Generates steps that copy trees and records or delete the copies, and ordinary steps spread evenly over the buckets.
pub(super) fn snapshot_step() -> impl Strategy<Value = Step> {
    let (bucket, key, index) = (|| 0..BUCKETS.len(), || 0_usize..2, || 0_usize..1000);
    let (span, stale) = (|| 0_u64..60_000, || prop::bool::weighted(0.1));
    let term =
        prop_oneof![span().prop_map(SnapshotTerm::Lock), prop::option::of(span()).prop_map(SnapshotTerm::Expiry)];
    prop_oneof![
        8 => (bucket(), key()).prop_map(|(bucket, key)| {
            Step::Put { bucket, key, size: 1 << 20, inline: false, condition: 0, retained: None }
        }),
        3 => (bucket(), key()).prop_map(|(bucket, key)| Step::Delete { bucket, key, condition: 0 }),
        6 => (bucket(), 0_usize..20).prop_map(|(bucket, name)| Step::TakeSnapshot { bucket, name }),
        7 => index().prop_map(Step::DropSnapshot),
        2 => index().prop_map(Step::ExpireSnapshot),
        2 => (index(), term).prop_map(|(snapshot, term)| Step::SetSnapshot(snapshot, term)),
        1 => span().prop_map(Step::Wait),
        3 => (index(), 0_usize..20, any::<bool>())
            .prop_map(|(snapshot, name, ends_rules)| Step::Restore { snapshot, name, ends_rules }),
        4 => (index(), bucket()).prop_map(|(from, bucket)| Step::Fork { from, bucket }),
        2 => prop_oneof![1 => Just(0), 5 => 1..BUCKETS.len()].prop_map(Step::RemoveBucket),
        5 => ((index(), key(), index()), bucket(), key(), stale(), 0_usize..3).prop_map(
            |(from, bucket, key, stale, condition)| Step::CopyObject { from, bucket, key, stale, condition }
        ),
        5 => (index(), bucket(), key(), stale())
            .prop_map(|(from, bucket, key, stale)| Step::CopyKey { from, bucket, key, stale }),
        4 => (index(), key(), bucket(), 1_u16..3)
            .prop_map(|(from, key, bucket, number)| Step::CopyPart { from, key, bucket, number }),
        2 => (index(), index()).prop_map(|(first, second)| Step::Compare(first, second)),
        4 => any::<(bool, bool)>().prop_map(|(is_now, is_late)| Step::Walk { is_now, is_late }),
        2 => index().prop_map(Step::ProposeLate),
    ]
}

impl History {
    /// Checks that all manifests are in the write index, which copying trees and records requires.
    pub(super) fn check_gathered(&self) -> Result<(), Refusal> {
        if query::are_manifests_gathered(&self.fixture.view).unwrap() { Ok(()) } else { Err(Refusal::Preparing) }
    }

    /// Picks a bucket or snapshot, and returns the model of a copy of it. Returns `None` before the history has raised
    /// the feature level.
    pub(super) fn pick_source(&self, index: usize) -> Option<(BucketId, ModelBucket)> {
        let buckets = self.buckets.iter().flatten().map(|(id, model)| (*id, model));
        let all: Vec<_> = buckets.chain(self.snapshots.iter().map(|snapshot| (snapshot.id, &snapshot.model))).collect();
        let (id, model) = all[index.checked_rem(all.len()).filter(|_| self.is_upgraded())?];
        Some((id, copy_of(id, model)))
    }

    /// Adds a new snapshot of a bucket to the model.
    pub(super) fn note_snapshot(&mut self, bucket: usize, name: String) -> &mut ModelSnapshot {
        let (of, model) = self.buckets[bucket].as_ref().unwrap();
        let id = query::bucket(&self.fixture.view, &format!("{}--at-{name}", BUCKETS[bucket])).unwrap().unwrap().id;
        let model = copy_of(*of, model);
        self.snapshots.push(ModelSnapshot { id, of: *of, name, model, expires: None, locked_until: None });
        self.snapshots.last_mut().unwrap()
    }

    pub(super) fn check_name_free(&self, bucket: BucketId, name: &str) -> Result<(), Refusal> {
        let is_taken = self.snapshots.iter().any(|snapshot| snapshot.of == bucket && snapshot.name == name);
        if is_taken { Err(Refusal::SnapshotExists) } else { Ok(()) }
    }

    /// Returns the expected outcome of deleting a bucket, given its snapshots.
    pub(super) fn check_deletable(&self, bucket: BucketId) -> Outcome {
        match self.snapshots.iter().filter(|snapshot| snapshot.of == bucket).collect::<Vec<_>>()[..] {
            [base] if base.name == FORK_BASE => base.check_unlocked(self.fixture.now()),
            _ => Ok(Reply::Done),
        }
    }

    /// Records in the model that a bucket was deleted at `now`.
    pub(super) fn note_deletion(&mut self, bucket: usize, now: UnixMillis) {
        let (id, _) = self.buckets[bucket].take().unwrap();
        if self.snapshots.iter().all(|snapshot| snapshot.of != id || snapshot.name == FORK_BASE) {
            self.snapshots.retain(|snapshot| snapshot.of != id);
        }
        for snapshot in self.snapshots.iter_mut().filter(|snapshot| snapshot.of == id) {
            if snapshot.expires.is_some() || snapshot.name == FORK_BASE {
                snapshot.expires = snapshot.expires.max(Some(UnixMillis(now.0 + 7 * DAY_MILLIS)));
            }
            let name = format!("deleted_{}_{}--at-{}", BUCKETS[bucket], id.0, snapshot.name);
            assert_eq!(query::bucket(&self.fixture.view, &name).unwrap().unwrap().id, snapshot.id);
        }
    }

    pub(super) fn is_upgraded(&self) -> bool {
        level::OWN_MANIFESTS <= self.fixture.view.level()
    }

    pub(super) fn upgrade(&mut self) {
        self.fixture.apply(Command::RaiseLevel(RaiseLevel { to: level::HIGHEST })).unwrap();
    }

    pub(super) fn gather(&mut self, limit: u32) {
        if self.is_upgraded() {
            let reply = self.fixture.apply(Command::GatherManifests(GatherManifests { limit }));
            let finished = query::are_manifests_gathered(&self.fixture.view).unwrap();
            assert_eq!(reply, Ok(Reply::Drained { finished }));
        }
    }

    pub(super) fn take_snapshot(&mut self, bucket: usize, name: usize) {
        if !self.is_upgraded() {
            return;
        }
        let entered = self.enter(bucket);
        let (source, name) = (self.fixture.bucket, format!("s{name}"));
        let expected = entered.and(self.check_gathered()).and(self.check_name_free(source, &name));
        let outcome = self.fixture.apply(Command::TakeSnapshot(TakeSnapshot::manual(source, name.clone())));
        assert_eq!(outcome, expected.map(|()| Reply::BucketCreated(self.note_snapshot(bucket, name).id)));
    }

    pub(super) fn drop_snapshot(&mut self, index: usize, reason: DropReason) {
        let Some(index) = index.checked_rem(self.snapshots.len()) else { return };
        let (snapshot, now) = (&self.snapshots[index], self.fixture.now());
        let is_early = reason == DropReason::Expired && snapshot.expires.is_none_or(|expires| now < expires);
        let expected = if is_early { Err(Refusal::NotDue) } else { snapshot.check_unlocked(now) };
        let drop = Command::DropSnapshot(DropSnapshot { snapshot: snapshot.id, reason });
        assert_eq!(self.fixture.apply(drop.clone()), expected);
        if expected.is_ok() {
            self.snapshots.swap_remove(index);
            assert_eq!(self.fixture.apply(drop), Err(Refusal::NoSuchBucket));
        }
    }

    pub(super) fn set_snapshot(&mut self, index: usize, term: SnapshotTerm) {
        let Some(index) = index.checked_rem(self.snapshots.len()) else { return };
        let (snapshot, now) = (&mut self.snapshots[index], self.fixture.now());
        let end = |span| UnixMillis(now.0 + span);
        let mut expected = Ok(Reply::Done);
        match term {
            SnapshotTerm::Lock(span) if Some(end(span)) < snapshot.locked_until => {
                expected = Err(Refusal::SnapshotLocked)
            }
            SnapshotTerm::Lock(span) => snapshot.locked_until = Some(end(span)),
            SnapshotTerm::Expiry(span) => snapshot.expires = span.map(end),
        }
        assert_eq!(self.fixture.apply(Command::SetSnapshot(SetSnapshot { snapshot: snapshot.id, term })), expected);
    }

    /// Runs a garbage collection scan. Its results are proposed now, later, or both.
    pub(super) fn scan_references(&mut self, is_now: bool, is_late: bool) {
        if !self.is_upgraded() || !query::are_manifests_gathered(&self.fixture.view).unwrap() {
            return;
        }
        let (seen, found) = unreferenced_writes(&self.fixture.view, STEP_SIZE).unwrap();
        let commands =
            [Command::RetireUnnamed(RetireUnnamed { seen, writes: found.clone() }), Command::EndWalk(EndWalk { seen })];
        if is_now {
            commands.iter().for_each(|command| assert_eq!(self.fixture.apply(command.clone()), Ok(Reply::Done)));
            assert_eq!(query::unreferenced_since(&self.fixture.view).unwrap(), None);
            self.check_freed(&found);
        }
        if is_late {
            self.late.extend(commands);
        }
    }

    fn check_freed(&self, writes: &[WriteId]) {
        for write_id in writes {
            let layout = self.layouts.of(*write_id);
            assert!(query::write_record(&self.fixture.view, layout).unwrap().unwrap().is_retired());
        }
    }

    /// Applies the commands of an earlier garbage collection scan, again or for the first time.
    pub(super) fn propose_late(&mut self, index: usize) {
        let Some(index) = index.checked_rem(self.late.len()) else { return };
        let found = self.late[..=index].to_vec();
        // The command that ends a garbage collection scan must follow those that retire its writes.
        for command in found {
            assert_eq!(self.fixture.apply(command), Ok(Reply::Done));
        }
    }

    /// Checks that each snapshot matches its bucket at the time it was taken.
    pub(super) fn check_snapshots(&self) {
        let listed = query::list_buckets_and_deleted(&self.fixture.view, "", usize::MAX).unwrap().buckets;
        let expected = self.buckets.iter().flatten().map(|(id, _)| *id).chain(self.snapshots.iter().map(|it| it.of));
        // The first listed bucket is skipped: the fixture created it, and the model does not have it.
        assert_eq!(listed[1..].iter().map(|bucket| bucket.id).collect::<BTreeSet<_>>(), expected.collect());
        for ModelSnapshot { id, of, name, model, expires, .. } in &self.snapshots {
            let found = query::snapshot_by_name(&self.fixture.view, *of, name).unwrap().unwrap();
            assert_eq!(found.record.expires, *expires);
            self.check_objects(*id, model);
            self.check_versions(*id, model);
        }
    }
}

/// The model of a snapshot.
pub(super) struct ModelSnapshot {
    pub(super) id: BucketId,
    pub(super) of: BucketId,
    name: String,
    pub(super) model: ModelBucket,
    pub(super) expires: Option<UnixMillis>,
    locked_until: Option<UnixMillis>,
}

impl ModelSnapshot {
    fn check_unlocked(&self, now: UnixMillis) -> Outcome {
        if Some(now) < self.locked_until { Err(Refusal::SnapshotLocked) } else { Ok(Reply::Done) }
    }
}

/// Returns the model of a snapshot or fork of the bucket `id`.
fn copy_of(id: BucketId, model: &ModelBucket) -> ModelBucket {
    let ModelBucket { versioning, origin, .. } = *model;
    ModelBucket { versioning, origin: origin.or(Some(id)), keys: model.keys.clone(), ..ModelBucket::default() }
}
