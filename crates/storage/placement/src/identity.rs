//! Identifiers of disks, nodes, groups, epochs and stripes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The ID of a disk, which is one storage directory with its contents. An emptied disk gets a new ID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DiskId(pub u128);

/// The ID of a node, which is one server process of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u64);

/// The ID of a pool: one placement [`Table`](crate::Table) with one profile, or one tier. An ID is never used again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PoolId(pub u16);

impl PoolId {
    /// The pool that a cluster creates at its first start.
    pub const FIRST: Self = Self(0);
}

impl fmt::Display for PoolId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.0)
    }
}

/// The ID of a placement group. The upper 16 bits are its pool, and the lower 16 bits its row in the pool's table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u32);

impl GroupId {
    /// Returns the ID of the group in row `index` of the table of `pool`.
    pub const fn new(pool: PoolId, index: u16) -> Self {
        Self((pool.0 as u32) << 16 | index as u32)
    }

    /// Returns the pool that the group belongs to.
    pub const fn pool(self) -> PoolId {
        PoolId((self.0 >> 16) as u16)
    }

    /// Returns the group's row in the table of its pool.
    pub const fn index(self) -> u16 {
        (self.0 & 0xFFFF) as u16
    }
}

/// Version of the placement table; a group's epoch is the version of the table at the group's last change.
///
/// Epochs are therefore comparable across groups, and a manifest's epoch tells which splits came after it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Epoch(pub u32);

/// One stripe of one write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StripeId {
    /// Random identity of the write (an object, or a part of a multipart upload).
    pub write_id: u128,
    /// Position of the stripe in its write.
    pub number: u32,
}

impl StripeId {
    /// Returns the 64-bit hash that places the stripe. It is part of the stored format and the same on every machine.
    ///
    /// The hash is the first eight bytes, little-endian, of BLAKE3 over `write_id` and `number`, both little-endian.
    pub fn hash(self) -> u64 {
        let mut input = [0; 20];
        input[..16].copy_from_slice(&self.write_id.to_le_bytes());
        input[16..].copy_from_slice(&self.number.to_le_bytes());
        let digest = blake3::hash(&input);
        let mut first = [0; 8];
        first.copy_from_slice(&digest.as_bytes()[..8]);
        u64::from_le_bytes(first)
    }
}

impl fmt::Display for DiskId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:032x}", self.0)
    }
}

impl fmt::Debug for DiskId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "DiskId({:032x})", self.0)
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stripe_hash_is_fixed_for_ever() {
        assert_eq!(StripeId { write_id: 0, number: 0 }.hash(), 5_914_264_683_490_736_992);
        assert_eq!(StripeId { write_id: 1, number: 2 }.hash(), 3_518_529_368_094_529_946);
    }
}
