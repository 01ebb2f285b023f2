//! [`Member`]: a disk of the cluster as this node knows it.

use std::path::PathBuf;
use std::sync::Arc;

use disk::Disk;
use placement::NodeId;

use crate::disks::handle::DiskHandle;
use crate::disks::state::{DesiredState, DiskState, ObservedState};

/// A disk of the cluster.
#[derive(Clone)]
pub struct Member {
    /// The node that it belongs to.
    pub node: NodeId,
    /// Its storage directory on that node.
    pub path: PathBuf,
    state: DiskState,
    reason: String,
    disk: Option<DiskHandle>,
}

impl Member {
    /// A disk of this node, `node`, that was just opened.
    pub(crate) fn open(node: NodeId, disk: Arc<Disk>) -> Self {
        let path = disk.path().to_path_buf();
        let disk = Some(DiskHandle::Local(disk));
        Self { node, path, state: DiskState::default(), reason: String::new(), disk }
    }

    /// A disk of this node that is not there.
    pub(crate) fn absent(node: NodeId, path: PathBuf, reason: String) -> Self {
        let state = DiskState::default().seen(ObservedState::Absent);
        Self { node, path, state, reason, disk: None }
    }

    /// A disk of another node; `disk` is how to ask it, if that makes sense.
    pub(crate) fn remote(node: NodeId, path: PathBuf, state: DiskState, disk: Option<DiskHandle>) -> Self {
        Self { node, path, state, reason: String::new(), disk }
    }

    /// How it is.
    pub fn state(&self) -> DiskState {
        self.state
    }

    /// Why this node doubts a disk of its own, or does not use it; empty otherwise.
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// The disk, unless it is out of service.
    pub fn disk(&self) -> Option<&DiskHandle> {
        self.disk.as_ref()
    }

    /// The open disk, when it is one of this node's.
    pub fn local(&self) -> Option<&Arc<Disk>> {
        self.disk.as_ref()?.local()
    }

    /// Whether the disk, and its node, work as far as is known.
    pub fn answers(&self) -> bool {
        self.state.answers()
    }

    /// Notes what operators want of it.
    pub(crate) fn want(&mut self, desired: DesiredState) {
        self.state = self.state.wanted(desired);
    }

    /// Notes what this node sees of it, and why if that is a doubt.
    pub(crate) fn see(&mut self, observed: ObservedState, reason: String) {
        (self.state, self.reason) = (self.state.seen(observed), reason);
    }

    /// Lets go of a disk that is out of service.
    pub(crate) fn take_out(&mut self, reason: String) {
        self.see(ObservedState::Absent, reason);
        self.disk = None;
    }

    /// Whether `other` says the same of the same disk.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.node == other.node
            && self.path == other.path
            && self.state == other.state
            && self.disk.is_some() == other.disk.is_some()
    }
}
