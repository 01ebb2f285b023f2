//! State shared by the engine's callers and its worker: the published layers, and the lock that serializes changes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use env::{Bug, CoveragePoint, Env};
use jobs::Reporter;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::agreement::EffectsMarks;
use super::base::Base;
use super::compaction::Compaction;
use super::layers::{Frozen, Layers, Marks};
use super::snapshot_fetch::Fetching;
use super::snapshot_source::SnapshotSource;
use super::{Durable, MetaConfig};
use crate::log::MetaLog;
use crate::mirror::Mirrors;
use crate::overlay::Overlay;
use crate::packs::MirroredPacks;
use crate::prefetch::Prefetcher;

/// The active overlay may grow to the size of the trees divided by this number. The ratio determines the write
/// amplification of a flush: for scattered keys it is 18 at 1 % and 8 at 10 %.
const TREE_SHARE: u64 = 20;

/// A mirror is short of space if fewer log segments than this fit beside its reserve.
pub(super) const SHORT_SEGMENTS: u64 = 2;

pub(super) struct Core {
    pub(super) config: MetaConfig,
    pub(super) mirrors: Arc<Mirrors>,
    pub(super) storage: Arc<MirroredPacks>,
    pub(super) log: Arc<MetaLog>,
    /// The metadata state that is published to readers.
    current: ArcSwap<Layers>,
    applier: Mutex<Applier>,
    /// The value of [`MetaLog::appended_bytes`] when the overlay was last frozen for a flush. It is not part of the
    /// applier, whose lock is held during disk reads, because health checks read it.
    frozen_log_bytes: AtomicU64,
    /// Whether the last flush failed. The frozen overlay then remains, and waiting for space is pointless. It changes
    /// under the applier's lock, but every proposal reads it without that lock.
    flush_failed: AtomicBool,
    /// Whether the last flush failed for lack of space.
    pub(super) flush_lacked_space: AtomicBool,
    /// A notification for the task that applies log entries. It waits while the active overlay is full and the frozen
    /// one is being flushed.
    space: Notify,
    pub(super) durable: watch::Sender<Durable>,
    /// Snapshots that other nodes may fetch.
    pub(super) snapshots: SnapshotSource,
    /// The snapshot being fetched from another node.
    pub(super) fetching: Fetching,
    pub(super) prefetcher: Arc<Prefetcher>,
    pub(super) compaction: Compaction,
    /// The receivers of the worker's results. They are separate, so that one kind of work does not hide another.
    pub(super) flushes: Reporter,
    pub(super) collections: Reporter,
    pub(super) removals: Reporter,
}

/// The newest metadata state, to which log entries are applied. Only the holder of its lock may change it.
pub(super) struct Applier {
    pub(super) layers: Layers,
    /// Number of commands whose effects are in the active overlay only.
    pub(super) command_count: usize,
    /// Whether a flush has been requested since the overlay was last frozen.
    pub(super) flush_requested: bool,
    /// Samples of the effects hash, for comparison with other nodes.
    pub(super) effects: EffectsMarks,
}

impl Applier {
    pub(super) fn new(layers: Layers) -> Self {
        let effects = EffectsMarks::default();
        let mut applier = Self { layers, command_count: 0, flush_requested: false, effects };
        applier.note_effects();
        applier
    }

    /// Samples the effects hash after the last applied entry.
    pub(super) fn note_effects(&mut self) {
        if let Some(applied) = self.layers.marks.applied {
            self.effects.note(applied, self.layers.marks.effects);
        }
    }

    /// Returns whether the active overlay has reached its memory limit.
    pub(super) fn is_full(&self, config: &MetaConfig) -> bool {
        let share = self.layers.base.stored_bytes() / TREE_SHARE;
        let limit = usize::try_from(share).unwrap_or(usize::MAX).min(config.overlay_bytes_max);
        limit.max(config.overlay_bytes_min) <= self.layers.active.size()
    }

    /// Returns whether further commands must wait for the flush in progress.
    fn must_wait(&self, config: &MetaConfig) -> bool {
        self.is_full(config) && self.layers.frozen.is_some()
    }

    /// Returns whether a flush is due, either to free memory or to bound the log replay after a restart.
    pub(super) fn wants_flush(&self, config: &MetaConfig, unfolded_bytes: u64) -> bool {
        self.is_full(config)
            || config.replay_commands_max <= self.command_count
            || config.replay_bytes_max <= unfolded_bytes
    }
}

