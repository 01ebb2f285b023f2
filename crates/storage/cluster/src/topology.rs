//! An immutable view of the placement table and the disks, for the read and write paths.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use disk::Disk;
use placement::{DiskId, Group, GroupId, NodeId, StripeId, Table, WritableGroups};
use tokio::sync::watch;

use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::handle::DiskHandle;
use crate::disks::state::ObservedState;

/// The reason why no placement group accepts new stripes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoGroup {
    /// Too many disks are absent for any placement group to reach a write quorum.
    TooFewDisks,
    /// Enough disks for a write quorum are present, but too many of them are full.
    DisksFull,
}

/// An immutable view of the placement table and the disks.
#[derive(Clone)]
pub struct Topology {
    table: Arc<Table>,
    writable: WritableGroups,
    /// The disks that at least one slot references.
    holders: BTreeSet<DiskId>,
    cluster_disks: BTreeMap<DiskId, ClusterDisk>,
}

impl Topology {
    fn new(table: Arc<Table>, cluster_disks: BTreeMap<DiskId, ClusterDisk>) -> Self {
        let writable = groups_that_take(&table, &cluster_disks, takes_shards);
        let mut holders = BTreeSet::new();
        holders.extend(table.groups().flat_map(|(_, group)| &group.slots).flat_map(|slot| slot.read_sources()));
        Self { table, writable, holders, cluster_disks }
    }

    /// Returns the placement table.
    pub fn table(&self) -> &Arc<Table> {
        &self.table
    }

