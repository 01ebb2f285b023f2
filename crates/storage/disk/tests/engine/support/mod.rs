//! A simulated machine with one disk.

pub(crate) mod oracle;
pub(crate) mod slow;

use std::future::Future;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use disk::{Disk, DiskConfig, DiskIdentity, Maintenance, Recovery, Shard};
use env::{Entropy, Env, Files, SeededEntropy, SimFiles};
use erasure::{BlockHash, FramedShard, ShardIdentity};

pub(crate) const CLUSTER: u128 = 0xc1;
pub(crate) const IDENTITY: DiskIdentity = DiskIdentity { cluster_id: CLUSTER, disk_id: 0xd1 };

pub(crate) fn path() -> &'static Path {
    Path::new("/disk")
}

/// Returns an environment whose file system is `files`.
pub(crate) fn env(files: &SimFiles) -> Env {
    let (files, entropy) = (Arc::new(files.clone()), Arc::new(SeededEntropy::new(1)));
    Env { files, entropy, ..Env::real() }
}

/// Returns a configuration with small extents and no background maintenance.
pub(crate) fn config() -> DiskConfig {
    DiskConfig {
        extent_size_max: 64 << 10,
        maintenance: Maintenance::OnDemand,
        reader_count: 1,
        ..DiskConfig::new(CLUSTER)
    }
}

/// Returns a configuration like `config`, but with an index that soon spills into many small sorted runs.
pub(crate) fn spilling() -> DiskConfig {
    DiskConfig { index_bytes_max: 1000, index_runs_max: 3, ..config() }
}

/// Returns a simulated file system with a formatted disk.
pub(crate) fn formatted(seed: u64) -> SimFiles {
    let files = SimFiles::new(seed);
    Disk::format(&env(&files), path(), IDENTITY).unwrap();
    files
}

pub(crate) fn open(files: &SimFiles) -> (Disk, Recovery) {
    open_as(files, &config())
}

pub(crate) fn open_as(files: &SimFiles, config: &DiskConfig) -> (Disk, Recovery) {
    Disk::open(&env(files), path(), config).unwrap()
}

pub(crate) fn run<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
}

pub(crate) fn identity(number: u64) -> ShardIdentity {
    ShardIdentity { write_id: u128::from(number) << 64 | 7, stripe: 3, index: 1 }
}

/// Returns pseudorandom bytes that are determined by `number` and `version`.
pub(crate) fn payload(number: u64, version: u64, size: usize) -> Bytes {
    let mut bytes = vec![0; size];
    SeededEntropy::new(number << 32 ^ version).fill(&mut bytes);
    bytes.into()
}

/// Returns a shard. The record formats alternate, so that the tests run on disks that hold both.
pub(crate) fn shard(number: u64, version: u64, size: usize) -> Shard {
    let hash = if (number ^ version).is_multiple_of(2) { BlockHash::Xxh3 } else { BlockHash::Blake3 };
    shard_with(hash, number, version, size)
}

pub(crate) fn shard_with(hash: BlockHash, number: u64, version: u64, size: usize) -> Shard {
    let framed = FramedShard::new(hash, identity(number), payload(number, version, size));
    Shard { framed, group: 5, epoch: 6, intent_epoch: 7 }
}

/// Returns the paths of the extents, in order.
pub(crate) fn extents(files: &SimFiles) -> Vec<std::path::PathBuf> {
    let directory = path().join("extents");
    let names = files.list(&directory).unwrap();
    names.iter().filter(|name| name.ends_with(".extent")).map(|name| directory.join(name)).collect()
}
