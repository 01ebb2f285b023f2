//! [`Pacer`]: limits the rewriter's use of the disks and the CPU, so that clients and repair come first.

use std::sync::Arc;
use std::time::Duration;

use env::{Clock, Throttle};
use meta::command::{DocumentState, SetDocument};
use meta::{Command, View, level, query};
use parking_lot::Mutex;

use super::Rewriter;
use crate::error::{Error, Result};
use crate::maintenance::work_progress::WorkProgress;

/// The time for which the rewriter works before it rests, and the longest rest.
const WORK_SPAN: Duration = Duration::from_millis(50);
const REST_MAX: Duration = Duration::from_secs(1);

/// The length of a rest, in percent of the work before it. Clients that saturate the disks get little done during a
/// span, so the rests alone must leave them 60% of their throughput.
const REST_PERCENT: u32 = 150;

/// The rewriter waits until repair has placed no shard for this time.
const REPAIR_QUIET: Duration = Duration::from_millis(500);

/// Name of the document that holds the rate limit: a version byte, then bytes per second as a little-endian `u64`.
const RATE_DOCUMENT: &str = "rewriter/rate";
const RATE_VERSION: u8 = 1;

/// The delays of all copies on one node. They rest at the same time, so that clients have the node to themselves for
/// more than half of the time.
pub(crate) struct Pacer {
    clock: Arc<dyn Clock>,
    progress: Arc<WorkProgress>,
    /// Returns whether a storage node is repairing.
    is_repair_elsewhere: Box<dyn Fn() -> bool + Send + Sync>,
    cycle: Mutex<Cycle>,
    /// This node's rate limit in bytes per second, and its token bucket.
    limit: Mutex<Option<(u64, Arc<Throttle>)>>,
}

/// One span of work and the rest that follows it, in monotonic time.
struct Cycle {
    work_began: Duration,
    /// The end of the rest, once the span is over.
    rest_ends: Option<Duration>,
}

impl Cycle {
    fn starting(now: Duration) -> Self {
        Self { work_began: now, rest_ends: None }
    }

    /// Makes the rest begin at `now`, in proportion to the work before it.
    fn rest_from(&mut self, now: Duration) {
        let worked = now.saturating_sub(self.work_began);
        self.rest_ends = Some(now + (worked * REST_PERCENT / 100).min(REST_MAX));
    }

    fn rest_left(&self, now: Duration) -> Duration {
        self.rest_ends.map_or(Duration::ZERO, |end| end.saturating_sub(now))
    }
}

impl Pacer {
    pub(super) fn new(
        clock: Arc<dyn Clock>,
        progress: Arc<WorkProgress>,
        is_repair_elsewhere: Box<dyn Fn() -> bool + Send + Sync>,
    ) -> Self {
        Self {
            cycle: Mutex::new(Cycle::starting(clock.monotonic())),
            clock,
            progress,
            is_repair_elsewhere,
            limit: Mutex::default(),
        }
    }

    /// Sets this node's rate limit, in bytes per second.
    pub(super) fn set_limit(&self, rate: Option<u64>) {
        let mut limit = self.limit.lock();
        if limit.as_ref().map(|(rate, _)| *rate) != rate {
            *limit = rate.map(|rate| (rate, Arc::new(Throttle::new(self.clock.clone(), rate))));
        }
    }

    /// Starts a new span of work after an idle period, which needs no rest.
    pub(crate) fn resume(&self) {
        let (mut cycle, now) = (self.cycle.lock(), self.clock.monotonic());
        if cycle.rest_left(now).is_zero() {
            *cycle = Cycle::starting(now);
        }
    }

    /// Records the end of a step. A step that outlasts its span counts as work, so the rest begins again.
    pub(crate) fn note_step_end(&self) {
        let (mut cycle, now) = (self.cycle.lock(), self.clock.monotonic());
        if !cycle.rest_left(now).is_zero() {
            cycle.rest_from(now);
        }
    }

    /// Returns whether repair or a rebuild is making progress on this node or on a storage node.
    pub(super) fn yields_to_repair(&self) -> bool {
        self.progress.last_repair().is_some_and(|time| self.clock.monotonic() < time + REPAIR_QUIET)
            || (self.is_repair_elsewhere)()
    }

    /// Waits until the next step may copy `bytes`. The caller must hold no memory, because repair may need it.
    pub(crate) async fn wait_for_turn(&self, bytes: u64) {
        while self.yields_to_repair() {
            self.clock.sleep(REPAIR_QUIET).await;
        }
        while let Some(rest) = self.rest_due() {
            self.clock.sleep(rest).await;
        }
        // The bytes are charged one second's worth at a time, so that a new limit takes effect within seconds.
        let mut left = bytes;
        while 0 < left {
            let Some((rate, throttle)) = self.limit.lock().clone() else { return };
            let charge = left.min(rate.max(1));
            throttle.pass(charge).await;
            left -= charge;
        }
    }

