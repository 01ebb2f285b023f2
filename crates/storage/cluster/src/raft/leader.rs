//! Tracks and logs the current Raft leader.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use placement::NodeId;

use super::heartbeats::Heartbeats;
use super::types::{MetricsWatch, RaftMetrics};

/// Bounds of the backoff before the leader is tried again. A leadership transfer takes only milliseconds.
const RETRY_BACKOFF: [Duration; 2] = [Duration::from_millis(4), Duration::from_millis(50)];

/// A shorter time without a leader causes no warning, because every leadership transfer has one.
const TRANSFER_GRACE: Duration = Duration::from_millis(500);

/// Watches which node is the leader, as far as this node knows. Clones watch and back off independently.
#[derive(Clone)]
pub(super) struct LeaderWatch {
    pub(super) metrics: MetricsWatch,
    heartbeats: Arc<Heartbeats>,
    clock: Arc<dyn Clock>,
    backoff: Duration,
}

impl LeaderWatch {
    pub(super) fn new(metrics: MetricsWatch, heartbeats: Arc<Heartbeats>, clock: Arc<dyn Clock>) -> Self {
        Self { metrics, heartbeats, clock, backoff: RETRY_BACKOFF[0] }
    }

    /// Waits until a leader is known. Returns `None` once Raft has stopped.
    pub(super) async fn known(&mut self) -> Option<NodeId> {
        self.wait_for(|leader| leader.is_some()).await?
    }

    /// Waits until a leader other than `leader` is known, or Raft has stopped.
    pub(super) async fn deposed(&mut self, leader: NodeId) {
        self.wait_for(|known| known.is_some_and(|known| known != leader)).await;
    }

    /// Returns the leader, if any, as soon as it satisfies `condition`. Returns `None` once Raft has stopped.
    async fn wait_for(&mut self, condition: impl Fn(Option<NodeId>) -> bool) -> Option<Option<NodeId>> {
        let select = |metrics: &RaftMetrics| {
            let leader = metrics.running_state.is_ok().then(|| self.heartbeats.leader(metrics));
            leader.is_none_or(&condition).then_some(leader)
        };
        self.metrics.find(select).await?
    }

    /// Sleeps for the retry backoff, which grows with each call.
    pub(super) async fn back_off(&mut self) {
        self.clock.sleep(self.backoff).await;
        self.backoff = (self.backoff * 3 / 2).min(RETRY_BACKOFF[1]);
    }

    /// Resolves after `span`.
    pub(super) fn expiry(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.clock.sleep(span)
    }

    /// Logs leader changes and a failure of Raft, until Raft stops.
    pub(super) async fn log_changes(mut self) {
        let mut last = None;
        while let Some(leader) = self.wait_for(move |leader| leader != last).await {
            let term = self.metrics.borrow().current_term;
            match leader {
                Some(leader) => tracing::info!(leader = leader.0, term, "leader elected"),
                None => {
                    let grace = self.expiry(TRANSFER_GRACE);
                    tokio::select! {
                        biased;
                        _ = self.known() => {}
                        () = grace => tracing::warn!(term, "cluster has no leader"),
                    }
                }
            }
            last = leader;
        }
        if let Err(failure) = &self.metrics.borrow().running_state {
            tracing::error!(failure = failure.to_string(), "Raft has stopped");
        }
    }
}
