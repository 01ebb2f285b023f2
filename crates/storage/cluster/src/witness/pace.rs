//! [`Pace`]: decides which mirrors are too slow for acknowledgements to wait for them. Performs no I/O.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use meta_engine::LogCopy;

/// A mirror is slow if one write takes twice as long as on the others, plus this time.
const DELAY_MAX: Duration = Duration::from_millis(200);
/// A mirror is slow if its average write takes twice as long as on the others, plus this time.
const LATENCY_MARGIN: Duration = Duration::from_millis(4);
/// The minimum time for which a slow mirror stays unlisted.
const REST: Duration = Duration::from_secs(5);
/// A mirror that has had nothing to write for this time delays nobody.
const IDLE_MIN: Duration = Duration::from_secs(1);

/// The mirrors that were unlisted because they were slow.
#[derive(Default)]
pub(super) struct Pace {
    slow_since: BTreeMap<PathBuf, Duration>,
}

impl Pace {
    /// Returns the directories of the `copies` that should be listed. At least two stay, and more than half.
    pub(super) fn choose(&mut self, copies: &[LogCopy], now: Duration) -> Vec<PathBuf> {
        let kept = (copies.len() / 2 + 1).max(2);
        let mut listed: Vec<&LogCopy> = copies.iter().filter(|copy| copy.is_listed).collect();
        listed.sort_by_key(|copy| copy.latency.max(copy.busy_for));
        let Some(fastest) = listed.get(..kept) else { return copies.iter().map(|it| it.directory.clone()).collect() };
        let latency = fastest.iter().map(|copy| copy.latency).max().unwrap_or_default();
        let busy_for = fastest.iter().map(|copy| copy.busy_for).max().unwrap_or_default();
        let is_delayed = |copy: &LogCopy| 2 * latency.max(busy_for) + DELAY_MAX < copy.busy_for;
        self.slow_since
            .retain(|directory, _| copies.iter().any(|copy| copy.directory == *directory && !copy.is_listed));
        for copy in &listed[kept..] {
            if is_delayed(copy) || (2 * latency + LATENCY_MARGIN < copy.latency && copy.idle_for < IDLE_MIN) {
                self.slow_since.insert(copy.directory.clone(), now);
            }
        }
        let keeps_up = |copy: &LogCopy| IDLE_MIN <= copy.idle_for || copy.latency <= latency + LATENCY_MARGIN / 2;
        let is_chosen = |copy: &&LogCopy| match self.slow_since.get(&copy.directory) {
            Some(since) => *since + REST <= now && keeps_up(copy) && !is_delayed(copy),
            None => true,
        };
        copies.iter().filter(is_chosen).map(|copy| copy.directory.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns listed copies with the average and the current write times in `millis`.
    fn copies(millis: &[(u64, u64)]) -> Vec<LogCopy> {
        let copy = |(number, &(latency, busy_for)): (usize, &(u64, u64))| LogCopy {
            directory: number.to_string().into(),
            is_listed: true,
            latency: Duration::from_millis(latency),
            busy_for: Duration::from_millis(busy_for),
            ..LogCopy::default()
        };
        millis.iter().enumerate().map(copy).collect()
    }

    fn chosen(pace: &mut Pace, copies: &[LogCopy], seconds: u64) -> String {
        pace.choose(copies, Duration::from_secs(seconds)).iter().map(|path| path.display().to_string()).collect()
    }

    #[test]
    fn only_a_minority_that_is_slower_than_the_others_is_unlisted() {
        let cases: [(&[(u64, u64)], &str); 7] = [
            (&[(1, 0), (1, 0), (3, 100)], "012"),
            (&[(1, 0), (9, 0), (1, 0)], "02"),
            (&[(1, 0), (1, 0), (1, 300)], "01"),
            (&[(1, 300), (1, 300), (1, 300)], "012"),
            (&[(1, 0), (9, 0), (9, 0)], "012"),
            (&[(1, 0), (90, 900)], "01"),
            (&[(1, 0), (1, 0), (1, 0), (9, 0), (9, 0)], "012"),
        ];
        for (millis, expected) in cases {
            assert_eq!(chosen(&mut Pace::default(), &copies(millis), 0), expected, "{millis:?}");
        }
    }

    #[test]
    fn a_slow_mirror_returns_when_it_is_idle_or_needed() {
        let (mut pace, mut copies) = (Pace::default(), copies(&[(1, 0), (1, 0), (9, 0)]));
        assert_eq!(chosen(&mut pace, &copies, 0), "01");
        copies[2].is_listed = false;
        assert_eq!(chosen(&mut pace, &copies, 60), "01");
        assert_eq!(chosen(&mut pace, &copies[1..], 60), "12");
        copies[2].idle_for = IDLE_MIN;
        assert_eq!(chosen(&mut pace, &copies, 60), "012");
    }
}
