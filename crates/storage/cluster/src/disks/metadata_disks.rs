//! [`LocalMetadata`]: the disks on which this node's metadata depends, and whether they let it write.

use std::collections::BTreeSet;
use std::sync::Arc;

use env::Files;
use placement::DiskId;

use super::meta_directory;
use crate::cluster::Cluster;
use crate::metadata_access::MetadataAccess;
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

/// The standing of a node's own copy of the metadata.
pub struct LocalMetadata<'a>(&'a Cluster);

impl<'a> LocalMetadata<'a> {
    /// Returns the standing of the node `cluster`.
    pub fn of(cluster: &'a Cluster) -> Self {
        Self(cluster)
    }

    /// Returns the disks on which the metadata depends. Performs no I/O.
    pub fn disks(&self) -> MetadataDisks {
        metadata_disks(&self.0.consensus, &self.0.topology())
    }

    /// Returns what the disks that were found at the start prove about the metadata.
    ///
    /// # Panics
    ///
    /// Panics on a storage node.
    pub fn proof(&self) -> &'a Proof {
        self.0.consensus.witnesses().expect("a storage node cannot be inspected").proof()
    }

    /// Returns whether the node serves only reads because it lacks half of its disks, or is being inspected.
    pub fn is_read_only(&self) -> bool {
        self.0.consensus.witnesses().is_some_and(Witnesses::is_read_only)
    }

    /// Returns the file system through which all access to the node's disks must go. It keeps changes in memory if the
    /// node has started without the right to write.
    pub fn files(&self) -> Arc<dyn Files> {
        self.0.env.files.clone()
    }
}

/// Returns the metadata disks of this node. Performs no I/O.
pub(crate) fn metadata_disks(access: &MetadataAccess, topology: &Topology) -> MetadataDisks {
    let Some(witnesses) = access.witnesses() else { return MetadataDisks::default() };
    let mut working = access.mirrors();
    working.retain(|mirror| mirror.in_service && mirror.complete);
    let mut mirrors = witnesses.mirrors();
    mirrors.retain(|id| {
        let directory = topology.disks().get(id).and_then(|disk| Some(meta_directory(disk.local()?.path())));
        working.iter().any(|mirror| Some(&mirror.directory) == directory.as_ref())
    });
    MetadataDisks { witnesses: witnesses.all(), mirrors, read_only: witnesses.read_only() }
}
