//! Detects when a node can no longer serve requests, and when a restart would make a sole voter writable again.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::{BasicNode, RaftMetrics};

use super::{Queues, RaftConsensus, decides_alone};

/// How often a node looks whether a disk takes its metadata.
const MIRRORS_PERIOD: Duration = Duration::from_secs(1);

const PANICKED: &str = "a task of the consensus has panicked";

impl RaftConsensus {
    /// Whether the Raft task, or the task behind one of the queues, has ended without a reason. The last metrics of a
    /// Raft task that has panicked say that it runs.
    pub(super) fn has_panicked(&self) -> bool {
        let is_closed = |queues: &Queues| queues.proposals.is_closed() || queues.reads.is_closed();
        let metrics = self.raft.metrics();
        let has_ended = metrics.has_changed().is_err() || self.queues.lock().as_ref().is_some_and(is_closed);
        has_ended && metrics.borrow().running_state.is_ok()
    }

    /// Waits until the consensus has stopped by itself, with no mirror left to write to most likely, and this node can
    /// tell nobody anything any more; says why. A node that decides alone goes on reading what it has, and a condemned
    /// one stays as it is, for inspection: started again it would serve what is wrong. A panic ends a node that decides
    /// alone, too: only a restart brings the task back.
    pub(crate) async fn failed(&self) -> String {
        let mut metrics = self.raft.metrics();
        let is_over = |metrics: &RaftMetrics<u64, BasicNode>| metrics.running_state.is_err() && !decides_alone(metrics);
        let reason = tokio::select! {
            biased;
            over = metrics.wait_for(is_over) => match over {
                Ok(metrics) => metrics.running_state.as_ref().err().map(ToString::to_string),
                Err(_) => self.has_panicked().then(|| PANICKED.to_owned()),
            },
            reason = self.mirrors_or_task_lost() => Some(reason.to_owned()),
            () = self.pages_lost() => {
                Some("some of the metadata is damaged in every copy: the next start takes it from another node".to_owned())
            }
        };
        match reason {
            Some(reason) if self.queues.lock().is_some() && !self.condemned.load(Ordering::Acquire) => reason,
            // It was asked to stop, or condemned.
            _ => std::future::pending().await,
        }
    }

    /// Waits until some of the metadata turns out to be damaged in every copy while there are other nodes. A node that
    /// has known it from its start on has not got it from them, and goes on with what it can read.
    async fn pages_lost(&self) {
        if self.began_damaged {
            return std::future::pending().await;
        }
        while !self.engine.is_damaged() || decides_alone(&self.raft.metrics().borrow()) {
            self.env.clock.sleep(MIRRORS_PERIOD).await;
        }
    }

    /// Waits until no disk takes metadata any more. A mirror may be taken out of service without a write that fails,
    /// and then there is none: a leader refuses all commands, so its Raft would not notice, and lead on for ever.
    /// Also returns when a task has panicked.
    async fn mirrors_or_task_lost(&self) -> &'static str {
        let has_mirror = || self.engine.mirrors().iter().any(|mirror| mirror.in_service);
        while has_mirror() || decides_alone(&self.raft.metrics().borrow()) {
            if self.has_panicked() {
                return PANICKED;
            }
            self.env.clock.sleep(MIRRORS_PERIOD).await;
        }
        "no mirror of the metadata works"
    }

    /// Waits until a node that decides alone, and could not write its metadata any more, could do so after another
    /// start.
    pub(crate) async fn writable_again(&self) {
        loop {
            self.env.clock.sleep(MIRRORS_PERIOD).await;
            let has_stopped = {
                let metrics = self.raft.metrics();
                let metrics = metrics.borrow();
                let has_mirror = self.engine.mirrors().iter().any(|mirror| mirror.in_service);
                decides_alone(&metrics) && !(has_mirror && metrics.running_state.is_ok())
            };
            if !has_stopped || self.condemned.load(Ordering::Acquire) {
                continue;
            }
            let engine = self.engine.clone();
            if self.env.blocking(move || engine.could_start()).await {
                return;
            }
        }
    }
}
