//! Workers: long-lived loops that may keep a thread busy.

use std::future::Future;
use std::pin::Pin;
use std::thread::JoinHandle;

use tokio::sync::oneshot;

use super::executor;

/// The future that a worker runs.
///
/// It may block its thread for I/O or computation. It must never block on another worker or task, only await them,
/// because a simulation runs them all on one thread.
pub type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// A handle to a running worker. Dropping it detaches the worker.
pub struct Worker(Running);

enum Running {
    Thread {
        thread: JoinHandle<()>,
        /// A channel that closes when the worker's thread ends, even by panic.
        ended: oneshot::Receiver<()>,
    },
    Task(tokio::task::JoinHandle<()>),
}

impl Worker {
    /// Starts a thread for `work`. Needs no runtime.
    #[expect(clippy::disallowed_methods, reason = "this module implements spawning")]
    pub(super) fn start(name: String, work: Work) -> std::io::Result<Self> {
        let (alive, ended) = oneshot::channel();
        let run = move || {
            let _alive: oneshot::Sender<()> = alive;
            executor::run(work);
        };
        let thread = std::thread::Builder::new().name(name).spawn(run)?;
        Ok(Self(Running::Thread { thread, ended }))
    }

    /// Wraps a worker that runs as a task.
    pub(super) fn of_task(handle: tokio::task::JoinHandle<()>) -> Self {
        Self(Running::Task(handle))
    }

    /// Waits for the worker to finish.
    ///
    /// # Panics
    ///
    /// Panics if the worker panicked, so that its panic surfaces.
    pub async fn join(self) {
        let result = match self.0 {
            Running::Thread { thread, ended } => {
                // Nothing is ever sent on this channel: it closes when the worker's thread ends.
                let _ = ended.await;
                thread.join()
            }
            Running::Task(handle) => handle.await.map_err(tokio::task::JoinError::into_panic),
        };
        if let Err(panic) = result {
            std::panic::resume_unwind(panic);
        }
    }
}
