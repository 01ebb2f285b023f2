//! Timekeeping. A clock that is or was wrong must not delete data early, or retain it forever.
//!
//! 1. `date` is the current time. It is displayed, and periods start at it. `confirmed` is the confirmed time, which
//!    has certainly passed. Operations that expire or unlock data wait for it.
//! 2. The log's clock never goes backwards. It is used only to order versions.
//! 3. No node confirms a time beyond its `ceiling`, which rises with the uptime and is saved for the next start. A
//!    machine on its own confirms the earlier of its ceiling and its clock.
//! 4. The ceiling approaches a *witness* by rising twice as fast, or by standing still if it leads by at most a minute.
//!    That is the majority of the voting machines. On the only one, it is the kernel's synchronized time, or a later
//!    one that two clocks show.
//! 5. The first witness after a boot adds the downtime, if that is at most a week and rule 6 has dated no object since.
//!    A lag from before the boot stays.
//! 6. `date` is never more than a minute before the ceiling, which rises half as fast while the clocks are further
//!    behind. The confirmed time of another node raises the ceiling. The `date` of most voters lowers it, and so does
//!    an operator's confirmation, on all nodes.
//! 7. Without a `clock` file, the ceiling begins at the earlier of the local clock and the log's. A new store therefore
//!    trusts its clock. A node with other voters does not pass this guess on, and replaces it by their time.
//! 8. With several voting machines, `confirmed` is also a time that a majority of clocks has reached. `date` is the
//!    earliest time that a majority has not passed, or that of rule 6. If too few respond, or none was queried yet, no
//!    time is confirmed and no clock counts as ahead.
//! 9. If the first synchronization shows that a single machine's dates were far behind, expiry waits for an operator
//!    (`slow`).

mod ceiling;
mod file;
mod keeper;
mod moved;
mod others;
mod slow;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Clock, UnixMillis};
use meta::level::FeatureLevel;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use ceiling::Ceiling;
pub(crate) use keeper::Keeper;
pub(crate) use moved::MovedClock;
pub(crate) use others::{ClockHandler, ClockReader};
use slow::{SlowClock, Synchronization};

/// The tolerance of all time guarantees, in milliseconds.
pub(crate) const ERROR_MILLIS: u64 = 60_000;

/// The feature level from which log entries carry the confirmed time and nodes query each other's clocks.
pub(crate) const CONFIRMED_FROM: FeatureLevel = 2;

/// The two timestamps of a log entry, and the range in which the majority of clocks places the present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Times {
    /// The confirmed time, which has certainly passed. 0 while it is unknown.
    pub(crate) confirmed: UnixMillis,
    /// The start of the range. It ignores the ceiling, and is 0 while it is unknown.
    earliest: UnixMillis,
    /// The end of the range.
    pub(crate) latest: UnixMillis,
    /// The current time: the end of the range, or the ceiling if the clocks are behind it.
    pub(crate) date: UnixMillis,
}

impl Times {
    fn new(earliest: u64, latest: u64, ceiling: Ceiling) -> Self {
        let confirmed = UnixMillis(earliest.min(ceiling.time));
        let date = UnixMillis(ceiling.date(latest));
        Self { confirmed, earliest: UnixMillis(earliest), latest: UnixMillis(latest), date }
    }

    /// Returns whether the whole range is within the tolerance of `clock`.
    pub(crate) fn agree_with(self, clock: UnixMillis) -> bool {
        [self.earliest, self.latest].iter().all(|time| time.0.abs_diff(clock.0) <= ERROR_MILLIS)
    }

    /// Clamps `clock` to the range that the majority of clocks allows.
    pub(crate) fn nearest(self, clock: UnixMillis) -> UnixMillis {
        clock.min(self.latest).max(self.earliest)
    }

    /// Returns how far `clock` is ahead of the range that the majority of clocks allows, in milliseconds. The result is
    /// negative if it is behind.
    pub(crate) fn offset(self, clock: UnixMillis) -> i64 {
        let offset = i128::from(clock.0) - i128::from(self.nearest(clock).0);
        i64::try_from(offset).unwrap_or(i64::MAX)
    }
}

