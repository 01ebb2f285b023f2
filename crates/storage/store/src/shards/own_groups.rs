//! [`OwnGroups`]: the placement groups with a slot that this node is responsible for.

use std::sync::{Arc, Weak};

use cluster::Topology;
use meta::query::GroupSelection;
use placement::Slot;

use super::Shards;

/// The last selection of groups.
#[derive(Default)]
pub(super) struct OwnGroups {
    /// The topology for which `groups` was selected. It keeps no disk open.
    topology: Weak<Topology>,
    leads: bool,
    groups: Arc<GroupSelection>,
}

impl Shards {
    /// Returns the groups with a slot for which [`Shards::cares_for`] holds.
    pub(crate) fn own_groups(&self) -> Arc<GroupSelection> {
        let (topology, leads, mut own) = (self.cluster.topology(), self.cluster.is_leader(), self.own_groups.lock());
        if !own.topology.ptr_eq(&Arc::downgrade(&topology)) || own.leads != leads {
            let is_own = |slot: &Slot| self.cares_for(&topology, slot.write_target());
            let groups = Arc::new(GroupSelection::new(topology.tables(), |_, row| row.slots.iter().any(is_own)));
            *own = OwnGroups { topology: Arc::downgrade(&topology), leads, groups };
        }
        own.groups.clone()
    }
}
