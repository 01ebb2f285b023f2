//! Tests prefetching with real commands and real threads. Concurrency is counted, never timed.

use std::time::Duration;

use env::SimFiles;
use meta::command::{CreateBucket, Precondition, PutObject};
use meta::record::{Body, Etag, IntentEpoch, ObjectRecord, WriteId};
use meta::{BucketId, Reply};
use parking_lot::Condvar;

use super::tests::id;
use super::*;
use crate::sim::{block_on, directories, env_of, new_files};

const THREADS: usize = 8;
const OBJECT_COUNT: u64 = 6000;

/// Every read counts as slow, and only the test starts a flush.
fn config(prefetch_threads: usize) -> MetaConfig {
    MetaConfig { prefetch_threads, slow_read_min: Duration::ZERO, log_segment_bytes: 1 << 16, ..MetaConfig::default() }
}

fn open(env: &Env, config: MetaConfig) -> Arc<MetaEngine> {
    block_on(MetaEngine::open(env, &directories(1), config)).unwrap().engine
}

/// Returns a PUT of a scattered key. Every seventh one is refused, because its bucket does not exist.
fn put(bucket: BucketId, number: u64) -> Command {
    Command::PutObject(Box::new(PutObject {
        bucket: if number.is_multiple_of(7) { BucketId(u64::MAX) } else { bucket },
        key: format!("{:016x}", number.wrapping_mul(0x9E37_79B9_7F4A_7C15)),
        object: ObjectRecord::plain(4, Etag::Md5([0; 16]), Body::Inline(Bytes::from_static(b"body"))),
        precondition: Precondition::default(),
        write_id: WriteId(number.into()),
        intent_epoch: IntentEpoch(0),
    }))
}

/// Returns a disk with one filled bucket, as of entry 2.
fn filled() -> (SimFiles, BucketId) {
    let files = new_files(1, 1);
    let engine = open(&env_of(&files, 1), config(0));
    let (name, owner) = ("bucket".to_owned(), "owner".to_owned());
    let create = CreateBucket { name, owner, region: None, has_lock: false, configurations: Default::default() };
    let created = engine.apply(id(1), UnixMillis(1), &[Command::CreateBucket(create)]).unwrap();
    let [Ok(Reply::BucketCreated(bucket))] = created[..] else { panic!("{created:?}") };
    engine.apply(id(2), UnixMillis(2), &Vec::from_iter((0..OBJECT_COUNT).map(|number| put(bucket, number)))).unwrap();
    block_on(engine.flush()).unwrap();
    block_on(engine.close());
    (files, bucket)
}

/// Applies 256 further PUTs in entries of `entry_length` commands, which are all committed at the start.
fn apply_puts(engine: &MetaEngine, bucket: BucketId, entry_length: usize) -> Vec<Outcome> {
    let commands = Vec::from_iter((OBJECT_COUNT..OBJECT_COUNT + 256).map(|number| put(bucket, number)));
    let entry = |(index, commands): (u64, &[Command])| Committed {
        stamp: LogStamp { index, time: UnixMillis(index), confirmed: None },
        commands: Arc::new(commands.to_vec()),
    };
    let entries = Vec::from_iter((3..).zip(commands.chunks(entry_length)).map(entry));
    let backlog = |index| entries.iter().find(|entry| index <= entry.stamp.index).cloned();
    entries.iter().flat_map(|entry| engine.apply_committed(id(entry.stamp.index), entry, &backlog).unwrap()).collect()
}

/// Holds back reads until the reader and all prefetching threads are in one, and records the greatest overlap.
#[derive(Default)]
struct Gate {
    state: Mutex<GateState>,
    opened: Condvar,
}

#[derive(Default)]
struct GateState {
    reader_count: usize,
    held: usize,
    peak: usize,
    is_open: bool,
}

impl Gate {
    /// The reader's first reads pass, because prefetching starts only after some slow ones.
    const READER_PASSES: usize = 12;

    fn install(files: &SimFiles) -> Arc<Self> {
        let gate = Arc::new(Self::default());
        let hook = gate.clone();
        files.before_reads(move |_| hook.pass());
        gate
    }

    fn pass(&self) {
        let mut state = self.state.lock();
        if std::thread::current().name() != Some("meta-prefetch") {
            state.reader_count += 1;
            if state.reader_count <= Self::READER_PASSES {
                return;
            }
        }
        state.held += 1;
        state.peak = state.peak.max(state.held);
        if state.held <= THREADS {
            // The timeout only turns a deadlock into a failure.
            self.opened.wait_while_for(&mut state, |state| !state.is_open, Duration::from_secs(60));
        }
        state.is_open = true;
        state.held -= 1;
        self.opened.notify_all();
    }
}

/// Flushes and closes the engine, and returns its effects hash and its state hash.
fn finish(engine: &MetaEngine) -> [[u8; 32]; 2] {
    block_on(engine.flush()).unwrap();
    let hashes = [engine.effects_hash().1, base::state_hash(engine.core.current().base.forest()).unwrap()];
    block_on(engine.close());
    hashes
}

#[test]
fn reads_overlap_within_and_across_entries_and_change_no_result() {
    let (disk, bucket) = filled();
    for entry_length in [256, 1] {
        let plain = open(&env_of(&disk.image(1), 1), config(0));
        let expected = (apply_puts(&plain, bucket, entry_length), finish(&plain));
        assert_eq!(plain.prefetch_counts().jobs, 0);

        let files = disk.image(1);
        let engine = open(&env_of(&files, 1), config(THREADS));
        let gate = Gate::install(&files);
        let outcomes = apply_puts(&engine, bucket, entry_length);
        assert_eq!(gate.state.lock().peak, THREADS + 1, "entries of {entry_length}");
        assert!(engine.prefetch_counts().jobs < 256, "a command is prefetched at most once");
        assert_eq!((outcomes, finish(&engine)), expected, "entries of {entry_length}");
    }
}

#[test]
fn the_reads_of_a_flush_overlap() {
    let (files, bucket) = filled();
    let plain = open(&env_of(&files.image(1), 1), config(0));
    apply_puts(&plain, bucket, 256);

    let engine = open(&env_of(&files, 1), config(THREADS));
    let commands = Vec::from_iter((OBJECT_COUNT..OBJECT_COUNT + 256).map(|number| put(bucket, number)));
    engine.apply(id(3), UnixMillis(3), &commands).unwrap();
    engine.core.current().base.ground().packs.clear_cache();
    let gate = Gate::install(&files);
    assert_eq!(finish(&engine), finish(&plain));
    assert_eq!(gate.state.lock().peak, THREADS + 1);
}

#[test]
fn fast_reads_start_no_job() {
    let (files, bucket) = filled();
    let engine = open(&env_of(&files, 1), MetaConfig { slow_read_min: Duration::MAX, ..config(THREADS) });
    let calls = files.calls();
    apply_puts(&engine, bucket, 64);
    assert!(calls + 50 < files.calls(), "the pages were not cached");
    finish(&engine);
    assert_eq!(engine.prefetch_counts(), PrefetchCounts { slow_reads: 0, jobs: 0 });
}

#[test]
fn admission_does_not_wait_for_apply() {
    let engine = open(&env_of(&new_files(1, 1), 1), config(0));
    assert_eq!(engine.change(id(1), &[()], |_, ()| Ok((engine.admits(), Vec::new()))).unwrap(), [true]);
    block_on(engine.close());
}
