//! Converts the reports of the cluster and the store to admin API types.

use admin_wire::cluster::{
    Capacity, Group, Losses, Node, NodeMetadata, NodeReach, Overview, Slot, Table, Upgrade, Verdict,
};
use admin_wire::work::{
    Census, DiskScrub, HealStatus, NodeWork, Progress, RebalanceStatus, Scrub, ScrubProgress, ScrubStatus, ShardWork,
    SilentNode, Tally, Unreadable, WaitingStripes, WorkReport,
};
use cluster::{GroupOverview, HealthState, NodeOverview, TableOverview, UnreadableObjects};
use store::{HealReport, RebalanceReport, RewriteReport, ScrubReport};

use crate::{class_report, disk_report};

/// Builds the cluster overview, including the progress of background work. Repair and the rewrite are unknown
/// without a quorum. The caller adds the suggested erasure code, the small objects and the obstacle to repair.
pub(crate) fn overview(
    seen: cluster::Overview,
    heal: Option<&HealReport>,
    rewrite: Option<&RewriteReport>,
    rebalance: &RebalanceReport,
) -> Overview {
    let objects = heal.map(|heal| heal.unreadable.clone()).unwrap_or_default();
    let queue = heal.iter().flat_map(|heal| &heal.queue);
    let repairable = queue.filter(|waiting| 0 <= waiting.spare_shards || !objects.are_lost());
    let waiting = repairable.map(|waiting| waiting.stripes).sum();
    let unknown = Progress { paused: false, left: None, rate: None, seconds_left: None };
    Overview {
        verdict: Some(verdict(seen.health_status.with_waiting_stripes(waiting).with_unreadable(&objects))),
        unreadable: unreadable(objects),
        capacity: Some(Capacity {
            used: seen.capacity.used,
            available: seen.capacity.available,
            incomplete_uploads: Some(crate::api::buckets::uploads(seen.uploads)),
        }),
        cluster: seen.cluster,
        profile: seen.profile,
        profile_follows: false,
        survives: seen.survives.to_owned(),
        answered_by: seen.answered_by,
        leader: seen.leader,
        nodes: seen.nodes.into_iter().map(node).collect(),
        disks: seen.disks.into_iter().map(disk_report::disk).collect(),
        groups: seen.groups as u64,
        slots_moving: seen.slots_moving as u64,
        slots_rebuilding: seen.slots_rebuilding as u64,
        slots_vacant: seen.slots_vacant as u64,
        unproven_seconds: seen.unproven_seconds,
        heal: heal.map_or(unknown, heal_progress),
        rebalance: move_progress(rebalance),
        silent_nodes: silent(&rebalance.nodes).into_iter().map(|silent| silent.node).collect(),
        classes: rewrite.map(|rewrite| rewrite.classes.iter().map(class_report::class).collect()),
        rewrite: rewrite.map(class_report::rewrite),
        heal_obstacle: None,
        suggestion: None,
        small_objects: None,
        start_command: None,
    }
}

pub(crate) fn losses(losses: cluster::Losses) -> Losses {
    Losses { disks: losses.disks as u64, nodes: losses.nodes as u64, racks: losses.racks as u64 }
}

fn verdict(health_status: cluster::HealthStatus) -> Verdict {
    Verdict {
        state: health_status.state.word().to_owned().into(),
        sentence: health_status.sentence(),
        reads: health_status.tolerance.reads.filter(|_| health_status.state < HealthState::Unavailable).map(losses),
        writes: health_status.tolerance.writes.map(losses),
        tolerance_unknown: !health_status.is_tolerance_known,
        redundant_volumes: health_status.has_redundant_volumes,
        missing: health_status.missing,
        warnings: health_status.warnings,
    }
}

fn unreadable(objects: UnreadableObjects) -> Option<Unreadable> {
    let lost = objects.are_lost();
    let UnreadableObjects { count, is_truncated, is_overestimated, names, absent_disks } = objects;
    (0 < count).then_some(Unreadable {
        lost,
        count: count as u64,
        truncated: is_truncated,
        overestimated: is_overestimated,
        objects: names,
        absent_disks,
    })
}

fn node(node: NodeOverview) -> Node {
    let NodeOverview { id, address, rack, role, votes, state, clock_offset_seconds, metadata, has_copy } = node;
    let metadata = metadata.map(|report| NodeMetadata {
        bytes: report.stored_bytes,
        free_bytes: report.spare_bytes,
        stalled: report.is_stalled,
        seek_bound: report.is_seek_bound,
    });
    let role = Some(role.name().to_owned().into());
    Node { id, address, rack, role, votes, state: state.to_owned().into(), clock_offset_seconds, metadata, has_copy }
}

fn heal_progress(report: &HealReport) -> Progress {
    let HealReport { repair, rebuild, .. } = report;
    let left = repair.left.zip(rebuild.left);
    let left = left.map(|(one, other)| Tally { shards: one.shards + other.shards, bytes: one.bytes + other.bytes });
    let rates: Vec<u64> = repair.rate.into_iter().chain(rebuild.rate).collect();
    let rate = (!rates.is_empty()).then(|| rates.iter().sum());
    Progress { paused: report.stopped, left, rate, seconds_left: report.seconds_left }
}

