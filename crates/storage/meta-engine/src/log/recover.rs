//! Log recovery: merges the records of all mirrors into the newest log, and repairs each mirror to match it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::sync::Arc;

use env::{Bug, OpenMode};

use super::index::{Place, Slot};
use super::record::{Control, HardState, SEGMENT_HEADER_SIZE, SegmentHeader, Sequence};
use super::scan::{Located, Scanned, SegmentName, read_segment, scan_mirror, scan_segment};
use crate::error::{Error, Result};
use crate::mirror::Mirror;

/// The recovered log.
pub(super) struct Recovered {
    pub(super) hard_state: HardState,
    pub(super) slots: VecDeque<Slot>,
    /// The log segments that every mirror in service holds completely after recovery, in order.
    pub(super) segments: Vec<SegmentName>,
    /// The size of each of those segments, by its first record.
    pub(super) sizes: BTreeMap<Sequence, u64>,
    /// Sequence number of the next record.
    pub(super) next: Sequence,
    /// The highest log generation found on any mirror, or 0 if there is none. Every start begins a new generation.
    pub(super) generation: u32,
}

/// One mirror and its scanned segments.
struct Copy {
    mirror: Arc<Mirror>,
    segments: BTreeMap<SegmentName, Scanned>,
}

/// The union of all mirrors' copies of a log segment, limited to the records that no later segment supersedes.
struct Merged {
    name: SegmentName,
    records: BTreeMap<Sequence, Located>,
    /// First sequence number of the next segment.
    end: Option<Sequence>,
}

/// Reads all `mirrors`, decides where the log ends, and repairs them. A mirror that fails is retired.
///
/// # Errors
///
/// [`Error::LogHole`], [`Error::Diverged`], [`Error::Unsupported`], [`Error::ForeignMirror`]; [`Error::Unavailable`]
/// when every mirror fails.
pub(super) fn recover(mirrors: &[Arc<Mirror>], lineage_id: u128) -> Result<Recovered> {
    let copies = scan_all(mirrors, lineage_id)?;
    let nonces = refuse_diverged(&copies)?;
    let generation = copies.iter().flat_map(|copy| copy.segments.keys()).map(|name| name.generation).max();
    let live = live_segments(&copies);
    refuse_superseded(&copies, &live)?;
    let (chain, next) = whole_chain(live)?;
    let replayed = replay(&chain)?;
    for copy in &copies {
        let repaired = repair(
            copy,
            &chain,
            |name| SegmentHeader {
                generation: name.generation,
                lineage_id,
                nonce: nonces.get(&name.generation).map_or(0, |(nonce, _)| *nonce),
                first: name.first,
            },
            &copies,
        );
        match repaired {
            Err(error @ Error::Io { .. }) => copy.mirror.retire(&error),
            result => result?,
        }
    }
    if !mirrors.iter().any(|mirror| mirror.in_service()) {
        return Err(Error::Unavailable);
    }
    let (hard_state, slots) = replayed;
    let segments = chain.iter().map(|segment| segment.name).collect();
    let sizes = chain.iter().map(|segment| (segment.name.first, size_of(segment))).collect();
    Ok(Recovered { hard_state, slots, segments, sizes, next, generation: generation.unwrap_or(0) })
}

fn scan_all(mirrors: &[Arc<Mirror>], lineage_id: u128) -> Result<Vec<Copy>> {
    let mut copies = Vec::new();
    for mirror in mirrors.iter().filter(|mirror| mirror.in_service()) {
        match scan_mirror(mirror, lineage_id) {
            Ok(scanned) => {
                let segments = scanned.into_iter().map(|segment| (segment.name, segment)).collect();
                copies.push(Copy { mirror: mirror.clone(), segments });
            }
            Err(error @ Error::Io { .. }) => mirror.retire(&error),
            Err(error) => return Err(error),
        }
    }
    if copies.is_empty() { Err(Error::Unavailable) } else { Ok(copies) }
}

/// Fails if a generation has two nonces, and otherwise returns the nonce of each. Every start picks a random nonce for
/// its generation, so two nonces mean that the mirrors were used independently.
fn refuse_diverged(copies: &[Copy]) -> Result<BTreeMap<u32, (u64, PathBuf)>> {
    let mut nonces: BTreeMap<u32, (u64, PathBuf)> = BTreeMap::new();
    for copy in copies {
        for segment in copy.segments.values().filter(|segment| !segment.records.is_empty()) {
            let Some(nonce) = segment.nonce else { continue };
            let directory = copy.mirror.directory();
            let (known, first) =
                nonces.entry(segment.name.generation).or_insert_with(|| (nonce, directory.to_path_buf()));
            if *known != nonce {
                return Err(Error::Diverged { first: first.clone(), second: directory.to_path_buf() });
            }
        }
    }
    Ok(nonces)
}

