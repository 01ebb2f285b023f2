//! Retries reads and proposals during startup until a quorum is available.
//!
//! A client request fails after a timeout, and the client retries it. Nothing retries a startup. Without these retries,
//! the process would exit merely because another node restarted at the wrong time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use meta::{Command, Outcome};

use super::RaftConsensus;

/// Backoff between attempts.
const BACKOFF: Duration = Duration::from_millis(500);

/// A guard. While it exists, reads and proposals on this node wait for a quorum instead of timing out.
pub struct QuorumWait {
    quorum_waits: Arc<AtomicUsize>,
}

impl QuorumWait {
    /// Counts a guard in `quorum_waits`.
    pub(crate) fn begin(quorum_waits: &Arc<AtomicUsize>) -> Self {
        quorum_waits.fetch_add(1, Ordering::AcqRel);
        Self { quorum_waits: quorum_waits.clone() }
    }
}

impl Drop for QuorumWait {
    fn drop(&mut self) {
        self.quorum_waits.fetch_sub(1, Ordering::AcqRel);
    }
}

impl RaftConsensus {
    /// Makes reads and proposals wait for a quorum until the returned guard is dropped.
    pub(crate) fn suspend_timeouts(&self) -> QuorumWait {
        QuorumWait::begin(&self.quorum_waits)
    }

    /// Returns whether to retry a read or a proposal after `error`. If so, it first sleeps for the backoff.
    async fn waits_after(&self, error: &meta::Error) -> bool {
        let passes = matches!(error, meta::Error::NoQuorum | meta::Error::Overloaded | meta::Error::OutcomeUnknown);
        let waits = passes && 0 < self.quorum_waits.load(Ordering::Acquire);
        if waits {
            tracing::warn!(%error, "startup is waiting for a quorum of voters");
            self.env.clock.sleep(BACKOFF).await;
        }
        waits
    }

    pub(super) async fn catch_up_with_retries(&self) -> meta::Result<()> {
        loop {
            match self.catch_up().await {
                Err(error) if self.waits_after(&error).await => {}
                caught_up => return caught_up,
            }
        }
    }

    pub(super) async fn propose_with_retries(&self, command: Command) -> meta::Result<Outcome> {
        // Usually timeouts are not suspended, so propose once without cloning the command for retries.
        if self.quorum_waits.load(Ordering::Acquire) == 0 {
            return self.enqueue(command).await;
        }
        // Setting a document is a compare-and-swap. A repeat fails with a version conflict, and the caller rereads it.
        // A repeat of a command with a remembered result would get new result counts, and so escape the replay limit.
        let is_repeatable = (command.is_replayable() && !command.has_remembered_result()) || command.sets_document();
        loop {
            match self.enqueue(command.clone()).await {
                Err(meta::Error::OutcomeUnknown) if !is_repeatable => return Err(meta::Error::OutcomeUnknown),
                Err(error) if self.waits_after(&error).await => {}
                result => return result,
            }
        }
    }
}
