//! Formats sizes, times and tables as `mc` does.

use env::UnixMillis;

use crate::terminal::text::format_time;

/// Formats a size with binary units, such as `6 B`, `1.5 KiB` or `65 MiB`.
pub(super) fn size(bytes: u64) -> String {
    let power = bytes.max(1).ilog2() / 10;
    let unit = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"][power as usize];
    let value = (bytes as f64 / (1_u64 << (10 * power)) as f64 * 10.0).round() / 10.0;
    if 0 < power && value < 10.0 { format!("{value:.1} {unit}") } else { format!("{value:.0} {unit}") }
}

/// Formats a size as one word, such as `1.5KiB`.
pub(super) fn size_word(bytes: u64) -> String {
    size(bytes).replace(' ', "")
}

pub(super) fn date(time: UnixMillis) -> String {
    format_time(time)
}

/// Draws a table that has a heading and one value in each column.
pub(super) fn boxed(columns: &[(&str, String)]) -> String {
    let line = |[left, joint, right]: [&str; 3], cell: fn(&str, &str, usize) -> String| {
        let cells = columns.iter().map(|(title, value)| cell(title, value, title.len().max(value.chars().count())));
        format!("{left}{}{right}", cells.collect::<Vec<_>>().join(joint))
    };
    let lines = [
        line(["┌", "┬", "┐"], |_, _, width| "─".repeat(width + 2)),
        line(["│"; 3], |title, _, width| format!(" {title:width$} ")),
        line(["│"; 3], |_, value, width| format!(" {value:width$} ")),
        line(["└", "┴", "┘"], |_, _, width| "─".repeat(width + 2)),
    ];
    lines.join("\n")
}

/// Returns the bytes per second.
#[expect(clippy::cast_possible_truncation, reason = "the value is only displayed")]
pub(super) fn speed(bytes: u64, span: std::time::Duration) -> u64 {
    (bytes as f64 / span.as_secs_f64().max(1e-6)) as u64
}
