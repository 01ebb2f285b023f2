//! Detects when a node can no longer serve requests, and when a restart would make a sole voter writable again.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::Fatal;

use super::{Queues, RaftConsensus, leads_alone};
use crate::raft::types::RaftMetrics;

/// Interval between checks of the metadata mirrors.
const MIRRORS_PERIOD: Duration = Duration::from_secs(1);

const PANICKED: &str = "a consensus task panicked";

impl RaftConsensus {
    /// Returns whether the state machine has panicked, or whether the Raft task or a task that serves a queue has ended
    /// without reporting an error. After a panic, the last metrics of the Raft task still show it as running.
    pub(super) fn has_panicked(&self) -> bool {
        if self.state_machine.has_panicked() {
            return true;
        }
        let is_closed =
            |queues: &Queues| queues.proposals.is_closed() || queues.reads.is_closed() || self.merger.is_closed();
        let mut metrics = self.metrics();
        let has_ended = metrics.has_ended() || self.queues.lock().as_ref().is_some_and(is_closed);
        has_ended && matches!(metrics.borrow().running_state, Ok(()) | Err(Fatal::Panicked))
    }

    /// Returns whether this node's log has hung for `span`, in a cluster that can commit without it. The node can still
    /// apply those entries, so its reads need not reveal the fault.
    pub(crate) fn is_log_left_behind(&self, span: Duration) -> bool {
        self.heartbeats.log_hangs(span) && !leads_alone(&self.metrics().borrow())
    }

    /// Waits until the consensus has failed and this node can no longer serve requests, and returns the reason. The
    /// usual cause is that no mirror is writable.
    ///
    /// A sole voter continues to serve reads instead, unless a task has panicked: only a restart restores the task. A
    /// diverged (condemned) node stays up for inspection, because it would serve wrong data after a restart.
    pub(crate) async fn failed(&self) -> String {
        let reason = tokio::select! {
            biased;
            failure = self.raft_error() => failure.or_else(|| self.has_panicked().then(|| PANICKED.to_owned())),
            reason = self.mirrors_or_task_lost() => Some(reason.to_owned()),
            () = self.pages_lost() => {
                Some("metadata is corrupt in every local copy: a restart restores it from another node".to_owned())
            }
        };
        match reason {
            Some(reason) if self.queues.lock().is_some() && !self.condemned.load(Ordering::Acquire) => reason,
            // There is no failure to report: the node is shutting down, or has diverged.
            _ => std::future::pending().await,
        }
    }

    /// Waits until the Raft task ends, and returns its error unless this node is the sole voter.
    async fn raft_error(&self) -> Option<String> {
        // These metrics rarely change, whereas every commit changes the full ones.
        let mut role = self.raft.server_metrics();
        while role.changed().await.is_ok() {}
        let error = |metrics: &RaftMetrics| {
            metrics.running_state.as_ref().err().filter(|_| !leads_alone(metrics)).map(ToString::to_string)
        };
        self.metrics().find(error).await
    }

    /// Waits until some metadata is damaged in every local copy, unless this node is the sole voter. Never returns if
    /// the damage existed at startup: the restore from peers has then failed, and the node serves what it can read.
    async fn pages_lost(&self) {
        if self.started_damaged {
            return std::future::pending().await;
        }
        while !self.engine.is_damaged() || leads_alone(&self.metrics().borrow()) {
            self.env.clock.sleep(MIRRORS_PERIOD).await;
        }
    }

    /// Waits until no metadata mirror is in service, or a task has panicked.
    ///
    /// The last mirror can be taken out of service without a failed write. A leader then refuses all commands, so Raft
    /// would never see an error, and the node would stay leader forever.
    async fn mirrors_or_task_lost(&self) -> &'static str {
        while self.engine.is_writable() || leads_alone(&self.metrics().borrow()) {
            if self.has_panicked() {
                return PANICKED;
            }
            self.env.clock.sleep(MIRRORS_PERIOD).await;
        }
        "no metadata mirror is in service"
    }

    /// Returns whether this node is the sole voter, and its log or Raft has stopped. Other voters exit in that state.
    pub(crate) fn has_stopped_alone(&self) -> bool {
        let (is_log_writable, metrics) = (self.engine.is_writable(), self.metrics());
        let metrics = metrics.borrow();
        leads_alone(&metrics) && !(is_log_writable && metrics.running_state.is_ok())
    }

    /// Waits until a sole voter that can no longer write its metadata could do so again after a restart.
    pub(crate) async fn writable_again(&self) {
        loop {
            self.env.clock.sleep(MIRRORS_PERIOD).await;
            if !self.has_stopped_alone() || self.condemned.load(Ordering::Acquire) {
                continue;
            }
            let engine = self.engine.clone();
            if self.env.blocking(move || engine.could_start()).await {
                return;
            }
        }
    }
}
