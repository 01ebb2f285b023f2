//! Benchmarks scattered PUTs with and without prefetching (decision 0014).
//!
//! Each log entry has 64 commands, as with 64 clients. Every run ends with a flush, which is part of its time. The
//! optional argument is the number of objects that the bucket has at the start.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run has nothing to say")]

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::{Env, SeededEntropy, SimFiles, UnixMillis};
use meta::command::{CreateBucket, Precondition, PutObject};
use meta::record::{Body, Etag, IntentEpoch, ObjectRecord, WriteId};
use meta::{BucketId, Command, LogStamp, Reply};
use meta_engine::{Committed, LogId, MetaConfig, MetaEngine};
use rustix::time::{ClockId, clock_gettime};
use tokio::runtime::Runtime;

const OBJECT_COUNT: u64 = 1_000_000;
const CLIENTS: u64 = 64;
const READ_DELAY: Duration = Duration::from_millis(1);
/// The smallest page cache of a server.
const SMALL_CACHE_BYTES: usize = 8 << 20;
const DELAYED_PUTS: u64 = 64 * CLIENTS;
const CPU_ROUNDS: usize = 7;

/// The measurements of one run.
struct Run {
    apply: Duration,
    total: Duration,
    cpu: Duration,
    jobs: u64,
    state_hash: [u8; 32],
}

/// The metadata of one node with one bucket.
struct Node {
    env: Env,
    runtime: Runtime,
    engine: Arc<MetaEngine>,
}

impl Node {
    fn open(env: Env, directory: &Path, config: MetaConfig) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let config = MetaConfig { lineage_id: Some(1), ..config };
        let engine = runtime.block_on(MetaEngine::open(&env, &[directory.join("meta")], config)).unwrap().engine;
        Self { env, runtime, engine }
    }

    fn apply(&self, commands: Vec<Command>) -> Vec<Reply> {
        let index = self.engine.applied().map_or(1, |id| id.index + 1);
        let stamp = LogStamp { index, time: UnixMillis(1_790_000_000_000 + index), confirmed: None };
        let entry = Committed { stamp, commands: Arc::new(commands) };
        self.runtime.block_on(self.engine.wait_for_space());
        let outcomes = self.engine.apply_committed(LogId { term: 1, node: 1, index }, &entry, &|_| None);
        outcomes.unwrap().into_iter().map(Result::unwrap).collect()
    }

    fn create_bucket(&self) -> BucketId {
        let (name, owner) = ("bucket".to_owned(), "owner".to_owned());
        let create = CreateBucket { name, owner, region: None, has_lock: false, configurations: Default::default() };
        match self.apply(vec![Command::CreateBucket(create)])[..] {
            [Reply::BucketCreated(bucket)] => bucket,
            ref other => panic!("{other:?}"),
        }
    }

    /// Puts the objects with these numbers, flushes, and closes the engine.
    fn run(self, bucket: BucketId, numbers: Range<u64>) -> Run {
        let cpu_time = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap();
        let (started, cpu) = (self.env.clock.monotonic(), cpu_time());
        for first in numbers.step_by(usize::try_from(CLIENTS).unwrap()) {
            self.apply((first..first + CLIENTS).map(|number| put(bucket, number)).collect());
        }
        let apply = self.env.clock.monotonic() - started;
        self.runtime.block_on(self.engine.flush()).unwrap();
        let (total, cpu) = (self.env.clock.monotonic() - started, cpu_time() - cpu);
        let state_hash = self.runtime.block_on(self.engine.snapshot()).unwrap().unwrap().state_hash();
        self.runtime.block_on(self.engine.close());
        Run { apply, total, cpu, jobs: self.engine.prefetch_counts().jobs, state_hash }
    }
}

fn put(bucket: BucketId, number: u64) -> Command {
    let body = Bytes::copy_from_slice(&number.to_le_bytes());
    Command::PutObject(Box::new(PutObject {
        bucket,
        key: format!("objects/{:016x}", number.wrapping_mul(0x9E37_79B9_7F4A_7C15)),
        object: ObjectRecord::plain(8, Etag::Md5(u128::from(number).to_le_bytes()), Body::Inline(body)),
        precondition: Precondition::default(),
        write_id: WriteId(number.into()),
        intent_epoch: IntentEpoch(0),
    }))
}

/// Returns the settings without and with prefetching. Garbage collection of packs is off.
fn configs(page_cache_bytes: usize) -> [MetaConfig; 2] {
    let config = MetaConfig { page_cache_bytes, collect_bytes_min: u64::MAX / 2, ..MetaConfig::default() };
    [MetaConfig { prefetch_threads: 0, ..config }, config]
}

fn simulated(files: &SimFiles) -> Env {
    Env { files: Arc::new(files.clone()), entropy: Arc::new(SeededEntropy::new(1)), ..Env::real() }
}

/// Compares the throughput on a disk whose reads are slow and can overlap.
fn with_slow_reads(object_count: u64) {
    let (disk, directory) = (SimFiles::new(1), PathBuf::from("/disk"));
    disk.mount(&directory);
    let node = Node::open(simulated(&disk), &directory, MetaConfig::default());
    let bucket = node.create_bucket();
    node.run(bucket, 0..object_count);
    let [plain, prefetched] = configs(SMALL_CACHE_BYTES).map(|config| {
        let files = disk.image(1);
        let node = Node::open(simulated(&files), &directory, config);
        #[expect(clippy::disallowed_methods, reason = "a disk read blocks its thread")]
        files.before_reads(|_| std::thread::sleep(READ_DELAY));
        let run = node.run(bucket, object_count..object_count + DELAYED_PUTS);
        let [apply, total] = [run.apply, run.total].map(|time| u128::from(DELAYED_PUTS) * 1000 / time.as_millis());
        println!("1 ms a read, {} threads: {apply} PUTs/s applied, {total} with the flush", config.prefetch_threads);
        run
    });
    assert_eq!(plain.state_hash, prefetched.state_hash, "prefetching changed the state");
    println!("throughput: {:.1} times, with equal state hashes", plain.total.div_duration_f64(prefetched.total));
}

/// Compares the CPU time on real files that the kernel caches. The least time of several rounds counts.
fn in_memory(name: &str, page_cache_bytes: usize, object_count: u64) {
    let (mut least, mut jobs) = ([Duration::MAX; 2], 0);
    for _ in 0..CPU_ROUNDS {
        for (least, config) in least.iter_mut().zip(configs(page_cache_bytes)) {
            let directory = tempfile::tempdir().unwrap();
            let node = Node::open(Env::real(), directory.path(), config);
            let bucket = node.create_bucket();
            let run = node.run(bucket, 0..object_count);
            (*least, jobs) = (run.cpu.min(*least), jobs.max(run.jobs));
        }
    }
    let ratio = least[1].div_duration_f64(least[0]);
    println!("tree in {name}: {ratio:.3} times the CPU time, at most {jobs} jobs for {object_count} PUTs");
}

fn main() {
    let count = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(OBJECT_COUNT);
    with_slow_reads(count.next_multiple_of(CLIENTS));
    in_memory("the page cache", 1 << 30, count / 4);
    in_memory("the kernel's cache", SMALL_CACHE_BYTES, count / 4);
}
