//! Measures how a garbage collection scan, an idle intent epoch, a full orphan pass and the queries of maintenance
//! grow with the store.
//!
//! One node has one disk in the temporary directory (`TMPDIR`). Its runs and caches are scaled down, so that both sizes
//! exceed them. Each size is measured in a new process, whose memory the uploads have not touched. Prints a Markdown
//! table.
//!
//! `cargo bench --package benches --bench garbage [-- 50000]`

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run has nothing to say")]

use std::cell::Cell;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, ClusterConfig};
use env::{Env, ProcessUsage};
use futures_util::stream::{self, StreamExt};
use meta::command::{DropReason, DropSnapshot, TakeSnapshot};
use meta::query::{GroupSelection, LookUpLayouts, Question, ScanManifests, ScanPosition};
use meta::{Command, query};
use rustix::time::{ClockId, clock_gettime};
use store::bucket::NewBucket;
use store::{Deletion, Maintenance, PutRequest, Store, StoreConfig};

/// The objects of the smaller store, unless an argument gives their number.
const OBJECT_COUNT: usize = 50_000;
const GROWTH: usize = 10;
/// One in this many objects is garbage.
const GARBAGE_PERIOD: usize = 100;
const REQUESTS_AT_ONCE: usize = 256;
/// Idle epochs per measurement. Their mean is reported.
const EPOCH_COUNT: u32 = 2000;
/// The interval between two readings of the resident memory.
const LOOK_PERIOD: Duration = Duration::from_millis(20);
/// The argument that precedes the directory of a store to measure.
const MEASURE: &str = "measure";
/// An orphan search looks up one in this many layouts, and this many in one query.
const LOOKUP_PERIOD: usize = 8;
const LOOKUP_BATCH: usize = 1024;

const FIGURES: [&str; 6] = [
    "scan, CPU-ms",
    "resident memory during the scan, MiB",
    "idle epoch, CPU-µs",
    "full orphan pass, CPU-ms",
    "manifest that a scan skips, CPU-ns",
    "lookup of every eighth layout, CPU-ns each",
];

struct Node {
    env: Env,
    cluster: Arc<Cluster>,
    store: Store,
    maintenance: Maintenance,
}

impl Node {
    async fn open(directory: &Path) -> Self {
        let env = Env::real();
        let mut config = ClusterConfig::new(vec![directory.join("disk")]);
        config.disk_index_bytes = 1 << 20;
        config.meta.page_cache_bytes = 1 << 20;
        config.meta.log_segment_bytes = 1 << 20;
        config.meta.log_cache_bytes = 1 << 20;
        let cluster = Arc::new(Cluster::open(&env, config).await.unwrap());
        let config = StoreConfig {
            inline_size_max: 0,
            scan_run_size_max: 256 << 10,
            // With such short epochs, no write is recent when the measurement starts.
            epoch_period: Duration::from_millis(1),
            quarantine: Duration::ZERO,
            ..StoreConfig::default()
        };
        let (store, maintenance, _) = Store::open(env.clone(), cluster.clone(), config).await.unwrap();
        Self { env, cluster, store, maintenance }
    }

    /// Puts `count` objects, and deletes some of them so that only a scan can find their writes.
    async fn fill(&self, count: usize) {
        let bucket = self.store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        // The order of the keys is unrelated to that of the write ids.
        let key = |number: usize| format!("{:016x}", number.reverse_bits());
        let put = async |number| {
            let body = Box::new(Bytes::from_static(b"body"));
            self.store.put_object(&bucket, &key(number), PutRequest::default(), body).await.unwrap();
        };
        stream::iter(0..count).for_each_concurrent(REQUESTS_AT_ONCE, &put).await;
        self.store.snapshots().take(TakeSnapshot::manual(bucket.id, "all".to_owned())).await.unwrap();
        let delete = async |number| {
            self.store.delete_object(&bucket, Deletion::of(&key(number))).await.unwrap();
        };
        stream::iter((0..count).step_by(GARBAGE_PERIOD)).for_each_concurrent(REQUESTS_AT_ONCE, &delete).await;
        let snapshot = query::snapshots(self.cluster.engine().view().as_ref(), bucket.id, "").unwrap()[0].id;
        let command = Command::DropSnapshot(DropSnapshot { snapshot, reason: DropReason::Requested });
        self.cluster.consensus().propose(command).await.unwrap().unwrap();
        self.cluster.engine().flush().await.unwrap();
    }

