//! Formats the phrases of the health status.

use std::time::Duration;

use placement::{FaultTolerance, Losses};

/// Maximum number of nodes or disks that are listed individually. Above it, only their number is shown.
pub(super) const NAMED_MAX: usize = 3;

/// The end of the phrase about slots that wait for their shards.
pub(super) const BEING_REBUILT: &str = "slots are being rebuilt";

/// Formats a count: `1 disk`, `2 disks`.
pub(super) fn count(number: usize, what: &str) -> String {
    if number == 1 { format!("1 {what}") } else { format!("{number} {what}s") }
}

/// Formats the first warning and the number of the others.
pub(super) fn first_of(warnings: &[String]) -> String {
    match warnings {
        [] => String::new(),
        [only] => only.clone(),
        [first, others @ ..] => format!("{first}, and {}", count(others.len(), "more warning")),
    }
}

/// Formats a duration: `since 12 s`.
pub(super) fn since(span: Duration) -> String {
    let seconds = span.as_secs();
    match seconds {
        0..120 => format!("since {seconds} s"),
        120..7200 => format!("since {} min", seconds / 60),
        7200..172_800 => format!("since {} h", seconds / 3600),
        _ => format!("since {} d", seconds / 86_400),
    }
}

/// Describes the further failures that are tolerated. Nodes and racks are mentioned only if there are several.
pub(super) fn outlook(tolerance: FaultTolerance, is_degraded: bool, node_count: usize, rack_count: usize) -> String {
    let Some(reads) = tolerance.reads else { return String::new() };
    if reads.disks == 0 {
        return if is_degraded { "no further disk may fail".to_owned() } else { "no disk may fail".to_owned() };
    }
    let kinds = kinds(reads, node_count, rack_count);
    let borne = kinds.iter().filter(|(_, number)| 0 < *number).map(|(what, number)| match (is_degraded, *number) {
        (true, 1) => format!("one more {what}"),
        (true, number) => format!("{number} more {what}s"),
        (false, 1) => format!("any {what}"),
        (false, number) => format!("any {number} {what}s"),
    });
    let borne: Vec<String> = borne.collect();
    let fatal = kinds.iter().filter(|(_, number)| *number == 0).map(|(what, _)| format!(", no {what}"));
    let fatal: String = fatal.collect();
    format!("{} may fail{fatal}{}", borne.join(" or "), end_of_writes(tolerance, node_count, rack_count))
}

/// Describes the failure that stops writes, if writes stop before reads do.
fn end_of_writes(tolerance: FaultTolerance, node_count: usize, rack_count: usize) -> String {
    let (Some(reads), Some(writes)) = (tolerance.reads, tolerance.writes) else { return String::new() };
    let pairs = kinds(reads, node_count, rack_count).into_iter().zip(kinds(writes, node_count, rack_count));
    let last = pairs.filter(|((_, reads), (_, writes))| writes < reads);
    let last: Vec<String> = last.map(|(_, (what, writes))| format!("the {} {what}", ordinal(writes + 1))).collect();
    if last.is_empty() { String::new() } else { format!("; writes stop with {}", last.join(" or ")) }
}

fn kinds(losses: Losses, node_count: usize, rack_count: usize) -> Vec<(&'static str, usize)> {
    let kinds = [("disk", losses.disks, 2), ("node", losses.nodes, node_count), ("rack", losses.racks, rack_count)];
    kinds.into_iter().filter(|(_, _, existing)| 1 < *existing).map(|(what, number, _)| (what, number)).collect()
}

fn ordinal(number: usize) -> String {
    match number {
        1 => "first".to_owned(),
        2 => "second".to_owned(),
        3 => "third".to_owned(),
        number => format!("{number}th"),
    }
}
