//! [`Topology`]: an immutable view of the pools and the disks, for the read and write paths.

mod publisher;
mod seen;
pub(crate) mod stand_ins;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use disk::Disk;
use meta::query::Classes;
use placement::{DiskId, Group, GroupId, NodeId, PoolId, RackId, Slot, StripeId, Table, WritableGroups};

use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::handle::DiskHandle;
use crate::disks::state::ObservedState;
use crate::pools::{Pools, is_of_kind};

pub(crate) use publisher::Publisher;
pub use seen::SeenDisks;

/// The reason why no placement group accepts new stripes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoGroup {
    /// Too many disks are absent for any placement group to store the required shards.
    TooFewDisks,
    /// Enough disks respond, but too many of them are full, even if the missing disks return.
    DisksFull,
    /// The pool has no placement table: it is a tier, it was dropped, or this node has not applied its creation yet.
    NoPool,
}

/// The properties that operators have assigned to disks and nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Labels {
    /// The kind of each disk that has one.
    pub(crate) disk_kinds: BTreeMap<DiskId, String>,
    /// The rack of each node.
    pub(crate) racks: BTreeMap<NodeId, RackId>,
    /// The nodes whose role stores no shards.
    pub(crate) without_shards: BTreeSet<NodeId>,
    /// The disks of those nodes that may get handoff shards. The fence of a removal covers them, because they are read
    /// from the same state as the tables.
    pub(crate) stand_ins: BTreeSet<DiskId>,
    /// The storage nodes.
    pub(crate) without_metadata: BTreeSet<NodeId>,
}

/// The placement groups of one pool that accept new stripes, and the disks that the pool uses.
#[derive(Clone)]
struct PoolGroups {
    /// The groups that reach a write quorum.
    writable: WritableGroups,
    /// The groups in which the disk of every slot accepts shards.
    complete: WritableGroups,
    /// The disks that at least one slot references.
    holders: BTreeSet<DiskId>,
}

/// An immutable view of the storage classes, the placement tables of their pools, and the disks.
#[derive(Clone)]
pub struct Topology {
    pools: Pools,
    labels: Arc<Labels>,
    groups: BTreeMap<PoolId, PoolGroups>,
    cluster_disks: BTreeMap<DiskId, ClusterDisk>,
}

impl Topology {
    pub(crate) fn new(pools: Pools, labels: Arc<Labels>, cluster_disks: BTreeMap<DiskId, ClusterDisk>) -> Self {
        let mut topology = Self { pools, labels, groups: BTreeMap::new(), cluster_disks };
        let groups_of = |table: &Arc<Table>| {
            let writable = topology.groups_with_quorum(table, takes_shards);
            let complete = topology.groups_with(table, table.profile().shards(), takes_shards);
            let mut holders = BTreeSet::new();
            holders.extend(table.slots().flat_map(Slot::read_sources));
            (table.pool(), PoolGroups { writable, complete, holders })
        };
        topology.groups = topology.tables().map(groups_of).collect();
        topology
    }

    pub(crate) fn pools(&self) -> &Pools {
        &self.pools
    }

    /// Returns the storage classes. Each of their pools on disks has a table in this topology.
    pub fn classes(&self) -> &Arc<Classes> {
        self.pools.classes()
    }

    /// Returns the placement table of `pool`. Returns `None` in the cases of [`NoGroup::NoPool`].
    pub fn table_of(&self, pool: PoolId) -> Option<&Arc<Table>> {
        self.pools.stored(pool).map(|stored| &stored.table)
    }

