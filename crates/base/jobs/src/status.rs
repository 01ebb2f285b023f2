//! [`JobStatus`], and the rule that distinguishes a job that keeps failing from one with a transient failure.

use std::time::Duration;

use env::UnixMillis;

/// A job keeps failing after this many consecutive failures, if they span at least `FAILING_SPAN_MIN`.
const FAILING_COUNT_MIN: u32 = 3;
const FAILING_SPAN_MIN: Duration = Duration::from_secs(300);

/// Failures lapse when the job has had no round for this multiple of their span. A job that runs only on demand would
/// otherwise keep failing forever. No backoff grows faster than this factor.
const LAPSE_FACTOR: u32 = 4;

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobState {
    /// A pass is in progress, or the job is a service.
    Running,
    /// The job waits for its next pass.
    Idle,
    /// The job has no duty on this node at present. For example, the node is not the leader.
    Standby,
    /// The job has completed its work, or was stopped.
    Finished,
    /// The job has panicked or cannot continue. Only a restart of the node starts it again.
    Dead,
}

/// The status of one job on one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobStatus {
    /// The name of the job.
    pub name: &'static str,
    /// The state of the job.
    pub state: JobState,
    /// The start of the last pass, or of the service.
    pub last_start: Option<UnixMillis>,
    /// The end of the last round that succeeded.
    pub last_success: Option<UnixMillis>,
    /// The number of consecutive rounds that failed while the node had a quorum.
    pub failures: u32,
    /// The time and the message of the last error. A later success does not remove it.
    pub last_error: Option<(UnixMillis, String)>,
    /// Whether the job is dead or keeps failing.
    pub is_failing: bool,
}

/// Consecutive failures. The times are monotonic.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Streak {
    pub(crate) count: u32,
    first: Duration,
    pub(crate) last: Duration,
}

impl Streak {
    pub(crate) fn extend(&mut self, now: Duration) {
        let first = if self.count == 0 { now } else { self.first };
        *self = Self { count: self.count.saturating_add(1), first, last: now };
    }

    /// Returns whether the failures are persistent, given that the job has been inactive for `quiet` since the last.
    pub(crate) fn is_persistent(self, quiet: Duration) -> bool {
        let span = self.last.saturating_sub(self.first);
        FAILING_COUNT_MIN <= self.count && FAILING_SPAN_MIN <= span && quiet <= span.saturating_mul(LAPSE_FACTOR)
    }
}
