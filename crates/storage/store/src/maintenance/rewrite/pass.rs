//! One pass of the rewriter: counts the misplaced writes, and rewrites those that fall to this node.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use cluster::{NoGroup, Topology};
use futures_util::{FutureExt, StreamExt, stream};
use meta::query::{self, Classes};
use meta::record::WriteId;
use meta::{BucketId, View};
use parking_lot::Mutex;
use placement::{DiskId, PoolId, StripeId};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::copy::{Failure, LastStep};
use super::survey::{Entry, Homes, Position, Scan, Share, Survey};
use super::unreadable::{Diagnosis, Finding, responsive_disks};
use super::{Rewriter, current_classes};
use crate::class::FILL_PERCENT_MAX;
use crate::error::{Error, Result};

/// Writes that are rewritten concurrently, so that their shards share syncs and their switches share log entries.
const WRITES_AT_ONCE: usize = 8;

/// Maximum total size of the writes that are rewritten concurrently, in KiB. A larger write is rewritten alone. The
/// limit bounds the work that a crash wastes.
const KIB_AT_ONCE: u32 = 16 << 10;

/// The most that a write on its way to a tier counts towards [`KIB_AT_ONCE`]. The parts of a multipart upload are
/// separate writes, and would otherwise use one connection to the provider.
const UPLOAD_KIB_MAX: u32 = KIB_AT_ONCE / 4;

/// Queued writes that are looked up at a time.
const HINTS_AT_ONCE: usize = 256;

/// Maximum number of unreadable objects that are listed individually.
pub(super) const UNREADABLE_MAX: usize = 20;

/// The writes that a pass could not rewrite.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Failures {
    /// The first reason why a readable write was not rewritten.
    pub(super) obstacle: Option<String>,
    pub(super) unreadable_count: u64,
    /// The first writes whose old layout cannot be read, with at most one write of each object.
    pub(super) unreadable: Vec<WriteId>,
    /// The disks that responded whenever a write was found unreadable. Other nodes do not receive this field.
    #[serde(skip)]
    pub(super) searched_disks: BTreeSet<DiskId>,
}

impl Failures {
    /// Returns the failures that still apply under `topology`. A disk that has returned since may have the shards of
    /// the unreadable writes.
    pub(super) fn still_valid(&self, topology: &Topology) -> Self {
        if self.unreadable_count == 0 || responsive_disks(topology).is_subset(&self.searched_disks) {
            return self.clone();
        }
        Self { obstacle: self.obstacle.clone(), ..Self::default() }
    }
}

/// The figures of a pass that determine when the next one begins.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PassSummary {
    /// The misplaced writes of the whole cluster at the start of the pass.
    pub(super) misplaced: u64,
    /// The writes that this node has rewritten.
    pub(super) switched: u64,
    /// The time that counting the writes took.
    pub(super) counting: Duration,
    /// The total time of the work that was in vain. The next pass repeats it.
    pub(super) failing: Duration,
}

/// The rewriting of a series of writes under one assignment of classes to pools.
struct Batch<'a> {
    rewriter: &'a Rewriter,
    homes: Homes,
    kib_free: Semaphore,
    progress: Mutex<BatchProgress>,
}

#[derive(Default)]
struct BatchProgress {
    switched: u64,
    failing: Duration,
    failures: Failures,
    /// The first error of a copy. The health status has its own findings for full and missing disks.
    error: Option<String>,
    /// The objects of the writes that `failures` lists.
    listed_objects: BTreeSet<Option<(BucketId, String)>>,
    /// The pairs of pool and home pool that are skipped, because a tier among them has failed.
    blocked: BTreeSet<(PoolId, PoolId)>,
}

/// A guard that keeps the other tasks of this node from copying the same write.
struct Claim<'a> {
    rewriter: &'a Rewriter,
    write_id: WriteId,
}

impl Rewriter {
    /// Counts the live writes, and rewrites the misplaced ones in this node's share. The pools with the least parity
    /// come first. The pass ends early if a class changes or an operator pauses rebalancing.
    ///
    /// The pass continues after a copy has failed, and returns the first such error beside its summary.
    pub(super) async fn pass(&self) -> Result<(PassSummary, Option<String>)> {
        let (classes, index) = current_classes(self.store()).await?;
        self.forget_failures_unless(&Homes::of(&classes));
        let share = self.refresh_limits().await?;
        let survey = self.survey().await?;
        let batch = Batch::new(self, &classes);
        self.with_fresh_limits(batch.rewrite_share(&survey, share, classes, index)).await??;
        let BatchProgress { switched, failing, failures, error, .. } = batch.progress.into_inner();
        self.shared.state.lock().failures = failures;
        Ok((PassSummary { misplaced: survey.misplaced_writes(), switched, counting: survey.took, failing }, error))
    }

