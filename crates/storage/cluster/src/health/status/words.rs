//! Formats the phrases of the health status.

use std::time::Duration;

use placement::{FaultTolerance, Losses};

/// Maximum number of nodes or disks that the health status lists individually. Above it, only their number is shown.
pub(super) const NAMED_MAX: usize = 3;

/// The phrase in the health status for slots whose shards are being rebuilt.
pub(super) const BEING_REBUILT: &str = "missing data is being rebuilt";

/// The phrase in the health status for stripes with missing shards, or with handoff shards that lower the tolerance.
pub(super) const WAITING_FOR_REPAIR: &str = "some objects are waiting for repair";

/// The phrase in the health status of a node that has left the cluster.
pub(super) const REMOVED: &str = "this node was removed from the cluster";

/// The sentence in the health status while objects lack shards that absent disks may have.
pub(super) const RECONNECT: &str = "Reconnect any missing disks and nodes, and do not empty them.";

/// The remark in the health status for a class STANDARD without parity.
pub(super) const NO_PARITY: &str =
    "objects have no parity (with K+M disks, `stonecrop admin class set STANDARD --erasure K+M` adds parity)";

/// The remark that replaces [`NO_PARITY`] while the erasure code follows the hardware.
pub(super) const NO_PARITY_YET: &str = "objects have no parity (the store adds it once it has further disks with room)";

/// The remark that replaces [`NO_PARITY`] on volumes that are declared redundant.
pub(super) const NO_REPAIR: &str = "objects have no parity, so corruption is detected but not repaired";

/// The sentence in the health status for volumes that are declared redundant.
pub(super) const DECLARED: &str = "The volumes are declared redundant, which Stonecrop cannot verify.";

/// The sentence in the health status of an intact store that tolerates no loss, and has no declaration.
pub(super) const UNDECLARED: &str =
    "If RAID, ZFS or a cloud provider protects the volumes, start each node with `--redundant-volumes`.";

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

/// Formats a duration: `for 12 s`.
pub(super) fn since(span: Duration) -> String {
    let seconds = span.as_secs();
    match seconds {
        0..120 => format!("for {seconds} s"),
        120..7200 => format!("for {} min", seconds / 60),
        7200..172_800 => format!("for {} h", seconds / 3600),
        _ => format!("for {} d", seconds / 86_400),
    }
}

/// Describes the further failures that are tolerated. Nodes and racks are mentioned only if there are several.
pub(super) fn outlook(tolerance: FaultTolerance, is_degraded: bool, node_count: usize, rack_count: usize) -> String {
    let Some(reads) = tolerance.reads else { return String::new() };
    if reads.disks == 0 {
        return format!("Does not tolerate the loss of {} disk.", if is_degraded { "another" } else { "a" });
    }
    let kinds = kinds(reads, node_count, rack_count);
    let borne = kinds.iter().filter(|(_, number)| 0 < *number).map(|(what, number)| loss(*number, what, is_degraded));
    let borne: Vec<String> = borne.collect();
    let fatal = kinds.iter().filter(|(_, number)| *number == 0).map(|(what, _)| format!("a {what}"));
    let fatal: Vec<String> = fatal.collect();
    let fatal = if fatal.is_empty() {
        String::new()
    } else {
        format!(" Does not tolerate the loss of {}.", fatal.join(" or "))
    };
    let writes = end_of_writes(tolerance, is_degraded, node_count, rack_count);
    format!("Tolerates the loss of {}.{fatal}{writes}", borne.join(" or "))
}

/// Describes the further failures that new objects tolerate, as a sentence. Returns `None` if they tolerate none.
pub(super) fn outlook_of_new(tolerance: FaultTolerance, node_count: usize, rack_count: usize) -> Option<String> {
    let kinds = kinds(tolerance.reads?, node_count, rack_count).into_iter();
    let borne: Vec<String> =
        kinds.filter(|(_, number)| 0 < *number).map(|(what, number)| count(number, what)).collect();
    (!borne.is_empty()).then(|| format!("New objects of class STANDARD tolerate the loss of {}.", borne.join(" or ")))
}

/// Describes the failure that stops writes, if writes stop before reads do.
fn end_of_writes(tolerance: FaultTolerance, is_degraded: bool, node_count: usize, rack_count: usize) -> String {
    let (Some(reads), Some(writes)) = (tolerance.reads, tolerance.writes) else { return String::new() };
    let pairs = kinds(reads, node_count, rack_count).into_iter().zip(kinds(writes, node_count, rack_count));
    let last = pairs.filter(|((_, reads), (_, writes))| writes < reads);
    let last: Vec<String> = last.map(|(_, (what, writes))| loss(writes + 1, what, is_degraded)).collect();
    if last.is_empty() { String::new() } else { format!(" Writes stop after the loss of {}.", last.join(" or ")) }
}

fn kinds(losses: Losses, node_count: usize, rack_count: usize) -> Vec<(&'static str, usize)> {
    let kinds = [("disk", losses.disks, 2), ("node", losses.nodes, node_count), ("rack", losses.racks, rack_count)];
    kinds.into_iter().filter(|(_, _, existing)| 1 < *existing).map(|(what, number, _)| (what, number)).collect()
}

/// Formats a number of failures: `2 disks`, or `2 more disks` if something has already failed.
fn loss(number: usize, what: &str, is_degraded: bool) -> String {
    if is_degraded { count(number, &format!("more {what}")) } else { count(number, what) }
}
