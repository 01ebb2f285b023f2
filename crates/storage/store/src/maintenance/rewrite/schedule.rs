//! The jobs of the rewriter. Each is idle until it has work.

use std::sync::Arc;
use std::time::Duration;

use jobs::{Group, JobHandle, Pass, Schedule};
use meta::query::Classes;
use meta::record::PoolState;

use super::pass::PassSummary;
use super::{Rewriter, has_several_pools};
use crate::error::Result;

/// Ratio of the pause between passes to the time that counting takes, and the longest pause.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);

/// Ratio of the pause to the time that a pass has spent on failed writes and on making room. It also replaces
/// `PAUSE_FACTOR` if writes are left and the topology has changed, because a disk or a node may have returned.
const RETRY_FACTOR: u32 = 10;

/// Interval between the leader's checks of the pools while layouts or pools wait for deletion, and at other times.
const BUSY_PERIOD: Duration = Duration::from_millis(250);
const IDLE_PERIOD: Duration = Duration::from_secs(1);

/// The time from the end of a pass to the next one, unless a class changes or an operator resumes rebalancing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Pause {
    /// The time after which a change of the topology starts the next pass.
    shortest: Duration,
    longest: Duration,
}

impl Pause {
    /// Returns the pause after a pass that took the time `took`.
    fn after(pass: PassSummary, took: Duration, pause_min: Duration) -> Self {
        let bounded = |pause: Duration| pause.min(PAUSE_MAX).max(pause_min);
        // Attempts run concurrently, so their total can exceed the duration of the pass.
        let wasted = pass.failing.min(took.saturating_sub(pass.counting));
        let longest = bounded(pass.counting * PAUSE_FACTOR + wasted * RETRY_FACTOR);
        match pass {
            PassSummary { switched: 1.., .. } => Self { shortest: Duration::ZERO, longest: Duration::ZERO },
            PassSummary { misplaced: 1.., .. } => Self { shortest: bounded(pass.counting * RETRY_FACTOR), longest },
            PassSummary { .. } => Self { shortest: longest, longest },
        }
    }
}

impl Rewriter {
    /// Starts the jobs of the rewriter.
    pub(crate) fn start(&self, group: &Group) {
        group.service("rewrite", |job| self.clone().run_passes(job));
        let rewriter = self.clone();
        let schedule = Schedule::on_demand().woken_by(move || {
            let rewriter = rewriter.clone();
            async move { rewriter.store().rewrite_hints().wait().await }
        });
        group.periodic("rewrite-queued", schedule, self.clone(), |rewriter, _| Box::pin(rewriter.rewrite_hinted()));
        // This job completes the surveys that took too long for the request that started them.
        let rewriter = self.clone();
        let schedule = Schedule::on_demand().woken_by(move || {
            let rewriter = rewriter.clone();
            async move { rewriter.shared.survey_requests.notified().await }
        });
        group.periodic("pool-count", schedule, self.clone(), |rewriter, _| Box::pin(rewriter.survey()));
        let schedule = Schedule::every(IDLE_PERIOD).starting_now().on_leader();
        group.periodic("pools", schedule, self.clone(), |rewriter, pass| Box::pin(rewriter.run_pools(pass)));
        group.service("tier-deletions", |job| self.clone().run_tier_deletions(job));
        group.service("tier-audit", |job| self.clone().run_tier_audits(job));
        group.service("tier-findings", |job| self.clone().run_tier_findings(job));
        group.service("tier-probe", |job| self.clone().run_tier_probes(job));
    }

    /// Makes this node audit the tiers now, if it is the leader.
    pub(crate) fn wake_tier_audit(&self) {
        if has_tier(&self.classes()) {
            self.shared.audit_requests.notify_one();
        }
    }

    /// Runs passes over the write index for as long as there are several pools.
    async fn run_passes(self, job: JobHandle) {
        let mut paused = self.store().cluster().subscribe_paused_work();
        loop {
            let classes = self.stand_by_until(&job, has_several_pools).await;
            paused.mark_unchanged();
            let mut topologies = self.store().cluster().subscribe();
            let pause = self.timed_pass(&job).await;
            let clock = &self.store().env().clock;
            let topology_changed = async {
                clock.sleep(pause.shortest).await;
                topologies.changed().await
            };
            tokio::select! {
                biased;
                () = clock.sleep(pause.longest) => {}
                _ = self.wait_for_classes(|now| *now != *classes) => {}
                Ok(()) = paused.changed() => {}
                () = self.store().gate().reopened() => {}
                Ok(()) = topology_changed => {}
            }
        }
    }

    async fn timed_pass(&self, job: &JobHandle) -> Pause {
        let (started, pause_min) = (self.monotonic(), self.store().config().rewrite_pause_min);
        let (mut pass, mut error) = match self.pass().await {
            Ok(passed) => passed,
            failed => {
                job.report(failed);
                return Pause { shortest: pause_min, longest: pause_min };
            }
        };
        let is_crowded = self.shared.state.lock().crowded.includes(self.store().cluster().node());
        if 0 < pass.misplaced && pass.switched == 0 && is_crowded {
            // The garbage in extents whose compaction is deferred counts as used space.
            self.store().cluster().topology().local_disks().for_each(|disk| disk.resume_compaction());
            // Rebalancing leaves its old shards for garbage collection, which would otherwise run only minutes later.
            let collecting = self.monotonic();
            let collected = self.shared.garbage_collector.run().await;
            error = error.or(collected.err().map(|error| error.to_string()));
            pass.failing += self.monotonic().saturating_sub(collecting);
        }
        job.report(error.map_or(Ok(()), Err));
        Pause::after(pass, self.monotonic().saturating_sub(started), pause_min)
    }

