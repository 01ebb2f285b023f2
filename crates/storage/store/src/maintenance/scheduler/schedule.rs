//! [`Schedule`]: serves the lanes in the order of their ranks.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use meta::record::WriteId;

use super::disk_order;
use super::lane::{Cause, Lane, Pass, Searching};
use super::rate_limit::STEP_SAVING;
use super::search::{Found, Rank, Search, Source, StripeTask};
use super::step::{Load, WriteBarrier};
use crate::error::Result;
use crate::maintenance::Packer;
use crate::maintenance::rebuild::{self, SlotScan};
use crate::maintenance::repair::{RepairProgress, Repaired, Repairer};
use crate::shards::FaultyStripe;

/// Interval between routine passes over the repair index and the open slots, and before a failed stripe is retried.
const REPAIR_PERIOD: Duration = Duration::from_secs(10);

/// Interval between routine passes over the handoff index.
const HANDOFF_PERIOD: Duration = Duration::from_secs(2);

/// Interval between checks of the repair index while less urgent work is in progress.
const BUSY_PERIOD: Duration = Duration::from_secs(1);

/// Maximum number of failed stripes that are remembered. Further ones are retried in every pass.
const FAILED_MAX: usize = 4096;

/// Maximum number of stripes that wait in one lane for read repair. Further ones are found in the repair index.
const FAULTS_MAX: usize = 256;

/// The sources that are searched periodically.
const PERIODIC: [Source; 3] = [Source::Index, Source::Slots, Source::Handoffs];

type LaneId = (Rank, Source);
type StripeId = (WriteId, u32);

/// The end of an operation that the schedule has started.
enum Event {
    Searched { lane: LaneId, search: Box<Search>, found: Result<Found>, begun: Duration },
    Repaired(Started, Repaired),
    Recorded(Result<Option<StripeTask>>),
}

/// A stripe in progress.
struct Started {
    lane: LaneId,
    stripe: StripeId,
    load: Load,
    begun: Duration,
    /// The stripes that were in progress once its step had started.
    running_count: usize,
}

/// The lanes of a node, and the operations in progress.
pub(crate) struct Schedule {
    repairer: Repairer,
    /// The packer, if the schedule serves all sources continuously.
    packer: Option<Packer>,
    lanes: BTreeMap<LaneId, Lane>,
    operations: FuturesUnordered<BoxFuture<'static, Event>>,
    running: BTreeSet<StripeId>,
    /// The stripes that have failed, each with the monotonic time of its next attempt.
    failed: BTreeMap<(Source, StripeId), Duration>,
    is_recording: bool,
    /// Whether the repair index was searched since the last round ended.
    is_in_round: bool,
    total: RepairProgress,
}

impl Schedule {
    fn new(repairer: Repairer, packer: Option<Packer>) -> Self {
        Self {
            repairer,
            packer,
            lanes: BTreeMap::new(),
            operations: FuturesUnordered::new(),
            running: BTreeSet::new(),
            failed: BTreeMap::new(),
            is_recording: false,
            is_in_round: false,
            total: RepairProgress::default(),
        }
    }

    /// Creates the schedule that serves all sources.
    pub(super) fn continuous(repairer: Repairer, packer: Packer) -> Self {
        let mut schedule = Self::new(repairer, Some(packer));
        schedule.search_again();
        schedule
    }

    /// Does all work of one source once, in the order of risk.
    pub(crate) async fn run_once(repairer: &Repairer, source: Source) -> Result<RepairProgress> {
        let mut schedule = Self::new(repairer.clone(), None);
        schedule.wake((source.first_rank(), source), Cause::Change);
        loop {
            if let Some(result) = schedule.advance().await {
                return result.map(|()| schedule.total);
            }
        }
    }

    /// Searches all sources from their first rank, and retries the failed stripes. Passes in progress keep their
    /// positions.
    pub(super) fn search_again(&mut self) {
        self.failed.clear();
        for source in PERIODIC {
            self.wake((source.first_rank(), source), Cause::Change);
        }
    }

