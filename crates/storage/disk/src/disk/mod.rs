//! The public operations of a disk, and the startup and shutdown of its workers.

mod compaction;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use env::{DirectoryId, Env, Worker};
use erasure::{FramedShard, ShardIdentity};
use jobs::Reporter;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::batch::{Allowance, Job, Task};
use crate::checkpointer::Checkpointer;
use crate::commit::Writer;
use crate::compact::Compactor;
use crate::config::{DiskConfig, Sizes, Tuning};
use crate::device::Device;
use crate::direct_io;
use crate::health::{Counters, Health};
use crate::index::{Entry, Limits, Position, RunDirectory};
use crate::maintenance::{Maintainer, MaintenanceTask, Wakeup};
use crate::permit::Permit;
use crate::queue::{Queue, QueueLimit};
use crate::read::readable;
use crate::readers::Readers;
use crate::record::{Layout, PAYLOAD_SIZE_MAX};
use crate::recover::recover;
use crate::report::{DiskState, InventoryEntry, Recovery, ScrubCursor, ScrubStep, ShardEntry, Stats, Usage};
use crate::schedule::Request;
use crate::scrub::{contain, scrub};
use crate::superblock::{self, DiskIdentity, Superblock};
use crate::{Error, Result};

/// Maximum number of jobs in the write queue.
const WRITE_QUEUE_JOBS: usize = 1024;
/// Maximum number of queued and running reads.
const READ_QUEUE_JOBS: usize = 1024;
/// Maximum number of tombstones in one write job. A job is written in a single batch.
const DELETE_CHUNK: usize = 128;

/// A shard to be written to the disk.
#[derive(Clone, Debug)]
pub struct Shard {
    /// The shard's identity, payload and block checksums.
    pub framed: FramedShard,
    /// Placement group.
    pub group: u32,
    /// Epoch of the placement group.
    pub epoch: u32,
    /// Intent epoch of the write.
    pub intent_epoch: u64,
}

/// An open storage directory.
///
/// If a call to the file system misses its deadline ([`env::Files::watch`]), the disk fails, and so do all pending
/// operations. Time in the disk's queues does not count.
///
/// Dropping it without [`Disk::close`] is equivalent to killing the process: the next open runs crash recovery.
pub struct Disk {
    device: Arc<Device>,
    writes: Arc<Queue<Job>>,
    write_limit: QueueLimit,
    read_limit: QueueLimit,
    maintenance: Arc<Queue<MaintenanceTask>>,
    wakeup: Wakeup,
    workers: Mutex<Vec<Worker>>,
    directory_id: DirectoryId,
    last_usage: Mutex<Option<Usage>>,
}

impl Disk {
    /// Formats the empty directory `path` as a disk, creating the directory if it is missing. Blocks.
    ///
    /// # Errors
    ///
    /// `NotEmpty`, `AlreadyFormatted`, `InUse`, `Io`.
    pub fn format(env: &Env, path: &Path, identity: DiskIdentity) -> Result<()> {
        superblock::format(&*env.files, path, identity)
    }

    /// Reads the superblock of the disk at `path`, whether or not the disk is open. Blocks.
    ///
    /// # Errors
    ///
    /// `Missing`, `NotFormatted`, `DamagedSuperblock`, `UnknownVersion`, `Io`.
    pub fn inspect(env: &Env, path: &Path) -> Result<Superblock> {
        env.files.watch(path);
        superblock::read(&*env.files, path)
    }

