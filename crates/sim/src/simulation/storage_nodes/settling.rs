//! [`Settling`]: checks that a slot has its shards as soon as it is stable on another disk (I16). Later, audits would
//! hide their absence.

use std::sync::Arc;

use cluster::Topology;
use meta::query;
use meta::record::Segment;
use placement::Slot;

use crate::oracle::Violation;
use crate::simulation::LOOK_PERIOD;
use crate::simulation::classes::shards::{list, slots_of};
use crate::simulation::client::sleep;
use crate::simulation::door::Node;
use crate::simulation::machine::Machine;
use crate::simulation::references::ALL;

/// The placement before a change, and some layouts that stay live.
pub(super) struct Settling {
    before: Arc<Topology>,
    layouts: Vec<Segment>,
}

impl Settling {
    /// Notes the layouts of `size` bytes that `machine` knows, if all their shards are in their slots.
    pub(super) fn begin(machine: &Machine, size: u64) -> Result<Self, Violation> {
        let node = machine.node().ok_or_else(|| Violation(format!("{} has stopped", machine.name)))?;
        let writes = query::live_writes(node.cluster.consensus().newest().view.as_ref(), None, ALL);
        let layouts = writes.map_err(|error| Violation(error.to_string()))?.0.into_iter().map(|write| write.layout);
        let layouts = layouts.filter(|layout| layout.size == size && layout.exceptions.is_empty()).collect();
        Ok(Self { before: node.cluster.topology(), layouts })
    }

    /// Checks `machines` until they all run, and all slots are stable on them.
    pub(super) async fn watch(self, machines: Vec<Arc<Machine>>) -> turmoil::Result {
        loop {
            let nodes = Vec::from_iter(machines.iter().filter_map(|machine| machine.node()));
            for node in &nodes {
                self.check(node).await?;
            }
            if nodes.len() == machines.len() && is_stable_on(&nodes) {
                return Ok(());
            }
            sleep(LOOK_PERIOD).await;
        }
    }

    async fn check(&self, node: &Node) -> Result<(), String> {
        let (now, held) = (node.cluster.topology(), list(node.clone()).await?);
        for layout in &self.layouts {
            for (index, slots) in slots_of(&now, layout, 0)?.iter().zip(slots_of(&self.before, layout, 0)?).enumerate()
            {
                if let (Slot::Stable(disk), earlier) = slots
                    && *earlier != Slot::Stable(*disk)
                    && now.disks().get(disk).is_some_and(|disk| disk.local().is_some())
                    && held.get(&(layout.write_id, 0, index)).is_none_or(|holders| !holders.contains(disk))
                {
                    return Err(format!("a slot was settled without shard {index} of {:?}", layout.write_id));
                }
            }
        }
        Ok(())
    }
}

/// Returns whether each of `nodes` knows that all slots are stable, and they all are on these nodes.
fn is_stable_on(nodes: &[Node]) -> bool {
    let ids = Vec::from_iter(nodes.iter().map(|node| node.cluster.node()));
    nodes.iter().map(|node| node.cluster.topology()).all(|topology| {
        let is_there = |disk| topology.disks().get(&disk).is_some_and(|disk| ids.contains(&disk.node));
        topology.slots().all(|slot| matches!(slot, Slot::Stable(disk) if is_there(disk)))
    })
}
