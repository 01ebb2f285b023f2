//! The facts about disks and space that a change of a storage class is planned with.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meta::Consensus;
use meta::command::SetTable;
use meta::record::DiskPool;
use placement::{DiskId, DiskSpec, DiskState, FaultTolerance, NodeId, PoolId, Profile, RackId, Table};

use super::assumed::Assumed;
use crate::cluster::Cluster;
use crate::error::Result;
use crate::membership::fleet::Fleet;
use crate::tables;

/// The placement of a pool that does not exist yet.
pub struct PlannedPool {
    /// The pool's first placement table.
    pub table: Arc<Table>,
    /// The same table, in the form in which the metadata stores it.
    pub command: SetTable,
    /// The failures that the pool would tolerate with the disks and nodes that respond now.
    pub tolerance: FaultTolerance,
}

/// The space on one file system, which all disks on it share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileSystemSpace {
    /// The node that the file system belongs to.
    pub node: NodeId,
    /// The disks on the file system.
    pub disks: BTreeSet<DiskId>,
    /// The bytes of the live shards on these disks.
    pub live: u64,
    /// The bytes that are available for new shards.
    pub free: u64,
}

impl Cluster {
    /// Returns the disks that are in service and could hold the shards of `pool`, each with its node and rack, on the
    /// `assumed` hardware.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub fn disks_for(&self, pool: &DiskPool, assumed: &Assumed) -> Result<BTreeMap<DiskId, (NodeId, RackId)>> {
        let specs = assumed
            .fleet(Fleet::read(self.consensus.newest().view.as_ref())?)
            .specs_for(pool, &self.availability_tracker.down_nodes());
        let in_service = specs.into_iter().filter(|disk| disk.state == DiskState::In);
        Ok(in_service.map(|DiskSpec { id, node, rack, .. }| (id, (node, rack))).collect())
    }

    /// Plans the first placement table of the new pool `id`, on the `assumed` hardware. Changes nothing.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta), [`Error::Placement`](crate::Error::Placement).
    pub async fn plan_pool(
        &self,
        id: PoolId,
        profile: Profile,
        pool: &DiskPool,
        assumed: &Assumed,
    ) -> Result<PlannedPool> {
        let (view, down) = (self.consensus.read().await?.view, self.availability_tracker.down_nodes());
        let specs = assumed.fleet(Fleet::read(view.as_ref())?).specs_for(pool, &down);
        let planned = self.env.blocking(move || tables::first_table(view.as_ref(), &specs, id, profile));
        let (table, command) = planned.await?;
        let tolerance = match assumed.added {
            Some(_) => self.settled_tolerance(&table, assumed)?,
            None => self.evidence().with_mirror_count(self.mirrors().target_with(profile)).tolerance_of(&table),
        };
        Ok(PlannedPool { table: Arc::new(table), command, tolerance })
    }

    /// Returns the failures that `table` will tolerate on the `assumed` hardware, once nothing is missing, and the
    /// data, the metadata and the votes have moved.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub fn settled_tolerance(&self, table: &Table, assumed: &Assumed) -> Result<FaultTolerance> {
        let fleet = assumed.fleet(Fleet::read(self.consensus.newest().view.as_ref())?);
        Ok(self.evidence().tolerance_on(table, &fleet, assumed))
    }

    /// Approximates the table that the `present` one of `pool` becomes with `profile` on the `assumed` hardware.
    /// A disk that is away for now keeps its share.
    ///
    /// # Errors
    ///
    /// As [`Cluster::plan_pool`].
    pub async fn settled_table(
        &self,
        (present, pool): (&Arc<Table>, &DiskPool),
        profile: Profile,
        assumed: &Assumed,
    ) -> Result<Arc<Table>> {
        let view = self.consensus.newest().view;
        let specs = |assumed: &Assumed| {
            Result::Ok(assumed.fleet(Fleet::read(view.as_ref())?).specs_for(pool, &BTreeSet::new()))
        };
        let mut after = specs(assumed)?;
        if specs(&Assumed::default())? == after && profile == present.profile() {
            return Ok(present.clone());
        }
        after.iter_mut().filter(|spec| spec.state == DiskState::Suspect).for_each(|spec| spec.state = DiskState::In);
        let mut table = Table::vacant(profile, after.iter().filter(|spec| spec.state == DiskState::In).count().max(1));
        Ok(self.env.blocking(move || table.apply(&placement::plan(&table, &after)).map(|_| Arc::new(table))).await?)
    }

    /// Returns the space on the file systems of all disks that respond and may hold shards.
    pub async fn file_system_space(&self) -> Vec<FileSystemSpace> {
        let capacities = self.capacities().await;
        let topology = self.topology();
        let mut file_systems: BTreeMap<(NodeId, u64), BTreeSet<DiskId>> = BTreeMap::new();
        for (id, file_system) in capacities.file_systems() {
            if let Some(disk) = topology.disks().get(&id).filter(|_| topology.stores_shards(id)) {
                file_systems.entry((disk.node, file_system)).or_default().insert(id);
            }
        }
        let space = |((node, _), disks): ((NodeId, u64), BTreeSet<DiskId>)| {
            let (live, free) = capacities.needed_and_free(&disks, &disks);
            FileSystemSpace { node, disks, live, free }
        };
        file_systems.into_iter().map(space).collect()
    }

    /// Waits until this node has applied all committed changes, and publishes the resulting topology.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn publish_changes(&self) -> Result<()> {
        self.consensus.read().await?;
        self.refresh_topology()
    }
}
