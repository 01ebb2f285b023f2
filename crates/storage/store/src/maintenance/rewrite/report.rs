//! [`RewriteReport`]: the classes and pools of the cluster with their sizes, and the progress of rewriting.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::FaultTolerance;
use env::UnixMillis;
use meta::View;
use meta::query::{self, Classes};
use meta::record::{PoolRecord, PoolState, StorageClass, WriteId};
use placement::{PoolId, Profile};

use super::node_report::{NodeReport, NodeReports, Question};
use super::pass::UNREADABLE_MAX;
use super::survey::{Amount, Homes, Position, Survey};
use super::{Rewriter, current_classes, has_several_pools, span_text};
use crate::error::Result;
use crate::gate::HELD;
use crate::maintenance::lost_versions::describe_write;
use crate::tier::Backlog;

/// The time for which a report waits for a survey. The survey then runs in the background.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(10);

/// The age that the figures of a report may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The figures are those of the last pass, adjusted for the progress since. The write index is not scanned.
    LastPass,
    /// The write index is scanned first. If that takes more than ten seconds, the figures are those of the last pass,
    /// and the scan runs in the background.
    Now,
}

/// The storage classes of the cluster, and the progress of rewriting. Sizes do not include inline objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RewriteReport {
    /// The defined classes.
    pub classes: Vec<ClassReport>,
    /// The pools that are closed or sealed.
    pub closed_pools: Vec<PoolReport>,
    /// The time at which the sizes were counted. `None` if they have not been counted, and are all zero.
    pub counted_at: Option<UnixMillis>,
    /// The size of the writes that are not in their home pool.
    pub bytes_left: u64,
    /// The size of the writes in the pools that are still being filled. It is 0 once nothing is left.
    pub bytes_done: u64,
    /// The recent rate of all nodes together.
    pub bytes_per_second: u64,
    /// The time until nothing is left, at the recent rate. `None` if there is no basis for an estimate.
    pub time_left: Option<Duration>,
    /// The rate limit of the cluster, in bytes per second.
    pub rate_max: Option<u64>,
    /// The reason why the remaining work does not proceed, as a phrase.
    pub obstacle: Option<String>,
    /// The first objects that cannot be rewritten, each with one of its writes that cannot be read.
    pub unreadable: Vec<UnreadableWrite>,
    /// The number of writes that the last pass could not read.
    pub unreadable_count: u64,
    /// The number of tiers whose last probe from this node has failed.
    pub failing_tiers: u64,
    /// The number of writes that are known to be missing or corrupt at tiers.
    pub lost_at_tiers: u64,
    /// The faults of tiers, and the data that is lost or endangered there, as phrases.
    pub tier_warnings: Vec<String>,
    /// The findings about tiers and weaker classes that are no fault, such as unused objects, as phrases.
    pub tier_notes: Vec<String>,
    /// Whether every node has as many complete metadata mirrors as it should have.
    pub has_mirrors: bool,
    /// Whether every write is in its home pool, every node has its mirrors, and no closed pool is left except at tiers
    /// whose deletions wait.
    pub is_finished: bool,
    /// Whether only unreadable writes are left.
    pub is_stuck: bool,
}

/// A defined storage class. The figures of `STANDARD` include the writes of undefined classes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassReport {
    /// The class.
    pub class: StorageClass,
    /// Its open pool.
    pub pool: PoolReport,
    /// The size of its writes, in any pool.
    pub bytes: u64,
    /// The number of its writes, which are objects and parts.
    pub writes: u64,
    /// The size of its writes that are not in their home pool.
    pub bytes_left: u64,
}

/// A pool and the writes that it holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolReport {
    /// The pool.
    pub pool: PoolId,
    /// The class that opened it.
    pub class: StorageClass,
    /// Its state.
    pub state: PoolState,
    /// The erasure coding profile; `None` for a tier.
    pub profile: Option<Profile>,
    /// The kind of disks that the pool is limited to.
    pub disk_kind: Option<String>,
    /// Whether stripes are compressed.
    pub is_compressed: bool,
    /// Whether the pool has to survive the loss of a rack.
    pub survives_rack: bool,
    /// The URL, if the pool is a tier.
    pub tier: Option<String>,
    /// The size of the writes in the pool.
    pub bytes: u64,
    /// The size of their shards, including parity.
    pub stored_bytes: u64,
    /// The further failures that the pool tolerates; `None` for a tier.
    pub tolerance: Option<FaultTolerance>,
}

