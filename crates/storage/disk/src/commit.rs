//! Group commit: one worker writes the queued records as one batch, syncs once, and then acknowledges them all.
//!
//! While the syncs of a hard disk are slow, the records that arrive during the write join the batch as further parts.
//!
//! Only this worker appends, so the records of a shard appear in the log in queue order. A failed write or sync is
//! never retried. The extent is sealed at its last synced batch, the jobs of the failed batch return an error, and the
//! next batch goes to a new extent.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use env::{Bug, Clock, File};
use erasure::ShardIdentity;

use crate::batch::{Allowance, Batch, Job, Purpose, Task, ZEROS, arrange};
use crate::config::Tuning;
use crate::device::Device;
use crate::extent::{self, Extent, ExtentHeader, RECORDS_START};
use crate::extent_log::Event;
use crate::index::Position;
use crate::maintenance::Wakeup;
use crate::queue::{EndWithWorker, Queue};
use crate::record::{BATCH_ALIGNMENT, BATCH_UNIT};
use crate::sync_cost::SyncCost;
use crate::{Error, Result, superblock};

/// The time after its start for which a batch accepts further parts.
const GATHERING_TIME_MAX: Duration = Duration::from_millis(100);
/// The time for which a slow sync waits after a large shard, because further stripes are likely to follow.
const LINGER_TIME: Duration = Duration::from_millis(4);
/// The zeros that are written ahead of small batches on a hard disk, in bytes.
const ZERO_FILL_SIZE: u64 = 1 << 20;

/// While space is short, compaction and deletions grow an extent by the usual increment divided by this number.
const SHORT_STEP_SHARE: u64 = 4;

/// The open extent, to which records are appended.
struct Active {
    extent: Extent,
    file: Arc<dyn File>,
    /// Offset in the open extent at which the next batch starts.
    next: u64,
    /// Offset up to which zeros were written ahead of the records.
    zeroed: u64,
    allocated: u64,
    /// Offset up to which new shards may use the allocation. The rest was taken from the reserve.
    granted: u64,
}

/// The space that a record gets in an extent, as offsets.
struct Allocation {
    size: u64,
    /// See [`Active::granted`].
    granted: u64,
}

impl Active {
    /// Returns the offset up to which records of `purpose` fit without a look at the free space.
    fn limit(&self, purpose: Purpose) -> u64 {
        match purpose {
            Purpose::Shard | Purpose::ShardInReserve(_) => self.granted,
            Purpose::Copy | Purpose::Tombstone => self.allocated,
        }
    }

    /// Writes zeros after the last record, from `start`. Batches in those blocks then need no commit of the file
    /// system's journal. The last `margin` bytes stay unwritten, because copy-on-write needs space for overwrites.
    fn fill_zeros(&mut self, start: u64, margin: u64) -> io::Result<()> {
        self.zeroed = (start + ZERO_FILL_SIZE).min(self.allocated.saturating_sub(margin));
        let sectors: Vec<&[u8]> = (start..self.zeroed).step_by(BATCH_UNIT).map(|_| &ZEROS[..]).collect();
        self.file.write_all_at(&sectors, start)
    }
}

/// The only worker that writes records to the disk's extents.
pub(crate) struct Writer {
    clock: Arc<dyn Clock>,
    device: Arc<Device>,
    queue: Arc<Queue<Job>>,
    wakeup: Wakeup,
    active: Option<Active>,
    next_extent: u32,
    sync_cost: SyncCost,
    /// The last new shard that was taken from the queue.
    last_shard: Option<ShardIdentity>,
}

