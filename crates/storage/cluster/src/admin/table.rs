//! The placement table in a form that operators can inspect.

use placement::Slot;
use serde::Serialize;

use crate::cluster::Cluster;

/// The placement table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TableOverview {
    /// Its version.
    pub version: u32,
    /// The erasure coding profile.
    pub profile: String,
    /// The placement groups in order of their numbers.
    pub groups: Vec<GroupOverview>,
}

/// One group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GroupOverview {
    /// Its number.
    pub group: u32,
    /// The version of the placement table at which the group last changed.
    pub epoch: u32,
    /// The placement group's slots, by shard index.
    pub slots: Vec<SlotOverview>,
}

/// One slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SlotOverview {
    /// The slot's state: `stable`, `moving`, `rebuilding` or `vacant`.
    pub state: &'static str,
    /// The hexadecimal ID of the disk that receives the slot's new shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<String>,
    /// For a moving slot, the disk that has the older shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

impl From<Slot> for SlotOverview {
    fn from(slot: Slot) -> Self {
        let (state, from) = match slot {
            Slot::Vacant => ("vacant", None),
            Slot::Stable(_) => ("stable", None),
            Slot::Rebuilding(_) => ("rebuilding", None),
            Slot::Moving { from, .. } => ("moving", Some(from.to_string())),
        };
        Self { state, disk: slot.write_target().map(|disk| disk.to_string()), from }
    }
}

impl Cluster {
    /// Returns this node's copy of the placement table.
    pub fn table_overview(&self) -> TableOverview {
        let topology = self.topology();
        let table = topology.table();
        let groups = table.groups().map(|(group, row)| GroupOverview {
            group: group.0,
            epoch: row.epoch.0,
            slots: row.slots.iter().map(|slot| SlotOverview::from(*slot)).collect(),
        });
        TableOverview { version: table.version().0, profile: table.profile().to_string(), groups: groups.collect() }
    }
}
