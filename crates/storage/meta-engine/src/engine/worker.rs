//! The background worker: folds overlays into trees, fills mirrors, empties sparse packs.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use jobs::Reporter;
use prolly::{PackId, SealedPack};
use tokio::sync::mpsc::Receiver;
use tokio::sync::mpsc::error::TryRecvError;
use tokio::sync::oneshot;

use super::Durable;
use super::base::{Base, state_hash};
use super::collector::Collector;
use super::compaction::{Request, Rounds};
use super::core::Core;
use super::fold::fold;
use super::layers::Marks;
use super::snapshot_fetch::FetchedSnapshot;
use super::snapshot_install::Installed;
use crate::error::{Error, Result, causes};
use crate::mirror::{Mirror, change_each};
use crate::roots::{PackList, RootRecord};

/// A job for the metadata engine's background worker.
pub(super) enum Job {
    /// Flushes all applied entries. The result goes to the sender, if any.
    Flush(Option<oneshot::Sender<Result<()>>>),
    /// Flushes, collects garbage although the packs have not grown, and releases what only the previous root needs.
    Reclaim,
    /// Flushes, and collects garbage in rounds until little is gained.
    Compact(Request),
    /// Removes the packs that only the previous root record or finished readers have needed.
    Release,
    /// Copies all packs to a mirror that has already joined the log.
    Fill(Arc<Mirror>, oneshot::Sender<Result<()>>),
    /// Installs a fetched snapshot.
    Install(Box<FetchedSnapshot>, oneshot::Sender<Result<Installed>>),
    /// Stops the worker.
    Close,
}

/// The task of copying packs to a mirror that lacks them.
pub(super) struct Fill {
    pub(super) mirror: Arc<Mirror>,
    pub(super) missing: PackList,
    pub(super) done: Option<oneshot::Sender<Result<()>>>,
}

pub(super) struct Worker {
    pub(super) core: Arc<Core>,
    jobs: Receiver<Job>,
    pub(super) fills: Vec<Fill>,
    /// The newest durable root record, or `None` before the first. `previous` is its predecessor.
    newest: Option<RootRecord>,
    previous: Option<RootRecord>,
    next_number: u64,
    /// Replaced trees that readers may still be using.
    old_bases: Vec<Weak<Base>>,
    collector: Collector,
    /// The compaction in progress.
    rounds: Option<Rounds>,
}

/// The initial state of the metadata engine's background worker.
pub(super) struct Start {
    pub(super) newest: Option<RootRecord>,
    pub(super) previous: Option<RootRecord>,
    pub(super) next_number: u64,
    pub(super) fills: Vec<Fill>,
}

impl Worker {
    pub(super) fn new(core: Arc<Core>, jobs: Receiver<Job>, start: Start) -> Self {
        let Start { newest, previous, next_number, fills } = start;
        let fills = if core.config.is_transient { Vec::new() } else { fills };
        let collector = Collector::default();
        Self { core, jobs, fills, newest, previous, next_number, old_bases: Vec::new(), collector, rounds: None }
    }

    /// Runs jobs until the engine closes. While the queue is empty, fills mirrors and collects garbage.
    pub(super) async fn run(mut self) {
        loop {
            let job = if self.fills.is_empty() && !self.collector.is_under_way() && self.rounds.is_none() {
                self.jobs.recv().await
            } else {
                match self.jobs.try_recv() {
                    Ok(job) => Some(job),
                    Err(TryRecvError::Empty) => {
                        if self.fills.is_empty() {
                            self.advance_compaction();
                            self.collect_some().await
                        } else {
                            self.fill_some()
                        }
                        tokio::task::yield_now().await;
                        continue;
                    }
                    Err(TryRecvError::Disconnected) => None,
                }
            };
            match job {
                Some(Job::Flush(done)) => self.flush_and_notify(done).await,
                Some(Job::Reclaim) => self.reclaim().await,
                Some(Job::Compact(request)) => {
                    self.flush_and_notify(None).await;
                    self.rounds.get_or_insert_default().add(request);
                }
                Some(Job::Release) => {
                    if let Err(error) = self.release() {
                        report_failure(&self.core.removals, "cannot release old metadata packs", &error);
                    }
                }
                Some(Job::Fill(mirror, done)) => {
                    let missing = self.core.current().base.packs().clone();
                    self.fills.push(Fill { mirror, missing, done: Some(done) });
                }
                Some(Job::Install(fetched, done)) => {
                    // Garbage collection is cancelled, because the installed trees may reference pages that its mark
                    // phase considers dead.
                    self.collector.abandon();
                    // A failed send is ignored, because the requester of the installation may have stopped waiting.
                    let _ = done.send(self.install(*fetched));
                }
                Some(Job::Close) | None => return,
            }
        }
    }

