//! [`Lane`]: the passes over one source for one rank, and the rests between them. It performs no I/O.

use std::collections::VecDeque;
use std::time::Duration;

use super::search::{Search, StripeTask};
use super::step::{Load, StepLimit};
use crate::maintenance::repair::RepairProgress;

/// The ratio of the rest after a pass to the time that it spent on searching and on stripes that failed.
const REST_FACTOR: u32 = 10;

/// After this many passes in a row that were outdated before they ended, even a change waits for a short rest.
const OUTDATED_MAX: u32 = 2;

/// The bounds of the delay before a failed search is repeated.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);

/// Why a pass is wanted. A change outranks routine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Routine,
    /// The topology has changed, or an operator or an audit has asked for the pass.
    Change,
}

/// The state of the search of a pass.
pub(super) enum Searching {
    /// The next page can be read from this monotonic time on.
    Due(Box<Search>, Duration),
    /// A page is being read.
    Reading,
    Ended,
}

/// One pass in progress.
pub(super) struct Pass {
    pub(super) cause: Cause,
    pub(super) searching: Searching,
    /// The stripes that were found and not started. There are at most those of one page.
    pub(super) tasks: VecDeque<StripeTask>,
    pub(super) running: Load,
    pub(super) step_limit: StepLimit,
    /// The time until which the next step saves up the rate. The charges of other lanes do not extend it.
    pub(super) saves_until: Option<Duration>,
    /// Whether the search continues only after the running stripes have ended.
    pub(super) awaits_tasks: bool,
    pub(super) progress: RepairProgress,
    /// Whether the pass has left no work to other lanes or to a later time, so that it has seen every waiting stripe.
    pub(super) is_exhaustive: bool,
    /// The time spent on searching and on stripes that failed.
    pub(super) overhead: Duration,
    /// The delay after the last search if that has failed, and zero otherwise.
    pub(super) retry_delay: Duration,
}

impl Pass {
    pub(super) fn new(cause: Cause, searching: Searching) -> Self {
        Self {
            cause,
            searching,
            tasks: VecDeque::new(),
            running: Load::default(),
            step_limit: StepLimit::INITIAL,
            saves_until: None,
            awaits_tasks: false,
            progress: RepairProgress::default(),
            is_exhaustive: true,
            overhead: Duration::ZERO,
            retry_delay: Duration::ZERO,
        }
    }

    /// Keeps the position of a search that has failed at `now`, and delays its next attempt.
    pub(super) fn retry(&mut self, search: Box<Search>, now: Duration) {
        self.retry_delay = (self.retry_delay * 2).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
        self.searching = Searching::Due(search, now + self.retry_delay);
    }

    fn is_finished(&self) -> bool {
        matches!(self.searching, Searching::Ended) && self.tasks.is_empty() && self.running.stripes == 0
    }
}

/// The state of one lane. Times are on the monotonic clock.
#[derive(Default)]
pub(super) struct Lane {
    pub(super) pass: Option<Pass>,
    /// The cause of the next pass. A pass in progress is never restarted, so that every pass ends.
    wanted: Option<Cause>,
    pub(super) ended_at: Duration,
    /// The times from which a routine pass, and a pass for a change, may begin.
    routine_at: Duration,
    change_at: Duration,
    outdated_count: u32,
}

impl Lane {
    /// Requests a pass.
    pub(super) fn wake(&mut self, cause: Cause) {
        self.wanted = self.wanted.max(Some(cause));
        if let (Cause::Change, Some(Pass { searching: Searching::Due(_, due), .. })) = (cause, &mut self.pass) {
            *due = Duration::ZERO;
        }
    }

    /// Returns whether a pass is neither in progress nor requested.
    pub(super) fn is_asleep(&self) -> bool {
        self.pass.is_none() && self.wanted.is_none()
    }

    /// Returns the time at which the requested pass may begin.
    pub(super) fn due(&self) -> Option<Duration> {
        let cause = self.wanted.filter(|_| self.pass.is_none())?;
        Some(if cause == Cause::Change { self.change_at } else { self.routine_at })
    }

    /// Returns the cause of the pass that must begin at `now`, if any.
    pub(super) fn take_due(&mut self, now: Duration) -> Option<Cause> {
        self.due().filter(|due| *due <= now).and_then(|_| self.wanted.take())
    }

    /// Ends the pass if it is finished, and returns it. The next routine pass waits at least `rest_min`.
    pub(super) fn take_finished(&mut self, now: Duration, rest_min: Duration) -> Option<Pass> {
        let pass = self.pass.take_if(|pass| pass.is_finished())?;
        self.outdated_count = if self.wanted == Some(Cause::Change) { self.outdated_count + 1 } else { 0 };
        self.ended_at = now;
        self.routine_at = now + rest_min.max(pass.overhead * REST_FACTOR);
        self.change_at = if OUTDATED_MAX < self.outdated_count { now + pass.overhead } else { now };
        Some(pass)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// Runs the due pass of `lane` for a minute without success, and returns the time of its end.
    fn fail_for_a_minute(lane: &mut Lane, meanwhile: Cause) -> Duration {
        let now = lane.due().unwrap();
        let cause = lane.take_due(now).unwrap();
        lane.pass = Some(Pass { overhead: 60 * SECOND, ..Pass::new(cause, Searching::Ended) });
        lane.wake(meanwhile);
        assert_eq!(lane.due(), None, "a pass in progress is not restarted");
        lane.take_finished(now + 60 * SECOND, SECOND).unwrap();
        now + 60 * SECOND
    }

    #[test]
    fn a_failing_lane_rests_until_something_changes() {
        let mut lane = Lane::default();
        lane.wake(Cause::Routine);
        let end = fail_for_a_minute(&mut lane, Cause::Routine);
        assert_eq!((lane.take_due(end), lane.due()), (None, Some(end + 600 * SECOND)));
        lane.wake(Cause::Change);
        assert_eq!(lane.take_due(end), Some(Cause::Change));
    }

    #[test]
    fn constant_changes_leave_half_of_the_time_to_later_lanes() {
        let mut lane = Lane::default();
        lane.wake(Cause::Change);
        let rests = [(); 4].map(|()| {
            let end = fail_for_a_minute(&mut lane, Cause::Change);
            (lane.due().unwrap() - end).as_secs()
        });
        assert_eq!(rests, [0, 0, 60, 60]);
    }
}
