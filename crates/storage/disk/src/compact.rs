//! Compaction: reclaims the space of dead records by copying the live records out of an extent, then retiring and
//! deleting the extent.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use env::{Clock, CoveragePoint, File};
use tokio::sync::oneshot;

use crate::batch::{Job, Task};
use crate::config::Tuning;
use crate::device::Device;
use crate::disk::Shard;
use crate::extent::{Access, Extent, RECORDS_START};
use crate::extent_log::Event;
use crate::garbage::{ExtentUse, Occasion};
use crate::index::{Position, State};
use crate::queue::Queue;
use crate::read::read_whole;
use crate::readers::Turn;
use crate::record::{Header, Kind};
use crate::report::{Damage, Finding};
use crate::scan::{Item, Scanner};
use crate::{Error, Result, truncation};

/// Maximum payload bytes of a group of copies. One group is read while the disk's writer stores the previous one.
const GROUP_BYTES_MAX: u64 = 4 << 20;
/// The bytes that compaction reads from a hard disk in one turn. Their copies form one group.
const STEP_SIZE: u64 = 8 << 20;
/// The time after which such a turn ends early. Each record can cost a read of the index.
const STEP_TIME_MAX: Duration = Duration::from_millis(100);
/// Maximum number of records in a group of copies.
const GROUP_RECORDS_MAX: usize = 256;
/// Number of shards whose record counts are decremented under one acquisition of the index lock.
const RELEASE_BATCH: usize = 1024;
/// The disks on one file system take turns while it has less space than this many extents.
const SHARED_EXTENTS_MIN: u64 = 32;
/// The longest wait for the turn. The disk that has it may hang.
const TURN_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of extents that may stay above the garbage threshold while further deletions are expected. An extent with at
/// least `GARBAGE_PERCENT_NEVER_DEFERRED` percent of garbage is compacted regardless.
const DEFERRED_EXTENTS_MAX: usize = 2;
const GARBAGE_PERCENT_NEVER_DEFERRED: u64 = 95;
/// Number of small extents at which they are merged. An extent is small below a quarter of the normal size. Restarts
/// produce such extents.
const SMALL_EXTENTS_MAX: usize = 8;
/// The time after which a run frees space without pauses. It bounds the delay of further compactions, index merges and
/// checkpoints, which share one worker.
const PACED_TIME_MAX: Duration = Duration::from_secs(20);

/// The result of one step of a sweep, which compacts all extents that have garbage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SweepStep {
    /// The step has worked on one extent. Others may remain.
    Advanced,
    /// No garbage remains that is worth compacting.
    Finished,
    /// The remaining extents with garbage have shards that await repair.
    Damaged,
    /// The file system has no space for the live records of the remaining extents.
    NoRoom,
}

/// The compactor, which copies live records out of extents so that the extents can be deleted.
pub(crate) struct Compactor {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) device: Arc<Device>,
    pub(crate) writer: Arc<Queue<Job>>,
    pub(crate) garbage_percent_max: u64,
}

impl Compactor {
    /// Compacts extents until none qualifies, and calls `between` before each choice. Returns the number of extents
    /// removed.
    pub(crate) async fn run(&self, mut between: impl FnMut()) -> Result<u64> {
        let mut removed = 0;
        let paced_until = self.clock.monotonic() + PACED_TIME_MAX;
        let small_count = self.device.extent_uses().iter().filter(|it| self.is_small(it) && !it.is_damaged).count();
        loop {
            if self.device.has_waiting_sweep() {
                return Ok(removed);
            }
            between();
            let available = self.measure_available();
            let mut candidates = self.device.extent_uses();
            candidates.retain(|it| !it.is_damaged && self.fits(it, available));
            let occasion = if self.device.note_shortage(available) {
                Some(Occasion::Shortage)
            } else {
                (self.device.is_idle() && !self.is_deferred()).then_some(Occasion::Idle)
            };
            let small = || candidates.iter().rfind(|it| SMALL_EXTENTS_MAX <= small_count && self.is_small(it));
            let Some(chosen) = self.choose(&candidates, occasion).or_else(small) else { return Ok(removed) };
            let gives_way = || occasion == Some(Occasion::Idle) && !self.device.is_idle();
            removed += u64::from(self.compact(chosen.extent, available, paced_until, &gives_way).await?);
        }
    }

