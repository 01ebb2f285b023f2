//! The placement table: groups, their slots, and how they change.

use std::cell::LazyCell;

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::identity::{DiskId, Epoch, GroupId, PoolId, StripeId};
use crate::profile::Profile;

/// Bounds of the number of placement groups; powers of two.
const GROUPS_MIN: u64 = 256;
const GROUPS_MAX: u64 = 65536;

/// Target number of slots per disk. About 32 are enough to spread a rebuild over the other disks.
const SLOTS_PER_DISK: u64 = 32;

/// The placement groups are split when the number of slots per disk falls below this.
const SLOTS_PER_DISK_MIN: u64 = 16;

/// The disk assignment for one shard index of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Slot {
    /// The slot has no disk, because there are too few disks. Stripes lack this shard.
    Vacant,
    /// This disk holds all shards of the slot.
    Stable(DiskId),
    /// The slot is moving: new shards go to `to`, and older ones are found at `from` until they have been copied.
    Moving {
        /// The disk that holds the slot's shards from before the move began.
        from: DiskId,
        /// The disk that receives the slot's new shards and the copies of older ones.
        to: DiskId,
    },
    /// The slot is being rebuilt on this disk, which receives its new shards. Older shards are missing until they are
    /// rebuilt from the other slots.
    Rebuilding(DiskId),
}

impl Slot {
    /// Returns the disk that receives new shards of this slot, if any.
    pub fn write_target(self) -> Option<DiskId> {
        match self {
            Self::Vacant => None,
            Self::Stable(disk) | Self::Rebuilding(disk) | Self::Moving { to: disk, .. } => Some(disk),
        }
    }

    /// Returns the disks that may hold a shard of this slot, in the order in which to try them.
    pub fn read_sources(self) -> impl Iterator<Item = DiskId> {
        let second = if let Self::Moving { from, .. } = self { Some(from) } else { None };
        self.write_target().into_iter().chain(second)
    }

    /// Returns whether, according to the table, the write target holds every shard of this slot.
    pub fn is_stable(self) -> bool {
        matches!(self, Self::Stable(_))
    }

    /// Returns the state of the slot after a shard audit has found all shards on the write target. Returns `None` if no
    /// move or rebuild is in progress.
    pub fn settled(self) -> Option<Self> {
        match self {
            Self::Moving { to: disk, .. } | Self::Rebuilding(disk) => Some(Self::Stable(disk)),
            Self::Vacant | Self::Stable(_) => None,
        }
    }

    /// Returns whether a plan may change `self` to `next`. `unused` means that no stripe was ever written with this
    /// table.
    fn may_become(self, next: Self, unused: bool) -> bool {
        match (self, next) {
            (Self::Vacant, Self::Stable(_)) => unused,
            (Self::Vacant, Self::Rebuilding(_)) => true,
            (Self::Stable(old), Self::Moving { from, to }) => old == from && from != to,
            (Self::Stable(_) | Self::Rebuilding(_) | Self::Moving { .. }, Self::Rebuilding(_) | Self::Vacant) => true,
            (Self::Moving { to: target, .. } | Self::Rebuilding(target), Self::Stable(disk)) => target == disk,
            _ => false,
        }
    }
}

/// One placement group: `k+m` slots; a shard's index in its stripe is its slot's position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Version of the table at this group's last change. A shard write with an older epoch is rejected if its disk no
    /// longer holds the slot.
    pub epoch: Epoch,
    /// The slots by shard index; always `profile.shards()` of them.
    pub slots: Vec<Slot>,
}

/// The placement table of one pool, which maps every group to its disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// The pool is not part of any encoding, because the key under which a table is stored identifies it.
    #[serde(skip)]
    pub(crate) pool: PoolId,
    pub(crate) version: Epoch,
    pub(crate) profile: Profile,
    /// The table version at each doubling of the placement groups, ascending.
    pub(crate) splits: Vec<Epoch>,
    pub(crate) groups: Vec<Group>,
}

/// One change of one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The placement group of the changed slot, numbered as after the plan's splits.
    pub group: GroupId,
    /// The slot's position.
    pub index: u8,
    /// The expected current state of the slot.
    pub before: Slot,
    /// The new state of the slot.
    pub after: Slot,
}

/// A set of changes to the placement table that take effect together, in one log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// The version of the table that the plan was made for; it applies to no other.
    pub based_on: Epoch,
    /// How many times the number of placement groups doubles before the plan's slot changes apply.
    pub splits: u8,
    /// The plan's slot changes, ordered by group and index.
    pub moves: Vec<Move>,
}

impl Plan {
    /// Returns whether the plan has no splits and no moves.
    pub fn is_empty(&self) -> bool {
        self.splits == 0 && self.moves.is_empty()
    }
}

impl Table {
    /// Creates a vacant table for [`PoolId::FIRST`], as [`Table::vacant_in`] does.
    pub fn vacant(profile: Profile, disks: usize) -> Self {
        Self::vacant_in(PoolId::FIRST, profile, disks)
    }

    /// Creates a table at version zero with all slots vacant. The number of groups is sized for `disks` disks.
    pub fn vacant_in(pool: PoolId, profile: Profile, disks: usize) -> Self {
        let slots = vec![Slot::Vacant; profile.shards()];
        let group = Group { epoch: Epoch(0), slots };
        let group_count = group_count(disks, profile);
        Self { pool, version: Epoch(0), profile, splits: Vec::new(), groups: vec![group; group_count] }
    }

    /// Returns the pool that the table belongs to.
    pub fn pool(&self) -> PoolId {
        self.pool
    }

