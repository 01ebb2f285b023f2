//! The grid of nodes and their disks, with the progress of repair and rebalancing.

use admin_wire::cluster::{Disk, DiskState, Node, NodeState, Overview};
use admin_wire::work::Progress;
use maud::{Html, html};
use s3_client::{count, size};

use super::{classes, disk, disk_health, nodes};
use crate::page_request::PageRequest;
use crate::view::hint;
use crate::view::table::{ROWS_SIZE_MAX, fitting, html_size};
use crate::view::text::{short, span};

/// Renders the grid of nodes and disks. If not all nodes fit on the overview page, unhealthy nodes come first.
pub(crate) fn draw(request: &PageRequest, cluster: &Overview) -> Html {
    let mut nodes: Vec<&Node> = cluster.nodes.iter().collect();
    let fit = |nodes: &[&Node]| fitting(nodes.iter().map(|node| row(cluster, node)), ROWS_SIZE_MAX);
    let mut rows = fit(&nodes);
    if rows.len() < nodes.len() {
        let is_fine = |disk: &&Disk| disk.state == DiskState::In && !disk.full;
        nodes.sort_by_cached_key(|node| node.state == NodeState::Up && disks_of(cluster, node).iter().all(is_fine));
        rows = fit(&nodes);
    }
    html! {
        @for row in &rows { (row) }
        @if rows.len() < nodes.len() { a href="/console/nodes" { "All " (nodes.len()) " nodes" } }
        (work(request, cluster))
    }
}

pub(super) fn disks_of<'a>(cluster: &'a Overview, node: &Node) -> Vec<&'a Disk> {
    let mut disks: Vec<_> =
        cluster.disks.iter().filter(|disk| disk.node == node.id && disk.state != DiskState::Removed).collect();
    disks.sort_by_key(|disk| (disk.path.len(), &disk.path));
    disks
}

pub(super) fn row(cluster: &Overview, node: &Node) -> Html {
    let disks = disks_of(cluster, node);
    html! {
        .node {
            div {
                a href=(nodes::link(node.id)) {
                    "Node " (node.id)
                } " " (nodes::badge(cluster, node)) small { (short(&node.address, 80)) }
                @if !node.stores_shards() { small { "Metadata only" } }
                @if !node.stores_metadata() { small { "Shards only" } }
            }
            .disks {
                @for own in &disks {
                    @let (tone, state) = disk::state(own);
                    a.(tone.class()) href=(disk::link(&own.id)) {
                        (short(name(own, &disks), 16)) " " small { (state) } (disk_health::tile(own))
                    }
                }
            }
        }
    }
}

/// Returns the last path component that differs among the node's disks, such as `disk2` for `/mnt/disk2/data`.
fn name<'a>(disk: &'a Disk, all: &[&Disk]) -> &'a str {
    let differs =
        |(depth, part): &(usize, &str)| all.iter().any(|other| other.path.rsplit('/').nth(*depth) != Some(part));
    let found = disk.path.rsplit('/').enumerate().filter(|(_, part)| !part.is_empty()).find(differs);
    found.map_or_else(|| disk.path.trim_end_matches('/').rsplit('/').next().unwrap_or_default(), |(_, part)| part)
}

/// Renders the state of background work, and the suggested erasure code.
pub(super) fn work(request: &PageRequest, cluster: &Overview) -> Html {
    let progress = progress(cluster);
    html! {
        @match &cluster.heal_obstacle {
            _ if cluster.leader.is_none() => (hint("Background work waits for a quorum.")),
            Some(obstacle) => p { "Redundancy is reduced: " (obstacle) "." },
            None if html_size(&progress) == 0 => (hint("No repair is in progress.")),
            None => {}
        }
        (progress)
        @if let Some(suggestion) = &cluster.suggestion { (classes::suggestion(request, suggestion)) }
    }
}

/// Renders a line for each of repair, rebalancing and the rewrite that has work left.
pub(super) fn progress(cluster: &Overview) -> Html {
    let rebuilding = if cluster.is_repair_blocked_by_loss() { 0 } else { cluster.slots_rebuilding };
    let lines = [
        line(cluster, "Repair", &cluster.heal, rebuilding),
        line(cluster, "Rebalancing", &cluster.rebalance, cluster.slots_moving),
        cluster.rewrite.as_ref().and_then(classes::progress_line),
    ];
    // No background work runs without a leader.
    html! { @if cluster.leader.is_some() { @for line in lines.iter().flatten() { (line) } } }
}

/// Renders the progress line of repair or rebalancing, or `None` if no work remains. The bar shows the share of
/// placement slots that are not `waiting` for this work.
fn line(cluster: &Overview, title: &str, progress: &Progress, waiting: u64) -> Option<Html> {
    let slots: u64 = cluster.disks.iter().map(|disk| disk.slots).sum();
    let is_idle = waiting == 0 && !progress.paused && progress.left.is_some_and(|left| left.shards == 0);
    (!is_idle).then(|| {
        html! {
            p { a href="/console/work" { (title) } ": " (summary(progress, waiting, cluster.why_uncounted())) }
            @if 0 < waiting && progress.left.is_some_and(|left| 0 < left.shards) {
                @let percent = 100 * slots.saturating_sub(waiting) / slots.max(1);
                label {
                    progress value=(percent) max="100" {}
                    small { "About " (percent) "% of the shards need no " (title.to_lowercase()) }
                }
            }
        }
    })
}

/// Describes the remaining repair or rebalancing work, its rate and the estimated time. `waiting` is the number of
/// unfinished placement slots, and `uncounted` is the phrase for an unknown amount of work.
pub(super) fn summary(
    Progress { paused, left, rate, seconds_left }: &Progress,
    waiting: u64,
    uncounted: &str,
) -> String {
    let mut parts = vec![match left {
        None => uncounted.to_owned(),
        Some(left) if left.shards == 0 && 0 < waiting => "final check pending".to_owned(),
        Some(left) if left.shards == 0 => "no work remaining".to_owned(),
        Some(left) => format!("{} remaining in {}", size(left.bytes), count(left.shards, "shard")),
    }];
    if *paused {
        parts.push("paused by an operator".to_owned());
    } else if left.is_none_or(|left| 0 < left.shards) {
        parts.extend(rate.map(|rate| format!("{}/s", size(rate))));
        parts
            .extend(seconds_left.filter(|seconds| 0 < *seconds).map(|seconds| format!("about {} left", span(seconds))));
    }
    parts.join(" · ")
}