/// A write that stays in its old pool, because it cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableWrite {
    /// The write.
    pub write_id: WriteId,
    /// The object as `bucket/key`, with a remark if it is not the current version, or a description of a part.
    pub name: String,
}

type Amounts = BTreeMap<Position, Amount>;

impl Rewriter {
    /// Returns the storage classes of the cluster and the progress of rewriting. Queries every node.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn report(&self, freshness: Freshness) -> Result<RewriteReport> {
        if freshness == Freshness::Now {
            tokio::select! {
                biased;
                surveyed = self.survey() => drop(surveyed?),
                () = self.store().env().clock.sleep(SURVEY_TIMEOUT) => self.shared.survey_requests.notify_one(),
            }
        }
        let (classes, _) = current_classes(self.store()).await?;
        let nodes = self.query_nodes(Question::Report).await?;
        let mut emptied = self.store().tiers().backlogs().await?;
        emptied.retain(|pool, it| *it == Backlog::Waiting && nodes.surveys().any(|survey| survey.proves_empty(*pool)));
        let emptied = Vec::from_iter(emptied.into_keys());
        let mut report = progress(&classes, &nodes, &emptied);
        report.tier_notes.extend(self.emptied_notes(&classes, &emptied));
        let amounts = self.amounts(&classes, &nodes);
        self.add_sizes(&mut report, &classes, &amounts);
        let rate = report.bytes_per_second;
        report.time_left = (0 < report.bytes_left && 0 < rate).then(|| Duration::from_secs(report.bytes_left / rate));
        if !report.is_finished {
            let is_held = self.store().gate().has_doubt().await?;
            report.obstacle = if is_held { Some(HELD.to_owned()) } else { self.obstacle(&report, &classes, &nodes) };
        }
        self.add_unreadable(&mut report, &classes, &nodes).await?;
        self.add_tier_probes(&mut report, &classes).await?;
        self.add_tier_findings(&mut report, &classes, &nodes).await?;
        report.tier_notes.extend(self.store().classes().weakening_note().await?);
        Ok(report)
    }

    /// Describes the removed tiers among `emptied`, whose objects wait for their deletion.
    fn emptied_notes(&self, classes: &Classes, emptied: &[PoolId]) -> BTreeSet<String> {
        let url_of = |pool: &PoolId| classes.tier(*pool).map(|tier| &tier.url);
        let is_used = |url: &String| classes.classes.values().any(|class| url_of(&class.pool) == Some(url));
        let span = span_text(self.store().config().quarantine);
        let note = |url| {
            format!(
                "the removed tier {url} keeps its objects for a quarantine of {span} (keep the bucket and its \
                 credentials until this note has gone)"
            )
        };
        emptied.iter().filter_map(url_of).filter(|url| !is_used(url)).map(note).collect()
    }

    /// Returns the writes at each position: those of the newest survey, after the rewriting that has happened since.
    fn amounts(&self, classes: &Classes, nodes: &NodeReports) -> Amounts {
        let Some(newest) = newest_survey(nodes) else { return Amounts::new() };
        let (topology, mut amounts) = (self.store().cluster().topology(), Amounts::new());
        let is_current = newest.homes == Homes::of(classes);
        for (&position, &counted) in &newest.amounts {
            let mut left = counted;
            if position.is_misplaced() {
                left = part_of(counted, bytes_left_in_shares(nodes, &newest.homes, position));
                let bytes = counted.bytes - left.bytes;
                let profile = topology.table_of(position.home).map(|table| table.profile());
                let stored_bytes = profile.map_or(bytes, |it| bytes / u64::from(it.data()) * it.shards() as u64);
                let moved = Amount { writes: counted.writes - left.writes, bytes, stored_bytes };
                amounts.entry(Position { pool: position.home, ..position }).or_default().add(moved);
            }
            amounts.entry(position).or_default().add(left);
        }
        if is_current {
            return amounts;
        }
        let mut rehomed = Amounts::new();
        for (position, amount) in amounts {
            rehomed.entry(Position { home: classes.open_pool(position.class), ..position }).or_default().add(amount);
        }
        rehomed
    }

    fn add_sizes(&self, report: &mut RewriteReport, classes: &Classes, amounts: &Amounts) {
        let left = amounts.iter().filter(|(position, amount)| position.is_misplaced() && 0 < amount.bytes);
        let filling: BTreeSet<PoolId> = left.map(|(position, _)| position.home).collect();
        report.bytes_left = sum(amounts, Position::is_misplaced).bytes;
        report.bytes_done = sum(amounts, |position| !position.is_misplaced() && filling.contains(&position.pool)).bytes;
        for (&id, record) in &classes.pools {
            let pool = self.pool_report(classes, id, record, sum(amounts, |position| position.pool == id));
            if record.state != PoolState::Open {
                report.closed_pools.push(pool);
                continue;
            }
            let is_own = |position: Position| classes.open_pool(position.class) == id;
            let Amount { bytes, writes, .. } = sum(amounts, is_own);
            let bytes_left = sum(amounts, |position| is_own(position) && position.is_misplaced()).bytes;
            report.classes.push(ClassReport { class: record.class, pool, bytes, writes, bytes_left });
        }
        report.classes.sort_by_key(|class| class.class);
    }

    fn pool_report(&self, classes: &Classes, pool: PoolId, record: &PoolRecord, held: Amount) -> PoolReport {
        let cluster = self.store().cluster();
        let disks = classes.disk_pool(pool).cloned().unwrap_or_default();
        PoolReport {
            pool,
            class: record.class,
            state: record.state,
            profile: cluster.topology().table_of(pool).map(|table| table.profile()),
            disk_kind: disks.disk_kind,
            is_compressed: disks.is_compressed,
            survives_rack: disks.survives_rack,
            tier: classes.tier(pool).map(|tier| tier.url.clone()),
            bytes: held.bytes,
            stored_bytes: held.stored_bytes,
            tolerance: cluster.pool_tolerance(pool),
        }
    }

    /// Returns the most important reason why unfinished work does not proceed.
    fn obstacle(&self, report: &RewriteReport, classes: &Classes, nodes: &NodeReports) -> Option<String> {
        let (homes, has_work) = (Homes::of(classes), 0 < report.bytes_left);
        let first = |phrase: fn(&NodeReport) -> Option<String>| nodes.under(&homes).find_map(phrase);
        if has_work && self.store().cluster().paused_work().rebalance {
            return Some("rebalancing is paused".to_owned());
        }
        if has_work && nodes.reports.values().any(|node| node.yields_to_repair) {
            return Some("repair comes first".to_owned());
        }
        if let Some(obstacle) = first(|node| node.failures.obstacle.clone()).filter(|_| has_work) {
            return Some(obstacle);
        }
        if let Some(node) = nodes.silent().next() {
            let effect = if report.closed_pools.is_empty() { "" } else { ", so old copies cannot be deleted" };
            return Some(format!("node {} does not respond{effect}", node.0));
        }
        if has_work {
            return None;
        }
        let is_written = |pool: &PoolReport| pool.state == PoolState::Closed && nodes.may_write_to(pool.pool);
        let uploads = report.closed_pools.iter().any(is_written).then_some("earlier uploads are still running");
        let mirrors = (!report.has_mirrors).then_some("the metadata does not have all its mirrors yet");
        first(|node| node.deletion_obstacle.clone()).or(uploads.or(mirrors).map(str::to_owned))
    }

    /// Names the unreadable objects. Writes that were deleted since the last pass no longer keep the work from ending.
    async fn add_unreadable(&self, report: &mut RewriteReport, classes: &Classes, nodes: &NodeReports) -> Result<()> {
        if report.unreadable_count == 0 {
            return Ok(());
        }
        let homes = Homes::of(classes);
        let listed: Vec<WriteId> = nodes.under(&homes).flat_map(|node| node.failures.unreadable.clone()).collect();
        let partition = move |view: &dyn View| {
            let (mut live, mut deleted_count) = (Vec::new(), 0);
            for write_id in listed {
                if query::live_write(view, write_id)?.is_some() { live.push(write_id) } else { deleted_count += 1 }
            }
            Ok((live, deleted_count))
        };
        let (live, deleted_count) = self.store().metadata().query(partition).await?;
        report.is_stuck &= deleted_count == 0;
        report.unreadable = self.describe(live).await?;
        report.unreadable_count = report.unreadable_count.saturating_sub(deleted_count);
        Ok(())
    }

    /// Names the first objects among `writes`. An object appears once, although each of its parts is a write.
    pub(super) async fn describe(&self, writes: Vec<WriteId>) -> Result<Vec<UnreadableWrite>> {
        if writes.is_empty() {
            return Ok(Vec::new());
        }
        let describe = move |view: &dyn View| {
            let mut named: Vec<UnreadableWrite> = Vec::new();
            for write_id in writes {
                let name = describe_write(view, write_id)?;
                if named.iter().all(|other| other.name != name) {
                    named.push(UnreadableWrite { write_id, name });
                }
                if named.len() == UNREADABLE_MAX {
                    break;
                }
            }
            Ok(named)
        };
        self.store().metadata().query(describe).await
    }
}

