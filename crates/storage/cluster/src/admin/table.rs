//! The placement tables in a form that operators can inspect.

use placement::Slot;
use serde::Serialize;

use crate::cluster::Cluster;

/// The placement tables of all pools.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TableOverview {
    /// The version of the table of the class STANDARD.
    pub version: u32,
    /// The erasure coding profile of the class STANDARD.
    pub profile: String,
    /// The placement groups of all pools, in order of their numbers.
    pub groups: Vec<GroupOverview>,
}

/// One group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GroupOverview {
    /// The group's number, whose upper 16 bits are the pool.
    pub group: u32,
    /// The group's pool.
    pub pool: u16,
    /// The erasure coding profile of the group's pool.
    pub profile: String,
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
    /// Returns this node's copy of the placement tables.
    pub fn table_overview(&self) -> TableOverview {
        let topology = self.topology();
        let groups = topology.tables().flat_map(|table| {
            table.groups().map(|(group, row)| GroupOverview {
                group: group.0,
                pool: table.pool().0,
                profile: table.profile().to_string(),
                epoch: row.epoch.0,
                slots: row.slots.iter().map(|slot| SlotOverview::from(*slot)).collect(),
            })
        });
        let standard = topology.standard_table();
        TableOverview {
            version: standard.version().0,
            profile: standard.profile().to_string(),
            groups: groups.collect(),
        }
    }
}
