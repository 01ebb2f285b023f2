//! How a disk is: what operators want of it, what is seen of it, and what follows from the two.
//!
//! Neither changes the other: a draining disk may go absent, and still drains when it returns. [`DiskState::shown`]
//! makes the one word of them that people read:
//!
//! | wanted ↓, seen → | in service | suspect, unreachable | absent | lost |
//! |---|---|---|---|---|
//! | in service | `in` | `suspect` | `absent` | `out` |
//! | draining | `draining` | `draining` | `absent` | `out` |
//! | offline, draining too or not | `offline` | `offline` | `offline` | `out` |
//! | removed | | | | `removed` |
//!
//! `draining` becomes `empty` with the last slot. A lost disk that returns joins anew, and what is wanted of it still
//! holds.
//!
//! The other methods of [`DiskState`] say what else depends on it: what is read from, written to and planned with.

use crate::admin::DiskCommand;

/// What operators want of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DesiredState {
    /// It takes part.
    #[default]
    InService,
    /// It takes part until it is empty: what it holds moves elsewhere.
    Draining,
    /// It is not used for a while.
    Offline,
    /// It is not used for a while, and what it held is wanted elsewhere.
    OfflineDraining,
    /// It is not used any more, until it is added again.
    Removed,
}

impl DesiredState {
    /// What is wanted after `command`.
    pub(crate) fn after(self, command: DiskCommand) -> Self {
        match (command, self) {
            (DiskCommand::Remove, _) | (_, Self::Removed) => Self::Removed,
            (DiskCommand::Drain, Self::InService | Self::Draining) => Self::Draining,
            (DiskCommand::Drain, Self::Offline | Self::OfflineDraining) => Self::OfflineDraining,
            (DiskCommand::Undrain, Self::InService | Self::Draining) => Self::InService,
            (DiskCommand::Undrain, Self::Offline | Self::OfflineDraining) => Self::Offline,
            (DiskCommand::Offline, Self::InService | Self::Offline) => Self::Offline,
            (DiskCommand::Offline, Self::Draining | Self::OfflineDraining) => Self::OfflineDraining,
            (DiskCommand::Online, Self::InService | Self::Offline) => Self::InService,
            (DiskCommand::Online, Self::Draining | Self::OfflineDraining) => Self::Draining,
        }
    }

    /// Whether it is not to be used for a while.
    pub(crate) fn is_offline(self) -> bool {
        matches!(self, Self::Offline | Self::OfflineDraining)
    }
}

/// What is seen of a disk, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObservedState {
    /// Reads and writes work.
    InService {
        /// New shards do not fit.
        full: bool,
    },
    /// The last write failed; the disk is still used. Only its own node knows.
    Suspect {
        /// New shards do not fit.
        full: bool,
    },
    /// Its node does not answer.
    Unreachable {
        /// New shards did not fit when it did.
        full: bool,
    },
    /// It does not work: out of service until it comes back or is replaced.
    Absent,
    /// It was declared lost: others have taken over what it held. It joins anew when it comes back.
    Lost,
}

/// How a disk is. Only `DiskState::new` makes one, so a removed disk is never one in service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskState {
    desired: DesiredState,
    observed: ObservedState,
}

impl Default for DiskState {
    fn default() -> Self {
        Self::new(DesiredState::InService, ObservedState::InService { full: false })
    }
}

impl DiskState {
    /// A removed disk counts as lost, whatever is still seen of it: others had to take over what it held before.
    pub(crate) fn new(desired: DesiredState, observed: ObservedState) -> Self {
        let observed = if desired == DesiredState::Removed { ObservedState::Lost } else { observed };
        Self { desired, observed }
    }

    /// The state after `command`.
    pub(crate) fn after(self, command: DiskCommand) -> Self {
        self.wanted(self.desired.after(command))
    }

    /// The state when `desired` is wanted of it.
    pub(crate) fn wanted(self, desired: DesiredState) -> Self {
        Self::new(desired, self.observed)
    }

    /// The state when the disk is seen as `observed`. What was declared lost stays so until it joins anew.
    pub(crate) fn seen(self, observed: ObservedState) -> Self {
        if self.is_lost() { self } else { Self::new(self.desired, observed) }
    }

    /// The state when somebody else sees the disk as `observed`: whoever sees more wrong is right.
    pub(crate) fn also_seen(self, observed: ObservedState) -> Self {
        self.seen(self.observed.max(observed))
    }

    /// What operators want of it.
    pub fn desired(self) -> DesiredState {
        self.desired
    }

    /// What is seen of it.
    pub fn observed(self) -> ObservedState {
        self.observed
    }