    /// Rewrites the writes that requests have queued, until the queue is empty. The next pass retries any that fail.
    pub(super) async fn rewrite_hinted(&self) -> Result<()> {
        loop {
            let hinted = self.store().rewrite_hints().take(HINTS_AT_ONCE);
            if hinted.is_empty() {
                return Ok(());
            }
            self.rewrite_listed(hinted).await?;
        }
    }

    async fn rewrite_listed(&self, writes: Vec<WriteId>) -> Result<()> {
        let (classes, _) = current_classes(self.store()).await?;
        let (batch, now) = (Batch::new(self, &classes), self.store().cluster().confirmed_time());
        let look_up = move |view: &dyn View| {
            let mut entries = Vec::new();
            for write_id in writes {
                entries.extend(query::live_write(view, write_id)?.and_then(|write| Entry::of(&write, &classes, now)));
            }
            entries.retain(|entry| entry.position.is_misplaced());
            Ok(entries)
        };
        let entries = self.store().metadata().query(look_up).await?;
        if !entries.is_empty() {
            self.with_fresh_limits(batch.rewrite_all(entries)).await??;
        }
        Ok(())
    }

    /// Runs `work` under the current rate limit and free space, and follows their changes.
    pub(crate) async fn with_fresh_limits<T>(&self, work: impl Future<Output = T>) -> Result<T> {
        self.refresh_limits_if_stale().await?;
        tokio::select! {
            biased;
            outcome = work => Ok(outcome),
            never = self.keep_limits_fresh() => match never {},
        }
    }

    /// Follows changes of the rate limit and of the free space for as long as the future is polled.
    async fn keep_limits_fresh(&self) -> Infallible {
        loop {
            self.store().env().clock.sleep(self.limits_lifetime()).await;
            if let Err(error) = self.refresh_limits_if_stale().await {
                tracing::debug!(%error, "cannot refresh the limits of the rewriter");
            }
        }
    }

    /// Clears the failures of the last pass unless it ran under `homes`.
    fn forget_failures_unless(&self, homes: &Homes) {
        let mut state = self.shared.state.lock();
        if state.survey.as_ref().is_none_or(|survey| survey.homes != *homes) {
            state.failures = Failures::default();
        }
    }
}

impl<'a> Batch<'a> {
    fn new(rewriter: &'a Rewriter, classes: &Classes) -> Self {
        let kib_free = Semaphore::new(KIB_AT_ONCE as usize);
        Self { rewriter, homes: Homes::of(classes), kib_free, progress: Mutex::default() }
    }

    /// Scans the write index once for each degree of parity among the pools that `share` has to leave.
    async fn rewrite_share(&self, survey: &Survey, share: Share, classes: Arc<Classes>, index: u64) -> Result<()> {
        let topology = self.rewriter.store().cluster().topology();
        // Tiers have no table. Moves from and to them come last, so that a tier that hangs delays no other move.
        let parity = |position: &Position| match (topology.table_of(position.pool), topology.table_of(position.home)) {
            (Some(table), Some(_)) => table.profile().parity(),
            _ => u8::MAX,
        };
        let parities: BTreeSet<u8> = survey.own_bytes_left.keys().map(parity).collect();
        for wanted in parities {
            let mut scan = Scan::new(self.rewriter.store(), classes.clone(), index);
            while !self.is_over() {
                let Some(mut page) = scan.next_page().await? else { break };
                page.retain(|Entry { write_id, position, .. }| {
                    position.is_misplaced() && share.contains(*write_id) && parity(position) == wanted
                });
                self.rewrite_all(page).await?;
            }
        }
        Ok(())
    }

    fn is_over(&self) -> bool {
        self.rewriter.store().cluster().paused_work().rebalance || Homes::of(&self.rewriter.classes()) != self.homes
    }

    async fn rewrite_all(&self, entries: Vec<Entry>) -> Result<()> {
        if entries.is_empty() || self.rewriter.store().gate().is_shut().await? {
            return Ok(());
        }
        let rewrites = stream::iter(entries).map(|entry| self.rewrite(entry).boxed());
        rewrites.buffer_unordered(WRITES_AT_ONCE).boxed().collect::<()>().await;
        Ok(())
    }

