//! Tests the engine on disks that are nearly full.

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::{Clock, Env, Failure, Files, RealClock, SimFiles, UnixMillis};
use meta::{BucketId, Edit, TreeId};

use super::tests::{check_recovered, config, id, run};
use super::{MetaConfig, MetaEngine, Opened};
use crate::log::LogEntry;
use crate::roots::read_records;
use crate::sim::{block_on, directories, env_of, new_files};

const DISK: &str = "/disk0";

fn open(files: &SimFiles, mirror_count: usize, config: MetaConfig) -> Opened {
    block_on(MetaEngine::open(&env_of(files, 1), &directories(mirror_count), config)).unwrap()
}

/// Applies entry `index`, which stores `count` distinct values of 1 KiB.
fn store(engine: &MetaEngine, index: u64, count: u64) {
    let put = |number: u64| {
        let key = format!("\u{10}key {index} {number:08}");
        let mut value = vec![0; 1024];
        blake3::Hasher::new().update(key.as_bytes()).finalize_xof().fill(&mut value);
        Edit::Put { tree: TreeId::Objects(BucketId(1)), key: Bytes::from(key), value: value.into() }
    };
    let edits: Vec<Edit> = (0..count).map(put).collect();
    engine.change(id(index), &[edits], |_, edits| Ok(((), edits.clone()))).unwrap();
}

fn leave_free(files: &SimFiles, bytes: u64) {
    files.set_capacity(Path::new(DISK), files.used(Path::new(DISK)) + bytes);
}

fn pack_names(files: &SimFiles) -> Vec<String> {
    files.list(&directories(1)[0].join("packs")).unwrap()
}

#[test]
fn the_log_continues_without_one_full_mirror_of_three() {
    let files = new_files(3, 1);
    let opened = open(&files, 3, config());
    files.fail_path(Path::new(DISK), Failure::NoSpace);
    block_on(opened.log.leave_retired()).unwrap();
    // The full mirror is retired without a flush, and although no caller waits for it.
    while opened.engine.mirrors()[0].in_service {
        assert!(opened.engine.admits());
        std::thread::yield_now();
    }
    assert_eq!(run(&opened, 1..31), (30, 30));
    block_on(opened.engine.close());
}

/// A clock whose time moves only on request, and whose sleeps last a millisecond.
struct SteppedClock {
    real: RealClock,
    seconds: AtomicU64,
    sleep_count: AtomicU64,
}

impl Clock for SteppedClock {
    fn now(&self) -> UnixMillis {
        self.real.now()
    }

    fn monotonic(&self) -> Duration {
        Duration::from_secs(self.seconds.load(Ordering::SeqCst))
    }

    fn sleep(&self, _: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.sleep_count.fetch_add(1, Ordering::SeqCst);
        self.real.sleep(Duration::from_millis(1))
    }
}

impl SteppedClock {
    fn new() -> Arc<Self> {
        Arc::new(Self { real: RealClock::new(), seconds: 0.into(), sleep_count: 0.into() })
    }

    /// Opens an engine with `mirror_count` mirrors that uses a new clock.
    fn open(files: &SimFiles, mirror_count: usize) -> (Arc<Self>, Opened) {
        let clock = Self::new();
        let env = Env { clock: clock.clone(), ..env_of(files, 1) };
        (clock, block_on(MetaEngine::open(&env, &directories(mirror_count), config())).unwrap())
    }

    /// Waits until the writers have slept a hundred times, or `is_pending` no longer holds.
    fn let_writers_run(&self, is_pending: impl Fn() -> bool) {
        let count = self.sleep_count.load(Ordering::SeqCst) + 100;
        while self.sleep_count.load(Ordering::SeqCst) < count && is_pending() {
            std::thread::yield_now();
        }
    }
}

#[test]
fn a_joining_mirror_does_not_displace_the_last_one_that_waits_for_space() {
    let files = new_files(2, 1);
    let (clock, Opened { engine, .. }) = SteppedClock::open(&files, 1);
    let last = engine.core.mirrors.all().remove(0);
    files.fail_path(Path::new(DISK), Failure::NoSpace);
    std::thread::scope(|scope| {
        let joining = scope.spawn(|| block_on(engine.replace_mirror(&directories(2)[1])));
        while engine.core.log.segment_count() < 2 {
            std::thread::yield_now();
        }
        clock.let_writers_run(|| last.in_service());
        clock.seconds.store(60, Ordering::SeqCst);
        clock.let_writers_run(|| last.in_service());
        files.heal_path(Path::new(DISK));
        joining.join().unwrap().unwrap();
    });
    assert!(last.in_service());
    block_on(engine.close());
}

