//! Formats the output of `stonecrop admin info` as text.

use std::fmt::Write;

use admin_wire::cluster::{Capacity, Disk, DiskState, Node, NodeState, Overview, VerdictState};
use admin_wire::work::Progress;
use env::Env;

use super::{class_text, lost, start_command};
use crate::terminal::quantity::{bytes, pace, span, tally, time_left};
use crate::terminal::{Column, Table, Tone, plain};

/// Clock offsets of up to this many seconds are not reported.
const CLOCK_ERROR_SECONDS: u64 = 60;
/// The number of events that are shown for each disk, and their maximum age. `--json` has all events.
const EVENTS_MAX: usize = 3;
const EVENT_AGE_SECONDS_MAX: u64 = 30 * 86_400;

/// Formats the cluster overview.
pub(super) fn of(seen: &Overview) -> Result<String, std::fmt::Error> {
    let mut out = String::new();
    match &seen.verdict {
        Some(verdict) => writeln!(out, "{}", judged(&verdict.sentence, &verdict.state))?,
        // Release 0.1 sends only a phrase, such as `any node or disk` or `nothing: REASON`.
        None => match seen.survives.strip_prefix("nothing: ") {
            Some(reason) => writeln!(out, "no fault tolerance: {reason}")?,
            None => writeln!(out, "tolerates the loss of {}", seen.survives)?,
        },
    }
    if let Some(unreadable) = &seen.unreadable {
        out.push_str(&lost::summary(unreadable)?);
    }
    // Skip the first warning, which the health status sentence already includes.
    for warning in seen.verdict.iter().flat_map(|verdict| verdict.warnings.iter().skip(1)) {
        writeln!(out, "{}: {warning}", Tone::Fair.paint("warning"))?;
    }
    let leader = seen.leader.map_or("no leader".to_owned(), |node| format!("leader: node {node}"));
    let choice = if seen.profile_follows { " (follows the hardware)" } else { "" };
    writeln!(out, "cluster {}, erasure code {}{choice}; {leader}", seen.cluster, seen.profile)?;
    if let Some(Capacity { used, available, incomplete_uploads }) = seen.capacity {
        writeln!(out, "objects have {} of data; {} of capacity is available", bytes(used), bytes(available))?;
        out.extend(super::buckets::uploads(incomplete_uploads));
    }
    out.extend(metadata(&seen.nodes));
    let seek_bound = seen.nodes.iter().filter(|node| node.metadata.is_some_and(|metadata| metadata.seek_bound));
    out.extend(hard_disk_hint(&Vec::from_iter(seek_bound.map(|node| node.id))));
    out.extend(seen.small_objects.map(super::bundles::summary));
    classes(&mut out, seen)?;
    writeln!(out, "data placement: {}", placement(seen))?;
    if seen.leader.is_some() || seen.heal.paused {
        work(&mut out, seen, "repair", &seen.heal)?;
    }
    work(&mut out, seen, "rebalancing", &seen.rebalance)?;
    out.extend(seen.rewrite.iter().filter(|rewrite| rewrite.has_work()).map(class_text::progress));
    out.extend(seen.suggestion.iter().map(class_text::suggestion));
    out.extend(seen.start_command.iter().map(start_command::advice));
    if let Some(seconds) = seen.unproven_seconds.filter(|seconds| CLOCK_ERROR_SECONDS < *seconds) {
        writeln!(
            out,
            "time: the last {} are not confirmed; retention and expiry that became due in this period are delayed (if \
             the date is right, `stonecrop admin clock confirm` ends the delay)",
            span(seconds)
        )?;
    }
    for Disk { id, node, path, .. } in seen.disks_that_delay_a_start() {
        writeln!(
            out,
            "while {path} is missing, node {node} starts only while all other voters respond (if the disk is dead, \
             mount an empty one there, or run `stonecrop admin disk drain {id}`, and `disk delete` after the rebuild)"
        )?;
    }
    let is_down = |id| seen.nodes.iter().any(|node| node.id == id && node.state == NodeState::Down);
    for node in seen.silent_nodes.iter().filter(|node| !is_down(**node)) {
        writeln!(out, "node {node} did not report its repair and rebalancing progress")?;
    }
    for node in &seen.nodes {
        writeln!(out, "\n{}", title(seen, node))?;
        out.push_str(&disks(seen, node.id));
    }
    Ok(out)
}