/// Computes the current and the confirmed time.
pub(crate) struct Timekeeper {
    clock: Arc<dyn Clock>,
    /// The latest reading of the local clock. `None` until the readings of earlier starts have been loaded.
    reading: Mutex<Option<Reading>>,
    /// The clocks of the other machines. `None` until the other nodes have been polled.
    others: Mutex<Option<Others>>,
    synchronization: Mutex<Synchronization>,
    /// The uptime at the last confirmation by an operator, in milliseconds.
    confirmed_at: Mutex<Option<u64>>,
    /// Tells the keeper that the ceiling has jumped.
    jumped: Notify,
}

/// The clocks of other machines.
#[derive(Clone, Debug)]
struct Others {
    /// Whether this node was the only voter when the clocks were polled.
    is_alone: bool,
    /// The number of voting machines, including unresponsive ones.
    machines: usize,
    /// Whether a voter runs on this machine, so that its clock counts toward the majority.
    votes: bool,
    /// The clocks of the other voters that responded.
    voting: Vec<Shown>,
    /// The clocks of the learners that responded.
    following: Vec<Shown>,
}

impl Others {
    fn all(&self) -> impl Iterator<Item = &Shown> {
        self.voting.iter().chain(&self.following)
    }

    /// Returns the range in which the majority places the present, unless this machine's clock `own` alone sets it.
    fn range(&self, own: u64, boot_millis: u64) -> Option<(u64, u64)> {
        // All voters may run on this machine, for example in containers.
        if self.machines == 1 && self.votes {
            return None;
        }
        let clocks = self.voting.iter().map(|shown| shown.at(boot_millis));
        Some(of_most(self.machines, own, clocks.chain(self.votes.then_some(own)).collect()))
    }

    /// Returns the earliest date that most voting machines have not passed, if there are several. `own` is this one's.
    fn date_of_most(&self, own: u64) -> u64 {
        let dates = self.voting.iter().map(|shown| shown.date).chain(self.votes.then_some(own));
        if 1 < self.machines { of_most(self.machines, own, dates.collect()).1 } else { own }
    }

    /// Returns the latest time that two machines have reached. This one shows `own` at the uptime `boot_millis`.
    fn second_latest(&self, own: u64, boot_millis: u64) -> Option<u64> {
        let clocks = self.all().map(|shown| shown.at(boot_millis));
        clocks.fold((own, None), |(latest, second), clock| (latest.max(clock), second.max(Some(latest.min(clock))))).1
    }
}

/// A sample of the clock of `node`, with this machine's uptime when it was taken. Both are in milliseconds.
#[derive(Clone, Copy, Debug)]
struct Shown {
    node: u64,
    clock: u64,
    /// The later of that clock and the node's ceiling.
    date: u64,
    boot_millis: u64,
}

impl Shown {
    /// Extrapolates the sample of another node's clock to this machine's uptime `boot_millis`.
    fn at(self, boot_millis: u64) -> u64 {
        self.clock.saturating_add(boot_millis.saturating_sub(self.boot_millis))
    }
}

/// A clock reading, as stored in the `clock` file. The field order is part of the format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Reading {
    /// The machine's boot ID, if it is available.
    boot: Option<u128>,
    /// The machine's uptime, in milliseconds.
    boot_millis: u64,
    /// The earlier of the clock and the ceiling, in milliseconds since 1970.
    confirmed: u64,
    /// The wall clock, in milliseconds since 1970.
    clock: u64,
    /// The file has it after the other fields, unless an earlier release wrote it.
    #[serde(skip)]
    ceiling: Ceiling,
}

