//! [`Schedule`]: when the snapshots of a bucket are taken, and which of them are retained.
//!
//! A retention rule counts the periods that have a snapshot, so an idle bucket loses none. A date counts once it is
//! confirmed, or the last two snapshots have reached it. Later ones are counted separately, so a clock that jumps ahead
//! for one snapshot evicts no earlier one.

use std::collections::BTreeSet;
use std::time::Duration;

use env::UnixMillis;
use meta::{View, level, query};
use time::OffsetDateTime;

use crate::bucket::{BucketId, ConfigurationKind};
use crate::error::{Error, Result};

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// Maximum number of snapshots that a schedule may retain. The rest of a bucket's limit is left for manual snapshots.
const KEPT_MAX: u64 = 1800;
const WORD_COUNT_MAX: usize = 8;
const SPAN_MAX: u64 = 36_500 * DAY;
const SYNTAX: &str = "A schedule has up to 8 rules of the form hourly:N, daily:N, weekly:N, monthly:N, \
                      every:PERIOD:SPAN or lock:SPAN, such as 'every:5m:24h daily:30 lock:1d'. A duration is a number \
                      followed by s, m, h or d";

/// A snapshot schedule, with rules such as `hourly:24 daily:30`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schedule {
    text: String,
    /// The rules of the schedule, at least one. Each is a period and a count, and retains the first snapshot in each of
    /// that many periods.
    rules: Vec<(Period, u64)>,
    /// The duration of the lock on each snapshot.
    pub(crate) lock_millis: Option<u64>,
}

/// The period into which a rule of a snapshot schedule divides time, in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Period {
    Millis(u64),
    Week,
    Month,
}

impl Period {
    /// Returns a number that identifies the period containing `time`.
    fn number(self, time: UnixMillis) -> u64 {
        match self {
            Self::Millis(length) => time.0 / length,
            // Weeks start on Monday, and 1970 started on a Thursday.
            Self::Week => (time.0 / DAY + 3) / 7,
            Self::Month => time.0 / DAY + 1 - u64::from(calendar(time).day()),
        }
    }

    fn millis_min(self) -> u64 {
        match self {
            Self::Millis(length) => length,
            Self::Week => 7 * DAY,
            Self::Month => 28 * DAY,
        }
    }
}

impl Schedule {
    /// The kind of bucket configuration that stores the schedule.
    pub const KIND: ConfigurationKind = ConfigurationKind::new(29).expect("not zero");

    /// The stored value that disables scheduled snapshots for a bucket, overriding the default.
    pub const OFF: &str = "off";

    /// Parses a snapshot schedule from space-separated rules.
    ///
    /// # Errors
    ///
    /// `InvalidRequest`, with the reason.
    pub fn parse(text: &str) -> Result<Self> {
        let schedule = Self::read(text).ok_or(Error::InvalidRequest(SYNTAX))?;
        let locked = |period: Period| schedule.lock_millis.unwrap_or(0).div_ceil(period.millis_min());
        let kept: u64 = schedule.rules.iter().map(|(period, count)| locked(*period).max(*count)).sum();
        if KEPT_MAX < kept {
            return Err(Error::InvalidRequest(
                "A schedule can keep at most 1800 snapshots, including locked snapshots",
            ));
        }
        Ok(schedule)
    }

    fn read(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let (mut rules, mut lock_millis) = (Vec::new(), None);
        for word in &words {
            match word.split(':').collect::<Vec<_>>()[..] {
                ["hourly", count] => rules.push((Period::Millis(HOUR), number(count)?)),
                ["daily", count] => rules.push((Period::Millis(DAY), number(count)?)),
                ["weekly", count] => rules.push((Period::Week, number(count)?)),
                ["monthly", count] => rules.push((Period::Month, number(count)?)),
                ["every", period, kept] => {
                    let period = span(period)?;
                    rules.push((Period::Millis(period), span(kept).filter(|kept| period <= *kept)?.div_ceil(period)));
                }
                ["lock", locked] if lock_millis.is_none() => lock_millis = Some(span(locked)?),
                _ => return None,
            }
        }
        (!rules.is_empty() && words.len() <= WORD_COUNT_MAX).then(|| Self { text: words.join(" "), rules, lock_millis })
    }