    /// Compacts the extent with the most garbage among those with a number up to `last`.
    pub(crate) async fn sweep(&self, last: u32) -> Result<SweepStep> {
        let available = self.measure_available();
        let mut left = self.device.extent_uses();
        left.retain(|it| it.extent.id <= last && it.is_worth(Occasion::Sweep, self.device.sizes.extent));
        let Some(chosen) = worst(left.iter().filter(|it| !it.is_damaged && self.fits(it, available))) else {
            return Ok(match left.first() {
                None => SweepStep::Finished,
                Some(it) if it.is_damaged => SweepStep::Damaged,
                Some(_) => SweepStep::NoRoom,
            });
        };
        self.compact(chosen.extent, available, self.clock.monotonic() + PACED_TIME_MAX, &|| false).await?;
        Ok(SweepStep::Advanced)
    }

    /// Empties and deletes one extent, and seals it first if it is open. Returns whether the extent is gone.
    async fn compact(
        &self,
        extent: Extent,
        available: u64,
        paced_until: Duration,
        gives_way: &(dyn Fn() -> bool + Sync),
    ) -> Result<bool> {
        self.device.health.require_service()?;
        let turn = self.device.demand.turn.lock().clone();
        let _turn = match available < SHARED_EXTENTS_MIN * self.device.sizes.extent {
            true => env::timeout(&*self.clock, TURN_TIMEOUT, turn.0.lock()).await,
            false => None,
        };
        self.device.seal(&self.writer, &extent).await?;
        // The open extent may have grown before it was sealed.
        let extent = self.device.extents.get(extent.id).filter(|extent| extent.is_sealed).ok_or(Error::Closed)?;
        if !self.empty(&extent, gives_way).await? {
            return Ok(false);
        }
        if let Some(file) = self.retire(&extent).await? {
            self.free(file, paced_until).await;
        }
        self.device.paddings.remove(extent.id);
        self.device.counters.compacted_extents.add(1);
        Ok(true)
    }

    /// Returns the free bytes of the file system. If it cannot tell, the copies find out whether they fit.
    fn measure_available(&self) -> u64 {
        self.device.files.space(&self.device.directory).map_or(u64::MAX, |space| space.available)
    }

    /// Returns whether the live records of an extent can be copied. A partial copy would use up the last free space.
    fn fits(&self, candidate: &ExtentUse, available: u64) -> bool {
        let needed = candidate.live + self.device.sizes.margin + RECORDS_START;
        candidate.live == 0 || needed <= self.device.room(available)
    }

    /// Frees the space of a retired extent.
    async fn free(&self, file: Arc<dyn File>, paced_until: Duration) {
        let is_short = || self.device.is_full() || self.device.demand.is_short.load(Ordering::Relaxed);
        let may_wait = || self.clock.monotonic() < paced_until && !is_short() && !self.writer.is_closed();
        if let Err(error) = truncation::shorten(&*self.clock, &*file, may_wait).await {
            tracing::warn!(disk = %self.device.path.display(), %error, "cannot truncate a deleted extent");
        }
    }

