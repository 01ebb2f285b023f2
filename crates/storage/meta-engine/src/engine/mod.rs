//! Durable storage for the metadata state machine.
//!
//! ```text
//!            apply (one at a time)                      view (any number)
//!                 │                                         │
//!                 ▼                                         ▼
//!  Core: active overlay ─ frozen overlay ─ base: forest ─► trees      (one immutable `Layers` value)
//!                 │ freeze      │ fold          ▲
//!                 └──► Worker ──┴─► packs ─► root record ─► publish ─► the log may be purged
//! ```
//!
//! A durable log entry is applied to the active overlay (an in-memory write buffer) and published immediately. When the
//! overlay is full, the worker flushes it. It freezes the overlay, folds it into the trees, writes the new pages to a
//! pack, and writes a root record that references them. Only then do the new trees replace the frozen overlay. A
//! restart loads the newest root record and replays the log from there.
//!
//! Apply and the flush read their pages one after the other. While those reads wait for a disk, other threads prefetch
//! the pages that come next (`committed`, `fold_prefetch`).
//!
//! A node that needs entries that no log retains fetches another node's newest snapshot page by page
//! (`snapshot_source`, `snapshot_fetch`). The worker then replaces the whole state with it (`snapshot_install`).
//! Formats: `docs/formats/root-record.md`, `metadata-mirror.md`, `pack.md`.
//!
//! Invariants:
//!
//! * Readers see whole entries, in order, and never wait.
//! * The state depends only on the entries, not on the timing of flushes.
//! * A root record references only durable packs.
//! * The log is purged only up to the second-newest root record.

mod agreement;
mod base;
mod collector;
#[cfg(test)]
mod collector_tests;
mod committed;
mod compaction;
mod core;
mod effects;
mod fold;
mod fold_prefetch;
mod layers;
mod layers_diff;
mod mirrored;
mod mirrors;
mod open;
mod pass;
#[cfg(test)]
mod pass_tests;
mod peer_restore;
#[cfg(test)]
mod prefetch_tests;
#[cfg(test)]
mod removal_tests;
mod scrub;
mod snapshot_fetch;
mod snapshot_install;
mod snapshot_source;
mod space;
#[cfg(test)]
mod space_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod transfer_tests;
mod worker;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::{Env, UnixMillis, Worker};
use meta::level::{self, FeatureLevel};
use meta::{Command, Edits, LogStamp, Outcome, View, apply};
use parking_lot::Mutex;
use prolly::PackId;
use tokio::sync::{mpsc, oneshot, watch};

pub use self::agreement::{Agreement, EffectsMark};
use self::committed::CommandPosition;
pub use self::committed::{Committed, PrefetchCounts};
use self::core::{Applier, Core};
use self::effects::{EffectsHash, EntryEffects};
pub use self::scrub::MetaScrub;
use self::scrub::scrub_after;
pub use self::snapshot_fetch::{FetchedSnapshot, PageSource, PagesFuture};
pub use self::snapshot_source::{PageRequest, Secrets, SnapshotHeader};
pub use self::space::{MetaSpace, MirrorUsage};
use self::worker::Job;
use crate::error::{Error, Result};
use crate::log::{LogId, MetaLog};
use crate::prefetch::{Lookahead, Priority};

/// Capacity of the job queue of the metadata engine's background worker.
const JOBS_MAX: usize = 64;

