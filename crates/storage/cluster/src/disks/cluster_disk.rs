//! [`ClusterDisk`]: this node's view of one disk of the cluster.

use std::path::PathBuf;
use std::sync::Arc;

use disk::Disk;
use placement::NodeId;

use crate::disks::handle::DiskHandle;
use crate::disks::history::DiskErrors;
use crate::disks::state::{DesiredState, DiskState, ObservedState};

/// A disk of the cluster.
#[derive(Clone)]
pub struct ClusterDisk {
    /// The node that the disk belongs to.
    pub node: NodeId,
    /// The disk's storage directory on its node.
    pub path: PathBuf,
    state: DiskState,
    reason: String,
    disk: Option<DiskHandle>,
    /// The errors that a local disk had when it was taken out of service.
    last_errors: DiskErrors,
}

impl ClusterDisk {
    /// Creates the topology entry for a local disk that was just opened. `node` is this node.
    pub(crate) fn open(node: NodeId, disk: Arc<Disk>) -> Self {
        let path = disk.path().to_path_buf();
        let disk = Some(DiskHandle::Local(disk));
        Self {
            node,
            path,
            state: DiskState::default(),
            reason: String::new(),
            disk,
            last_errors: DiskErrors::default(),
        }
    }

    /// Creates the topology entry for a local disk that is absent.
    pub(crate) fn absent(node: NodeId, path: PathBuf, reason: String) -> Self {
        let state = DiskState::default().seen(ObservedState::Absent);
        Self { node, path, state, reason, disk: None, last_errors: DiskErrors::default() }
    }

    /// Creates the topology entry for a disk of another node. `disk` is `None` if the disk is out of service.
    pub(crate) fn remote(node: NodeId, path: PathBuf, state: DiskState, disk: Option<DiskHandle>) -> Self {
        Self { node, path, state, reason: String::new(), disk, last_errors: DiskErrors::default() }
    }

    /// Returns the disk's state.
    pub fn state(&self) -> DiskState {
        self.state
    }

    /// Returns the reason why a local disk is suspect or out of service, or an empty string.
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// Returns the disk's handle, unless it is out of service.
    pub fn disk(&self) -> Option<&DiskHandle> {
        self.disk.as_ref()
    }

    /// Returns the open disk if it is local.
    pub fn local(&self) -> Option<&Arc<Disk>> {
        self.disk.as_ref()?.local()
    }

    /// Returns whether the disk and its node are believed to be working.
    pub fn is_responsive(&self) -> bool {
        self.state.is_responsive()
    }

    /// Sets the disk's desired state, which operators have requested.
    pub(crate) fn want(&mut self, desired: DesiredState) {
        self.state = self.state.wanted(desired);
    }

    /// Sets the disk's observed state, and the reason if the disk is suspect or absent.
    pub(crate) fn see(&mut self, observed: ObservedState, reason: String) {
        (self.state, self.reason) = (self.state.seen(observed), reason);
    }

    /// Marks the disk as absent and drops its handle.
    pub(crate) fn take_out(&mut self, reason: String) {
        self.see(ObservedState::Absent, reason);
        self.last_errors = self.errors();
        self.disk = None;
    }

    /// Returns the errors of a local disk since it was last opened.
    pub(crate) fn errors(&self) -> DiskErrors {
        let stats = self.local().map(|disk| disk.stats());
        stats.map_or(self.last_errors, |stats| DiskErrors { io: stats.io_errors, corrupt: stats.corrupt_blocks })
    }

    /// Returns whether `other` has the same node, path, state and availability.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        self.node == other.node
            && self.path == other.path
            && self.state == other.state
            && self.disk.is_some() == other.disk.is_some()
    }
}
