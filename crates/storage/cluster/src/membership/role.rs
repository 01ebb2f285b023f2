//! [`Role`]: what a node stores (decision 0121).

use std::fmt;

use serde::{Deserialize, Serialize};

/// What a node stores. A node keeps the role with which it has joined its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    /// The node stores the metadata and shards.
    #[default]
    All,
    /// The node stores the metadata. Its disks get no slots, and count neither as capacity nor as replacements.
    Metadata,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 2] = [Self::All, Self::Metadata];

    /// Returns the value of `--role`.
    pub fn name(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::Metadata => "metadata",
        }
    }

    /// Returns whether the disks of the node hold shards.
    pub fn stores_shards(self) -> bool {
        self != Self::Metadata
    }
}

impl fmt::Display for Role {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}
