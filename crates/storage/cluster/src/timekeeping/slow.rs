//! Holds lifecycle rules after a single machine has dated objects with a clock that was far behind (decision 0008).
//!
//! 1. Until the kernel first reports a synchronized clock, the process records the earliest boot time that the clock
//!    has implied when it dated an object. The first synchronized reading shows how far that clock was behind.
//! 2. Later jumps are ignored, because a paused virtual machine causes them and dates nothing meanwhile.
//! 3. A lag of an hour raises a doubt. Lifecycle rules are not applied while such a doubt is open.
//! 4. A saved reading shows whether its clock was still unsynchronized. The next process then takes over the check.

use env::UnixMillis;

use super::keeper::PERIOD;
use super::{Reading, Timekeeper, millis};
use crate::cluster::Cluster;
use crate::doubt::{Doubt, DoubtId, Doubts};
use crate::error::Result;

/// The smallest lag that raises a doubt, in milliseconds.
const LAG_MIN: u64 = 3_600_000;

/// The upper half of the ID of a doubt about dates. The lower half is the true boot time, in seconds.
const ID_PREFIX: u64 = 0xc10c_0000;

/// A clock that was behind when it dated an object. Both fields are in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SlowClock {
    /// The true boot time.
    booted: u64,
    lag: u64,
}

/// A process that ended with an unsynchronized clock. It is assumed to have dated objects.
#[derive(Clone, Copy)]
struct Predecessor {
    /// Its last saved reading.
    saved: Reading,
    /// The log's clock at its end, in milliseconds.
    log: u64,
}

impl Predecessor {
    /// Returns the lag of its clock that the synchronized reading `now` proves, in milliseconds.
    fn lag(self, now: Reading) -> u64 {
        if now.boot.is_some() && now.boot == self.saved.boot {
            now.booted().saturating_sub(self.saved.booted())
        } else if self.log <= now.clock {
            // The downtime is unknown, but the log's clock never goes back. The process may have outlived its reading.
            self.log.saturating_sub(self.saved.date().saturating_add(millis(PERIOD)))
        } else {
            0
        }
    }
}

/// The state of the clock of this process before its first synchronization.
#[derive(Default)]
pub(super) struct Synchronization {
    is_complete: bool,
    /// The boot time that the last reading implies.
    booted: Option<u64>,
    /// The earliest such time among the readings that have dated objects.
    earliest: Option<u64>,
    /// The earlier process, if it ended before its clock was synchronized.
    predecessor: Option<Predecessor>,
    /// The finding, until its doubt is recorded.
    pub(super) slow: Option<SlowClock>,
}

impl Synchronization {
    /// Records an unsynchronized reading.
    pub(super) fn await_with(&mut self, reading: Reading) {
        self.booted = Some(reading.booted());
    }

    /// Records that the last reading has dated an object.
    pub(super) fn note_dated(&mut self) {
        if !self.is_complete {
            self.earliest = self.earliest.into_iter().chain(self.booted).min();
        }
    }

    /// Records a synchronized reading.
    pub(super) fn complete(&mut self, reading: Reading) {
        self.is_complete = true;
        let booted = reading.booted();
        let own_lag = self.earliest.take().map_or(0, |earliest| booted.saturating_sub(earliest));
        let lag = own_lag.max(self.predecessor.take().map_or(0, |predecessor| predecessor.lag(reading)));
        if LAG_MIN <= lag {
            tracing::warn!(seconds = lag / 1000, "a time service has corrected a clock that gave objects early dates");
            self.slow = Some(SlowClock { booted, lag });
        }
    }
}

impl Reading {
    /// Returns the boot time that the date of this reading implies, in milliseconds since 1970.
    fn booted(self) -> u64 {
        self.date().saturating_sub(self.boot_millis)
    }
}

impl Timekeeper {
    /// Returns the form in which `reading` is saved. Before the first synchronization, its confirmed time is at least a
    /// millisecond behind its clock. Afterwards the two are equal.
    pub(super) fn to_saved(&self, reading: Reading) -> Reading {
        let marked = reading.confirmed.min(reading.clock.saturating_sub(1));
        Reading { confirmed: if self.synchronization.lock().is_complete { reading.clock } else { marked }, ..reading }
    }