    /// Returns the bucket's own schedule, or else `default`. The default does not apply to forks, which should leave no
    /// snapshots behind.
    pub(crate) fn of(view: &dyn View, bucket: BucketId, default: Option<&Self>) -> meta::Result<Option<Self>> {
        let Some(record) = query::bucket_by_id(view, bucket)? else { return Ok(None) };
        let Some(stored) = query::bucket_configuration(view, bucket, Self::KIND)? else {
            return Ok(default
                .filter(|_| level::LASTING_SNAPSHOTS <= view.level() && record.origin.is_none())
                .cloned());
        };
        if stored == Self::OFF {
            return Ok(None);
        }
        let schedule = std::str::from_utf8(&stored).ok().and_then(Self::read);
        schedule.map(Some).ok_or(meta::Error::Inconsistent("the snapshot schedule of a bucket cannot be decoded"))
    }

    /// Returns the schedule as text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns whether the schedule locks its snapshots.
    pub fn locks(&self) -> bool {
        self.lock_millis.is_some()
    }

    /// Returns whether a new period of the schedule has started since the last snapshot.
    pub(crate) fn is_due(&self, last: UnixMillis, now: UnixMillis) -> bool {
        self.rules.iter().any(|(period, _)| period.number(last) != period.number(now))
    }

    /// Returns a lower bound of the time from `now` until the next period of the schedule starts.
    pub(crate) fn delay(&self, now: UnixMillis) -> Duration {
        let steps =
            self.rules.iter().map(|(period, _)| if let Period::Millis(length) = period { *length } else { DAY });
        Duration::from_millis(steps.map(|step| step - now.0 % step).min().unwrap_or(DAY))
    }

    /// Returns, for each snapshot, whether it is retained. `taken` has their timestamps in order of creation. The last
    /// snapshot is always retained.
    pub fn keeps(&self, taken: &[UnixMillis], confirmed: UnixMillis) -> Vec<bool> {
        let [.., previous, last] = taken else { return vec![true; taken.len()] };
        let reached = confirmed.0.max(last.0.min(previous.0.saturating_add(MINUTE)));
        let mut kept: Vec<bool> = (1..=taken.len()).map(|count| count == taken.len()).collect();
        let series: (Vec<usize>, Vec<usize>) = (0..taken.len()).partition(|position| taken[*position].0 <= reached);
        for (period, count) in &self.rules {
            for positions in [&series.0, &series.1] {
                let number = |position: &usize| period.number(taken[*position]);
                let runs = Vec::from_iter(positions.chunk_by(|left, right| number(left) == number(right)));
                let mut counted = BTreeSet::new();
                for (index, run) in runs.iter().enumerate().rev() {
                    kept[run[0]] = true;
                    // A clock that goes back starts no new period.
                    if index == 0 || number(&runs[index - 1][0]) < number(&run[0]) {
                        counted.insert(number(&run[0]));
                    }
                    if counted.len() as u64 == *count {
                        break;
                    }
                }
            }
        }
        kept
    }
}

/// Returns the name of a snapshot that is named after its timestamp, such as `20261218t140000z`.
pub fn time_name(time: UnixMillis) -> String {
    let time = calendar(time);
    let ((year, month, day), (hour, minute, second)) = (time.to_calendar_date(), time.to_hms());
    format!("{year:04}{:02}{day:02}t{hour:02}{minute:02}{second:02}z", u8::from(month))
}

/// Returns whether `name` has the form of a timestamp name. Such names are reserved, because a user could otherwise
/// take the future names of a schedule.
pub fn is_time_name(name: &str) -> bool {
    name.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).eq(*b"00000000t000000z")
}

fn calendar(time: UnixMillis) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(time.0) * 1_000_000).unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