#[test]
fn an_empty_mirror_does_not_displace_the_only_complete_one_at_a_start() {
    let files = new_files(2, 1);
    let opened = open(&files, 1, config());
    assert_eq!(run(&opened, 1..31), (30, 30));
    block_on(opened.engine.close());
    let next_segment = |name: &String| !files.list(&directories(1)[0].join("log")).unwrap().contains(name);
    let clock = SteppedClock::new();
    let env = Env { clock: clock.clone(), ..env_of(&files, 2) };
    // A start on a copy shows the name of the segment that the next start creates.
    let rehearsal = files.image(1);
    block_on(open(&rehearsal, 1, config()).engine.close());
    let name = rehearsal.list(&directories(1)[0].join("log")).unwrap().into_iter().find(next_segment).unwrap();
    let segment = directories(1)[0].join("log").join(name);
    files.fail_path(&segment, Failure::NoSpace);
    let Opened { engine, .. } = std::thread::scope(|scope| {
        let starting = scope.spawn(|| block_on(MetaEngine::open(&env, &directories(2), config())));
        clock.let_writers_run(|| !starting.is_finished());
        clock.seconds.store(60, Ordering::SeqCst);
        clock.let_writers_run(|| !starting.is_finished());
        files.heal_path(&segment);
        starting.join().unwrap().unwrap()
    });
    assert!(engine.mirrors()[0].in_service && engine.mirrors()[0].complete);
    block_on(engine.close());
}

#[test]
fn a_mirror_is_added_although_the_others_have_no_space_for_a_whole_log_segment() {
    for free in [2 << 20, 100 << 10] {
        let files = new_files(2, 1);
        let Opened { engine, .. } = open(&files, 1, MetaConfig { log_segment_bytes: 4 << 20, ..config() });
        leave_free(&files, free);
        engine.core.mirrors.measure_least_space();
        block_on(engine.replace_mirror(&directories(2)[1])).unwrap();
        assert!(engine.mirrors().iter().all(|mirror| mirror.in_service && mirror.complete));
        block_on(engine.close());
    }
}

#[test]
fn a_mirror_that_cannot_join_leaves_the_log_its_present_segment() {
    let files = new_files(2, 1);
    let Opened { engine, log, .. } = open(&files, 1, config());
    leave_free(&files, 0);
    engine.core.mirrors.measure_least_space();
    assert!(block_on(engine.replace_mirror(&directories(2)[1])).unwrap_err().is_full());
    block_on(log.save_vote(Bytes::from_static(b"vote"))).unwrap();
    block_on(engine.close());
}

#[test]
fn a_start_needs_no_space_for_a_whole_log_segment() {
    let (files, config) = (new_files(1, 1), || MetaConfig { log_segment_bytes: 4 << 20, ..config() });
    block_on(open(&files, 1, config()).engine.close());
    leave_free(&files, 2 << 20);
    let opened = open(&files, 1, config());
    assert_eq!(run(&opened, 1..4), (3, 3));
    block_on(opened.engine.close());
}

#[test]
fn a_mirror_that_was_retired_on_a_full_disk_is_emptied_once_it_is_replaced() {
    let (files, all) = (new_files(4, 1), directories(4));
    let opened = open(&files, 3, config());
    assert_eq!(run(&opened, 1..10), (9, 9));
    files.fail_path(Path::new(DISK), Failure::NoSpace);
    block_on(opened.engine.flush()).unwrap();
    assert!(opened.engine.mirrors()[0].is_idle);
    files.heal_path(Path::new(DISK));
    block_on(opened.engine.replace_mirror(&all[3])).unwrap();
    block_on(opened.engine.release_mirror(&all[0])).unwrap();
    assert_eq!((opened.engine.mirrors().len(), files.used(Path::new(DISK))), (3, 0));
    assert_eq!(run(&opened, 10..22), (21, 21));
    block_on(opened.engine.close());
}