    /// Opens the disk at `path`, recovers its index and starts its workers. Blocks; no runtime is needed.
    ///
    /// The call blocks for as long as the disk hangs, and then fails. The caller should stop waiting at the deadline.
    ///
    /// # Errors
    ///
    /// As `inspect`, and `AnotherCluster`, `InUse`.
    pub fn open(env: &Env, path: &Path, config: &DiskConfig) -> Result<(Self, Recovery)> {
        let shared = (env.files.clone(), env.files.watch(path));
        let (files, watch) = env.files.dedicate(path).unwrap_or(shared);
        let env = &Env { files, ..env.clone() };
        let superblock = superblock::read(&*env.files, path)?;
        let (found, expected) = (superblock.identity.cluster_id, config.cluster_id);
        if found != expected {
            return Err(Error::AnotherCluster { path: path.to_path_buf(), found, expected });
        }
        let lock = superblock::lock(&*env.files, path)?;
        // The previous holder of the lock may have raised the version since the first read.
        let superblock = superblock::read(&*env.files, path)?;
        superblock::repair(&*env.files, path, &superblock)?;
        let id = env.files.directory_id(path).map_err(|error| Error::io("stat", path, error))?;
        superblock::settle(&*env.files, path, &superblock, id)?;
        let directory = superblock::require_extents(&*env.files, path)?;
        let space = env.files.space(path).map_err(|error| Error::io("statfs", path, error))?;
        let disk_id = superblock.identity.disk_id;
        let run_directory = RunDirectory {
            files: env.files.clone(),
            entropy: env.entropy.clone(),
            directory: directory.clone(),
            disk_id,
        };
        let limits = Limits { bytes_max: config.index_bytes_max, runs_max: config.index_runs_max };
        let mut recovered = recover(&run_directory, limits, config)?;
        recovered.extents.has_direct_io = config.allows_direct_io && direct_io::is_usable(&*env.files, &directory);
        if watch.is_missed() {
            // Recovery has taken the failed reads for damage. It could not record that.
            return Err(Error::io("open", path, watch.error()));
        }
        let reporter = Reporter::default();
        let device = Arc::new(Device {
            files: env.files.clone(),
            entropy: env.entropy.clone(),
            identity: superblock.identity,
            version: superblock.version.into(),
            path: path.to_path_buf(),
            directory,
            sizes: Sizes::new(config, space),
            index: recovered.index,
            extents: recovered.extents,
            extent_log: Mutex::new(recovered.extent_log),
            readers: Readers::start(env, path, config, reporter.clone()),
            health: Health::new(path.to_path_buf(), watch),
            counters: Counters::default(),
            is_full: false.into(),
            log_space: 0.into(),
            collection_space: 0.into(),
            expects_deletions: false.into(),
            deletes_examined: 0.into(),
            demand: Default::default(),
            paddings: Default::default(),
            reporter,
            lock: Mutex::new(Some(lock)),
        });
        device.estimate_paddings();
        let report = recovered.report;
        tracing::info!(
            disk = %path.display(), shards = report.shards, scanned = report.records_scanned,
            used_checkpoint = report.used_checkpoint, findings = report.findings.len(), "disk opened"
        );
        let checkpointer = Checkpointer::new(env.clock.clone(), device.clone(), config, report.records_scanned);
        Ok((Self::start(env, device, config, checkpointer, recovered.next_extent, id), report))
    }

    fn start(
        env: &Env,
        device: Arc<Device>,
        config: &DiskConfig,
        checkpointer: Checkpointer,
        next_extent: u32,
        directory_id: DirectoryId,
    ) -> Self {
        let (writes, maintenance) = (Arc::new(Queue::new()), Arc::new(Queue::new()));
        let wakeup = Wakeup::new(maintenance.clone(), config.maintenance);
        let garbage_percent_max = config.garbage_percent_max;
        let compactor =
            Compactor { clock: env.clock.clone(), device: device.clone(), writer: writes.clone(), garbage_percent_max };
        let maintainer = Maintainer::new(device.clone(), maintenance.clone(), compactor, wakeup.clone(), checkpointer);
        let writer = Writer::new(env.clock.clone(), device.clone(), writes.clone(), wakeup.clone(), next_extent);

        let name = |part: &str| format!("disk-{part} {}", device.path.display());
        let workers = vec![
            env.spawn.worker(name("writer"), device.reporter.supervise(writer.run())),
            env.spawn.worker(name("maintenance"), device.reporter.supervise(maintainer.run())),
        ];
        Self {
            device,
            writes,
            write_limit: QueueLimit::new(WRITE_QUEUE_JOBS, config.write_queue_bytes),
            read_limit: QueueLimit::new(READ_QUEUE_JOBS, config.read_queue_bytes),
            maintenance,
            wakeup,
            workers: Mutex::new(workers),
            directory_id,
            last_usage: Mutex::new(None),
        }
    }

