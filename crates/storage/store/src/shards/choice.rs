//! Chooses the shards to read, and the shard writes to wait for, by the latency of their disks (decision 0045).

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use cluster::{Destination, DiskHandle, ShardError};
use disk::Shard;
use placement::{DiskId, GroupId};
use tokio::sync::oneshot;

use super::{Shards, Stripe};
use crate::latency::{Estimate, Ranking, Window};

/// A disk is slow if it takes this many times as long as the alternative.
const RATIO: u32 = 4;

/// The ratio for a read of fewer than `k` shards. Reconstruction multiplies its I/O, so it must gain more.
const RATIO_AMPLIFIED: u32 = 8;

/// Maximum size of a read probe, in bytes. Probes are outside the memory budget.
const PROBE_SIZE_MAX: usize = 1 << 20;

/// A node is distant from this round trip on. Below it, the usual stripes in flight cover the latency.
const DISTANT_ROUND_TRIP_MIN: Duration = Duration::from_millis(2);

/// The smallest failure domain that contains both this node and a disk.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Distance {
    Node,
    Rack,
    Cluster,
}

impl Shards {
    /// Returns whether some disks are on a distant node. The call visits every disk of the cluster.
    pub(crate) fn has_distant_disks(&self) -> bool {
        let topology = self.cluster.topology();
        let mut nodes = BTreeSet::new();
        topology.disks().values().any(|member| match member.disk() {
            Some(DiskHandle::Remote(disk)) => {
                nodes.insert(member.node) && Some(DISTANT_ROUND_TRIP_MIN) <= disk.round_trip()
            }
            Some(DiskHandle::Local(_)) | None => false,
        })
    }

    /// Compares the disks of a stripe for a read that needs `wanted_count` of its data shards.
    pub(crate) fn rank_reads(&self, stripe: &Stripe, wanted_count: usize) -> Ranking {
        let topology = self.cluster.topology();
        let now = self.env.clock.monotonic();
        let of_window = |window: &Window| Estimate {
            usual: window.upper_quartile(),
            tail: window.maximum(),
            silence: window.silence(now),
            is_hard_disk: false,
        };
        let of_disk = |disk| Estimate {
            is_hard_disk: self.hard_disks.contains(&topology, disk),
            ..self.reads.estimate(disk, of_window)
        };
        let is_responsive = |disk: &DiskId| topology.disks().get(disk).is_some_and(|disk| disk.is_responsive());
        // The shard of a slot that is being moved can be on either disk.
        let holders = stripe.holders(&topology);
        let estimates = holders.map(|disks| disks.filter(is_responsive).map(of_disk).max_by_key(Estimate::expected));
        let needed = stripe.geometry.data_count();
        let ratio = if wanted_count < needed { RATIO_AMPLIFIED } else { RATIO };
        Ranking::new(estimates.collect(), needed, ratio, self.reads.slow_min())
    }

    /// Sorts the shards `indices` for a reconstruction from their range `bytes`, best first. Shards that the manifest
    /// marks as missing come last, and those on slow disks before them. Of the others, those on this node come first,
    /// and then those in its rack.
    pub(crate) fn sort_sources(&self, stripe: &Stripe, indices: &mut [u8], bytes: &Range<usize>) {
        let ranking = self.rank_reads(stripe, stripe.geometry.data_count());
        indices.iter().for_each(|index| self.probe_if_slow(&ranking, stripe, *index, bytes));
        let topology = self.cluster.topology();
        let own_disk = topology.local_disks().next().map(|disk| DiskId(disk.identity().disk_id));
        let own_rack = own_disk.and_then(|disk| topology.rack(disk));
        let distance = |index| match stripe.target(&topology, index) {
            Some(disk) if topology.disk(disk).is_some_and(|disk| disk.local().is_some()) => Distance::Node,
            Some(disk) if topology.rack(disk) == own_rack => Distance::Rack,
            Some(_) | None => Distance::Cluster,
        };
        indices.sort_by_cached_key(|index| (stripe.is_missing(*index), ranking.slowness(*index), distance(*index)));
    }

    /// Reads the range `bytes` of a shard in the background, if its disk is slow and a probe of it is due.
    fn probe_if_slow(&self, ranking: &Ranking, stripe: &Stripe, index: u8, bytes: &Range<usize>) {
        if !ranking.is_slow(index) {
            return;
        }
        let topology = self.cluster.topology();
        let identity = stripe.identity(index);
        let range = bytes.start as u64..bytes.end.min(bytes.start + PROBE_SIZE_MAX) as u64;
        for disk in stripe.locations(&topology, index) {
            if let Some(handle) = topology.disk(disk)
                && self.reads.claim_probe(disk)
            {
                let (handle, range) = (handle.clone(), range.clone());
                self.reads.probe(disk, ranking.limit(), async move { handle.read(&identity, range).await.map(drop) });
            }
        }
    }

    /// Compares the disks of a group for a write that needs `quorum` shards. A write that does not wait for a disk
    /// leaves a shard to repair, so only the median of completed appends can make a disk slow.
    pub(crate) fn rank_appends(&self, group: GroupId, quorum: usize) -> Ranking {
        let topology = self.cluster.topology();
        let of_window =
            |window: &Window| Estimate { usual: window.median(), tail: window.maximum(), ..Estimate::default() };
        let of_disk = |disk| Estimate {
            is_hard_disk: self.hard_disks.contains(&topology, disk),
            ..self.appends.estimate(disk, of_window)
        };
        let slots = topology.group(group).into_iter().flat_map(|row| &row.slots);
        let estimates = slots.map(|slot| slot.write_target().filter(|disk| topology.is_writable(*disk)).map(of_disk));
        Ranking::new(estimates.collect(), quorum, RATIO, self.timeout * 2)
    }

    /// Appends a shard and records the latency. Writes abandon their appends to a slow disk, so some of those run as
    /// probes, which continue without the caller.
    pub(super) async fn append_measured(
        &self,
        disk: DiskId,
        handle: &DiskHandle,
        shard: Shard,
        destination: Destination,
    ) -> Result<(), ShardError> {
        let (window, now) = (self.appends.window(disk), self.env.clock.monotonic());
        let is_suspect = self.timeout < window.median().max(window.silence(now));
        if !is_suspect || !self.appends.claim_probe(disk) {
            return self.appends.measure(disk, handle.append(shard, destination)).await;
        }
        let (respond, response) = oneshot::channel();
        let handle = handle.clone();
        self.appends.probe(disk, self.timeout * 2, async move {
            let result = handle.append(shard, destination).await;
            // The caller may have stopped waiting.
            let _ = respond.send(result.clone());
            result
        });
        response.await.unwrap_or_else(|_| Err(ShardError::Unavailable { reason: "the write timed out".to_owned() }))
    }
}
