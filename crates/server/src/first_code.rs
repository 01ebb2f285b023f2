//! Corrects the default erasure code of a new cluster once it has three nodes (decision 0073).
//!
//! The node that creates a cluster chooses the code before it knows the disks of the others. If that code does not
//! tolerate the loss of a node, this task replaces it. A cluster-wide value holds the chosen code until then. A cluster
//! that already has data keeps its code, because the data would be rewritten without a command.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, ClusterDisk, Topology};
use env::{Clock, Env};
use jobs::JobHandle;
use store::Store;
use store::class::{ClassRequest, Consent, DiskRequest, StorageClass};

use crate::config::Config;
use crate::first_classes::{FIRST_NODE, is_new};
use crate::stack::Stack;
use crate::tasks::Tasks;

/// The name of the cluster-wide value, and its content once the code is final.
const STATE: &str = "first-code";
const DONE: &[u8] = b"done";

/// The fewest nodes that can tolerate the loss of one.
const NODES_MIN: usize = 3;

/// The time without a new disk after which a node counts as complete. It admits its disks one by one.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// The same time for listed machines. They are normally equal, so that their code needs no correction.
const QUIET_TIME_OF_LIST: Duration = Duration::from_secs(10);

/// The default erasure code of a cluster that has not had three nodes yet.
struct FirstCode {
    cluster: Arc<Cluster>,
    store: Store,
    /// The code, as text.
    chosen: Vec<u8>,
    /// The number of machines that start together, or 0 if nodes join with tokens.
    listed_count: usize,
}

/// Starts the task, unless the code is final. Call it before any bucket is created.
pub(crate) async fn start(env: &Env, tasks: &mut Tasks, config: &Config, stack: &Stack) -> anyhow::Result<()> {
    if let Some(code) = FirstCode::pending(config, stack).await? {
        tasks.service("first-code", |job| code.settle(job, env.clock.clone()));
    }
    Ok(())
}

impl FirstCode {
    /// Returns the code if this node has chosen it and it is not final.
    async fn pending(config: &Config, stack: &Stack) -> anyhow::Result<Option<Self>> {
        let (cluster, store, settings) = (stack.cluster.clone(), stack.store.clone(), &config.cluster);
        let Some(node) = settings.node.as_ref().filter(|_| cluster.node().0 == FIRST_NODE) else { return Ok(None) };
        let listed_count = node.discovery.as_ref().map_or(0, |discovery| discovery.listed.len());
        let is_default = settings.profile.is_none() && settings.parity.is_none();
        let is_created = cluster.has_new_disks() && stack.is_alone_at_start && is_new(&cluster).await?;
        let state = cluster.agree(STATE, (is_default && is_created).then(|| code_of(&cluster))).await?;
        Ok(state.filter(|state| state != DONE).map(|chosen| Self { cluster, store, chosen, listed_count }))
    }

    /// Waits for the third node, and makes the code final.
    async fn settle(self, job: JobHandle, clock: Arc<dyn Clock>) {
        let mut topologies = self.cluster.subscribe();
        while topologies.wait_for(|topology| self.has_all_nodes(topology)).await.is_ok() {
            let disk_count = self.cluster.topology().disks().len();
            clock.sleep(if self.listed_count == 0 { QUIET_TIME } else { QUIET_TIME_OF_LIST }).await;
            let corrected = self.correct(disk_count).await;
            job.record(&corrected);
            match corrected {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, "the erasure code is not final yet"),
            }
        }
    }

    async fn correct(&self, disk_count: usize) -> anyhow::Result<()> {
        let topology = self.cluster.topology();
        anyhow::ensure!(
            self.has_all_nodes(&topology) && topology.disks().len() == disk_count,
            "the disks have changed"
        );
        drop(topology);
        let classes = self.store.classes();
        // An operator may have set another code meanwhile.
        if let Some(profile) = classes.node_loss_remedy().filter(|_| code_of(&self.cluster) == self.chosen) {
            let request = ClassRequest::Disks(DiskRequest { profile: Some(profile), ..DiskRequest::default() });
            if classes.plan(StorageClass::Standard, &request).await?.rewrite_bytes == 0 {
                classes.set(StorageClass::Standard, &request, Consent::LowerTolerance).await?;
                tracing::info!(%profile, "changed the erasure code, so that the cluster tolerates the loss of a node");
            }
        }
        Ok(self.cluster.set_agreed(STATE, DONE.to_vec()).await?)
    }

    /// Returns whether the cluster has the expected nodes, and all their disks respond.
    fn has_all_nodes(&self, topology: &Topology) -> bool {
        let nodes: BTreeSet<_> = topology.disks().values().map(|disk| disk.node).collect();
        self.listed_count.max(NODES_MIN) <= nodes.len() && topology.disks().values().all(ClusterDisk::is_responsive)
    }
}

fn code_of(cluster: &Cluster) -> Vec<u8> {
    cluster.topology().standard_table().profile().to_string().into_bytes()
}