    /// Returns the [`FIGURES`].
    async fn measure(&self) -> [f64; 6] {
        let peak = Cell::new(0);
        let watch_memory = async {
            loop {
                peak.set(peak.get().max(ProcessUsage::read().unwrap().resident));
                self.env.clock.sleep(LOOK_PERIOD).await;
            }
        };
        let scan = async { assert!(0 < self.maintenance.reclaimer().run().await.unwrap().writes) };
        let scan = tokio::select! {
            seconds = cpu_seconds(scan) => seconds,
            never = watch_memory => never,
        };
        let collector = self.maintenance.garbage_collector();
        collector.run_recent().await.unwrap();
        self.cluster.engine().flush().await.unwrap();
        let full_pass = cpu_seconds(async { assert_eq!(collector.run().await.unwrap().orphaned_shards, 0) }).await;
        let epochs = async {
            for _ in 0..EPOCH_COUNT {
                collector.run_recent().await.unwrap();
            }
        };
        let epoch = cpu_seconds(epochs).await / f64::from(EPOCH_COUNT);
        let (skip, lookup) = self.measure_queries().await;
        [scan * 1e3, peak.get() as f64 / f64::from(1 << 20), epoch * 1e6, full_pass * 1e3, skip * 1e9, lookup * 1e9]
    }

    /// Returns the CPU-seconds of skipping one manifest of another node's groups, and of looking up one layout.
    async fn measure_queries(&self) -> (f64, f64) {
        let view = self.cluster.engine().view();
        let select = |groups: &GroupSelection| {
            let mut scan = ScanManifests { position: ScanPosition::Start, entries: usize::MAX, stripes: usize::MAX };
            let mut ids = Vec::new();
            while scan.position != ScanPosition::End {
                let (manifests, position) = scan.answer(view.as_ref(), groups).unwrap();
                ids.extend(manifests.iter().map(|manifest| manifest.write_id));
                scan.position = position;
            }
            ids
        };
        let (all, none) = (GroupSelection::all(), GroupSelection::new(self.cluster.topology().tables(), |_, _| false));
        let ids = select(&all);
        let skips = cpu_seconds(async { assert!(select(&none).is_empty()) }).await;
        let wanted = Vec::from_iter(ids.iter().copied().step_by(LOOKUP_PERIOD));
        let lookups = async {
            for batch in wanted.chunks(LOOKUP_BATCH) {
                assert_eq!(LookUpLayouts(batch.to_vec()).answer(view.as_ref(), &all).unwrap().len(), batch.len());
            }
        };
        (skips / ids.len() as f64, cpu_seconds(lookups).await / wanted.len() as f64)
    }
}

/// Returns the CPU time of the whole process while `work` runs.
async fn cpu_seconds(work: impl Future<Output = ()>) -> f64 {
    let now = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap();
    let started = now();
    work.await;
    (now() - started).as_secs_f64()
}

/// Fills a store with `count` objects, and measures it in a new process.
async fn figures(count: usize) -> Vec<f64> {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(directory.path()).await;
    node.fill(count).await;
    node.cluster.close().await.unwrap();
    drop(node);
    let mut command = std::process::Command::new(std::env::current_exe().unwrap());
    let output = command.arg(MEASURE).arg(directory.path()).stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success());
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.parse().unwrap()).collect()
}

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [mode, directory] = &arguments[..]
        && mode == MEASURE
    {
        let node = Node::open(Path::new(directory)).await;
        node.measure().await.iter().for_each(|figure| println!("{figure}"));
        return node.cluster.close().await.unwrap();
    }
    let count = arguments.iter().find_map(|argument| argument.parse().ok()).unwrap_or(OBJECT_COUNT);
    let (small, large) = (figures(count).await, figures(GROWTH * count).await);
    println!("| | {count} objects | {} objects | ratio |\n|---|---|---|---|", GROWTH * count);
    for ((name, small), large) in FIGURES.iter().zip(small).zip(large) {
        println!("| {name} | {small:.1} | {large:.1} | {:.2} |", large / small);
    }
}