    async fn flush_and_notify(&mut self, done: Option<oneshot::Sender<Result<()>>>) {
        let result = self.flush().await;
        self.core.flush_lacked_space.store(result.as_ref().is_err_and(Error::is_full), Ordering::Relaxed);
        match &result {
            Ok(()) => self.core.flushes.record(&result),
            Err(error) => {
                report_failure(&self.core.flushes, "cannot flush the metadata", error);
                self.core.note_failure();
            }
        }
        // A failed flush leaves a partial pack, which would keep a full disk full. Readers may also have finished with
        // old packs since the last root record.
        self.discard_unneeded();
        if let Some(done) = done {
            // A failed send is ignored, because the requester of the flush may have stopped waiting.
            let _ = done.send(result);
        }
        self.collect_some().await;
    }

    async fn reclaim(&mut self) {
        self.collector.request();
        self.flush_and_notify(None).await;
        if let Err(error) = self.let_go_of_previous() {
            report_failure(&self.core.removals, "cannot release old metadata packs", &error);
        }
    }

    /// Begins the next round of the compaction in progress, or ends it.
    fn advance_compaction(&mut self) {
        let Some(mut rounds) = self.rounds.take() else { return };
        if !rounds.is_awaited() {
            return self.collector.abandon();
        }
        if !self.collector.is_under_way() {
            let may_collect = self.newest.is_some() && !self.core.config.is_transient;
            match rounds.next(self.core.current().base.stored_bytes()).filter(|_| may_collect) {
                Some(live_percent_min) => self.collector.begin(live_percent_min),
                None if self.core.has_flush_failed() => return rounds.end(&Err("the flush has failed".to_owned())),
                None => return rounds.end(&self.release().map_err(|error| error.to_string())),
            }
        }
        self.rounds = Some(rounds);
    }

    fn release(&mut self) -> Result<()> {
        self.let_go_of_previous()?;
        self.discard_unneeded();
        // Raft purges the log only up to a snapshot that is complete, so the last purge may have stopped short.
        self.core.durable.send_modify(|_| {});
        Ok(())
    }

    /// Folds the applied changes into the trees and makes them durable.
    async fn flush(&mut self) -> Result<()> {
        let (frozen, base) = self.core.freeze();
        let durable = self.newest.as_ref().and_then(|newest| newest.applied);
        if durable == frozen.marks.applied && frozen.overlay.is_empty() {
            self.core.replace_frozen(base);
            return Ok(());
        }
        give_way().await;
        let folded = Arc::new(fold(&base, &frozen.overlay, &self.core.storage, &self.core.prefetcher)?);
        give_way().await;
        self.write_record(&folded, &frozen.marks)?;
        give_way().await;
        self.core.replace_frozen(folded);
        self.retire_base(base);
        Ok(())
    }

