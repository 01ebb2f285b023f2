//! Compaction: reclaims the space of dead records by copying the live records out of an extent, then retiring and
//! deleting the extent.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use env::{Clock, CoveragePoint, File};
use tokio::sync::oneshot;

use crate::batch::{Job, Task};
use crate::device::Device;
use crate::disk::Shard;
use crate::extent::{Access, Extent, RECORDS_START};
use crate::extent_log::Event;
use crate::index::{Position, State};
use crate::queue::Queue;
use crate::read::read_whole;
use crate::record::{Header, Kind};
use crate::report::{Damage, Finding};
use crate::scan::{Item, Scanner};
use crate::{Error, Result, truncation};

/// Maximum payload bytes that compaction has in flight to the disk's writer.
const IN_FLIGHT_BYTES_MAX: u64 = 8 << 20;
/// Maximum number of records that compaction has in flight to the disk's writer.
const IN_FLIGHT_RECORDS_MAX: usize = 256;
/// Number of shards whose record counts are decremented under one acquisition of the index lock.
const RELEASE_BATCH: usize = 1024;
/// Garbage threshold for compaction when the disk is full, in percent.
const GARBAGE_PERCENT_WHEN_FULL: u64 = 10;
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

/// The compactor, which copies live records out of extents so that the extents can be deleted.
pub(crate) struct Compactor {
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) device: Arc<Device>,
    pub(crate) writer: Arc<Queue<Job>>,
    pub(crate) garbage_percent_max: u64,
}

impl Compactor {
    /// Compacts extents until none qualifies. Returns the number of extents removed.
    pub(crate) async fn run(&self) -> Result<u64> {
        let mut removed = 0;
        let paced_until = self.clock.monotonic() + PACED_TIME_MAX;
        let merges_small = SMALL_EXTENTS_MAX <= self.small_extents().len();
        while let Some(extent) = self.worst_extent().or_else(|| self.small_extents().pop().filter(|_| merges_small)) {
            self.device.health.require_service()?;
            if self.empty(&extent).await? {
                if let Some(file) = self.retire(&extent)? {
                    self.free(file, paced_until).await;
                }
                self.device.counters.compacted_extents.add(1);
                removed += 1;
            }
        }
        Ok(removed)
    }

    /// Frees the space of a retired extent.
    async fn free(&self, file: Arc<dyn File>, paced_until: Duration) {
        let may_wait = || self.clock.monotonic() < paced_until && !self.device.is_full() && !self.writer.is_closed();
        if let Err(error) = truncation::shorten(&*self.clock, &*file, may_wait).await {
            tracing::warn!(disk = %self.device.path.display(), %error, "cannot truncate a deleted extent");
        }
    }

    /// Returns the sealed extent with the highest garbage ratio, if that ratio reaches the threshold. Extents with
    /// damaged shards are skipped until they are repaired, because their intact blocks may be the last copy.
    fn worst_extent(&self) -> Option<Extent> {
        let threshold = if self.device.is_full() { GARBAGE_PERCENT_WHEN_FULL } else { self.garbage_percent_max };
        let candidates = self.intact_extents().map(|(extent, live)| {
            let size = (extent.end - RECORDS_START).max(1);
            (100 * size.saturating_sub(live) / size, extent)
        });
        let candidates: Vec<(u64, Extent)> = candidates.filter(|(percent, _)| threshold <= *percent).collect();
        let may_wait = self.device.expects_deletions.load(Ordering::Relaxed)
            && !self.device.is_full()
            && candidates.len() <= DEFERRED_EXTENTS_MAX;
        let worst = candidates.into_iter().max_by_key(|(percent, extent)| (*percent, std::cmp::Reverse(extent.id)));
        worst.filter(|(percent, _)| !may_wait || GARBAGE_PERCENT_NEVER_DEFERRED <= *percent).map(|(_, extent)| extent)
    }

    fn small_extents(&self) -> Vec<Extent> {
        let is_small = |extent: &Extent| extent.end < self.device.sizes.extent / 4;
        self.intact_extents().map(|(extent, _)| extent).filter(is_small).collect()
    }

    /// Returns the sealed extents that have no damaged shards, each with its live bytes.
    fn intact_extents(&self) -> impl Iterator<Item = (Extent, u64)> {
        let sealed = self.device.extents.all().into_iter().filter(|extent| extent.is_sealed);
        sealed.filter_map(|extent| {
            let tally = self.device.index.tally(extent.id);
            (tally.damaged == 0).then_some((extent, tally.bytes))
        })
    }

