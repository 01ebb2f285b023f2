//! [`Signals`]: the process signals that stop the server or start a scrub.

use anyhow::Context;
use store::Maintenance;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The signals that a server reacts to.
pub(crate) struct Signals {
    terminate: Signal,
    interrupt: Signal,
    scrub: Signal,
}

impl Signals {
    pub(crate) fn install() -> anyhow::Result<Self> {
        let install = |kind| signal(kind).context("cannot install a signal handler");
        Ok(Self {
            terminate: install(SignalKind::terminate())?,
            interrupt: install(SignalKind::interrupt())?,
            scrub: install(SignalKind::user_defined1())?,
        })
    }

    /// Returns when the process is asked to end.
    pub(crate) async fn end(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for a shutdown signal. Starts a scrub on each SIGUSR1 in the meantime.
    pub(crate) async fn wait_for_end(&mut self, maintenance: &Maintenance) {
        loop {
            tokio::select! {
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.scrub.recv() => maintenance.scrubber().begin(),
            }
        }
    }
}
