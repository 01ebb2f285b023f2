//! Compaction of the metadata on request and on an idle node: a flush, and garbage collections until little is gained.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use jobs::JobHandle;
use meta::{Edit, TreeId};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::MetaEngine;
use super::worker::Job;

/// The live share below which an idle node empties a pack, in percent. Moved pages leave their old ancestors as
/// garbage, so the share is above the target of 90.
const LIVE_PERCENT_MIN_WHEN_IDLE: u64 = 92;
/// The same share for [`MetaEngine::compact`].
const LIVE_PERCENT_MIN_ON_REQUEST: u64 = 95;
/// A further collection follows one that has freed the size of the packs divided by this number.
const GAIN_SHARE: u64 = 50;
const ROUNDS_MAX: u32 = 4;
/// An idle node leaves metadata below this size alone, in bytes.
const IDLE_SIZE_MIN: u64 = 1 << 20;
/// The interval between the compactions of an idle node is one second for this many bytes of packs.
const IDLE_BYTES_PER_SECOND: u64 = 4 << 20;
/// The weight of an edit to a bucket. Edits to internal records have the weight 1, because an idle node makes some.
const CHANGE_WEIGHT: u64 = 256;
/// The interval and the number of checks whether readers and Raft have released the old files.
const RELEASE_PERIOD: Duration = Duration::from_millis(100);
const RELEASE_CHECKS_MAX: u32 = 50;

/// The result of a compaction, with the reason for a failure.
type Outcome = Result<(), String>;

/// The known garbage of the metadata, and the schedule of idle compaction.
#[derive(Default)]
pub(super) struct Compaction {
    /// The garbage that the last marking has found in the current packs, in bytes.
    pub(super) dead_bytes: AtomicU64,
    /// The bytes of the packs that only the previous root record or readers need.
    pub(super) unreleased_bytes: AtomicU64,
    /// The sum of the weights of all applied edits.
    edit_weight: AtomicU64,
    quiet: Mutex<Quiet>,
}

/// The current period without edits to buckets.
#[derive(Default)]
struct Quiet {
    /// The number of changes before the period, and its start on the monotonic clock.
    start: Option<(u64, Duration)>,
    /// The result of the period's compaction, once that has begun. Dropping the receiver cancels the compaction.
    compaction: Option<oneshot::Receiver<Outcome>>,
    /// The earliest start of the next compaction.
    not_before: Duration,
}

/// A request for compaction.
pub(super) struct Request {
    live_percent_min: u64,
    done: oneshot::Sender<Outcome>,
}

/// The garbage collections that serve the pending requests.
#[derive(Default)]
pub(super) struct Rounds {
    requests: Vec<Request>,
    count: u32,
    /// The size of the packs before the last collection, in bytes.
    start_bytes: u64,
}

impl Compaction {
    /// Records an applied edit.
    pub(super) fn note(&self, edit: &Edit) {
        let is_internal =
            matches!(edit, Edit::Put { tree, .. } | Edit::Remove { tree, .. } if *tree == TreeId::Internal);
        self.edit_weight.fetch_add(if is_internal { 1 } else { CHANGE_WEIGHT }, Ordering::Relaxed);
    }
}

impl Rounds {
    /// Adds a request, and starts counting again, because earlier collections have marked an older state.
    pub(super) fn add(&mut self, request: Request) {
        self.requests.push(request);
        self.count = 0;
    }

    /// Drops the cancelled requests, and returns whether any remains.
    pub(super) fn is_awaited(&mut self) -> bool {
        self.requests.retain(|request| !request.done.is_closed());
        !self.requests.is_empty()
    }

    /// Returns the live share for the next collection, or `None` if the packs have stopped shrinking.
    pub(super) fn next(&mut self, stored_bytes: u64) -> Option<u64> {
        let has_gained = stored_bytes + stored_bytes / GAIN_SHARE < self.start_bytes;
        let continues = self.count == 0 || (has_gained && self.count < ROUNDS_MAX);
        self.count += 1;
        self.start_bytes = stored_bytes;
        self.requests.iter().map(|request| request.live_percent_min).max().filter(|_| continues)
    }