    /// Writes a root record for `base` to all complete mirrors, so that a restart loads this state.
    pub(super) fn write_record(&mut self, base: &Arc<Base>, marks: &Marks) -> Result<()> {
        let record = RootRecord {
            number: self.next_number,
            level: marks.level,
            forest: *base.forest().root(),
            state_hash: state_hash(base.forest())?,
            effects_hash: marks.effects.0,
            applied: marks.applied,
            membership: marks.membership.as_ref().map(|membership| membership.to_vec()),
            packs: base.packs().clone(),
            forwards: base.ground().packs.forward_lists().to_vec(),
        };
        let complete = self.core.mirrors.in_service().into_iter().filter(|mirror| mirror.has_packs());
        let written = change_each(complete.map(|mirror| (mirror, ())), |mirror, ()| {
            record.write(mirror, self.core.mirrors.lineage_id())
        });
        // A failed write also consumes the record's number, because some mirror may have stored the record. The next
        // attempt must use the same one of the two files, or it would overwrite the record that is its fallback.
        self.next_number += if written.is_ok() { 1 } else { 2 };
        written?;
        self.core.snapshots.set_newest(record.clone(), base.clone());
        self.previous = self.newest.replace(record);
        let applied = |record: &Option<RootRecord>| record.as_ref().and_then(|record| record.applied);
        let durable = Durable { newest: applied(&self.newest), purgeable: applied(&self.previous) };
        self.core.durable.send_replace(durable);
        Ok(())
    }

    /// Tracks the replaced durable trees, `base`, until their last reader is gone, and removes unreferenced packs.
    pub(super) fn retire_base(&mut self, base: Arc<Base>) {
        self.old_bases.push(Arc::downgrade(&base));
        drop(base);
        self.discard_unneeded();
    }

    fn discard_unneeded(&mut self) {
        self.core.snapshots.expire();
        self.core.fetching.expire();
        self.old_bases.retain(|base| 0 < base.strong_count());
        let mut needed: BTreeMap<PackId, u64> = BTreeMap::new();
        let in_use: Vec<Arc<Base>> = self.old_bases.iter().filter_map(Weak::upgrade).collect();
        let current = self.core.current();
        let lists = in_use.iter().chain([&current.base]).map(|base| base.packs());
        for (id, pack) in
            lists.chain([&self.newest, &self.previous].into_iter().flatten().map(|record| &record.packs)).flatten()
        {
            needed.insert(*id, pack.length);
        }
        let unreleased = needed.iter().filter(|(id, _)| !current.base.packs().contains_key(id));
        self.core.compaction.unreleased_bytes.store(unreleased.map(|(_, length)| length).sum(), Ordering::Relaxed);
        let listed: Vec<SealedPack> = needed.into_iter().map(|(id, length)| SealedPack { id, length }).collect();
        match current.base.ground().packs.discard_unlisted(&listed) {
            Err(error) => report_failure(&self.core.removals, "cannot remove metadata packs", &error),
            removed => self.core.removals.record(&removed),
        }
    }

    /// Returns whether the previous root record should go, because disk space is low or it keeps much garbage.
    fn is_previous_costly(&self) -> bool {
        let (Some(newest), Some(previous)) = (&self.newest, &self.previous) else { return false };
        let removed = previous.packs.iter().filter(|(id, _)| !newest.packs.contains_key(id));
        let keeps_much = u64::from(self.core.config.pack_bytes_max) < removed.map(|(_, pack)| pack.length).sum();
        keeps_much || self.core.is_short_of_space()
    }

    /// Writes the newest root record again. This releases the packs and log entries that only the previous one needs.
    /// Without a previous record, the whole log is the fallback.
    fn let_go_of_previous(&mut self) -> Result<()> {
        let Some(newest) = &self.newest else { return Ok(()) };
        if self.previous.as_ref().is_some_and(|it| newest.packs == it.packs && newest.applied == it.applied) {
            return Ok(());
        }
        let (marks, base) = (Marks::of_record(newest), self.core.current().base.clone());
        self.write_record(&base, &marks)?;
        self.retire_base(base);
        Ok(())
    }