impl Timekeeper {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        let (reading, others, synchronization, confirmed_at, jumped) = Default::default();
        Self { clock, reading, others, synchronization, confirmed_at, jumped }
    }

    /// Initializes the confirmed time from `kept`, the clock reading of an earlier process, or else from the log's
    /// clock (`None` in a new store).
    fn begin(&self, kept: Option<Reading>, log: Option<UnixMillis>) {
        let reading = match kept {
            Some(kept) => kept.resumed(self.clock.as_ref()),
            None => Reading::first(self.clock.as_ref(), log),
        };
        *self.reading.lock() = Some(reading);
    }

    /// Returns the current and the confirmed time. With `is_alone`, only this machine's clock is used: either no other
    /// node votes, or the others cannot report their clocks.
    pub(crate) fn times(&self, is_alone: bool) -> Times {
        let Some(Reading { clock, ceiling, boot_millis, .. }) = self.read() else {
            return Times::new(0, self.clock.now().0, Ceiling::default());
        };
        let (earliest, latest) = match self.others.lock().as_ref() {
            _ if Bug::OwnClockProven.is_injected() => return Times::new(clock, clock, Ceiling::at(clock)),
            _ if is_alone => (clock, clock),
            None | Some(Others { is_alone: true, .. }) => (0, clock),
            Some(others) => others.range(clock, boot_millis).unwrap_or((clock, clock)),
        };
        Times::new(earliest, latest, ceiling)
    }

    /// Records the other machines' clocks, and the latest time that another node has `confirmed`.
    fn hear(&self, others: Others, confirmed: Option<u64>) {
        let clock = self.read().map_or(0, |reading| reading.clock);
        self.change_ceiling(|ceiling| {
            ceiling.lower(others.date_of_most(clock.max(ceiling.time)));
            match confirmed {
                Some(confirmed) => ceiling.adopt(confirmed),
                None => ceiling.is_guess &= !others.is_alone,
            }
        });
        *self.others.lock() = Some(others);
    }

    /// Takes an operator's word that it is now `time`.
    pub(crate) fn confirm(&self, time: UnixMillis) {
        let boot_millis = self.read().map(|reading| reading.boot_millis);
        self.change_ceiling(|ceiling| *ceiling = Ceiling::at(time.0));
        *self.confirmed_at.lock() = boot_millis;
    }

    /// Returns the ceiling, and whether an operator has set it in the last minute, in which the others poll this node.
    fn ceiling(&self) -> Option<(u64, bool)> {
        let Reading { ceiling, boot_millis, .. } = self.read()?;
        let is_recent = |confirmed_at| boot_millis.saturating_sub(confirmed_at) < ERROR_MILLIS;
        Some((ceiling.time, self.confirmed_at.lock().is_some_and(is_recent)))
    }

    /// Returns to `time`, which an operator has confirmed on another node, if the ceiling is far ahead of it.
    fn follow(&self, time: u64) {
        self.read();
        self.change_ceiling(|ceiling| ceiling.lower(time));
    }

    /// Returns whether the other nodes may adopt this node's confirmed time.
    fn is_credible(&self) -> bool {
        self.reading.lock().is_some_and(|reading| !reading.ceiling.is_guess)
    }

    /// Changes the ceiling of the last reading. Take one first, or the uptime since then is added to the new time.
    fn change_ceiling(&self, change: impl FnOnce(&mut Ceiling)) {
        if let Some(reading) = self.reading.lock().as_mut() {
            let before = reading.ceiling.time;
            change(&mut reading.ceiling);
            if ERROR_MILLIS <= before.abs_diff(reading.ceiling.time) {
                self.jumped.notify_one();
            }
        }
    }

    /// Returns the offset from `times` of each other machine's clock that responded, in milliseconds.
    pub(crate) fn offsets(&self, times: Times) -> BTreeMap<u64, i64> {
        let boot_millis = millis(self.clock.boot_time());
        let others = self.others.lock();
        let shown = others.iter().flat_map(Others::all);
        shown.map(|shown| (shown.node, times.offset(UnixMillis(shown.at(boot_millis))))).collect()
    }

    /// Returns whether all voting machines have responded.
    fn hears_all(&self) -> bool {
        let others = self.others.lock();
        others.as_ref().is_some_and(|others| others.machines == usize::from(others.votes) + others.voting.len())
    }

    fn read(&self) -> Option<Reading> {
        let mut reading = self.reading.lock();
        if let Some(reading) = reading.as_mut() {
            let is_synchronized = reading.advance(self.clock.as_ref(), self.others.lock().as_ref());
            let mut synchronization = self.synchronization.lock();
            if is_synchronized { synchronization.complete(*reading) } else { synchronization.await_with(*reading) }
        }
        *reading
    }

    /// Records that `times`, the last ones, have dated an object.
    pub(crate) fn note_dated(&self, times: Times) {
        if times.latest < times.date {
            // This date lacks the downtime, and adding it at once could end the object's periods.
            self.change_ceiling(Ceiling::forget_boot);
        }
        self.synchronization.lock().note_dated();
    }

    /// Returns the error that this machine's clock had before its first synchronization, if it was far behind and no
    /// other machine votes.
    fn slow_clock(&self) -> Option<SlowClock> {
        self.read()?;
        let is_alone =
            self.others.lock().as_ref().is_none_or(|others| others.machines <= 1 && others.voting.is_empty());
        self.synchronization.lock().slow.filter(|_| is_alone)
    }
}