impl Writer {
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        device: Arc<Device>,
        queue: Arc<Queue<Job>>,
        wakeup: Wakeup,
        next_extent: u32,
    ) -> Self {
        Self {
            clock,
            device,
            queue,
            wakeup,
            active: None,
            next_extent,
            sync_cost: SyncCost::default(),
            last_shard: None,
        }
    }

    /// Processes jobs until the queue is closed or a `Close` task arrives.
    pub(crate) async fn run(mut self) {
        let _end = EndWithWorker(self.queue.clone());
        let mut waiting = VecDeque::new();
        while self.receive(&mut waiting).await
            && let Some(job) = waiting.front()
        {
            let Some((size, purpose)) = job.task.need() else {
                let ends = matches!(job.task, Task::Close);
                let sealed = match job.task {
                    Task::Seal { extent } => self.seal_if_open(extent),
                    _ => self.close(),
                };
                respond(waiting.pop_front(), sealed);
                if ends {
                    return;
                }
                continue;
            };
            match self.device.health.require_service().and_then(|()| self.make_space(size, purpose)) {
                Ok(()) => self.commit(&mut waiting).await,
                Err(error) => self.refuse(waiting.pop_front(), error),
            }
        }
    }

    /// Appends the queued jobs to `waiting`, and waits if there is no job at all. Returns `false` once the queue is
    /// closed and no job is left. Cancel safe.
    async fn receive(&mut self, waiting: &mut VecDeque<Job>) -> bool {
        let known_count = waiting.len();
        let has_jobs = self.queue.take_all(waiting).await;
        // A job is moved only once, so later ones cannot starve it.
        let received = &mut waiting.make_contiguous()[known_count..];
        arrange(received, self.last_shard);
        self.last_shard = received.iter().rev().find_map(|job| job.task.new_shard()).or(self.last_shard);
        has_jobs
    }

    /// Fails one job. Triggers compaction if the disk is full, unless compaction itself lacks the space.
    fn refuse(&self, job: Option<Job>, error: Error) {
        if matches!(error, Error::Full { .. }) && !job.as_ref().is_some_and(|job| job.task.is_copy()) {
            self.wakeup.now();
        }
        respond(job, Err(error));
    }

    /// Ensures that an open extent has space for a record of `size` bytes.
    fn make_space(&mut self, size: u64, purpose: Purpose) -> Result<()> {
        let sizes = self.device.sizes;
        let Some(active) = &self.active else { return self.start_extent(size, purpose) };
        let end = active.next + size + self.margin(purpose);
        if end <= active.limit(purpose) {
            return Ok(());
        }
        if end <= sizes.extent { self.grow(end, purpose) } else { self.start_extent(size, purpose) }
    }

    /// Returns the allocated bytes that a record must leave free, so that tombstones still fit on a full disk.
    fn margin(&self, purpose: Purpose) -> u64 {
        match purpose {
            Purpose::Shard | Purpose::ShardInReserve(_) | Purpose::Copy => self.device.sizes.margin,
            Purpose::Tombstone => 0,
        }
    }

    /// Extends the allocation of the open extent. The sync of the next batch makes it durable.
    fn grow(&mut self, end: u64, purpose: Purpose) -> Result<()> {
        let device = self.device.clone();
        let active = self.active.as_mut().expect("the caller checked that an extent is open");
        let Allocation { size, granted } = device.admit(active.next..end, purpose)?;
        let generous = size.min(device.sizes.extent);
        if generous <= active.allocated {
            active.granted = granted.min(active.allocated);
            return Ok(());
        }
        let allocated = match extent::allocate(&*active.file, generous) {
            Err(error) if is_full(&error) && purpose != Purpose::Shard => {
                let modest = end.next_multiple_of(BATCH_ALIGNMENT);
                extent::allocate(&*active.file, modest).map(|()| modest)
            }
            result => result.map(|()| generous),
        };
        match allocated {
            Ok(size) => {
                active.allocated = size;
                active.granted = granted.min(size);
                self.publish_preallocated();
                Ok(())
            }
            Err(error) => Err(self.abandon_extent("grow", error)),
        }
    }

    /// Extends the allocation for the `waiting` jobs, so that its end does not split `batch`. Does nothing unless space
    /// is plentiful. After a failure the batch ends earlier, and the next one meets the error in [`Writer::grow`].
    fn grow_ahead(&mut self, batch: &Batch, waiting: &VecDeque<Job>) {
        let sizes = self.device.sizes;
        let active = self.active.as_mut().expect("the caller opened an extent");
        let needs = waiting.iter().map_while(|job| job.task.need());
        let needed: u64 = needs.take_while(|(_, purpose)| *purpose == Purpose::Shard).map(|(size, _)| size).sum();
        let end = (batch.next + needed).min(batch.start + self.sync_cost.batch_size_max()) + sizes.margin;
        let size = end.next_multiple_of(sizes.step).min(sizes.extent);
        let is_wanted = 0 < needed && active.allocated < end.min(size);
        if is_wanted && self.device.has_spare(size) && extent::allocate(&*active.file, size).is_ok() {
            active.allocated = size;
            active.granted = size;
        }
    }

    /// Creates an extent with space for a record of `size` bytes, then seals the previous one.
    fn start_extent(&mut self, size: u64, purpose: Purpose) -> Result<()> {
        let device = self.device.clone();
        let end = RECORDS_START + size + self.margin(purpose);
        let Allocation { size: generous, granted } = device.admit(0..end, purpose)?;
        let modest = end.next_multiple_of(BATCH_ALIGNMENT);
        let mut nonce = [0; 8];
        device.entropy.fill(&mut nonce);
        let nonce = u64::from_le_bytes(nonce);
        let id = self.next_extent;
        self.next_extent += 1;
        let header = ExtentHeader { id, nonce, disk_id: device.identity.disk_id };
        let create = |allocated| {
            let mode = device.extents.creation_mode();
            extent::create(&*device.files, &device.directory, mode, header, allocated).map(|file| (file, allocated))
        };
        let created = match create(generous) {
            Err(Error::Io { source, .. }) if is_full(&source) && purpose != Purpose::Shard => create(modest),
            result => result,
        };
        let (file, allocated) = created.map_err(|error| device.failed_write(error))?;
        device
            .extent_log
            .lock()
            .append(Event::Created { extent: id, nonce })
            .map_err(|error| device.lost_extent_log(&error))?;
        self.seal()?;
        let extent = Extent { id, nonce, end: RECORDS_START, is_sealed: false };
        device.extents.insert_open(extent, file.clone());
        self.active =
            Some(Active { extent, file, next: RECORDS_START, zeroed: 0, allocated, granted: granted.min(allocated) });
        self.publish_preallocated();
        Ok(())
    }

    fn publish_preallocated(&self) {
        let unused = self.active.as_ref().map_or(0, |active| active.allocated.saturating_sub(active.next));
        self.device.demand.preallocated.store(unused, Ordering::Relaxed);
    }

    /// Seals the open extent, if there is one, and returns its unused space to the file system.
    fn seal(&mut self) -> Result<()> {
        let file = self.active.as_ref().map(|active| active.file.clone());
        self.end_extent()?;
        // Without the sync, a power cut could take the space back, and with it the reserve of a full disk.
        if let Some(Err(error)) = file.map(|file| file.sync_data()) {
            tracing::debug!(%error, "cannot release unused space");
        }
        Ok(())
    }

    /// Works like [`Writer::seal`], but does not sync the extent's file.
    fn end_extent(&mut self) -> Result<()> {
        let Some(active) = self.active.take() else { return Ok(()) };
        self.publish_preallocated();
        let Extent { id: extent, nonce, end, .. } = active.extent;
        let event = Event::Sealed { extent, nonce, end };
        self.device.extent_log.lock().append(event).map_err(|error| self.device.lost_extent_log(&error))?;
        self.device.extents.set_sealed(extent);
        if let Err(error) = active.file.set_size(end) {
            tracing::debug!(%error, extent, "cannot release unused space");
        }
        active.file.drop_cache();
        self.wakeup.now();
        Ok(())
    }

    /// Seals the open extent after an I/O error, which discards the data written since the last sync. The failed call
    /// is never retried.
    fn abandon_extent(&mut self, operation: &'static str, error: io::Error) -> Error {
        let path = self.active.as_ref().map(|active| self.device.extents.path(active.extent.id)).unwrap_or_default();
        // The extent ends with the last synced batch, so it is sealed as after a successful write. If even the extent
        // log fails, the disk leaves service.
        let sealed = self.end_extent();
        if is_full(&error) {
            return self.device.refuse();
        }
        let error = self.device.io_error(operation, path, error);
        sealed.err().unwrap_or_else(|| self.device.trouble(error))
    }

    /// Commits one batch of write jobs from the front of `waiting`. The caller has ensured space for the first job.
    async fn commit(&mut self, waiting: &mut VecDeque<Job>) {
        let active = self.active.as_ref().expect("the caller opened an extent");
        let mut batch = Batch::new(active.next, active.extent);
        let written = self.write_parts(&mut batch, waiting).await;
        let result = written.and_then(|()| if batch.changes.is_empty() { Ok(()) } else { self.sync(&batch) });
        if result.is_ok() {
            self.device.counters.appends.add(batch.appends);
            self.device.counters.appended_bytes.add(batch.appended_bytes);
            self.device.counters.deletes.add(batch.deletes);
            self.device.counters.copied_bytes.add(batch.copied_bytes);
            self.publish_preallocated();
            self.device.counters.records.add(batch.changes.len() as u64);
            if batch.deletes != 0 {
                self.wakeup.now();
            }
        }
        for job in batch.jobs {
            respond(Some(job), result.clone());
        }
        match self.device.index.spill_if_due(&self.device.extents) {
            Ok(true) => self.wakeup.now(),
            Ok(false) => {}
            Err(error) => {
                let disk = self.device.path.display();
                tracing::warn!(%disk, %error, "cannot spill the index to disk: it stays in memory, above its limit");
            }
        }
    }

    /// Fills and writes `batch`. While syncs are slow, that is repeated as long as jobs arrive and fit.
    async fn write_parts(&mut self, batch: &mut Batch, waiting: &mut VecDeque<Job>) -> Result<()> {
        let clock = self.clock.clone();
        let deadline = clock.monotonic() + GATHERING_TIME_MAX;
        loop {
            let offset = batch.next;
            self.grow_ahead(batch, waiting);
            self.assemble(batch, waiting);
            if batch.buffers.is_empty() {
                return Ok(());
            }
            self.write_part(batch, offset)?;
            if !self.sync_cost.is_high() || !waiting.is_empty() || deadline <= clock.monotonic() {
                return Ok(());
            }
            let expects_more = batch.jobs.last().is_some_and(|job| job.task.is_aligned());
            let patience = if expects_more { LINGER_TIME } else { Duration::ZERO };
            env::timeout(&*clock, patience, self.receive(waiting)).await;
        }
    }

    /// Adds the leading jobs that fit both the open extent and the batch size limit.
    fn assemble(&self, batch: &mut Batch, waiting: &mut VecDeque<Job>) {
        let active = self.active.as_ref().expect("the caller opened an extent");
        let mut is_first = batch.jobs.is_empty();
        while let Some((size, purpose)) = waiting.front().and_then(|job| job.task.need()) {
            // The caller's check covers the first job, which may have been admitted to the reserve.
            let limit = if std::mem::take(&mut is_first) { active.allocated } else { active.limit(purpose) };
            let fits = batch.next + size + self.margin(purpose) <= limit;
            let is_long = !batch.jobs.is_empty() && self.sync_cost.batch_size_max() < batch.next + size - batch.start;
            if !fits || is_long {
                break;
            }
            let Some(job) = waiting.pop_front() else { break };
            match batch.add(&self.device, &job.task) {
                Ok(()) => batch.jobs.push(job),
                Err(error) => respond(Some(job), Err(error)),
            }
        }
        batch.pad();
    }

    /// Writes the unwritten bytes of `batch`, which start at `offset`.
    fn write_part(&mut self, batch: &mut Batch, offset: u64) -> Result<()> {
        if let Err(error) = self.device.announce_version(batch.version) {
            if batch.start < offset {
                // The next batch must not be written over the earlier parts: their remains would be valid records.
                self.end_extent()?;
            }
            return Err(error);
        }
        let active = self.active.as_ref().expect("the batch was assembled for the open extent");
        let part = std::mem::take(&mut batch.buffers);
        let buffers: Vec<&[u8]> = part.iter().map(|buffer| &buffer[..]).collect();
        active.file.write_all_at(&buffers, offset).map_err(|error| self.abandon_extent("write", error))
    }

    /// Syncs the written batch, then applies it to the index.
    fn sync(&mut self, batch: &Batch) -> Result<()> {
        let device = self.device.clone();
        let active = self.active.as_mut().expect("the batch was assembled for the open extent");
        let size = batch.next - batch.start;
        let has_new_blocks = active.zeroed < batch.next;
        let fills = has_new_blocks && self.sync_cost.favours_zeros(size);
        let filled = if fills { active.fill_zeros(batch.next, device.sizes.margin) } else { Ok(()) };
        let started = self.clock.monotonic();
        let written = filled.and_then(|()| {
            device.counters.syncs.add(1);
            if Bug::DiskSkipsSync.is_injected() { Ok(()) } else { active.file.sync_data() }
        });
        if device.readers.tuning() == Tuning::Concurrent {
            // Such a device syncs slowly because of its load, so a wait for further jobs would only add latency.
            self.sync_cost = SyncCost::default();
        } else if has_new_blocks {
            self.sync_cost.note(size, self.clock.monotonic().saturating_sub(started));
        }
        // The extent file must still exist: writes to an unlinked file succeed, but the data would be lost at the next
        // start.
        let is_in_place = written.and_then(|()| device.extents.exists(active.extent.id));
        match is_in_place {
            Ok(true) => {}
            Ok(false) => return Err(device.disappeared()),
            Err(error) => return Err(self.abandon_extent("write", error)),
        }
        active.extent.end = batch.end;
        active.next = batch.next;
        let has_copies = batch.jobs.iter().any(|job| job.task.is_copy());
        device.paddings.add(active.extent.id, batch.padding, if has_copies { batch.padding } else { 0 });
        device.extents.set_end(active.extent.id, batch.end);
        let applied = device.index.apply(&batch.changes, Position { extent: active.extent.id, offset: active.next });
        // If the index update fails, the records are durable but not indexed. Recovery replays them when the disk is
        // reopened.
        device
            .indexed(applied)
            .map_err(|error| device.health.fail(&format!("the shard index cannot be read: {error}")))?;
        device.health.clear();
        Ok(())
    }

    fn seal_if_open(&mut self, extent: u32) -> Result<()> {
        let is_open = self.active.as_ref().is_some_and(|active| active.extent.id == extent);
        if is_open { self.seal() } else { Ok(()) }
    }

    fn close(&mut self) -> Result<()> {
        self.device.health.require_service()?;
        self.seal()
    }
}

