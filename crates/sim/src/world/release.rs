//! Simulated releases. A machine emulates a release through the highest feature level that it is given at startup.
//!
//! Half of the runs start with the first release or the previous one. Each restart may upgrade or downgrade a machine,
//! while an operator tries to finish the upgrade.

use std::sync::atomic::{AtomicBool, Ordering};

use meta::level::{FIRST, HIGHEST, Level};

use crate::dice::Dice;

/// What a machine has installed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Release {
    /// The highest level that it reaches.
    pub(super) highest: Level,
    /// It is the older one, and was put back when the upgrade was about to be finished: the operator knows that it may
    /// have to go again.
    is_late: bool,
}

impl Release {
    /// This one.
    pub(super) const NEWEST: Self = Self { highest: HIGHEST, is_late: false };
}

/// The upgrade of a world.
pub(super) struct Upgrading {
    dice: Dice,
    /// The highest level of the release that the world begins with.
    first: Level,
    /// Somebody has ordered to finish it.
    is_finishing: AtomicBool,
}

impl Upgrading {
    pub(super) fn new(seed: u64) -> Self {
        let dice = Dice::new(seed);
        let first = dice.pick(&[FIRST, HIGHEST - 1, HIGHEST, HIGHEST]);
        Self { dice, first, is_finishing: AtomicBool::new(false) }
    }

    /// That of a world that has the newest level from the beginning.
    pub(super) fn finished() -> Self {
        Self { first: HIGHEST, ..Self::new(0) }
    }

    /// Whether there is anything to upgrade.
    pub(super) fn is_under_way(&self) -> bool {
        self.first < HIGHEST
    }

    /// What the machine numbered `number` begins with. The bootstrap node decides at which level.
    pub(super) fn first_of(&self, number: usize) -> Release {
        if number == 1 { Release { highest: self.first, is_late: false } } else { self.next() }
    }

    /// What a machine is started with.
    pub(super) fn next(&self) -> Release {
        let highest = self.dice.pick(&[self.first, HIGHEST, HIGHEST]);
        Release { highest, is_late: highest < HIGHEST && self.is_finishing.load(Ordering::Relaxed) }
    }

    /// From now on the older release is put back at the operator's risk.
    pub(super) fn begin_to_finish(&self) {
        self.is_finishing.store(true, Ordering::Relaxed);
    }
}

impl Release {
    /// Whether the operator replaces it when the machine does not get ready, and in the end. Whoever has had the older
    /// one all the time keeps it: then the level cannot have risen.
    pub(super) fn is_late(self) -> bool {
        self.is_late
    }
}
