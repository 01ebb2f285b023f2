//! [`MetadataDisks`]: the disks on which this node's metadata depends.

use std::collections::BTreeSet;

use meta_engine::MetaEngine;
use placement::DiskId;

use super::meta_directory;
use crate::cluster::Cluster;
use crate::topology::Topology;
use crate::witness::{Proof, Witnesses};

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

impl Cluster {
    /// Returns the disks on which this node's metadata depends. Performs no I/O.
    pub fn metadata_disks(&self) -> MetadataDisks {
        metadata_disks(self.engine(), &self.topology(), &self.witnesses)
    }

    /// Returns what the disks that were found at the start prove about the metadata.
    pub fn proof(&self) -> &Proof {
        self.witnesses.proof()
    }

    /// Returns whether the node serves only reads because it lacks half of its disks, or is being inspected.
    pub fn is_read_only(&self) -> bool {
        self.witnesses.is_read_only()
    }
}

/// Returns the metadata disks of the node that runs `engine`. Performs no I/O.
pub(crate) fn metadata_disks(engine: &MetaEngine, topology: &Topology, witnesses: &Witnesses) -> MetadataDisks {
    let mut working = engine.mirrors();
    working.retain(|mirror| mirror.in_service && mirror.complete);
    let mut mirrors = witnesses.mirrors();
    mirrors.retain(|id| {
        let directory = topology.disks().get(id).and_then(|disk| Some(meta_directory(disk.local()?.path())));
        working.iter().any(|mirror| Some(&mirror.directory) == directory.as_ref())
    });
    MetadataDisks { witnesses: witnesses.all(), mirrors, read_only: witnesses.read_only() }
}