    /// Returns the candidate with the highest garbage ratio, if that reaches the threshold or is worth the `occasion`.
    fn choose<'a>(&self, candidates: &'a [ExtentUse], occasion: Option<Occasion>) -> Option<&'a ExtentUse> {
        let is_due = |it: &&ExtentUse| {
            (it.extent.is_sealed && it.has_garbage_percent(self.garbage_percent_max))
                || occasion.is_some_and(|occasion| it.is_worth(occasion, self.device.sizes.extent))
        };
        let due = || candidates.iter().filter(is_due);
        let may_wait = occasion.is_none() && self.is_deferred() && due().count() <= DEFERRED_EXTENTS_MAX;
        worst(due()).filter(|it| !may_wait || it.has_garbage_percent(GARBAGE_PERCENT_NEVER_DEFERRED))
    }

    fn is_deferred(&self) -> bool {
        self.device.expects_deletions.load(Ordering::Relaxed)
    }

    fn is_small(&self, candidate: &ExtentUse) -> bool {
        candidate.extent.is_sealed && candidate.extent.end < self.device.sizes.extent / 4
    }

    /// Copies the live records out of `extent`. Returns `false` if the index still references the extent, which happens
    /// when damaged shards were found and quarantined, or when the copying `gives_way` to requests.
    async fn empty(&self, extent: &Extent, gives_way: &(dyn Fn() -> bool + Sync)) -> Result<bool> {
        if !self.device.extents.exists(extent.id).map_err(|error| self.read_error(extent, error))? {
            self.device.check()?;
            self.bury_unseen(extent).await?;
            return Ok(self.device.index.tally(extent.id).records == 0);
        }
        if self.device.index.tally(extent.id).records == 0 {
            return Ok(true);
        }
        let file = self.device.extent_file(extent.id)?;
        let mut steps = Steps::new(self);
        let mut scanner = Scanner::sealed(file.clone(), extent, RECORDS_START).tuned(steps.tuning);
        let mut copies = Copies::new(&self.writer);
        loop {
            if steps.is_due(scanner.position()) {
                steps.end();
                copies.finish().await?;
                steps.begin(scanner.position()).await;
            }
            let Some(item) = scanner.next().map_err(|error| self.read_error(extent, error))? else { break };
            if gives_way() {
                drop(steps);
                return copies.finish().await.map(|()| false);
            }
            let header = match item {
                Item::Record(header) => header,
                Item::Damage { range, .. } => {
                    // Reads must not wait for a scan of the whole index.
                    steps.end();
                    self.device.quarantine_range(extent.id, &range, Damage::Corrupt)?;
                    continue;
                }
            };
            let source = Position { extent: extent.id, offset: header.place.offset };
            let entry = self.device.find(&header.identity)?.filter(|entry| entry.position == source);
            match entry.map(|entry| entry.state) {
                Some(State::Live) => {
                    let read = scanner.shard(&header).map_or_else(|| read_whole(&*file, &header), |it| Ok(Some(it)));
                    match read.map_err(|error| self.read_error(extent, error))? {
                        Some(framed) => copies.add(Task::Move { shard: shard_of(framed, &header), source }),
                        None => {
                            self.device.quarantine(&header.identity, source);
                        }
                    }
                }
                Some(State::Deleted) => copies.add(Task::MoveTombstone { identity: header.identity, source }),
                Some(State::Damaged) | None => {}
            }
            // A hard disk would seek between this scan and the writer.
            if steps.tuning == Tuning::Concurrent {
                copies.queue_if_full().await?;
            } else if GROUP_RECORDS_MAX <= copies.group.len() {
                steps.end();
            }
        }
        drop(steps);
        copies.finish().await?;
        self.bury_unseen(extent).await?;
        Ok(self.device.index.tally(extent.id).records == 0)
    }

    /// Handles index entries whose records compaction could not find in the extent because of damage. Shards are
    /// quarantined, and tombstones are rewritten from the index.
    async fn bury_unseen(&self, extent: &Extent) -> Result<()> {
        if self.device.index.tally(extent.id).records == 0 {
            return Ok(());
        }
        self.device.quarantine_range(extent.id, &(0..u64::MAX), Damage::Corrupt)?;
        self.device.rebury(&self.writer, extent.id, &(0..u64::MAX)).await
    }

    /// Deletes an extent that the index no longer references. The retirement is logged durably first. Then the record
    /// counts of the extent's shards are decremented, and finally the file is unlinked.
    async fn retire(&self, extent: &Extent) -> Result<Option<Arc<dyn File>>> {
        let device = &self.device;
        let event = Event::Retired { extent: extent.id, nonce: extent.nonce };
        device.extent_log.lock().append(event).map_err(|error| device.lost_extent_log(&error))?;
        if !device.extents.exists(extent.id).map_err(|error| self.read_error(extent, error))? {
            // The records of a missing extent file are unknown, so no shard's record count is decremented, as for
            // damaged records.
            return device.extents.remove(extent.id);
        }
        let file = device.extent_file(extent.id)?;
        let mut steps = Steps::new(self);
        let mut scanner = Scanner::sealed(file, extent, RECORDS_START).tuned(steps.tuning);
        let mut gone = Vec::with_capacity(RELEASE_BATCH);
        while let Some(item) = scanner.next().map_err(|error| self.read_error(extent, error))? {
            if steps.is_due(scanner.position()) {
                steps.begin(scanner.position()).await;
            }
            // Damaged records are not subtracted from their shards' record counts. The tombstones of those shards are
            // kept longer than necessary, which is safe.
            if let Item::Record(Header { kind: Kind::Shard, identity, .. }) = item {
                gone.push(identity);
            }
            if gone.len() == RELEASE_BATCH {
                steps.end();
                device.indexed(device.index.release(&gone))?;
                gone.clear();
            }
        }
        drop(steps);
        device.indexed(device.index.release(&gone))?;
        // The scanner's handle would count as a reader.
        drop(scanner);
        CoveragePoint::ExtentCompacted.note();
        device.extents.remove(extent.id)
    }

    fn read_error(&self, extent: &Extent, error: std::io::Error) -> Error {
        self.device.io_error("read", self.device.extents.path(extent.id), error)
    }
}