/// Returns the parts of a report that say whether the work has ended. It does not wait for the `emptied` tiers.
fn progress(classes: &Classes, nodes: &NodeReports, emptied: &[PoolId]) -> RewriteReport {
    let homes = Homes::of(classes);
    let misplaced = newest_survey(nodes).filter(|survey| survey.homes == homes).map(Survey::misplaced_writes);
    let is_at_home = !has_several_pools(classes) || misplaced == Some(0);
    let has_closed = classes.pools.iter().any(|(id, pool)| pool.state != PoolState::Open && !emptied.contains(id));
    let has_mirrors = nodes.silent().next().is_none() && nodes.of_staying().all(|node| node.has_mirrors);
    let unreadable_count = nodes.under(&homes).map(|node| node.failures.unreadable_count).sum::<u64>();
    let unreadable_count = if is_at_home { 0 } else { unreadable_count };
    let is_stuck = !is_at_home && misplaced.is_some_and(|writes| writes <= unreadable_count);
    let rates = nodes.reports.values().map(|node| node.bytes_per_second);
    RewriteReport {
        counted_at: newest_survey(nodes).map(|survey| UnixMillis(survey.ended)),
        bytes_per_second: if is_at_home || is_stuck { 0 } else { rates.sum() },
        rate_max: nodes.rate_max,
        unreadable_count,
        has_mirrors,
        is_finished: is_at_home && !has_closed && has_mirrors,
        is_stuck,
        ..RewriteReport::default()
    }
}

