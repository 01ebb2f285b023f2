//! The flags byte that stores a disk's state in the roster (`docs/formats/node-document.md`).
//!
//! Some combinations of bits have no equivalent [`DiskState`]. They are decoded as every release has interpreted them:
//!
//! | bits | decoded as |
//! |---|---|
//! | removed, and any others | removed |
//! | lost, and absent or full | lost |
//! | absent and full | absent |

use super::roster::Entry;
use crate::disks::state::{DesiredState, DiskState, ObservedState};

const MOUNT_POINT: u8 = 1;
const LOST: u8 = 2;
const DRAINING: u8 = 4;
const OFFLINE: u8 = 8;
const ABSENT: u8 = 16;
const FULL: u8 = 32;
const REMOVED: u8 = 64;
const ADDED: u8 = 128;
/// Only with [`REMOVED`].
const MARKS_REUSE: u8 = DRAINING;

/// Returns the flags byte that stores the state and attributes of the disk `entry` in the roster.
pub(super) fn encode(entry: &Entry) -> u8 {
    let desired = match entry.state.desired() {
        DesiredState::InService => 0,
        DesiredState::Draining => DRAINING,
        DesiredState::Offline => OFFLINE,
        DesiredState::OfflineDraining => OFFLINE | DRAINING,
        DesiredState::Removed if entry.marks_reuse => REMOVED | MARKS_REUSE,
        DesiredState::Removed => REMOVED,
    };
    let observed = match entry.state.observed() {
        ObservedState::Lost => LOST,
        ObservedState::Absent => ABSENT,
        // The suspect and unreachable states are transient and local to one node, so they are not stored.
        ObservedState::InService { .. } | ObservedState::Suspect { .. } | ObservedState::Unreachable { .. } => {
            if entry.state.is_full() { FULL } else { 0 }
        }
    };
    let place = [(entry.is_mount_point, MOUNT_POINT), (entry.is_added, ADDED)];
    place.into_iter().filter(|(is_set, _)| *is_set).fold(desired | observed, |flags, (_, flag)| flags | flag)
}

/// Returns the disk `entry` with the state and attributes that the roster's flags byte `flags` encodes.
pub(super) fn decode(flags: u8, entry: Entry) -> Entry {
    let has = |flag| flags & flag != 0;
    let desired = match (has(REMOVED), has(OFFLINE), has(DRAINING)) {
        (true, _, _) => DesiredState::Removed,
        (false, true, true) => DesiredState::OfflineDraining,
        (false, true, false) => DesiredState::Offline,
        (false, false, true) => DesiredState::Draining,
        (false, false, false) => DesiredState::InService,
    };
    let observed = match (has(LOST), has(ABSENT)) {
        (true, _) => ObservedState::Lost,
        (false, true) => ObservedState::Absent,
        (false, false) => ObservedState::InService { full: has(FULL) },
    };
    let state = DiskState::new(desired, observed);
    let marks_reuse = has(REMOVED) && has(MARKS_REUSE);
    Entry { state, is_mount_point: has(MOUNT_POINT), is_added: has(ADDED), marks_reuse, ..entry }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the disk state that was shown by releases that used the flag bits directly. The first bit that is set
    /// determines it.
    fn shown_by_bits(flags: u8) -> &'static str {
        let order =
            [(REMOVED, "removed"), (LOST, "out"), (OFFLINE, "offline"), (ABSENT, "absent"), (DRAINING, "draining")];
        order.into_iter().find(|(flag, _)| flags & flag != 0).map_or("in", |(_, shown)| shown)
    }

    /// Normalizes a disk's `flags` by clearing the bits that other bits override.
    fn meant(flags: u8) -> u8 {
        let without = |ignored: u8| flags & !ignored;
        match () {
            () if flags & REMOVED != 0 => without(OFFLINE | ABSENT | FULL) | LOST,
            () if flags & LOST != 0 => without(ABSENT | FULL),
            () if flags & ABSENT != 0 => without(FULL),
            () => flags,
        }
    }

    #[test]
    fn every_byte_is_read_as_what_it_means() {
        for flags in 0..=u8::MAX {
            let entry = decode(flags, Entry::default());
            assert_eq!(entry.state.shown(1), shown_by_bits(flags), "{flags:#010b}");
            assert_eq!(encode(&entry), meant(flags), "{flags:#010b}");
            assert_eq!(decode(encode(&entry), Entry::default()), entry, "{flags:#010b}");
        }
    }
}
