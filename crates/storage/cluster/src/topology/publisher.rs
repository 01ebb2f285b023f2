//! [`Publisher`]: replaces the current [`Topology`] when the pools or the disks change.

use std::collections::BTreeMap;
use std::sync::Arc;

use meta::{Consensus, level};
use parking_lot::Mutex;
use placement::{DiskId, NodeId};
use tokio::sync::watch;

use super::{Labels, Topology};
use crate::disks::cluster_disk::ClusterDisk;
use crate::error::Result;
use crate::membership::fleet::Fleet;
use crate::pools::{Pools, StoredTable};

/// Publishes each new [`Topology`].
pub(crate) struct Publisher {
    current: watch::Sender<Arc<Topology>>,
    /// The lock is held from the read of a metadata state until its publication, so that no older state can replace a
    /// newer one.
    refreshing: Mutex<()>,
}

impl Publisher {
    pub(crate) fn new(pools: Pools, cluster_disks: BTreeMap<DiskId, ClusterDisk>) -> Self {
        let topology = Topology::new(pools, Arc::default(), cluster_disks);
        Self { current: watch::Sender::new(Arc::new(topology)), refreshing: Mutex::new(()) }
    }

    pub(crate) fn current(&self) -> Arc<Topology> {
        self.current.borrow().clone()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Topology>> {
        self.current.subscribe()
    }

    /// Publishes the classes, tables, disk kinds and racks of the newest state that this node has applied.
    ///
    /// # Errors
    ///
    /// As [`Pools::read`] and [`Fleet::read`].
    pub(crate) fn refresh(&self, consensus: &dyn Consensus) -> Result<()> {
        let _refreshing = self.refreshing.lock();
        let view = consensus.newest().view;
        let pools = self.current().pools.read_again(view.as_ref())?;
        let mut labels = Fleet::read(view.as_ref())?.labels();
        labels.stand_ins.retain(|_| level::STAND_INS <= view.level());
        self.set_pools(pools, labels);
        Ok(())
    }

    /// Publishes `pools` and `labels`, but keeps each published table that is newer. Such a table exists when this node
    /// has published its own table change before it has applied that change to its metadata.
    pub(super) fn set_pools(&self, mut pools: Pools, labels: Labels) {
        self.current.send_if_modified(|current| {
            pools.advance_to(&current.pools);
            let is_changed = !pools.is_like(&current.pools) || labels != *current.labels;
            if is_changed {
                *current = Arc::new(Topology::new(pools, Arc::new(labels), current.cluster_disks.clone()));
            }
            is_changed
        });
    }

    /// Publishes the table of one pool, unless a newer one is already published or the pool was dropped.
    pub(crate) fn set_table(&self, stored: &StoredTable) {
        self.current.send_if_modified(|current| {
            let mut pools = current.pools.clone();
            pools.advance(stored);
            let is_changed = !pools.is_like(&current.pools);
            if is_changed {
                *current = Arc::new(Topology::new(pools, current.labels.clone(), current.cluster_disks.clone()));
            }
            is_changed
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
            *current = Arc::new(Topology::new(current.pools.clone(), current.labels.clone(), cluster_disks));
            true
        });
    }

    /// Applies `change` to the disks of the topology, and notifies subscribers.
    pub(crate) fn change_disks(&self, change: impl FnOnce(&mut BTreeMap<DiskId, ClusterDisk>)) {
        self.current.send_modify(|current| {
            let mut cluster_disks = current.cluster_disks.clone();
            change(&mut cluster_disks);
            *current = Arc::new(Topology::new(current.pools.clone(), current.labels.clone(), cluster_disks));
        });
    }
}
