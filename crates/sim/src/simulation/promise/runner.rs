//! [`Runner`]: one simulated host that runs all requests of a trial, one after another.
//!
//! Turmoil keeps a link between every two hosts, including finished clients, and visits all links in each step. With a
//! client per request, the cost of a step would grow with the square of the number of requests.

use std::cell::Cell;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use tokio::sync::{mpsc, oneshot};

use crate::oracle::Violation;
use crate::simulation::machine::Machine;
use crate::simulation::{TIMEOUT, step};

/// The handle of the host.
pub(in crate::simulation) struct Runner(mpsc::Sender<LocalBoxFuture<'static, ()>>);

impl Runner {
    /// Adds the host to `sim`.
    pub(in crate::simulation) fn start(sim: &mut turmoil::Sim<'_>) -> Self {
        let (sender, receiver) = mpsc::channel::<LocalBoxFuture<'static, ()>>(1);
        let receiver = Cell::new(Some(receiver));
        sim.host("runner", move || {
            let mut receiver = receiver.take().expect("the host is never restarted");
            async move {
                while let Some(work) = receiver.recv().await {
                    work.await;
                }
                Ok(())
            }
        });
        Self(sender)
    }

    /// Advances the simulation until `work` has finished, and returns its result.
    pub(in crate::simulation) fn run<T: 'static>(
        &self,
        sim: &mut turmoil::Sim<'_>,
        machines: &[Arc<Machine>],
        work: impl Future<Output = T> + 'static,
    ) -> Result<T, Violation> {
        let (sender, mut result) = oneshot::channel();
        let queued = self.0.try_send(Box::pin(async move { drop(sender.send(work.await)) }));
        assert!(queued.is_ok(), "the previous request has finished");
        let until = sim.elapsed() + TIMEOUT;
        while sim.elapsed() <= until {
            step(sim, machines)?;
            if let Ok(value) = result.try_recv() {
                return Ok(value);
            }
        }
        Err(Violation(format!("a request did not finish within {TIMEOUT:?}")))
    }
}
