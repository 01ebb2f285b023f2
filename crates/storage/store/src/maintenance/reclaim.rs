//! Garbage collection: scans all references, and retires unreferenced writes and members (mark and sweep).
//! The scan runs on the leader, or on any node at an operator's request. Its result is valid for the whole cluster.
//!
//! Usually the command that removes the last reference to a write knows that it is the last, and retires the write. If
//! the bucket has been copied since the write, only a scan of all references can tell. The same holds for every member.
//! [`UnreferencedScan`] performs that scan. A second scan then finds the shared writes that can follow the transitions
//! of their objects ([`WarmestClasses`]).
//!
//! A mistake here would delete live data. The scan therefore aborts at the first unreadable record or damaged
//! run. If its records do not add up to the summaries of their trees, or the metadata finds a reference to a write that
//! the scan reported as unreferenced, this process never scans again.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::{Capacity, MetadataReport};
use env::Bug;
use jobs::{Group, Pace, Pass, Schedule};
use meta::command::{EndWalk, GatherManifests, RetireMembers, RetireUnnamed};
use meta::query::{self, Reference};
use meta::record::Hlc;
use meta::{Command, Refusal, Reply, level};
use parking_lot::Mutex;

use crate::error::{Error, ProposeError, Result};
use crate::maintenance::unreferenced::{Batch, ScanError, UnreferencedScan, WarmestClasses};
use crate::store::Store;

/// Write index entries that one command migrates after an upgrade, before the task sleeps.
const GATHER_SIZE: u32 = 64;

/// Ratio of sleep time to work time in the task that finds unreferenced writes.
const REST_FACTOR: u32 = 3;

/// Ratio of the interval between garbage collection scans to the duration of a scan. Scans use 1% of the time, unless
/// the interval reaches its maximum.
const INTERVAL_FACTOR: u32 = 100;

/// Maximum interval between the leader's checks whether a garbage collection scan is due.
const LOOK_PERIOD_MAX: Duration = Duration::from_secs(5);
/// Space is short when at most the capacity divided by this number is free, or a metadata disk is full. Garbage
/// collection scans then start early and run unthrottled.
const SHORT_SHARE: u64 = 10;

/// The amounts that a garbage collection scan has retired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retired {
    /// Writes of objects, annotations and parts.
    pub writes: u64,
    /// Bodies of small objects.
    pub members: u64,
}

/// Retires unreferenced writes and members. Clones share their state.
#[derive(Clone)]
pub struct Reclaimer {
    pub(crate) store: Store,
    /// The lock that is held during a scan, so that a requested and a scheduled one do not run at the same time.
    scanning: Arc<tokio::sync::Mutex<()>>,
    /// The monotonic time at which the next garbage collection scan is due, unless space is short.
    due: Arc<Mutex<Duration>>,
    is_faulty: Arc<AtomicBool>,
    /// The directories in which a scratch file was damaged since the last complete scan. The next scan avoids them, so
    /// that a faulty disk cannot stop garbage collection.
    damaging: Arc<Mutex<Vec<PathBuf>>>,
}

impl Reclaimer {
    pub(crate) fn new(store: Store) -> Self {
        Self {
            due: Arc::new(Mutex::new(store.env().clock.monotonic() + interval_min(&store))),
            store,
            scanning: Arc::default(),
            is_faulty: Arc::default(),
            damaging: Arc::default(),
        }
    }

    /// Starts the job that runs the scans that are due, on the leader.
    pub(super) fn start(self, group: &Group) {
        let schedule = Schedule::every(interval_min(&self.store).min(LOOK_PERIOD_MAX)).on_leader();
        let inherited = query::unreferenced_since(self.store.cluster().consensus().newest().view.as_ref());
        group.periodic("reclaim", schedule, (self, inherited.unwrap_or(None)), |(reclaimer, inherited), pass| {
            reclaimer.resume(inherited);
            Box::pin(reclaimer.run_if_due(pass))
        });
    }

    /// Makes the first scan due once the work that this process has `inherited` from an earlier one has waited for the
    /// minimum interval. A store that never runs for that interval would otherwise never scan.
    fn resume(&self, inherited: &mut Option<Hlc>) {
        let confirmed = self.store.cluster().confirmed_time();
        let age = |since: Hlc| Duration::from_millis(confirmed.0.saturating_sub(since.millis().0));
        if inherited.take_if(|since| interval_min(&self.store) <= age(*since)).is_some() {
            *self.due.lock() = Duration::ZERO;
        }
    }

