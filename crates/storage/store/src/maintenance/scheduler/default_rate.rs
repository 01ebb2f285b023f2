//! [`DefaultRate`]: the rate limit of repair if the operator has set none. It applies only while clients use the node.

use std::time::Duration;

use cluster::{PausedWork, Topology};
use placement::{DiskId, Slot};

use crate::store::Store;

/// The rate for each disk that takes part in a repair, in bytes per second: a quarter of a hard disk's throughput.
const RATE_PER_DISK: u64 = 50 << 20;
const DISK_COUNT_MIN: usize = 4;

/// The higher rate for each SSD, which applies as far as the cores allow it.
const RATE_PER_SSD: u64 = 200 << 20;
const RATE_PER_CORE: u64 = 100 << 20;

/// The minimum time over which the operations of clients are counted.
const SAMPLE_SPAN: Duration = Duration::from_secs(1);

/// The default rate, and the counters at the time at which it was derived.
#[derive(Default)]
pub(super) struct DefaultRate {
    rate: Option<u64>,
    sampled_at: Duration,
    /// Operations that are certainly no repairs.
    operations: u64,
    /// Shard reads by other nodes, for clients or for repair.
    served_reads: u64,
}

impl DefaultRate {
    /// Returns the limit in bytes per second, or `None` while the node is idle.
    pub(super) fn current(&mut self, store: &Store) -> Option<u64> {
        let now = store.env().clock.monotonic();
        let span = now.saturating_sub(self.sampled_at);
        if span < SAMPLE_SPAN {
            return self.rate;
        }
        let (topology, served) = (store.cluster().topology(), store.cluster().served_shards());
        let operations = store.metadata().begun_count() + store.shards().client_call_count() + served.appends();
        let served_reads = served.reads();
        let mut count = operations - self.operations;
        if self.served_reads < served_reads && !has_remote_open_slot(&topology, store.cluster().paused_work()) {
            count += served_reads - self.served_reads;
        }
        let hardware = Hardware::of(store, &topology);
        let rate = hardware.is_busy(count, span).then(|| hardware.rate());
        *self = Self { rate, sampled_at: now, operations, served_reads };
        rate
    }
}

/// Returns whether another node is filling a slot. Nodes must not take each other's repair reads for clients.
fn has_remote_open_slot(topology: &Topology, paused: PausedWork) -> bool {
    let targets = topology.slots().filter_map(|slot| match slot {
        Slot::Rebuilding(disk) if !paused.repair => Some(disk),
        Slot::Moving { to, .. } if !paused.rebalance => Some(to),
        _ => None,
    });
    targets.filter_map(|disk| topology.disks().get(&disk)).any(|disk| disk.is_responsive() && disk.local().is_none())
}

/// The resources of a node's repair.
struct Hardware {
    /// The node's disks, or the `k + 1` disks of one reconstruction if those are more.
    disk_count: usize,
    ssd_count: usize,
    core_count: usize,
}

impl Hardware {
    fn of(store: &Store, topology: &Topology) -> Self {
        let kinds = || topology.local_disks().map(|disk| topology.disk_kind(DiskId(disk.identity().disk_id)));
        let widths = topology.tables().map(|table| usize::from(table.profile().data()) + 1);
        Self {
            disk_count: widths.fold(kinds().count().max(DISK_COUNT_MIN), usize::max),
            ssd_count: kinds().filter(|kind| *kind == Some(cluster::SSD)).count(),
            core_count: store.config().core_count,
        }
    }

    /// Returns whether `count` operations within `span` exceed one per disk and second. Health checks stay below that.
    fn is_busy(&self, count: u64, span: Duration) -> bool {
        self.disk_count as u128 * span.as_millis() < u128::from(count) * 1000
    }

    fn rate(&self) -> u64 {
        let of_ssds = (self.ssd_count as u64 * RATE_PER_SSD).min(self.core_count as u64 * RATE_PER_CORE);
        of_ssds.max(self.disk_count as u64 * RATE_PER_DISK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_follows_the_disks_their_kind_and_the_cores() {
        let mib = |disk_count, ssd_count, core_count| Hardware { disk_count, ssd_count, core_count }.rate() >> 20;
        assert_eq!([mib(4, 0, 64), mib(24, 0, 2)], [200, 1200]);
        assert_eq!([mib(8, 8, 2), mib(8, 8, 8), mib(8, 8, 64)], [400, 800, 1600]);
    }
}
