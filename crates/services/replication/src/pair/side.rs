//! [`Side`]: one of the two buckets in two-way replication.

use std::ops::{Index, IndexMut};

use serde::{Deserialize, Serialize};

/// One of the two buckets in two-way replication.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Side {
    /// The bucket in this cluster, which coordinates the two-way replication.
    #[default]
    Here,
    /// The bucket at the remote site.
    There,
}

/// A value for each of the two buckets in two-way replication.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BySide<T>([T; 2]);

impl Side {
    pub(super) const BOTH: [Self; 2] = [Self::Here, Self::There];

    pub(super) fn other(self) -> Self {
        Self::BOTH[1 - self as usize]
    }

    /// Returns the site number in this side's version ids. The two sides get consecutive numbers derived from `source`.
    pub(super) fn number(self, source: u128) -> u16 {
        let pair = u16::try_from(source % 32_000).expect("the remainder is small");
        2 + 2 * pair + self as u16
    }
}

impl<T> BySide<T> {
    pub(crate) fn new(here: T, there: T) -> Self {
        Self([here, there])
    }
}

impl<T> Index<Side> for BySide<T> {
    type Output = T;

    fn index(&self, side: Side) -> &T {
        &self.0[side as usize]
    }
}

impl<T> IndexMut<Side> for BySide<T> {
    fn index_mut(&mut self, side: Side) -> &mut T {
        &mut self.0[side as usize]
    }
}
