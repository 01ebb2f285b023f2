//! What time it is. A clock that is wrong, or was once, must destroy nothing, nor keep anything for ever.
//!
//! 1. `date` is the present: it is shown, and begins periods. `proven` has certainly passed: what ends or unlocks data
//!    waits for it.
//! 2. The log's clock, which never goes back, orders versions. Nothing else asks it.
//! 3. The clock of this machine dates, and proves nothing alone: it may be ahead. Whatever is proven, it has reached.
//! 4. The kernel is a witness while it says that a time service keeps the clock right: then the clock's time is proven.
//! 5. The boot before is a witness for the last time that it read, if the clock has reached that again. Another start
//!    of the process is no boot.
//! 6. Without a witness, what is proven advances while the machine runs or sleeps.
//! 7. A node without a file `clock` takes the earlier one of its clock and the log's: so a new store takes its clock's
//!    word.
//! 8. Where several machines vote, `proven` is the latest time that the clocks of most have reached, `date` the
//!    earliest that those of most have not passed. If too few answer, or none was asked yet, nothing is proven, and no
//!    clock is too late. A machine that votes alone has another node's clock as a witness.
//! 9. Neither time remembers a maximum: once the clock is right, both are.

mod file;
mod keeper;
mod moved;
mod others;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Clock, UnixMillis};
use meta::level::Level;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

pub(crate) use keeper::Keeper;
pub(crate) use moved::MovedClock;
pub(crate) use others::{ClockHandler, ClockReader};

/// All promises about time hold to this, in milliseconds.
pub(crate) const ERROR_MILLIS: u64 = 60_000;

/// From this level on entries of the log say what has certainly passed, and nodes ask for each other's clocks.
pub(crate) const PROVEN_FROM: Level = 2;

/// The two times of an entry of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Times {
    /// What has certainly passed; 0 while nothing is known.
    pub(crate) proven: UnixMillis,
    /// The present.
    pub(crate) date: UnixMillis,
}

impl Times {
    /// The time nearest to what a clock says that most clocks allow.
    pub(crate) fn nearest(self, clock: UnixMillis) -> UnixMillis {
        clock.min(self.date).max(self.proven)
    }

    /// How far a clock that says `clock` is ahead of that, in milliseconds.
    pub(crate) fn offset(self, clock: UnixMillis) -> i64 {
        let offset = i128::from(clock.0) - i128::from(self.nearest(clock).0);
        i64::try_from(offset).unwrap_or(i64::MAX)
    }
}

/// Tells what time it is.
pub(crate) struct Timekeeper {
    clock: Arc<dyn Clock>,
    /// `None` until it is known what earlier starts have read.
    reading: Mutex<Option<Reading>>,
    /// `None` until they were asked.
    others: Mutex<Option<Others>>,
}

/// The clocks of other machines.
#[derive(Clone, Debug)]
struct Others {
    /// Whether no other node voted.
    is_alone: bool,
    /// How many machines vote, whether they answer or not.
    machines: usize,
    /// Whether this one does.
    votes: bool,
    /// Of the others that vote, those that answered.
    voting: Vec<Shown>,
    /// Of those that do not vote.
    following: Vec<Shown>,
}

/// What the clock of `node` showed, and how long this machine had been on then. In milliseconds.
#[derive(Clone, Copy, Debug)]
struct Shown {
    node: u64,
    clock: u64,
    boot_millis: u64,
}

impl Shown {
    /// What it shows now.
    fn at(self, boot_millis: u64) -> u64 {
        self.clock.saturating_add(boot_millis.saturating_sub(self.boot_millis))
    }
}

/// What was proven when the clock was read last, as the file `clock` keeps it. The order of the fields is part of the
/// format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Reading {
    /// Which start of the machine that was; `None` where nobody knows.
    boot: Option<u128>,
    /// How long the machine had been on, in milliseconds.
    boot_millis: u64,
    /// What was proven, in milliseconds since 1970.
    proven: u64,
    /// What the clock said, in milliseconds since 1970.
    clock: u64,
}

