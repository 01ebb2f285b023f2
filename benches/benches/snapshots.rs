//! Benchmarks snapshots, forks, restores, diffs and copies in a small and a large bucket, and over a simulated year.
//!
//! One node with one disk in the temporary directory (`TMPDIR`) is called as the S3 layer calls it. Buckets are filled
//! with empty objects by metadata commands, because requests would take an hour. Prints Markdown tables.
//!
//! `cargo bench --package benches --bench snapshots [-- 100000 10000000 put copy year year-rewriting]`

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run has nothing to say")]

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::{Cluster, ClusterConfig};
use env::{Env, OpenMode};
use futures_util::stream::{self, StreamExt};
use meta::Command;
use meta::command::{Precondition, PutObject};
use meta::level::{FeatureLevel, HIGHEST, LASTING_ADDRESSES};
use meta::record::{Body, Etag, IntentEpoch, ObjectRecord, WriteId};
use rustix::time::{ClockId, clock_gettime};
use store::bucket::{Bucket, NewBucket};
use store::snapshot::{KeySelection, TakeSnapshot};
use store::write::body::StreamBody;
use store::write::copy::{CopyRequest, CopySource};
use store::{PutRequest, ReadConditions, Store, StoreConfig};
use tempfile::TempDir;

/// Commands that are proposed at once.
const BATCH_SIZE: usize = 512;
/// Rounds per measurement. The median and the maximum are reported.
const ROUNDS: usize = 11;
const CHANGES: u64 = 10_000;
const HOURS: u64 = 8760;

/// A node with a bucket.
struct Node {
    env: Env,
    cluster: Arc<Cluster>,
    store: Store,
    bucket: Bucket,
    object_count: u64,
    directory: TempDir,
}

impl Node {
    async fn open(object_count: u64, level: FeatureLevel) -> Self {
        let (env, directory) = (Env::real(), tempfile::tempdir().unwrap());
        let mut config = ClusterConfig::new(vec![directory.path().join("disk")]);
        config.meta.highest_level = level;
        let cluster = Arc::new(Cluster::open(&env, config).await.unwrap());
        let (store, ..) = Store::open(env.clone(), cluster.clone(), StoreConfig::default()).await.unwrap();
        let bucket = store.buckets().create(NewBucket::new("bucket", "owner")).await.unwrap();
        let node = Self { env, cluster, store, bucket, object_count, directory };
        node.commit((0..object_count).map(|number| (number, number))).await;
        node
    }

    /// Puts objects, each given as a key number and a content number.
    async fn commit(&self, objects: impl Iterator<Item = (u64, u64)>) {
        let put = async |(key, content): (u64, u64)| {
            let write_id = WriteId(u128::from(content) << 64);
            let object = ObjectRecord::plain(0, Etag::Md5(write_id.0.to_be_bytes()), Body::Inline(Bytes::new()));
            let (key, precondition) = (key_of(key), Precondition::default());
            let put =
                PutObject { bucket: self.bucket.id, key, object, precondition, write_id, intent_epoch: IntentEpoch(0) };
            self.cluster.consensus().propose(Command::PutObject(Box::new(put))).await.unwrap().unwrap();
        };
        stream::iter(objects).for_each_concurrent(BATCH_SIZE, &put).await;
    }

    /// Overwrites keys all over the bucket.
    async fn change(&self, changes: Range<u64>) {
        self.commit(changes.map(|change| (self.scattered(change), self.object_count + change))).await;
    }

    fn scattered(&self, number: u64) -> u64 {
        number * 2_654_435_761 % self.object_count
    }

    async fn take(&self, name: impl ToString) -> Bucket {
        self.store.snapshots().take(TakeSnapshot::manual(self.bucket.id, name.to_string())).await.unwrap();
        self.store.snapshots().find(&self.bucket, &name.to_string()).await.unwrap().bucket
    }

