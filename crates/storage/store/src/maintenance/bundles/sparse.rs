//! Rewrites the bundles that have dead members, which frees the space of deleted small objects.
//!
//! The work shares the rewriter's pacer. The leader's background task also pauses with rebalancing.

use std::time::Duration;

use env::UnixMillis;
use jobs::{Group, Pass, Schedule};
use meta::record::BundleId;
use meta::{View, query};

use super::Packer;
use super::pack::Outcome;
use crate::error::{Error, Result};
use crate::maintenance::lost_versions::is_unreadable;

/// Bundles that are examined in one step.
const PAGE_SIZE: usize = 1024;

/// Interval between the leader's checks whether members have died.
const WATCH_PERIOD: Duration = Duration::from_secs(1);

/// Ratio of the pause after a search to the time that it spent without rewriting: at least, and if no member has died.
const PAUSE_FACTOR_MIN: u32 = 10;
const PAUSE_FACTOR_IDLE: u32 = 100;

/// The bounds of the pause between two searches while no member dies, as fractions of the maximum age of dead members.
/// They are an hour and 12 hours by default.
const IDLE_SHARE_MIN: u32 = 28 * 24;
const IDLE_SHARE_MAX: u32 = 28 * 2;

/// On full disks, rewriting waits while this many replaced layouts are not deleted yet.
const UNDELETED_MAX: usize = 8;
const DELETION_PERIOD: Duration = Duration::from_millis(100);
const DELETION_TIMEOUT: Duration = Duration::from_secs(10);

/// The bundles to rewrite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum BundleSelection {
    /// The bundles of which a third is dead, those with a member that has been dead for the maximum age, and those with
    /// a dead member and an unreadable stripe. While writes are refused for space, it selects the same as `All`.
    Due,
    /// The bundles that have any dead member.
    All,
}

/// The result of rewriting bundles.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rewritten {
    /// The number of bundles that were rewritten.
    pub bundles: u64,
    /// The number of bundles that keep their dead members, because a live member cannot be read.
    pub unreadable: u64,
}

/// The caller of a search.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Caller {
    Background,
    Operator,
}

impl Packer {
    /// Rewrites the selected bundles, even while rebalancing is paused.
    ///
    /// # Errors
    ///
    /// `DiskFull`, `TooFewDisks` or `Unavailable` when a bundle cannot be stored now.
    pub async fn rewrite(&self, selection: BundleSelection) -> Result<Rewritten> {
        let bundling = self.store().metadata().query(|view| query::bundling(view)).await?;
        if bundling.is_none_or(|totals| totals.dead_bytes == 0) {
            return Ok(Rewritten::default());
        }
        self.search(selection.max(self.demanded_selection().await), Caller::Operator, &mut Duration::default()).await
    }

    /// Starts the job that rewrites the due bundles on the leader: after members have died, and periodically.
    pub(super) fn start_rewriting(&self, group: &Group) {
        let schedule = Schedule::every(self.watch_period());
        group.periodic(
            "bundle-rewrite",
            schedule,
            (self.clone(), None, Duration::ZERO),
            |(packer, seen, due), pass| Box::pin(packer.rewrite_if_due(pass, seen, due)),
        );
    }

    /// Returns the selection that the free space demands.
    async fn demanded_selection(&self) -> BundleSelection {
        let cluster = self.store().cluster();
        let has_full_disk = cluster.topology().disks().values().any(|disk| disk.state().is_full());
        match has_full_disk && cluster.shard_capacity().await.available == 0 {
            true => BundleSelection::All,
            false => BundleSelection::Due,
        }
    }

    fn watch_period(&self) -> Duration {
        WATCH_PERIOD.min(self.store().config().rewrite_pause_min)
    }

    /// Searches if the garbage differs from what the last complete search has `seen`, or a search is `due`.
    async fn rewrite_if_due(&self, pass: &mut Pass, seen: &mut Option<Garbage>, due: &mut Duration) -> Result<()> {
        let (config, earlier) = (self.store().config(), seen.take());
        let totals = Some(self.report().await?).filter(|totals| totals.is_bundling && self.may_run());
        let Some(dead_bytes) = totals.map(|totals| totals.dead_bytes) else {
            pass.stand_by();
            return Ok(());
        };
        let selection = if dead_bytes == 0 { BundleSelection::Due } else { self.demanded_selection().await };
        if *due <= self.monotonic() {
            self.rewind().await;
        } else if earlier == Some((dead_bytes, selection)) {
            *seen = earlier;
            return Ok(());
        }
        let (started, mut productive) = (self.monotonic(), Duration::ZERO);
        let result = match dead_bytes {
            0 => Ok(Rewritten::default()),
            _ => self.search(selection, Caller::Background, &mut productive).await,
        };
        let spent = self.monotonic().saturating_sub(started + productive);
        let age = config.bundles.dead_age_max;
        *due = self.monotonic() + (spent * PAUSE_FACTOR_IDLE).clamp(age / IDLE_SHARE_MIN, age / IDLE_SHARE_MAX);
        let is_finished = result.as_ref().is_ok_and(|rewritten| rewritten.unreadable == 0);
        *seen = is_finished.then_some((dead_bytes, selection));
        let pause_min = if is_finished { Duration::ZERO } else { config.rewrite_pause_min };
        let pause = (spent * PAUSE_FACTOR_MIN).clamp(pause_min, pause_min.max(age / IDLE_SHARE_MAX));
        pass.next_in(pause + self.watch_period());
        result.map(drop)
    }