    /// Deletes replaced layouts on disks, and seals and drops closed pools. The job also runs with a single pool,
    /// because replaced bundles enter its deletion list.
    async fn run_pools(&self, pass: &mut Pass) -> Result<()> {
        if self.tend_pools().await? {
            pass.next_in(BUSY_PERIOD);
        }
        Ok(())
    }

    /// Defers compaction on the local disks while a pool on disks is being emptied. The rewriter deletes shards in the
    /// order of their writes, so compaction at its usual threshold would copy half of them shortly before their
    /// deletion.
    pub(crate) async fn run_compaction_control(self) {
        let mut topologies = self.store().cluster().subscribe();
        loop {
            let topology = topologies.borrow_and_update().clone();
            let is_emptying = topology.classes().disk_pools().any(|(_, pool, _)| pool.state != PoolState::Open);
            for disk in topology.local_disks() {
                if is_emptying { disk.defer_compaction() } else { disk.resume_compaction() }
            }
            // The topology is released before the wait, because it keeps its disks open.
            drop(topology);
            if topologies.changed().await.is_err() {
                return;
            }
        }
    }

    /// On the leader, writes markers and deletes layouts at tiers. It is a job of its own, because a tier can hang.
    async fn run_tier_deletions(self, job: JobHandle) {
        loop {
            self.stand_by_until(&job, has_tier).await;
            let has_failed = if self.store().is_leader() {
                let freed = self.free_at_tiers().await.map_err(|error| error.to_string());
                job.report(freed.and_then(|failure| failure.map_or(Ok(()), Err))).is_none()
            } else {
                self.shared.state.lock().deletion_obstacle = None;
                self.shared.state.lock().undeletable_since.clear();
                self.store().tiers().resign_marker();
                job.stand_by();
                false
            };
            let period = if has_failed { self.store().config().rewrite_pause_min } else { IDLE_PERIOD };
            self.store().env().clock.sleep(period).await;
        }
    }

    /// On the leader, audits the tiers once per scrub period. The schedule is kept in memory, so a new leader audits
    /// within one intent epoch. An audit that has found differences is repeated after the audit period.
    async fn run_tier_audits(self, job: JobHandle) {
        let (config, mut due) = (self.store().config(), Duration::ZERO);
        loop {
            self.stand_by_until(&job, has_tier).await;
            tokio::select! {
                biased;
                () = self.shared.audit_requests.notified() => due = Duration::ZERO,
                () = self.store().env().clock.sleep(config.epoch_period.min(config.scrub_period)) => {}
            }
            if !self.store().is_leader() {
                self.shared.state.lock().tier_findings.clear();
                job.stand_by();
                due = Duration::ZERO;
            } else if due <= self.monotonic() {
                let started = self.monotonic();
                let audited = self.audit_tiers().await;
                let period = match audited {
                    Ok(true) => config.scrub_period,
                    Ok(false) => config.audit_period,
                    Err(_) => config.audit_retry_delay(self.monotonic().saturating_sub(started)),
                };
                due = self.monotonic() + period.min(config.scrub_period);
                job.report(audited);
            }
        }
    }

    /// Works like [`Rewriter::wait_for_classes`]. If it has to wait, `job` is on standby.
    pub(super) async fn stand_by_until(&self, job: &JobHandle, is_wanted: fn(&Classes) -> bool) -> Arc<Classes> {
        if !is_wanted(&self.classes()) {
            job.stand_by();
        }
        self.wait_for_classes(is_wanted).await
    }

    /// Waits until the classes and pools satisfy `is_wanted`, and returns them.
    pub(super) async fn wait_for_classes(&self, is_wanted: impl Fn(&Classes) -> bool) -> Arc<Classes> {
        let mut topologies = self.store().cluster().subscribe();
        let found = topologies.wait_for(|topology| is_wanted(topology.classes())).await;
        let found = found.map(|topology| topology.classes().clone());
        match found {
            Ok(classes) => classes,
            // The topology channel closes only when the node stops.
            Err(_) => std::future::pending().await,
        }
    }
}

pub(crate) fn has_tier(classes: &Classes) -> bool {
    classes.pools.keys().any(|pool| classes.tier(*pool).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the shortest and the longest pause in seconds, after a pass that counted for `counting` milliseconds.
    /// Failed attempts fill the rest of the pass.
    fn pause(misplaced: u64, switched: u64, counting: u64, took: u64) -> (u64, u64) {
        let pass =
            PassSummary { misplaced, switched, counting: Duration::from_millis(counting), failing: Duration::MAX };
        let pause = Pause::after(pass, Duration::from_millis(took), Duration::from_secs(5));
        (pause.shortest.as_secs(), pause.longest.as_secs())
    }

    #[test]
    fn passes_that_rewrite_nothing_take_a_hundredth_of_the_time() {
        assert_eq!(pause(9, 1, 60_000, 90_000), (0, 0));
        assert_eq!(pause(0, 0, 1, 1), (5, 5));
        assert_eq!(pause(0, 0, 60_000, 60_000), (6000, 6000));
        assert_eq!(pause(0, 0, 3_600_000, 3_600_000), (86_400, 86_400));
        assert_eq!(pause(9, 0, 1000, 31_000), (10, 400));
    }

    #[test]
    fn only_failed_attempts_lengthen_the_pause() {
        let pass = PassSummary { misplaced: 9, failing: Duration::from_secs(2), ..PassSummary::default() };
        assert_eq!(Pause::after(pass, Duration::from_secs(270), Duration::from_secs(5)).longest.as_secs(), 20);
    }
}