impl Device {
    pub(crate) fn extent_file(&self, id: u32) -> Result<Arc<dyn File>> {
        self.extents.file(id, Access::Direct).map_err(|error| self.io_error("open", self.extents.path(id), error))
    }

    /// Quarantines every live shard whose record overlaps bytes `range` of an extent, and returns one finding for each.
    /// If there is no such shard but the range holds tombstones, returns one finding without an identity. Dead records
    /// and known damage produce no finding, so each loss is reported once.
    pub(crate) fn quarantine_range(&self, extent: u32, range: &Range<u64>, damage: Damage) -> Result<Vec<Finding>> {
        let entries = self.indexed(self.index.in_range(extent, range))?;
        let mut findings: Vec<Finding> = Vec::new();
        for (identity, entry) in &entries {
            if self.quarantine(identity, entry.position) {
                let offset = entry.position.offset;
                findings.push(Finding { identity: Some(*identity), extent, offset, damage });
            }
        }
        let has_tombstones = entries.iter().any(|(_, entry)| entry.state == State::Deleted);
        if findings.is_empty() && has_tombstones {
            self.counters.corrupt_blocks.add(1);
            findings.push(Finding { identity: None, extent, offset: range.start, damage });
        }
        Ok(findings)
    }

    /// Seals an extent in which damage was found, if it is still open. Otherwise crash recovery could mistake the
    /// damage for a torn tail and drop the records after it. Durable on return.
    pub(crate) async fn seal_damaged(&self, writer: &Queue<Job>, extent: &Extent) -> Result<()> {
        self.seal(writer, extent).await
    }

    /// Seals `extent` if it is still open. Durable on return.
    async fn seal(&self, writer: &Queue<Job>, extent: &Extent) -> Result<()> {
        let mut copies = Copies::new(writer);
        if !extent.is_sealed {
            copies.submit(Task::Seal { extent: extent.id }).await?;
        }
        copies.finish().await
    }

    /// Rewrites the tombstones that the index locates in bytes `range` of an extent. Durable on return.
    pub(crate) async fn rebury(&self, writer: &Queue<Job>, extent: u32, range: &Range<u64>) -> Result<()> {
        let mut copies = Copies::new(writer);
        for (identity, entry) in self.indexed(self.index.in_range(extent, range))? {
            if entry.state == State::Deleted {
                copies.submit(Task::MoveTombstone { identity, source: entry.position }).await?;
            }
        }
        copies.finish().await
    }
}

