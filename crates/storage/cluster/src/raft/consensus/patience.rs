//! Retries reads and proposals during startup until a quorum is available.
//!
//! A client request fails after a timeout, and the client retries it. Nothing retries a startup. Without these retries,
//! the process would exit merely because another node restarted at the wrong time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use meta::{Command, Outcome};

use super::RaftConsensus;

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// While it exists, whoever asks this node's consensus waits for a majority.
pub struct Patience {
    patient: Arc<AtomicUsize>,
}

impl Drop for Patience {
    fn drop(&mut self) {
        self.patient.fetch_sub(1, Ordering::AcqRel);
    }
}

impl RaftConsensus {
    /// Has everybody wait for a majority, until the value is dropped.
    pub(crate) fn be_patient(&self) -> Patience {
        self.patient.fetch_add(1, Ordering::AcqRel);
        Patience { patient: self.patient.clone() }
    }

    /// After an error: whether to try again, which is so after a pause.
    async fn waits_after(&self, error: &meta::Error) -> bool {
        let passes = matches!(error, meta::Error::NoQuorum | meta::Error::Overloaded | meta::Error::Undecided);
        let waits = passes && 0 < self.patient.load(Ordering::Acquire);
        if waits {
            tracing::warn!(%error, "the start waits for a majority of the nodes that decide");
            self.env.clock.sleep(PAUSE).await;
        }
        waits
    }

    pub(super) async fn catch_up_patiently(&self) -> meta::Result<()> {
        loop {
            match self.catch_up().await {
                Err(error) if self.waits_after(&error).await => {}
                caught_up => return caught_up,
            }
        }
    }

    pub(super) async fn propose_patiently(&self, command: Command) -> meta::Result<Outcome> {
        // Most proposals are made when nobody is patient: they are not copied.
        if self.patient.load(Ordering::Acquire) == 0 {
            return self.enqueue(command).await;
        }
        // A document is compared before it is set: who sets it twice is told that it has changed, and reads it again.
        let is_repeatable = command.is_replayable() || command.sets_document();
        loop {
            match self.enqueue(command.clone()).await {
                Err(meta::Error::Undecided) if !is_repeatable => return Err(meta::Error::Undecided),
                Err(error) if self.waits_after(&error).await => {}
                answer => return answer,
            }
        }
    }
}