impl Core {
    pub(super) fn new(
        config: MetaConfig,
        storage: (Arc<Mirrors>, Arc<MirroredPacks>),
        log: Arc<MetaLog>,
        applier: Applier,
        durable: Durable,
        env: &Env,
    ) -> Self {
        let (mirrors, storage) = storage;
        Self {
            config,
            mirrors,
            storage,
            log,
            current: ArcSwap::from_pointee(applier.layers.clone()),
            applier: Mutex::new(applier),
            frozen_log_bytes: AtomicU64::new(0),
            flush_failed: AtomicBool::new(false),
            flush_lacked_space: AtomicBool::new(false),
            space: Notify::new(),
            durable: watch::Sender::new(durable),
            snapshots: SnapshotSource::new(env.clock.clone()),
            compaction: Compaction::default(),
            flushes: Reporter::default(),
            collections: Reporter::default(),
            removals: Reporter::default(),
            fetching: Fetching::new(env.clock.clone()),
            prefetcher: Arc::new(Prefetcher::new(env.spawn.clone(), config.prefetch_threads, config.page_cache_bytes)),
        }
    }

    pub(super) fn current(&self) -> Arc<Layers> {
        self.current.load_full()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Applier> {
        self.applier.lock()
    }

    /// Waits while the active overlay is full and the frozen one is being flushed (backpressure). Stops waiting if the
    /// flush fails, because logged entries must be applied. [`MetaEngine::admits`](super::MetaEngine::admits) then
    /// keeps new entries out of the log.
    pub(super) async fn wait_for_space(&self) {
        loop {
            let mut freed = std::pin::pin!(self.space.notified());
            // Register before checking, so that a flush that ends in between is not missed.
            freed.as_mut().enable();
            if !self.applier.lock().must_wait(&self.config) || self.has_flush_failed() {
                return;
            }
            CoveragePoint::FlushAwaited.note();
            freed.await;
        }
    }

    pub(super) fn has_flush_failed(&self) -> bool {
        self.flush_failed.load(Ordering::Acquire)
    }

    /// Returns whether any mirror in service has space for fewer than [`SHORT_SEGMENTS`] log segments.
    pub(super) fn is_short_of_space(&self) -> bool {
        self.mirrors.least_space().is_some_and(|space| space < SHORT_SEGMENTS * self.config.log_segment_bytes)
    }

    /// Returns the bytes that were appended to the log since the last flush began.
    pub(super) fn unfolded_bytes(&self) -> u64 {
        self.log.appended_bytes().saturating_sub(self.frozen_log_bytes.load(Ordering::Relaxed))
    }

    /// Publishes the newest applied metadata state to readers.
    pub(super) fn publish(&self, applier: &Applier) {
        self.current.store(Arc::new(applier.layers.clone()));
    }

    /// Freezes the active overlay for a flush, and returns it with the durable trees below it. If a failed flush has
    /// left a frozen overlay, returns that one instead.
    pub(super) fn freeze(&self) -> (Arc<Frozen>, Arc<Base>) {
        let mut applier = self.applier.lock();
        applier.flush_requested = false;
        let frozen = match applier.layers.frozen.clone() {
            Some(frozen) => frozen,
            None => {
                let overlay = std::mem::take(&mut applier.layers.active);
                let frozen = Arc::new(Frozen { overlay, marks: applier.layers.marks.clone() });
                applier.layers.frozen = Some(frozen.clone());
                applier.layers.skipped = Arc::default();
                applier.command_count = 0;
                self.frozen_log_bytes.store(self.log.appended_bytes(), Ordering::Relaxed);
                self.publish(&applier);
                frozen
            }
        };
        (frozen, applier.layers.base.clone())
    }

    /// Replaces the frozen overlay and the old durable trees with `base`, which contains the overlay's changes.
    pub(super) fn replace_frozen(&self, base: Arc<Base>) {
        let mut applier = self.applier.lock();
        applier.layers.base = base;
        applier.layers.frozen = None;
        if Bug::FlushDropsChanges.is_injected() {
            applier.layers.active = Overlay::default();
        }
        self.flush_failed.store(false, Ordering::Release);
        self.publish(&applier);
        drop(applier);
        self.space.notify_waiters();
    }

    /// Replaces the durable trees with others that contain the same records.
    pub(super) fn replace_base(&self, base: Arc<Base>) {
        let mut applier = self.applier.lock();
        applier.layers.base = base;
        self.publish(&applier);
    }

    /// Replaces the whole metadata state, including both overlays. Returns the previous durable trees.
    pub(super) fn replace_all(&self, base: Arc<Base>, marks: Marks) -> Arc<Base> {
        let mut applier = self.applier.lock();
        let replaced = std::mem::replace(&mut applier.layers.base, base);
        applier.layers.marks = marks;
        applier.layers.active = Overlay::default();
        applier.effects = EffectsMarks::default();
        applier.note_effects();
        applier.layers.frozen = None;
        applier.command_count = 0;
        self.frozen_log_bytes.store(self.log.appended_bytes(), Ordering::Relaxed);
        self.flush_failed.store(false, Ordering::Release);
        self.publish(&applier);
        drop(applier);
        self.space.notify_waiters();
        replaced
    }

    /// Records a failed flush and wakes the tasks that wait for space.
    pub(super) fn note_failure(&self) {
        let applier = self.applier.lock();
        self.flush_failed.store(true, Ordering::Release);
        drop(applier);
        self.space.notify_waiters();
    }
}
