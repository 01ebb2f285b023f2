//! Steps of the random histories that restore, fork and remove buckets, checked against the reference model.

use env::UnixMillis;

use super::super::fixture::create_bucket;
use super::{BUCKETS, History};
use crate::command::{Command, DeleteBucket, FORK_BASE, ForkBucket, Lifecycle, RestoreBucket};
use crate::lifecycle::{DAY_MILLIS, LifecycleRules};
use crate::outcome::{Refusal, Reply};
use crate::query;
use crate::record::UnknownFields;
use crate::view::{TreeId, View};

impl History {
    pub(super) fn restore(&mut self, snapshot: usize, name: usize, ends_rules: bool) {
        let Some(index) = snapshot.checked_rem(self.snapshots.len()) else { return };
        let (from, id, undo) = (self.snapshots[index].id, self.snapshots[index].of, format!("s{name}"));
        let bucket = self.buckets.iter().position(|bucket| bucket.as_ref().is_some_and(|(own, _)| *own == id));
        let Some(bucket) = bucket else {
            let command = Command::RestoreBucket(Box::new(RestoreBucket { bucket: id, from, undo, lifecycle: None }));
            return assert_eq!(self.fixture.apply(command), Err(Refusal::NoSuchBucket));
        };
        let (before, now) = (self.fixture.view.clone(), self.fixture.now());
        let record = query::bucket_by_id(&before, id).unwrap().unwrap();
        let rules = LifecycleRules { day_millis: DAY_MILLIS, rules: Vec::new(), unknown: UnknownFields::default() };
        let lifecycle = ends_rules.then(|| (Lifecycle { document: b"disabled".to_vec(), rules }, record.configured));
        let expected = self.check_no_lock(bucket).and(self.check_name_free(id, &undo));
        let command =
            Command::RestoreBucket(Box::new(RestoreBucket { bucket: id, from, undo: undo.clone(), lifecycle }));
        let outcome = self.fixture.apply(command.clone());
        assert_eq!(outcome.clone().map(drop), expected);
        let Ok(Reply::BucketCreated(kept)) = outcome else { return };
        let differs = before.records(TreeId::Objects(id)).ne(before.records(TreeId::Objects(from)));
        let lasts = 9 <= before.level() && record.versioning.is_some() && differs;
        self.note_snapshot(bucket, undo).expires = (!lasts).then_some(UnixMillis(now.0 + 7 * DAY_MILLIS));
        self.model(bucket).keys = self.snapshots[index].model.keys.clone();
        for (was, is) in [(id, kept), (from, id)] {
            assert!(before.records(TreeId::Objects(was)).eq(self.fixture.view.records(TreeId::Objects(is))));
        }
        let has_rules = query::bucket_by_id(&self.fixture.view, id).unwrap().unwrap().lifecycle.is_some();
        assert_eq!(has_rules, record.lifecycle.is_some() && !ends_rules);
        assert_eq!(self.fixture.apply(command), Err(Refusal::SnapshotExists), "it happens once");
    }

    pub(super) fn fork(&mut self, from: usize, bucket: usize) {
        let Some((from, model)) = self.pick_source(from) else { return };
        let Command::CreateBucket(fork) = create_bucket(BUCKETS[bucket]) else { unreachable!() };
        match (
            self.check_gathered(),
            &self.buckets[bucket],
            self.fixture.apply(Command::ForkBucket(ForkBucket { from, fork })),
        ) {
            (Ok(()), None, Ok(Reply::BucketCreated(id))) => {
                self.buckets[bucket] = Some((id, model));
                self.note_snapshot(bucket, FORK_BASE.to_owned());
            }
            (Ok(()), Some(_), Err(Refusal::BucketExists(_))) | (Err(_), _, Err(Refusal::Preparing)) => {}
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn remove_bucket(&mut self, bucket: usize) {
        if !self.is_upgraded() {
            return;
        }
        let allowed = self.enter(bucket).and(self.check_gathered()).and_then(|()| self.check_no_lock(bucket));
        let (id, now) = (self.fixture.bucket, self.fixture.now());
        let expected = allowed.and(self.check_deletable(id));
        assert_eq!(self.fixture.apply(Command::RemoveBucket(DeleteBucket { bucket: id })), expected);
        if expected.is_ok() {
            self.note_deletion(bucket, now);
        }
    }

    fn check_no_lock(&mut self, bucket: usize) -> Result<(), Refusal> {
        if self.model(bucket).lock.is_some() { Err(Refusal::Locked) } else { Ok(()) }
    }
}
