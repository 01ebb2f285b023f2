//! Tests creating and deleting snapshots during garbage collection and power failures.

use std::collections::VecDeque;
use std::path::Path;

use env::{SimFiles, UnixMillis};
use meta::command::{CreateBucket, DropReason, DropSnapshot, Precondition, PutObject, RaiseLevel, TakeSnapshot};
use meta::level::{FeatureLevel, LASTING_ADDRESSES};
use meta::record::{Body, Etag, IntentEpoch, ObjectRecord, WriteId};
use meta::testing::MemoryView;
use meta::{BucketId, Command, LogStamp, Reply, TreeId, View};

use super::tests::{config, id, records_of};
use super::{MetaConfig, MetaEngine, Opened};
use crate::sim::{block_on, directories, env_of, new_files};

const BUCKET: BucketId = BucketId(0);
const KEY_COUNT: u64 = 300;
const SNAPSHOTS_KEPT: usize = 8;

/// A metadata engine under test, and the in-memory model that it is compared with.
struct Replica {
    files: SimFiles,
    opened: Opened,
    model: MemoryView,
    index: u64,
    snapshots: VecDeque<BucketId>,
}

fn open(files: &SimFiles, seed: u64, collect_frames_max: usize) -> Opened {
    let config = MetaConfig { collect_step_pages: 20, collect_frames_max, ..config() };
    block_on(MetaEngine::open(&env_of(files, seed), &directories(1), config)).unwrap()
}

impl Replica {
    fn new(level: FeatureLevel) -> Self {
        let files = new_files(1, 1);
        let mut replica = Self {
            opened: open(&files, 0, usize::MAX),
            files,
            model: MemoryView::new(),
            index: 0,
            snapshots: [].into(),
        };
        replica.apply(Command::RaiseLevel(RaiseLevel { to: level }));
        let (name, owner) = ("bucket".to_owned(), "owner".to_owned());
        let bucket = CreateBucket { name, owner, region: None, has_lock: false, configurations: [].into() };
        replica.apply(Command::CreateBucket(bucket));
        (0..KEY_COUNT).for_each(|_| replica.put());
        replica
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.index += 1;
        let stamp = LogStamp { index: self.index, time: UnixMillis(self.index), confirmed: None };
        let reply = self.model.apply(&command, stamp).unwrap().unwrap();
        self.opened.engine.apply_stamped(id(self.index), stamp, &[command]).unwrap();
        reply
    }

    fn put(&mut self) {
        let body = self.index.to_le_bytes().repeat(if self.index.is_multiple_of(9) { 200 } else { 1 });
        self.apply(Command::PutObject(Box::new(PutObject {
            bucket: BUCKET,
            key: (self.index * 7919 % KEY_COUNT).to_string(),
            object: ObjectRecord::plain(body.len() as u64, Etag::Md5([1; 16]), Body::Inline(body.into())),
            precondition: Precondition::default(),
            write_id: WriteId(u128::from(self.index) << 80),
            intent_epoch: IntentEpoch(0),
        })));
    }

    /// Changes some objects, takes a snapshot, and deletes the oldest one if there are too many.
    fn pass_hour(&mut self) {
        (0..3).for_each(|_| self.put());
        let taken = self.apply(Command::TakeSnapshot(TakeSnapshot::manual(BUCKET, self.index.to_string())));
        let Reply::BucketCreated(snapshot) = taken else { unreachable!() };
        self.snapshots.push_back(snapshot);
        if SNAPSHOTS_KEPT < self.snapshots.len() {
            let snapshot = self.snapshots.pop_front().unwrap();
            self.apply(Command::DropSnapshot(DropSnapshot { snapshot, reason: DropReason::Requested }));
        }
        block_on(self.opened.engine.flush()).unwrap();
    }

    fn forwards(&self) -> bool {
        !self.opened.engine.core.current().base.ground().packs.forward_lists().is_empty()
    }
}

fn check(view: &dyn View, model: &MemoryView, snapshots: &VecDeque<BucketId>) {
    for tree in snapshots.iter().chain([&BUCKET]).copied().map(TreeId::Objects).chain([TreeId::Internal]) {
        assert!(records_of(view, tree).unwrap() == records_of(model, tree).unwrap(), "{tree:?}");
    }
}

#[test]
fn snapshots_stay_readable_and_packs_bounded_through_collections_and_power_cuts() {
    for (level, is_sampled) in [(LASTING_ADDRESSES - 1, false), (LASTING_ADDRESSES, false), (LASTING_ADDRESSES, true)] {
        let (mut replica, mut has_forwarded) = (Replica::new(level), false);
        for day in 1..12 {
            let old = (replica.opened.engine.view(), replica.model.clone(), replica.snapshots.clone());
            (0..24).for_each(|_| replica.pass_hour());
            check(old.0.as_ref(), &old.1, &old.2);
            replica.files = replica.files.power_cut(day);
            // The sampling begins after three days, so that it meets forwarded frames.
            replica.opened = open(&replica.files, day, if is_sampled && 3 <= day { 16 } else { usize::MAX });
            check(replica.opened.engine.view().as_ref(), &replica.model, &replica.snapshots);
            has_forwarded |= replica.forwards();
        }
        assert_eq!(has_forwarded, level == LASTING_ADDRESSES);
        let stored = replica.opened.engine.core.current().base.stored_bytes();
        assert!(stored < 3 << 20, "{stored} bytes of packs");
        block_on(replica.opened.engine.close());
    }
}

#[test]
fn a_nearly_full_disk_forwards_shared_pages_although_they_are_too_many_to_list() {
    let mut replica = Replica::new(LASTING_ADDRESSES);
    block_on(replica.opened.engine.flush()).unwrap();
    block_on(replica.opened.engine.close());
    let config = MetaConfig { collect_frames_max: 16, pack_bytes_max: 8 << 20, ..config() };
    // Flushes have room, but a pass needs four times a key range of 2 MiB.
    let disk = Path::new("/disk0");
    replica.files.set_capacity(disk, replica.files.used(disk) + (6 << 20));
    replica.opened = block_on(MetaEngine::open(&env_of(&replica.files, 1), &directories(1), config)).unwrap();
    (0..48).for_each(|_| replica.pass_hour());
    assert!(replica.forwards());
    check(replica.opened.engine.view().as_ref(), &replica.model, &replica.snapshots);
    block_on(replica.opened.engine.close());
}