/// Formats the line about the node that has the least space for metadata. Returns `None` if no node reports its space.
fn metadata(nodes: &[Node]) -> Option<String> {
    let spaces = nodes.iter().filter_map(|node| Some((node.metadata?.free_bytes?, node.id, node.metadata?.bytes)));
    let (free, node, size) = spaces.min()?;
    let place = if nodes.len() == 1 { String::new() } else { format!(" on node {node}, which has the least") };
    let size = match size {
        0 => "is all in its log".to_owned(),
        size => format!("has {} on each mirror, plus its log", bytes(size)),
    };
    Some(format!("metadata {size}; {} of space is left for it{place}\n", bytes(free)))
}

/// Formats the line about the `nodes` whose metadata is on hard disks and too large for their memory, if there are any.
fn hard_disk_hint(nodes: &[u64]) -> Option<String> {
    let place = match nodes {
        [] => return None,
        [node] => format!("node {node}"),
        _ => format!("nodes {}", Vec::from_iter(nodes.iter().map(u64::to_string)).join(", ")),
    };
    Some(format!(
        "metadata on the hard disks of {place} has outgrown memory: PUTs to scattered keys may be limited to a few \
         hundred per second (add memory, or one SSD for each metadata mirror)\n"
    ))
}

/// Writes one line for each storage class, unless the cluster's erasure code already describes the only one.
fn classes(out: &mut String, seen: &Overview) -> Result<(), std::fmt::Error> {
    let classes = seen.classes.as_deref().unwrap_or_default();
    if matches!(classes, [only] if only.pool.medium.to_string() == seen.profile) {
        return Ok(());
    }
    classes.iter().try_for_each(|class| writeln!(out, "storage class {}: {}", class.name, class.pool.medium))
}

/// Lists the pending changes of data placement. `stonecrop admin table list` has the details.
fn placement(seen: &Overview) -> String {
    let rebuild =
        if seen.is_repair_blocked_by_loss() || seen.heal.paused { "rebuild incomplete" } else { "rebuilding" };
    let moves = if seen.rebalance.paused { "rebalancing incomplete" } else { "moving data" };
    let states = [(seen.slots_moving, moves), (seen.slots_rebuilding, rebuild), (seen.slots_vacant, "too few disks")];
    let mut pending: Vec<&str> = states.into_iter().filter(|(slots, _)| 0 < *slots).map(|(_, state)| state).collect();
    pending.extend(seen.heal_obstacle.as_deref().filter(|_| seen.slots_vacant == 0));
    if pending.is_empty() { "stable".to_owned() } else { pending.join(", ") }
}

/// Colours the leading status word of `sentence` by health state.
fn judged(sentence: &str, state: &VerdictState) -> String {
    let tone = match state {
        VerdictState::Healthy => Tone::Good,
        VerdictState::Degraded => Tone::Fair,
        VerdictState::AtRisk | VerdictState::Unwritable | VerdictState::Unavailable | VerdictState::Lost => Tone::Bad,
        VerdictState::Other(_) => Tone::Plain,
    };
    match sentence.split_once(':') {
        Some((word, rest)) => format!("{}:{rest}", tone.paint(word)),
        None => sentence.to_owned(),
    }
}

/// Returns the state of a node. One that has not responded is not shown as up, even before it is declared down.
pub(super) fn state(node: &NodeState, is_silent: bool) -> &str {
    if *node == NodeState::Up && is_silent { "not responding" } else { node.as_str() }
}

