//! Recovery: rebuilds the in-memory state from the persisted index and replays the records after it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use env::{File, Files, OpenMode};

use crate::checkpoint;
use crate::config::{DiskConfig, Tuning};
use crate::extent::{self, Extent, ExtentHeader, Extents, RECORDS_START};
use crate::extent_log::{Event, ExtentLog, History, Known};
use crate::index::{Change, Index, Limits, Position, RunDirectory, State, is_damage};
use crate::read::reread_whole;
use crate::record::{BATCH_ALIGNMENT, Header, Kind};
use crate::report::{Damage, Finding, Recovery};
use crate::scan::{Item, Scanner};
use crate::{Error, Result};

/// Number of replayed records that recovery applies to the index at once.
const APPLY_BATCH: usize = 1024;

/// Chunk size in which recovery rewrites the last batch of an unsealed extent, in bytes.
const REWRITE_SIZE: usize = 1 << 20;

/// The state that recovery has rebuilt.
pub(crate) struct Recovered {
    pub(crate) index: Index,
    pub(crate) extents: Extents,
    pub(crate) extent_log: ExtentLog,
    /// The lowest extent number that has never been used.
    pub(crate) next_extent: u32,
    pub(crate) report: Recovery,
}

/// Recovers the extents in `run_directory`. If the persisted index is corrupt, discards it and starts over.
pub(crate) fn recover(run_directory: &RunDirectory, limits: Limits, config: &DiskConfig) -> Result<Recovered> {
    match recover_once(run_directory, limits, config) {
        Err(error) if is_damage(&error) => {
            tracing::warn!(
                directory = %run_directory.directory.display(), %error,
                "index is corrupt: reading all extents"
            );
            Index::new(run_directory.clone(), limits).abandon();
            recover_once(run_directory, limits, config)
        }
        result => result,
    }
}

fn recover_once(run_directory: &RunDirectory, limits: Limits, config: &DiskConfig) -> Result<Recovered> {
    let RunDirectory { files, directory, disk_id, .. } = run_directory;
    let (extent_log, history) = ExtentLog::open(&**files, directory, *disk_id)?;
    let mut recoverer = Recoverer {
        files: &**files,
        directory,
        disk_id: *disk_id,
        tuning: config.tuning,
        extent_log,
        history,
        extents: Extents::new(files.clone(), directory.clone(), config.open_files_max),
        index: Index::new(run_directory.clone(), limits),
        place: Position::default(),
        report: Recovery::default(),
    };
    let present = recoverer.remove_retired()?;
    recoverer.start(&present)?;
    for &id in &present {
        recoverer.read_extent(id)?;
        // Spilling and merging wait until replay starts: earlier extents add nothing to the index, and the index may
        // still reference extents that are not loaded yet.
        if recoverer.place.extent <= id {
            recoverer.tend_index();
        }
    }
    recoverer.drop_lost(&present)?;
    recoverer.index.gather_if_small()?;
    recoverer.finish(&present)
}

struct Recoverer<'a> {
    files: &'a dyn Files,
    directory: &'a Path,
    disk_id: u128,
    tuning: Tuning,
    extent_log: ExtentLog,
    history: History,
    extents: Extents,
    index: Index,
    /// The checkpoint or the sorted runs cover all records before this position.
    place: Position,
    report: Recovery,
}

