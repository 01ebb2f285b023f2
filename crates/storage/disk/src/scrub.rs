//! Scrubbing: incrementally rereads the stored data and quarantines shards that fail checksum verification.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use env::File;

use crate::batch::Job;
use crate::device::Device;
use crate::extent::{Access, Extent, RECORDS_START};
use crate::index::{Position, State};
use crate::queue::Queue;
use crate::read::reread_whole;
use crate::record::{Header, Kind};
use crate::report::{Damage, Finding, ScrubCursor, ScrubStep};
use crate::scan::{Item, Scanner};
use crate::{Error, Result};

/// A damaged part of an extent.
pub(crate) enum Flaw {
    Record(Extent, Header, Damage),
    Range(Extent, Range<u64>, Damage),
    MissingFile(u32),
}

/// Verifies about `budget` bytes of records, starting at `cursor`. The caller must [`contain`] the flaws.
pub(crate) fn scrub(device: &Device, cursor: ScrubCursor, budget: u64) -> Result<(ScrubStep, Vec<Flaw>)> {
    device.check()?;
    let mut step = ScrubStep { findings: Vec::new(), bytes: 0, next: None };
    if cursor == ScrubCursor::default() {
        step.findings.extend(repair_extent_log(device)?);
    }
    let mut cursor = cursor;
    let mut flaws = Vec::new();
    while let Some(extent) = device.extents.at_or_after(cursor.extent) {
        let start = if extent.id == cursor.extent { cursor.offset.max(RECORDS_START) } else { RECORDS_START };
        let stopped_at = scrub_extent(device, &extent, start, budget, &mut step, &mut flaws)?;
        if let Some(offset) = stopped_at {
            step.next = Some(ScrubCursor { extent: extent.id, offset });
            break;
        }
        let Some(next) = extent.id.checked_add(1) else { break };
        cursor = ScrubCursor { extent: next, offset: 0 };
    }
    device.counters.scrubbed_bytes.add(step.bytes);
    Ok((step, flaws))
}

/// Quarantines the shards in `flaws`, and rewrites their tombstones. This can scan the whole index and wait for the
/// writer, so it is no part of the step that reads have to wait for.
pub(crate) async fn contain(device: &Device, writer: &Queue<Job>, flaws: Vec<Flaw>) -> Result<Vec<Finding>> {
    let mut findings = Vec::new();
    for flaw in flaws {
        match flaw {
            Flaw::Record(extent, header, damage) => {
                device.seal_damaged(writer, &extent).await?;
                findings.extend(lose_record(device, &extent, &header, damage));
            }
            Flaw::Range(extent, range, damage) => {
                device.seal_damaged(writer, &extent).await?;
                findings.extend(device.quarantine_range(extent.id, &range, damage)?);
                device.rebury(writer, extent.id, &range).await?;
            }
            Flaw::MissingFile(id) => {
                findings.extend(device.quarantine_range(id, &(0..u64::MAX), Damage::ExtentMissing)?)
            }
        }
    }
    Ok(findings)
}

/// Verifies and repairs the extent log. If an extent's seal entry were lost, recovery could mistake damage in that
/// extent for a torn tail.
fn repair_extent_log(device: &Device) -> Result<Vec<Finding>> {
    let mut extent_log = device.extent_log.lock();
    // The extents are listed under the log's lock. Creation, sealing and retirement are logged first, so the list is
    // never ahead of the log.
    let extents = device.extents.all();
    let repaired = extent_log.repair(&*device.files, &extents).inspect_err(|_| device.counters.io_errors.add(1))?;
    drop(extent_log);
    device.counters.corrupt_blocks.add(repaired.len() as u64);
    let finding = |extent| Finding { identity: None, extent, offset: 0, damage: Damage::Corrupt };
    Ok(repaired.into_iter().map(finding).collect())
}

