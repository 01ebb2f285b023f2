//! [`Tolerances`]: the fault tolerance of each pool, and of the cluster as a whole.

use std::collections::BTreeSet;

use meta::record::{PoolState, StorageClass};
use placement::{FaultTolerance, Profile};

use super::assessment::Assessment;

/// The fault tolerance of one pool on disks.
pub(super) struct PoolTolerance {
    /// The storage class that opened the pool.
    pub(super) class: StorageClass,
    pub(super) state: PoolState,
    pub(super) profile: Profile,
    pub(super) assessment: Assessment,
}

/// The fault tolerance of all pools on disks.
pub(super) struct Tolerances {
    /// The open pool of the class STANDARD.
    pub(super) standard: PoolTolerance,
    pub(super) others: Vec<PoolTolerance>,
}

impl Tolerances {
    /// Returns the failures after which all pools can be read, and those after which all open pools can be written.
    /// `figure` selects one of the tolerances of each pool.
    pub(super) fn weakest(&self, figure: fn(&Assessment) -> FaultTolerance) -> FaultTolerance {
        self.others.iter().fold(figure(&self.standard.assessment), |weakest, pool| {
            let tolerance = figure(&pool.assessment);
            let writes = if pool.state == PoolState::Open { tolerance.writes } else { weakest.writes };
            weakest.and(FaultTolerance { writes, ..tolerance })
        })
    }

    /// Returns an open pool that cannot be written. The pool of the class STANDARD comes first.
    pub(super) fn unwritable(&self) -> Option<&PoolTolerance> {
        let mut pools = std::iter::once(&self.standard).chain(&self.others);
        pools.find(|pool| pool.state == PoolState::Open && pool.assessment.expected.writes.is_none())
    }

    /// Returns a pool that cannot be read. The pool of the class STANDARD comes first.
    pub(super) fn unreadable(&self) -> Option<&PoolTolerance> {
        std::iter::once(&self.standard).chain(&self.others).find(|pool| pool.assessment.expected.reads.is_none())
    }

    /// Describes the closed pools that tolerate fewer failures than new objects do. Returns an empty string if there
    /// are none.
    pub(super) fn weaker_closed_pools(&self) -> String {
        let closed = self.weaker().filter(|pool| pool.state != PoolState::Open);
        let profiles: BTreeSet<Profile> = closed.map(|pool| pool.profile).collect();
        let profiles: Vec<String> = profiles.iter().map(Profile::to_string).collect();
        if profiles.is_empty() {
            return String::new();
        }
        format!("objects that have not been rewritten yet are stored as {}", profiles.join(" or "))
    }

    /// Describes each storage class that tolerates fewer failures than the class STANDARD.
    pub(super) fn weaker_classes(&self) -> impl Iterator<Item = String> {
        let open = self.weaker().filter(|pool| pool.state == PoolState::Open);
        open.map(|pool| format!("class {} is stored as {}", pool.class, pool.profile))
    }

    fn weaker(&self) -> impl Iterator<Item = &PoolTolerance> {
        let standard = self.standard.assessment.of_slots;
        self.others.iter().filter(move |pool| standard.and(pool.assessment.of_slots).reads != standard.reads)
    }
}
