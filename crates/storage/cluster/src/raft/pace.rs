//! Decides from measured latencies how many operations may be in flight (decision 0092).
//!
//! Concurrent operations hide the latency of links and disks, but make batches smaller. The latencies are minima, so a
//! node that is slow for lack of CPU time keeps one operation in flight, and its batches grow.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use placement::NodeId;

use super::heartbeats::Heartbeats;
use super::types::{MetricsWatch, RaftMetrics};
use crate::rpc::Peers;

/// The latency that justifies one more operation in flight.
const LATENCY_PER_SLOT: Duration = Duration::from_millis(4);

/// Maximum number of batches, or of read rounds, that a node has in flight.
const SLOTS_MAX: u8 = 12;

/// The latencies of this node's reads and commits.
#[derive(Clone)]
pub(super) struct Pace {
    pub(super) clock: Arc<dyn Clock>,
    pub(super) peers: Arc<Peers>,
    pub(super) metrics: MetricsWatch,
    pub(super) heartbeats: Arc<Heartbeats>,
}

impl Pace {
    /// Returns the round trip to the leader or to a quorum, whichever is longer.
    pub(super) fn round_trip(&self) -> Duration {
        let metrics = self.metrics.borrow();
        let to_leader = metrics.current_leader.and_then(|leader| self.peers.round_trip(NodeId(leader)));
        to_leader.max(quorum_round_trip(&self.peers, &metrics)).unwrap_or_default()
    }

    /// Returns the latency that concurrent batches can hide. A sole voter has none, because its log syncs in series.
    pub(super) fn commit_latency(&self) -> Duration {
        let round_trip = self.round_trip();
        if round_trip.is_zero() { round_trip } else { round_trip + self.heartbeats.write_latency() }
    }
}

/// The operations that one task has in flight. They advance only while a method of the window is awaited.
pub(super) struct Window<'a, F> {
    clock: &'a dyn Clock,
    running: FuturesUnordered<F>,
}

impl<'a, F: Future<Output = ()>> Window<'a, F> {
    pub(super) fn new(clock: &'a dyn Clock) -> Self {
        Self { clock, running: FuturesUnordered::new() }
    }

    /// Starts `operation`, and waits until the next one may start. The starts are spread over twice the `latency`, the
    /// duration of a follower's operation, so that a burst does not take all slots.
    pub(super) async fn start(&mut self, operation: F, latency: Duration) {
        self.running.push(operation);
        let slot_count = slot_count(latency);
        if 1 < slot_count {
            let gap = self.clock.sleep(2 * latency / u32::from(slot_count));
            tokio::select! {
                biased;
                () = self.finish() => {}
                () = gap => {}
            }
        }
        while usize::from(slot_count) <= self.running.len() {
            self.running.next().await;
        }
    }

    /// Awaits `work` while the operations continue.
    pub(super) async fn beside<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        tokio::select! {
            biased;
            () = self.finish() => work.await,
            result = &mut work => result,
        }
    }

    /// Waits until all operations have ended.
    pub(super) async fn finish(&mut self) {
        while self.running.next().await.is_some() {}
    }
}

/// Returns how many operations may be in flight if each waits at least for `latency`.
pub(super) fn slot_count(latency: Duration) -> u8 {
    u8::try_from(1 + latency.as_micros() / LATENCY_PER_SLOT.as_micros()).unwrap_or(u8::MAX).min(SLOTS_MAX)
}

/// Returns the time in which a majority of the voters responds to this node, if a majority responds.
pub(super) fn quorum_round_trip(peers: &Peers, metrics: &RaftMetrics) -> Option<Duration> {
    let voters = metrics.membership_config.get_joint_config().last()?;
    let to = |voter: &u64| if *voter == metrics.id { Some(Duration::ZERO) } else { peers.round_trip(NodeId(*voter)) };
    let mut round_trips: Vec<Duration> = voters.iter().filter_map(to).collect();
    round_trips.sort_unstable();
    round_trips.get(voters.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn operations_overlap_only_as_far_as_the_latency_justifies() {
        for (millis, expected) in [(0, 1), (3, 1), (10, 3), (100, 12), (100_000, 12)] {
            let clock = ManualClock::new(UnixMillis(0));
            let mut window = Window::new(&clock);
            {
                let mut filling = pin!(async {
                    loop {
                        window.start(std::future::pending(), Duration::from_millis(millis)).await;
                    }
                });
                (0..100).for_each(|_| assert_eq!(filling.as_mut().now_or_never(), None::<()>));
            }
            assert_eq!(window.running.len(), expected, "{millis} ms");
        }
    }
}
