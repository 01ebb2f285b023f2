//! Formats names, timestamps and durations for display.

use env::UnixMillis;
use maud::{Html, html};
use s3_client::{count, printable};
use s3_wire::timestamp;

/// Renders a user-supplied name. Invisible characters are escaped, and its text direction is isolated.
pub(crate) fn name(text: &str) -> Html {
    html! { bdi { (printable(text)) } }
}

/// Renders a user-supplied name like [`name`], truncated to about `size_max` bytes.
pub(crate) fn short(text: &str, size_max: usize) -> Html {
    html! { bdi { (cut(text, size_max)) } }
}

/// Truncates like [`short`], but returns plain text. The middle is omitted, because names often differ only at the end.
pub(crate) fn cut(text: &str, size_max: usize) -> String {
    let text = printable(text);
    if text.len() <= size_max {
        return text.into_owned();
    }
    let (head, tail) = (text.floor_char_boundary(size_max / 2), text.ceil_char_boundary(text.len() - size_max / 2));
    format!("{}…{}", &text[..head], &text[tail..])
}

/// Escapes invisible characters, except line breaks and tabs.
pub(crate) fn lines(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// Renders a timestamp, given in milliseconds since 1970, in UTC. The script converts it to the browser's time zone.
pub(crate) fn time_tag(millis: u64) -> Html {
    let text = timestamp::iso_8601_seconds(UnixMillis(millis));
    html! { time datetime=(text) { (format!("{:.16}", text.replace('T', " "))) " UTC" } }
}

/// Renders a timestamp from an S3 or IAM response, or a dash if it cannot be parsed.
pub(crate) fn date(text: &str) -> Html {
    let parsed = timestamp::parse_any(text).or_else(|| timestamp::parse_http_date(text));
    parsed.map_or_else(|| html! { "–" }, |parsed| time_tag(parsed.0))
}

/// Formats an approximate duration in a single unit.
pub(crate) fn span(seconds: u64) -> String {
    let units = [(365 * 86_400, "year"), (86_400, "day"), (3600, "hour"), (60, "minute")];
    let (length, unit) = units.into_iter().find(|(length, _)| 2 * length <= seconds).unwrap_or((1, "second"));
    count(seconds / length, unit)
}

/// Formats a form field that holds a number of days, such as `1 day`. The field is not validated here.
pub(crate) fn period_in_days(field: &str) -> String {
    field.parse::<u64>().map_or_else(|_| format!("{field} days"), |days| count(days, "day"))
}

pub(crate) fn milliseconds(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.1} ms"),
        ..1000.0 => format!("{value:.0} ms"),
        _ => format!("{:.1} s", value / 1000.0),
    }
}