/// Settings of the metadata engine and its log. The defaults keep an idle node within 64 MiB and a busy one far below
/// 512 MiB.
#[derive(Clone, Copy, Debug)]
pub struct MetaConfig {
    /// Identity of the cluster's metadata, set on a joining node. Trees of different lineages cannot be compared. With
    /// `None`, a new lineage is created if none exists. Existing mirrors keep their own lineage id.
    pub lineage_id: Option<u128>,
    /// Whether other nodes may have a copy of the metadata. If so, the engine opens even if its state is too damaged to
    /// use, so that [`MetaEngine::restore_from_peer`] can run.
    pub may_restore_from_peer: bool,
    /// Whether the caller knows that the candidates have every acknowledged record. Otherwise the engine refuses to
    /// open if all mirrors are marked as retired.
    pub is_proven_current: bool,
    /// Whether the engine's writes are discarded afterwards. It then neither fills mirrors nor collects garbage.
    pub is_transient: bool,
    /// The highest supported feature level: that of this release, or a lower one to emulate an earlier release.
    pub highest_level: FeatureLevel,
    /// The number of metadata mirrors: how many of the candidate directories hold a copy.
    pub mirror_count: usize,
    /// The number of existing mirrors that are kept at startup, if it exceeds `mirror_count`. The caller then decides
    /// which of them to release, with [`MetaEngine::release_mirror`].
    pub mirrors_kept: usize,
    /// Lower bound of the active overlay's memory limit, in bytes. A frozen overlay may use as much again.
    pub overlay_bytes_min: usize,
    /// Upper bound of the active overlay's memory limit, in bytes. Between its lower and upper bound, the limit is a
    /// twentieth of the size of the trees.
    pub overlay_bytes_max: usize,
    /// Number of commands that triggers a flush regardless of the overlay's size. A restart replays at most about twice
    /// as many, at about 10 µs each.
    pub replay_commands_max: usize,
    /// Bytes of log entries that trigger a flush. Commands without effects grow the log but not the overlay.
    pub replay_bytes_max: u64,
    /// Memory for the cache of decoded tree pages, in bytes.
    pub page_cache_bytes: usize,
    /// Number of threads that prefetch pages for apply and for flushes. Zero disables prefetching.
    pub prefetch_threads: usize,
    /// A read of a pack that takes this long has waited for a disk, and only such reads start prefetching. The kernel's
    /// cache serves a page in a few microseconds, and an NVMe disk in about 80.
    pub slow_read_min: Duration,
    /// Maximum size of a pack, in bytes.
    pub pack_bytes_max: u32,
    /// Minimum growth of the packs, in bytes, that triggers garbage collection.
    pub collect_bytes_min: u64,
    /// Minimum number of new packs that triggers garbage collection regardless of their size. Restarts leave small
    /// packs.
    pub collect_packs_min: u64,
    /// Pages read in one marking step of garbage collection. A flush may run between steps.
    pub collect_step_pages: usize,
    /// Maximum number of live frames that garbage collection lists. The lists must also fit into `page_cache_bytes`.
    pub collect_frames_max: usize,
    /// Size of a preallocated segment of the log, in bytes.
    pub log_segment_bytes: u64,
    /// Memory for the newest entries of the log, in bytes.
    pub log_cache_bytes: usize,
    /// Bytes of entries that may be queued for the disks before proposers have to wait.
    pub log_queue_bytes_max: usize,
}

impl Default for MetaConfig {
    fn default() -> Self {
        Self {
            lineage_id: None,
            may_restore_from_peer: false,
            is_proven_current: false,
            is_transient: false,
            highest_level: level::HIGHEST,
            mirror_count: 3,
            mirrors_kept: 0,
            overlay_bytes_min: 32 << 20,
            overlay_bytes_max: 96 << 20,
            replay_commands_max: 40_000,
            replay_bytes_max: 64 << 20,
            page_cache_bytes: 64 << 20,
            prefetch_threads: 16,
            slow_read_min: Duration::from_micros(50),
            pack_bytes_max: 256 << 20,
            collect_bytes_min: 32 << 20,
            collect_packs_min: 64,
            collect_step_pages: 1 << 16,
            collect_frames_max: usize::MAX,
            log_segment_bytes: 16 << 20,
            log_cache_bytes: 8 << 20,
            log_queue_bytes_max: 32 << 20,
        }
    }
}

/// The result of [`MetaEngine::open`]: the state as of the newest durable root, and the log to replay from there.
#[derive(Clone)]
pub struct Opened {
    /// The state.
    pub engine: Arc<MetaEngine>,
    /// The Raft log, which is stored on the same mirrors as the metadata trees.
    pub log: Arc<MetaLog>,
}

/// The log positions up to which the state is durable without the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Durable {
    /// The newest log entry whose effect is in the newest durable root record.
    pub newest: Option<LogId>,
    /// Newest entry that may be purged from the log. Its effect is also in the second-newest durable root.
    pub purgeable: Option<LogId>,
}

/// Health of one mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirrorHealth {
    /// The mirror's directory.
    pub directory: PathBuf,
    /// Whether the mirror is in service. A retired mirror is retried at the next start, or after
    /// [`MetaEngine::replace_mirror`].
    pub in_service: bool,
    /// Whether the mirror has all packs of the metadata. If not, they are being copied to it.
    pub complete: bool,
    /// Whether the mirror is out of service although its disk works. [`MetaEngine::release_mirror`] can empty it.
    pub is_idle: bool,
}

/// The metadata engine, which runs the metadata state machine over durable trees.
pub struct MetaEngine {
    env: Env,
    core: Arc<Core>,
    jobs: mpsc::Sender<Job>,
    worker: Mutex<Option<Worker>>,
    /// The pack that the metadata scrub verified last.
    scrubbed: Mutex<PackId>,
    /// The prefetch jobs that are ahead of apply.
    lookahead: Mutex<Lookahead<CommandPosition>>,
}

