//! Renews this node's certificate: at every start, long before it expires, and at each step of a rotation of the
//! certificate authority. The nodes drive a rotation together, without a coordinator (decision 0005).

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use jobs::JobHandle;
use meta::{Consensus, Reading, View, level};
use placement::{DiskId, NodeId};
use tokio::sync::watch;

use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::{Entry, Roster, roster_name};
use crate::documents;
use crate::error::Result;
use crate::links::Links;
use crate::membership::bootstrap::{ensure_node_file, keep_node_file};
use crate::membership::join::authority;
use crate::membership::nodes::{NODES, Nodes};
use crate::metadata_access::MetadataAccess;
use crate::metadata_copies::copied_up_to;
use crate::security::{
    AUTHORITY, Authorities, CA_ROTATION, LIFETIME, NodeCredentials, NodeFile, NodeKey, PublicKey, Stage, Step,
};
use crate::topology::Publisher;

/// Backoff after a failed certificate renewal.
const RETRY_BACKOFF: Duration = Duration::from_secs(3600);

/// Backoff after a failure to follow a rotation.
const ROTATION_BACKOFF: Duration = Duration::from_secs(1);

/// The interval between two checks whether the calls on earlier connections have ended.
const DRAIN_INTERVAL: Duration = Duration::from_millis(100);

/// Issues the certificates of this node.
pub(crate) struct Issuer {
    pub(crate) env: Env,
    pub(crate) cluster_id: u128,
    pub(crate) node: NodeId,
    pub(crate) address: String,
    pub(crate) consensus: Arc<MetadataAccess>,
    pub(crate) links: Arc<Links>,
    pub(crate) lineage_id: u128,
    /// See [`NodeFile::storage_key`].
    pub(crate) storage_key: Option<PublicKey>,
}

/// The job that keeps the credentials of a cluster node current.
pub(crate) struct Renewal {
    issuer: Issuer,
    /// The stage that `file` was issued for.
    stage: Stage,
    /// A log index from which the metadata has `stage`.
    stage_index: u64,
    /// The credentials in use.
    file: NodeFile,
    /// The directories that are known to have a node file of `stage`.
    stored: BTreeSet<PathBuf>,
}

impl Issuer {
    /// Issues the credentials for `stage`, and starts to use them. The first certificate also opens the listener.
    async fn issue(&self, stage: &Stage, before: Option<&NodeCredentials>) -> Result<NodeFile> {
        let credentials = match before {
            Some(before) => stage.renew(&self.env, before)?,
            None => stage.issue(&self.env, self.cluster_id, self.node, NodeKey::generate(&self.env))?,
        };
        let nodes: Nodes = documents::read(self.consensus.newest().view.as_ref(), NODES)?;
        let others = nodes.members.iter().filter(|(other, _)| **other != self.node.0 || self.storage_key.is_some());
        let peers = others.map(|(other, node)| (NodeId(*other), node.address.clone())).collect();
        match self.links.server() {
            Some(_) => self.links.renew(&credentials)?,
            None => {
                let server = self.links.open(&credentials, &self.address).await?;
                self.consensus.raft().serve(&server);
            }
        }
        Ok(NodeFile { credentials, lineage_id: self.lineage_id, peers, storage_key: self.storage_key })
    }
}

impl Renewal {
    /// Replaces the credentials `before` of a starting node, and stores the new ones in `directories`.
    ///
    /// # Errors
    ///
    /// The metadata's errors; [`crate::Error::Certificate`], [`crate::Error::Listen`], [`crate::Error::Io`].
    pub(crate) async fn start(
        issuer: Issuer,
        before: Option<&NodeCredentials>,
        directories: Vec<PathBuf>,
    ) -> Result<Self> {
        let consensus: Arc<dyn Consensus> = issuer.consensus.clone();
        let stage = authority(&issuer.env, issuer.cluster_id, &consensus).await?;
        let file = issuer.issue(&stage, before).await?;
        keep_node_file(&issuer.env, directories, file.clone()).await?;
        Ok(Self { issuer, stage, stage_index: consensus.newest().index, file, stored: BTreeSet::new() })
    }