    /// Returns whether [`Schedule::add_fault`] may be called.
    pub(super) fn takes_fault(&self) -> bool {
        !self.is_recording
    }

    /// Records a stripe that a read found damaged in the repair index, and then queues it at its rank.
    pub(super) fn add_fault(&mut self, faulty: FaultyStripe) {
        let repairer = self.repairer.clone();
        self.is_recording = true;
        self.operations.push(async move { Event::Recorded(repairer.record_faulty(&faulty).await) }.boxed());
    }

    /// Starts the work whose turn it is, and waits for one event. Returns an error, or `Ok` at the end of a round: when
    /// no work is left that can be done now. Safe to cancel.
    pub(super) async fn advance(&mut self) -> Option<Result<()>> {
        let now = self.now();
        let deadline = self.dispatch(now);
        let is_idle = self.lanes.values().all(|lane| lane.pass.is_none());
        if is_idle && (std::mem::take(&mut self.is_in_round) || self.packer.is_none()) {
            return Some(Ok(()));
        }
        let clock = self.repairer.store.env().clock.clone();
        let timer = async move {
            match deadline {
                Some(deadline) => clock.sleep(deadline.saturating_sub(now)).await,
                None => std::future::pending().await,
            }
        };
        let event = tokio::select! {
            biased;
            Some(event) = self.operations.next() => event,
            () = timer => return None,
        };
        self.handle(event).err().map(Err)
    }

    /// Returns whether a pass in progress has placed shards, and no search is failing.
    pub(super) fn is_working(&self) -> bool {
        let passes = || self.lanes.values().filter_map(|lane| lane.pass.as_ref());
        passes().any(|pass| 0 < pass.progress.repaired_shards) && passes().all(|pass| pass.retry_delay.is_zero())
    }

    fn now(&self) -> Duration {
        self.repairer.store.env().clock.monotonic()
    }

    fn wake(&mut self, id: LaneId, cause: Cause) {
        self.lanes.entry(id).or_default().wake(cause);
    }

    /// Begins the due passes and starts their work. Returns the next time at which that can start more.
    fn dispatch(&mut self, now: Duration) -> Option<Duration> {
        let mut deadline;
        loop {
            deadline = self.wake_periodic(now);
            let mut busy_rank = None;
            for id in Vec::from_iter(self.lanes.keys().copied()) {
                // Writes that skip a slow disk keep refilling the repair index, so slots of equal risk do not wait.
                if busy_rank.is_none_or(|rank| id == (rank, Source::Slots)) {
                    self.begin_if_due(id, now);
                    if !self.serve(id, now, &mut deadline) {
                        busy_rank = Some(id.0);
                    }
                }
            }
            if !self.end_passes(now) {
                break;
            }
        }
        if self.packer.is_some() {
            let lacking = self.lanes.iter().filter(|((rank, _), _)| *rank < Rank::Handoff);
            let has_backlog = lacking.filter_map(|(_, lane)| lane.pass.as_ref()).any(|pass| !pass.tasks.is_empty());
            self.repairer.rate_limit.set_backlog(has_backlog);
        }
        // A lane that is due already waits for an earlier lane, which has an operation or a deadline.
        self.lanes.values().filter_map(Lane::due).filter(|due| now < *due).chain(deadline).min()
    }

    /// Requests the routine passes that are due. Returns the time of the next one.
    fn wake_periodic(&mut self, now: Duration) -> Option<Duration> {
        self.packer.as_ref()?;
        let has_tasks = |lane: &Lane| lane.pass.as_ref().is_some_and(|pass| !pass.tasks.is_empty());
        let is_busy = self.lanes.values().any(has_tasks);
        let mut times = Vec::new();
        for source in PERIODIC {
            let period = match source {
                Source::Index if is_busy => BUSY_PERIOD,
                Source::Handoffs => HANDOFF_PERIOD,
                _ => REPAIR_PERIOD,
            };
            let lane = self.lanes.entry((source.first_rank(), source)).or_default();
            match lane.ended_at + period {
                _ if !lane.is_asleep() => {}
                due if due <= now => lane.wake(Cause::Routine),
                due => times.push(due),
            }
        }
        times.into_iter().min()
    }