#[test]
fn a_retired_mirror_does_not_displace_one_that_waits_for_space() {
    let files = new_files(2, 1);
    let (clock, Opened { engine, log }) = SteppedClock::open(&files, 2);
    let mirrors = engine.core.mirrors.all();
    let let_writers_run = || clock.let_writers_run(|| mirrors[1].in_service());
    let disks = [DISK, "/disk1"].map(Path::new);
    disks.iter().for_each(|disk| files.fail_path(disk, Failure::NoSpace));
    let entry = LogEntry { id: id(1), kind: 1, payload: vec![1; 5000].into() };
    let (sender, acknowledged) = std::sync::mpsc::sync_channel(1);
    block_on(log.append(vec![entry], Box::new(move |result| drop(sender.send(result))))).unwrap();
    let_writers_run();

    engine.retire_mirror(mirrors[0].directory());
    files.heal_path(disks[0]);
    clock.seconds.store(60, Ordering::SeqCst);
    let_writers_run();
    assert!(mirrors[1].in_service() && acknowledged.try_recv().is_err());
    files.heal_path(disks[1]);
    acknowledged.recv().unwrap().unwrap();
    block_on(engine.close());
}

#[test]
fn a_flush_that_finds_no_space_leaves_no_pack_and_stops_additions() {
    let files = new_files(1, 1);
    let Opened { engine, .. } = open(&files, 1, MetaConfig { overlay_bytes_min: 1 << 30, ..config() });
    store(&engine, 1, 1000);
    leave_free(&files, 200_000);
    assert!(block_on(engine.flush()).is_err());
    assert_eq!((pack_names(&files).len(), engine.space().spare_bytes), (0, Some(0)));
    leave_free(&files, 1 << 30);
    while !engine.has_space() {
        std::thread::yield_now();
    }
    block_on(engine.close());
}

#[test]
fn the_retry_of_a_root_record_keeps_its_predecessor() {
    let files = new_files(1, 1);
    let Opened { engine, .. } = open(&files, 1, config());
    let flush = |index| {
        store(&engine, index, 1);
        block_on(engine.flush())
    };
    flush(1).unwrap();
    flush(2).unwrap();
    let roots = ["root.0.new", "root.1.new"].map(|name| directories(1)[0].join(name));
    roots.iter().for_each(|root| files.fail_path(root, Failure::NoSpace));
    assert!(flush(3).is_err());
    roots.iter().for_each(|root| files.heal_path(root));
    block_on(engine.flush()).unwrap();
    let mirrors = &engine.core.mirrors;
    let records = read_records(&mirrors.in_service()[0], mirrors.lineage_id(), engine.highest_level()).unwrap();
    assert_eq!(records.iter().map(|record| record.applied).collect::<Vec<_>>(), [Some(id(3)), Some(id(2))]);
    block_on(engine.close());
}

#[test]
fn collections_on_a_disk_that_is_short_of_space_come_to_an_end() {
    let files = new_files(1, 1);
    let Opened { engine, .. } = open(&files, 1, MetaConfig { log_segment_bytes: 4 << 20, ..MetaConfig::default() });
    for index in [1, 2] {
        store(&engine, index, 600);
        block_on(engine.flush()).unwrap();
    }
    leave_free(&files, 6 << 20);
    engine.core.mirrors.measure_least_space();
    // Each flush is followed by a step of the collector.
    let settled_packs = || {
        (0..20).for_each(|_| block_on(engine.flush()).unwrap());
        engine.core.current().base.packs().clone()
    };
    let packs = settled_packs();
    assert_eq!((packs.len(), &packs), (1, &settled_packs()));
    block_on(engine.close());
}

/// Emptying one pack rewrites inner pages of another, which can make that one sparse.
#[test]
fn a_collection_that_gains_nothing_is_not_repeated() {
    let files = new_files(1, 1);
    let Opened { engine, .. } = open(&files, 1, MetaConfig::default());
    for (index, count) in (1..).zip([9000, 60, 60, 60, 60, 60, 60]) {
        let put = |number: u64| {
            let key = format!("\u{10}{}{}", blake3::hash(format!("{index} {number}").as_bytes()), "p".repeat(120));
            Edit::Put { tree: TreeId::Objects(BucketId(1)), key: Bytes::from(key), value: vec![7; 2000].into() }
        };
        engine.change(id(index), &[Vec::from_iter((0..count).map(put))], |_, edits| Ok(((), edits.clone()))).unwrap();
        block_on(engine.flush()).unwrap();
    }
    leave_free(&files, 22 << 20);
    engine.core.mirrors.measure_least_space();
    assert!(engine.core.is_short_of_space());
    let settled_packs = || {
        (0..30).for_each(|_| block_on(engine.flush()).unwrap());
        engine.core.current().base.packs().clone()
    };
    assert_eq!(settled_packs(), settled_packs());
    block_on(engine.close());
}