    /// Returns the cluster ID and the disk ID.
    pub fn identity(&self) -> DiskIdentity {
        self.device.identity
    }

    /// Returns the storage directory.
    pub fn path(&self) -> &Path {
        &self.device.path
    }

    /// Returns the device number of the disk's file system. Does no I/O.
    pub fn file_system(&self) -> u64 {
        self.directory_id.device
    }

    /// Returns whether the directory was a mount point when the disk was opened. A later look could see the empty mount
    /// point of an unmounted disk.
    pub fn is_mount_point(&self) -> bool {
        self.directory_id.is_mount_point
    }

    /// Returns whether the disk uses direct I/O.
    pub fn has_direct_io(&self) -> bool {
        self.device.extents.has_direct_io
    }

    /// Adapts the disk to the kind of its device. Does no I/O.
    pub fn tune(&self, tuning: Tuning) {
        self.device.readers.tune(tuning);
    }

    /// Returns the tuning in effect. A device whose reads are too fast for a hard disk is not tuned as one.
    pub fn tuning(&self) -> Tuning {
        self.device.readers.tuning()
    }

    /// Stores `shard`, replacing any earlier shard with the same identity. Durable on return.
    ///
    /// Concurrent callers share one sync. If the future is dropped early, the shard may or may not be stored.
    ///
    /// # Errors
    ///
    /// `Full`, `TooLarge`, `Io` (the shard must not be counted as stored, but the disk may remain in service),
    /// `Failed`, `Closed`.
    pub async fn append(&self, shard: Shard) -> Result<()> {
        let waiting = self.submit(Task::Put(shard)).await?;
        self.outcome(waiting).await
    }

    /// Stores `shard` as [`Disk::append`] does, but may use a part of the reserve.
    ///
    /// # Errors
    ///
    /// As [`Disk::append`].
    pub async fn append_in_reserve(&self, shard: Shard, allowance: Allowance) -> Result<()> {
        let waiting = self.submit(Task::PutInReserve(shard, allowance)).await?;
        self.outcome(waiting).await
    }

    /// Stores `shards`, each as [`Disk::append`] does. On an error some may be stored.
    ///
    /// # Errors
    ///
    /// As [`Disk::append`]. The first error is returned.
    pub async fn append_all(&self, shards: Vec<Shard>) -> Result<()> {
        self.submit_all(shards.into_iter().map(Task::Put)).await
    }

    /// Deletes shards; unknown ones are skipped. Durable on return. Works on a full disk.
    ///
    /// # Errors
    ///
    /// `Full` (only when the reserve is exhausted too), `Io`, `Failed`, `Closed`. Some shards may have been deleted.
    pub async fn delete(&self, _: &Permit, identities: Vec<ShardIdentity>) -> Result<()> {
        self.submit_all(identities.chunks(DELETE_CHUNK).map(|chunk| Task::Delete(chunk.to_vec()))).await
    }

    async fn submit_all(&self, tasks: impl Iterator<Item = Task>) -> Result<()> {
        let mut waiting = Vec::new();
        let mut result = Ok(());
        for task in tasks {
            match self.submit(task).await {
                Ok(receiver) => waiting.push(receiver),
                Err(error) => {
                    result = Err(error);
                    break;
                }
            }
        }
        for receiver in waiting {
            let outcome = self.outcome(receiver).await;
            result = result.and(outcome);
        }
        result
    }

