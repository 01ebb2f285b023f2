//! The background worker for compaction, index merges and checkpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::oneshot;

use crate::checkpointer::Checkpointer;
use crate::compact::{Compactor, SweepStep};
use crate::config::Maintenance;
use crate::device::Device;
use crate::queue::{EndWithWorker, Queue};
use crate::{Error, Result};

/// A task for the disk's maintenance worker.
pub(crate) enum MaintenanceTask {
    /// Checks whether any maintenance is due, and runs it.
    Look,
    /// Compacts extents, and reports the number of extents removed.
    Compact(oneshot::Sender<Result<u64>>),
    /// Compacts one of the extents with a number up to the given one, whatever the garbage threshold.
    Sweep(u32, oneshot::Sender<Result<SweepStep>>),
    /// Writes the final checkpoint and stops the worker.
    Close(oneshot::Sender<Result<()>>),
}

/// Wakes the disk's maintenance worker. Wakeups are coalesced, so that at most one is pending.
#[derive(Clone)]
pub(crate) struct Wakeup {
    queue: Arc<Queue<MaintenanceTask>>,
    is_pending: Arc<AtomicBool>,
    is_wanted: bool,
}

impl Wakeup {
    pub(crate) fn new(queue: Arc<Queue<MaintenanceTask>>, maintenance: Maintenance) -> Self {
        let is_wanted = maintenance == Maintenance::Background;
        Self { queue, is_pending: Arc::default(), is_wanted }
    }

    pub(crate) fn now(&self) {
        if self.is_wanted && !self.is_pending.swap(true, Ordering::AcqRel) {
            // Queuing the wakeup fails only if the maintenance worker has stopped, so the error is ignored.
            let _ = self.queue.push(MaintenanceTask::Look);
        }
    }
}

/// The state of the maintenance worker.
pub(crate) struct Maintainer {
    device: Arc<Device>,
    queue: Arc<Queue<MaintenanceTask>>,
    compactor: Compactor,
    wakeup: Wakeup,
    checkpointer: Checkpointer,
    /// Whether the last reported round has failed.
    has_failed: bool,
}

impl Maintainer {
    pub(crate) fn new(
        device: Arc<Device>,
        queue: Arc<Queue<MaintenanceTask>>,
        compactor: Compactor,
        wakeup: Wakeup,
        checkpointer: Checkpointer,
    ) -> Self {
        Self { device, queue, compactor, wakeup, checkpointer, has_failed: false }
    }

    /// Processes tasks until the queue is closed or a `Close` task arrives.
    pub(crate) async fn run(mut self) {
        let _end = EndWithWorker(self.queue.clone());
        if let Err(error) = self.checkpointer.write_if_due() {
            self.describe("cannot write a checkpoint", &error);
        }
        while let Some(task) = self.queue.take().await {
            match task {
                MaintenanceTask::Look => {
                    self.wakeup.is_pending.store(false, Ordering::Release);
                    self.look().await;
                }
                MaintenanceTask::Compact(done) => {
                    let result = self.tidy().await;
                    // A failed send is ignored, because the caller may have stopped waiting for the result.
                    let _ = done.send(result);
                }
                MaintenanceTask::Sweep(last, done) => {
                    self.device.demand.waiting_sweeps.fetch_sub(1, Ordering::Relaxed);
                    let _ = done.send(self.compactor.sweep(last).await);
                    // The work that has given way to the sweep continues.
                    self.wakeup.now();
                }
                MaintenanceTask::Close(done) => {
                    let _ = done.send(self.checkpointer.write());
                    return;
                }
            }
        }
    }

    async fn look(&mut self) {
        if self.device.health.require_service().is_err() {
            return;
        }
        let compacted = match self.tidy().await {
            // The disk is being closed. Compaction continues after the next open.
            Err(Error::Closed) => return,
            compacted => compacted.map_err(|error| self.describe("compaction failed", &error)),
        };
        let written =
            self.checkpointer.write_if_due().map_err(|error| self.describe("cannot write a checkpoint", &error));
        let result = written.and(compacted);
        // A busy disk skips most extents, so a look without work says nothing about the extent that has failed.
        let is_thorough = self.device.is_idle() || self.device.demand.is_short.load(Ordering::Relaxed);
        if !self.has_failed || is_thorough || result != Ok(0) {
            self.has_failed = result.is_err();
            self.device.reporter.record(&result);
        }
        if result.is_err() {
            self.device.restart_idle_period();
        }
    }

    /// Logs a failure, and returns its text for the status of the job.
    fn describe(&self, failure: &str, error: &Error) -> String {
        let disk = self.device.path.display();
        tracing::warn!(%disk, %error, "{failure}");
        format!("disk {disk}: {failure}: {error}")
    }

    /// Alternates between extent compaction and index merge steps, so that a long merge does not delay compaction.
    /// Returns the number of extents removed.
    async fn tidy(&mut self) -> Result<u64> {
        let mut removed = 0;
        // The loop can take hours. A checkpoint in it must not use the space that compaction needs. A failed one stays
        // due, so the next look reports its error.
        let mut has_failed = false;
        let mut between = || has_failed = has_failed || self.checkpointer.write_if_affordable().is_err();
        loop {
            let merged = self.device.index.merge_next(&self.device.extents);
            removed += self.compactor.run(&mut between).await?;
            if !self.device.indexed(merged)? || self.device.has_waiting_sweep() {
                return Ok(removed);
            }
        }
    }
}
