//! Used and free space of the disks, for capacity reports and for the check before a drain.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use meta::query::IncompleteUploads;
use placement::{DiskId, NodeId, Profile, Table};
use serde::{Deserialize, Serialize};

use crate::admin::FileSystemSpace;
use crate::cluster::Cluster;
use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::meta_directory;
use crate::health::available::{Filling, Room, Taker};
use crate::node_queries::report_deadline;
use crate::rpc::{Call, Handler, HandlerFuture, Method, Peers, Response};
use crate::topology::{Publisher, Topology};

/// The space on one disk. The response to [`Method::DiskRooms`] maps disk IDs to these values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskCapacity {
    /// The bytes of the live shards on the disk.
    pub(crate) live: u64,
    /// Bytes available for new shards.
    pub(crate) free: u64,
    /// The file system's device number, which is meaningful only on its node. Disks on one file system share its space.
    pub(crate) file_system: u64,
}

/// The used and available capacity of a cluster, in bytes of objects without parity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capacity {
    /// Bytes stored.
    pub used: u64,
    /// The bytes of objects of the class STANDARD that the disks that respond can still store, under its code and
    /// its placement table. It is 0 while writes are refused for lack of space.
    pub available: u64,
}

/// The space of one disk, in bytes of shards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct DiskSpace {
    /// The bytes of the live shards.
    pub used: u64,
    /// The bytes available for new shards. The disks on one file system have equal shares of its free space.
    pub free: u64,
}

/// The space on each disk that has reported it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskCapacities(BTreeMap<DiskId, (NodeId, DiskCapacity)>);

impl DiskCapacities {
    /// Queries all nodes for the space on their disks. `node` is this node.
    pub(crate) async fn query(node: NodeId, publisher: &Publisher, peers: &Peers) -> Self {
        let others = peers.nodes().into_iter().filter(|other| *other != node);
        let pending = others.map(|other| async move {
            let deadline = report_deadline(&publisher.current(), other);
            let response = peers.call(other, Call::new(Method::DiskRooms, &(), deadline)).await;
            (other, response.and_then(|response| response.parse::<BTreeMap<DiskId, DiskCapacity>>(other)))
        });
        let mut capacities = Self::of_node(node, publisher).await;
        for (node, response) in join_all(pending).await {
            match response {
                Ok(response) => {
                    capacities.0.extend(response.into_iter().map(|(disk, capacity)| (disk, (node, capacity))))
                }
                Err(error) => tracing::debug!(%error, "node did not report its disk capacities"),
            }
        }
        capacities
    }

    /// Returns the capacities of the local disks only. `node` is this node.
    pub(crate) async fn of_node(node: NodeId, publisher: &Publisher) -> Self {
        let own = own_capacities(publisher).await;
        Self(own.into_iter().map(|(disk, capacity)| (disk, (node, capacity))).collect())
    }

    /// Returns the bytes of the live shards on `disks`.
    pub(crate) fn live(&self, disks: &BTreeSet<DiskId>) -> u64 {
        disks.iter().filter_map(|disk| self.0.get(disk)).map(|(_, capacity)| capacity.live).sum()
    }

    /// Returns whether `disk` has reported its space.
    pub(crate) fn has(&self, disk: DiskId) -> bool {
        self.0.contains_key(&disk)
    }

    /// Returns the free bytes of the file systems of `disks` beyond `percent` of the space that each has for shards.
    pub(crate) fn free_beyond(&self, disks: &BTreeSet<DiskId>, percent: u64) -> u64 {
        let mut spaces: BTreeMap<(NodeId, u64), (u64, u64)> = BTreeMap::new();
        for (node, capacity) in disks.iter().filter_map(|disk| self.0.get(disk)) {
            spaces.entry((*node, capacity.file_system)).or_insert((0, capacity.free)).0 += capacity.live;
        }
        let beyond = |(live, free): (u64, u64)| free.saturating_sub(live.saturating_add(free) / 100 * percent);
        spaces.into_values().map(beyond).fold(0, u64::saturating_add)
    }