    /// Returns the table version, which every applied plan increments.
    pub fn version(&self) -> Epoch {
        self.version
    }

    /// Returns the redundancy profile of the pool.
    pub fn profile(&self) -> Profile {
        self.profile
    }

    /// Returns the row of `group`, or `None` if the table has no such group or belongs to another pool.
    pub fn group(&self, group: GroupId) -> Option<&Group> {
        self.groups.get(self.row_of(group)?)
    }

    /// Returns all groups in ascending order.
    pub fn groups(&self) -> impl ExactSizeIterator<Item = (GroupId, &Group)> {
        self.groups.iter().enumerate().map(|(row, group)| (group_id(self.pool, row), group))
    }

    /// Returns the slots of all groups.
    pub fn slots(&self) -> impl Iterator<Item = Slot> {
        self.groups.iter().flat_map(|group| &group.slots).copied()
    }

    fn row_of(&self, group: GroupId) -> Option<usize> {
        (group.pool() == self.pool).then_some(usize::from(group.index()))
    }

    /// Returns the group that now holds a stripe that was written to `group` at `epoch`.
    ///
    /// A stripe stays in its group until the groups are split. Each split assigns half of a group's stripes to a new
    /// group, based on the next bit of the stripe's hash. A group of another pool is returned unchanged.
    pub fn resolve(&self, stripe: StripeId, group: GroupId, epoch: Epoch) -> GroupId {
        let Some(mut row) = self.row_of(group) else { return group };
        // Most stripes are younger than every split, and need no hash.
        let hash = LazyCell::new(|| stripe.hash());
        let mut group_count = self.groups.len() >> self.splits.len();
        for &split in &self.splits {
            if epoch < split && *hash & group_count as u64 != 0 {
                row += group_count;
            }
            group_count *= 2;
        }
        // Only a manifest that contradicts the table leads beyond the last row. It must not name another pool's group.
        u16::try_from(row).map_or(group, |row| GroupId::new(self.pool, row))
    }

    /// Applies `plan`, and raises the table version and the epoch of every affected group.
    ///
    /// # Errors
    ///
    /// [`Error::StalePlan`] if the plan was made for another version. [`Error::IllegalMove`] and
    /// [`Error::DuplicateDisk`] if the plan is invalid. The table is unchanged after an error.
    pub fn apply(&mut self, plan: &Plan) -> Result<()> {
        if plan.based_on != self.version {
            return Err(Error::StalePlan { based_on: plan.based_on, version: self.version });
        }
        let mut next = self.clone();
        let unused = self.version == Epoch(0);
        next.version = Epoch(self.version.0 + 1);
        for _ in 0..plan.splits {
            next.double();
        }
        for step in &plan.moves {
            let illegal = Error::IllegalMove { group: step.group, index: step.index };
            let Some(group) = self.row_of(step.group).and_then(|row| next.groups.get_mut(row)) else {
                return Err(illegal);
            };
            let Some(slot) = group.slots.get_mut(usize::from(step.index)) else { return Err(illegal) };
            if *slot != step.before || !slot.may_become(step.after, unused) {
                return Err(illegal);
            }
            *slot = step.after;
            group.epoch = next.version;
        }
        for step in &plan.moves {
            check_distinct(step.group, &next.groups[usize::from(step.group.index())])?;
        }
        *self = next;
        Ok(())
    }

    /// Raises the table version, and the epoch of every placement group. No slot changes.
    pub fn raise_epochs(&mut self) {
        self.version = Epoch(self.version.0 + 1);
        for group in &mut self.groups {
            group.epoch = self.version;
        }
    }

    /// Doubles the number of groups: group `g + count` starts as a copy of group `g`, so no shard moves.
    pub(crate) fn double(&mut self) {
        for group in &mut self.groups {
            group.epoch = self.version;
        }
        self.groups.extend_from_within(..);
        self.splits.push(self.version);
    }

    /// Returns how many times the number of groups must double for each of `disks` disks to have enough slots.
    pub(crate) fn splits_wanted(&self, disks: usize) -> u8 {
        let mut slots = (self.groups.len() * self.profile.shards()) as u64;
        let mut group_count = self.groups.len() as u64;
        let mut splits = 0;
        while slots < SLOTS_PER_DISK_MIN * disks as u64 && group_count < GROUPS_MAX {
            slots *= 2;
            group_count *= 2;
            splits += 1;
        }
        splits
    }
}

fn group_id(pool: PoolId, row: usize) -> GroupId {
    GroupId::new(pool, u16::try_from(row).expect("at most 65536 groups"))
}

/// Rejects a group that contains a disk twice, because one failure would then lose two shards of a stripe.
pub(crate) fn check_distinct(group: GroupId, row: &Group) -> Result<()> {
    let mut disks: Vec<DiskId> = row.slots.iter().flat_map(|slot| slot.read_sources()).collect();
    disks.sort_unstable();
    match disks.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => Err(Error::DuplicateDisk { group, disk: pair[0] }),
        None => Ok(()),
    }
}

/// Returns the power of two nearest to `32 * disks / (k + m)`, clamped to the allowed range.
fn group_count(disks: usize, profile: Profile) -> usize {
    let wanted = SLOTS_PER_DISK * disks as u64 / profile.shards() as u64;
    let above = wanted.clamp(GROUPS_MIN, GROUPS_MAX).next_power_of_two();
    let nearer_below = wanted < above / 2 + above / 4;
    let nearest = if nearer_below { above / 2 } else { above };
    usize::try_from(nearest.clamp(GROUPS_MIN, GROUPS_MAX)).expect("at most 65536 groups")
}

#[cfg(test)]
mod tests;
