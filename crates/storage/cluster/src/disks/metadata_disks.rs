//! [`MetadataDisks`]: the disks on which this node's metadata depends.

use std::collections::BTreeSet;

use meta_engine::MetaEngine;
use placement::DiskId;

use super::meta_directory;
use crate::cluster::Cluster;
use crate::topology::Topology;

/// The disks on which this node's metadata depends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataDisks {
    /// The witnesses of the node's epoch, including any that have failed since.
    pub witnesses: BTreeSet<DiskId>,
    /// The working disks with a complete mirror that has every acknowledged record.
    pub mirrors: BTreeSet<DiskId>,
    /// Why the node refuses all changes, with the remedy. `None` if it accepts them.
    pub read_only: Option<String>,
}

/// Returns the metadata disks of the node that runs `engine`. Performs no I/O.
pub(crate) fn metadata_disks(engine: &MetaEngine, topology: &Topology) -> MetadataDisks {
    let open = || topology.disks().iter().filter_map(|(id, disk)| Some((*id, meta_directory(disk.local()?.path()))));
    let mirrors = engine.mirrors();
    let has_mirror =
        |directory: &_| mirrors.iter().any(|it| it.in_service && it.complete && it.directory == *directory);
    MetadataDisks {
        witnesses: open().map(|(id, _)| id).collect(),
        mirrors: open().filter(|(_, directory)| has_mirror(directory)).map(|(id, _)| id).collect(),
        read_only: None,
    }
}

impl Cluster {
    /// Returns the disks on which this node's metadata depends. Performs no I/O.
    pub fn metadata_disks(&self) -> MetadataDisks {
        metadata_disks(self.engine(), &self.topology())
    }
}