fn number(text: &str) -> Option<u64> {
    text.parse::<u32>().ok().filter(|number| 0 < *number).map(u64::from)
}

/// Parses a duration such as `15m` into milliseconds.
fn span(text: &str) -> Option<u64> {
    let units = [('s', 1000), ('m', MINUTE), ('h', HOUR), ('d', DAY)];
    let millis = units.into_iter().find_map(|(unit, millis)| Some(number(text.strip_suffix(unit)?)? * millis));
    millis.filter(|millis| *millis <= SPAN_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 1 January 2026.
    const NEW_YEAR: u64 = 20_454 * DAY;

    /// Returns the snapshots that remain after a bucket has changed at `times`. No time after `end` is confirmed.
    fn follow(schedule: &str, times: impl IntoIterator<Item = u64>, end: u64) -> Vec<String> {
        let (schedule, mut taken) = (Schedule::parse(schedule).unwrap(), Vec::new());
        for now in times.into_iter().map(|time| UnixMillis(NEW_YEAR + time)) {
            if taken.last().is_none_or(|last| schedule.is_due(*last, now)) {
                taken.push(now);
            }
            let mut kept = schedule.keeps(&taken, UnixMillis(NEW_YEAR + end)).into_iter();
            taken.retain(|_| kept.next().unwrap());
        }
        taken.into_iter().map(time_name).collect()
    }

    #[test]
    fn a_year_leaves_the_first_snapshot_of_each_of_the_newest_periods() {
        let left = follow("hourly:2 daily:2 weekly:2 monthly:2", (0..2 * 8760).map(|half| half * HOUR / 2), 365 * DAY);
        let expected = ["1101t00", "1201t00", "1221t00", "1228t00", "1230t00", "1231t00", "1231t22", "1231t23"];
        assert_eq!(left, expected.map(|time| format!("2026{time}0000z")));
        assert!(left.iter().all(|name| is_time_name(name)));
    }

    #[test]
    fn a_clock_that_jumps_ahead_and_back_evicts_nothing_and_stops_nothing() {
        let left = follow("hourly:3", [0, HOUR, 2 * HOUR, 365 * DAY, 2 * HOUR + MINUTE, 3 * HOUR], DAY);
        assert_eq!(left, ["260101t01", "260101t02", "270101t00", "260101t03"].map(|it| format!("20{it}0000z")));
    }

    #[test]
    fn a_confirmed_time_that_lags_retains_only_one_more_snapshot() {
        let left = follow("hourly:2", (0..100).map(|hours| hours * HOUR), 50 * HOUR);
        assert_eq!(left, ["20260105t010000z", "20260105t020000z", "20260105t030000z"]);
    }

    #[test]
    fn a_restore_point_with_a_wrong_date_evicts_no_other() {
        let keeps = |days: &[u64]| {
            let taken = Vec::from_iter(days.iter().map(|day| UnixMillis(day * DAY)));
            Schedule::parse("daily:3").unwrap().keeps(&taken, UnixMillis(0))
        };
        for days in [&[7, 8, 9, 400][..], &[7, 8, 9, 0], &[7, 8, 9, 400, 9], &[7, 8, 9, 0, 9]] {
            assert_eq!(keeps(days)[..3], [true; 3], "{days:?}");
        }
        assert_eq!(keeps(&[6, 7, 8, 9, 10]), [false, true, true, true, true]);
    }

    #[test]
    fn what_is_no_schedule_or_keeps_too_much_is_refused() {
        let malformed = ["", "lock:1d", "hourly", "hourly:0", "yearly:1", "every:0s:1h", "every:1h:1m", "every:1:ä"];
        for text in malformed.into_iter().chain(["hourly:1801", "every:1m:1h lock:2d", "daily:1 lock:1d lock:2d"]) {
            assert!(Schedule::parse(text).is_err(), "{text}");
        }
        assert_eq!(
            Schedule::parse(" every:1m:24h  hourly:72 lock:1d").unwrap().text(),
            "every:1m:24h hourly:72 lock:1d"
        );
    }
}