/// Returns the range in which a majority of `machines` voters places the present, from the `clocks` that responded.
/// `own` is the local clock, which need not be a voter's.
fn of_most(machines: usize, own: u64, mut clocks: Vec<u64>) -> (u64, u64) {
    clocks.sort_unstable();
    let most = machines / 2 + 1;
    match clocks.len().checked_sub(most) {
        Some(position) => (clocks[position], clocks[most - 1]),
        None => (0, clocks.last().copied().unwrap_or(own).max(own)),
    }
}

impl Reading {
    fn first(clock: &dyn Clock, log: Option<UnixMillis>) -> Self {
        let boot = clock.boot_id();
        // The uptime is read first. Otherwise confirmed time would lag the clock by the delay between the two reads.
        let boot_millis = millis(clock.boot_time());
        let now = clock.now();
        let confirmed = log.map_or(now, |log| log.min(now)).0;
        let mut ceiling = Ceiling::at(confirmed);
        if log.is_some() {
            ceiling.boot(confirmed);
            ceiling.is_guess = true;
        }
        Self { boot, boot_millis, confirmed, clock: now.0, ceiling }
    }

    /// Returns the current time of a machine on its own, in milliseconds since 1970.
    fn date(self) -> u64 {
        self.ceiling.date(self.clock)
    }

    /// Carries the saved clock reading over to a new start of the process.
    fn resumed(mut self, clock: &dyn Clock) -> Self {
        let boot = clock.boot_id();
        if boot.is_none() || self.boot != boot {
            // The downtime is unknown, so it does not advance the ceiling.
            (self.boot, self.boot_millis) = (boot, millis(clock.boot_time()));
            self.ceiling.boot(self.clock);
            if Bug::PreviousBootConfirms.is_injected() {
                self.ceiling.time = self.ceiling.time.max(clock.now().0);
            }
        }
        self.advance(clock, None);
        self
    }

    /// Returns whether less than `span` has elapsed since `earlier`, and neither the clock nor the ceiling jumped.
    fn follows(&self, earlier: &Self, span: Duration) -> bool {
        let elapsed = self.boot_millis.saturating_sub(earlier.boot_millis);
        let is_steady = |now: u64, then: u64| now.abs_diff(then.saturating_add(elapsed)) < ERROR_MILLIS;
        let is_same_kind = self.ceiling.is_guess == earlier.ceiling.is_guess;
        elapsed < millis(span)
            && is_same_kind
            && is_steady(self.clock, earlier.clock)
            && is_steady(self.ceiling.time, earlier.ceiling.time)
    }

    /// Reads the clock again, and returns whether a time service keeps it synchronized.
    fn advance(&mut self, clock: &dyn Clock, others: Option<&Others>) -> bool {
        let boot_millis = millis(clock.boot_time());
        let elapsed = boot_millis.saturating_sub(self.boot_millis);
        // Halving `elapsed` would give 0 for frequent readings.
        let half = (boot_millis / 2).saturating_sub(self.boot_millis / 2);
        let kernel_time = clock.kernel_time().map(|time| time.0);
        (self.boot_millis, self.clock) = (boot_millis, kernel_time.unwrap_or_else(|| clock.now().0));
        let witness = match others
            .filter(|others| 1 < others.machines)
            .and_then(|others| others.range(self.clock, boot_millis))
        {
            Some((earliest, _)) => (earliest != 0).then_some(earliest),
            None => {
                // A learner's slow clock must not hold the ceiling back.
                let agreed = others.and_then(|others| others.second_latest(self.clock, boot_millis));
                kernel_time.max(agreed.filter(|time| self.ceiling.time.saturating_add(elapsed) < *time))
            }
        };
        self.ceiling.advance(elapsed, witness);
        self.ceiling.slow_down(half, witness.unwrap_or(self.clock));
        self.confirmed = self.clock.min(self.ceiling.time);
        kernel_time.is_some()
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
