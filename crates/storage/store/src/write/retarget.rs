//! Updates a manifest after the placement table has changed while its shards were being written.
//!
//! The metadata rejects a commit whose shards were written to a disk that has lost its slot, because the rebuild of
//! that slot could miss them. The shards are still durable where they are. A manifest that records their location, at
//! the group's new epoch, can be committed. The slot's new disk then fetches them from that location.

use std::collections::{BTreeMap, BTreeSet};

use cluster::Topology;
use meta::record::{Hlc, Segment, StripeException, StripeSlot};
use placement::{DiskId, Epoch, GroupId, StripeId};

/// For each placement group and epoch, the disks that its slots had when stripes were written to it.
pub(crate) type WrittenTargets = BTreeMap<(GroupId, Epoch), Vec<Option<DiskId>>>;

/// Updates every stripe of `segment` to its group's current epoch, and records where its shards are actually stored. A
/// shard on an unreachable disk is marked as missing.
pub(crate) fn retarget(segment: &mut Segment, targets: &WrittenTargets, topology: &Topology) {
    let Some(table) = segment.pool().and_then(|pool| topology.table_of(pool)) else { return };
    let write_id = segment.write_id.0;
    for (slot, number) in segment.slots.iter_mut().zip(0..) {
        let now = table.resolve(StripeId { write_id, number }, slot.group, slot.epoch);
        let (Some(row), Some(written)) = (table.group(now), targets.get(&(slot.group, slot.epoch))) else { continue };
        if row.epoch <= slot.epoch {
            continue;
        }
        let before = segment.exceptions.remove(&number).unwrap_or_default();
        let after = exception(&before, written, row, topology);
        if !(after.missing.is_empty() && after.overrides.is_empty()) {
            segment.exceptions.insert(number, after);
        }
        *slot = StripeSlot { group: now, epoch: row.epoch };
    }
}

fn exception(
    before: &StripeException,
    written: &[Option<DiskId>],
    row: &placement::Group,
    topology: &Topology,
) -> StripeException {
    let mut missing = BTreeSet::new();
    let mut overrides = BTreeMap::new();
    for ((slot, written), index) in row.slots.iter().zip(written).zip(0..) {
        let stored_at = before.overrides.get(&index).copied().or(*written);
        match stored_at.filter(|disk| !before.missing.contains(&index) && topology.disk(*disk).is_some()) {
            None => drop(missing.insert(index)),
            Some(disk) if slot.write_target() == Some(disk) => {}
            Some(disk) => drop(overrides.insert(index, disk)),
        }
    }
    StripeException { missing, since: Hlc::ZERO, overrides }
}