fn move_progress(report: &RebalanceReport) -> Progress {
    let ShardWork { rate, left, .. } = shard_work(report.moves);
    Progress { paused: report.paused, left, rate, seconds_left: report.seconds_left }
}

pub(crate) fn table(table: TableOverview) -> Table {
    let group = |group: GroupOverview| {
        let slots = group.slots.into_iter();
        let slots = slots.map(|slot| Slot { state: slot.state.to_owned().into(), disk: slot.disk, from: slot.from });
        Group {
            group: group.group,
            pool: Some(group.pool),
            profile: Some(group.profile),
            epoch: group.epoch,
            slots: slots.collect(),
        }
    };
    Table { version: table.version, profile: table.profile, groups: table.groups.into_iter().map(group).collect() }
}

pub(crate) fn upgrade(upgrade: cluster::Upgrade) -> Upgrade {
    let nodes = upgrade.nodes.into_iter().map(|reach| NodeReach { node: reach.node, highest: reach.highest });
    Upgrade { level: upgrade.level, highest: upgrade.highest, nodes: nodes.collect() }
}

pub(crate) fn heal(report: HealReport, obstacle: Option<String>) -> HealStatus {
    let waiting = |waiting: store::Waiting| WaitingStripes {
        spare_shards: waiting.spare_shards,
        stripes: waiting.stripes,
        missing: tally(waiting.missing),
    };
    HealStatus {
        stopped: report.stopped,
        // The last shard audits may predate the failure of a disk.
        complete: report.complete && obstacle.is_none(),
        obstacle,
        queue: report.queue.into_iter().map(waiting).collect(),
        queue_truncated: report.queue_truncated,
        handoff_shards: report.handoff_shards,
        slots_rebuilding: report.slots_rebuilding as u64,
        slots_vacant: report.slots_vacant as u64,
        repair: shard_work(report.repair),
        rebuild: shard_work(report.rebuild),
        seconds_left: report.seconds_left,
        lost_shards: report.lost_shards,
        unknown_shards: report.unknown_shards,
        unreadable_stripes: report.unreadable_stripes,
        unreadable_objects: report.unreadable_objects,
        unreadable: unreadable(report.unreadable),
        nodes: report.nodes.into_iter().map(node_work).collect(),
    }
}

pub(crate) fn rebalance(report: RebalanceReport) -> RebalanceStatus {
    RebalanceStatus {
        paused: report.paused,
        slots_moving: report.slots_moving as u64,
        moves: shard_work(report.moves),
        seconds_left: report.seconds_left,
        nodes: report.nodes.into_iter().map(node_work).collect(),
    }
}

pub(crate) fn scrub(nodes: Vec<store::NodeWork>) -> ScrubStatus {
    let silent = silent(&nodes);
    let scrubs = nodes.into_iter().filter_map(|node| Some((node.node, node.report?.scrubs)));
    let disks = scrubs
        .flat_map(|(node, scrubs)| scrubs.into_iter().map(move |scrub| DiskScrub { node, scrub: disk_scrub(scrub) }));
    let mut disks: Vec<_> = disks.collect();
    disks.sort_by_cached_key(|disk| (disk.node, disk.scrub.path.len(), disk.scrub.path.clone()));
    ScrubStatus { disks, silent }
}

/// Returns the nodes that did not respond, each with its error.
pub(crate) fn silent(nodes: &[store::NodeWork]) -> Vec<SilentNode> {
    let silent = nodes.iter().filter_map(|node| Some(SilentNode { error: node.error.clone()?, node: node.node }));
    silent.collect()
}

fn node_work(work: store::NodeWork) -> NodeWork {
    let report = work.report.map(|report| WorkReport {
        repair: shard_work(report.repair),
        rebuild: shard_work(report.rebuild),
        moves: shard_work(report.moves),
        waiting_stripes: report.waiting_stripes,
        census: report.audit.map(|audit| Census {
            ended: audit.ended,
            shards: audit.shards,
            lost: audit.lost,
            unknown: audit.unknown,
        }),
        scrubs: report.scrubs.into_iter().map(disk_scrub).collect(),
    });
    NodeWork { node: work.node, report, error: work.error }
}

fn disk_scrub(report: ScrubReport) -> Scrub {
    let ScrubReport { disk, path, size, under_way, last, due, damaged } = report;
    let pass = |(at, progress): (u64, store::ScrubProgress)| {
        (at, ScrubProgress { bytes: progress.bytes, findings: progress.findings })
    };
    Scrub { disk, path, size, under_way: under_way.map(pass), last: last.map(pass), due, damaged }
}

fn shard_work(work: store::ShardWork) -> ShardWork {
    ShardWork { done: tally(work.done), rate: work.rate, left: work.left.map(tally) }
}

fn tally(tally: store::Tally) -> Tally {
    Tally { shards: tally.shards, bytes: tally.bytes }
}