    fn begin_if_due(&mut self, id @ (_, source): LaneId, now: Duration) {
        let Some(lane) = self.lanes.get_mut(&id) else { return };
        let Some(cause) = lane.take_due(now) else { return };
        let search = match source {
            Source::Reads => None,
            Source::Index => Some(Search::Index(None)),
            Source::Handoffs => Some(Search::Handoffs(None)),
            Source::Slots => SlotScan::filling(&self.repairer.store).map(Search::Slots),
            Source::Settling => SlotScan::verifying(&self.repairer.store).map(Search::Slots),
            Source::Bundles => self.packer.clone().map(|packer| Search::Bundles(packer, None)),
        };
        let searching = search.map_or(Searching::Ended, |search| Searching::Due(Box::new(search), now));
        lane.pass = Some(Pass::new(cause, searching));
        self.is_in_round |= source == Source::Index;
    }

    /// Starts the next step of a lane if it has room, and returns whether it has done so. Passes the time at which the
    /// rate limit admits the step to `wait_until`.
    fn start_step(&mut self, id @ (rank, source): LaneId, now: Duration, wait_until: impl FnOnce(Duration)) -> bool {
        // Less urgent stripes do not count, so that slow ones cannot delay this lane.
        // A rebuild and the other lanes of its rank do not count each other, so that neither starves.
        let is_rebuild = |source| source == Source::Slots;
        let counts = |other: LaneId| other.0 < rank || (other.0 == rank && is_rebuild(other.1) == is_rebuild(source));
        let earlier = self.lanes.iter().filter(|(other, _)| counts(**other));
        let running =
            earlier.filter_map(|(_, lane)| Some(lane.pass.as_ref()?.running)).fold(Load::default(), Load::plus);
        let Some(pass) = self.lanes.get_mut(&id).and_then(|lane| lane.pass.as_mut()) else { return false };
        let Repairer { store, rate_limit, steps_size_max, .. } = &self.repairer;
        let (paused, topology) = (store.cluster().paused_work(), store.cluster().topology());
        let has_limit = rate_limit.rate().is_some();
        let (barrier, mut step, mut step_load) = (WriteBarrier::default(), Vec::new(), Load::default());
        while let Some(mut task) = pass.tasks.pop_front() {
            let stripe = task.stripe();
            task.shards.retain(|_, reason| !reason.is_paused(paused));
            if task.shards.is_empty() {
                pass.is_exhaustive = false;
                continue;
            }
            if self.failed.get(&(source, stripe)).is_some_and(|retry_at| now < *retry_at) {
                pass.progress.waiting_stripes += 1;
                continue;
            }
            let is_for_hard_disk =
                task.targets(&topology).any(|disk| store.config().hard_disks.contains(&topology, disk));
            let is_limited = has_limit && task.rank != Rank::URGENT;
            let mut paid_at = rate_limit.paid_at();
            if is_limited && is_for_hard_disk && step.is_empty() {
                paid_at = paid_at.max(*pass.saves_until.get_or_insert(paid_at + STEP_SAVING));
            }
            let paid_at = Some(paid_at).filter(|paid_at| is_limited && now < *paid_at);
            // A step begins when no more than one is in progress, and has at least one stripe.
            let load = if step.is_empty() { running } else { step_load.plus(task.load()) };
            if paid_at.is_some() || !pass.step_limit.holds(load, *steps_size_max) || self.running.contains(&stripe) {
                if let Some(paid_at) = paid_at.filter(|_| step.is_empty()) {
                    wait_until(paid_at);
                }
                pass.tasks.push_front(task);
                break;
            }
            let charge = is_limited.then(|| self.repairer.expected_charge(&task));
            charge.into_iter().for_each(|bytes| rate_limit.charge(bytes));
            self.running.insert(stripe);
            pass.saves_until = None;
            step_load = step_load.plus(task.load());
            step.push((task, charge, is_for_hard_disk.then(|| barrier.clone())));
        }
        pass.running = pass.running.plus(step_load);
        let running_count = running.stripes + step_load.stripes;
        for (task, charge, barrier) in step {
            let started = Started { lane: id, stripe: task.stripe(), load: task.load(), begun: now, running_count };
            self.operations.push(run_stripe(self.repairer.clone(), started, task, charge, barrier).boxed());
        }
        0 < step_load.stripes
    }