    /// Queues a task for the disk's writer once the queue has space for it.
    async fn submit(&self, task: Task) -> Result<oneshot::Receiver<Result<()>>> {
        self.device.health.require_service()?;
        let size = match &task {
            Task::Put(shard) | Task::PutInReserve(shard, _) => shard.framed.payload().len(),
            _ => 0,
        };
        if PAYLOAD_SIZE_MAX < size {
            return Err(Error::TooLarge { size: size as u64 });
        }
        let permits = self.in_time(self.write_limit.enter(size)).await??;
        let (done, receiver) = oneshot::channel();
        self.writes.push(Job { task, done, permits }).map_err(|_| self.stopped())?;
        Ok(receiver)
    }

    /// Waits for the response of a worker.
    async fn outcome<T>(&self, waiting: oneshot::Receiver<Result<T>>) -> Result<T> {
        self.in_time(waiting).await?.unwrap_or_else(|_| Err(self.stopped()))
    }

    /// Awaits `pending`, which depends on the disk's workers. Fails when the disk misses its deadline.
    async fn in_time<T>(&self, pending: impl Future<Output = T>) -> Result<T> {
        self.device.health.watch.unless_missed(pending).await.ok_or_else(|| self.stopped())
    }

    /// Returns the error for a worker that has stopped. Takes the disk out of service if it is still in service.
    fn stopped(&self) -> Error {
        match self.device.health.require_service() {
            Err(error) => error,
            Ok(()) => self.device.health.fail("a disk worker has stopped"),
        }
    }

