//! Renews this node's certificate at every start, and periodically long before it expires.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use jobs::JobHandle;
use meta::Consensus;
use placement::NodeId;
use tokio::sync::watch;

use crate::disks::{Roster, roster_name};
use crate::documents;
use crate::error::Result;
use crate::links::Links;
use crate::membership::bootstrap::keep_node_file;
use crate::membership::join::authority;
use crate::membership::nodes::{NODES, Nodes};
use crate::raft::RaftConsensus;
use crate::security::{LIFETIME, NodeCredentials, NodeFile, NodeKey};

/// Backoff after a failed certificate renewal.
const RETRY_BACKOFF: Duration = Duration::from_secs(3600);

/// Renews the certificate of a cluster node.
pub(crate) struct Renewal {
    pub(crate) env: Env,
    pub(crate) cluster_id: u128,
    pub(crate) node: NodeId,
    pub(crate) key: NodeKey,
    pub(crate) address: String,
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) links: Arc<Links>,
    /// The node's storage directories, each of which stores the certificate.
    pub(crate) directories: Vec<PathBuf>,
}

impl Renewal {
    /// Issues a new certificate, starts to use it, and stores it. The first certificate also opens the listener.
    ///
    /// # Errors
    ///
    /// The metadata's errors; [`crate::Error::Certificate`], [`crate::Error::Listen`], [`crate::Error::Io`].
    pub(crate) async fn renew(&self) -> Result<()> {
        let consensus: Arc<dyn Consensus> = self.consensus.clone();
        let authority = authority(&self.env, self.cluster_id, &consensus).await?;
        let credentials = NodeCredentials {
            cluster_id: self.cluster_id,
            node: self.node,
            key: self.key.clone(),
            certificate: authority.sign(&self.env, self.cluster_id, self.node, &self.key.public_key()?)?,
            authority: authority.certificate().to_vec(),
        };
        let nodes: Nodes = documents::read(self.consensus.engine().view().as_ref(), NODES)?;
        let others = nodes.members.iter().filter(|(other, _)| **other != self.node.0);
        let peers = others.map(|(other, node)| (NodeId(*other), node.address.clone())).collect();
        let file = NodeFile { credentials, lineage_id: self.consensus.engine().lineage_id(), peers };
        match self.links.server() {
            Some(_) => self.links.renew(&file.credentials)?,
            None => {
                let server = self.links.open(&file.credentials, &self.address).await?;
                self.consensus.serve(&server);
            }
        }
        let roster: Roster = documents::read(self.consensus.engine().view().as_ref(), &roster_name(self.node))?;
        let is_kept = |path: &&PathBuf| roster.at(path).is_none_or(|(_, entry)| !entry.state.is_removed());
        keep_node_file(&self.env, self.directories.iter().filter(is_kept).cloned().collect(), file).await
    }

    /// Renews the certificate after each third of its lifetime, until `stopping` is set.
    pub(crate) async fn run(self, job: JobHandle, mut stopping: watch::Receiver<bool>) {
        let mut delay = LIFETIME / 3;
        loop {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                () = self.env.clock.sleep(delay) => {}
            }
            let renewed = self.renew().await;
            job.record(&renewed);
            delay = match renewed {
                Ok(()) => {
                    tracing::info!("this node's certificate was renewed");
                    LIFETIME / 3
                }
                Err(error) => {
                    tracing::error!(%error, "cannot renew this node's certificate: retrying in an hour");
                    RETRY_BACKOFF
                }
            };
        }
    }
}