/// Fails if a later generation supersedes a record that a mirror knows as acknowledged. That generation was then begun
/// from an outdated mirror.
fn refuse_superseded(copies: &[Copy], live: &[Merged]) -> Result<()> {
    for copy in copies {
        for segment in copy.segments.values() {
            let Some(later) = live.iter().find(|later| segment.name.generation < later.name.generation) else {
                continue;
            };
            if segment.records.iter().any(|record| later.name.first <= record.header.stamp.acknowledged) {
                let other = copies.iter().find(|other| other.segments.contains_key(&later.name)).unwrap_or(copy);
                let [first, second] = [copy, other].map(|copy| copy.mirror.directory().to_path_buf());
                return Err(Error::Diverged { first, second });
            }
        }
    }
    Ok(())
}

/// Returns the merged segments in order, without the records that later generations superseded.
fn live_segments(copies: &[Copy]) -> Vec<Merged> {
    let mut merged: BTreeMap<SegmentName, BTreeMap<Sequence, Located>> = BTreeMap::new();
    for segment in copies.iter().flat_map(|copy| copy.segments.values()) {
        let records = merged.entry(segment.name).or_default();
        for record in &segment.records {
            records.entry(record.header.stamp.sequence).or_insert_with(|| record.clone());
        }
    }
    let mut live: Vec<Merged> = Vec::new();
    for (name, records) in merged {
        // A log segment without records is skipped: its creation was interrupted, so nothing was written after it.
        let replaced = live.last().is_some_and(|last| name.generation < last.name.generation);
        if records.is_empty() || replaced {
            continue;
        }
        if live.last().is_some_and(|last| last.name.first == name.first) {
            live.pop();
        }
        if let Some(last) = live.last_mut() {
            last.records.split_off(&name.first);
            last.end = Some(name.first);
        }
        live.push(Merged { name, records, end: None });
    }
    live
}

/// Returns the longest gap-free suffix of the log, and the next sequence number. Fails if a needed record is missing.
fn whole_chain(live: Vec<Merged>) -> Result<(Vec<Merged>, Sequence)> {
    let acknowledged =
        live.iter().flat_map(|segment| segment.records.values().map(|record| record.header.stamp.acknowledged));
    let begun = live.iter().map(|segment| segment.name.first - 1);
    let confirmed = acknowledged.chain(begun).max().unwrap_or(0);
    let mut chain: Vec<Merged> = Vec::new();
    let mut next = live.first().map_or(1, |segment| segment.name.first);
    let mut hole = None;
    for mut segment in live {
        assert_eq!(next, segment.name.first, "each segment ends where the next starts");
        while segment.records.contains_key(&next) {
            next += 1;
        }
        let is_complete = segment.end == Some(next);
        if !is_complete && next <= confirmed {
            // Discard the log records before a gap. The check against the oldest needed sequence number below fails if
            // they are still needed.
            hole = Some(next);
            chain.clear();
            next = segment.end.ok_or(Error::LogHole { sequence: next })?;
            continue;
        }
        // Records after `next` can only be the remains of a torn write in the last segment.
        segment.records.split_off(&next);
        if !segment.records.is_empty() {
            chain.push(segment);
        }
    }
    let floor = chain.iter().flat_map(|segment| segment.records.values()).filter_map(floor_of).max().unwrap_or(0);
    let start = chain.first().map_or(floor, |segment| segment.name.first);
    match hole {
        Some(sequence) if floor < start => Err(Error::LogHole { sequence }),
        None if floor < start => Err(Error::LogHole { sequence: start - 1 }),
        _ => Ok((chain, next)),
    }
}

fn floor_of(record: &Located) -> Option<Sequence> {
    match record.control.as_ref()? {
        Control::State(state) => Some(state.floor),
        Control::Purge { floor, .. } => Some(*floor),
        Control::Truncate(_) | Control::Vote(_) | Control::Committed(_) => None,
    }
}

