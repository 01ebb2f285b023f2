//! Tracks and logs the current Raft leader.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use openraft::{BasicNode, RaftMetrics};
use placement::NodeId;
use tokio::sync::watch;

/// Backoff before the leader is tried again after a failed attempt.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// Watches which node is the leader, as far as this node knows. Clones watch independently.
#[derive(Clone)]
pub(super) struct LeaderWatch {
    metrics: watch::Receiver<RaftMetrics<u64, BasicNode>>,
    clock: Arc<dyn Clock>,
}

impl LeaderWatch {
    pub(super) fn new(metrics: watch::Receiver<RaftMetrics<u64, BasicNode>>, clock: Arc<dyn Clock>) -> Self {
        Self { metrics, clock }
    }

    /// Waits until a leader is known. Returns `None` once Raft has stopped.
    pub(super) async fn known(&mut self) -> Option<NodeId> {
        loop {
            {
                let metrics = self.metrics.borrow_and_update();
                if metrics.running_state.is_err() {
                    return None;
                }
                if let Some(leader) = metrics.current_leader {
                    return Some(NodeId(leader));
                }
            }
            self.metrics.changed().await.ok()?;
        }
    }

    /// Waits until a leader other than `leader` is known, or Raft has stopped.
    pub(super) async fn deposed(&mut self, leader: NodeId) {
        while self.known().await == Some(leader) {
            if self.metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Sleeps for the retry backoff.
    pub(super) async fn back_off(&self) {
        self.clock.sleep(RETRY_BACKOFF).await;
    }

    /// Resolves after `span`.
    pub(super) fn expiry(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.clock.sleep(span)
    }
}

/// Logs leader changes and a failure of Raft, until Raft stops.
pub(super) async fn log_changes(mut metrics: watch::Receiver<RaftMetrics<u64, BasicNode>>) {
    let mut last = None;
    loop {
        let (leader, term, failure) = {
            let metrics = metrics.borrow_and_update();
            let failure = metrics.running_state.as_ref().err().map(ToString::to_string);
            (metrics.current_leader, metrics.current_term, failure)
        };
        if let Some(failure) = failure {
            tracing::error!(failure, "Raft has stopped");
            return;
        }
        if leader != last {
            match leader {
                Some(leader) => tracing::info!(leader, term, "leader elected"),
                None => tracing::warn!(term, "cluster has no leader"),
            }
            last = leader;
        }
        if metrics.changed().await.is_err() {
            return;
        }
    }
}