/// Scrubs one extent from `start`. Returns the offset at which to resume if the budget runs out before the end.
fn scrub_extent(
    device: &Device,
    extent: &Extent,
    start: u64,
    budget: u64,
    step: &mut ScrubStep,
    flaws: &mut Vec<Flaw>,
) -> Result<Option<u64>> {
    // A file that is still open stays readable after its name is lost.
    let opened = device.extents.exists(extent.id).and_then(|exists| {
        if exists { device.extents.file(extent.id, Access::Direct) } else { Err(io::ErrorKind::NotFound.into()) }
    });
    let file = match opened {
        Ok(file) => file,
        Err(error) => return missing_extent(device, extent, &error, flaws),
    };
    if !device.extents.has_direct_io {
        // Drops the cached pages, so that the scrub reads the medium and not the page cache.
        file.drop_cache();
    }
    let limit = start.saturating_add(budget.saturating_sub(step.bytes));
    let mut scanner = Scanner::sealed(file.clone(), extent, start).sequential(limit);
    let read_error = |error| device.io_error("read", device.extents.path(extent.id), error);
    loop {
        let before = scanner.position();
        if budget <= step.bytes && before < extent.end {
            return Ok(Some(before));
        }
        let Some(item) = scanner.next().map_err(read_error)? else { return Ok(None) };
        // The next step then starts in a sector that this one has not read.
        scanner.skip_padding().map_err(read_error)?;
        step.bytes += scanner.position() - before;
        match item {
            // An intact record needs no lookup in the index, which could cost a seek.
            Item::Record(header) if header.kind == Kind::Tombstone || scanner.shard(&header).is_some() => {}
            Item::Record(header) => {
                if let Some(damage) = scrub_record(device, &file, extent, &header)? {
                    flaws.push(Flaw::Record(*extent, header, damage));
                }
            }
            Item::Damage { range, .. } => {
                let damage = if scanner.is_unreadable(&range) { Damage::Unreadable } else { Damage::Corrupt };
                flaws.push(Flaw::Range(*extent, range, damage));
            }
        }
    }
}

/// Rereads a shard record that has failed verification. Dead and quarantined records are skipped, except in an open
/// extent.
fn scrub_record(device: &Device, file: &Arc<dyn File>, extent: &Extent, header: &Header) -> Result<Option<Damage>> {
    let position = Position { extent: extent.id, offset: header.place.offset };
    let entry = device.find(&header.identity)?;
    let holds = entry.is_some_and(|entry| entry.position == position && entry.state == State::Live);
    let matters = holds || !extent.is_sealed;
    if !matters {
        return Ok(None);
    }
    match reread_whole(&**file, header) {
        Ok(Some(_)) => Ok(None),
        Ok(None) => Ok(Some(Damage::Corrupt)),
        Err(error) => {
            device.counters.io_errors.add(1);
            tracing::warn!(shard = %header.identity, %error, "cannot read a shard");
            device.check()?;
            Ok(Some(Damage::Unreadable))
        }
    }
}

/// Quarantines the shard of a damaged record, unless a newer record has superseded it.
fn lose_record(device: &Device, extent: &Extent, header: &Header, damage: Damage) -> Option<Finding> {
    let position = Position { extent: extent.id, offset: header.place.offset };
    let is_new = device.quarantine(&header.identity, position);
    is_new.then_some(Finding { identity: Some(header.identity), extent: extent.id, offset: position.offset, damage })
}

/// Handles an extent file that cannot be opened. Unless compaction has just removed the extent, a missing file means
/// that its shards are lost.
fn missing_extent(device: &Device, extent: &Extent, error: &io::Error, flaws: &mut Vec<Flaw>) -> Result<Option<u64>> {
    device.check()?;
    if device.extents.get(extent.id).is_none() {
        return Ok(None);
    }
    let path = device.extents.path(extent.id);
    if error.kind() != io::ErrorKind::NotFound {
        return Err(Error::io("open", path, io::Error::from(error.kind())));
    }
    tracing::error!(extent = %path.display(), "an extent is missing");
    flaws.push(Flaw::MissingFile(extent.id));
    Ok(None)
}