    /// Prints a row with the median and the longest time of `work`, and its mean CPU time.
    async fn measure(&self, what: &str, work: impl AsyncFn(usize)) {
        let (mut times, cpu) = (Vec::new(), cpu_time());
        for round in 0..ROUNDS {
            let started = self.env.clock.monotonic();
            work(round).await;
            times.push(self.env.clock.monotonic() - started);
        }
        times.sort_unstable();
        let cpu = (cpu_time() - cpu).div_f64(ROUNDS as f64);
        println!(
            "| {what} | {} | {:.1?} | {:.1?} | {cpu:.1?} |",
            self.object_count,
            times[ROUNDS / 2],
            times[ROUNDS - 1]
        );
    }

    /// Returns the total size of the current packs, in bytes.
    fn pack_bytes(&self) -> u64 {
        let (files, packs) = (&self.env.files, self.directory.path().join("disk/meta/packs"));
        let size = |name| files.open(&packs.join(name), OpenMode::Read).ok()?.size().ok();
        files.list(&packs).unwrap().into_iter().filter_map(size).sum()
    }

    /// Waits until the process is idle, so that multi-step garbage collection is not charged to the other node.
    async fn settle(&self) {
        loop {
            let before = cpu_time();
            self.env.clock.sleep(Duration::from_millis(250)).await;
            if cpu_time() - before < Duration::from_millis(3) {
                return;
            }
        }
    }

    async fn flush(&self) {
        self.cluster.engine().flush().await.unwrap();
    }
}

fn key_of(number: u64) -> String {
    format!("photos/2026/camera-{:05}/image-{number:012}.jpg", number / 1000)
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap()
}

/// Returns the number after `name` in a file of `/proc/self`.
#[expect(clippy::disallowed_methods, reason = "it is about this process")]
fn own_figure(file: &str, name: &str) -> u64 {
    let text = std::fs::read_to_string(format!("/proc/self/{file}")).unwrap();
    text.split_whitespace().skip_while(|word| *word != name).nth(1).unwrap().parse().unwrap()
}

async fn whole_bucket(object_count: u64) -> Node {
    let node = Node::open(object_count, HIGHEST).await;
    let (snapshots, bucket, first) = (node.store.snapshots(), &node.bucket, &node.take("first").await);
    node.change(0..CHANGES).await;
    let diff = async |_| {
        let (mut after, mut found) = (None, 0);
        while found == 0 || after.is_some() {
            let selection = KeySelection::Page { prefix: String::new(), after, limit: 1000 };
            let page = snapshots.diff(first, bucket, selection).await.unwrap();
            (after, found) = (page.next, found + page.changes.len());
        }
        assert_eq!(found as u64, CHANGES.min(object_count));
    };
    node.measure("diff of 10,000 changes, recent", &diff).await;
    node.flush().await;
    node.measure("diff of 10,000 changes, flushed", &diff).await;
    node.change(CHANGES..2 * CHANGES).await;
    node.measure("snapshot", async |round| drop(node.take(round).await)).await;
    node.measure("fork", async |round| {
        snapshots.fork(bucket, NewBucket::new(&format!("fork-{round}"), "owner")).await.unwrap()
    })
    .await;
    node.measure("restore", async |round| {
        snapshots.restore(bucket, first, &format!("undo-{round}"), None).await.unwrap()
    })
    .await;
    node
}

async fn copy() -> Node {
    let node = Node::open(1, HIGHEST).await;
    let body = StreamBody(stream::repeat(Bytes::from(vec![7; 1 << 20])).take(5 << 10).map(Ok).boxed());
    node.store.put_object(&node.bucket, "large", PutRequest::default(), Box::new(body)).await.unwrap();
    let (bucket, key, conditions) = (node.bucket.clone(), "large".to_owned(), ReadConditions::default());
    let source = CopySource { bucket, key, version: None, conditions, customer_key: None };
    let copy = async |round: usize| {
        node.store.copy_object(&source, &node.bucket, &round.to_string(), CopyRequest::default()).await.unwrap();
    };
    node.measure("CopyObject of 5 GiB", copy).await;
    node
}