    /// Returns the remainder of the current rest, or starts a rest if a span of work is over.
    fn rest_due(&self) -> Option<Duration> {
        let (mut cycle, now) = (self.cycle.lock(), self.clock.monotonic());
        match cycle.rest_ends {
            Some(end) if end <= now => *cycle = Cycle::starting(now),
            None if cycle.work_began + WORK_SPAN <= now => cycle.rest_from(now),
            _ => {}
        }
        Some(cycle.rest_left(now)).filter(|rest| !rest.is_zero())
    }
}

impl Rewriter {
    /// Limits rewriting in the whole cluster to `rate` bytes of objects per second, or removes the limit. Durable on
    /// return. The nodes apply the limit within seconds.
    ///
    /// # Errors
    ///
    /// `InvalidRequest` for a rate of 0, `UpgradeUnfinished`, or `Unavailable` when the metadata cannot be changed.
    pub async fn set_rate(&self, rate: Option<u64>) -> Result<()> {
        self.store().require_level(level::CLASSES)?;
        if rate == Some(0) {
            return Err(Error::InvalidRequest(
                "the rate must be at least 1 byte per second; `stonecrop admin rebalance pause` stops rewriting",
            ));
        }
        let name = RATE_DOCUMENT.to_owned();
        let command = SetDocument { name, expected: DocumentState::Any, value: rate.map(encode_rate) };
        self.store().metadata().propose(Command::SetDocument(command)).await?;
        Ok(())
    }
}

/// Returns the cluster's rate limit for rewriting, in bytes per second.
pub(super) fn read_rate(view: &dyn View) -> meta::Result<Option<u64>> {
    let Some(document) = query::document(view, RATE_DOCUMENT)? else { return Ok(None) };
    decode_rate(&document.value).map(Some).ok_or(meta::Error::Inconsistent("the rewriter's rate limit is malformed"))
}

fn encode_rate(rate: u64) -> Vec<u8> {
    [RATE_VERSION].into_iter().chain(rate.to_le_bytes()).collect()
}

fn decode_rate(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.strip_prefix(&[RATE_VERSION])?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};

    use super::*;
    use crate::maintenance::shard_work::{Reason, Tally};

    fn pacer() -> Pacer {
        Pacer::new(Arc::new(ManualClock::new(UnixMillis(0))), Arc::default(), Box::new(|| false))
    }

    #[tokio::test]
    async fn the_rewriter_works_for_two_fifths_of_the_time() {
        let pacer = pacer();
        pacer.clock.sleep(Duration::from_secs(100)).await;
        pacer.resume();
        for _ in 0..1000 {
            pacer.clock.sleep(Duration::from_millis(10)).await;
            pacer.wait_for_turn(1 << 20).await;
        }
        assert_eq!(pacer.clock.monotonic(), Duration::from_secs(125));
    }

    #[tokio::test]
    async fn a_rest_begins_when_the_last_running_step_has_ended() {
        let pacer = pacer();
        pacer.clock.sleep(WORK_SPAN).await;
        assert_eq!(pacer.rest_due(), Some(Duration::from_millis(75)));
        pacer.clock.sleep(Duration::from_millis(30)).await;
        pacer.note_step_end();
        pacer.wait_for_turn(0).await;
        assert_eq!(pacer.clock.monotonic(), Duration::from_millis(80 + 120));
        pacer.note_step_end();
        assert_eq!(pacer.rest_due(), None, "a step within its span causes no rest");
    }

    #[tokio::test]
    async fn a_rate_limit_bounds_the_bytes() {
        let pacer = pacer();
        pacer.set_limit(Some(1000));
        for _ in 0..10 {
            pacer.wait_for_turn(10_000).await;
        }
        assert_eq!(pacer.clock.monotonic().as_secs(), 99, "the first second is a burst");
    }

    #[tokio::test]
    async fn repair_comes_first_but_rebalancing_does_not() {
        let pacer = pacer();
        let placed = Tally { shards: 1, bytes: 1 };
        pacer.progress.add_placed(Reason::Move, pacer.clock.monotonic(), placed);
        assert!(!pacer.yields_to_repair());
        pacer.progress.add_placed(Reason::Rebuild, pacer.clock.monotonic(), placed);
        assert!(pacer.yields_to_repair());
        pacer.wait_for_turn(0).await;
        assert!(REPAIR_QUIET <= pacer.clock.monotonic() && !pacer.yields_to_repair());
    }

    #[test]
    fn golden_rate_document() {
        assert_eq!(encode_rate(0x0102), [1, 2, 1, 0, 0, 0, 0, 0, 0]);
        assert_eq!(decode_rate(&encode_rate(u64::MAX)), Some(u64::MAX));
        assert_eq!(decode_rate(&[2, 2, 1, 0, 0, 0, 0, 0, 0]), None);
        assert_eq!(decode_rate(&[1, 2]), None);
    }
}