    /// Returns whether garbage collection scans are disabled, because one on this node has miscounted its records, or
    /// has reported a referenced write as unreferenced.
    pub fn is_faulty(&self) -> bool {
        self.is_faulty.load(Ordering::Relaxed)
    }

    /// Calls [`Reclaimer::run`] if the interval since the last scan has passed or space is short.
    async fn run_if_due(&self, pass: &mut Pass) -> Result<Retired> {
        self.gather_manifests().await?;
        if self.is_faulty() {
            pass.fail("garbage collection on this node has stopped because of a bug; see its log");
        }
        let has_paused = *self.due.lock() <= self.store.env().clock.monotonic();
        if self.may_find().await? && (has_paused || self.is_short_of_space().await) {
            self.run().await
        } else {
            Ok(Retired::default())
        }
    }

    async fn may_find(&self) -> Result<bool> {
        Ok(!self.is_faulty() && self.store.metadata().query(|view| query::unreferenced_since(view)).await?.is_some())
    }

    async fn is_short_of_space(&self) -> bool {
        if self.store.cluster().mirrors().reports().values().any(MetadataReport::is_full) {
            return true;
        }
        let Capacity { used, available } = self.store.cluster().shard_capacity().await;
        available <= used.saturating_add(available) / SHORT_SHARE
    }

    /// Retires all unreferenced writes and members. Skips the scan if there cannot be any.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed, or the scan fails one of its own checks.
    pub async fn run(&self) -> Result<Retired> {
        let _turn = self.scanning.lock().await;
        self.gather_manifests().await?;
        if !self.may_find().await? {
            return Ok(Retired::default());
        }
        let started = self.store.env().clock.monotonic();
        let mut scan = UnreferencedScan::new(self.store.clone(), self.damaging.lock().clone());
        let (retired, seen) = (self.retire_all(&mut scan).await, scan.seen());
        scan.cancel().await;
        let retired = retired?;
        self.transition_writes().await?;
        self.damaging.lock().clear();
        if let Some(seen) = seen {
            self.store.metadata().propose(Command::EndWalk(EndWalk { seen })).await?;
        }
        let ended = self.store.env().clock.monotonic();
        let interval = (ended.saturating_sub(started) * INTERVAL_FACTOR).min(self.store.config().scan_interval_max);
        let interval = interval.max(interval_min(&self.store));
        *self.due.lock() = ended + interval;
        metrics::counter!("stonecrop_unnamed_writes_retired_total").increment(retired.writes);
        metrics::counter!("stonecrop_members_retired_total").increment(retired.members);
        tracing::info!(
            retired = retired.writes,
            members = retired.members,
            seconds = ended.saturating_sub(started).as_secs_f64(),
            pause_seconds = interval.as_secs_f64(),
            "garbage collection finished"
        );
        Ok(retired)
    }

    /// Migrates the manifests that predate an upgrade into the write index.
    async fn gather_manifests(&self) -> Result<()> {
        while !self.store.metadata().query(|view| query::are_manifests_gathered(view)).await? {
            let mut pace = self.pace(REST_FACTOR);
            let step = Command::GatherManifests(GatherManifests { limit: GATHER_SIZE });
            if self.store.metadata().propose(step).await? == (Reply::Drained { finished: true }) {
                tracing::info!("metadata index upgrade finished; snapshots are now available");
            }
            pace.rest().await;
        }
        Ok(())
    }

    /// Runs `scan` to its end, and retires what it finds.
    async fn retire_all(&self, scan: &mut UnreferencedScan) -> Result<Retired> {
        let clock = &self.store.env().clock;
        let (mut retired, mut rest_factor, mut next_look) = (Retired::default(), REST_FACTOR, Duration::ZERO);
        loop {
            // A large scan takes hours, and space can run short meanwhile.
            if next_look <= clock.monotonic() {
                rest_factor = if self.is_short_of_space().await { 0 } else { REST_FACTOR };
                next_look = clock.monotonic() + LOOK_PERIOD_MAX;
            }
            let mut pace = self.pace(rest_factor);
            let Some(batch) = scan.step().await.map_err(|error| self.note_failure(error))? else { return Ok(retired) };
            pace.rest().await;
            if !batch.references.is_empty() && !Bug::NeverWalked.is_injected() {
                self.retire(&batch, &mut retired).await?;
            }
        }
    }