fn newest_survey(nodes: &NodeReports) -> Option<&Survey> {
    nodes.surveys().max_by_key(|survey| (survey.index, survey.ended))
}

/// Returns the bytes at `position` that the nodes have yet to rewrite, or `u64::MAX` if one has not counted its share.
fn bytes_left_in_shares(nodes: &NodeReports, homes: &Homes, position: Position) -> u64 {
    let left = |node: &NodeReport| match node.survey.as_ref().filter(|survey| survey.homes == *homes) {
        Some(survey) => survey.own_bytes_left.get(&position).copied().unwrap_or(0),
        None => u64::MAX,
    };
    nodes.reports.values().map(left).fold(0, u64::saturating_add)
}

/// Returns the proportional part of `whole` that has at most `bytes` bytes.
fn part_of(whole: Amount, bytes: u64) -> Amount {
    let bytes = bytes.min(whole.bytes);
    let scaled = |value: u64| {
        let scaled = (u128::from(value) * u128::from(bytes)).div_ceil(u128::from(whole.bytes.max(1)));
        u64::try_from(scaled).unwrap_or(value)
    };
    Amount { writes: scaled(whole.writes), bytes, stored_bytes: scaled(whole.stored_bytes) }
}

fn sum(amounts: &Amounts, is_counted: impl Fn(Position) -> bool) -> Amount {
    let mut total = Amount::default();
    amounts.iter().filter(|(position, _)| is_counted(**position)).for_each(|(_, amount)| total.add(*amount));
    total
}

#[cfg(test)]
mod tests {
    use meta::record::ClassRecord;
    use placement::NodeId;

    use super::*;

    const OLD: Position = Position { class: StorageClass::Standard, pool: PoolId(0), home: PoolId(1) };