    /// Follows rotations, and renews the certificate after each third of its lifetime, until `stopping` is set.
    pub(crate) async fn run(mut self, job: JobHandle, disks: Arc<Publisher>, mut stopping: watch::Receiver<bool>) {
        let (clock, rotation) = (self.issuer.env.clock.clone(), job.part());
        let (mut documents, mut topologies) = (self.issuer.consensus.documents(), disks.subscribe());
        let mut due = clock.sleep(LIFETIME / 3);
        loop {
            documents.borrow_and_update();
            topologies.borrow_and_update();
            let retry = rotation.report(self.follow(&disks).await).unwrap_or(Some(ROTATION_BACKOFF));
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                () = &mut due => {}
                Ok(()) = documents.changed() => continue,
                Ok(()) = topologies.changed() => continue,
                () = async { clock.sleep(retry.unwrap_or_default()).await }, if retry.is_some() => continue,
            }
            let renewed = job.report(self.renew(&disks).await);
            due = clock.sleep(if renewed.is_some() { LIFETIME / 3 } else { RETRY_BACKOFF });
        }
    }

    async fn renew(&mut self, disks: &Publisher) -> Result<()> {
        self.file = self.issuer.issue(&self.stage, Some(&self.file.credentials)).await?;
        let _writing = self.issuer.links.node_file_turn.lock().await;
        keep_node_file(&self.issuer.env, in_service(disks), self.file.clone()).await?;
        tracing::info!("this node's certificate was renewed");
        Ok(())
    }

    /// Adopts and confirms the current step of a rotation. Returns a delay if the next attempt must not wait for a
    /// change of the documents or the disks.
    async fn follow(&mut self, disks: &Publisher) -> Result<Option<Duration>> {
        let local: Authorities = documents::read(self.issuer.consensus.newest().view.as_ref(), AUTHORITY)?;
        if local.stage == self.stage && self.stage.step() == Step::Idle && !self.stage.is_behind(&self.file.credentials)
        {
            return self.store(disks).await.map(|()| None);
        }
        let consensus: Arc<dyn Consensus> = self.issuer.consensus.clone();
        let Reading { index, view } = consensus.read().await?;
        let (version, before) = documents::read_versioned::<Authorities>(view.as_ref(), AUTHORITY)?;
        let mut after = before.clone();
        if before.stage.is_behind(&self.file.credentials) {
            level::require(view.as_ref(), CA_ROTATION)?;
            tracing::warn!("the metadata has an outdated certificate authority: starting a rotation");
            after.overtake(&self.file.credentials);
            return documents::replace(&consensus, AUTHORITY, version, &after).await.map(|_| None);
        }
        if before.stage != self.stage {
            self.file = self.issuer.issue(&before.stage, Some(&self.file.credentials)).await?;
            (self.stage, self.stage_index) = (before.stage.clone(), index);
            self.stored.clear();
            tracing::info!(step = self.stage.step().name(), "rotation of the certificate authority reached a step");
        }
        self.store(disks).await?;
        let Issuer { env, cluster_id, node, links, .. } = &self.issuer;
        if links.peers.has_earlier_calls() {
            return Ok(Some(DRAIN_INTERVAL));
        }
        if !self.are_disks_ready(view.as_ref(), disks)? {
            return Ok(Some(ROTATION_BACKOFF));
        }
        // A node that is recovered from a copy must be at most one step behind the storage nodes (I37).
        let is_copied = self.stage_index <= copied_up_to(&consensus, self.stage_index).await?;
        if !is_copied && self.stage.step() != Step::Idle {
            return Ok(Some(ROTATION_BACKOFF));
        }
        after.confirm(*node, links.secret().map(|secret| secret.admission(*cluster_id)));
        after.advance(env, *cluster_id, &documents::read(view.as_ref(), NODES)?)?;
        if after != before {
            // After a conflict, the other node's change causes the next attempt.
            documents::replace(&consensus, AUTHORITY, version, &after).await?;
        }
        Ok(None)
    }

    /// Ensures that the node can start from any disk in service.
    async fn store(&mut self, disks: &Publisher) -> Result<()> {
        if !self.file.credentials.trust.has_rotated() {
            return Ok(());
        }
        let _writing = self.issuer.links.node_file_turn.lock().await;
        let mut paths = in_service(disks);
        self.stored.retain(|path| paths.contains(path));
        paths.retain(|path| !self.stored.contains(path));
        let mut outcome = Ok(());
        for path in paths {
            let ensured = ensure_node_file(&self.issuer.env, path.clone(), self.file.clone()).await;
            self.stored.extend(ensured.is_ok().then_some(path));
            outcome = outcome.and(ensured);
        }
        outcome
    }

    /// Returns whether no removed disk is open, and every disk that a start may rely on has the node file.
    fn are_disks_ready(&self, view: &dyn View, disks: &Publisher) -> Result<bool> {
        let roster: Roster = documents::read(view, &roster_name(self.issuer.node))?;
        let topology = disks.current();
        let is_ready = |(id, entry): (&DiskId, &Entry)| match topology.disks().get(id).and_then(ClusterDisk::local) {
            Some(disk) => !entry.state.is_removed() && self.stored.contains(disk.path()),
            None => !self.issuer.consensus.is_witness(*id),
        };
        Ok(!self.stored.is_empty() && roster.disks.iter().all(is_ready))
    }
}

fn in_service(disks: &Publisher) -> Vec<PathBuf> {
    disks.current().local_disks().map(|disk| disk.path().to_path_buf()).collect()
}
