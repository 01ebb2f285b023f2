//! [`DiskRecorder`]: observes this node's disks, and commits their history to the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use disk::Disk;
use jobs::{Group, Schedule};
use meta::Consensus;
use meta::level::FeatureLevel;
use placement::{DiskId, Slot};

use super::OFFLINE;
use super::cluster_disk::ClusterDisk;
use super::history::{Condition, DiskErrors, Histories, Observation};
use crate::admin::disk_state;
use crate::cluster::Cluster;
use crate::documents;
use crate::error::Result;
use crate::membership::fleet::Fleet;

/// The feature level that introduces the history of disks.
const LEVEL: FeatureLevel = 7;
/// The interval between two observations while the topology does not change.
const PERIOD: Duration = Duration::from_secs(5);

/// The task that records the errors and events of this node's disks. It is the only writer of the node's history.
#[derive(Default)]
pub struct DiskRecorder {
    /// The current history, once it has been loaded. Without a quorum, it is ahead of the committed one.
    histories: Option<Histories>,
    /// The errors that have been recorded for each open disk. The counters restart when a disk is reopened.
    counted: BTreeMap<DiskId, (Weak<Disk>, DiskErrors)>,
}

impl DiskRecorder {
    /// Starts the job that records the history of the disks of `cluster`'s own node.
    pub fn start(self, group: &Group, cluster: Arc<Cluster>) {
        let schedule = Schedule::every(PERIOD).starting_now().woken_by_changes(cluster.subscribe());
        group.periodic("disk-history", schedule, (self, cluster), |(recorder, cluster), _| {
            Box::pin(recorder.record(cluster))
        });
    }

    async fn record(&mut self, cluster: &Cluster) -> Result<()> {
        if cluster.consensus.newest().view.level() < LEVEL {
            return Ok(());
        }
        let name = Histories::name(cluster.node());
        if self.histories.is_none() {
            self.histories = Some(documents::read(cluster.consensus.read().await?.view.as_ref(), &name)?);
        }
        let observations = self.observe(cluster)?;
        let histories = self.histories.get_or_insert_default();
        histories.observe(cluster.clock().now(), observations);
        let (version, committed) =
            documents::read_versioned::<Histories>(cluster.consensus.newest().view.as_ref(), &name)?;
        if committed != *histories && cluster.consensus.can_commit() {
            // If this node's view is outdated, the version differs, and the next round tries again.
            documents::replace(&cluster.consensus(), &name, version, histories).await?;
        }
        Ok(())
    }

    fn observe(&mut self, cluster: &Cluster) -> Result<BTreeMap<DiskId, Observation>> {
        let (topology, fleet) = (cluster.topology(), Fleet::read(cluster.consensus.newest().view.as_ref())?);
        let rebuilding = topology.slots().filter(|slot| matches!(slot, Slot::Rebuilding(_)));
        let rebuilding: BTreeSet<DiskId> = rebuilding.filter_map(|slot| slot.write_target()).collect();
        self.counted.retain(|id, _| topology.disks().contains_key(id));
        let (mut observations, released) = (BTreeMap::new(), cluster.mirrors().released(&fleet));
        for (node, id, entry) in fleet.all_disks().filter(|(node, _, _)| *node == cluster.node()) {
            let (state, seen) = (disk_state(&fleet, &topology, node, id, entry), topology.disks().get(&id));
            let is_used = state.is_draining() && (topology.has_slot(id) || !released.contains(&id));
            let reason = seen.map_or("", ClusterDisk::reason);
            let (word, reason) = match state.shown(usize::from(is_used)) {
                // The disk is returning to service, and either the roster or the topology does not show that yet.
                "absent" if reason.is_empty() || reason == OFFLINE => ("", ""),
                word @ ("absent" | "suspect") => (word, reason),
                "in" if state.is_full() => ("full", ""),
                word => (word, ""),
            };
            let path = entry.path.display().to_string();
            let condition = Condition { path, state: word.to_owned(), is_rebuilding: rebuilding.contains(&id) };
            let errors = seen.map(|seen| self.new_errors(id, seen)).unwrap_or_default();
            let (reason, is_draining) = (reason.to_owned(), state.is_draining());
            observations.insert(id, Observation { condition, reason, is_draining, errors });
        }
        Ok(observations)
    }

    /// Returns the errors of a disk since the previous call.
    fn new_errors(&mut self, id: DiskId, seen: &ClusterDisk) -> DiskErrors {
        let (opened, counted) = self.counted.entry(id).or_default();
        if let Some(reopened) = seen.local().map(Arc::downgrade).filter(|disk| !disk.ptr_eq(opened)) {
            (*opened, *counted) = (reopened, DiskErrors::default());
        }
        let before = std::mem::replace(counted, seen.errors());
        DiskErrors { io: counted.io.saturating_sub(before.io), corrupt: counted.corrupt.saturating_sub(before.corrupt) }
    }
}