    /// Starts the stripes of a lane, or else its search. Returns whether later lanes may start work too. Lowers
    /// `deadline` to the time at which this lane can continue.
    fn serve(&mut self, id: LaneId, now: Duration, deadline: &mut Option<Duration>) -> bool {
        let mut wait_until = |time: Duration| *deadline = Some(deadline.map_or(time, |other| other.min(time)));
        while self.start_step(id, now, &mut wait_until) {}
        let Some(pass) = self.lanes.get_mut(&id).and_then(|lane| lane.pass.as_mut()) else { return true };
        if !pass.tasks.is_empty() {
            return false;
        }
        match std::mem::replace(&mut pass.searching, Searching::Reading) {
            searching @ Searching::Due(..) if pass.awaits_tasks && 0 < pass.running.stripes => {
                pass.searching = searching;
                false
            }
            Searching::Due(search, due) if due <= now => {
                self.operations.push(start_search(self.repairer.clone(), id, search, pass.cause, now));
                false
            }
            Searching::Reading => false,
            other => {
                if let Searching::Due(_, due) = other {
                    wait_until(due);
                }
                pass.searching = other;
                true
            }
        }
    }

    fn handle(&mut self, event: Event) -> Result<()> {
        let now = self.now();
        match event {
            Event::Searched { lane, search, found, begun } => {
                let pass = self.pass_of(lane);
                pass.overhead += now.saturating_sub(begun);
                match found {
                    Ok(found) => self.add_found(lane, search, found),
                    Err(error) => {
                        pass.retry(search, now);
                        return Err(error);
                    }
                }
            }
            Event::Repaired(Started { lane, stripe, load, begun, running_count }, repaired) => {
                self.running.remove(&stripe);
                self.total.charged_bytes += repaired.charge;
                let pass = self.pass_of(lane);
                pass.running = pass.running.minus(load);
                pass.step_limit.record(running_count, now.saturating_sub(begun));
                if repaired.is_complete {
                    pass.progress.repaired_shards += repaired.placed.len() as u64;
                } else {
                    pass.progress.waiting_stripes += 1;
                    pass.overhead += now.saturating_sub(begun) / u32::try_from(pass.running.stripes + 1).unwrap_or(1);
                    if self.failed.len() < FAILED_MAX {
                        self.failed.insert((lane.1, stripe), now + REPAIR_PERIOD);
                    }
                }
            }
            Event::Recorded(task) => {
                self.is_recording = false;
                task?.into_iter().for_each(|task| self.queue_fault(task));
            }
        }
        Ok(())
    }

    fn pass_of(&mut self, id: LaneId) -> &mut Pass {
        self.lanes.get_mut(&id).and_then(|lane| lane.pass.as_mut()).expect("a pass outlasts its operations")
    }