    /// Returns the classes after `STANDARD` has moved to pool 1, with `STANDARD_IA` in pool 2. `old` is the state of
    /// pool 0, unless it was dropped.
    fn classes(old: Option<PoolState>) -> Classes {
        let defined = [(StorageClass::Standard, PoolId(1)), (StorageClass::StandardIa, PoolId(2))];
        let open = defined.map(|(class, pool)| (pool, PoolRecord { class, ..PoolRecord::default() }));
        let old = old.map(|state| (PoolId(0), PoolRecord { state, ..PoolRecord::default() }));
        Classes {
            classes: defined.map(|(class, pool)| (class, ClassRecord { pool, ..ClassRecord::default() })).into(),
            pools: open.into_iter().chain(old).collect(),
            next_pool: PoolId(3),
        }
    }

    /// Returns the report of a node whose survey began at `index` and found `misplaced` writes of 10 bytes.
    fn node(index: u64, misplaced: u64) -> NodeReport {
        let amount = Amount { writes: misplaced, bytes: 10 * misplaced, stored_bytes: 10 * misplaced };
        let amounts = (0 < misplaced).then_some((OLD, amount)).into_iter().collect();
        let survey = Survey { index, homes: Homes::of(&classes(None)), amounts, ..Survey::default() };
        NodeReport { has_mirrors: true, survey: Some(survey), ..NodeReport::default() }
    }

    /// Returns the responses in a cluster of two nodes.
    fn responses(reports: Vec<NodeReport>) -> NodeReports {
        let reports = (1..).map(NodeId).zip(reports).collect();
        NodeReports { reports, staying: [NodeId(1), NodeId(2)].into(), ..NodeReports::default() }
    }

    #[test]
    fn finishing_needs_a_current_survey_no_closed_pool_and_all_mirrors() {
        let is_finished = |classes: Classes, reports| progress(&classes, &responses(reports), &[]).is_finished;
        assert!(is_finished(classes(None), vec![node(5, 3), node(6, 0)]));
        assert!(!is_finished(classes(None), vec![node(7, 3), node(6, 0)]), "the newest survey counts");
        assert!(!is_finished(classes(Some(PoolState::Sealed)), vec![node(5, 0), node(6, 0)]));
        assert!(!is_finished(classes(None), vec![node(6, 0)]), "a node is silent");
        assert!(!is_finished(classes(None), vec![node(6, 0), NodeReport { has_mirrors: false, ..node(6, 0) }]));
        let changed = Classes { next_pool: PoolId(4), ..classes(None) };
        assert!(!is_finished(changed, vec![node(5, 0), node(6, 0)]), "the surveys are older than the last change");
    }

    #[test]
    fn the_work_is_stuck_once_only_unreadable_writes_are_left() {
        let is_stuck = |misplaced| {
            let mut reports = vec![node(5, misplaced), node(6, misplaced)];
            reports.iter_mut().for_each(|report| report.failures.unreadable_count = 1);
            progress(&classes(Some(PoolState::Sealed)), &responses(reports), &[]).is_stuck
        };
        assert_eq!([3, 2, 0].map(is_stuck), [false, true, false]);
    }

    #[test]
    fn stuck_work_has_no_rate() {
        let rate = |misplaced| {
            let mut report = NodeReport { bytes_per_second: 100, ..node(5, misplaced) };
            report.failures.unreadable_count = 1;
            progress(&classes(Some(PoolState::Sealed)), &responses(vec![report]), &[]).bytes_per_second
        };
        assert_eq!([2, 1].map(rate), [100, 0]);
    }

    #[test]
    fn the_bytes_left_are_the_sum_of_the_shares_of_all_nodes() {
        let with_left = |bytes| {
            let mut report = node(5, 10);
            report.survey.as_mut().unwrap().own_bytes_left.insert(OLD, bytes);
            report
        };
        let left = |reports| bytes_left_in_shares(&responses(reports), &Homes::of(&classes(None)), OLD);
        assert_eq!(left(vec![with_left(20), with_left(5)]), 25);
        assert_eq!(left(vec![with_left(20), NodeReport::default()]), u64::MAX);
        let whole = Amount { writes: 10, bytes: 100, stored_bytes: 150 };
        assert_eq!(part_of(whole, 25), Amount { writes: 3, bytes: 25, stored_bytes: 38 });
        assert_eq!(part_of(whole, u64::MAX), whole);
    }
}
