//! Looks up shards in the disk indexes, and determines which node is responsible for each shard.
//!
//! Each node audits, rebuilds and repairs the shards that belong on its own disks. The leader audits the shards that
//! belong on no reachable disk, so that every shard has a responsible node.

use std::collections::BTreeMap;

use cluster::{DiskHandle, Topology};
use disk::Disk;
use erasure::ShardIdentity;
use futures_util::future::join_all;
use placement::DiskId;

use crate::shards::{Shards, Stripe};

/// The state of one shard according to the disk indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    /// A disk holds the shard, with no known corruption.
    Present,
    /// All disks that may hold the shard respond, and none has an intact copy.
    Lost,
    /// A disk that may hold the shard does not respond, or this node lacks the table of the shard's pool.
    Unknown,
}

/// Pending shard lookups by disk: the position of each lookup in the list of results, and the shard to look up.
type Open = BTreeMap<DiskId, Vec<(usize, ShardIdentity)>>;

impl Shards {
    /// Looks up each of `shards` in the disk indexes. Local disks are queried first, and remote disks only for the
    /// shards that were not found. Each disk receives one batch.
    pub(crate) async fn presences(&self, topology: &Topology, shards: &[(&Stripe, u8)]) -> Vec<Presence> {
        let mut presences = vec![Presence::Lost; shards.len()];
        for is_near in [true, false] {
            let mut open = Open::new();
            for (position, (stripe, index)) in shards.iter().enumerate() {
                if presences[position] != Presence::Present
                    && !query_disks(topology, stripe, *index, |disk, handle| {
                        if handle.local().is_some() == is_near {
                            open.entry(disk).or_default().push((position, stripe.identity(*index)));
                        }
                    })
                {
                    presences[position] = Presence::Unknown;
                }
            }
            for (queries, found) in query_all(topology, open).await {
                for (position, presence) in queries.into_iter().zip(found) {
                    match (presences[position], presence) {
                        (Presence::Present, _) | (_, Presence::Lost) => {}
                        (_, presence) => presences[position] = presence,
                    }
                }
            }
        }
        presences
    }

    /// Returns how many more shards a stripe appears able to lose, without contacting another node.
    pub(crate) async fn spare_shards(&self, topology: &Topology, stripe: &Stripe) -> i16 {
        let mut present = 0;
        for index in stripe.indices() {
            present += i16::from(self.seems_present(topology, stripe, index).await);
        }
        present - i16::try_from(stripe.geometry.data_count()).expect("a stripe has at most 256 shards")
    }

    /// Returns whether a shard appears to be present, without contacting another node.
    pub(crate) async fn seems_present(&self, topology: &Topology, stripe: &Stripe, index: u8) -> bool {
        let slot = stripe.slot(topology, index);
        for disk in stripe.locations(topology, index) {
            let is_there = match topology.disk(disk) {
                None => false,
                Some(DiskHandle::Local(local)) => has_whole(local, stripe, index).await,
                Some(DiskHandle::Remote(_)) => {
                    let responds = topology.disks().get(&disk).is_some_and(|disk| disk.is_responsive());
                    // The target of a move counts only once the move has finished.
                    let is_filling = slot.is_some_and(|slot| !slot.is_stable() && slot.write_target() == Some(disk));
                    responds && !stripe.is_missing(index) && !is_filling
                }
            };
            if is_there {
                return true;
            }
        }
        false
    }

    /// Returns whether a shard's slot is on a local disk whose index lists the shard as intact.
    pub(crate) async fn is_at_own_slot(&self, topology: &Topology, stripe: &Stripe, index: u8) -> bool {
        match stripe.target(topology, index).and_then(|disk| topology.disk(disk)?.local()) {
            Some(disk) => has_whole(disk, stripe, index).await,
            None => false,
        }
    }

    /// Returns, for each of `shards`, whether its slot's disk confirms that it has the shard.
    pub(crate) async fn are_at_slots(&self, topology: &Topology, shards: &[(Stripe, u8)]) -> Vec<bool> {
        let mut open = Open::new();
        for (position, (stripe, index)) in shards.iter().enumerate() {
            if let Some(target) = stripe.target(topology, *index) {
                open.entry(target).or_default().push((position, stripe.identity(*index)));
            }
        }
        let mut there = vec![false; shards.len()];
        for (queries, found) in query_all(topology, open).await {
            for (position, presence) in queries.into_iter().zip(found) {
                there[position] = presence == Presence::Present;
            }
        }
        there
    }

    /// Returns whether this node is responsible for the shards that belong on `target`.
    pub(crate) fn cares_for(&self, topology: &Topology, target: Option<DiskId>) -> bool {
        match target.and_then(|disk| topology.disks().get(&disk)) {
            Some(cluster_disk) if cluster_disk.node == self.cluster().node() => true,
            Some(cluster_disk) if cluster_disk.is_responsive() => false,
            Some(_) | None => self.cluster().is_leader(),
        }
    }
}

/// Calls `query` for each reachable disk that may hold a shard. Returns `false` if any such disk is unreachable or
/// unknown.
fn query_disks(topology: &Topology, stripe: &Stripe, index: u8, mut query: impl FnMut(DiskId, &DiskHandle)) -> bool {
    let mut all_respond = stripe.is_placed(topology);
    for disk in stripe.locations(topology, index) {
        match topology.disk(disk) {
            Some(handle) => query(disk, handle),
            // A handoff disk that has since left the cluster or been declared lost cannot have the shard.
            None if !topology.disks().contains_key(&disk) && stripe.is_at(index, disk) => {}
            None => all_respond = false,
        }
    }
    all_respond
}

/// Returns whether a disk's index lists a shard as intact. A failed lookup counts as absent.
async fn has_whole(disk: &Disk, stripe: &Stripe, index: u8) -> bool {
    let entry = disk.lookup(&stripe.identity(index)).await.ok().flatten();
    entry.is_some_and(|entry| !entry.damaged)
}

/// Looks up shards in the indexes of all their disks concurrently.
async fn query_all(topology: &Topology, open: Open) -> Vec<(Vec<usize>, Vec<Presence>)> {
    let asked = open.into_iter().filter_map(|(disk, queries)| Some((topology.disk(disk)?.clone(), queries)));
    join_all(asked.map(|(disk, queries)| query(disk, queries))).await
}

/// Looks up shards in the index of one disk. Returns their positions in the caller's list, and the results.
async fn query(disk: DiskHandle, queries: Vec<(usize, ShardIdentity)>) -> (Vec<usize>, Vec<Presence>) {
    let (positions, shards): (Vec<usize>, Vec<ShardIdentity>) = queries.into_iter().unzip();
    let found = match disk.lookup(&shards).await {
        Ok(entries) => {
            let presence = |entry: Option<disk::ShardEntry>| match entry {
                Some(entry) if !entry.damaged => Presence::Present,
                _ => Presence::Lost,
            };
            entries.into_iter().map(presence).collect()
        }
        Err(error) => {
            tracing::debug!(%error, "cannot read the shard inventory of a disk");
            vec![Presence::Unknown; shards.len()]
        }
    };
    (positions, found)
}