    pub(super) fn end(self, outcome: &Outcome) {
        for request in self.requests {
            // A failed send is ignored, because the requester may have stopped waiting.
            let _ = request.done.send(outcome.clone());
        }
    }
}

impl MetaEngine {
    /// Reports the flushes and the garbage collections as parts of `job`. Only the first call has an effect.
    pub fn report_to(&self, job: &JobHandle) {
        for reporter in [&self.core.flushes, &self.core.collections, &self.core.removals] {
            reporter.connect(job);
        }
    }

    /// Frees the space of deleted records in the packs, and lets Raft purge the log. Dropping the future cancels the
    /// work. Files that readers still need after five seconds are removed later.
    ///
    /// # Errors
    ///
    /// Returns the reason why the flush or the garbage collection has failed.
    pub async fn compact(&self) -> Result<(), String> {
        let stopped = || "the metadata engine has stopped".to_owned();
        let (done, outcome) = oneshot::channel();
        let request = Request { live_percent_min: LIVE_PERCENT_MIN_ON_REQUEST, done };
        self.jobs.send(Job::Compact(request)).await.map_err(|_| stopped())?;
        outcome.await.map_err(|_| stopped())??;
        for _ in 0..RELEASE_CHECKS_MAX {
            if !self.release_old_files() && !self.core.log.is_purging() {
                break;
            }
            self.env.clock.sleep(RELEASE_PERIOD).await;
        }
        Ok(())
    }

    /// Compacts the metadata once in each period in which no bucket has changed for `idle_time`. A change cancels the
    /// compaction. Call it periodically. The call never waits for a disk.
    pub fn compact_if_idle(&self, idle_time: Duration) {
        let now = self.env.clock.monotonic();
        let changes = self.core.compaction.edit_weight.load(Ordering::Relaxed) / CHANGE_WEIGHT;
        let mut quiet = self.core.compaction.quiet.lock();
        let Some((_, since)) = quiet.start.filter(|(before, _)| *before == changes) else {
            (quiet.start, quiet.compaction) = (Some((changes, now)), None);
            return;
        };
        if let Some(compaction) = &mut quiet.compaction {
            let outcome = compaction.try_recv();
            if outcome != Err(oneshot::error::TryRecvError::Empty) {
                self.release_old_files();
            }
            // The worker reports a failure. A new period begins, which tries again.
            if matches!(outcome, Ok(Err(_))) {
                quiet.start = None;
            }
            return;
        }
        let current = self.core.current();
        let stored_bytes = current.base.stored_bytes();
        let size = stored_bytes + self.core.unfolded_bytes().max(current.active.size() as u64);
        let size = size + self.core.log.closed_bytes();
        if now < quiet.not_before.max(since + idle_time) || size < IDLE_SIZE_MIN {
            return;
        }
        let (done, outcome) = oneshot::channel();
        if self.jobs.try_send(Job::Compact(Request { live_percent_min: LIVE_PERCENT_MIN_WHEN_IDLE, done })).is_ok() {
            quiet.compaction = Some(outcome);
            quiet.not_before = now + Duration::from_secs(stored_bytes / IDLE_BYTES_PER_SECOND);
        }
    }

    /// Requests the removal of the packs and log segments that are no longer needed. Returns whether there are any.
    fn release_old_files(&self) -> bool {
        let purged = self.core.log.state().purged.map(|id| id.index);
        let purgeable = self.core.durable.borrow().purgeable.map(|id| id.index);
        let has_old_files = 0 < self.core.compaction.unreleased_bytes.load(Ordering::Relaxed)
            || (purged < purgeable && 0 < self.core.log.closed_bytes());
        if has_old_files && !self.core.has_flush_failed() {
            // The request is dropped if the job queue is full. The callers repeat it.
            let _ = self.jobs.try_send(Job::Release);
        }
        has_old_files
    }
}