impl Device {
    /// Returns the allocation of an extent in which a record needs the bytes `needed`. Refuses a new shard that would
    /// use the reserve. The last free bytes are granted in less than a whole increment.
    fn admit(&self, needed: Range<u64>, purpose: Purpose) -> Result<Allocation> {
        let kept_free = match purpose {
            Purpose::Shard => self.reserve(),
            Purpose::ShardInReserve(Allowance::CollectionSpace) => self.base_reserve(),
            Purpose::ShardInReserve(Allowance::HalfReserve) => self.base_reserve() / 2,
            Purpose::Copy | Purpose::Tombstone => {
                let share = if self.demand.is_short.load(Ordering::Relaxed) { SHORT_STEP_SHARE } else { 1 };
                let step = (self.sizes.step / share).next_multiple_of(BATCH_ALIGNMENT);
                return Ok(Allocation { size: needed.end.next_multiple_of(step), granted: 0 });
            }
        };
        let space = self.files.space(&self.directory);
        let space = space.map_err(|error| self.io_error("statfs", self.directory.clone(), error))?;
        let room = self.room(space.available);
        let end_beside = |kept: u64| needed.start + room.saturating_sub(kept) / BATCH_ALIGNMENT * BATCH_ALIGNMENT;
        let size = (needed.end - needed.start).next_multiple_of(BATCH_ALIGNMENT);
        if end_beside(kept_free) < needed.end {
            return Err(self.refuse_until(size));
        }
        self.demand.refused.store(size, Ordering::Relaxed);
        self.set_full(end_beside(self.reserve()) < needed.end);
        let size = needed.end.next_multiple_of(self.sizes.step).min(end_beside(kept_free));
        Ok(Allocation { size, granted: end_beside(self.reserve()) })
    }

