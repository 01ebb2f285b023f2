//! Scrubbing: rereads all shards at a limited rate, and reports corrupt ones for repair.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, Finding, ScrubCursor};
use env::{Throttle, UnixMillis};
use meta::command::{DocumentState, SetDocument};
use meta::record::WriteId;
use meta::{Command, query};
use placement::DiskId;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::error::Result;
use crate::maintenance::repair::Repairer;
use crate::maintenance::work_progress::WorkProgress;
use crate::shards::FaultyStripe;
use crate::store::Store;

/// Bytes that a scrub rereads in one step.
const STEP_SIZE: u64 = 4 << 20;

/// The same for a hard disk, which then spends a sixth of a step on the seek.
const HARD_DISK_STEP_SIZE: u64 = 8 << 20;

/// The pause after a step on a disk that serves requests, as a multiple of the step's duration.
const PAUSE_FACTOR: u32 = 3;

/// The longest such pause. The duration of a step includes its time in the disk's queue.
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Bytes reread between two checkpoints of a scrub's position.
const BOOKMARK_DISTANCE: u64 = 1 << 30;

/// Minimum scrub rate of a disk, in bytes per second.
const RATE_MIN: u64 = 1 << 20;

/// Format version of scrub bookmarks, the stored checkpoints of a disk's scrub.
const BOOKMARK_VERSION: u8 = 2;

/// The counters of a scrub pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrubProgress {
    /// Bytes reread.
    pub bytes: u64,
    /// Corrupt locations found.
    pub findings: u64,
}

/// The checkpoint of a disk's scrub, stored in the metadata (`docs/formats/scrub-bookmark.md`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Bookmark {
    /// The position of the current scrub pass. `None` if no pass is in progress.
    pub(crate) cursor: Option<ScrubCursor>,
    /// The start time of the last scrub pass, or zero if there was none.
    pub(crate) begun: UnixMillis,
    /// The counters of the current scrub pass.
    pub(crate) progress: ScrubProgress,
    /// The end time and the counters of the last complete scrub pass.
    pub(crate) last: Option<(UnixMillis, ScrubProgress)>,
}

/// How fast a scrub rereads a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// The scrub resumes from its checkpoint, at a rate that completes a pass in the configured period.
    Slow,
    /// The scrub starts from the beginning, and pauses only for the requests to its disk.
    Fast,
}

impl Bookmark {
    /// Returns the start time of the next scrub pass, with one pass every `period`.
    pub(crate) fn due(&self, period: Duration) -> UnixMillis {
        let period = u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
        UnixMillis(if self.begun == UnixMillis(0) { 0 } else { self.begun.0.saturating_add(period) })
    }

    /// Returns whether a scrub pass is in progress or due. A start time in the future indicates a wrong clock, so a
    /// pass is due then too.
    fn is_due(&self, period: Duration, now: UnixMillis) -> bool {
        self.cursor.is_some() || self.due(period) <= now || now < self.begun
    }

    fn encode(&self) -> Vec<u8> {
        let cursor = self.cursor.unwrap_or_default();
        let (ended, last) = self.last.unwrap_or_default();
        let mut bytes = vec![BOOKMARK_VERSION, u8::from(self.cursor.is_some())];
        bytes.extend_from_slice(&cursor.extent.to_be_bytes());
        let rest = [cursor.offset, self.begun.0, self.progress.bytes, self.progress.findings];
        for number in rest.into_iter().chain([ended.0, last.bytes, last.findings]) {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
        bytes
    }

    /// Decodes a scrub bookmark. Returns `None` for an unknown format, which restarts the scrub pass.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let (&[version, under_way], rest) = bytes.split_first_chunk()?;
        let (extent, rest) = rest.split_first_chunk()?;
        let (numbers, []) = rest.as_chunks::<8>() else { return None };
        let &[offset, begun, bytes, findings, ended, last_bytes, last_findings] =
            numbers.iter().map(|number| u64::from_be_bytes(*number)).collect::<Vec<_>>().as_slice()
        else {
            return None;
        };
        let cursor = ScrubCursor { extent: u32::from_be_bytes(*extent), offset };
        let last = (UnixMillis(ended), ScrubProgress { bytes: last_bytes, findings: last_findings });
        (version == BOOKMARK_VERSION).then_some(Self {
            cursor: (under_way == 1).then_some(cursor),
            begun: UnixMillis(begun),
            progress: ScrubProgress { bytes, findings },
            last: (ended != 0).then_some(last),
        })
    }
}

