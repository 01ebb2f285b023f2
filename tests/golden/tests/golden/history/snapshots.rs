//! Generates commands for snapshots and for the garbage collection that follows their deletion.

use meta::command::*;
use meta::query::{self, Bucket, ChangedKey, KeySelection};
use meta::testing::unreferenced_writes;
use meta::{Command, View};

use super::writer::Writer;
use crate::snapshot_commands::{new_bucket, no_rules};

impl Writer {
    pub(super) fn take_snapshot(&mut self, view: &dyn View) -> Option<Command> {
        let (bucket, name) = (self.bucket(view).id, format!("s{}", self.below(12)));
        Some(Command::TakeSnapshot(TakeSnapshot::manual(bucket, name)))
    }

    pub(super) fn drop_snapshot(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view).id;
        let snapshot = self.pick(query::snapshots(view, bucket, "").unwrap())?.id;
        let reason = if self.once_in(5) { DropReason::Expired } else { DropReason::Requested };
        Some(Command::DropSnapshot(DropSnapshot { snapshot, reason }))
    }

    /// A bucket and one of its snapshots.
    fn snapshot(&mut self, view: &dyn View) -> Option<(Bucket, Bucket)> {
        let bucket = self.bucket(view);
        let snapshot = self.pick(query::snapshots(view, bucket.id, "").unwrap())?;
        Some((bucket, snapshot))
    }

    pub(super) fn set_snapshot(&mut self, view: &dyn View) -> Option<Command> {
        let (snapshot, span) = (self.snapshot(view)?.1.id, self.below(100_000_000));
        let term = if self.once_in(2) { SnapshotTerm::Lock(span) } else { SnapshotTerm::Expiry(Some(span)) };
        Some(Command::SetSnapshot(SetSnapshot { snapshot, term }))
    }

    pub(super) fn restore(&mut self, view: &dyn View) -> Option<Command> {
        let (bucket, from) = self.snapshot(view)?;
        let lifecycle = self.once_in(3).then(|| (no_rules(), bucket.record.configured));
        let undo = format!("u{}", self.below(50));
        Some(Command::RestoreBucket(Box::new(RestoreBucket { bucket: bucket.id, from: from.id, undo, lifecycle })))
    }

    pub(super) fn fork(&mut self, view: &dyn View) -> Option<Command> {
        let from = if self.once_in(2) { self.bucket(view).id } else { self.snapshot(view)?.1.id };
        Some(Command::ForkBucket(ForkBucket { from, fork: new_bucket(format!("fork{}", self.below(4))) }))
    }

    pub(super) fn remove_fork(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.pick(query::list_buckets(view, "fork", "", 100).unwrap().buckets)?.id;
        Some(match query::snapshots_by_age(view, bucket).unwrap().get(1) {
            Some(later) => {
                Command::DropSnapshot(DropSnapshot { snapshot: later.record.id, reason: DropReason::Requested })
            }
            None => Command::RemoveBucket(DeleteBucket { bucket }),
        })
    }

    /// Removes a fork with its snapshots, or a snapshot of a fork that was removed.
    pub(super) fn abandon_fork(&mut self, view: &dyn View) -> Option<Command> {
        let prefix = if self.once_in(2) { "fork" } else { meta::deleted::PREFIX };
        let Bucket { id: bucket, record } = self.pick(query::list_buckets(view, prefix, "", 100).unwrap().buckets)?;
        Some(match &query::snapshots(view, bucket, "").unwrap()[..] {
            [first, ..] if record.is_deleted() => {
                Command::DropSnapshot(DropSnapshot { snapshot: first.id, reason: DropReason::Requested })
            }
            [] | [_] => Command::TakeSnapshot(TakeSnapshot::undo(bucket, "last".to_owned())),
            _ => Command::RemoveBucket(DeleteBucket { bucket }),
        })
    }

    pub(super) fn copy_object(&mut self, view: &dyn View) -> Option<Command> {
        let from = self.bucket(view);
        let (source_key, source) = self.object(view, &from)?;
        Some(Command::CopyObject(Box::new(CopyObject {
            from: from.id,
            source_key,
            source_version: None,
            source: ObjectBase::of(&source),
            bucket: self.bucket(view).id,
            key: self.key(),
            details: CopyDetails { tags: source.tags, ..CopyDetails::default() },
            precondition: Precondition::default(),
            write_id: self.write_id(),
        })))
    }

    pub(super) fn copy_key(&mut self, view: &dyn View) -> Option<Command> {
        let (bucket, from) = self.snapshot(view)?;
        let all = KeySelection::Page { prefix: String::new(), after: None, limit: 100 };
        let ChangedKey { key, before: target, after: source } =
            self.pick(query::changed_keys(view, [bucket.id, from.id], &all).unwrap().changes)?;
        let write_id = self.write_id();
        Some(Command::CopyKey(Box::new(CopyKey { from: from.id, bucket: bucket.id, key, source, target, write_id })))
    }

    pub(super) fn retire_unreferenced(&mut self, view: &dyn View) -> Option<Command> {
        let (seen, mut writes) = unreferenced_writes(view, 1000).unwrap();
        writes.truncate(5);
        (!writes.is_empty()).then(|| Command::RetireUnnamed(RetireUnnamed { seen, writes }))
    }

    pub(super) fn end_scan(&mut self, view: &dyn View) -> Option<Command> {
        let (seen, writes) = unreferenced_writes(view, 1000).unwrap();
        writes.is_empty().then_some(Command::EndWalk(EndWalk { seen }))
    }

    pub(super) fn gather_manifests(&mut self, _: &dyn View) -> Option<Command> {
        Some(Command::GatherManifests(GatherManifests { limit: 10 }))
    }
}