    /// Makes the superblock announce records of `version`. Older releases then refuse the disk, instead of discarding
    /// those records as damage.
    fn announce_version(&self, version: u32) -> Result<()> {
        if self.version.load(Ordering::Relaxed) < version {
            superblock::raise(&*self.files, &self.path, self.identity, version)
                .map_err(|error| self.failed_write(error))?;
            self.version.store(version, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Records the failure to write a file other than the open extent, and returns the error for the caller.
    fn failed_write(&self, error: Error) -> Error {
        if matches!(&error, Error::Io { source, .. } if is_full(source)) {
            return self.refuse();
        }
        self.counters.io_errors.add(1);
        self.check().err().unwrap_or_else(|| self.trouble(error))
    }

    /// Marks the disk as full after the file system has refused space.
    fn refuse(&self) -> Error {
        self.refuse_until(self.sizes.step)
    }

    /// Marks the disk as full until it has `needed` bytes beside its reserve.
    fn refuse_until(&self, needed: u64) -> Error {
        self.demand.refused.store(needed, Ordering::Relaxed);
        self.set_full(true);
        self.full()
    }

    /// Records a failed write in the disk's health state, and returns the error.
    fn trouble(&self, error: Error) -> Error {
        self.health.strike(&error.to_string());
        error
    }

    /// Takes the disk out of service, because durability cannot be guaranteed without the extent log.
    pub(crate) fn lost_extent_log(&self, error: &Error) -> Error {
        self.counters.io_errors.add(1);
        self.health.fail(&format!("the extent log cannot be written: {error}"))
    }
}

fn respond(job: Option<Job>, result: Result<()>) {
    if let Some(job) = job {
        drop(job.permits);
        // A failed send is ignored, because the job's caller may have stopped waiting.
        let _ = job.done.send(result);
    }
}

pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
