//! Starts the audit log and the trace exporter.

use std::path::PathBuf;
use std::sync::Arc;

use cluster::Cluster;
use env::Env;
use https::{Client, Reach};
use jobs::Group;
use s3::Observer;
use telemetry::{Audit, Directories, Origin, Traces};

use crate::config::ObserversConfig;

/// Starts the audit log and the trace exporter in `group`, if configured. They flush their remaining records when it is
/// stopped. The CAs in `authorities` (PEM) are trusted in addition to the system's.
pub(crate) async fn start(
    env: &Env,
    group: &Group,
    config: &ObserversConfig,
    cluster: &Arc<Cluster>,
    directories: &[PathBuf],
    authorities: &[u8],
) -> anyhow::Result<Vec<Arc<dyn Observer>>> {
    let mut observers: Vec<Arc<dyn Observer>> = Vec::new();
    if config.audit.is_none() && config.traces.is_none() {
        return Ok(observers);
    }
    let roots = crate::authorities::roots(env, authorities).await?;
    let client = Client::new(env, Reach::Everywhere, &roots);
    let origin = Origin { cluster: cluster.id(), node: cluster.node().0 };
    if let Some(config) = config.audit.clone() {
        let cluster = cluster.clone();
        let staying: Directories = Box::new(move || staying_directories(&cluster));
        let audit = Arc::new(Audit::open(env, client.clone(), origin, config, (directories.to_vec(), staying)).await);
        observers.push(audit.clone());
        group.draining_service("audit-log", |job, stop| audit.run(job, stop));
    }
    if let Some(config) = config.traces.clone() {
        let traces = Arc::new(Traces::new(env, client, origin, config));
        observers.push(traces.clone());
        group.draining_service("traces", |job, stop| traces.run(job, stop));
    }
    Ok(observers)
}

/// Returns the directories of this node's open disks. Draining disks are omitted unless there is no other.
fn staying_directories(cluster: &Cluster) -> Vec<PathBuf> {
    let topology = cluster.topology();
    let open = || topology.disks().values().filter(|disk| disk.local().is_some());
    let has_staying = open().any(|disk| !disk.state().is_draining());
    open().filter(|disk| !has_staying || !disk.state().is_draining()).map(|disk| disk.path.clone()).collect()
}
