//! Keeps this node's view of remote disks, peer addresses and the pools in sync with the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use env::Env;
use jobs::JobHandle;
use meta::Consensus;
use placement::{DiskId, NodeId};
use tokio::sync::watch;

use crate::disks::Entry;
use crate::disks::cluster_disk::ClusterDisk;
use crate::documents;
use crate::error::Result;
use crate::health::availability::AvailabilityTracker;
use crate::membership::fleet::Fleet;
use crate::metadata_access::MetadataAccess;
use crate::paused_work::{PAUSED_WORK, PausedWork};
use crate::rpc::{Peers, Server};
use crate::shards::RemoteDisks;
use crate::topology::Publisher;

/// The task that updates the topology and the peer addresses from the metadata.
pub(crate) struct Follower {
    pub(crate) env: Env,
    pub(crate) node: NodeId,
    pub(crate) consensus: Arc<MetadataAccess>,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) server: Option<Arc<Server>>,
    pub(crate) disks: RemoteDisks,
    pub(crate) members: watch::Sender<BTreeSet<NodeId>>,
    pub(crate) paused: watch::Sender<PausedWork>,
    pub(crate) availability_tracker: AvailabilityTracker,
    pub(crate) down: watch::Receiver<BTreeSet<NodeId>>,
}

impl Follower {
    /// Keeps the topology in sync with the metadata until `stopping` is set.
    pub(crate) async fn run(mut self, job: JobHandle, mut stopping: watch::Receiver<bool>) {
        let mut documents = self.consensus.documents();
        loop {
            documents.borrow_and_update();
            let down = self.down.borrow_and_update().clone();
            let refreshed = self.refresh(&down);
            job.record(&refreshed);
            if let Err(error) = refreshed {
                tracing::error!(%error, "cannot apply the latest cluster configuration");
            }
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                Ok(()) = documents.changed() => {}
                Ok(()) = self.down.changed() => {}
            }
        }
    }

    /// Updates this node's topology and peer addresses from the last applied state of the metadata.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Meta`] when the state cannot be read.
    pub(crate) fn refresh(&self, down: &BTreeSet<NodeId>) -> Result<()> {
        let view = self.consensus.newest().view;
        let fleet = Fleet::read(view.as_ref())?;
        let nodes = &fleet.nodes;
        let addresses = nodes.members.iter().map(|(&id, node)| (NodeId(id), node.address.clone()));
        self.peers.set_storage_nodes(nodes.storage_ids().collect());
        self.peers.set_addresses(addresses.filter(|(id, _)| *id != self.node).collect());
        if let Some(server) = &self.server {
            server.ban(nodes.removed.iter().copied().map(NodeId).collect());
        }
        self.availability_tracker.see_nodes(self.env.clock.monotonic(), nodes.racks(), down);
        let ids: BTreeSet<NodeId> = nodes.ids().collect();
        self.members.send_if_modified(|members| {
            let changed = *members != ids;
            members.clone_from(&ids);
            changed
        });
        let paused: PausedWork = documents::read(view.as_ref(), PAUSED_WORK)?;
        self.paused.send_if_modified(|known| std::mem::replace(known, paused) != paused);
        self.publisher.set_remote_disks(self.node, self.remote_disks(&fleet, down));
        self.publisher.refresh(self.consensus.as_ref())
    }

    fn remote_disks(&self, fleet: &Fleet, down: &BTreeSet<NodeId>) -> BTreeMap<DiskId, ClusterDisk> {
        let member = |(node, id, entry): (NodeId, DiskId, &Entry)| {
            let state = fleet.state(node, entry, down);
            let disk = state.is_open().then(|| self.disks.handle(node, id));
            (id, ClusterDisk::remote(node, entry.path.clone(), state, disk))
        };
        fleet.disks().filter(|(node, _, _)| *node != self.node).map(member).collect()
    }
}