pub(super) fn title(seen: &Overview, node: &Node) -> String {
    let is_silent = seen.silent_nodes.contains(&node.id);
    let tone = match node.state {
        NodeState::Up if is_silent => Tone::Fair,
        NodeState::Up => Tone::Good,
        NodeState::Down => Tone::Bad,
        NodeState::Leaving => Tone::Fair,
        NodeState::Other(_) => Tone::Plain,
    };
    let vote = if node.votes { "voter" } else { "non-voter" };
    let role = node.role.as_ref().filter(|role| **role != admin_wire::cluster::NodeRole::All);
    let copy = if node.has_copy { ", with a copy of the metadata" } else { "" };
    let role = role.map(|role| format!(", role {role}{copy}")).unwrap_or_default();
    let rack = match node.rack.as_str() {
        "" => String::new(),
        rack => format!(", rack {rack}"),
    };
    // A standalone node has no node address.
    let address = if node.address.is_empty() { String::new() } else { format!(" {}", node.address) };
    let (state, clock) = (tone.paint(state(&node.state, is_silent)), clock(node.clock_offset_seconds));
    let faults = node
        .metadata
        .iter()
        .flat_map(|metadata| [(metadata.stalled, "STALLED"), (metadata.free_bytes == Some(0), "METADATA FULL")]);
    let faults: String =
        faults.filter(|(applies, _)| *applies).map(|(_, word)| format!(", {}", Tone::Bad.paint(word))).collect();
    format!("node {}{address} {state}, {vote}{role}{rack}{clock}{faults}", node.id)
}

pub(super) fn disks(seen: &Overview, node: u64) -> String {
    let columns = [
        Column::Left("DISK"),
        Column::Left("STATE"),
        Column::Right("LIVE"),
        Column::Right("RECLAIMABLE"),
        Column::Right("FREE"),
        Column::Left("ERRORS"),
        Column::Right("WEIGHT"),
        Column::Left("KIND"),
        Column::Left("METADATA"),
        Column::Left(""),
        Column::Left("DIRECTORY"),
    ];
    let mut table = Table::new(columns).indented("  ");
    let mut disks: Vec<_> = seen.disks.iter().filter(|disk| disk.node == node).collect();
    disks.sort_by_key(|disk| &disk.path);
    for disk in &disks {
        let tone = match disk.state {
            DiskState::In => Tone::Good,
            DiskState::Suspect | DiskState::Offline | DiskState::Draining | DiskState::Empty => Tone::Fair,
            DiskState::Absent | DiskState::Out => Tone::Bad,
            DiskState::Removed | DiskState::Other(_) => Tone::Plain,
        };
        let full = if disk.full { "FULL" } else { "" };
        let [live, reclaimable, free, errors] = disk_figures(disk);
        table.row([
            (format!("{:.8}", disk.id), Tone::Plain),
            (disk.state.to_string(), tone),
            live,
            reclaimable,
            free,
            errors,
            (format!("{} GiB", disk.weight), Tone::Plain),
            (disk.kind.clone().unwrap_or_default(), Tone::Plain),
            (if disk.mirror == Some(true) { "mirror" } else { "" }.to_owned(), Tone::Plain),
            (full.to_owned(), Tone::Bad),
            (disk.path.clone(), Tone::Plain),
        ]);
    }
    let notes = String::from_iter(disks.iter().filter_map(|disk| spared(disk)));
    table.text() + &notes + &events(&disks, Env::real().clock.now().0)
}

/// Describes the shards of `disk` that are in quarantine, if there are any.
fn spared(disk: &Disk) -> Option<String> {
    let size = bytes(disk.usage.filter(|usage| 0 < usage.spared)?.spared);
    Some(format!("{:.8} keeps {size} of unreferenced shards until their quarantine ends or it fills up\n", disk.id))
}