impl MetaEngine {
    /// Opens the metadata in up to `config.mirror_count` of the `candidates`. These are directories such as
    /// `<DISK>/meta`, in order of preference; existing mirrors take precedence. Creates empty metadata if all
    /// candidates are readable and none is a mirror.
    ///
    /// # Errors
    ///
    /// Any failure that makes the metadata unusable; see [`Error`].
    pub async fn open(env: &Env, candidates: &[PathBuf], config: MetaConfig) -> Result<Opened> {
        let (core, start) = open::open(env, candidates, config).await?;
        let core = Arc::new(core);
        let (jobs, receiver) = mpsc::channel(JOBS_MAX);
        let worker = worker::Worker::new(core.clone(), receiver, start);
        let worker = env.spawn.worker("meta-worker".to_owned(), core.flushes.supervise(worker.run()));
        let log = core.log.clone();
        let lookahead = Mutex::new(Lookahead::new(core.prefetcher.clone(), Priority::Apply));
        let scrubbed = Mutex::new(scrub::random_start(env, &core.current()));
        Ok(Opened {
            engine: Arc::new(Self {
                env: env.clone(),
                core,
                jobs,
                worker: Mutex::new(Some(worker)),
                scrubbed,
                lookahead,
            }),
            log,
        })
    }

    /// Returns a consistent, immutable view of the state as of the last applied entry. The call is cheap. A view
    /// prevents the removal of packs, so hold it no longer than one request.
    pub fn view(&self) -> Arc<dyn View> {
        let current = self.core.current();
        if current.is_dear() {
            let mut applier = self.core.lock();
            if !applier.flush_requested && !self.core.has_flush_failed() {
                self.request_flush(&mut applier);
            }
        }
        current
    }

    /// Returns the highest feature level that this program supports.
    pub fn highest_level(&self) -> FeatureLevel {
        self.core.config.highest_level
    }

    /// Returns the last applied log entry. A view of the metadata taken afterwards includes it.
    pub fn applied(&self) -> Option<LogId> {
        self.core.current().marks.applied
    }

    /// Returns the last applied Raft membership, as given to [`MetaEngine::apply_membership`].
    pub fn membership(&self) -> Option<Bytes> {
        self.core.current().marks.membership.clone()
    }

    /// Applies the commands of entry `id` in order. Each sees the effects of the earlier ones, and readers see all or
    /// none.
    ///
    /// Blocks on reads of uncached pages: call it off the reactor, after [`MetaEngine::wait_for_space`]. A logged entry
    /// is never rejected. Use [`MetaEngine::admits`] to reject commands before they are logged.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be read. Nothing is applied in that case, and the node must stop.
    pub fn apply(&self, id: LogId, time: UnixMillis, commands: &[Command]) -> Result<Vec<Outcome>> {
        self.apply_stamped(id, LogStamp { index: id.index, time, confirmed: None }, commands)
    }

    /// Applies commands as [`MetaEngine::apply`] does, for log entries whose stamp carries the confirmed time.
    ///
    /// # Errors
    ///
    /// Fails if the state cannot be read. Nothing is applied in that case, and the node must stop.
    pub fn apply_stamped(&self, id: LogId, stamp: LogStamp, commands: &[Command]) -> Result<Vec<Outcome>> {
        self.change(id, commands, |view, command| apply(view, command, stamp))
    }

    /// Waits while a flush lags behind, so that memory stays bounded: await it before each [`MetaEngine::apply`].
    pub async fn wait_for_space(&self) {
        self.core.wait_for_space().await;
    }

    /// Applies `steps` in order as entry `id`. `decide` computes each step's edits from the state after the earlier
    /// steps.
    fn change<S, T>(
        &self,
        id: LogId,
        steps: &[S],
        mut decide: impl FnMut(&dyn View, &S) -> meta::Result<(T, Edits)>,
    ) -> Result<Vec<T>> {
        let mut applier = self.core.lock();
        // Apply the edits to a copy of the metadata state, so that an error leaves the state unchanged.
        let mut layers = applier.layers.clone();
        let mut effects = EntryEffects::new(layers.marks.effects, id);
        let mut outcomes = Vec::with_capacity(steps.len());
        for step in steps {
            let (outcome, edits) = decide(&layers, step)?;
            for edit in edits {
                effects.add(&edit);
                self.core.compaction.note(&edit);
                if let Some(level) = edit.level()? {
                    layers.marks.level = level;
                }
                layers.take(edit);
            }
            outcomes.push(outcome);
        }
        layers.marks.effects = effects.finish();
        layers.marks.applied = Some(id);
        applier.layers = layers;
        applier.command_count += steps.len();
        self.publish(&mut applier);
        Ok(outcomes)
    }