/// Replays the records of the recovered log segments, and returns the resulting hard state and entries.
fn replay(chain: &[Merged]) -> Result<(HardState, VecDeque<Slot>)> {
    let mut state = HardState::default();
    let mut slots: VecDeque<Slot> = VecDeque::new();
    for (segment, record) in
        chain.iter().flat_map(|segment| segment.records.values().map(move |record| (segment, record)))
    {
        match &record.control {
            Some(Control::State(found)) => state = found.clone(),
            Some(Control::Truncate(index)) => {
                while slots.back().is_some_and(|slot| *index <= slot.id.index) {
                    slots.pop_back();
                }
            }
            Some(Control::Purge { last, floor }) => {
                state.floor = *floor;
                state.purged = state.purged.max(Some(*last));
            }
            Some(Control::Vote(vote)) => state.vote = Some(vote.clone()),
            Some(Control::Committed(committed)) => state.committed = *committed,
            None => {
                let place = Place {
                    segment: segment.name,
                    offset: record.offset,
                    sequence: record.header.stamp.sequence,
                    payload_length: record.header.payload_length,
                };
                slots.push_back(Slot { id: record.header.id, kind: record.header.kind, place, payload: None });
            }
        }
        while slots.front().is_some_and(|slot| state.purged.is_some_and(|purged| slot.id.index <= purged.index)) {
            slots.pop_front();
        }
    }
    let indexes = state.purged.iter().map(|purged| purged.index).chain(slots.iter().map(|slot| slot.id.index));
    let pairs = indexes.clone().zip(indexes.skip(1));
    for (position, (before, after)) in pairs.enumerate() {
        if before + 1 != after {
            let slot = &slots[position.min(slots.len() - 1)];
            return Err(Error::LogHole { sequence: slot.place.sequence });
        }
    }
    Ok((state, slots))
}

/// Makes the mirror of `copy` hold exactly the segments of the recovered log, complete and durable.
fn repair(
    copy: &Copy,
    chain: &[Merged],
    header_of: impl Fn(SegmentName) -> SegmentHeader,
    copies: &[Copy],
) -> Result<()> {
    let directory = copy.mirror.log_directory();
    // Only the newest segment can be unsynced, because each was synced before the next was started.
    let newest = copy.segments.keys().max_by_key(|name| (name.generation, name.first));
    for segment in chain {
        let own = copy.segments.get(&segment.name).filter(|own| holds(own, segment));
        let is_whole = match own {
            Some(own) if Some(&segment.name) == newest || size_of(segment) < own.file_size => {
                settle(&copy.mirror, segment, header_of(segment.name).lineage_id)?
            }
            own => own.is_some(),
        };
        if !is_whole {
            rewrite(&copy.mirror, segment, header_of(segment.name), copies)?;
        }
    }
    let kept: BTreeSet<SegmentName> = chain.iter().map(|segment| segment.name).collect();
    for name in copy.segments.keys().filter(|name| !kept.contains(name)) {
        copy.mirror.remove(&name.path(&directory))?;
    }
    // Sync the log directory too, because its entries may exist only in the kernel's cache.
    copy.mirror.sync_directory(&directory)
}

/// Rewrites an apparently complete segment in place, truncates it and syncs it. After a failed sync, the page cache may
/// hold bytes that are marked clean but never reached the device. Returns whether the mirror really holds the segment.
fn settle(mirror: &Mirror, segment: &Merged, lineage_id: u128) -> Result<bool> {
    let (bytes, scanned) = read_segment(mirror, segment.name, lineage_id)?;
    let end = usize::try_from(size_of(segment)).expect("a segment fits in memory");
    // The segment is verified again, because the bytes seen by the first scan may have been evicted from the page cache
    // since.
    let Some(content) = bytes.get(..end).filter(|_| holds(&scanned, segment)) else { return Ok(false) };
    mirror.attempt("settle", &segment.name.path(&mirror.log_directory()), |files| {
        let file = files.open(&segment.name.path(&mirror.log_directory()), OpenMode::ReadWrite)?;
        if !Bug::LogTrustsCache.is_injected() {
            file.write_all_at(&[content], 0)?;
        }
        file.set_size(size_of(segment))?;
        file.sync_data()
    })?;
    Ok(true)
}

/// Rebuilds the segment on `mirror`, taking each record from a copy that has it.
fn rewrite(mirror: &Mirror, segment: &Merged, header: SegmentHeader, copies: &[Copy]) -> Result<()> {
    let path = segment.name.path(&mirror.log_directory());
    tracing::warn!(segment = %path.display(), "repairing a segment of the metadata log");
    let bytes = assemble(segment, header, copies)?;
    mirror.replace(&path, &[&bytes])
}

