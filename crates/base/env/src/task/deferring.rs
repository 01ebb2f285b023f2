//! [`DeferringSpawn`]: lets a test decide when the blocking work of one future runs.

use std::pin::Pin;

use tokio::sync::mpsc;

use super::{RealSpawn, Spawn, Task, Work, Worker};

/// Blocking work that has not run yet.
pub type DeferredWork = Box<dyn FnOnce() + Send>;

tokio::task_local! {
    static DEFERRED: mpsc::Sender<DeferredWork>;
}

/// Behaves as [`RealSpawn`], except inside [`DeferringSpawn::defer`].
pub struct DeferringSpawn;

impl DeferringSpawn {
    /// Runs `future`, and sends its blocking work to `queue` instead of running it.
    ///
    /// # Panics
    ///
    /// The future panics if the queue is full or closed.
    pub fn defer<F: Future>(queue: mpsc::Sender<DeferredWork>, future: F) -> impl Future<Output = F::Output> {
        DEFERRED.scope(queue, future)
    }
}

impl Spawn for DeferringSpawn {
    fn task(&self, name: &'static str, future: Pin<Box<dyn Future<Output = ()> + Send>>) -> Task {
        RealSpawn.task(name, future)
    }

    fn worker(&self, name: String, work: Work) -> Worker {
        RealSpawn.worker(name, work)
    }

    fn blocking(&self, work: DeferredWork) {
        match DEFERRED.try_with(Clone::clone) {
            Ok(queue) => assert!(queue.try_send(work).is_ok(), "the queue of deferred work is full or closed"),
            Err(_) => RealSpawn.blocking(work),
        }
    }
}