    /// Takes over the check of a clock that was not synchronized when the reading was `saved`.
    pub(super) fn succeed(&self, saved: Reading, log: Option<UnixMillis>) {
        let predecessor = log.filter(|_| saved.confirmed < saved.clock).map(|log| Predecessor { saved, log: log.0 });
        self.synchronization.lock().predecessor = predecessor;
    }

    /// Discards the check of the earlier process. Call it if several voters have dated the objects.
    pub(crate) fn forget_predecessor(&self) {
        let mut synchronization = self.synchronization.lock();
        synchronization.predecessor = None;
        synchronization.slow = None;
    }
}

impl DoubtId {
    /// Returns whether the doubt is about early dates of objects, and not about outdated metadata.
    pub fn is_about_dates(self) -> bool {
        self.0 >> 32 == ID_PREFIX
    }
}

impl SlowClock {
    fn doubt(self) -> (DoubtId, Doubt) {
        let seconds = (self.booted / 1000) & u64::from(u32::MAX);
        let reason = format!(
            "the clock was {} h behind until a time service corrected it, so objects that were written meanwhile would \
             expire that much early; lifecycle rules wait",
            self.lag / LAG_MIN
        );
        (DoubtId((ID_PREFIX << 32) | seconds), Doubt { reason, holds_collection: false })
    }
}

impl Cluster {
    /// Returns whether lifecycle rules must wait for an operator, because objects may have early dates. Raises that
    /// doubt first if it is due. Call it after reading the confirmed time that the rules are compared with.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn doubts_dates(&self) -> Result<bool> {
        self.record_slow_clock().await?;
        Ok(Doubts::current(self).await?.open.keys().any(|id| id.is_about_dates()))
    }

    /// Raises the doubt about early dates if it is due. Call it after a start and before a stop.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn record_slow_clock(&self) -> Result<()> {
        let Some(timekeeper) = self.consensus.local().map(|local| local.raft.timekeeper()) else { return Ok(()) };
        if let Some((id, doubt)) = timekeeper.slow_clock().map(SlowClock::doubt) {
            Doubts::raise(self, id, doubt).await?;
            timekeeper.synchronization.lock().slow = None;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reading, with the boot time that it implies in hours.
    enum Event {
        Read(u64),
        Dated(u64),
        Synchronized(u64),
    }

    /// Returns a reading at the start of the boot `boot`.
    fn reading(boot: u128, hours: u64) -> Reading {
        Reading { boot: Some(boot), clock: hours * LAG_MIN, ..Reading::default() }
    }

    fn lag(events: &[Event]) -> Option<u64> {
        let mut state = Synchronization::default();
        for event in events {
            match *event {
                Event::Read(hours) => state.await_with(reading(1, hours)),
                Event::Dated(hours) => {
                    state.await_with(reading(1, hours));
                    state.note_dated();
                }
                Event::Synchronized(hours) => state.complete(reading(1, hours)),
            }
        }
        state.slow.map(|slow| slow.lag / LAG_MIN)
    }

    #[test]
    fn only_early_dates_before_the_first_synchronization_are_a_finding() {
        use Event::{Dated, Read, Synchronized};
        assert_eq!(lag(&[Dated(2), Synchronized(9), Synchronized(20)]), Some(7));
        assert_eq!(lag(&[Dated(9), Dated(2), Dated(9), Synchronized(9)]), Some(7), "set by hand first");
        assert_eq!(lag(&[Read(2), Dated(9), Synchronized(9)]), None, "nothing was written meanwhile");
        assert_eq!(lag(&[Dated(2), Dated(9)]), None, "the jump may be the error");
        assert_eq!(lag(&[Dated(9), Synchronized(2)]), None, "the clock was ahead");
        assert_eq!(lag(&[Synchronized(2), Dated(2), Synchronized(9)]), None, "the machine was paused");
    }

    #[test]
    fn the_lag_of_an_earlier_process_follows_from_the_uptime_or_from_the_log() {
        let hours = |log: u64, now| Predecessor { saved: reading(1, 2), log: log * LAG_MIN }.lag(now) / LAG_MIN;
        assert_eq!(hours(2, reading(1, 9)), 7, "the same boot");
        assert_eq!(hours(8, reading(2, 9)), 5, "the clock was behind the log");
        assert_eq!(hours(3, reading(2, 9)), 0, "the machine was off");
        assert_eq!(hours(20, reading(2, 9)), 0, "the log is ahead");
    }
}