impl Timekeeper {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, reading: Mutex::new(None), others: Mutex::new(None) }
    }

    /// Begins with what an earlier start of the process has `kept`, or with the log's clock, which is `None` in a new
    /// store.
    fn begin(&self, kept: Option<Reading>, log: Option<UnixMillis>) {
        let reading = match kept {
            Some(kept) => kept.resumed(self.clock.as_ref()),
            None => Reading::first(self.clock.as_ref(), log),
        };
        *self.reading.lock() = Some(reading);
    }

    /// What time it is now, by this machine alone if it `is_alone`: if no other node votes, or others cannot tell their
    /// clocks.
    pub(crate) fn times(&self, is_alone: bool) -> Times {
        let Some(reading) = self.read() else { return Times { proven: UnixMillis(0), date: self.clock.now() } };
        let own = Times { proven: UnixMillis(reading.proven), date: UnixMillis(reading.clock) };
        match self.others.lock().as_ref() {
            _ if Bug::OwnClockProven.is_planted() => Times { proven: own.date, ..own },
            _ if is_alone => own,
            None | Some(Others { is_alone: true, .. }) => Times { proven: UnixMillis(0), ..own },
            // Containers of one machine.
            Some(Others { machines: 1, votes: true, .. }) => own,
            Some(others) => {
                let clocks = others.voting.iter().map(|shown| shown.at(reading.boot_millis));
                of_most(others.machines, reading.clock, clocks.chain(others.votes.then_some(reading.clock)).collect())
            }
        }
    }

    /// Takes note of the other machines' clocks.
    fn hear(&self, others: Others) {
        let boot_millis = millis(self.clock.boot_time());
        let witness = others.voting.iter().chain(&others.following).map(|shown| shown.at(boot_millis)).max();
        if let (Some(reading), Some(witness)) = (self.reading.lock().as_mut(), witness) {
            reading.advance(self.clock.as_ref());
            reading.proven = reading.proven.max(reading.clock.min(witness));
        }
        *self.others.lock() = Some(others);
    }

    /// How far the clock of each other machine that answered is ahead of what `times` allow, in milliseconds.
    pub(crate) fn offsets(&self, times: Times) -> BTreeMap<u64, i64> {
        let boot_millis = millis(self.clock.boot_time());
        let others = self.others.lock();
        let shown = others.iter().flat_map(|others| others.voting.iter().chain(&others.following));
        shown.map(|shown| (shown.node, times.offset(UnixMillis(shown.at(boot_millis))))).collect()
    }

    /// Whether all that vote have answered.
    fn hears_all(&self) -> bool {
        let others = self.others.lock();
        others.as_ref().is_some_and(|others| others.machines == usize::from(others.votes) + others.voting.len())
    }

    fn read(&self) -> Option<Reading> {
        let mut reading = self.reading.lock();
        if let Some(reading) = reading.as_mut() {
            reading.advance(self.clock.as_ref());
        }
        *reading
    }
}

/// The times by those `clocks` that answered, of so many `machines` that vote. The `own` one may not vote.
fn of_most(machines: usize, own: u64, mut clocks: Vec<u64>) -> Times {
    clocks.sort_unstable();
    let most = machines / 2 + 1;
    let (proven, date) = match clocks.len().checked_sub(most) {
        Some(position) => (clocks[position], clocks[most - 1]),
        None => (0, clocks.last().copied().unwrap_or(own).max(own)),
    };
    Times { proven: UnixMillis(proven), date: UnixMillis(date) }
}

impl Reading {
    fn first(clock: &dyn Clock, log: Option<UnixMillis>) -> Self {
        let boot = clock.boot_id();
        // Before the clock, or what is proven would stay behind it by the time between the two.
        let boot_millis = millis(clock.boot_time());
        let now = clock.now();
        let proven = log.map_or(now, |log| log.min(now));
        Self { boot, boot_millis, proven: proven.0, clock: now.0 }
    }

    /// As it is at another start of the process.
    fn resumed(mut self, clock: &dyn Clock) -> Self {
        let boot = clock.boot_id();
        let was_started = self.boot.is_some() && boot.is_some();
        let is_same = self.boot == boot && !Bug::RestartIsBoot.is_planted();
        if was_started && !is_same {
            self.proven = self.proven.max(self.clock.min(clock.now().0));
        }
        if !(was_started && is_same) {
            // Nobody knows how long it was off.
            self.boot_millis = millis(clock.boot_time());
        }
        self.boot = boot;
        self.advance(clock);
        self
    }

    /// Whether nothing but time has passed since `earlier`, and less than `span`.
    fn follows(&self, earlier: &Self, span: Duration) -> bool {
        let elapsed = self.boot_millis.saturating_sub(earlier.boot_millis);
        let is_steady = |now: u64, then: u64| now.abs_diff(then.saturating_add(elapsed)) < ERROR_MILLIS;
        elapsed < millis(span) && is_steady(self.clock, earlier.clock) && is_steady(self.proven, earlier.proven)
    }

    fn advance(&mut self, clock: &dyn Clock) {
        let boot_millis = millis(clock.boot_time());
        let elapsed = boot_millis.saturating_sub(self.boot_millis);
        (self.clock, self.proven) = match clock.kernel_time() {
            Some(UnixMillis(now)) => (now, now),
            None => {
                let UnixMillis(now) = clock.now();
                (now, now.min(self.proven.saturating_add(elapsed)))
            }
        };
        self.boot_millis = boot_millis;
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