    /// Chooses the group for a new stripe, and returns it with its row. Prefers groups in which a write quorum of disks
    /// accepts shards. If there is none, it chooses a group that reaches the quorum with handoff disks.
    ///
    /// # Errors
    ///
    /// [`NoGroup`] when no group qualifies.
    pub fn choose(&self, stripe: StripeId) -> Result<(GroupId, &Group), NoGroup> {
        let chosen = self.writable.choose(stripe);
        let row = chosen.and_then(|group| Some((group, self.table.group(group)?)));
        row.ok_or_else(|| {
            let reachable =
                groups_that_take(&self.table, &self.cluster_disks, |cluster_disk| cluster_disk.disk().is_some());
            if reachable.is_empty() { NoGroup::TooFewDisks } else { NoGroup::DisksFull }
        })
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

    /// Returns whether any slot references `disk`. A disk without a slot can be removed, so it receives no handoff
    /// shards (decision 0039).
    pub fn has_slot(&self, disk: DiskId) -> bool {
        self.holders.contains(&disk)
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

    /// Returns all disks of the cluster, including absent ones.
    pub fn disks(&self) -> &BTreeMap<DiskId, ClusterDisk> {
        &self.cluster_disks
    }
}

fn takes_shards(cluster_disk: &ClusterDisk) -> bool {
    cluster_disk.state().takes_shards()
}

/// Returns the placement groups that can receive new stripes. `takes` tests whether a disk accepts new shards.
fn groups_that_take(
    table: &Table,
    cluster_disks: &BTreeMap<DiskId, ClusterDisk>,
    takes: impl Fn(&ClusterDisk) -> bool,
) -> WritableGroups {
    let quorum = table.profile().write_quorum();
    let takes_shards = |disk| cluster_disks.get(&disk).is_some_and(&takes);
    let groups = table.writable_groups(quorum, takes_shards);
    if groups.is_empty() && quorum <= cluster_disks.values().filter(|cluster_disk| takes(cluster_disk)).count() {
        return table.writable_groups(usize::from(table.profile().data()), takes_shards);
    }
    groups
}

/// Publishes each new [`Topology`].
pub(crate) struct Publisher {
    current: watch::Sender<Arc<Topology>>,
}

impl Publisher {
    pub(crate) fn new(table: Arc<Table>, cluster_disks: BTreeMap<DiskId, ClusterDisk>) -> Self {
        Self { current: watch::Sender::new(Arc::new(Topology::new(table, cluster_disks))) }
    }

    pub(crate) fn current(&self) -> Arc<Topology> {
        self.current.borrow().clone()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Topology>> {
        self.current.subscribe()
    }

    /// Publishes the placement `table` unless a newer one is already published. An older table can arrive because this
    /// node may publish its own table change before it has applied that change to its metadata.
    pub(crate) fn set_table(&self, table: Arc<Table>) {
        self.current.send_if_modified(|current| {
            let is_newer = current.table.version() < table.version();
            if is_newer {
                *current = Arc::new(Topology::new(table, current.cluster_disks.clone()));
            }
            is_newer
        });
    }

    /// Replaces the disks of all nodes except `node` with `remote`. Notifies subscribers if anything changed.
    pub(crate) fn set_remote_disks(&self, node: NodeId, remote: BTreeMap<DiskId, ClusterDisk>) {
        self.current.send_if_modified(|current| {
            let before = current.cluster_disks.iter().filter(|(_, cluster_disk)| cluster_disk.node != node);
            let is_same = before.clone().count() == remote.len()
                && before.zip(&remote).all(|((old_id, old), (id, new))| old_id == id && old.is_like(new));
            if is_same {
                return false;
            }
            let own = current.cluster_disks.iter().filter(|(_, cluster_disk)| cluster_disk.node == node);
            let mut cluster_disks: BTreeMap<DiskId, ClusterDisk> =
                own.map(|(id, cluster_disk)| (*id, cluster_disk.clone())).collect();
            cluster_disks.extend(remote);
            *current = Arc::new(Topology::new(current.table.clone(), cluster_disks));
            true
        });
    }

    /// Applies `change` to the disks of the topology, and notifies subscribers.
    pub(crate) fn change_disks(&self, change: impl FnOnce(&mut BTreeMap<DiskId, ClusterDisk>)) {
        self.current.send_modify(|current| {
            let mut cluster_disks = current.cluster_disks.clone();
            change(&mut cluster_disks);
            *current = Arc::new(Topology::new(current.table.clone(), cluster_disks));
        });
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use placement::{DiskSpec, Profile, RackId};

    use super::*;
    use crate::disks::state::DiskState;

    fn cluster_disk(node: NodeId, observed: ObservedState) -> ClusterDisk {
        ClusterDisk::remote(node, PathBuf::new(), DiskState::default().seen(observed), None)
    }

    #[test]
    fn stripes_find_a_group_while_disks_outside_of_it_make_up_for_those_that_fail() {
        let node_of = |disk: u128| NodeId(u64::try_from(disk / 4).unwrap() + 1);
        let profile = Profile::new(8, 4).unwrap();
        let specs: Vec<DiskSpec> = (0..16)
            .map(|disk| DiskSpec {
                id: DiskId(disk),
                node: node_of(disk),
                rack: RackId(0),
                weight: 1,
                state: placement::DiskState::In,
            })
            .collect();
        let mut table = Table::vacant(profile, specs.len());
        table.apply(&placement::plan(&table, &specs)).unwrap();
        let found = |failed: &[u64]| {
            let state = |disk| ObservedState::InService { full: failed.contains(&node_of(disk).0) };
            let cluster_disks = (0..16).map(|disk| (DiskId(disk), cluster_disk(node_of(disk), state(disk)))).collect();
            !groups_that_take(&table, &cluster_disks, takes_shards).is_empty()
        };
        assert!(found(&[]));
        for node in 1..=4 {
            assert!(found(&[node]), "node {node} down: 12 disks are left, 10 are needed");
        }
        assert!(!found(&[1, 2]), "8 disks are left");
    }

    #[test]
    fn a_node_is_down_whatever_was_wrong_with_its_disks_before() {
        let table = Arc::new(Table::vacant(Profile::new(1, 1).unwrap(), 2));
        let is_down = |observed: [ObservedState; 2]| {
            let cluster_disks =
                observed.into_iter().zip(1..).map(|(observed, id)| (DiskId(id), cluster_disk(NodeId(2), observed)));
            Topology::new(table.clone(), cluster_disks.collect()).is_down(NodeId(2))
        };
        let [works, silent] = [ObservedState::InService { full: false }, ObservedState::Unreachable { full: false }];
        assert!(is_down([silent, silent]) && is_down([ObservedState::Absent, silent]));
        assert!(!is_down([works, works]) && !is_down([ObservedState::Absent, works]));
    }
}
