//! [`Role`]: what a node stores (decision 0121).

use std::fmt;

use serde::{Deserialize, Serialize};

/// The role of a node. A node keeps the role with which it has joined its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The node stores the metadata and shards.
    #[default]
    All,
    /// The node stores the metadata. Its disks get no slots, and count neither as capacity nor as replacements.
    Metadata,
    /// The node stores shards and no metadata. It is no member of the Raft group, and serves no clients.
    Storage,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::All, Self::Metadata, Self::Storage];

    /// The number of metadata nodes that a cluster with storage nodes should have.
    pub(crate) const METADATA_NODES_MIN: usize = 3;

    /// Returns the value of `--role`.
    pub fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Metadata => "metadata",
            Self::Storage => "storage",
        }
    }

    /// Returns whether the disks of the node hold shards.
    pub fn stores_shards(self) -> bool {
        self != Self::Metadata
    }

    /// Returns whether the node is a metadata node: it has a copy of the metadata, can vote, and serves clients.
    pub fn stores_metadata(self) -> bool {
        self != Self::Storage
    }
}

impl fmt::Display for Role {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}