/// Scrubs a closed segment on all `mirrors`, and rewrites the damaged copies. `end` is the sequence number after its
/// last record. An unreadable copy is treated as damaged, and a mirror that cannot be written is retired. Returns the
/// number of damaged copies.
///
/// # Errors
///
/// [`Error::LogHole`] when a record is damaged in every copy, [`Error::Unsupported`], [`Error::ForeignMirror`].
pub(super) fn reread(name: SegmentName, end: Sequence, mirrors: &[Arc<Mirror>], lineage_id: u128) -> Result<usize> {
    let mut copies = Vec::new();
    for mirror in mirrors {
        let segments = match scan_segment(mirror, name, lineage_id) {
            Ok(scanned) => BTreeMap::from([(name, scanned)]),
            Err(Error::Io { .. }) => BTreeMap::new(),
            Err(error) => return Err(error),
        };
        copies.push(Copy { mirror: mirror.clone(), segments });
    }
    let scanned = || copies.iter().filter_map(|copy| copy.segments.get(&name));
    let mut records: BTreeMap<Sequence, Located> = BTreeMap::new();
    for record in scanned().flat_map(|segment| &segment.records) {
        records.entry(record.header.stamp.sequence).or_insert_with(|| record.clone());
    }
    if let Some(sequence) = (name.first..end).find(|sequence| !records.contains_key(sequence)) {
        return Err(Error::LogHole { sequence });
    }
    let nonce = scanned().find_map(|segment| segment.nonce).unwrap_or(0);
    let merged = Merged { name, records, end: Some(end) };
    let is_damaged = |copy: &&Copy| !copy.segments.get(&name).is_some_and(|own| holds(own, &merged));
    let damaged: Vec<&Copy> = copies.iter().filter(is_damaged).collect();
    for copy in &damaged {
        let header = SegmentHeader { generation: name.generation, lineage_id, nonce, first: name.first };
        if let Err(error) = rewrite(&copy.mirror, &merged, header, &copies) {
            copy.mirror.retire(&error);
        }
    }
    Ok(damaged.len())
}

/// Returns whether a mirror's copy, `own`, has a valid header and all records of the log `segment` at the right
/// offsets.
fn holds(own: &Scanned, segment: &Merged) -> bool {
    let mut records = own.records.iter();
    own.nonce.is_some()
        && segment.records.iter().all(|(sequence, wanted)| {
            records
                .next()
                .is_some_and(|record| record.header.stamp.sequence == *sequence && record.offset == wanted.offset)
        })
}

/// Returns the size of the segment up to the end of its last record, in bytes.
fn size_of(segment: &Merged) -> u64 {
    let last = segment.records.last_key_value();
    last.map_or(SEGMENT_HEADER_SIZE as u64, |(_, record)| record.offset + record.header.size() as u64)
}

/// Assembles the segment's bytes, taking each record from a mirror that has it.
fn assemble(segment: &Merged, header: SegmentHeader, copies: &[Copy]) -> Result<Vec<u8>> {
    let mut bytes = header.encode().to_vec();
    bytes.resize(usize::try_from(size_of(segment)).expect("a segment fits in memory"), 0);
    let mut missing: BTreeMap<Sequence, &Located> = segment.records.iter().map(|(key, value)| (*key, value)).collect();
    for source in copies {
        let Some(scanned) = source.segments.get(&segment.name) else { continue };
        let path = segment.name.path(&source.mirror.log_directory());
        let content = match source.mirror.read_whole(&path) {
            Ok(content) => content.unwrap_or_default(),
            Err(error) => {
                source.mirror.retire(&error);
                continue;
            }
        };
        for record in &scanned.records {
            let start = usize::try_from(record.offset).expect("a segment fits in memory");
            let range = start..start + super::record::RECORD_HEADER_SIZE + record.header.payload_length;
            if let (Some(found), true) =
                (content.get(range.clone()), missing.contains_key(&record.header.stamp.sequence))
            {
                bytes[range].copy_from_slice(found);
                missing.remove(&record.header.stamp.sequence);
            }
        }
    }
    match missing.pop_first() {
        Some((sequence, _)) => Err(Error::LogHole { sequence }),
        None => Ok(bytes),
    }
}
