//! [`MetadataAccess`]: the way in which a node reads and changes the metadata, which depends on its role.

use std::sync::Arc;

use meta::{Command, Consensus, ConsensusFuture, Outcome, Reading};
use meta_engine::{MirrorHealth, Opened};
use placement::DiskId;
use tokio::sync::watch;

use crate::raft::{QuorumWait, RaftConsensus};
use crate::remote_metadata::RemoteMetadata;
use crate::witness::Witnesses;

/// The parts that only a node with a copy of the metadata has.
pub(crate) struct LocalCopy {
    pub(crate) raft: Arc<RaftConsensus>,
    pub(crate) witnesses: Witnesses,
    pub(crate) opened: Opened,
}

/// The metadata, as one node reaches it.
pub(crate) enum MetadataAccess {
    /// The node is a member of the Raft group.
    Local(Box<LocalCopy>),
    /// The node is a storage node.
    Remote(Arc<RemoteMetadata>),
}

impl MetadataAccess {
    /// Returns this node's copy of the metadata, unless it is a storage node.
    pub(crate) fn local(&self) -> Option<&LocalCopy> {
        if let Self::Local(local) = self { Some(local) } else { None }
    }

    /// Returns the client of a storage node.
    pub(crate) fn remote(&self) -> Option<&Arc<RemoteMetadata>> {
        if let Self::Remote(remote) = self { Some(remote) } else { None }
    }

    /// Returns the consensus, for code that serves clients and operators or maintains mirrors.
    ///
    /// # Panics
    ///
    /// Panics on a storage node, which runs no such code.
    pub(crate) fn raft(&self) -> &Arc<RaftConsensus> {
        &self.local().expect("a storage node serves no requests and has no mirrors").raft
    }

    /// Returns the witnesses of this node's copy.
    pub(crate) fn witnesses(&self) -> Option<&Witnesses> {
        self.local().map(|local| &local.witnesses)
    }

    /// Returns whether a start of this node may rely on `disk` for its metadata.
    pub(crate) fn is_witness(&self, disk: DiskId) -> bool {
        self.witnesses().is_some_and(|witnesses| witnesses.is_witness(disk))
    }

    /// Returns the mirrors of this node.
    pub(crate) fn mirrors(&self) -> Vec<MirrorHealth> {
        self.local().map(|local| local.raft.engine().mirrors()).unwrap_or_default()
    }

    /// Returns the number with which the disks that were present at this start are marked, at the least.
    pub(crate) fn start_number(&self) -> u64 {
        match self {
            Self::Local(local) => local.witnesses.start(),
            Self::Remote(remote) => remote.state.history().counter,
        }
    }

    /// Subscribes to changes of the documents and the placement.
    pub(crate) fn documents(&self) -> watch::Receiver<u64> {
        match self {
            Self::Local(local) => local.raft.documents(),
            Self::Remote(remote) => remote.state.changes(),
        }
    }

    /// Returns whether this node expects that commands can be committed.
    pub(crate) fn can_commit(&self) -> bool {
        match self {
            Self::Local(local) => local.raft.can_commit(),
            Self::Remote(remote) => remote.state.is_recent(),
        }
    }

    /// Returns whether this node believes that it is the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.local().is_some_and(|local| local.raft.is_leader())
    }

    /// Makes reads and proposals wait for a quorum until the returned guard is dropped.
    pub(crate) fn suspend_timeouts(&self) -> QuorumWait {
        match self {
            Self::Local(local) => local.raft.suspend_timeouts(),
            Self::Remote(remote) => remote.suspend_timeouts(),
        }
    }

    fn consensus(&self) -> &dyn Consensus {
        match self {
            Self::Local(local) => local.raft.as_ref(),
            Self::Remote(remote) => remote.as_ref(),
        }
    }
}

impl Consensus for MetadataAccess {
    fn propose(&self, command: Command) -> ConsensusFuture<'_, Outcome> {
        self.consensus().propose(command)
    }

    fn read(&self) -> ConsensusFuture<'_, Reading> {
        self.consensus().read()
    }

    fn newest(&self) -> Reading {
        self.consensus().newest()
    }
}