    /// Copies the live records out of `extent`. Returns `false` if the index still references the extent, which happens
    /// when damaged shards were found and quarantined.
    async fn empty(&self, extent: &Extent) -> Result<bool> {
        if !self.device.extents.exists(extent.id).map_err(|error| self.read_error(extent, error))? {
            self.device.check()?;
            self.bury_unseen(extent).await?;
            return Ok(self.device.index.tally(extent.id).records == 0);
        }
        let file = self.device.extent_file(extent.id)?;
        let mut scanner = Scanner::sealed(file.clone(), extent, RECORDS_START);
        let mut copies = Copies::new(&self.writer);
        while let Some(item) = scanner.next().map_err(|error| self.read_error(extent, error))? {
            let header = match item {
                Item::Record(header) => header,
                Item::Damage { range, .. } => {
                    self.device.quarantine_range(extent.id, &range, Damage::Corrupt)?;
                    continue;
                }
            };
            let source = Position { extent: extent.id, offset: header.place.offset };
            let entry = self.device.find(&header.identity)?.filter(|entry| entry.position == source);
            match entry.map(|entry| entry.state) {
                Some(State::Live) => {
                    match read_whole(&*file, &header).map_err(|error| self.read_error(extent, error))? {
                        Some(framed) => copies.submit(Task::Move { shard: shard_of(framed, &header), source }).await?,
                        None => {
                            self.device.quarantine(&header.identity, source);
                        }
                    }
                }
                Some(State::Deleted) => {
                    copies.submit(Task::MoveTombstone { identity: header.identity, source }).await?
                }
                Some(State::Damaged) | None => {}
            }
        }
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
    fn retire(&self, extent: &Extent) -> Result<Option<Arc<dyn File>>> {
        let device = &self.device;
        let event = Event::Retired { extent: extent.id, nonce: extent.nonce };
        device.extent_log.lock().append(event).map_err(|error| device.lost_extent_log(&error))?;
        if !device.extents.exists(extent.id).map_err(|error| self.read_error(extent, error))? {
            // The records of a missing extent file are unknown, so no shard's record count is decremented, as for
            // damaged records.
            return device.extents.remove(extent.id);
        }
        let file = device.extent_file(extent.id)?;
        let mut scanner = Scanner::sealed(file, extent, RECORDS_START);
        let mut gone = Vec::with_capacity(RELEASE_BATCH);
        while let Some(item) = scanner.next().map_err(|error| self.read_error(extent, error))? {
            // Damaged records are not subtracted from their shards' record counts. The tombstones of those shards are
            // kept longer than necessary, which is safe.
            if let Item::Record(Header { kind: Kind::Shard, identity, .. }) = item {
                gone.push(identity);
            }
            if gone.len() == RELEASE_BATCH {
                device.indexed(device.index.release(&gone))?;
                gone.clear();
            }
        }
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

pub(crate) fn shard_of(framed: erasure::FramedShard, header: &Header) -> Shard {
    Shard { framed, group: header.group, epoch: header.epoch, intent_epoch: header.intent_epoch }
}

/// Tasks that another worker has submitted to the writer. The number in flight is limited to bound memory use.
struct Copies<'a> {
    writer: &'a Queue<Job>,
    waiting: Vec<oneshot::Receiver<Result<()>>>,
    bytes: u64,
}

impl<'a> Copies<'a> {
    fn new(writer: &'a Queue<Job>) -> Self {
        Self { writer, waiting: Vec::new(), bytes: 0 }
    }

    async fn submit(&mut self, task: Task) -> Result<()> {
        self.bytes += match &task {
            Task::Move { shard, .. } => shard.framed.payload().len() as u64,
            _ => 0,
        };
        let (done, receiver) = oneshot::channel();
        let job = Job { task, done, permits: Vec::new() };
        self.writer.push(job).map_err(|_| Error::Closed)?;
        self.waiting.push(receiver);
        if IN_FLIGHT_RECORDS_MAX <= self.waiting.len() || IN_FLIGHT_BYTES_MAX <= self.bytes {
            self.wait().await?;
        }
        Ok(())
    }

    async fn wait(&mut self) -> Result<()> {
        self.bytes = 0;
        for receiver in self.waiting.drain(..) {
            receiver.await.map_err(|_| Error::Closed)??;
        }
        Ok(())
    }

    async fn finish(mut self) -> Result<()> {
        self.wait().await
    }
}
