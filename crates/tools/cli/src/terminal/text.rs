//! Formats timestamps for display.

use env::UnixMillis;
use s3_wire::timestamp;

/// Formats a timestamp for a sentence, as in `2026-12-18 14:55:00 UTC`.
pub fn format_time(time: UnixMillis) -> String {
    time_column(time).replace('Z', " UTC")
}

/// Formats a timestamp for a listing, as in `2026-12-18 14:55:00Z`. The zone adds no field, because scripts split the
/// lines at spaces.
pub(crate) fn time_column(time: UnixMillis) -> String {
    let text = timestamp::iso_8601(time);
    format!("{} {}Z", &text[..10], &text[11..19])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timestamp_has_whole_seconds() {
        assert_eq!(format_time(UnixMillis(1_369_353_600_000)), "2013-05-24 00:00:00 UTC");
    }
}
