//! Progress of repair, rebuild and rebalancing: completed and remaining work, measured rate, and estimated time left.

use std::collections::VecDeque;
use std::time::Duration;

use cluster::PausedWork;
use serde::{Deserialize, Serialize};

/// The rate of shard work is measured over at most this time span.
const WINDOW: Duration = Duration::from_secs(30);

/// Minimum time span over which a measured rate is meaningful.
const SPAN_MIN: Duration = Duration::from_secs(1);

/// A number of shards, and the total bytes of their payloads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Shards.
    pub shards: u64,
    /// Bytes.
    pub bytes: u64,
}

impl Tally {
    /// Adds one shard.
    pub(crate) fn count(&mut self, shard_size: usize) {
        self.shards += 1;
        self.bytes += shard_size as u64;
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.shards += other.shards;
        self.bytes += other.bytes;
    }

    pub(crate) fn without(self, other: Self) -> Self {
        let (shards, bytes) = (self.shards.saturating_sub(other.shards), self.bytes.saturating_sub(other.bytes));
        Self { shards, bytes }
    }
}

/// The progress of work on shards, on one node or several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardWork {
    /// Shards repaired, rebuilt or moved since the process started.
    pub done: Tally,
    /// The recent rate of the work in bytes per second. `None` if no shard was written recently.
    pub rate: Option<u64>,
    /// The shards that remain to be written. `None` until they have been counted.
    pub left: Option<Tally>,
}

impl ShardWork {
    /// Adds the concurrent work of another node.
    pub(crate) fn join(&mut self, other: Self) {
        self.done.add(other.done);
        self.rate = self.rate.map_or(other.rate, |rate| Some(rate + other.rate.unwrap_or(0)));
        self.left = self.left.zip(other.left).map(|(mut left, more)| {
            left.add(more);
            left
        });
    }
}

/// Why maintenance writes shards to their slots: repair, rebuild or rebalancing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// Repair: the shards are in the repair index, failed a read, or were on a handoff disk.
    Repair,
    /// Rebuild: the shards belong to a slot that is being rebuilt.
    Rebuild,
    /// Rebalancing: the shards belong to a slot that is being moved to another disk.
    Move,
}

impl Reason {
    /// Returns whether an operator has paused this kind of work.
    pub(crate) fn is_paused(self, paused: PausedWork) -> bool {
        match self {
            Self::Repair | Self::Rebuild => paused.repair,
            Self::Move => paused.rebalance,
        }
    }
}

/// The total and the rate of the shards written by one kind of work: repair, rebuild or rebalancing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    done: Tally,
    /// Samples of time and cumulative bytes, oldest first. The first sample is the baseline of the window.
    samples: VecDeque<(Duration, u64)>,
}

impl Meter {
    pub(crate) fn done(&self) -> Tally {
        self.done
    }

    /// Counts shards that were repaired, rebuilt or moved at `now`.
    pub(crate) fn add(&mut self, now: Duration, placed: Tally) {
        if self.is_idle(now) {
            // Idle time must not lower the rate, so the measurement restarts.
            self.samples.clear();
            self.samples.push_back((now, self.done.bytes));
        }
        self.done.add(placed);
        let is_first = self.samples.len() == 1;
        match self.samples.back_mut() {
            // One sample per second is enough for the rate, so update the last sample if it is recent.
            Some((time, bytes)) if !is_first && now < *time + SPAN_MIN => *bytes = self.done.bytes,
            _ => self.samples.push_back((now, self.done.bytes)),
        }
        while self.samples.get(1).is_some_and(|(time, _)| *time + WINDOW < now) {
            self.samples.pop_front();
        }
    }

    /// Returns the recent rate in bytes per second, or `None` if the meter is idle or the span is too short.
    pub(crate) fn rate(&self, now: Duration) -> Option<u64> {
        let (since, before) = *self.samples.front().filter(|_| !self.is_idle(now))?;
        let span = now.saturating_sub(since);
        let rate = u128::from(self.done.bytes - before) * 1000 / span.as_millis().max(1);
        (SPAN_MIN <= span).then(|| u64::try_from(rate).unwrap_or(u64::MAX)).filter(|rate| 0 < *rate)
    }

    fn is_idle(&self, now: Duration) -> bool {
        self.samples.back().is_none_or(|(time, _)| *time + WINDOW < now)
    }
}

/// Returns the seconds that `left` takes at `rate`, or `None` if there is no basis for an estimate.
pub(crate) fn seconds_left(left: Option<Tally>, rate: Option<u64>) -> Option<u64> {
    match (left?.bytes, rate) {
        (0, _) => Some(0),
        (bytes, rate) => Some(bytes.div_ceil(rate?)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(1000 + seconds)
    }

    #[test]
    fn rates_are_measured_and_pauses_are_none() {
        let mut meter = Meter::default();
        assert_eq!(meter.rate(at(0)), None, "nothing was done");
        for second in 0..=10 {
            meter.add(at(second), Tally { shards: 1, bytes: 1000 });
        }
        assert_eq!(meter.rate(at(10)), Some(1100), "eleven in ten seconds");
        assert_eq!(meter.rate(at(20)), Some(550), "slower since");
        assert_eq!(meter.rate(at(41)), None, "it has ended, or stands still");
        meter.add(at(100), Tally { shards: 1, bytes: 5000 });
        assert_eq!(meter.rate(at(100)), None, "too early to tell");
        assert_eq!(meter.rate(at(102)), Some(2500), "the pause does not count");
        for second in 103..200 {
            meter.add(at(second), Tally { shards: 1, bytes: 100 });
        }
        assert_eq!(meter.rate(at(199)).map(|rate| rate / 10), Some(10), "what was long ago does not count");
        assert_eq!(meter.done().shards, 109);
    }

    #[test]
    fn the_end_is_only_told_when_it_is_known() {
        let left = |bytes| Some(Tally { shards: 1, bytes });
        assert_eq!(seconds_left(left(1001), Some(100)), Some(11));
        assert_eq!(seconds_left(left(0), None), Some(0));
        assert_eq!(seconds_left(left(1), None), None);
        assert_eq!(seconds_left(None, Some(100)), None);
    }
}
