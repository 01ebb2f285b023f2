//! Compares the shards on all disks with the live layouts. The check is independent of the product's shard audit.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::Topology;
use meta::query;
use meta::record::{Segment, WriteId};
use placement::{DiskId, Losses, Slot};

use crate::simulation::door::Node;
use crate::simulation::machine::Machine;
use crate::simulation::references::ALL;

/// The disks that hold each intact shard, by layout, stripe and index.
type Holders = BTreeMap<(WriteId, u32, usize), BTreeSet<DiskId>>;

/// Checks that the disks hold every shard of each live layout in its place, and no other intact shard (I22, I24,
/// I26). Returns the first difference, which background work may still correct.
pub(super) async fn compare(machines: &[Arc<Machine>]) -> Result<(), String> {
    let mut holders = Holders::new();
    for machine in machines {
        let listed = machine.door.visit(list).await.map_err(|missed| format!("{}: {missed:?}", machine.name))??;
        for (shard, disks) in listed {
            holders.entry(shard).or_default().extend(disks);
        }
    }
    let checked = machines[0].door.visit(move |node| check(node, holders)).await;
    checked.map_err(|missed| format!("{}: {missed:?}", machines[0].name))?
}

/// Lists the intact shards on the disks of `node`.
pub(in crate::simulation) async fn list(node: Node) -> Result<Holders, String> {
    let (topology, mut holders) = (node.cluster.topology(), Holders::new());
    for (id, disk) in topology.disks().iter().filter_map(|(id, disk)| Some((*id, disk.local()?))) {
        let shards = disk.inventory(None, ALL).await.map_err(|error| error.to_string())?;
        for shard in shards.into_iter().filter(|shard| !shard.entry.damaged).map(|shard| shard.identity) {
            holders.entry((WriteId(shard.write_id), shard.stripe, shard.index.into())).or_default().insert(id);
        }
    }
    Ok(holders)
}

async fn check(node: Node, holders: Holders) -> Result<(), String> {
    let read = async { query::live_writes(node.cluster.consensus().read().await?.view.as_ref(), None, ALL) };
    let (writes, _) = read.await.map_err(|error| error.to_string())?;
    let live: BTreeSet<WriteId> = writes.iter().map(|write| write.layout.write_id).collect();
    if let Some(((layout, ..), disks)) = holders.iter().find(|((layout, ..), _)| !live.contains(layout)) {
        return Err(format!("{disks:?} keep a shard of {layout:?}, which is not live"));
    }
    let topology = node.cluster.topology();
    let promised = node.store.health_status().tolerance.reads.ok_or("the status is unavailable")?;
    for layout in writes.iter().map(|write| &write.layout) {
        for stripe in 0..layout.stripe_count() {
            let checked = locate(&topology, layout, stripe, &holders)
                .and_then(|disks| check_spread(&topology, layout, &disks, promised));
            checked.map_err(|defect| format!("{defect} (stripe {stripe} of {:?})", layout.write_id))?;
        }
    }
    Ok(())
}

/// Returns the slots of a stripe.
pub(in crate::simulation) fn slots_of<'a>(
    topology: &'a Topology,
    layout: &Segment,
    stripe: u32,
) -> Result<&'a [Slot], String> {
    let written = layout.slots[stripe as usize];
    let table = topology.table_of(written.group.pool()).ok_or("a pool has no table")?;
    let group = table.resolve(layout.stripe_id(stripe), written.group, written.epoch);
    Ok(&table.group(group).ok_or("a group is not in its table")?.slots)
}

/// Returns the disk of each shard of a stripe. It is the disk of the shard's slot, unless the manifest names another.
fn locate(topology: &Topology, layout: &Segment, stripe: u32, holders: &Holders) -> Result<Vec<DiskId>, String> {
    let mut disks = Vec::new();
    for (index, slot) in (0..=u8::MAX).zip(slots_of(topology, layout, stripe)?) {
        let handoff = layout.exceptions.get(&stripe).and_then(|exception| exception.overrides.get(&index).copied());
        let found = holders.get(&(layout.write_id, stripe, index.into()));
        let disk = handoff.or(slot.write_target()).filter(|disk| found.is_some_and(|found| found.iter().eq([disk])));
        disks.push(disk.ok_or_else(|| format!("a shard belongs in the slot {slot:?}, but is on {found:?}"))?);
    }
    Ok(disks)
}

/// Checks that the `disks` of a stripe have the kind of their pool. They must also survive the loss of a node or a rack
/// if the health status has `promised` that, or if the pool requires it.
fn check_spread(topology: &Topology, layout: &Segment, disks: &[DiskId], promised: Losses) -> Result<(), String> {
    let pool = layout.pool().ok_or("a layout has no pool")?;
    let settings = topology.classes().disk_pool(pool).ok_or("a pool is not on disks")?;
    if !disks.iter().all(|disk| topology.accepts(pool, *disk)) {
        return Err(format!("a shard is not on a disk of the kind {:?}", settings.disk_kind));
    }
    let parity = usize::from(layout.parity);
    let nodes = disks.iter().map(|disk| topology.disks().get(disk).map(|disk| disk.node));
    if 0 < promised.nodes && parity < most_equal(nodes) {
        return Err("the loss of a node would make data unreadable".to_owned());
    }
    let racks = disks.iter().map(|disk| topology.rack(*disk));
    if (0 < promised.racks || settings.survives_rack) && parity < most_equal(racks) {
        return Err(format!("the loss of a rack would make data unreadable: {promised:?}, {settings:?}"));
    }
    Ok(())
}

/// Returns how often the most frequent of `values` occurs.
fn most_equal<T: Ord>(values: impl Iterator<Item = T>) -> usize {
    let mut counts = BTreeMap::new();
    values.for_each(|value| *counts.entry(value).or_insert(0) += 1);
    counts.into_values().max().unwrap_or(0)
}