/// Scrubs this node's disks. Clones share their state.
#[derive(Clone)]
pub struct Scrubber {
    pub(crate) store: Store,
    pub(crate) progress: Arc<WorkProgress>,
    pub(crate) repairer: Repairer,
    /// Counts scrub requests. Each change of the count starts a scrub of all local disks from the beginning.
    pub(crate) requests: Arc<watch::Sender<u64>>,
}

impl Scrubber {
    /// Scrubs all local disks without throttling, and reports corrupt shards for repair.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be changed. Disks that fail are skipped.
    pub async fn run(&self) -> Result<ScrubProgress> {
        let mut total = ScrubProgress::default();
        for disk in self.store.local_disks() {
            let progress = self.scrub_disk(&disk, Pace::Fast).await?;
            total.bytes += progress.bytes;
            total.findings += progress.findings;
        }
        Ok(total)
    }

    /// Requests an unthrottled scrub of all local disks from the background task, starting at the beginning.
    pub fn begin(&self) {
        self.requests.send_modify(|count| *count += 1);
    }

    /// Returns whether a scrub pass over `disk` is in progress, was interrupted, or is due.
    pub(crate) async fn is_due(&self, disk: &Arc<Disk>) -> Result<bool> {
        let bookmark = self.bookmark(disk).await?;
        Ok(bookmark.is_due(self.store.config().scrub_period, self.store.env().clock.now()))
    }

    /// Scrubs one disk. If a disk error interrupts the pass, returns the counters up to that point.
    pub(crate) async fn scrub_disk(&self, disk: &Arc<Disk>, pace: Pace) -> Result<ScrubProgress> {
        let id = disk.identity().disk_id;
        let mut bookmark = self.bookmark(disk).await?;
        if pace == Pace::Fast || bookmark.cursor.is_none() {
            let begun = self.store.env().clock.now();
            bookmark = Bookmark { cursor: Some(ScrubCursor::default()), begun, last: bookmark.last, ..bookmark };
            bookmark.progress = ScrubProgress::default();
        }
        let throttle = Throttle::new(self.store.env().clock.clone(), self.rate(disk, pace).await);
        let mut unmarked = 0;
        let clock = &self.store.env().clock;
        let mut requests = request_count(disk);
        while let Some(from) = bookmark.cursor {
            self.progress.note_scrub(id, bookmark);
            let is_hard_disk = self.store.config().hard_disks.contains(&self.store.cluster().topology(), DiskId(id));
            let size = if is_hard_disk { HARD_DISK_STEP_SIZE } else { STEP_SIZE };
            let started = clock.monotonic();
            let step = match disk.scrub_next(from, size).await {
                Ok(step) => step,
                Err(error) => {
                    tracing::warn!(%error, "scrub stopped before the end of the disk");
                    return Ok(bookmark.progress);
                }
            };
            let duration = clock.monotonic().saturating_sub(started);
            bookmark.progress.bytes += step.bytes;
            bookmark.progress.findings += step.findings.len() as u64;
            for finding in step.findings {
                self.report_finding(disk, finding).await?;
            }
            bookmark.cursor = step.next;
            unmarked += step.bytes;
            if BOOKMARK_DISTANCE <= unmarked && bookmark.cursor.is_some() {
                self.keep_bookmark(id, bookmark).await?;
                unmarked = 0;
            }
            let earlier_requests = std::mem::replace(&mut requests, request_count(disk));
            let resumes_at = clock.monotonic() + PAUSE_MAX.min(PAUSE_FACTOR * duration);
            throttle.pass(step.bytes).await;
            if earlier_requests < requests && bookmark.cursor.is_some() {
                clock.sleep(resumes_at.saturating_sub(clock.monotonic())).await;
            }
        }
        let found = bookmark.progress;
        bookmark = Bookmark { progress: ScrubProgress::default(), ..bookmark };
        bookmark.last = Some((self.store.env().clock.now(), found));
        self.progress.note_scrub(id, bookmark);
        // The scrub of an empty disk is not persisted. It is repeated after a restart.
        if 0 < found.bytes {
            self.keep_bookmark(id, bookmark).await?;
        }
        Ok(found)
    }