    fn may_run(&self) -> bool {
        self.store().is_leader() && !self.store().cluster().paused_work().rebalance
    }

    /// Examines all bundles and rewrites the selected ones. Adds the time of successful rewrites to `productive`.
    async fn search(&self, selection: BundleSelection, caller: Caller, productive: &mut Duration) -> Result<Rewritten> {
        let (pacer, mut rewritten, mut first) = (self.shared.rewriter.pacer(), Rewritten::default(), Some(BundleId(0)));
        pacer.resume();
        while let Some(start) = first {
            let page;
            (page, first) = self.select(start, selection).await?;
            for (bundle, size) in page {
                if (caller == Caller::Background && !self.may_run()) || self.store().gate().is_shut().await? {
                    return Ok(rewritten);
                }
                let started = self.monotonic();
                self.shared.rewriter.with_fresh_limits(pacer.wait_for_turn(size)).await?;
                self.wait_for_deletions().await?;
                let outcome = {
                    let _turn = self.shared.rewriting.lock().await;
                    self.pack(bundle).await?
                };
                pacer.note_step_end();
                rewritten.bundles += u64::from(outcome == Outcome::Packed);
                rewritten.unreadable += u64::from(outcome == Outcome::Unreadable);
                if outcome != Outcome::Unreadable {
                    *productive += self.monotonic().saturating_sub(started);
                }
            }
        }
        Ok(rewritten)
    }

    /// While a disk is full, waits until few replaced bundles are left to delete. Their deletion needs every node, and
    /// further rewrites would use up the reserve meanwhile.
    async fn wait_for_deletions(&self) -> Result<()> {
        let end = self.monotonic() + DELETION_TIMEOUT;
        loop {
            let topology = self.store().cluster().topology();
            if !topology.disks().values().any(|disk| disk.state().is_full()) {
                return Ok(());
            }
            let pool = topology.classes().standard_pool();
            let count = move |view: &dyn View| Ok(query::deletions(view, pool, u64::MAX, None, UNDELETED_MAX)?.len());
            if self.store().metadata().query(count).await? < UNDELETED_MAX {
                return Ok(());
            }
            if end <= self.monotonic() {
                let reason = "a disk is full, and replaced bundles cannot be deleted until every node responds";
                return Err(Error::Unavailable { reason: reason.to_owned() });
            }
            self.sleep(DELETION_PERIOD).await;
        }
    }

    /// Returns the selected bundles of one page with their live bytes, and the start of the next page.
    async fn select(&self, first: BundleId, selection: BundleSelection) -> Result<Page> {
        let age = u64::try_from(self.store().config().bundles.dead_age_max.as_millis()).unwrap_or(u64::MAX);
        let old = UnixMillis(self.store().cluster().confirmed_time().0.saturating_sub(age));
        let select = move |view: &dyn View| {
            let page = query::bundles(view, first, PAGE_SIZE)?;
            let next = page.last().filter(|_| page.len() == PAGE_SIZE).map(|(last, _)| last.next());
            let has_losses = query::repair_queue(view, None, 1)?.first().is_some_and(|worst| worst.spare_shards < 0);
            let mut selected = Vec::new();
            for (bundle, record) in page {
                let Some(dead_since) = record.dead_since else { continue };
                let is_due = selection == BundleSelection::All || dead_since <= old || record.is_sparse();
                // Once its lost members are deleted or restored, a rewrite saves the others from an unreadable write.
                if is_due || (has_losses && is_unreadable(&query::bundle_layout(view, &record)?)) {
                    selected.push((bundle, record.live_bytes()));
                }
            }
            Ok((selected, next))
        };
        self.store().metadata().query(select).await
    }
}

/// The dead bytes in bundles, and the selection that applies to them.
type Garbage = (u64, BundleSelection);

type Page = (Vec<(BundleId, u64)>, Option<BundleId>);
