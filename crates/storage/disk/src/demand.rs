//! [`Demand`]: the demand of clients for a disk's space and time, which determines how eagerly it compacts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::device::Device;
use crate::garbage::Occasion;
use crate::report::Spared;

/// The turn to compact, which the disks on one file system share. They have one reserve between them, so they compact
/// one at a time while space is low.
#[derive(Clone, Debug, Default)]
pub struct CompactionTurn(pub(crate) Arc<tokio::sync::Mutex<()>>);

/// The facts that the writer and the disk's owner report to the compactor.
#[derive(Default)]
pub(crate) struct Demand {
    /// The allocated bytes of the open extent that hold no records yet.
    pub(crate) preallocated: AtomicU64,
    /// The space that the last refused shard needed, in bytes.
    pub(crate) refused: AtomicU64,
    /// The free bytes of the file system below which the store refuses writes.
    pub(crate) floor: AtomicU64,
    /// Whether the store refuses writes for lack of space, on any disk.
    pub(crate) is_store_full: AtomicBool,
    /// The shards that the owner would delete to make room.
    pub(crate) spared: Mutex<Option<Spared>>,
    /// Whether space was short at the last measurement.
    pub(crate) is_short: AtomicBool,
    /// The number of sweeps that wait for the maintenance worker.
    pub(crate) waiting_sweeps: AtomicU64,
    pub(crate) turn: Mutex<CompactionTurn>,
    quiet: Mutex<Quiet>,
}

/// A period without requests.
#[derive(Default)]
struct Quiet {
    /// The number of requests before the period, and its start on the monotonic clock.
    start: Option<(u64, Duration)>,
    is_idle: bool,
}

impl Device {
    /// Records whether writes are refused, or soon will be, while the file system has `available` bytes.
    pub(crate) fn note_shortage(&self, available: u64) -> bool {
        let is_refusing = self.is_full() || self.demand.is_store_full.load(Ordering::Relaxed);
        let is_short = is_refusing || available < self.floor().saturating_add(self.sizes.step);
        self.demand.is_short.store(is_short, Ordering::Relaxed);
        is_short
    }

    /// See [`Disk::deficit`](crate::Disk::deficit).
    pub(crate) fn deficit(&self, available: u64) -> u64 {
        let lacking = self.floor().saturating_mul(2).saturating_add(self.sizes.step).saturating_sub(available);
        if lacking == 0 {
            return 0;
        }
        let uses = self.extent_uses().into_iter();
        let freeable = uses.filter(|it| !it.is_damaged && it.is_worth(Occasion::Shortage, self.sizes.extent));
        lacking.saturating_sub(freeable.map(|it| it.garbage).sum())
    }

    /// Returns the free bytes of the file system below which writes are refused.
    fn floor(&self) -> u64 {
        self.demand.floor.load(Ordering::Relaxed).max(self.reserve())
    }

    /// Returns the bytes that records can take while the file system has `available` bytes, including the reserve.
    pub(crate) fn room(&self, available: u64) -> u64 {
        available.saturating_add(self.demand.preallocated.load(Ordering::Relaxed))
    }

    /// Notes the time `now`. Returns `true` once in each period without requests, when it has lasted `idle_time`.
    pub(crate) fn becomes_idle(&self, now: Duration, idle_time: Duration) -> bool {
        let requests = self.request_count();
        let mut quiet = self.demand.quiet.lock();
        match quiet.start {
            Some((before, since)) if before == requests => {
                since + idle_time <= now && !std::mem::replace(&mut quiet.is_idle, true)
            }
            Some(_) | None => {
                *quiet = Quiet { start: Some((requests, now)), is_idle: false };
                false
            }
        }
    }

    /// Makes the disk become idle once more, so that failed work is retried without a further request.
    pub(crate) fn restart_idle_period(&self) {
        *self.demand.quiet.lock() = Quiet::default();
    }

    /// Returns whether the disk has become idle, and has served no request since.
    pub(crate) fn is_idle(&self) -> bool {
        let quiet = self.demand.quiet.lock();
        quiet.is_idle && quiet.start.is_some_and(|(before, _)| before == self.request_count())
    }

    /// Returns whether a sweep waits for the maintenance worker. Its caller has a deadline.
    pub(crate) fn has_waiting_sweep(&self) -> bool {
        0 < self.demand.waiting_sweeps.load(Ordering::Relaxed)
    }

    fn request_count(&self) -> u64 {
        self.counters.appends.value() + self.counters.deletes.value() + self.counters.reads.value()
    }
}
