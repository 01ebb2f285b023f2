//! The health status banner, with a button for the recommended next step.

use admin_wire::classes::Rewrite;
use admin_wire::cluster::{Disk, DiskState, NodeState, Overview, VerdictState};
use iam::Action;
use maud::{Html, html};

use super::{class, classes, disk, nodes, work};
use crate::page_request::PageRequest;
use crate::view::text::{short, span};
use crate::view::{Icon, Tone};

/// The smallest lag of the confirmed time that the banner shows.
const LAG_SECONDS_MIN: u64 = 24 * 3600;

pub(crate) fn banner(request: &PageRequest, cluster: &Overview) -> Html {
    let Some(verdict) = &cluster.verdict else { return html! {} };
    let (tone, icon) = match verdict.state {
        VerdictState::Healthy => (Tone::Good, Icon::SHIELD),
        VerdictState::Degraded | VerdictState::Other(_) => (Tone::Fair, Icon::WARNING),
        VerdictState::AtRisk | VerdictState::Unwritable | VerdictState::Unavailable | VerdictState::Lost => {
            (Tone::Bad, Icon::WARNING)
        }
    };
    let (word, rest) = verdict.sentence.split_once(": ").unwrap_or((verdict.state.as_str(), &verdict.sentence));
    html! {
        section.verdict.(tone.class()) {
            (icon)
            div {
                h2 { (word.to_lowercase()) }
                @for clause in rest.split("; ").flat_map(|finding| finding.split_inclusive(". ")) {
                    p { (short(clause.trim_end().trim_end_matches('.'), 1000)) "." }
                }
                // Skip the first warning, which the health status sentence already includes.
                @for warning in verdict.warnings.iter().skip(1) { p { (short(warning, 1000)) } }
                @if let Some(lag) = cluster.unproven_seconds.filter(|lag| LAG_SECONDS_MIN <= *lag) {
                    p {
                        "Locks end and objects expire " (span(lag)) " late. If the date is right, run "
                        code { "stonecrop admin clock confirm" } "."
                    }
                }
                @for disk in cluster.disks_that_delay_a_start() {
                    p {
                        "While " (short(&disk.path, 1000)) " is missing, node " (disk.node) " starts only while all "
                        "other voters respond. If the disk is dead, mount an empty one there, or drain and delete it."
                    }
                }
            }
            (next_step(request, cluster, &verdict.state))
        }
    }
}

/// Returns whether metadata requests can succeed. Without a quorum they take many seconds to fail, which would delay
/// the health status when it is needed most.
pub(crate) fn is_available(cluster: &Overview) -> bool {
    cluster.verdict.as_ref().is_none_or(|verdict| verdict.state != VerdictState::Unavailable)
}

/// Renders a button for the most urgent operator action.
fn next_step(request: &PageRequest, cluster: &Overview, state: &VerdictState) -> Html {
    let link = |label: &str, to: &str| html! { a.button href=(to) { (label) } };
    let change = |needed, label: &str, to: &str| {
        if request.may(needed) { link(label, to) } else { link("View disks", "/console/nodes") }
    };
    let disk_in = |states: &[DiskState]| cluster.disks.iter().find(|disk| states.contains(&disk.state));
    // Do not recommend a new disk if the cluster has only warnings: adding a disk does not resolve a warning.
    let has_only_warnings =
        *state == VerdictState::Degraded && cluster.verdict.as_ref().is_some_and(|verdict| verdict.missing.is_empty());
    let is_repairing = 0 < cluster.slots_rebuilding || cluster.heal.left.is_some_and(|left| 0 < left.shards);
    // A failed disk that is being drained has its replacement already.
    let needs_operator = |disk: &&Disk| {
        matches!(disk.state, DiskState::Absent | DiskState::Suspect) && (!disk.draining || disk.slots == 0)
    };
    if *state == VerdictState::Lost {
        link("View lost objects", "/console/work")
    } else if let Some(node) = cluster.nodes.iter().find(|node| node.state == NodeState::Down) {
        link(&format!("Check node {}", node.id), &nodes::link(node.id))
    } else if let Some(needed) = cluster.disks.iter().find(|it| disk::may_be_needed(cluster, it)) {
        link("Reconnect the disk", &disk::link(&needed.id))
    } else if cluster.heal.paused {
        work::button(request, "repair", "Resume repair")
    } else if let Some(offline) = disk_in(&[DiskState::Offline]) {
        change(Action::AdminDecommission, "Bring the disk online", &disk::link(&offline.id))
    } else if let Some(failed) = cluster.disks.iter().find(needs_operator) {
        change(
            Action::AdminDecommission,
            if failed.slots == 0 { "Remove the failed disk" } else { "Replace the disk" },
            &disk::link(&failed.id),
        )
    } else if is_repairing {
        link("View repair progress", "/console/work")
    } else if cluster.rebalance.paused {
        work::button(request, "resume-rebalancing", "Resume rebalancing")
    } else if 0 < cluster.slots_moving {
        link("View rebalancing progress", "/console/work")
    } else if let Some(unused) = disk_in(&[DiskState::Empty, DiskState::Out]).filter(|_| cluster.slots_vacant == 0) {
        change(Action::AdminDecommission, "Remove the unused disk", &disk::link(&unused.id))
    } else if cluster.rewrite.as_ref().is_some_and(Rewrite::has_work) {
        link("View rewrite progress", classes::LINK)
    } else if let Some(suggestion) = cluster.suggestion.as_ref().filter(|_| cluster.stays_without_parity()) {
        change(Action::AdminConfigUpdate, "Add parity", &class::link("STANDARD", &suggestion.erasure))
    } else if cluster.stays_without_parity() && *state != VerdictState::Healthy {
        // Do not recommend a new disk for a store without parity: a further disk alone adds no parity.
        link("View disks", "/console/nodes")
    } else if (*state != VerdictState::Healthy && !has_only_warnings) || cluster.disks.iter().any(|disk| disk.full) {
        change(Action::AdminConfigUpdate, "Add a disk", &nodes::link(cluster.answered_by))
    } else {
        link("Browse buckets", "/console/buckets")
    }
}
