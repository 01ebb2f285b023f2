//! Formats sizes, rates, dates and durations for display.

use admin_wire::work::Tally;
use time::OffsetDateTime;

pub(crate) use env::size_text as bytes;

/// Formats a timestamp in milliseconds since 1970 as a UTC date, such as `2026-12-23`. Empty if it is out of range.
pub(crate) fn day(millis: u64) -> String {
    let seconds = i64::try_from(millis / 1000).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(seconds).map_or_else(|_| String::new(), |time| time.date().to_string())
}

/// Formats a duration in its two largest units, such as `3 h 20 min`.
pub fn span(seconds: u64) -> String {
    let (days, hours, minutes) = (seconds / 86400, seconds / 3600 % 24, seconds / 60 % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds} s"),
        (0, 0, minutes) => format!("{minutes} min {} s", seconds % 60),
        (0, hours, minutes) => format!("{hours} h {minutes} min"),
        (days, hours, _) => format!("{days} d {hours} h"),
    }
}

/// Formats a size and a shard count, such as `3.0 MiB (12 shards)`.
pub(crate) fn tally(tally: Tally) -> String {
    format!("{} ({})", bytes(tally.bytes), s3_client::count(tally.shards, "shard"))
}

/// Formats a rate, such as `at 9.0 MiB/s`.
pub(crate) fn pace(rate: Option<u64>) -> String {
    // The server reports no rate both for work that has stalled and for work that has just begun.
    rate.map_or("rate unknown".to_owned(), |rate| format!("at {}/s", bytes(rate)))
}

/// Formats the estimated remaining time, such as `about 3 min 2 s`.
pub(crate) fn time_left(seconds: Option<u64>) -> String {
    seconds.map_or("unknown".to_owned(), |seconds| format!("about {}", span(seconds)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_are_short() {
        let spans = [(0, "0 s"), (59, "59 s"), (61, "1 min 1 s"), (7260, "2 h 1 min"), (90_000, "1 d 1 h")];
        for (seconds, expected) in spans {
            assert_eq!(span(seconds), expected);
        }
        assert_eq!([day(1_798_000_000_000), day(u64::MAX)], ["2026-12-23", ""]);
    }
}
