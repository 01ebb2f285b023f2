//! Decides when bundling begins. A small store on one node keeps its small objects in the metadata.

use std::collections::BTreeMap;

use cluster::{MetadataReport, Topology};
use meta::command::BeginBundling;
use meta::{Command, level};
use placement::{NodeId, Slot};

use super::Packer;
use crate::error::{Error, Result};

/// Metadata that takes a quarter of its possible space begins bundling only from this size on, in bytes. A disk that is
/// full of other data is no reason to bundle.
const CROWDING_SIZE_MIN: u64 = 16 << 20;

/// The protection that bundles get in the class STANDARD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Protection {
    /// The erasure code has no parity or saves no space, or the disks are too few for it.
    Unsuitable,
    Disks,
    /// No node has more shards of a stripe than the parity count.
    Node,
}

impl Packer {
    /// Begins bundling if the store has grown enough.
    pub(super) async fn begin_if_due(&self) -> Result<()> {
        let (cluster, size_min) = (self.store().cluster(), self.store().config().bundles.metadata_size_min);
        if self.store().require_level(level::BUNDLES).is_err() {
            return Ok(());
        }
        let is_due = match protection(&cluster.topology()) {
            Protection::Unsuitable => false,
            Protection::Disks => cluster.mirrors().reports().values().any(|report| is_large(report, size_min)),
            Protection::Node => true,
        };
        if is_due { self.begin().await } else { Ok(()) }
    }

    /// Returns whether the class STANDARD and its disks are suitable for bundles.
    pub fn can_bundle(&self) -> bool {
        protection(&self.store().cluster().topology()) != Protection::Unsuitable
    }

    /// Makes all further small bodies members of bundles, whatever the size of the store. This cannot be undone.
    ///
    /// # Errors
    ///
    /// `ClassRefused` when the class STANDARD is unsuitable for bundles. `UpgradeUnfinished`, `Unavailable`.
    pub async fn begin(&self) -> Result<()> {
        self.store().require_level(level::BUNDLES)?;
        if self.store().metadata().query(|view| meta::query::bundling(view)).await?.is_some() {
            return Ok(());
        }
        if !self.can_bundle() {
            let reason = "bundles need a class STANDARD with at least 2 data shards and 1 parity shard, and a disk for \
                          each shard; see `stonecrop admin class list`";
            return Err(Error::ClassRefused { reason: reason.to_owned() });
        }
        let last_position = self.store().config().bundles.last_position;
        self.store().metadata().propose(Command::BeginBundling(BeginBundling { last_position })).await?;
        tracing::info!("new small objects are packed into erasure-coded bundles");
        Ok(())
    }
}

fn protection(topology: &Topology) -> Protection {
    let Some(table) = topology.table_of(topology.classes().standard_pool()) else { return Protection::Unsuitable };
    let profile = table.profile();
    if profile.data() < 2 || profile.parity() == 0 {
        return Protection::Unsuitable;
    }
    let node_of = |slot: Slot| Some(topology.disks().get(&slot.write_target()?)?.node);
    let Some(nodes) = table.slots().map(node_of).collect::<Option<Vec<NodeId>>>() else {
        return Protection::Unsuitable;
    };
    let survives = nodes.chunks(profile.shards()).all(|group| most_on_one_node(group) <= usize::from(profile.parity()));
    if survives { Protection::Node } else { Protection::Disks }
}

fn most_on_one_node(nodes: &[NodeId]) -> usize {
    let mut counts: BTreeMap<NodeId, usize> = BTreeMap::new();
    nodes.iter().for_each(|node| *counts.entry(*node).or_default() += 1);
    counts.into_values().max().unwrap_or(0)
}

/// Returns whether a node's metadata has at least `size_min` bytes, or takes a quarter of the space that it can have.
fn is_large(report: &MetadataReport, size_min: u64) -> bool {
    let size = report.stored_bytes;
    size_min <= size || (CROWDING_SIZE_MIN <= size && report.spare_bytes.is_some_and(|spare| spare / 3 < size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_is_large_by_its_size_or_by_its_share_of_the_disk() {
        let is_large = |size: u64, spare: u64| {
            let (stored_bytes, spare_bytes) = (size << 20, Some(spare << 20));
            is_large(
                &MetadataReport { is_stalled: false, stored_bytes, spare_bytes, mirror_count: 3, is_seek_bound: false },
                4 << 30,
            )
        };
        assert!(is_large(4096, 1 << 30) && !is_large(4095, 1 << 30));
        assert!(is_large(100, 299) && !is_large(100, 300));
        assert!(!is_large(15, 0));
    }
}
