//! Fair queuing: a key's requests wait in its own queue instead of the shared queues of CPUs, memory and disks.
//!
//! Each key has four lanes, for small and large reads and writes. While several keys are active, a lane with many
//! connections runs only a window of requests at once. The window is the concurrency beyond which requests become
//! slower instead of more numerous. The node finds it by halving all windows in every second phase.

pub(crate) mod lane;
mod window;

use std::sync::Arc;
use std::time::Duration;

use lane::Lane;
use window::Phase;

/// A phase ends after this time even if a lane has too few samples.
const PHASE_MAX: Duration = Duration::from_secs(4);

/// The lanes that have a window. They change phases together: a lane that varied its window alone would see only its
/// own part of a shared queue, and all windows would grow.
#[derive(Default)]
pub(crate) struct Regulator {
    lanes: Vec<Arc<Lane>>,
    phase: Phase,
    phase_started: Duration,
}

impl Regulator {
    pub(crate) fn is_idle(&self) -> bool {
        self.lanes.is_empty()
    }

    /// Gives `lane` a window if it needs one.
    pub(crate) fn consider(&mut self, lane: &Arc<Lane>, now: Duration) {
        if self.is_idle() {
            (self.phase, self.phase_started) = (Phase::Full, now);
        }
        if lane.regulate(self.phase, now) {
            self.lanes.push(lane.clone());
        }
    }

    /// Removes all windows.
    pub(crate) fn release(&mut self) {
        self.lanes.drain(..).for_each(|lane| lane.release());
    }

    /// Resolves stalls, and starts the next phase when all lanes have enough samples.
    pub(crate) fn tick(&mut self, now: Duration) {
        self.lanes.iter().for_each(|lane| lane.unblock(now));
        if self.phase_started + PHASE_MAX <= now || !self.lanes.iter().any(|lane| lane.needs_samples(now)) {
            (self.phase, self.phase_started) = (self.phase.next(), now);
            if self.phase == Phase::Full && !self.is_idle() {
                // The first lane finds the shared queues shortest. Its window would otherwise stay the largest.
                self.lanes.rotate_left(1);
            }
            self.lanes.retain(|lane| lane.start_phase(self.phase, now));
        }
    }
}

impl Drop for Regulator {
    fn drop(&mut self) {
        self.release();
    }
}