    /// Applies entry `id`, which changes the Raft membership.
    pub fn apply_membership(&self, id: LogId, membership: Bytes) {
        let mut applier = self.core.lock();
        applier.layers.marks.membership = Some(membership);
        self.note_entry(applier, id);
    }

    /// Applies entry `id`, which is a no-op.
    pub fn apply_blank(&self, id: LogId) {
        self.note_entry(self.core.lock(), id);
    }

    fn note_entry(&self, mut applier: parking_lot::MutexGuard<'_, Applier>, id: LogId) {
        let marks = &mut applier.layers.marks;
        marks.effects = EntryEffects::new(marks.effects, id).finish();
        marks.applied = Some(id);
        applier.command_count += 1;
        self.publish(&mut applier);
    }

    fn publish(&self, applier: &mut Applier) {
        applier.note_effects();
        self.core.publish(applier);
        if !applier.flush_requested && applier.wants_flush(&self.core.config, self.core.unfolded_bytes()) {
            self.request_flush(applier);
        }
    }

    fn request_flush(&self, applier: &mut Applier) {
        // A full job queue is no problem: it already contains a flush that has not frozen the overlay yet.
        applier.flush_requested = self.jobs.try_send(Job::Flush(None)).is_ok();
    }

    /// Returns whether new commands should be proposed. Returns false if the last flush failed and the overlay is full,
    /// if a disk has no space for the log, or if no mirror works. In the first case, the call also requests a retry of
    /// the flush.
    pub fn admits(&self) -> bool {
        if !self.core.mirrors.any_in_service() || !self.core.log.admits() {
            return false;
        }
        // The caller is on the reactor, and apply holds the applier's lock during its disk reads.
        if !self.core.has_flush_failed() {
            return true;
        }
        let mut applier = self.core.lock();
        let is_stuck = self.core.has_flush_failed() && applier.is_full(&self.core.config);
        if is_stuck && !applier.flush_requested {
            self.request_flush(&mut applier);
        }
        !is_stuck
    }

    /// Makes all applied entries durable in the trees, so that a restart has nothing to replay.
    ///
    /// # Errors
    ///
    /// [`Error::Unavailable`] when no mirror works.
    pub async fn flush(&self) -> Result<()> {
        let (sender, receiver) = oneshot::channel();
        self.jobs.send(Job::Flush(Some(sender))).await.map_err(|_| Error::Unavailable)?;
        receiver.await.unwrap_or(Err(Error::Unavailable))
    }

    /// Subscribes to the positions up to which the state is durable without the log. They change after every flush.
    pub fn durable(&self) -> watch::Receiver<Durable> {
        self.core.durable.subscribe()
    }

    /// Returns the last applied entry and the hash of all effects up to it. Replicas that have applied the same entries
    /// have equal hashes.
    pub fn effects_hash(&self) -> (Option<LogId>, [u8; 32]) {
        let current = self.core.current();
        let EffectsHash(hash) = current.marks.effects;
        (current.marks.applied, hash)
    }

    /// Scrubs the next pack: verifies the hashes in all its copies, and repairs damage from an intact copy. Returns
    /// `None` if there is nothing to scrub now. Blocks for at most the time needed to read
    /// [`MetaConfig::pack_bytes_max`] bytes from each mirror.
    ///
    /// # Errors
    ///
    /// [`Error::Trees`] if the pack cannot be read at all. The next call continues the scan.
    pub fn scrub_next(&self) -> Result<Option<MetaScrub>> {
        scrub_after(&mut self.scrubbed.lock(), &self.core.current(), &self.core.mirrors)
    }

    /// Scrubs all copies of the log and repairs damage from an intact copy. Returns the number of damaged segment
    /// copies.
    ///
    /// # Errors
    ///
    /// [`Error::LogHole`] if a record is damaged in every copy. The node could then not restart under its current
    /// identity. [`Error::Unavailable`] if no mirror works.
    pub async fn reread_log(&self) -> Result<usize> {
        self.core.log.reread().await
    }

    /// Returns the start time of the last [`MetaEngine::reread_log`] that left every copy intact, if there was one
    /// since the engine was opened.
    pub fn log_reread_at(&self) -> Option<UnixMillis> {
        self.core.log.reread_at()
    }

    /// Stops the worker, the prefetching threads and the log's writers. Call [`MetaEngine::flush`] first for a quick
    /// restart.
    pub async fn close(&self) {
        // A failed send is ignored: the job channel is closed only once the worker has ended.
        let _ = self.jobs.send(Job::Close).await;
        let worker = self.worker.lock().take();
        if let Some(worker) = worker {
            worker.join().await;
        }
        self.core.log.close().await;
        self.core.prefetcher.close().await;
    }
}