    /// Reads bytes `range` of a shard. Only the blocks that overlap the range are read, and each is verified.
    ///
    /// # Errors
    ///
    /// `NotFound`, `Corrupt`, `OutOfRange`, `Io`, `Failed`, `Closed`.
    pub async fn read(&self, identity: &ShardIdentity, range: Range<u64>) -> Result<Bytes> {
        self.device.health.require_service()?;
        // Fails early, without a reader thread, if the in-memory index shows that the read cannot succeed.
        let mut entry = self.device.index.known(identity).map(|known| readable(identity, known, &range)).transpose()?;
        let identity = *identity;
        let size = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX).min(PAYLOAD_SIZE_MAX);
        let mut permits = self.admit_read(Layout::shard(size).size).await?;
        if entry.is_none() && self.tuning() == Tuning::HardDisk {
            let device = self.device.clone();
            let find = async move { Ok((device.find(&identity)?, permits)) };
            let (found, kept) = self.run_on_reader(Request::Lookup, Vec::new(), find).await?;
            permits = kept;
            entry = Some(readable(&identity, found, &range)?);
        }
        let position = entry.map(|entry| Position { offset: entry.position.offset + range.start, ..entry.position });
        let device = self.device.clone();
        self.run_on_reader(Request::Read { position, size }, permits, async move { device.read(&identity, &range) })
            .await
    }

    /// Reads a whole shard.
    ///
    /// # Errors
    ///
    /// As [`Disk::read`].
    pub async fn read_all(&self, identity: &ShardIdentity) -> Result<Bytes> {
        let entry = self.lookup(identity).await?.ok_or(Error::NotFound { identity: *identity })?;
        self.read(identity, 0..u64::from(entry.size)).await
    }

    /// Waits until the read queue has space for a request of `size` bytes.
    async fn admit_read(&self, size: usize) -> Result<Vec<OwnedSemaphorePermit>> {
        self.device.health.require_service()?;
        self.in_time(self.read_limit.enter(size)).await?
    }

    /// Runs `query` on a reader thread, where it may block on I/O.
    async fn on_reader<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Device) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let device = self.device.clone();
        self.run_on_reader(Request::Query, self.admit_read(0).await?, async move { query(&device) }).await
    }

    /// Runs the short `probe` on a reader thread, ahead of the queued reads.
    async fn before_reads<T: Send + 'static>(&self, probe: fn(&Device) -> Result<T>) -> Result<T> {
        self.device.health.require_service()?;
        let device = self.device.clone();
        self.run_on_reader(Request::Probe, Vec::new(), async move { probe(&device) }).await
    }

    /// Runs `work` on a reader thread, and then releases `permits`. Only a probe runs although its caller is gone.
    async fn run_on_reader<T: Send + 'static>(
        &self,
        request: Request,
        permits: Vec<OwnedSemaphorePermit>,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let (done, receiver) = oneshot::channel();
        let reading = Box::pin(async move {
            let result = if done.is_closed() && request != Request::Probe { Err(Error::Closed) } else { work.await };
            drop(permits);
            let has_succeeded = result.is_ok();
            // A failed send is ignored, because the caller may have stopped waiting for the result.
            let _ = done.send(result);
            has_succeeded
        });
        self.device.readers.push(request, reading);
        self.outcome(receiver).await
    }

    /// Returns the index entry of a shard, or `None` if the disk does not hold the shard.
    ///
    /// # Errors
    ///
    /// `Io`, `Failed`, `Closed`, only if the index does not fit in memory and must be read from the disk.
    pub async fn lookup(&self, identity: &ShardIdentity) -> Result<Option<ShardEntry>> {
        Ok(self.lookup_all(&[*identity]).await?.pop().flatten())
    }

    /// Returns the index entry of each of `identities`, in the same order.
    ///
    /// # Errors
    ///
    /// As [`Disk::lookup`].
    pub async fn lookup_all(&self, identities: &[ShardIdentity]) -> Result<Vec<Option<ShardEntry>>> {
        Ok(self.find_all(identities).await?.into_iter().map(|entry| entry?.summary()).collect())
    }

    /// Returns for each of `identities` a number that orders its record among those of the disk.
    ///
    /// # Errors
    ///
    /// As [`Disk::lookup`].
    pub async fn positions(&self, identities: &[ShardIdentity]) -> Result<Vec<Option<u64>>> {
        let number = |it: Entry| it.summary().map(|_| (u64::from(it.position.extent) << 32) + it.position.offset);
        Ok(self.find_all(identities).await?.into_iter().map(|entry| entry.and_then(number)).collect())
    }

    async fn find_all(&self, identities: &[ShardIdentity]) -> Result<Vec<Option<Entry>>> {
        let known: Option<Vec<Option<Entry>>> =
            identities.iter().map(|identity| self.device.index.known(identity)).collect();
        let entries = match known {
            Some(entries) => entries,
            None => {
                let identities = identities.to_vec();
                let find = move |device: &Device| identities.iter().map(|identity| device.find(identity)).collect();
                self.on_reader(find).await?
            }
        };
        Ok(entries)
    }

    /// Lists up to `limit` shards after `after`, ordered by identity. Successive pages are not a consistent snapshot.
    ///
    /// # Errors
    ///
    /// As [`Disk::lookup`].
    pub async fn inventory(&self, after: Option<ShardIdentity>, limit: usize) -> Result<Vec<InventoryEntry>> {
        self.query_index(move |device| device.indexed(device.index.inventory(after, limit))).await
    }

    /// Lists all shards that belong to the write IDs in `writes`.
    ///
    /// # Errors
    ///
    /// As [`Disk::lookup`].
    pub async fn inventory_of(&self, writes: &[u128]) -> Result<Vec<InventoryEntry>> {
        let writes = writes.to_vec();
        self.query_index(move |device| device.indexed(device.index.of_writes(&writes))).await
    }

    /// Queries the index inline if it is entirely in memory, and otherwise on a reader thread.
    async fn query_index<T: Send + 'static>(
        &self,
        query: impl FnOnce(&Device) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        if self.device.index.has_runs() { self.on_reader(query).await } else { query(&self.device) }
    }

    /// Returns the number of shards that are known to be damaged and await repair. Does no I/O.
    pub fn damaged(&self) -> u64 {
        self.device.index.total().damaged
    }

    /// Verifies about `budget` bytes of records, starting at `cursor`, and quarantines damaged shards.
    ///
    /// # Errors
    ///
    /// `Failed`, `Closed`, or `Io` if an extent cannot be opened. An unreadable range is a finding, not an error.
    pub async fn scrub_next(&self, cursor: ScrubCursor, budget: u64) -> Result<ScrubStep> {
        let device = self.device.clone();
        let reading = async move { scrub(&device, cursor, budget) };
        let (mut step, flaws) = self.run_on_reader(Request::Step, self.admit_read(0).await?, reading).await?;
        if !flaws.is_empty() {
            let (device, writes) = (self.device.clone(), self.writes.clone());
            let containing = async move { contain(&device, &writes, flaws).await };
            step.findings.extend(self.run_on_reader(Request::Query, self.admit_read(0).await?, containing).await?);
        }
        Ok(step)
    }

    /// Checks that the disk's directory still exists, and takes the disk out of service otherwise. Call it
    /// periodically. It also ends the reader threads that were unused since the previous call.
    pub async fn check(&self) -> DiskState {
        self.device.readers.shrink();
        // The result of the directory check is ignored, because the returned disk state reflects any failure.
        let _ = self.before_reads(Device::check).await;
        self.state()
    }

    /// Makes new shards leave space on the file system for the log and the garbage collection of metadata. Deletions
    /// and compaction may use that space.
    pub fn keep_free(&self, log_bytes: u64, collection_bytes: u64) {
        self.device.log_space.store(log_bytes, Ordering::Relaxed);
        self.device.collection_space.store(collection_bytes, Ordering::Relaxed);
    }

    /// Returns the used and available space. A disk that is late with any call returns its previous result.
    ///
    /// # Errors
    ///
    /// `Io`, `Failed`, `Closed`.
    pub async fn usage(&self) -> Result<Usage> {
        let (previous, measuring) = (*self.last_usage.lock(), self.before_reads(Device::usage));
        let usage = match previous {
            Some(previous) => self.device.health.watch.unless_late(measuring).await.unwrap_or(Ok(previous))?,
            None => measuring.await?,
        };
        self.device.health.require_service()?;
        *self.last_usage.lock() = Some(usage);
        Ok(usage)
    }

    /// Returns the counters accumulated since the disk was opened.
    pub fn stats(&self) -> Stats {
        self.device.stats()
    }

    /// Returns the service state of the disk. Does no I/O.
    pub fn state(&self) -> DiskState {
        self.device.health.state()
    }

    /// Completes the queued writes, seals the open extent, writes a checkpoint and stops the workers.
    ///
    /// # Errors
    ///
    /// `Io`, `Failed`. No acknowledged data is lost, but the next open has to scan more records.
    pub async fn close(&self) -> Result<()> {
        let sealed = async { self.outcome(self.submit(Task::Close).await?).await }.await;
        let (done, receiver) = oneshot::channel();
        let checkpointed = match self.maintenance.push(MaintenanceTask::Close(done)) {
            Ok(()) if sealed.is_ok() => self.outcome(receiver).await,
            _ => Ok(()),
        };
        self.device.health.close();
        self.stop();
        let workers = std::mem::take(&mut *self.workers.lock());
        for worker in workers.into_iter().chain(self.device.readers.take_workers()) {
            // A worker of a hung disk ends when its call returns. The lock file stays locked until then.
            self.device.health.watch.unless_missed(worker.join()).await;
        }
        self.device.lock.lock().take();
        sealed.and(checkpointed)
    }

    fn stop(&self) {
        self.writes.abandon();
        self.device.readers.abandon();
        self.maintenance.abandon();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.device.health.close();
        self.stop();
    }
}
