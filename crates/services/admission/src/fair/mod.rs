//! Fair queuing: a key's requests wait in its own queue instead of the shared queues of CPUs, memory and disks.
//!
//! Each key has four lanes, for small and large reads and writes. While several keys are active, a lane with many
//! connections runs only a window of requests at once. The window is the concurrency beyond which requests become
//! slower instead of more numerous. The node finds it by halving all windows in every second phase. A window
//! is smaller still while it delays a bystander: a key that is continuously busy on few connections.

pub(crate) mod lane;
mod timings;
mod trend;
mod window;

use std::sync::Arc;
use std::time::Duration;

use lane::Lane;
use timings::Phase;

/// A phase ends after this time even if a lane has too few samples. The half phase lasts this long while even the
/// smallest full windows are too large. The full phases then delay too few requests to decide a bystander's p99.
const PHASE_MAX: Duration = Duration::from_secs(4);

/// The lanes that have a window, and the bystanders. They change phases together: a lane that varied its window alone
/// would see only its own part of a shared queue, and all windows would grow.
#[derive(Default)]
pub(crate) struct Regulator {
    lanes: Vec<Arc<Lane>>,
    phase: Phase,
    phase_started: Duration,
    /// Whether the last survey found a busy key without a window. Only such a key justifies a long half phase.
    has_busy_bystander: bool,
}

impl Regulator {
    pub(crate) fn is_idle(&self) -> bool {
        self.lanes.is_empty()
    }

    /// Examines the lanes of each active key.
    pub(crate) fn survey<'a>(&mut self, keys: impl Iterator<Item = &'a [Arc<Lane>]>, now: Duration) {
        self.has_busy_bystander = false;
        for lanes in keys {
            self.has_busy_bystander |=
                lanes.iter().any(|lane| lane.is_busy()) && !lanes.iter().any(|lane| lane.has_window());
            self.consider(lanes, now);
        }
    }

    /// Gives a window to each lane of one key that needs it. The busy lanes of a key without windows are bystanders.
    fn consider(&mut self, lanes: &[Arc<Lane>], now: Duration) {
        if self.is_idle() {
            (self.phase, self.phase_started) = (Phase::Full, now);
        }
        self.lanes.extend(lanes.iter().filter(|lane| lane.regulate(self.phase, now)).cloned());
        if lanes.iter().any(|lane| lane.has_window()) {
            lanes.iter().filter(|lane| !lane.has_window()).for_each(|lane| lane.release());
        } else if !self.is_idle() {
            self.lanes.extend(lanes.iter().filter(|lane| lane.observe(self.phase, now)).cloned());
        }
    }

    /// Removes all windows.
    pub(crate) fn release(&mut self) {
        self.lanes.drain(..).for_each(|lane| lane.release());
    }

    /// Resolves stalls, and starts the next phase when all lanes have enough samples.
    pub(crate) fn tick(&mut self, now: Duration) {
        self.lanes.retain(|lane| lane.is_timed());
        if !self.lanes.iter().any(|lane| lane.has_window()) {
            return self.release();
        }
        self.lanes.iter().for_each(|lane| lane.unblock(now));
        if self.phase_started + PHASE_MAX <= now || !self.lanes.iter().any(|lane| lane.needs_samples(self.phase, now)) {
            let may_extend = self.phase == Phase::Half && now < self.phase_started + PHASE_MAX;
            if may_extend && self.has_busy_bystander && self.lanes.iter().all(|lane| lane.accepts_long_half()) {
                return;
            }
            (self.phase, self.phase_started) = (self.phase.next(), now);
            if self.phase == Phase::Full {
                // The first lane finds the shared queues shortest. Its window would otherwise stay the largest.
                self.lanes.rotate_left(1);
            }
            let bystanders = self.lanes.iter().filter_map(|lane| lane.interference(now));
            let worst = bystanders.max_by(|left, right| left.slowdown.total_cmp(&right.slowdown));
            self.lanes.retain(|lane| lane.start_phase(self.phase, worst, now));
        }
    }
}

impl Drop for Regulator {
    fn drop(&mut self) {
        self.release();
    }
}