    /// The word for people, of a disk that has `slots`. See the module's table.
    pub(crate) fn shown(self, slots: usize) -> &'static str {
        match (self.desired, self.observed) {
            (DesiredState::Removed, _) => "removed",
            (_, ObservedState::Lost) => "out",
            (DesiredState::Offline | DesiredState::OfflineDraining, _) => "offline",
            (_, ObservedState::Absent) => "absent",
            (DesiredState::Draining, _) if slots == 0 => "empty",
            (DesiredState::Draining, _) => "draining",
            (DesiredState::InService, ObservedState::Suspect { .. } | ObservedState::Unreachable { .. }) => "suspect",
            (DesiredState::InService, ObservedState::InService { .. }) => "in",
        }
    }

    /// What the planner makes of it: what is absent keeps its slots until it is declared lost.
    pub(crate) fn planned(self) -> placement::DiskState {
        match (self.desired, self.observed) {
            (DesiredState::Removed, _) | (_, ObservedState::Lost) => placement::DiskState::Out,
            (DesiredState::Draining | DesiredState::OfflineDraining, _) => placement::DiskState::Draining,
            (DesiredState::InService, ObservedState::InService { .. }) => placement::DiskState::In,
            (DesiredState::InService | DesiredState::Offline, _) => placement::DiskState::Suspect,
        }
    }

    /// Whether it does all that is asked of it.
    pub fn is_in_service(self) -> bool {
        self.is_wanted() && matches!(self.observed, ObservedState::InService { .. })
    }

    /// Whether it can be read from.
    pub fn answers(self) -> bool {
        self.is_wanted() && matches!(self.observed, ObservedState::InService { .. } | ObservedState::Suspect { .. })
    }

    /// Whether it can be written to.
    pub fn takes_shards(self) -> bool {
        self.answers() && !self.is_full()
    }

    /// Whether it is worth asking: it may answer again at any moment.
    pub(crate) fn is_open(self) -> bool {
        self.is_wanted() && self.observed < ObservedState::Absent
    }

    /// Whether new shards do not fit.
    pub fn is_full(self) -> bool {
        match self.observed {
            ObservedState::InService { full }
            | ObservedState::Suspect { full }
            | ObservedState::Unreachable { full } => full,
            ObservedState::Absent | ObservedState::Lost => false,
        }
    }

    /// Whether it is to be emptied: new shards had better go elsewhere.
    pub fn is_draining(self) -> bool {
        matches!(self.desired, DesiredState::Draining | DesiredState::OfflineDraining)
    }

    /// Whether others have taken over what it held.
    pub(crate) fn is_lost(self) -> bool {
        self.observed == ObservedState::Lost
    }

    /// Whether the operator has removed it.
    pub(crate) fn is_removed(self) -> bool {
        self.desired == DesiredState::Removed
    }

    /// Whether operators want it to be used.
    pub(crate) fn is_wanted(self) -> bool {
        matches!(self.desired, DesiredState::InService | DesiredState::Draining)
    }
}

#[cfg(test)]
mod tests {
    use placement::DiskState as Planned;

    use super::*;

    const SEEN: [ObservedState; 5] = [
        ObservedState::InService { full: false },
        ObservedState::Suspect { full: false },
        ObservedState::Unreachable { full: false },
        ObservedState::Absent,
        ObservedState::Lost,
    ];

    #[test]
    fn what_is_shown_and_planned_follows_from_what_is_wanted_and_seen() {
        let (none, rest) = (Planned::Out, Planned::Suspect);
        let drain = Planned::Draining;
        let cases = [
            (
                DesiredState::InService,
                ["in", "suspect", "suspect", "absent", "out"],
                [Planned::In, rest, rest, rest, none],
            ),
            (
                DesiredState::Draining,
                ["draining", "draining", "draining", "absent", "out"],
                [drain, drain, drain, drain, none],
            ),
            (
                DesiredState::Offline,
                ["offline", "offline", "offline", "offline", "out"],
                [rest, rest, rest, rest, none],
            ),
            (
                DesiredState::OfflineDraining,
                ["offline", "offline", "offline", "offline", "out"],
                [drain, drain, drain, drain, none],
            ),
            (DesiredState::Removed, ["removed"; 5], [none; 5]),
        ];
        for (desired, shown, planned) in cases {
            let states = SEEN.map(|observed| DiskState::new(desired, observed));
            assert_eq!(states.map(|state| state.shown(1)), shown, "{desired:?}");
            assert_eq!(states.map(DiskState::planned), planned, "{desired:?}");
            let emptied = states.map(|state| state.shown(0));
            assert_eq!(emptied, shown.map(|shown| if shown == "draining" { "empty" } else { shown }), "{desired:?}");
        }
    }

    #[test]
    fn only_disks_that_are_wanted_and_seen_are_used() {
        let used = |desired| {
            SEEN.map(|observed| {
                let state = DiskState::new(desired, observed);
                assert_eq!(state.answers(), state.takes_shards(), "none is full");
                (state.is_in_service(), state.answers(), state.is_open())
            })
        };
        let (all, some, open, none) =
            ((true, true, true), (false, true, true), (false, false, true), (false, false, false));
        assert_eq!(used(DesiredState::InService), [all, some, open, none, none]);
        assert_eq!(used(DesiredState::Draining), [all, some, open, none, none]);
        for desired in [DesiredState::Offline, DesiredState::OfflineDraining, DesiredState::Removed] {
            assert_eq!(used(desired), [none; 5], "{desired:?}");
        }
        let full = DiskState::default().seen(ObservedState::Suspect { full: true });
        assert!(full.answers() && full.is_full() && !full.takes_shards());
    }

    #[test]
    fn a_draining_disk_that_was_away_still_drains() {
        let mut state = DiskState::default().after(DiskCommand::Drain);
        for (observed, shown) in
            [(ObservedState::Absent, "absent"), (ObservedState::InService { full: true }, "draining")]
        {
            state = state.seen(observed);
            assert_eq!(state.shown(1), shown);
        }
        state = state.after(DiskCommand::Offline);
        assert_eq!((state.shown(1), state.is_draining()), ("offline", true));
        assert_eq!(state.after(DiskCommand::Online).shown(1), "draining");
        assert_eq!(state.after(DiskCommand::Undrain).after(DiskCommand::Online).shown(1), "in");
    }

    #[test]
    fn what_is_lost_or_removed_stays_so() {
        let lost = DiskState::default().after(DiskCommand::Offline).seen(ObservedState::Lost);
        assert_eq!(lost.also_seen(ObservedState::InService { full: true }), lost);
        let removed = lost.after(DiskCommand::Remove);
        for command in [DiskCommand::Drain, DiskCommand::Undrain, DiskCommand::Offline, DiskCommand::Online] {
            assert_eq!(removed.after(command), removed, "{command:?}");
        }
        assert_eq!(DiskState::default().after(DiskCommand::Remove), removed);
    }
}
