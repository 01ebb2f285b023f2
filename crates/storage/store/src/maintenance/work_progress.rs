//! [`WorkProgress`]: the progress of this node's background work. It is kept in memory only.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use env::UnixMillis;
use parking_lot::Mutex;
use placement::{GroupId, Slot};

use crate::maintenance::repair::RepairProgress;
use crate::maintenance::scrub::{Bookmark, ScrubProgress};
use crate::maintenance::shard_audit::{LastAudit, ShardAudit};
use crate::maintenance::shard_work::{Meter, Reason, ShardWork, Tally};

/// The progress counters that the maintenance workers share.
#[derive(Default)]
pub(crate) struct WorkProgress {
    state: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    waiting_stripes: u64,
    placed: BTreeMap<Reason, Meter>,
    /// The monotonic time at which repair or a rebuild last placed a shard.
    last_repair: Option<Duration>,
    /// The shards that are missing from slots being rebuilt or moved, as of the last count.
    left: RemainingWork,
    audit: Option<(UnixMillis, LastAudit)>,
    /// Scrub bookmarks by disk id.
    scrubs: BTreeMap<u128, Bookmark>,
}

/// The shards that are missing from a set of slots that are being rebuilt or moved.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemainingWork {
    pub(crate) slots: BTreeSet<OpenSlot>,
    pub(crate) shards: BTreeMap<Reason, Tally>,
}

/// A slot that awaits shards: its group, index and state.
pub(crate) type OpenSlot = (GroupId, u8, Slot);

impl WorkProgress {
    pub(crate) fn add_placed(&self, reason: Reason, now: Duration, placed: Tally) {
        let mut entries = self.state.lock();
        entries.placed.entry(reason).or_default().add(now, placed);
        if reason != Reason::Move {
            entries.last_repair = Some(now);
        }
        if let Some(left) = entries.left.shards.get_mut(&reason) {
            *left = left.without(placed);
        }
        drop(entries);
        metrics::counter!("stonecrop_shards_repaired_total").increment(placed.shards);
    }

    /// Returns the monotonic time at which repair or a rebuild last placed a shard.
    pub(crate) fn last_repair(&self) -> Option<Duration> {
        self.state.lock().last_repair
    }

    /// Records the shards that are still missing from slots being rebuilt or moved.
    pub(crate) fn set_left(&self, left: RemainingWork) {
        self.state.lock().left = left;
    }

    /// Returns whether the remaining work of `slots` has been counted.
    pub(crate) fn has_counted(&self, slots: &BTreeSet<OpenSlot>) -> bool {
        slots.is_subset(&self.state.lock().left.slots)
    }

    /// Returns the progress of one kind of shard work, `reason`. `open` has its slots that currently await shards.
    pub(crate) fn shard_work(&self, reason: Reason, open: &BTreeSet<OpenSlot>, now: Duration) -> ShardWork {
        let entries = self.state.lock();
        let left = match reason {
            Reason::Repair => None,
            _ if open.is_empty() => Some(Tally::default()),
            _ if !open.is_subset(&entries.left.slots) => None,
            _ => Some(entries.left.shards.get(&reason).copied().unwrap_or_default()),
        };
        let meter = entries.placed.get(&reason);
        let done = meter.map(Meter::done).unwrap_or_default();
        ShardWork { done, rate: meter.and_then(|meter| meter.rate(now)), left }
    }

    /// Returns the total number of shards that were repaired, rebuilt or moved.
    pub(crate) fn placed_shards(&self) -> u64 {
        self.state.lock().placed.values().map(|meter| meter.done().shards).sum()
    }

    pub(crate) fn end_repair(&self, progress: &RepairProgress) {
        self.state.lock().waiting_stripes = progress.waiting_stripes;
        metrics::gauge!("stonecrop_stripes_waiting_for_repair").set(progress.waiting_stripes as f64);
    }

    pub(crate) fn waiting_stripes(&self) -> u64 {
        self.state.lock().waiting_stripes
    }

    pub(crate) fn end_audit(&self, now: UnixMillis, last: LastAudit) {
        self.state.lock().audit = Some((now, last));
        metrics::gauge!("stonecrop_shards_lost").set(last.audit.lost as f64);
        metrics::gauge!("stonecrop_shards_unknown").set(last.audit.unknown as f64);
        metrics::gauge!("stonecrop_census_completed_seconds").set((now.0 / 1000) as f64);
    }

    pub(crate) fn last_audit(&self) -> Option<LastAudit> {
        self.state.lock().audit.map(|(_, last)| last)
    }

    /// Returns the end time and the result of the last shard audit.
    pub(crate) fn audit(&self) -> Option<(UnixMillis, ShardAudit)> {
        self.state.lock().audit.map(|(ended, last)| (ended, last.audit))
    }

    /// Records the position of a disk's scrub.
    pub(crate) fn note_scrub(&self, disk: u128, bookmark: Bookmark) {
        self.state.lock().scrubs.insert(disk, bookmark);
        if let (None, Some((ended, _))) = (bookmark.cursor, bookmark.last) {
            let label = format!("{disk:032x}");
            metrics::gauge!("stonecrop_scrub_completed_seconds", "disk" => label).set((ended.0 / 1000) as f64);
        }
    }

    /// Returns the scrub bookmark of a disk, or `None` if it has not been loaded yet.
    pub(crate) fn scrub(&self, disk: u128) -> Option<Bookmark> {
        self.state.lock().scrubs.get(&disk).copied()
    }

    /// Returns the end time and the result of each disk's last complete scrub.
    pub(crate) fn completed_scrubs(&self) -> BTreeMap<u128, (UnixMillis, ScrubProgress)> {
        let entries = self.state.lock();
        entries.scrubs.iter().filter_map(|(disk, bookmark)| Some((*disk, bookmark.last?))).collect()
    }
}