#[test]
fn the_deletion_of_a_fifth_frees_space_on_a_disk_that_is_short_of_it() {
    let files = new_files(1, 1);
    let Opened { engine, .. } = open(&files, 1, MetaConfig { log_segment_bytes: 4 << 20, ..MetaConfig::default() });
    store(&engine, 1, 2000);
    block_on(engine.flush()).unwrap();
    let before = engine.space().stored_bytes;
    leave_free(&files, 6 << 20);
    engine.core.mirrors.measure_least_space();
    let key = |number: u64| Bytes::from(format!("\u{10}key 1 {number:08}"));
    let edits = Vec::from_iter((0..400).map(|it| Edit::Remove { tree: TreeId::Objects(BucketId(1)), key: key(it) }));
    engine.change(id(2), &[edits], |_, edits| Ok(((), edits.clone()))).unwrap();
    (0..20).for_each(|_| block_on(engine.flush()).unwrap());
    assert!(engine.space().stored_bytes < before * 9 / 10, "{} of {before}", engine.space().stored_bytes);
    block_on(engine.close());
}

#[test]
fn a_request_frees_the_space_of_deletions_on_a_disk_that_is_not_short_of_it() {
    let files = new_files(1, 1);
    let Opened { engine, .. } = open(&files, 1, MetaConfig { log_segment_bytes: 4096, ..MetaConfig::default() });
    store(&engine, 1, 1000);
    block_on(engine.flush()).unwrap();
    let before = files.used(Path::new(DISK));
    let drop_tree = vec![Edit::DropTree { tree: TreeId::Objects(BucketId(1)) }];
    engine.change(id(2), &[drop_tree], |_, edits| Ok(((), edits.clone()))).unwrap();
    engine.reclaim_space();
    // Closing waits for the queued job.
    block_on(engine.close());
    assert!(files.used(Path::new(DISK)) < before / 10, "{} of {before}", files.used(Path::new(DISK)));
}

#[test]
fn the_spare_space_is_that_of_the_fullest_mirror() {
    let files = new_files(2, 1);
    let Opened { engine, .. } = open(&files, 2, config());
    for (free, has_space) in [(1 << 20, true), (4096, false)] {
        leave_free(&files, free);
        engine.core.mirrors.measure_least_space();
        let spare = engine.space().spare_bytes.unwrap();
        assert!(spare < free && (0 < spare) == has_space && engine.has_space() == has_space, "{spare} of {free}");
    }
    block_on(engine.close());
}

#[test]
fn a_power_cut_while_a_mirror_joins_a_log_that_waits_for_space_loses_nothing() {
    for crash_at in 0.. {
        let (files, all) = (new_files(2, crash_at), directories(2));
        let opened = open(&files, 1, config());
        assert_eq!(run(&opened, 1..16), (15, 15));
        block_on(opened.engine.flush()).unwrap();
        leave_free(&files, 0);
        // The entry needs a new segment.
        let entry = LogEntry { id: id(16), kind: 1, payload: vec![0; 8192].into() };
        block_on(opened.log.append(vec![entry], Box::new(|_| {}))).unwrap();
        files.fail_call(files.calls() + 3 * crash_at, Failure::Crash);
        let is_finished = block_on(opened.engine.rescue_mirror(&all[1])).is_ok() && !files.has_crashed();
        let files = files.power_cut(crash_at);
        block_on(opened.engine.close());
        leave_free(&files, 1 << 20);
        let opened =
            block_on(MetaEngine::open(&env_of(&files, 2), &all[usize::from(is_finished)..], config())).unwrap();
        check_recovered(&opened, 15, (15, 15), &format!("crash at call {}", 3 * crash_at));
        assert!(!is_finished || opened.log.read(16..17).unwrap().len() == 1, "the new mirror has the waiting entry");
        block_on(opened.engine.close());
        if is_finished {
            assert!(5 < crash_at, "a join makes more calls");
            return;
        }
    }
}