/// Returns the table cells with a disk's live, reclaimable and free space, and its errors.
fn disk_figures(disk: &Disk) -> [(String, Tone); 4] {
    let cell = |text: Option<String>, tone| (text.unwrap_or_else(|| "-".to_owned()), tone);
    let has_errors = disk.errors.is_some_and(|errors| 0 < errors.total());
    [
        // A node of an older release reports only the size of its shards.
        cell(disk.usage.map(|usage| usage.live).or(disk.space.map(|space| space.used)).map(bytes), Tone::Plain),
        cell(disk.usage.map(|usage| bytes(usage.reclaimable)).or(disk.space.map(|_| "unknown".into())), Tone::Plain),
        cell(disk.space.map(|space| bytes(space.free)), Tone::Plain),
        cell(disk.errors.map(|errors| errors.to_string()), if has_errors { Tone::Fair } else { Tone::Plain }),
    ]
}

/// Formats the recent events of `disks`, newest first.
fn events(disks: &[&Disk], now: u64) -> String {
    let mut recent = Vec::new();
    for disk in disks {
        let aged = disk.events.iter().map(|event| (now.saturating_sub(event.time) / 1000, &disk.id, &event.message));
        recent.extend(aged.filter(|(age, ..)| *age <= EVENT_AGE_SECONDS_MAX).take(EVENTS_MAX));
    }
    recent.sort_by_key(|(age, ..)| *age);
    let lines: String = recent
        .into_iter()
        .map(|(age, id, message)| format!("    disk {id:.8}, {} ago: {}\n", span(age), plain(message)))
        .collect();
    if lines.is_empty() { lines } else { format!("  recent events:\n{lines}") }
}

/// Formats a clock offset, or returns an empty string if it is within the tolerance.
fn clock(offset: Option<i64>) -> String {
    match offset {
        Some(offset) if CLOCK_ERROR_SECONDS < offset.unsigned_abs() => {
            let direction = if 0 < offset { "ahead" } else { "behind" };
            let wrong = format!("CLOCK {} {direction}", span(offset.unsigned_abs()));
            format!(", {}", Tone::Bad.paint(&wrong))
        }
        _ => String::new(),
    }
}

/// Writes one line about remaining background work. Writes nothing if the work is complete and not paused.
fn work(out: &mut String, seen: &Overview, what: &str, progress: &Progress) -> Result<(), std::fmt::Error> {
    let left = match progress.left {
        Some(left) if left.shards == 0 && !progress.paused => return Ok(()),
        Some(left) => format!("{} left", tally(left)),
        None => seen.why_uncounted().to_owned(),
    };
    match progress.paused {
        true => writeln!(out, "{what} is {}; {left}", Tone::Bad.paint("PAUSED by an operator")),
        false if progress.left.is_none() => writeln!(out, "{what}: {left}"),
        false => {
            writeln!(out, "{what}: {left}, {}, time left: {}", pace(progress.rate), time_left(progress.seconds_left))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_about_hard_disks_names_the_nodes() {
        assert_eq!(hard_disk_hint(&[]), None);
        assert!(hard_disk_hint(&[2]).unwrap().contains("of node 2 has outgrown memory"));
        assert!(hard_disk_hint(&[1, 3]).unwrap().contains("of nodes 1, 3 has outgrown memory"));
    }

    #[test]
    fn a_node_that_has_not_responded_is_not_shown_as_up() {
        assert_eq!(
            [false, true].map(|is_silent| state(&NodeState::Up, is_silent).to_owned()),
            ["up", "not responding"]
        );
        assert_eq!(state(&NodeState::Down, true), "down");
    }

    #[test]
    fn only_a_clock_that_is_off_is_mentioned() {
        let cases = [
            (None, ""),
            (Some(60), ""),
            (Some(40 * 86400), ", CLOCK 40 d 0 h ahead"),
            (Some(-7200), ", CLOCK 2 h 0 min behind"),
        ];
        for (offset, expected) in cases {
            assert_eq!(anstream::adapter::strip_str(&clock(offset)).to_string(), expected);
        }
    }
}
