//! Benchmarks a shard index that exceeds its memory limit: memory and bytes written per shard, and reads per lookup.
//!
//! The shards have no payload, because only the index is measured. The memory limit is scaled down from 1 GiB for a 20
//! TB disk full of 26 KB shards, which preserves the number of runs and the filter accuracy. Reads and writes come from
//! the kernel's process counters. The files are in the system's temporary directory.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot run has nothing to say")]

use std::path::Path;

use bytes::Bytes;
use disk::{Disk, DiskConfig, DiskIdentity, Shard};
use env::{Clock, Env, OpenMode, RealClock};
use erasure::{BlockHash, FramedShard, ShardIdentity};

const IDENTITY: DiskIdentity = DiskIdentity { cluster_id: 1, disk_id: 2 };
const SHARDS: u64 = 10_000_000;
/// The number of 26 KB shards on a 20 TB disk, and the index memory for them in bytes.
const FULL_DISK: (u64, u64) = (770_000_000, 1 << 30);
const BATCH: u64 = 10_000;
const LOOKUPS: u64 = 200_000;

fn identity(number: u64) -> ShardIdentity {
    // Scatter the ids like random write ids.
    let write_id = u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    ShardIdentity { write_id, stripe: 0, index: 0 }
}

/// Returns the number after `name` in a `/proc` file.
fn counted(env: &Env, path: &str, name: &str) -> u64 {
    let file = env.files.open(Path::new(path), OpenMode::Read).unwrap();
    // `/proc` files report no size, so read one byte at a time.
    let mut text = Vec::new();
    let mut byte = [0];
    while file.read_exact_at(&mut byte, text.len() as u64).is_ok() {
        text.push(byte[0]);
    }
    let text = String::from_utf8(text).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    line.split_whitespace().next().unwrap().parse().unwrap()
}

fn memory(env: &Env) -> u64 {
    counted(env, "/proc/self/status", "VmRSS:") << 10
}

fn written(env: &Env) -> u64 {
    counted(env, "/proc/self/io", "wchar:")
}

fn reads(env: &Env) -> u64 {
    counted(env, "/proc/self/io", "syscr:")
}

async fn fill(disk: &Disk) {
    for first in (0..SHARDS).step_by(usize::try_from(BATCH).unwrap()) {
        let framed =
            (first..first + BATCH).map(|number| FramedShard::new(BlockHash::Xxh3, identity(number), Bytes::new()));
        let shards = framed.map(|framed| Shard { framed, group: 1, epoch: 1, intent_epoch: 1 }).collect();
        disk.append_all(shards).await.unwrap();
    }
}

/// Returns the mean number of reads per lookup, for lookups scattered over `among` shards starting at `first`.
async fn look_up(env: &Env, disk: &Disk, first: u64, among: u64) -> f64 {
    let own = reads(env);
    let own = reads(env) - own;
    let before = reads(env);
    for number in 0..LOOKUPS {
        let identity = identity(first + number * 7_919 % among);
        assert_eq!(disk.lookup(&identity).await.unwrap().is_some(), first == 0);
    }
    (reads(env) - before - own) as f64 / LOOKUPS as f64
}

fn main() {
    let (env, clock, directory) = (Env::real(), RealClock::new(), tempfile::tempdir().unwrap());
    // A runtime without I/O drivers makes no read calls that would distort the counters.
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let index_bytes_max = usize::try_from(FULL_DISK.1 * SHARDS / FULL_DISK.0).unwrap();
    let config = DiskConfig { index_bytes_max, ..DiskConfig::new(IDENTITY.cluster_id) };
    let path = directory.path();
    Disk::format(&env, path, IDENTITY).unwrap();
    let (disk, _) = Disk::open(&env, path, &config).unwrap();
    let (start, idle, before) = (clock.monotonic(), memory(&env), written(&env));
    runtime.block_on(fill(&disk));
    let usage = runtime.block_on(disk.usage()).unwrap();
    let index_written = written(&env) - before - usage.extents;
    println!("{SHARDS} shards, {index_bytes_max} bytes of memory for their index, {:?}", clock.monotonic() - start);
    println!("written of the index, bytes a shard: {:.0}", index_written as f64 / SHARDS as f64);
    println!("memory, bytes a shard: {:.2}", (memory(&env) - idle) as f64 / SHARDS as f64);
    println!("reads a look-up: {:.4}", runtime.block_on(look_up(&env, &disk, 0, SHARDS)));
    println!("reads a look-up in vain: {:.4}", runtime.block_on(look_up(&env, &disk, SHARDS, SHARDS)));
    runtime.block_on(disk.close()).unwrap();
    let start = clock.monotonic();
    let (disk, recovery) = Disk::open(&env, path, &config).unwrap();
    assert_eq!((recovery.shards, recovery.records_scanned), (SHARDS, 0));
    println!("opening: {:?}", clock.monotonic() - start);
    println!("memory, bytes a shard: {:.2}", (memory(&env) - idle) as f64 / SHARDS as f64);
    runtime.block_on(disk.close()).unwrap();
}
