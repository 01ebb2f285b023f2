//! The methods of a [`Disk`] that start, prepare and defer compaction.

use std::sync::atomic::Ordering;
use std::time::Duration;

use jobs::JobHandle;
use tokio::sync::oneshot;

use super::Disk;
use crate::Result;
use crate::batch::{Job, Task};
use crate::compact::SweepStep;
use crate::demand::CompactionTurn;
use crate::extent::Extent;
use crate::maintenance::MaintenanceTask;
use crate::report::Spared;

/// The garbage in the open extent from which an idle disk seals it, in bytes.
const SEALED_GARBAGE_MIN: u64 = 2 << 20;

impl Disk {
    /// Compacts the extents that are mostly garbage, and returns the number removed. Compaction also runs automatically
    /// in the background.
    ///
    /// # Errors
    ///
    /// `Io`, `Full`, `Failed`, `Closed`.
    pub async fn compact(&self) -> Result<u64> {
        self.device.health.require_service()?;
        let (done, receiver) = oneshot::channel();
        self.maintenance.push(MaintenanceTask::Compact(done)).map_err(|_| self.stopped())?;
        self.outcome(receiver).await
    }

    /// Reports the background compactions and checkpoints as a part of `job`. Only the first call has an effect.
    pub fn report_to(&self, job: &JobHandle) {
        self.device.reporter.connect(job);
    }

    /// Returns the number of the newest extent. A sweep up to that number ends although shards keep arriving.
    pub fn newest_extent(&self) -> u32 {
        self.device.extents.all().last().map_or(0, |extent| extent.id)
    }

    /// Compacts one extent that has garbage and a number up to `last`. The open extent is included, and
    /// [`Disk::defer_compaction`] is ignored.
    ///
    /// # Errors
    ///
    /// As [`Disk::compact`].
    pub async fn sweep(&self, last: u32) -> Result<SweepStep> {
        self.device.health.require_service()?;
        let (done, receiver) = oneshot::channel();
        self.device.demand.waiting_sweeps.fetch_add(1, Ordering::Relaxed);
        self.maintenance.push(MaintenanceTask::Sweep(last, done)).map_err(|_| self.stopped())?;
        self.outcome(receiver).await
    }

    /// Describes the other users of the file system. The store refuses writes below `floor` free bytes, or already does
    /// so because of any disk (`is_store_full`). The other disks have the same `turn`.
    pub fn share_file_system(&self, floor: u64, is_store_full: bool, turn: CompactionTurn) {
        self.device.demand.floor.store(floor, Ordering::Relaxed);
        self.device.demand.is_store_full.store(is_store_full, Ordering::Relaxed);
        *self.device.demand.turn.lock() = turn;
    }

    /// Returns the bytes to delete so that compaction can leave twice the free space at which writes are refused.
    ///
    /// # Errors
    ///
    /// As [`Disk::usage`].
    pub async fn deficit(&self) -> Result<u64> {
        Ok(self.device.deficit(self.usage().await?.available))
    }

    /// Returns the last argument of [`Disk::set_spared`] since the disk was opened.
    pub fn spared(&self) -> Option<Spared> {
        *self.device.demand.spared.lock()
    }

    /// Notes the shards that the owner would delete to make room. The disk treats them like all others.
    pub fn set_spared(&self, spared: Option<Spared>) {
        *self.device.demand.spared.lock() = spared;
    }

    /// Starts compaction if the last [`Disk::usage`] has found space short, or if the disk has served no request for
    /// `idle_time`. Call it periodically with the monotonic time `now`. Does no I/O.
    pub fn compact_if_due(&self, now: Duration, idle_time: Duration) {
        if self.device.becomes_idle(now, idle_time) || self.device.demand.is_short.load(Ordering::Relaxed) {
            self.wakeup.now();
        }
    }

    /// Announces that many shards will be deleted in the order in which they were written. Compaction then leaves up to
    /// two partly deleted extents alone, because it would copy shards that are about to be deleted.
    ///
    /// The open extent is sealed, so that compaction need not copy later shards to reclaim the space of earlier ones. A
    /// full disk keeps its open extent, which has the space for tombstones.
    pub fn defer_compaction(&self) {
        if !self.device.expects_deletions.swap(true, Ordering::Relaxed) {
            self.seal_if(|_| true);
        }
    }

    /// Seals the open extent if most of it is garbage, because compaction takes only sealed extents. A busy disk soon
    /// fills its open extent, so call this when the disk is idle.
    ///
    /// Only the first call after a deletion has an effect. The padding that compaction itself writes therefore causes
    /// no further compaction.
    pub fn seal_if_sparse(&self) {
        let deletes = self.device.counters.deletes.value();
        if self.device.deletes_examined.swap(deletes, Ordering::Relaxed) == deletes {
            return;
        }
        self.seal_if(|open| {
            let live = self.device.index.tally(open.id).bytes;
            live.max(SEALED_GARBAGE_MIN) < open.end.saturating_sub(live)
        });
    }

    /// Requests that the open extent is sealed, if `is_wanted` holds for it and the disk is not full.
    fn seal_if(&self, is_wanted: impl FnOnce(&Extent) -> bool) {
        if self.device.is_full() || self.device.health.require_service().is_err() {
            return;
        }
        if let Some(open) = self.device.extents.all().into_iter().find(|extent| !extent.is_sealed).filter(is_wanted) {
            // The result is not needed: a failure takes the disk out of service, and a closed disk has no open extent.
            let job = Job { task: Task::Seal { extent: open.id }, done: oneshot::channel().0, permits: Vec::new() };
            let _ = self.writes.push(job);
        }
    }

    /// Ends the effect of [`Disk::defer_compaction`].
    pub fn resume_compaction(&self) {
        if self.device.expects_deletions.swap(false, Ordering::Relaxed) {
            self.wakeup.now();
        }
    }
}
