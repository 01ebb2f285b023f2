//! [`ServedShards`]: the load that other nodes put on this node's disks.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::Cluster;

/// The shard calls that this process has received.
#[derive(Debug, Default)]
pub struct ServedShards {
    pub(super) reads: AtomicU64,
    pub(super) appends: AtomicU64,
}

impl ServedShards {
    /// Returns the number of reads.
    pub fn reads(&self) -> u64 {
        self.reads.load(Ordering::Relaxed)
    }

    /// Returns the number of appends.
    pub fn appends(&self) -> u64 {
        self.appends.load(Ordering::Relaxed)
    }
}

impl Cluster {
    /// Returns the counters of the shard calls from other nodes.
    pub fn served_shards(&self) -> &ServedShards {
        &self.served_shards
    }
}
