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
use openraft::{BasicNode, Membership, Vote};
use placement::NodeId;

use crate::config::{ClusterConfig, Purpose};
use crate::disks::opening::{close_disks, open_metadata};
use crate::error::{Error, Result};
use crate::links::Links;
use crate::local::Local;
use crate::raft::offline::{append_membership, effective_membership, keep_vote, kept_vote, refuse_unreached};

/// How far the term jumps.
const TERMS: u64 = 1 << 32;

/// What a stopped node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Standing {
    /// The node.
    pub node: NodeId,
    /// Identity of its cluster.
    pub cluster_id: u128,
    /// Term and index of the newest entry of its log: of several nodes, the one with the highest pair has the most.
    pub newest: (u64, u64),
    /// Index of the newest entry that it knows to have been decided.
    pub decided: u64,
    /// Who votes, as far as it knows.
    pub voters: BTreeSet<u64>,
    /// Where all nodes listen for each other.
    pub members: BTreeMap<u64, String>,
}

/// A stopped node, its directories locked and open.
pub struct StoppedNode {
    opened: Opened,
    node: NodeId,
    cluster_id: u128,
    disks: Vec<Arc<Disk>>,
}

impl StoppedNode {
    /// Opens the `directories` of a stopped node. Changes nothing but what any start mends.
    ///
    /// # Errors
    ///
    /// [`Error`] says what the operator can do; running nodes are refused.
    pub fn open(env: &Env, directories: Vec<PathBuf>) -> BoxFuture<'_, Result<Self>> {
        Box::pin(Self::open_all(env, directories))
    }

    async fn open_all(env: &Env, directories: Vec<PathBuf>) -> Result<Self> {
        let mut config = ClusterConfig { purpose: Purpose::Inspect, ..ClusterConfig::new(directories) };
        let highest = config.meta.highest_level;
        let links = Links::new(env, highest, Vec::new(), None);
        let Local { sites, identity, open, .. } = Local::open(env, &mut config, &links).await?;
        let disks: Vec<Arc<Disk>> = open.values().cloned().collect();
        let opened = async {
            let opened = open_metadata(env, &config, &sites, &open).await?;
            let log = opened.log.clone();
            match env.blocking(move || refuse_unreached(&log, highest)).await {
                Ok(()) => Ok(opened),
                Err(error) => {
                    opened.engine.close().await;
                    Err(error)
                }
            }
        };
        match opened.await {
            Ok(opened) => Ok(Self { opened, node: identity.node, cluster_id: identity.cluster_id, disks }),
            Err(error) => {
                close_disks(disks).await;
                Err(error)
            }
        }
    }

    /// What the node knows. Blocks on the disk.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Consensus`] when its log cannot be read.
    pub fn standing(&self) -> Result<Standing> {
        let membership = effective_membership(&self.opened)?;
        let newest = self.opened.log.state().last;
        Ok(Standing {
            node: self.node,
            cluster_id: self.cluster_id,
            newest: newest.map_or((0, 0), |id| (id.term, id.index)),
            decided: self.opened.log.committed().map_or(0, |id| id.index),
            voters: membership.voter_ids().collect(),
            members: membership.nodes().map(|(id, node)| (*id, node.addr.clone())).collect(),
        })
    }

    /// Makes this node the only voter, from its next start on; the others follow it. Durable on return.
    ///
    /// # Errors
    ///
    /// [`Error::NotNeeded`] when it decides alone already, [`Error::NoMember`] when it is no member any more;
    /// as [`StoppedNode::standing`] otherwise, and then nothing has changed.
    pub fn take_over(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(self.vote_alone())
    }

    async fn vote_alone(&self) -> Result<()> {
        let Standing { node, voters, members, newest: (newest_term, _), .. } = self.standing()?;
        if voters == BTreeSet::from([node.0]) {
            return Err(Error::NotNeeded { node });
        }
        if !members.contains_key(&node.0) {
            return Err(Error::NoMember { node });
        }
        let voted = kept_vote(&self.opened)?.map_or(0, |vote| vote.leader_id().term);
        let vote = Vote::new(voted.max(newest_term) + TERMS, node.0);
        let nodes: BTreeMap<u64, BasicNode> =
            members.into_iter().map(|(id, address)| (id, BasicNode::new(address))).collect();
        // An entry of a term that was not voted for would be refused by the next start: so first the vote.
        keep_vote(&self.opened, vote).await?;
        append_membership(&self.opened, vote, Membership::new(vec![BTreeSet::from([node.0])], nodes)).await
    }

    /// Closes everything.
    pub async fn close(self) {
        self.opened.engine.close().await;
        close_disks(self.disks).await;
    }
}