    /// Returns the used and free space of each disk.
    pub(crate) fn spaces(&self, cluster: &Cluster) -> BTreeMap<DiskId, DiskSpace> {
        let (topology, mut spares) = (cluster.topology(), BTreeMap::new());
        for (id, (_, capacity)) in &self.0 {
            let spare = topology.disks().get(id).and_then(|disk| spare_beside(cluster, disk));
            spares.extend(spare.map(|spare| (capacity.file_system, spare)));
        }
        let mut sharers: BTreeMap<(NodeId, u64), u64> = BTreeMap::new();
        for (node, capacity) in self.0.values() {
            *sharers.entry((*node, capacity.file_system)).or_default() += 1;
        }
        let space = |node, own: DiskCapacity| {
            let free = own.free.min(spares.get(&own.file_system).copied().unwrap_or(u64::MAX));
            DiskSpace { used: own.live, free: free / sharers[&(node, own.file_system)] }
        };
        self.0.iter().map(|(&disk, &(node, capacity))| (disk, space(node, capacity))).collect()
    }

    /// Returns the capacity for the class STANDARD. See [`Cluster::shard_capacity`].
    async fn of_shards(&self, cluster: &Cluster) -> Capacity {
        let topology = cluster.topology();
        let open = topology.disks().iter().filter(|(_, cluster_disk)| cluster_disk.state().is_open());
        let disks: BTreeSet<DiskId> = open.map(|(disk, _)| *disk).collect();
        let standard = topology.standard_table().clone();
        let used = self.used(&disks, standard.profile());
        if !cluster.mirrors().full_voters().is_empty() {
            return Capacity { used, available: 0 };
        }
        let filling = self.filling(cluster, &topology);
        Capacity { used, available: cluster.env.blocking(move || filling.available(&standard)).await }
    }

    /// Returns the disks that accept shards of the class STANDARD, and their file systems.
    fn filling(&self, cluster: &Cluster, topology: &Topology) -> Filling {
        let (mut filling, mut positions) = (Filling::default(), BTreeMap::new());
        for (id, (node, capacity)) in &self.0 {
            let Some(disk) = topology.disks().get(id) else { continue };
            let position = *positions.entry((*node, capacity.file_system)).or_insert(filling.rooms.len());
            if position == filling.rooms.len() {
                filling.rooms.push(Room { free: 0, spare: None });
            }
            let room = &mut filling.rooms[position];
            room.spare = room.spare.or(spare_beside(cluster, disk));
            if 0 < capacity.free && topology.is_writable(*id) {
                room.free = room.free.max(capacity.free);
                let takes_handoffs = topology.accepts(topology.standard_table().pool(), *id)
                    && topology.has_slot(*id)
                    && !disk.state().is_draining();
                filling.takers.insert(*id, Taker { room: position, takes_handoffs });
            }
        }
        filling
    }

    /// As [`DiskCapacities::of_shards`], but `used` is counted in the metadata of `cluster`. Also returns the part of
    /// `used` that incomplete uploads take.
    pub(crate) async fn of_objects(&self, cluster: &Cluster) -> (Capacity, IncompleteUploads) {
        let shards = self.of_shards(cluster).await;
        let stored = cluster.stored_bytes.count(&cluster.env, || cluster.engine().view()).await;
        let used = if stored.is_complete { stored.bytes } else { stored.bytes.max(shards.used) };
        (Capacity { used, ..shards }, stored.uploads)
    }

    /// Returns the file system of each disk.
    pub(crate) fn file_systems(&self) -> impl Iterator<Item = (DiskId, u64)> + '_ {
        self.0.iter().map(|(disk, (_, capacity))| (*disk, capacity.file_system))
    }

    /// Returns the bytes stored on the `leaving` disks, and the bytes free on the `staying` ones. A disk that does not
    /// respond counts as zero for both.
    pub(crate) fn needed_and_free(&self, leaving: &BTreeSet<DiskId>, staying: &BTreeSet<DiskId>) -> (u64, u64) {
        let held =
            self.0.iter().filter(|(disk, _)| leaving.contains(disk)).map(|(_, (_, capacity))| capacity.live).sum();
        let staying = self.0.iter().filter(|(disk, _)| staying.contains(disk));
        let file_systems: BTreeMap<(NodeId, u64), u64> =
            staying.map(|(_, (node, capacity))| ((*node, capacity.file_system), capacity.free)).collect();
        (held, file_systems.values().sum())
    }

    /// Returns the bytes of the shards on the disks `in_service`, converted to object bytes for `profile`.
    fn used(&self, in_service: &BTreeSet<DiskId>, profile: Profile) -> u64 {
        let (used, _) = self.needed_and_free(in_service, in_service);
        let bytes = u128::from(used) * u128::from(profile.data()) / profile.shards() as u128;
        u64::try_from(bytes).expect("a fraction of a u64 fits in a u64")
    }
}