impl Recoverer<'_> {
    /// Deletes the files of retired extents, which completes interrupted compactions. Returns the numbers of the
    /// remaining extents.
    fn remove_retired(&mut self) -> Result<Vec<u32>> {
        let names = self.files.list(self.directory).map_err(|error| Error::io("list", self.directory, error))?;
        let mut present = Vec::new();
        for id in names.iter().filter_map(|name| extent::parse_name(name)) {
            if self.history.retired.contains_key(&id) {
                self.remove(id)?;
            } else {
                present.push(id);
            }
        }
        if !self.history.retired.is_empty() {
            self.files.sync_directory(self.directory).map_err(|error| Error::io("sync", self.directory, error))?;
        }
        Ok(present)
    }

    fn remove(&self, id: u32) -> Result<()> {
        let path = self.extents.path(id);
        self.files.remove(&path).map_err(|error| Error::io("remove", path, error))
    }

    /// Loads the persisted index from the sorted runs or the checkpoint, preferring the one that covers more records.
    fn start(&mut self, present: &[u32]) -> Result<()> {
        let (runs, checkpoint) = (self.index.listed_place(), checkpoint::place(self.files, self.directory));
        let is_started = runs < checkpoint && self.start_from_checkpoint(present)?
            || runs.is_some() && self.start_from_runs(present)?
            || checkpoint <= runs && self.start_from_checkpoint(present)?;
        self.report.used_checkpoint = is_started;
        self.index.clean()
    }

    /// Loads the sorted runs, unless they reference an extent whose number has been reused.
    fn start_from_runs(&mut self, present: &[u32]) -> Result<bool> {
        let Some((place, extents)) = self.index.open_runs() else { return Ok(false) };
        if self.foreign(&extents, present)?.is_empty() {
            self.cover(place, &extents);
            return Ok(true);
        }
        tracing::warn!(
            directory = %self.directory.display(),
            "index runs do not match the extents: discarding the runs"
        );
        self.index.reset();
        Ok(false)
    }

    /// Loads the checkpoint, except for entries that reference an extent whose number has been reused.
    fn start_from_checkpoint(&mut self, present: &[u32]) -> Result<bool> {
        let Some(checkpoint) = checkpoint::open(self.files, self.directory, self.disk_id) else { return Ok(false) };
        let foreign = self.foreign(&checkpoint.extents, present)?;
        if !self.index.load(&checkpoint, &foreign) {
            return Ok(false);
        }
        self.cover(checkpoint.place, &checkpoint.extents);
        Ok(true)
    }

    /// Returns the extents in `present` whose nonce differs from the one in `known`.
    fn foreign(&self, known: &BTreeMap<u32, u64>, present: &[u32]) -> Result<BTreeSet<u32>> {
        let mut foreign = BTreeSet::new();
        for id in present {
            let nonce = self.nonce(*id)?;
            let is_other = known.get(id).is_some_and(|known| Some(*known) != nonce);
            if is_other {
                foreign.insert(*id);
            }
        }
        Ok(foreign)
    }

    /// Records that replay starts at `place`, and that the numbers of `extents` must not be reused.
    fn cover(&mut self, place: Position, extents: &BTreeMap<u32, u64>) {
        self.place = place;
        let highest = extents.keys().next_back().map_or(0, |id| id + 1);
        self.history.first_free = self.history.first_free.max(highest);
    }

    /// Spills and merges the index as needed, so that it stays within its memory limit during replay.
    fn tend_index(&self) {
        let tended = self.index.spill_if_due(&self.extents).and_then(|_| {
            while self.index.merge_next(&self.extents)? {}
            Ok(())
        });
        if let Err(error) = tended {
            tracing::warn!(
                directory = %self.directory.display(), %error,
                "cannot spill the index to disk: it stays in memory, above its limit"
            );
        }
    }

    /// Returns the nonce of an extent from the extent log, or else from the extent's header.
    fn nonce(&self, id: u32) -> Result<Option<u64>> {
        if let Some(known) = self.history.extents.get(&id) {
            return Ok(Some(known.nonce));
        }
        let file = self.open(id, OpenMode::Read)?;
        let header = ExtentHeader::read(&*file).map_err(|error| self.read_error(id, error))?;
        let own = header.filter(|header| header.id == id && header.disk_id == self.disk_id);
        Ok(own.map(|header| header.nonce))
    }

    fn open(&self, id: u32, mode: OpenMode) -> Result<Arc<dyn File>> {
        let path = self.extents.path(id);
        self.files.open(&path, mode).map_err(|error| Error::io("open", path, error))
    }

    fn read_error(&self, id: u32, error: io::Error) -> Error {
        Error::io("read", self.extents.path(id), error)
    }

    fn read_extent(&mut self, id: u32) -> Result<()> {
        let Some(nonce) = self.nonce(id)? else { return self.read_unknown(id) };
        let known = self.history.extents.get(&id).copied().unwrap_or(Known { nonce, end: None });
        match known.end {
            Some(end) => {
                let extent = Extent { id, nonce, end, is_sealed: true };
                self.extents.insert(extent);
                self.read_sealed(&extent)
            }
            None => self.read_open(id, nonce),
        }
    }

    /// Handles a file that is not in the extent log and has no valid header. If it has no records, its creation was
    /// interrupted and it is deleted. Otherwise it is kept and reported as damaged.
    fn read_unknown(&mut self, id: u32) -> Result<()> {
        let file = self.open(id, OpenMode::Read)?;
        let size = file.size().map_err(|error| self.read_error(id, error))?;
        let first_batch = RECORDS_START.min(size)..(RECORDS_START + BATCH_ALIGNMENT).min(size);
        let mut bytes = vec![0; usize::try_from(first_batch.end - first_batch.start).expect("at most a page")];
        file.read_exact_at(&mut bytes, first_batch.start).map_err(|error| self.read_error(id, error))?;
        let has_records = bytes.iter().any(|byte| *byte != 0);
        if !has_records {
            return self.remove(id);
        }
        tracing::warn!(extent = %self.extents.path(id).display(), "ignoring a file that is not a valid extent");
        self.find(None, Position { extent: id, offset: 0 }, Damage::Corrupt);
        Ok(())
    }

    /// Returns the offset at which replay starts in an extent, or `None` if the persisted index covers the extent.
    fn start_of(&self, id: u32) -> Option<u64> {
        match id.cmp(&self.place.extent) {
            std::cmp::Ordering::Less => None,
            std::cmp::Ordering::Equal => Some(self.place.offset.max(RECORDS_START)),
            std::cmp::Ordering::Greater => Some(RECORDS_START),
        }
    }

    fn read_sealed(&mut self, extent: &Extent) -> Result<()> {
        let Some(start) = self.start_of(extent.id) else { return Ok(()) };
        let file = self.open(extent.id, OpenMode::Read)?;
        let mut scanner = Scanner::sealed(file.clone(), extent, start).tuned(self.tuning);
        let mut headers = Vec::new();
        while let Some(item) = scanner.next().map_err(|error| self.read_error(extent.id, error))? {
            match item {
                Item::Record(header) => headers.push(header),
                Item::Damage { range, header } => {
                    self.apply(extent.id, &mut headers)?;
                    self.note_damage(extent.id, range.start, header)?;
                }
            }
            if headers.len() == APPLY_BATCH {
                self.apply(extent.id, &mut headers)?;
            }
        }
        self.apply(extent.id, &mut headers)?;
        file.drop_cache();
        Ok(())
    }

    /// Replays an extent that was never sealed or whose seal entry is lost, truncates its torn tail, and seals it.
    fn read_open(&mut self, id: u32, nonce: u64) -> Result<()> {
        let file = self.open(id, OpenMode::ReadWrite)?;
        let size = file.size().map_err(|error| self.read_error(id, error))?;
        let start_of_scan = self.start_of(id);
        let start = start_of_scan.unwrap_or(RECORDS_START);
        let mut scanner = Scanner::open(file.clone(), nonce, start, size).tuned(self.tuning);
        // Headers of the current batch. The batch is accepted once a later batch proves that it was synced, or once its
        // blocks are verified.
        let mut batch: Vec<Header> = Vec::new();
        let mut end = start;
        while let Some(item) = scanner.next().map_err(|error| self.read_error(id, error))? {
            match item {
                Item::Record(header) => {
                    if batch.last().is_some_and(|last| last.place.batch != header.place.batch) {
                        self.apply(id, &mut batch)?;
                    }
                    batch.push(header);
                }
                Item::Damage { range, header } => {
                    self.apply(id, &mut batch)?;
                    self.note_damage(id, range.start, header)?;
                }
            }
            end = scanner.position();
        }
        let last_batch_start = batch.first().map(|header| header.place.batch);
        let last_batch = LastBatch::check(&*file, batch).map_err(|error| self.read_error(id, error))?;
        let LastBatch { mut intact, torn_at, unreadable } = last_batch;
        self.apply(id, &mut intact)?;
        for header in unreadable {
            let position = Position { extent: id, offset: header.place.offset };
            self.index.mark_damaged(&header.identity, position)?;
            self.find(Some(header), position, Damage::Unreadable);
        }
        // Records that the persisted index references were synced. They may be damaged, but are never part of a torn
        // tail.
        let named = if start_of_scan.is_none() { self.index.end_of(id)? } else { None };
        let end = torn_at.unwrap_or(end).max(named.unwrap_or_default());
        if end <= RECORDS_START {
            return self.discard(id, nonce);
        }
        if let Some(start) = last_batch_start {
            write_again(&*file, start..end).map_err(|error| Error::io("write", self.extents.path(id), error))?;
        }
        self.seal(id, nonce, end, &*file)
    }

    /// Syncs the extent and then logs it as sealed. The replayed records may have existed only in the page cache.
    fn seal(&mut self, id: u32, nonce: u64, end: u64, file: &dyn File) -> Result<()> {
        file.sync_data().map_err(|error| Error::io("sync", self.extents.path(id), error))?;
        self.extent_log.append(Event::Sealed { extent: id, nonce, end })?;
        if let Err(error) = file.set_size(end).and_then(|()| file.sync_data()) {
            tracing::debug!(%error, extent = id, "cannot release unused space");
        }
        self.extents.insert(Extent { id, nonce, end, is_sealed: true });
        self.report.open_extents += 1;
        Ok(())
    }

    /// Retires and deletes an extent that contains no records.
    fn discard(&mut self, id: u32, nonce: u64) -> Result<()> {
        self.extent_log.append(Event::Retired { extent: id, nonce })?;
        self.history.retired.insert(id, nonce);
        self.history.extents.remove(&id);
        self.remove(id)
    }

    fn apply(&mut self, extent: u32, headers: &mut Vec<Header>) -> Result<()> {
        let changes: Vec<Change> = headers.iter().map(|header| change(extent, header)).collect();
        self.report.records_scanned += headers.len() as u64;
        if let Some(last) = headers.last() {
            let end = last.place.offset + last.layout().size as u64;
            self.index.apply(&changes, Position { extent, offset: end })?;
        }
        headers.clear();
        Ok(())
    }

    /// Reports a damaged record. If its header is intact, the shard is also indexed and marked as damaged.
    fn note_damage(&mut self, extent: u32, offset: u64, header: Option<Header>) -> Result<()> {
        let position = Position { extent, offset };
        if let Some(header) = header {
            self.apply(extent, &mut vec![header])?;
            self.index.mark_damaged(&header.identity, position)?;
        }
        self.find(header, position, Damage::Corrupt);
        Ok(())
    }

    fn find(&mut self, header: Option<Header>, position: Position, damage: Damage) {
        let identity = header.map(|header| header.identity);
        let Position { extent, offset } = position;
        tracing::warn!(extent, offset, ?damage, identity = identity.map(tracing::field::display), "corruption found");
        self.report.findings.push(Finding { identity, extent, offset, damage });
    }

    /// Drops the index entries whose extent no longer exists. Entries of a retired extent were dead. Shards of a lost
    /// extent are reported as findings.
    fn drop_lost(&mut self, present: &[u32]) -> Result<()> {
        let lost: BTreeMap<u32, Known> = self
            .history
            .extents
            .iter()
            .filter(|(id, _)| !present.contains(id))
            .map(|(id, known)| (*id, *known))
            .collect();
        let stand = self.extents.all().iter().map(|extent| extent.id).collect();
        let dropped = self.index.drop_extents(&stand, &lost.keys().copied().collect())?;
        for id in lost.keys() {
            self.find(None, Position { extent: *id, offset: 0 }, Damage::ExtentMissing);
        }
        for (identity, entry) in dropped.into_iter().filter(|(_, entry)| entry.state != State::Deleted) {
            let Position { extent, offset } = entry.position;
            let damage = Damage::ExtentMissing;
            self.report.findings.push(Finding { identity: Some(identity), extent, offset, damage });
        }
        Ok(())
    }

    fn finish(mut self, present: &[u32]) -> Result<Recovered> {
        if !self.history.retired.is_empty() {
            // This sync also makes the deletion of the extents discarded during this recovery durable.
            self.files.sync_directory(self.directory).map_err(|error| Error::io("sync", self.directory, error))?;
        }
        let above_present = present.last().map_or(0, |id| id + 1);
        self.history.first_free = self.history.first_free.max(above_present).max(self.place.extent + 1);
        for extent in self.extents.all() {
            let known = Known { nonce: extent.nonce, end: Some(extent.end) };
            self.history.extents.insert(extent.id, known);
        }
        self.extent_log.shorten(self.files, self.directory, &mut self.history)?;
        self.report.shards = self.index.total().shards();
        Ok(Recovered {
            index: self.index,
            extents: self.extents,
            extent_log: self.extent_log,
            next_extent: self.history.first_free,
            report: self.report,
        })
    }
}