/// Returns the extent with the highest garbage ratio, and the oldest of equal ones.
fn worst<'a>(candidates: impl Iterator<Item = &'a ExtentUse>) -> Option<&'a ExtentUse> {
    candidates.max_by_key(|it| (it.garbage_ratio(), std::cmp::Reverse(it.extent.id)))
}

pub(crate) fn shard_of(framed: erasure::FramedShard, header: &Header) -> Shard {
    Shard { framed, group: header.group, epoch: header.epoch, intent_epoch: header.intent_epoch }
}

/// Divides the scan of an extent on a hard disk into steps, which take turns with the sweeps of client reads.
struct Steps<'a> {
    compactor: &'a Compactor,
    tuning: Tuning,
    turn: Option<Turn>,
    /// The offset and the time at which the current step ends. `None` between steps.
    limit: Option<(u64, Duration)>,
}

impl<'a> Steps<'a> {
    fn new(compactor: &'a Compactor) -> Self {
        Self { compactor, tuning: compactor.device.readers.tuning(), turn: None, limit: None }
    }

    /// Returns whether the scan needs a new step at `offset`.
    fn is_due(&self, offset: u64) -> bool {
        let is_reached = |(end, deadline)| end <= offset || deadline <= self.compactor.clock.monotonic();
        self.tuning == Tuning::HardDisk && self.limit.is_none_or(is_reached)
    }

    /// Begins a step at `offset`. It waits for its turn unless space is short.
    async fn begin(&mut self, offset: u64) {
        self.end();
        let Compactor { clock, device, .. } = self.compactor;
        if !device.demand.is_short.load(Ordering::Relaxed) {
            self.turn = Some(device.readers.turn().await);
        }
        self.limit = Some((offset + STEP_SIZE, clock.monotonic() + STEP_TIME_MAX));
    }

    fn end(&mut self) {
        self.turn = None;
        self.limit = None;
    }
}

/// Tasks that another worker submits to the writer. They are queued in groups, which bounds the memory use, and lets
/// the records of a group share the padding of a batch.
struct Copies<'a> {
    writer: &'a Queue<Job>,
    waiting: Vec<oneshot::Receiver<Result<()>>>,
    group: Vec<Task>,
    bytes: u64,
}

impl<'a> Copies<'a> {
    fn new(writer: &'a Queue<Job>) -> Self {
        Self { writer, waiting: Vec::new(), group: Vec::new(), bytes: 0 }
    }

    async fn submit(&mut self, task: Task) -> Result<()> {
        self.add(task);
        self.queue_if_full().await
    }

    fn add(&mut self, task: Task) {
        self.bytes += match &task {
            Task::Move { shard, .. } => shard.framed.payload().len() as u64,
            _ => 0,
        };
        self.group.push(task);
    }

    async fn queue_if_full(&mut self) -> Result<()> {
        if GROUP_RECORDS_MAX <= self.group.len() || GROUP_BYTES_MAX <= self.bytes {
            self.queue_group().await?;
        }
        Ok(())
    }

    async fn queue_group(&mut self) -> Result<()> {
        self.wait().await?;
        self.bytes = 0;
        for task in self.group.drain(..) {
            let (done, receiver) = oneshot::channel();
            self.writer.push(Job { task, done, permits: Vec::new() }).map_err(|_| Error::Closed)?;
            self.waiting.push(receiver);
        }
        Ok(())
    }

    async fn wait(&mut self) -> Result<()> {
        for receiver in self.waiting.drain(..) {
            receiver.await.map_err(|_| Error::Closed)??;
        }
        Ok(())
    }

    async fn finish(&mut self) -> Result<()> {
        self.queue_group().await?;
        self.wait().await
    }
}
