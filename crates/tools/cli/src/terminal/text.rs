//! Formats timestamps for display.

use env::UnixMillis;
use s3_wire::timestamp;

/// Formats a timestamp as date and time in UTC, to the second.
pub(crate) fn format_time(time: UnixMillis) -> String {
    let text = timestamp::iso_8601(time);
    format!("{} {}", &text[..10], &text[11..19])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timestamp_has_whole_seconds() {
        assert_eq!(format_time(UnixMillis(1_369_353_600_000)), "2013-05-24 00:00:00");
    }
}