/// Rewrites the bytes of the last batch unchanged. After a failed sync, the page cache may hold pages that are marked
/// clean but never reached the device. The sync before sealing covers only dirty pages.
fn write_again(file: &dyn File, range: Range<u64>) -> io::Result<()> {
    let mut start = range.start;
    while start < range.end {
        let size = (range.end - start).min(REWRITE_SIZE as u64);
        let mut buffer = vec![0; usize::try_from(size).expect("at most REWRITE_SIZE")];
        // An unreadable range is not in the page cache, so it needs no rewrite.
        if file.read_exact_at(&mut buffer, start).is_ok() {
            file.write_all_at(&[&buffer], start)?;
        }
        start += size;
    }
    Ok(())
}

fn change(extent: u32, header: &Header) -> Change {
    let position = Position { extent, offset: header.place.offset };
    match header.kind {
        Kind::Shard => Change::Put {
            identity: header.identity,
            position,
            size: header.payload_size,
            group: header.group,
            intent_epoch: header.intent_epoch,
        },
        Kind::Tombstone => Change::Delete { identity: header.identity, position },
    }
}

/// The result of verifying the blocks of the last batch in an unsealed extent.
struct LastBatch {
    intact: Vec<Header>,
    /// Offset of the first record whose blocks fail verification.
    torn_at: Option<u64>,
    /// The records of the last batch that count as `intact` but cannot be read. They are kept, because they may have
    /// been durable.
    unreadable: Vec<Header>,
}

impl LastBatch {
    fn check(file: &dyn File, headers: Vec<Header>) -> io::Result<Self> {
        let mut checked = Self { intact: Vec::new(), torn_at: None, unreadable: Vec::new() };
        for header in headers {
            let is_whole = match header.kind {
                // A tombstone consists only of its header, so it has no blocks to verify.
                Kind::Tombstone => true,
                Kind::Shard => match reread_whole(file, &header) {
                    Ok(shard) => shard.is_some(),
                    Err(_) => {
                        // If the extent header is unreadable too, the whole device has failed and recovery stops.
                        ExtentHeader::read(file)?;
                        checked.unreadable.push(header);
                        true
                    }
                },
            };
            if !is_whole {
                checked.torn_at = Some(header.place.offset);
                break;
            }
            checked.intact.push(header);
        }
        Ok(checked)
    }
}
