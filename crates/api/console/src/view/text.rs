//! Formats names, timestamps and durations for display.

use env::UnixMillis;
use maud::{Markup, html};
use s3_client::{count, printable};
use s3_wire::timestamp;

/// What a user has named something. Invisible characters are spelled out, and its direction affects nothing around it.
pub(crate) fn name(text: &str) -> Markup {
    html! { bdi { (printable(text)) } }
}

/// As [`name`], but at most about `size_max` bytes of it.
pub(crate) fn short(text: &str, size_max: usize) -> Markup {
    html! { bdi { (cut(text, size_max)) } }
}

/// As [`short`], for where no element can stand. The middle is left out: names often differ only at their end.
pub(crate) fn cut(text: &str, size_max: usize) -> String {
    let text = printable(text);
    if text.len() <= size_max {
        return text.into_owned();
    }
    let (head, tail) = (text.floor_char_boundary(size_max / 2), text.ceil_char_boundary(text.len() - size_max / 2));
    format!("{}…{}", &text[..head], &text[tail..])
}

/// A text whose line breaks and tabs stay, while other invisible characters are spelled out.
pub(crate) fn lines(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    text.lines().map(line).collect::<Vec<_>>().join("\n")
}

/// A time in milliseconds since 1970. It is written in UTC; the script shows it in the browser's zone.
pub(crate) fn moment(millis: u64) -> Markup {
    let text = timestamp::iso_8601_seconds(UnixMillis(millis));
    html! { time datetime=(text) { (format!("{:.16}", text.replace('T', " "))) " UTC" } }
}

/// A time as S3 and IAM write it; a dash for none.
pub(crate) fn date(text: &str) -> Markup {
    let parsed = timestamp::parse_any(text).or_else(|| timestamp::parse_http_date(text));
    parsed.map_or_else(|| html! { "–" }, |parsed| moment(parsed.0))
}

/// Roughly, in one unit.
pub(crate) fn span(seconds: u64) -> String {
    let units = [(365 * 86_400, "year"), (86_400, "day"), (3600, "hour"), (60, "minute")];
    let (length, unit) = units.into_iter().find(|(length, _)| 2 * length <= seconds).unwrap_or((1, "second"));
    count(seconds / length, unit)
}

pub(crate) fn milliseconds(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.1} ms"),
        ..1000.0 => format!("{value:.0} ms"),
        _ => format!("{:.1} s", value / 1000.0),
    }
}