    async fn rate(&self, disk: &Disk, pace: Pace) -> u64 {
        match pace {
            Pace::Fast => u64::MAX,
            Pace::Slow => {
                let size = disk.usage().await.map_or(0, |usage| usage.extents);
                (size / self.store.config().scrub_period.as_secs().max(1)).max(RATE_MIN)
            }
        }
    }

    /// Returns the scrub bookmark of a disk from memory, or else from the metadata.
    async fn bookmark(&self, disk: &Disk) -> Result<Bookmark> {
        let id = disk.identity().disk_id;
        if let Some(known) = self.progress.scrub(id) {
            return Ok(known);
        }
        let document =
            self.store.metadata().query(move |view| query::document(view, &cluster::scrub_bookmark_name(id))).await?;
        let bookmark = document.and_then(|document| Bookmark::decode(&document.value)).unwrap_or_default();
        self.progress.note_scrub(id, bookmark);
        Ok(bookmark)
    }

    async fn keep_bookmark(&self, disk: u128, bookmark: Bookmark) -> Result<()> {
        let value = Some(bookmark.encode());
        let document = SetDocument { name: cluster::scrub_bookmark_name(disk), expected: DocumentState::Any, value };
        self.store.metadata().propose(Command::SetDocument(document)).await?;
        Ok(())
    }

    async fn report_finding(&self, disk: &Arc<Disk>, finding: Finding) -> Result<()> {
        tracing::warn!(disk = %disk.path().display(), %finding, "scrub found corrupt data");
        metrics::counter!("stonecrop_scrub_findings_total").increment(1);
        // Corruption that cannot be attributed to a shard is not reported. The shard audit finds any shards that it
        // destroyed.
        let Some(shard) = finding.identity else { return Ok(()) };
        let indices = BTreeSet::from([shard.index]);
        self.repairer
            .report_faulty(&FaultyStripe { write_id: WriteId(shard.write_id), number: shard.stripe, indices })
            .await
    }
}

/// Returns the number of reads and appends that `disk` has served.
fn request_count(disk: &Disk) -> u64 {
    let stats = disk.stats();
    stats.reads + stats.appends
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bookmarks_are_read_back_and_others_are_not() {
        let progress = |bytes, findings| ScrubProgress { bytes, findings };
        let cursor = Some(ScrubCursor { extent: 7, offset: 1 << 33 });
        let last = Some((UnixMillis(99), progress(5, 6)));
        let bookmarks = [
            Bookmark::default(),
            Bookmark { cursor, begun: UnixMillis(100), progress: progress(3, 4), last },
            Bookmark { cursor: None, begun: UnixMillis(50), progress: progress(0, 0), last },
            Bookmark { cursor: Some(ScrubCursor::default()), begun: UnixMillis(1), ..Bookmark::default() },
        ];
        for bookmark in bookmarks {
            assert_eq!(Bookmark::decode(&bookmark.encode()), Some(bookmark));
            assert_eq!(bookmark.encode().len(), 62);
        }
        let bytes = bookmarks[1].encode();
        for other in [&b""[..], &[0; 12], &bytes[1..], &bytes[..61], &[&bytes[..], &[0]].concat()] {
            assert_eq!(Bookmark::decode(other), None, "{other:?}");
        }
    }

    #[test]
    fn passes_begin_at_once_and_then_once_a_period() {
        let day = Duration::from_secs(24 * 3600);
        assert_eq!(Bookmark::default().due(day), UnixMillis(0));
        let passed = Bookmark { begun: UnixMillis(5), ..Bookmark::default() };
        assert_eq!(passed.due(day), UnixMillis(86_400_005));
        let is_due = |now| passed.is_due(day, UnixMillis(now));
        assert!(!is_due(5) && !is_due(86_400_004) && is_due(86_400_005));
        assert!(is_due(4), "the clock was ahead then");
    }

    #[test]
    fn golden_bookmarks() {
        let progress = |bytes, findings| ScrubProgress { bytes, findings };
        let cursor = Some(ScrubCursor { extent: 7, offset: 1 << 33 });
        let last = Some((UnixMillis(99), progress(5, 6)));
        let mut samples = golden::Samples::new("scrub-bookmarks");
        samples.add(1, "new", Bookmark::default().encode());
        samples.add(
            1,
            "under-way",
            Bookmark { cursor, begun: UnixMillis(100), progress: progress(3, 4), last }.encode(),
        );
        samples.check();
    }
}
