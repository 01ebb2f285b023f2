//! The state of a disk: a desired state, which operators set, and an observed state.
//!
//! The two are independent. For example, a draining disk can become absent, and it resumes draining when it returns.
//! [`DiskState::shown`] combines them into the label that operators see:
//!
//! | desired ↓, observed → | in service | suspect, unreachable | absent | lost |
//! |---|---|---|---|---|
//! | in service | `in` | `suspect` | `absent` | `out` |
//! | draining | `draining` | `draining` | `absent` | `out` |
//! | offline, draining or not | `offline` | `offline` | `offline` | `out` |
//! | removed | | | | `removed` |
//!
//! `draining` becomes `empty` when the disk has no slot left. A lost disk that returns joins again and keeps its
//! desired state.
//!
//! The other methods of [`DiskState`] determine whether the disk is used for reads, writes and placement.

use crate::admin::DiskCommand;

/// The state that operators have requested for a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DesiredState {
    /// The disk is in use.
    #[default]
    InService,
    /// The disk stays in use while its shards move to other disks.
    Draining,
    /// The disk is temporarily unused.
    Offline,
    /// The disk is temporarily unused, and its slots are to move to other disks.
    OfflineDraining,
    /// The disk is unused until it is added again.
    Removed,
}

impl DesiredState {
    /// Returns the disk's desired state after the operator's `command`.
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

    /// Returns whether the disk is offline, whether or not it is also draining.
    pub(crate) fn is_offline(self) -> bool {
        matches!(self, Self::Offline | Self::OfflineDraining)
    }
}

/// The observed state of a disk, ordered from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObservedState {
    /// The disk's reads and writes work.
    InService {
        /// Whether the disk has no space for new shards.
        full: bool,
    },
    /// The last write failed, but the disk is still used. Only its own node sees this state.
    Suspect {
        /// Whether the disk has no space for new shards.
        full: bool,
    },
    /// The disk's node does not respond.
    Unreachable {
        /// Whether the disk had no space for new shards when its node last reported.
        full: bool,
    },
    /// The disk is out of service until it returns or is replaced.
    Absent,
    /// The disk was declared lost, and its slots are reassigned. It joins again if it returns.
    Lost,
}

/// The desired and observed state of a disk. `DiskState::new` ensures that a removed disk is never in service.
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
    /// Creates a disk state. A removed disk always counts as lost, because its slots were reassigned before the
    /// removal.
    pub(crate) fn new(desired: DesiredState, observed: ObservedState) -> Self {
        let observed = if desired == DesiredState::Removed { ObservedState::Lost } else { observed };
        Self { desired, observed }
    }

    /// Returns the disk's state after the operator's `command`.
    pub(crate) fn after(self, command: DiskCommand) -> Self {
        self.wanted(self.desired.after(command))
    }

    /// Returns the disk's state with its desired state replaced by `desired`.
    pub(crate) fn wanted(self, desired: DesiredState) -> Self {
        Self::new(desired, self.observed)
    }

    /// Returns the disk's state with its observed state replaced by `observed`. A lost disk stays lost until it joins
    /// again.
    pub(crate) fn seen(self, observed: ObservedState) -> Self {
        if self.is_lost() { self } else { Self::new(self.desired, observed) }
    }

    /// Merges a second observation into the disk's state. The worse observation takes precedence.
    pub(crate) fn also_seen(self, observed: ObservedState) -> Self {
        self.seen(self.observed.max(observed))
    }

    /// Returns the state that operators have requested for the disk.
    pub fn desired(self) -> DesiredState {
        self.desired
    }

    /// Returns the disk's observed state.
    pub fn observed(self) -> ObservedState {
        self.observed
    }

    /// Returns the state label that operators see for a disk that holds `slots` slots. See the table in the module
    /// documentation.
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

    /// Returns the disk's state as input for the placement planner. An absent disk keeps its slots until it is declared
    /// lost.
    pub(crate) fn planned(self) -> placement::DiskState {
        match (self.desired, self.observed) {
            (DesiredState::Removed, _) | (_, ObservedState::Lost) => placement::DiskState::Out,
            (DesiredState::Draining | DesiredState::OfflineDraining, _) => placement::DiskState::Draining,
            (DesiredState::InService, ObservedState::InService { .. }) => placement::DiskState::In,
            (DesiredState::InService | DesiredState::Offline, _) => placement::DiskState::Suspect,
        }
    }

    /// Returns whether the disk is enabled and healthy. It may be full or draining.
    pub fn is_in_service(self) -> bool {
        self.is_wanted() && matches!(self.observed, ObservedState::InService { .. })
    }

    /// Returns whether the disk can serve reads.
    pub fn is_responsive(self) -> bool {
        self.is_wanted() && matches!(self.observed, ObservedState::InService { .. } | ObservedState::Suspect { .. })
    }

    /// Returns whether the disk accepts new shards.
    pub fn takes_shards(self) -> bool {
        self.is_responsive() && !self.is_full()
    }

    /// Returns whether calls to the disk are worth trying. This includes a disk whose node is unreachable.
    pub(crate) fn is_open(self) -> bool {
        self.is_wanted() && self.observed < ObservedState::Absent
    }

    /// Returns whether the disk has no space for new shards.
    pub fn is_full(self) -> bool {
        match self.observed {
            ObservedState::InService { full }
            | ObservedState::Suspect { full }
            | ObservedState::Unreachable { full } => full,
            ObservedState::Absent | ObservedState::Lost => false,
        }
    }

    /// Returns whether the disk is being drained. New shards should preferably go elsewhere.
    pub fn is_draining(self) -> bool {
        matches!(self.desired, DesiredState::Draining | DesiredState::OfflineDraining)
    }

    /// Returns whether the disk was declared lost or removed.
    pub(crate) fn is_lost(self) -> bool {
        self.observed == ObservedState::Lost
    }

    /// Returns whether the operator has removed the disk.
    pub(crate) fn is_removed(self) -> bool {
        self.desired == DesiredState::Removed
    }

    /// Returns whether the disk is enabled, that is, neither offline nor removed.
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
                assert_eq!(state.is_responsive(), state.takes_shards(), "none is full");
                (state.is_in_service(), state.is_responsive(), state.is_open())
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
        assert!(full.is_responsive() && full.is_full() && !full.takes_shards());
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
