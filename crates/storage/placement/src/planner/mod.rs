//! The planner: computes the slot changes that give every disk its weighted share.
//!
//! Planning has five steps:
//!
//! 1. [`Fleet`] sorts the disks and computes the caps per node and per rack.
//! 2. [`Draft`] copies the table's assignment, omitting lost disks.
//! 3. `targets` computes each disk's slot count by weighted water-filling under the caps.
//! 4. `fill` assigns vacant slots to disks below their target.
//! 5. `balance` moves slots from disks above their target to disks below it.
//!
//! The plan is the difference between the draft and the table. In a group with a move or rebuild in progress, only the
//! slots of lost disks and those selected for early replacement are reassigned.

mod balance;
mod draft;
mod fill;
mod fleet;
mod targets;

use std::collections::BTreeSet;

use draft::Draft;
use fleet::Fleet;

use crate::fleet::DiskSpec;
use crate::identity::{DiskId, Epoch, GroupId, PoolId};
use crate::table::{Move, Plan, Slot, Table};

/// Computes the changes that balance `table` over `disks` while moving as little data as possible.
///
/// The function is pure: equal arguments give equal plans, regardless of the order of `disks`. After the plan is
/// applied, the next plan is empty. A disk that is in the table but not in `disks` is treated as lost. If a disk
/// appears twice in `disks`, the first entry is used.
pub fn plan(table: &Table, disks: &[DiskSpec]) -> Plan {
    plan_early_replacement(table, disks, &BTreeSet::new())
}

/// Like [`plan`], but also reassigns the `wanted` slots of suspect disks wherever an eligible disk exists. Each slot is
/// identified by its group and its write target. A `Moving` slot whose target is suspect returns to its source.
pub fn plan_early_replacement(table: &Table, disks: &[DiskSpec], wanted: &BTreeSet<(GroupId, DiskId)>) -> Plan {
    let fleet = Fleet::new(disks, table.profile());
    let splits = table.splits_wanted(fleet.in_service());
    // The draft uses group IDs as row numbers, which they are in the first pool.
    let mut split_table = Table { pool: PoolId::FIRST, ..table.clone() };
    let in_pool = |row: GroupId| GroupId::new(table.pool(), row.index());
    (0..splits).for_each(|_| split_table.double());

    let group_count = u32::try_from(table.groups().len()).expect("at most 65536 groups");
    let is_wanted = |group: GroupId, disk| wanted.contains(&(in_pool(GroupId(group.0 % group_count)), disk));
    let mut draft = Draft::new(&split_table, &fleet, is_wanted);
    let targets = targets::targets(&fleet, &draft);
    draft.set_targets(targets);
    fill::fill(&mut draft);
    draft.return_unreplaced();
    balance::balance(&mut draft);

    let mut moves = Vec::new();
    for (group, row) in split_table.groups() {
        for (index, &before) in row.slots.iter().enumerate() {
            let holder = draft.holder(group, index).map(|disk| fleet.disk(disk).id);
            let after = after(before, holder, table.version() == Epoch(0), &fleet);
            if after != before {
                let index = u8::try_from(index).expect("a stripe has at most 256 shards");
                moves.push(Move { group: in_pool(group), index, before, after });
            }
        }
    }
    Plan { based_on: table.version(), splits, moves }
}

/// Returns the new state of a slot that was `before` and is now assigned to `holder`.
fn after(before: Slot, holder: Option<DiskId>, unused: bool, fleet: &Fleet) -> Slot {
    let Some(holder) = holder else { return Slot::Vacant };
    let lives = |disk| fleet.position(disk).is_some();
    match before {
        _ if unused => Slot::Stable(holder),
        Slot::Stable(disk) if disk == holder => before,
        Slot::Stable(from) if lives(from) => Slot::Moving { from, to: holder },
        Slot::Moving { from, to } if to == holder && lives(from) => before,
        Slot::Vacant | Slot::Stable(_) | Slot::Moving { .. } | Slot::Rebuilding(_) => Slot::Rebuilding(holder),
    }
}

/// Hashes three small numbers for tie-breaking (the SplitMix64 finalizer; Steele et al., OOPSLA 2014).
fn mix(group: GroupId, index: usize, disk: usize) -> u64 {
    let mut mixed = u64::from(group.0) << 40 ^ (index as u64) << 32 ^ disk as u64;
    mixed = mixed.wrapping_add(0x9e37_79b9_7f4a_7c15);
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod pool_tests;
#[cfg(test)]
mod tests;