    fn add_found(&mut self, id @ (_, source): LaneId, search: Box<Search>, found: Found) {
        let topology = self.repairer.store.cluster().topology();
        let targets: BTreeSet<_> = found.tasks.iter().flat_map(|task| task.targets(&topology)).collect();
        let pass = self.pass_of(id);
        pass.step_limit.target_count = targets.len();
        pass.tasks.extend(found.tasks);
        pass.progress.gone_stripes += found.gone_stripes;
        pass.is_exhaustive &= found.later.is_empty() && !found.is_paused;
        pass.retry_delay = Duration::ZERO;
        pass.awaits_tasks = found.awaits_tasks;
        pass.searching = if found.has_more { Searching::Due(search, Duration::ZERO) } else { Searching::Ended };
        let cause = pass.cause;
        for rank in found.later {
            self.wake((rank, source), cause);
        }
        if found.has_unreadable {
            self.wake((Rank::URGENT, Source::Bundles), cause);
        }
    }

    fn queue_fault(&mut self, task: StripeTask) {
        let lane = self.lanes.entry((task.rank, Source::Reads)).or_default();
        let tasks = &mut lane.pass.get_or_insert_with(|| Pass::new(Cause::Routine, Searching::Ended)).tasks;
        if tasks.len() < FAULTS_MAX && tasks.iter().all(|queued| queued.stripe() != task.stripe()) {
            tasks.push_back(task);
        }
    }

    /// Ends the finished passes, and requests those that follow from them. Returns whether any pass has ended.
    fn end_passes(&mut self, now: Duration) -> bool {
        let take = |(id, lane): (&LaneId, &mut Lane)| {
            let rest_min = if id.1 == Source::Bundles { REPAIR_PERIOD } else { BUSY_PERIOD };
            Some((*id, lane.take_finished(now, rest_min)?))
        };
        let ended: Vec<(LaneId, Pass)> = self.lanes.iter_mut().filter_map(take).collect();
        for ((rank, source), Pass { progress, is_exhaustive, .. }) in &ended {
            self.total.repaired_shards += progress.repaired_shards;
            if *is_exhaustive && PERIODIC.contains(source) {
                self.total.gone_stripes = progress.gone_stripes;
                self.total.waiting_stripes = progress.waiting_stripes;
            }
            if *is_exhaustive && *source == Source::Index {
                self.repairer.progress.end_repair(progress);
            }
            if *source == Source::Slots && 0 < progress.repaired_shards {
                self.wake((*rank, Source::Settling), Cause::Change);
            }
            // These stripes have entered the repair index.
            let has_reported = matches!(source, Source::Slots | Source::Reads) && 0 < progress.waiting_stripes;
            if has_reported && self.packer.is_some() {
                self.wake((Rank::URGENT, Source::Index), Cause::Routine);
            }
            self.failed.retain(|_, retry_at| now < *retry_at);
        }
        !ended.is_empty()
    }
}

fn start_search(
    repairer: Repairer,
    lane: LaneId,
    mut search: Box<Search>,
    cause: Cause,
    begun: Duration,
) -> BoxFuture<'static, Event> {
    Box::pin(async move {
        let is_needless = cause == Cause::Routine && search.is_needless(&repairer).await.unwrap_or(false);
        let mut found = if is_needless { Ok(Found::default()) } else { search.next_page(&repairer, lane.0).await };
        if let Ok(found) = &mut found {
            disk_order::sort(&repairer.store, &mut found.tasks).await;
        }
        Event::Searched { lane, search, found, begun }
    })
}

/// Performs `task`, and replaces its expected `charge` with the real one.
async fn run_stripe(
    repairer: Repairer,
    started: Started,
    task: StripeTask,
    charge: Option<u64>,
    barrier: Option<WriteBarrier>,
) -> Event {
    let repaired = match started.lane.1 {
        Source::Slots => rebuild::fill_stripe(&repairer, task, barrier).await,
        _ => repairer.perform_in_step(&task, barrier).await,
    };
    charge.into_iter().for_each(|bytes| repairer.rate_limit.correct(bytes, repaired.charge));
    Event::Repaired(started, repaired)
}
