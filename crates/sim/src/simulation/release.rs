//! Simulated releases. A machine emulates a release through the highest feature level that it is given at startup.
//!
//! Half of the runs start with the first release or the previous one. Each restart may upgrade or downgrade a machine,
//! while an operator tries to finish the upgrade.

use std::sync::atomic::{AtomicBool, Ordering};

use meta::level::{FIRST, FeatureLevel, HIGHEST};

use crate::rng::Rng;

/// The release installed on a machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Release {
    /// The highest feature level that the release supports.
    pub(super) highest: FeatureLevel,
    /// Whether this is the older release, reinstalled while the upgrade was being finished. The operator may have to
    /// replace it again.
    is_late: bool,
}

impl Release {
    /// The current release.
    pub(super) const NEWEST: Self = Self { highest: HIGHEST, is_late: false };
}

/// The state of the rolling upgrade in a simulation run.
pub(super) struct Upgrading {
    rng: Rng,
    /// The highest feature level of the initial release.
    first: FeatureLevel,
    /// Whether the operator has requested to finish the upgrade.
    is_finishing: AtomicBool,
}

impl Upgrading {
    pub(super) fn new(seed: u64) -> Self {
        let rng = Rng::new(seed);
        let first = rng.pick(&[FIRST, HIGHEST - 1, HIGHEST, HIGHEST]);
        Self { rng, first, is_finishing: AtomicBool::new(false) }
    }

    /// Returns the upgrade state of a simulation run that has the newest feature level from the start.
    pub(super) fn finished() -> Self {
        Self { first: HIGHEST, ..Self::new(0) }
    }

    /// Returns whether the run starts with an older release.
    pub(super) fn is_under_way(&self) -> bool {
        self.first < HIGHEST
    }

    /// Returns the initial release of machine `number`. The bootstrap node determines the cluster's feature level.
    pub(super) fn first_of(&self, number: usize) -> Release {
        if number == 1 { Release { highest: self.first, is_late: false } } else { self.next() }
    }

    /// Picks the software release for a machine's next start.
    pub(super) fn next(&self) -> Release {
        let highest = self.rng.pick(&[self.first, HIGHEST, HIGHEST]);
        Release { highest, is_late: highest < HIGHEST && self.is_finishing.load(Ordering::Relaxed) }
    }

    /// Marks the upgrade as finishing. From now on, a downgraded machine may fail to start.
    pub(super) fn begin_to_finish(&self) {
        self.is_finishing.store(true, Ordering::Relaxed);
    }
}

impl Release {
    /// Returns whether the operator must replace this release, when the machine fails to start or at the end of the
    /// run. A machine that has had the older release throughout keeps it, because the feature level cannot have risen.
    pub(super) fn is_late(self) -> bool {
        self.is_late
    }
}