/// Alternates PUTs between two nodes with the same history, of which only one keeps snapshots. The measurement includes
/// flushes and garbage collection.
async fn put() -> Node {
    const PUTS: u64 = 5000;
    const TURNS: u64 = 20;
    let nodes = [Node::open(100_000, HIGHEST).await, Node::open(100_000, HIGHEST).await];
    for snapshot in 0..1000 {
        for node in &nodes {
            node.change(snapshot * 10..(snapshot + 1) * 10).await;
            node.flush().await;
        }
        nodes[1].take(snapshot).await;
    }
    nodes[1].settle().await;
    let mut used = [Duration::ZERO; 2];
    for turn in 0..TURNS {
        for (node, used) in nodes.iter().zip(&mut used) {
            let put = async |number: u64| {
                let (key, body) = (key_of(node.scattered(number)), Bytes::from(number.to_le_bytes().repeat(512)));
                node.store.put_object(&node.bucket, &key, PutRequest::default(), Box::new(body)).await.unwrap();
            };
            let begun = cpu_time();
            stream::iter(turn * PUTS..(turn + 1) * PUTS).for_each_concurrent(16, &put).await;
            node.flush().await;
            node.settle().await;
            *used += cpu_time() - begun;
        }
    }
    let [without, with] = used.map(|used| used.div_f64((PUTS * TURNS) as f64));
    println!(
        "\nPUT of 4 KiB: {without:.1?} of CPU, with 1,000 snapshots {with:.1?}: {:.2}",
        with.div_duration_f64(without)
    );
    let [plain, other] = nodes;
    other.cluster.close().await.unwrap();
    plain
}

/// Simulates a year. Each hour has 100 scattered changes, a snapshot and a flush. Retention is `hourly:24 daily:30`.
async fn year(level: FeatureLevel) -> Node {
    let node = Node::open(100_000, level).await;
    let (mut hourly, mut daily) = (VecDeque::new(), VecDeque::new());
    let (mut packs_max, written, cpu) = (0, own_figure("io", "wchar:"), cpu_time());
    println!("\n| level | hours | packs at most, MiB | memory, MiB | written, MiB | CPU |\n|---|---|---|---|---|---|");
    for hour in 1..=HOURS {
        node.change(hour * 100..(hour + 1) * 100).await;
        let (kept, count) = if hour % 24 == 0 { (&mut daily, 30) } else { (&mut hourly, 23) };
        kept.push_back(node.take(hour).await);
        if count < kept.len() {
            node.store.buckets().delete(&kept.pop_front().unwrap()).await.unwrap();
        }
        node.flush().await;
        packs_max = packs_max.max(node.pack_bytes());
        if hour % (HOURS / 4) == 0 {
            let (packs, memory) = (std::mem::take(&mut packs_max) >> 20, own_figure("status", "VmRSS:") >> 10);
            let (written, cpu) = ((own_figure("io", "wchar:") - written) >> 20, cpu_time() - cpu);
            println!("| {level} | {hour} | {packs} | {memory} | {written} | {cpu:.0?} |");
        }
    }
    node
}

#[tokio::main]
async fn main() {
    let mut cases: Vec<String> = std::env::args().skip(1).filter(|word| !word.starts_with('-')).collect();
    if cases.is_empty() {
        cases = ["100000", "10000000", "copy", "put", "year"].map(str::to_owned).into();
    }
    println!("| operation | objects | median | worst | CPU |\n|---|---|---|---|---|");
    for case in cases {
        let node = match case.as_str() {
            "copy" => copy().await,
            "put" => put().await,
            "year" => year(HIGHEST).await,
            "year-rewriting" => year(LASTING_ADDRESSES - 1).await,
            count => whole_bucket(count.parse().expect("a number of objects, put, copy, year or year-rewriting")).await,
        };
        node.cluster.close().await.unwrap();
    }
}
