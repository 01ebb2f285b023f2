//! [`Settling`]: checks that a slot has its shards as soon as it is stable on another disk (I16). Later, audits would
//! hide their absence.

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::Topology;
use meta::query;
use meta::record::Segment;
use placement::Slot;

use super::LOOK_PERIOD;
use super::client::sleep;
use super::door::Node;
use super::machine::Machine;
use super::references::ALL;
use crate::oracle::Violation;

/// The placement before a loss, and some layouts that stay live.
pub(super) struct Settling {
    before: Arc<Topology>,
    layouts: Vec<Segment>,
}

impl Settling {
    /// Notes the layouts of `size` bytes that `machine` knows, if all their shards are in their slots.
    pub(super) fn begin(machine: &Machine, size: u64) -> Result<Arc<Self>, Violation> {
        let node = machine.node().ok_or_else(|| Violation(format!("{} has stopped", machine.name)))?;
        let writes = query::live_writes(node.cluster.consensus().newest().view.as_ref(), None, ALL);
        let layouts = writes.map_err(|error| Violation(error.to_string()))?.0.into_iter().map(|write| write.layout);
        let layouts = layouts.filter(|layout| layout.size == size && layout.exceptions.is_empty()).collect();
        Ok(Arc::new(Self { before: node.cluster.topology(), layouts }))
    }

    /// Checks `machines` until all slots are stable on them.
    pub(super) async fn watch(self: Arc<Self>, machines: Vec<Arc<Machine>>) -> turmoil::Result {
        loop {
            let (mut stable, mut all) = (0, usize::MAX);
            for node in machines.iter().filter_map(|machine| machine.node()) {
                let topology = node.cluster.topology();
                let own = Vec::from_iter(topology.disks().iter().filter(|(_, disk)| disk.local().is_some()));
                stable += topology.slots().filter(|slot| own.iter().any(|(id, _)| *slot == Slot::Stable(**id))).count();
                all = topology.slots().count();
                self.check(&node).await?;
            }
            if all <= stable {
                return Ok(());
            }
            sleep(LOOK_PERIOD).await;
        }
    }

    async fn check(&self, node: &Node) -> Result<(), String> {
        let now = node.cluster.topology();
        for (id, disk) in now.disks().iter().filter_map(|(id, disk)| Some((*id, disk.local()?))) {
            let shards = disk.inventory(None, ALL).await.map_err(|error| error.to_string())?;
            let held = BTreeSet::from_iter(shards.iter().map(|it| (it.identity.write_id, it.identity.index)));
            for layout in &self.layouts {
                let slots = slots_of(&now, layout).iter().zip(slots_of(&self.before, layout));
                for (index, (slot, earlier)) in (0..=u8::MAX).zip(slots) {
                    if *slot == Slot::Stable(id) && slot != earlier && !held.contains(&(layout.write_id.0, index)) {
                        return Err(format!("a slot was settled without shard {index} of {:?}", layout.write_id));
                    }
                }
            }
        }
        Ok(())
    }
}

/// Returns the slots of the first stripe of `layout`.
fn slots_of<'a>(topology: &'a Topology, layout: &Segment) -> &'a [Slot] {
    let written = layout.slots[0];
    let table = topology.table_of(written.group.pool());
    let group = table.and_then(|table| table.group(table.resolve(layout.stripe_id(0), written.group, written.epoch)));
    group.map_or(&[], |group| &group.slots)
}