    /// Returns the placement tables of all pools on disks, including closed and sealed pools.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.pools.tables()
    }

    /// Returns the placement table of the open pool of the class STANDARD.
    pub fn standard_table(&self) -> &Arc<Table> {
        &self.pools.standard().table
    }

    /// Returns the row of `group` in the table of its pool, or `None` if this topology has no such group.
    pub fn group(&self, group: GroupId) -> Option<&Group> {
        self.table_of(group.pool())?.group(group)
    }

    /// Returns the slots of all pools.
    pub fn slots(&self) -> impl Iterator<Item = Slot> {
        self.tables().flat_map(|table| table.slots())
    }

    /// Returns the largest number of shards that a stripe has in any pool.
    pub fn widest_shard_count(&self) -> usize {
        self.tables().map(|table| table.profile().shards()).fold(1, usize::max)
    }

    /// Chooses the group for a new stripe in `pool`, and returns it with its row. Prefers groups in which a write
    /// quorum of disks accepts shards. If there is none, it chooses a group that reaches the quorum with handoff disks.
    ///
    /// # Errors
    ///
    /// [`NoGroup`] when no group qualifies.
    pub fn choose(&self, pool: PoolId, stripe: StripeId) -> Result<(GroupId, &Group), NoGroup> {
        let (table, groups) = self.table_of(pool).zip(self.groups.get(&pool)).ok_or(NoGroup::NoPool)?;
        row_for(table, &groups.writable, stripe).ok_or_else(|| {
            // The return of a missing disk or node may be enough, so the client should retry instead of deleting data.
            if self.groups_with_quorum(table, has_space).is_empty() {
                no_group(&self.groups_with_quorum(table, takes_shards_unless_full))
            } else {
                NoGroup::TooFewDisks
            }
        })
    }

    /// Returns whether full disks keep the class STANDARD from reaching a write quorum, even with handoff disks.
    pub(crate) fn is_out_of_space(&self) -> bool {
        !self.cluster_disks.values().all(has_space)
            && self.groups_with_quorum(self.standard_table(), has_space).is_empty()
    }

    /// Chooses a group of `pool` in which the disk of every slot accepts shards, and returns it with its row.
    ///
    /// # Errors
    ///
    /// [`NoGroup`] when no group qualifies.
    pub fn choose_complete(&self, pool: PoolId, stripe: StripeId) -> Result<(GroupId, &Group), NoGroup> {
        let (table, groups) = self.table_of(pool).zip(self.groups.get(&pool)).ok_or(NoGroup::NoPool)?;
        let with_full_disks = || self.groups_with(table, table.profile().shards(), takes_shards_unless_full);
        row_for(table, &groups.complete, stripe).ok_or_else(|| no_group(&with_full_disks()))
    }

    /// Like [`Topology::choose_complete`], but falls back to the groups that have full disks.
    ///
    /// # Errors
    ///
    /// [`NoGroup`] when no group qualifies.
    pub fn choose_complete_or_full(&self, pool: PoolId, stripe: StripeId) -> Result<(GroupId, &Group), NoGroup> {
        self.choose_complete(pool, stripe).or_else(|reason| {
            let table = self.table_of(pool).ok_or(reason)?;
            let groups = self.groups_with(table, table.profile().shards(), takes_shards_unless_full);
            row_for(table, &groups, stripe).ok_or(NoGroup::TooFewDisks)
        })
    }

    /// Returns the groups of `table` in which the disks of at least `slots` slots pass the test `takes`.
    fn groups_with(&self, table: &Table, slots: usize, takes: impl Fn(&ClusterDisk) -> bool) -> WritableGroups {
        table.writable_groups(slots, |disk| self.cluster_disks.get(&disk).is_some_and(&takes))
    }

    /// Returns the groups of `table` that reach a write quorum, if necessary with handoff disks. `takes` tests whether
    /// a disk accepts new shards.
    fn groups_with_quorum(&self, table: &Table, takes: fn(&ClusterDisk) -> bool) -> WritableGroups {
        let quorum = table.profile().write_quorum();
        let groups = self.groups_with(table, quorum, takes);
        let takers = self.cluster_disks.iter().filter(|(id, disk)| takes(disk) && self.accepts(table.pool(), **id));
        if groups.is_empty() && quorum <= takers.count() + self.stand_ins(table).len().min(1) {
            return self.groups_with(table, usize::from(table.profile().data()), takes);
        }
        groups
    }

    /// Returns whether `disk` may hold shards, and is of the kind that `pool` uses. A tier and an unknown pool accept
    /// no disk.
    pub fn accepts(&self, pool: PoolId, disk: DiskId) -> bool {
        self.stores_shards(disk)
            && self.classes().disk_pool(pool).is_some_and(|settings| is_of_kind(settings, self.disk_kind(disk)))
    }

    /// Returns whether the role of the node of `disk` allows shards on it.
    pub fn stores_shards(&self, disk: DiskId) -> bool {
        self.cluster_disks.get(&disk).is_none_or(|disk| !self.labels.without_shards.contains(&disk.node))
    }

    /// Returns the disks that may have slots, including absent ones.
    pub fn shard_disks(&self) -> impl Iterator<Item = (&DiskId, &ClusterDisk)> {
        self.cluster_disks.iter().filter(|(_, disk)| !self.labels.without_shards.contains(&disk.node))
    }

    /// Returns the storage nodes.
    pub(crate) fn storage_nodes(&self) -> &BTreeSet<NodeId> {
        &self.labels.without_metadata
    }

    /// Returns whether there are storage nodes, and so few other nodes that the loss of one can stop all requests.
    pub fn lacks_metadata_nodes(&self) -> bool {
        let storage_count = self.labels.without_metadata.len();
        0 < storage_count && self.labels.racks.len() < storage_count + crate::Role::METADATA_NODES_MIN
    }

    /// Returns the number of nodes whose role stores no shards.
    pub fn metadata_node_count(&self) -> usize {
        self.labels.without_shards.len()
    }

    /// Returns the kind of `disk`, such as `ssd` or `hdd`, if it has one.
    pub fn disk_kind(&self, disk: DiskId) -> Option<&str> {
        self.labels.disk_kinds.get(&disk).map(String::as_str)
    }

    /// Returns the rack of the node of `disk`. Rack IDs are comparable only within one topology.
    pub fn rack(&self, disk: DiskId) -> Option<RackId> {
        self.labels.racks.get(&self.cluster_disks.get(&disk)?.node).copied()
    }

    /// Returns the handle of `disk`, or `None` if it is absent or unknown.
    pub fn disk(&self, disk: DiskId) -> Option<&DiskHandle> {
        self.cluster_disks.get(&disk)?.disk()
    }

    /// Returns a handle of `disk` whose calls bypass the circuit breaker of its node. The handle is the last resort of
    /// a request that would fail without the disk.
    ///
    /// Returns `None` for a disk of this node, and for a disk whose node is reported as down or has failed a call.
    pub fn last_resort(&self, disk: DiskId) -> Option<DiskHandle> {
        match self.cluster_disks.get(&disk).filter(|cluster_disk| cluster_disk.is_responsive())?.disk()? {
            DiskHandle::Local(_) => None,
            DiskHandle::Remote(disk) => disk.without_breaker().map(DiskHandle::Remote),
        }
    }

    /// Returns the open disks of this node.
    pub fn local_disks(&self) -> impl Iterator<Item = &Arc<Disk>> {
        self.cluster_disks.values().filter_map(ClusterDisk::local)
    }

    /// Returns the draining disks that have no slot left. They may still hold handoff shards.
    pub fn emptied(&self) -> BTreeSet<DiskId> {
        let draining = self
            .cluster_disks
            .iter()
            .filter(|(_, cluster_disk)| cluster_disk.state().is_draining() && cluster_disk.disk().is_some());
        draining.map(|(id, _)| *id).filter(|id| !self.has_slot(*id)).collect()
    }

    /// Returns whether a slot of any pool references `disk`. A disk without a slot can be removed, so it receives no
    /// handoff shards (decision 0039).
    pub fn has_slot(&self, disk: DiskId) -> bool {
        self.groups.values().any(|groups| groups.holders.contains(&disk))
    }

    /// Returns whether a slot of `pool` references `disk`.
    pub fn has_slot_in(&self, pool: PoolId, disk: DiskId) -> bool {
        self.groups.get(&pool).is_some_and(|groups| groups.holders.contains(&disk))
    }

    /// Returns whether `disk` is open and accepts new shards.
    pub fn is_writable(&self, disk: DiskId) -> bool {
        self.cluster_disks.get(&disk).is_some_and(takes_shards)
    }

    /// Returns whether `node` is unreachable. This is derived from its disks, so it is false if all of them are absent.
    pub(crate) fn is_down(&self, node: NodeId) -> bool {
        let is_silent =
            |cluster_disk: &ClusterDisk| matches!(cluster_disk.state().observed(), ObservedState::Unreachable { .. });
        self.cluster_disks.values().any(|cluster_disk| cluster_disk.node == node && is_silent(cluster_disk))
    }

    /// Returns all disks of the cluster, including absent ones and those that hold only metadata.
    pub fn disks(&self) -> &BTreeMap<DiskId, ClusterDisk> {
        &self.cluster_disks
    }
}

fn takes_shards(cluster_disk: &ClusterDisk) -> bool {
    cluster_disk.state().takes_shards()
}

fn takes_shards_unless_full(cluster_disk: &ClusterDisk) -> bool {
    takes_shards(cluster_disk) || (cluster_disk.is_responsive() && cluster_disk.state().is_full())
}

fn has_space(cluster_disk: &ClusterDisk) -> bool {
    !cluster_disk.state().is_full()
}

fn row_for<'a>(table: &'a Table, groups: &WritableGroups, stripe: StripeId) -> Option<(GroupId, &'a Group)> {
    let group = groups.choose(stripe)?;
    Some((group, table.group(group)?))
}

/// Returns the reason why no group qualifies, given the groups that would qualify if no disk were full.
fn no_group(with_full_disks: &WritableGroups) -> NoGroup {
    if with_full_disks.is_empty() { NoGroup::TooFewDisks } else { NoGroup::DisksFull }
}

#[cfg(test)]
mod tests;