    async fn rewrite(&self, entry: Entry) {
        let is_upload = self.rewriter.classes().tier(entry.position.home).is_some();
        let kib_max = if is_upload { UPLOAD_KIB_MAX } else { KIB_AT_ONCE };
        let kib = u32::try_from(entry.amount.bytes >> 10).unwrap_or(u32::MAX).min(kib_max);
        let Ok(_turn) = self.kib_free.acquire_many(kib).await else { return };
        if self.is_over() || self.progress.lock().blocked.contains(&(entry.position.pool, entry.position.home)) {
            return;
        }
        if let Some(obstacle) = self.obstacle(&self.rewriter.store().cluster().topology(), &entry) {
            return self.note_obstacle(obstacle);
        }
        let Some(_claim) = Claim::new(self.rewriter, entry.write_id) else { return };
        let outcome = match self.attempt(entry).await {
            Ok(()) => {
                self.note_switched(&entry);
                "switched"
            }
            Err(Failure::Obsolete) => "obsolete",
            Err(Failure::Unreadable(error)) => match self.rewriter.diagnose(entry.write_id, &error).await {
                Ok(Diagnosis::Deleted) => "obsolete",
                Ok(Diagnosis::Passing(reason)) => {
                    self.note_obstacle(reason);
                    "failed"
                }
                Ok(Diagnosis::Unreadable(finding)) => {
                    self.note_unreadable(&entry, finding, &error);
                    "unreadable"
                }
                Err(error) => {
                    self.note_failed(&entry, &error);
                    "failed"
                }
            },
            Err(Failure::Failed(error)) => {
                self.note_failed(&entry, &error);
                "failed"
            }
        };
        metrics::counter!("stonecrop_rewrites_total", "outcome" => outcome).increment(1);
    }

    /// Rewrites one write, and records the time that a failure has wasted.
    async fn attempt(&self, entry: Entry) -> Result<(), Failure> {
        let started = self.rewriter.monotonic();
        let last_step = LastStep::new(started);
        let outcome = self.rewriter.rewrite(entry, &last_step).await;
        if let Err(failure) = &outcome {
            let wasted = failure.wasted_time(started..self.rewriter.monotonic(), last_step.into_inner());
            self.progress.lock().failing += wasted;
        }
        outcome
    }

    /// Returns the reason why the disks of the write's home pool cannot take it now.
    fn obstacle(&self, topology: &Topology, entry: &Entry) -> Option<String> {
        let profile = topology.table_of(entry.position.home)?.profile();
        match topology.choose_complete(entry.position.home, StripeId { write_id: entry.write_id.0, number: 0 }) {
            Ok(_) => {}
            Err(NoGroup::DisksFull) => return Some(format!("{profile} needs disks that are full")),
            Err(_) => return Some(format!("{profile} needs disks that do not respond")),
        }
        let new_size = entry.amount.bytes.div_ceil(u64::from(profile.data())) * profile.shards() as u64;
        let disk = self.rewriter.shared.state.lock().crowded.burdened_by(entry, new_size)?;
        let disk = topology.disks().get(&disk)?;
        Some(format!("disk {} of node {} is more than {FILL_PERCENT_MAX}% full", disk.path.display(), disk.node.0))
    }

    fn note_switched(&self, entry: &Entry) {
        self.progress.lock().switched += 1;
        metrics::counter!("stonecrop_rewritten_bytes_total").increment(entry.amount.bytes);
        let mut state = self.rewriter.shared.state.lock();
        let is_own = state.share.contains(entry.write_id);
        let left = state.survey.as_mut().and_then(|survey| survey.own_bytes_left.get_mut(&entry.position));
        if let Some(left) = left.filter(|_| is_own) {
            *left = left.saturating_sub(entry.amount.bytes);
            // The work proceeds again, so the failures of the last pass are out of date.
            state.failures = Failures::default();
        }
    }

    fn note_failed(&self, entry: &Entry, error: &Error) {
        if matches!(error, Error::TierUnavailable { .. }) {
            self.progress.lock().blocked.insert((entry.position.pool, entry.position.home));
        }
        if !matches!(error, Error::DiskFull | Error::TooFewDisks { .. }) {
            self.progress.lock().error.get_or_insert_with(|| error.to_string());
        }
        tracing::debug!(%error, "cannot rewrite a write");
        self.note_obstacle(error.to_string());
    }

    fn note_unreadable(&self, entry: &Entry, Finding { object, mut disks }: Finding, error: &Error) {
        let BatchProgress { failures, listed_objects, .. } = &mut *self.progress.lock();
        disks.retain(|disk| failures.unreadable_count == 0 || failures.searched_disks.contains(disk));
        failures.searched_disks = disks;
        failures.unreadable_count += 1;
        if failures.unreadable.len() < UNREADABLE_MAX && listed_objects.insert(object) {
            failures.unreadable.push(entry.write_id);
            let write = format!("{:032x}", entry.write_id.0);
            tracing::debug!(write, %error, "cannot read a write to rewrite it");
        }
    }

    fn note_obstacle(&self, obstacle: String) {
        self.progress.lock().failures.obstacle.get_or_insert(obstacle);
    }
}

impl<'a> Claim<'a> {
    /// Returns `None` if another task is copying the write.
    fn new(rewriter: &'a Rewriter, write_id: WriteId) -> Option<Self> {
        let mut state = rewriter.shared.state.lock();
        if state.copying.is_empty() {
            rewriter.shared.pacer.resume();
        }
        state.copying.insert(write_id).then(|| Self { rewriter, write_id })
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.rewriter.shared.state.lock().copying.remove(&self.write_id);
    }
}
