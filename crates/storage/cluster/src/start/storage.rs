//! The start of a storage node, which has no metadata of its own (decision 0121).

use std::path::PathBuf;
use std::sync::Arc;

use env::Env;
use meta::Consensus;
use placement::NodeId;

use super::Parts;
use crate::cluster::Cluster;
use crate::config::ClusterConfig;
use crate::disks::Site;
use crate::disks::opening::{OpenDisks, close_disks};
use crate::documents;
use crate::error::{Error, Result};
use crate::links::Links;
use crate::membership::bootstrap::Identity;
use crate::membership::nodes::{NODES, Nodes};
use crate::metadata_access::MetadataAccess;
use crate::remote_metadata::{ClusterState, History, HistoryKeeper, RemoteMetadata};

/// Starts the storage node with `identity` on `sites`. Waits for a quorum of the metadata nodes.
///
/// # Errors
///
/// [`Error::HistoryChanged`] if the start must be repeated; otherwise an error that tells the operator what to do.
pub(super) async fn start(
    env: &Env,
    config: ClusterConfig,
    links: &Arc<Links>,
    (sites, mut identity): (Vec<Site>, Identity),
) -> Result<Cluster> {
    identity.refresh(env, links, &sites).await?;
    let node = identity.node;
    let (Some(file), Some(key), Some(own)) = (&identity.file, identity.storage_key(), &config.node) else {
        return Err(Error::NeedsAddress { node });
    };
    let paths: Vec<PathBuf> = sites.iter().filter(|site| site.disk().is_some()).map(|site| site.path.clone()).collect();
    let (read_env, disks) = (env.clone(), paths.clone());
    let history = env.blocking(move || History::read(&read_env, node, &disks)).await?;
    let state = Arc::new(ClusterState::new(env.clock.clone(), node, key, history));
    links.levels.follow(state.clone());
    let members = file.peers.iter().map(|(id, address)| (id.0, address.clone())).collect();
    links.refuse_twin(&file.credentials, &own.address, &members).await?;
    links.open(&file.credentials, &own.address).await?;
    links.expect(file.peers.iter().filter(|(id, _)| *id != node).cloned());

    let remote = Arc::new(RemoteMetadata::new(env.clone(), links.peers.clone(), state, config.propose_deadline));
    let (consensus, disk_config) =
        (Arc::new(MetadataAccess::Remote(remote.clone())), config.disk_config(identity.cluster_id));
    let parts = Parts { env: env.clone(), config, identity, disk_config, links: links.clone(), consensus };
    let (mut open, mut disks) = (OpenDisks::new(), Vec::new());
    let started = async {
        let _quorum_wait = remote.suspend_timeouts();
        let nodes: Nodes = documents::read(remote.read().await?.view.as_ref(), NODES)?;
        let others = nodes.members.into_iter().map(|(id, record)| (NodeId(id), record.address));
        links.expect(others.filter(|(id, _)| *id != node));
        parts.bring_together(sites, &mut open, &mut disks).await
    };
    let mut started = started.await;
    if started.is_err() {
        if remote.state.check().is_err() {
            started = Err(HistoryKeeper::new(env.clone(), remote).ended(|| paths).await);
        }
        close_disks(disks).await;
    }
    started
}