    /// Runs one step of garbage collection, if a collection is in progress or due.
    async fn collect_some(&mut self) {
        if self.core.config.is_transient {
            return;
        }
        let has_work = self.collector.is_under_way() || self.collector.is_due(&self.core, &self.core.current().base);
        let mut collected = self.collect().await;
        if collected.is_ok() && self.is_previous_costly() {
            collected = self.let_go_of_previous();
        }
        let dead_bytes = self.collector.dead_bytes(&self.core.current().base);
        self.core.compaction.dead_bytes.store(dead_bytes, Ordering::Relaxed);
        if let Err(error) = collected {
            if let Some(rounds) = self.rounds.take() {
                rounds.end(&Err(error.to_string()));
            }
            report_failure(&self.core.collections, "garbage collection of metadata packs failed", &error);
            self.collector.abandon();
            // Remove any partly written pack, which could keep the disk full.
            self.discard_unneeded();
        } else if has_work && !self.collector.is_under_way() {
            self.core.collections.record(&collected);
        }
    }

    async fn collect(&mut self) -> Result<()> {
        let base = self.core.current().base.clone();
        let Some(marks) = self.newest.as_ref().map(Marks::of_record) else { return Ok(()) };
        let Some(collected) = self.collector.step(&self.core, &base)?.map(Arc::new) else { return Ok(()) };
        give_way().await;
        self.write_record(&collected, &marks)?;
        let (before, after) = (base.stored_bytes(), collected.stored_bytes());
        // The thousands of steps of a pass remove no pack, and are not logged.
        if base.packs().keys().any(|id| !collected.packs().contains_key(id)) {
            tracing::info!(before, after, "garbage collection of metadata packs finished");
        }
        self.core.replace_base(collected);
        self.retire_base(base);
        Ok(())
    }

    /// Copies one pack to an incomplete mirror, or marks the mirror complete.
    pub(super) fn fill_some(&mut self) {
        let Some(mut fill) = self.fills.pop() else { return };
        match self.fill_step(&mut fill) {
            Ok(false) => self.fills.push(fill),
            finished => {
                if let Err(error) = &finished {
                    fill.mirror.retire(error);
                }
                if let Some(done) = fill.done {
                    // A failed send is ignored, because the requester of the new mirror may have stopped waiting.
                    let _ = done.send(finished.map(|_| ()));
                }
            }
        }
    }

    /// Runs one step of `fill`, which copies packs to a mirror. Returns whether the mirror is now complete.
    fn fill_step(&self, fill: &mut Fill) -> Result<bool> {
        if !fill.mirror.in_service() {
            return Err(Error::Unavailable);
        }
        match fill.missing.pop_first() {
            Some((id, pack)) => {
                // Skip packs that garbage collection has emptied since they were listed for copying.
                if self.core.current().base.packs().get(&id) == Some(&pack) {
                    self.core.storage.copy_to(id, &pack, &fill.mirror)?;
                }
                Ok(false)
            }
            None => {
                if let Some(newest) = &self.newest {
                    newest.write(&fill.mirror, self.core.mirrors.lineage_id())?;
                }
                fill.mirror.confirm(self.core.mirrors.lineage_id())?;
                fill.mirror.note_packs();
                tracing::info!(directory = %fill.mirror.directory().display(), "metadata mirror synchronized");
                Ok(true)
            }
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        // Recording a failure on drop also covers a panic of the worker, so that no task waits for a flush that will
        // never happen.
        self.core.note_failure();
    }
}

/// Logs a failure of the worker, and reports it to its job.
fn report_failure(reporter: &Reporter, failure: &str, error: &dyn std::error::Error) {
    let source = causes(error);
    tracing::error!(%error, source, "{failure}");
    let source = source.map(|source| format!(": {source}")).unwrap_or_default();
    reporter.record(&Err::<(), _>(format!("{failure}: {error}{source}")));
}

/// Yields between the steps of a flush. In production the worker has its own thread. In a simulation other tasks can
/// run only at these points, where the worker pauses for the simulated disk latency.
async fn give_way() {
    tokio::task::yield_now().await;
}