    /// Gives each write the warmest class of its records, and hands the changed writes to the rewriter.
    async fn transition_writes(&self) -> Result<()> {
        let classes = self.store.metadata().query(|view| query::classes(view)).await?;
        if !classes.has_several() || self.store.require_level(level::SHARED_TRANSITIONS).is_err() {
            return Ok(());
        }
        let rest_factor = if self.is_short_of_space().await { 0 } else { REST_FACTOR };
        let avoided = self.damaging.lock().clone();
        let mut scan = WarmestClasses::new(self.store.clone(), &avoided);
        loop {
            let mut pace = self.pace(rest_factor);
            let Some(command) = scan.step().await.map_err(|error| self.note_failure(error))? else { return Ok(()) };
            pace.rest().await;
            let writes: Vec<_> = command.classes.keys().copied().collect();
            if !writes.is_empty() {
                self.store.metadata().propose(Command::TransitionWrites(command)).await?;
                writes.into_iter().for_each(|write| self.store.rewrite_hints().push(write));
            }
        }
    }

    /// Retires one batch, and adds it to `retired`.
    async fn retire(&self, batch: &Batch, retired: &mut Retired) -> Result<()> {
        let (mut writes, mut members) = (Vec::new(), BTreeSet::new());
        for reference in &batch.references {
            match *reference {
                Reference::Write(write_id) => writes.push(write_id),
                Reference::Member(member) => drop(members.insert(member)),
            }
        }
        retired.writes += writes.len() as u64;
        retired.members += members.len() as u64;
        if !members.is_empty() {
            self.store.metadata().propose(Command::RetireMembers(RetireMembers { members })).await?;
        }
        if writes.is_empty() {
            return Ok(());
        }
        let command = Command::RetireUnnamed(RetireUnnamed { seen: batch.seen, writes });
        match self.store.metadata().propose(command).await {
            Err(ProposeError::Refused(refusal @ Refusal::StillNamed(_))) => {
                tracing::error!(%refusal, "garbage collection selected referenced data and stopped: report this bug");
                self.is_faulty.store(true, Ordering::Relaxed);
                Err(Error::from(refusal))
            }
            retired => Ok(retired.map(drop)?),
        }
    }

    /// Records what the failure of a scan means for later scans.
    fn note_failure(&self, error: ScanError) -> Error {
        match &error {
            ScanError::Metadata(meta::Error::Miscounted { .. }) => {
                tracing::error!(%error, "garbage collection may have missed references and stopped: report this bug");
                self.is_faulty.store(true, Ordering::Relaxed);
            }
            ScanError::Scratch(damaged) => self.damaging.lock().extend(damaged.path.parent().map(Path::to_path_buf)),
            ScanError::Metadata(_) | ScanError::Unavailable(_) => {}
        }
        error.into()
    }

    /// Starts to measure one step of work.
    fn pace(&self, rest_factor: u32) -> Pace<'_> {
        Pace::new(self.store.env(), rest_factor).resting_at_least(self.store.config().scan_rest_min)
    }
}

/// Returns the minimum interval between garbage collection scans while space is not short.
fn interval_min(store: &Store) -> Duration {
    store.config().epoch_period / 10
}

#[cfg(test)]
mod tests {
    use cluster::{Cluster, ClusterConfig};
    use env::{Env, Files, SimFiles};
    use meta::TreeId;

    use super::*;
    use crate::store::StoreConfig;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_wrong_sum_stops_all_further_scans_and_a_read_error_does_not() {
        let files = SimFiles::new(1);
        files.create_directories(Path::new("/disk")).unwrap();
        let env = Env { files: Arc::new(files), ..Env::real() };
        let cluster = Arc::new(Cluster::open(&env, ClusterConfig::new(vec!["/disk".into()])).await.unwrap());
        let (_, maintenance, _) = Store::open(env, cluster.clone(), StoreConfig::default()).await.unwrap();
        let reclaimer = maintenance.reclaimer();
        reclaimer.note_failure(meta::Error::Storage("a page is unreadable".into()).into());
        assert!(!reclaimer.is_faulty());
        reclaimer.note_failure(meta::Error::Miscounted { tree: TreeId::Catalog }.into());
        assert!(reclaimer.is_faulty());
        cluster.close().await.unwrap();
    }
}
