//! Recovery from a permanent loss of quorum: makes one surviving node the only voter.
//!
//! Recovery works on the directories of a stopped node. That node's log becomes authoritative, including its
//! uncommitted entries. Entries that only the lost nodes had are lost.
//!
//! The node's term increases by [`TERMS`], more than elections can ever add. A lost voter that returns can therefore
//! neither depose the node nor win an election against it. It becomes a follower, or exits if it has committed
//! conflicting entries in the meantime.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use disk::Disk;
use env::Env;
use futures_util::future::BoxFuture;
use meta_engine::Opened;
use openraft::{BasicNode, Membership};
use placement::NodeId;

use crate::config::{ClusterConfig, Purpose};
use crate::disks::opening::close_disks;
use crate::documents;
use crate::error::{Error, Result};
use crate::links::Links;
use crate::membership::nodes::{NODES, Nodes};
use crate::raft::Vote;
use crate::raft::offline::{append_membership, effective_membership, keep_vote, kept_vote, refuse_unreached, replay};
use crate::witness::{Local, Proof, Witnesses};

/// The increase of the Raft term during recovery from a lost quorum. It begins a new generation.
pub(crate) const TERMS: u64 = 1 << 32;

/// The state of a stopped node's Raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogState {
    /// The node.
    pub node: NodeId,
    /// The cluster ID.
    pub cluster_id: u128,
    /// The term and index of the last log entry. The node with the highest pair has the most up-to-date log.
    pub newest: (u64, u64),
    /// The index of the last log entry that the node knows to be committed.
    pub committed: u64,
    /// The voters, according to the stopped node's Raft log.
    pub voters: BTreeSet<u64>,
    /// The address of each member.
    pub members: BTreeMap<u64, String>,
}

/// A stopped node whose directories are locked and open.
pub struct StoppedNode {
    opened: Opened,
    witnesses: Witnesses,
    node: NodeId,
    cluster_id: u128,
    disks: Vec<Arc<Disk>>,
}

impl StoppedNode {
    /// Opens the `directories` of a stopped node for reading. No byte on them changes.
    ///
    /// # Errors
    ///
    /// An [`Error`] that tells the operator what to do. The directories of a running node are refused.
    pub fn open(env: &Env, directories: Vec<PathBuf>) -> BoxFuture<'_, Result<Self>> {
        Box::pin(Self::open_all(env, ClusterConfig { purpose: Purpose::Inspect, ..ClusterConfig::new(directories) }))
    }

    async fn open_all(env: &Env, mut config: ClusterConfig) -> Result<Self> {
        let highest = config.meta.highest_level;
        let links = Links::new(env, jobs::Jobs::new(env), highest, Vec::new(), None);
        let Local { identity, open, opened, witnesses, .. } = Local::open(env, &mut config, &links).await?;
        let (log, disks) = (opened.log.clone(), open.into_values().collect());
        let node = Self { opened, witnesses, node: identity.node, cluster_id: identity.cluster_id, disks };
        match env.blocking(move || refuse_unreached(&log, highest)).await {
            Ok(()) => Ok(node),
            Err(error) => {
                node.close().await;
                Err(error)
            }
        }
    }

    /// Returns what the directories prove about the node's Raft log.
    pub fn proof(&self) -> &Proof {
        self.witnesses.proof()
    }

    /// Returns the state of the node's Raft log. Blocks on the disk.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Consensus`] when its log cannot be read.
    pub fn log_state(&self) -> Result<LogState> {
        let membership = effective_membership(&self.opened)?;
        let newest = self.opened.log.state().last.max(self.opened.engine.applied());
        Ok(LogState {
            node: self.node,
            cluster_id: self.cluster_id,
            newest: newest.map_or((0, 0), |id| (id.term, id.index)),
            committed: self.opened.log.committed().map_or(0, |id| id.index),
            voters: membership.voter_ids().collect(),
            members: membership.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
        })
    }

    /// Makes the stopped node in `directories` the only voter from its next start on. The other nodes become learners.
    /// `accept_metadata` is as in [`ClusterConfig`]. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::NotNeeded`] when it is the only voter and there is no storage node,
    /// [`Error::NoMember`] when it is no longer a member,
    /// [`Error::MetadataUnproven`]; otherwise as [`StoppedNode::open`]. The membership is then unchanged.
    pub fn take_over(
        env: &Env,
        directories: Vec<PathBuf>,
        accept_metadata: Option<String>,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let has_storage_nodes = Self::has_storage_nodes(env, directories.clone()).await?;
            let config =
                ClusterConfig { purpose: Purpose::TakeOver, accept_metadata, ..ClusterConfig::new(directories) };
            let node = Self::open_all(env, config).await?;
            let outcome = node.vote_alone(has_storage_nodes).await;
            node.close().await;
            outcome
        })
    }

    /// Returns whether the node in `directories` lists a storage node, once it has applied its whole log in memory.
    async fn has_storage_nodes(env: &Env, directories: Vec<PathBuf>) -> Result<bool> {
        let node = Self::open(env, directories).await?;
        let opened = node.opened.clone();
        let read = move || documents::read::<Nodes>(replay(&opened).map(|()| opened.engine.view())?.as_ref(), NODES);
        let nodes = env.blocking(read).await;
        node.close().await;
        // A log that cannot be applied must not prevent a take-over.
        Ok(nodes.is_ok_and(|nodes| nodes.storage_ids().next().is_some()))
    }

    async fn vote_alone(&self, has_storage_nodes: bool) -> Result<()> {
        let LogState { node, voters, members, newest: (newest_term, _), .. } = self.log_state()?;
        // Storage nodes accept restored metadata only in a new generation.
        if voters == BTreeSet::from([node.0]) && !has_storage_nodes {
            return Err(Error::NotNeeded { node });
        }
        if !members.contains_key(&node.0) {
            return Err(Error::NoMember { node });
        }
        let voted = kept_vote(&self.opened)?.map_or(0, |vote| vote.leader_id().term);
        let vote = Vote::new(voted.max(newest_term).max(self.witnesses.floor().vote.0) + TERMS, node.0);
        let nodes: BTreeMap<u64, BasicNode> =
            members.into_iter().map(|(id, address)| (id, BasicNode::new(address))).collect();
        let membership =
            Membership::new(vec![BTreeSet::from([node.0])], nodes).map_err(|_| Error::NoMember { node })?;
        // The Raft vote is stored before the membership entry, because the next start would refuse an entry from a term
        // above the stored vote's.
        keep_vote(&self.opened, vote).await?;
        append_membership(&self.opened, vote, membership).await
    }

    /// Closes everything.
    pub async fn close(self) {
        self.opened.engine.close().await;
        self.witnesses.join().await;
        close_disks(self.disks).await;
    }
}
