//! Rebalancing: moves slots from disks above their target slot count to disks below it, fixes groups with too many
//! shards on one node or rack, and empties draining disks.

use std::collections::BTreeSet;

use crate::identity::GroupId;

use super::draft::Draft;
use super::fill::{best, neediest, rotated};

/// Maximum number of receiving disks that rebalancing compares for one slot move.
const RECEIVERS_MAX: usize = 16;

/// Maximum number of disks that rebalancing visits in the search for an alternating path of slot moves.
const VISITED_MAX: usize = 32;

/// Maximum number of rebalancing rounds. Moving slots off overfull disks may make it possible to fix an exceeded node
/// or rack cap, and vice versa. More rounds were never seen to help.
const ROUNDS_MAX: usize = 4;

/// Brings every disk to its target slot count, as far as the node and rack caps and moves in progress allow. Uses one
/// move per slot where possible.
pub(crate) fn balance(draft: &mut Draft<'_>) {
    for _ in 0..ROUNDS_MAX {
        let shed = shed(draft);
        let repaired = repair(draft);
        let emptied = empty(draft);
        if !shed && !repaired && !emptied {
            return;
        }
    }
}

/// Moves slots until no disk exceeds its target slot count or no move is possible. Returns whether any slot moved.
fn shed(draft: &mut Draft<'_>) -> bool {
    let mut changed = false;
    loop {
        let mut givers: Vec<usize> = (0..draft.disks()).filter(|&disk| draft.deficit(disk) < 0).collect();
        givers.sort_by(|&a, &b| draft.need(a).total_cmp(&draft.need(b)).then(a.cmp(&b)));
        let moved = givers.iter().any(|&giver| unload(draft, giver, &mut BTreeSet::from([giver])))
            || givers.iter().any(|&giver| give_through(draft, giver));
        if !moved {
            return changed;
        }
        changed = true;
    }
}

/// Moves the remaining slots of draining disks to any eligible disk, even beyond that disk's target. Completing a drain
/// takes precedence over exact balance. Returns whether any slot moved.
fn empty(draft: &mut Draft<'_>) -> bool {
    let mut changed = false;
    for disk in (0..draft.disks()).filter(|&disk| draft.must_be_emptied(disk)).collect::<Vec<_>>() {
        for (group, index) in movable_slots(draft, disk).collect::<Vec<_>>() {
            let fitting = (0..draft.disks()).filter(|&other| draft.fits(group, index, other));
            if let Some(receiver) = best(draft, group, index, fitting) {
                draft.set(group, index, Some(receiver));
                changed = true;
            }
        }
    }
    changed
}

/// Removes one slot from `giver`, directly if possible. Otherwise `giver` replaces the source of an already planned
/// move, and that source gives up another slot. This augments along an alternating path (Berge, 1957) and needs no
/// extra move.
fn unload(draft: &mut Draft<'_>, giver: usize, visited: &mut BTreeSet<usize>) -> bool {
    if give_direct(draft, giver) {
        return true;
    }
    if VISITED_MAX <= visited.len() {
        return false;
    }
    let slots: Vec<(GroupId, usize)> = movable_slots(draft, giver).collect();
    for (group, index) in slots {
        for other in 0..draft.shards() {
            let Some((former, receiver)) = draft.taken(group, other) else { continue };
            if index == other || visited.contains(&former) {
                continue;
            }
            draft.set(group, index, None);
            draft.set(group, other, Some(former));
            if draft.is_within_caps(group, other, former) && draft.fits(group, index, receiver) {
                draft.set(group, index, Some(receiver));
                visited.insert(former);
                if unload(draft, former, visited) {
                    return true;
                }
            }
            draft.set(group, index, None);
            draft.set(group, other, Some(receiver));
            draft.set(group, index, Some(giver));
        }
    }
    false
}

/// Moves the best-scoring slot of the disk `giver` to a disk below its target slot count.
fn give_direct(draft: &mut Draft<'_>, giver: usize) -> bool {
    let receivers = neediest(draft, RECEIVERS_MAX);
    let mut best: Option<(f64, GroupId, usize, usize)> = None;
    for (group, index) in movable_slots(draft, giver) {
        for &receiver in receivers.iter().filter(|&&receiver| draft.fits(group, index, receiver)) {
            let score = draft.score(group, index, receiver);
            if best.is_none_or(|(highest, ..)| highest < score) {
                best = Some((score, group, index, receiver));
            }
        }
    }
    let Some((_, group, index, receiver)) = best else { return false };
    draft.set(group, index, Some(receiver));
    true
}

/// Moves a slot of the disk `giver` to a disk that passes one of its own on to a disk below its target slot count.
fn give_through(draft: &mut Draft<'_>, giver: usize) -> bool {
    let slots: Vec<(GroupId, usize)> = movable_slots(draft, giver).collect();
    let Some(&(group, index)) = slots.first() else { return false };
    let found = neediest(draft, RECEIVERS_MAX).into_iter().find_map(|receiver| {
        rotated(draft, group, index).find_map(|(other, position)| {
            let between = draft.holder(other, position).filter(|&between| between != giver)?;
            if !draft.is_movable(other, position) || !draft.fits(other, position, receiver) {
                return None;
            }
            let mut elsewhere = slots.iter().filter(|(group, _)| *group != other);
            let &(group, index) = elsewhere.find(|&&(group, index)| draft.fits(group, index, between))?;
            Some([(other, position, receiver), (group, index, between)])
        })
    });
    let Some(steps) = found else { return false };
    for (group, index, disk) in steps {
        draft.set(group, index, Some(disk));
    }
    true
}

/// Swaps slots between disks until no group exceeds a node or rack cap or no swap is possible. Returns whether any slot
/// moved.
fn repair(draft: &mut Draft<'_>) -> bool {
    let mut changed = false;
    for group in draft.groups() {
        for index in 0..draft.shards() {
            if draft.breaks_cap(group, index) && draft.is_movable(group, index) {
                changed |= swap_out(draft, group, index);
            }
        }
    }
    changed
}

fn swap_out(draft: &mut Draft<'_>, group: GroupId, index: usize) -> bool {
    let Some(crowded) = draft.holder(group, index) else { return false };
    let found = rotated(draft, group, index).find_map(|(other, position)| {
        let replacement = draft.holder(other, position)?;
        let usable = replacement != crowded
            && other != group
            && draft.is_movable(other, position)
            && draft.fits(group, index, replacement)
            && draft.fits(other, position, crowded);
        usable.then_some((other, position, replacement))
    });
    let Some((other, position, replacement)) = found else { return false };
    draft.set(group, index, Some(replacement));
    draft.set(other, position, Some(crowded));
    true
}

/// Returns the slots of `disk` that may move.
fn movable_slots(draft: &Draft<'_>, disk: usize) -> impl Iterator<Item = (GroupId, usize)> {
    let slots = draft.held(disk).iter().filter_map(move |&group| Some((group, draft.index_of(group, disk)?)));
    slots.filter(|&(group, index)| draft.is_movable(group, index))
}