/// Reports the capacities of this node's disks.
pub(crate) struct CapacityHandler {
    pub(crate) publisher: Arc<Publisher>,
}

impl Handler for CapacityHandler {
    fn handle(&self, _: NodeId, _: Call) -> HandlerFuture<'_> {
        Box::pin(async { Some(Response::new(&own_capacities(&self.publisher).await)) })
    }
}

impl Cluster {
    /// Returns the used and available capacity of the cluster.
    pub async fn capacity(&self) -> Capacity {
        self.capacities().await.of_objects(self).await.0
    }

    /// As [`Cluster::capacity`], but `used` is computed from the shards on the disks that respond, including garbage.
    /// All shards are counted as if they had the profile of the class STANDARD.
    pub async fn shard_capacity(&self) -> Capacity {
        self.capacities().await.of_shards(self).await
    }

    /// Returns the capacity that a pool with `table` would have on `file_systems` if they had no shards.
    pub async fn usable_bytes(&self, table: Arc<Table>, file_systems: &[FileSystemSpace]) -> u64 {
        let (mut filling, holders) = (Filling::default(), BTreeSet::from_iter(table.disks()));
        for (room, space) in file_systems.iter().enumerate() {
            filling.rooms.push(Room { free: space.live + space.free, spare: None });
            filling
                .takers
                .extend((&space.disks & &holders).into_iter().map(|id| (id, Taker { room, takes_handoffs: true })));
        }
        self.env.blocking(move || filling.available(&table)).await
    }

    /// Returns the capacities of the disks of all nodes that respond.
    pub(crate) async fn capacities(&self) -> DiskCapacities {
        let capacities = DiskCapacities::query(self.node(), &self.publisher, &self.links.peers).await;
        self.availability_tracker.see_file_systems(&capacities);
        capacities
    }
}

/// Returns the bytes that shards can take on `disk` before its mirror is full, if it is a disk of a standalone node. In
/// a cluster, the reserve of a disk includes the space that its mirror needs.
fn spare_beside(cluster: &Cluster, disk: &ClusterDisk) -> Option<u64> {
    let is_standalone = cluster.links.server().is_none();
    is_standalone.then(|| cluster.engine().spare_bytes_beside(&meta_directory(&disk.path))).flatten()
}

async fn own_capacities(publisher: &Publisher) -> BTreeMap<DiskId, DiskCapacity> {
    let mut capacities = BTreeMap::new();
    for disk in publisher.current().local_disks() {
        // A disk that cannot report its usage is treated as unresponsive.
        let Ok(usage) = disk.usage().await else { continue };
        let file_system = disk.file_system();
        let free = if usage.full { 0 } else { usage.available.saturating_sub(usage.reserve) };
        capacities.insert(DiskId(disk.identity().disk_id), DiskCapacity { live: usage.live, free, file_system });
    }
    capacities
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_on_one_file_system_share_its_space() {
        let disk =
            |id, node, live, free, file_system| (DiskId(id), (NodeId(node), DiskCapacity { live, free, file_system }));
        let capacities = [disk(1, 1, 10, 100, 7), disk(2, 1, 20, 100, 7), disk(3, 2, 30, 50, 7), disk(4, 2, 40, 60, 8)];
        let capacities = DiskCapacities(capacities.into());
        let ids = |ids: &[u128]| ids.iter().copied().map(DiskId).collect::<BTreeSet<_>>();
        assert_eq!(capacities.needed_and_free(&ids(&[1]), &ids(&[2, 3, 4])), (10, 210));
        assert_eq!(capacities.needed_and_free(&ids(&[3, 4]), &ids(&[1, 2])), (70, 100));
        assert_eq!(
            capacities.needed_and_free(&ids(&[3, 9]), &ids(&[8])),
            (30, 0),
            "who does not answer counts for nothing"
        );
        let profile = Profile::new(4, 2).unwrap();
        assert_eq!(capacities.used(&ids(&[1, 2, 3]), profile), 40);
    }
}
