//! Converts the reports about disks to admin API types.

use admin_wire::cluster::Disk;
use admin_wire::disks::{DiskErrors, DiskEvent, DiskSpace, DiskUsage};
use cluster::{Cluster, DiskOverview};

/// Describes a disk.
pub(crate) fn disk(disk: DiskOverview) -> Disk {
    let DiskOverview {
        id,
        node,
        path,
        state,
        full,
        weight,
        slots,
        kind,
        is_draining,
        has_mirror,
        space,
        usage,
        history,
    } = disk;
    Disk {
        space: space.map(|space| DiskSpace { used: space.used, free: space.free }),
        usage: usage.map(|usage| DiskUsage { live: usage.live, reclaimable: usage.reclaimable, spared: usage.spared }),
        errors: history.as_ref().map(|history| DiskErrors { io: history.errors.io, corrupt: history.errors.corrupt }),
        events: history.into_iter().flat_map(|history| history.events).map(event).collect(),
        state: state.to_owned().into(),
        slots: slots as u64,
        draining: is_draining,
        mirror: has_mirror,
        id,
        node,
        path,
        full,
        weight,
        kind,
    }
}

fn event(cluster::DiskEvent { time, kind, detail }: cluster::DiskEvent) -> DiskEvent {
    let message = match kind.as_str() {
        "added" => "Added to the cluster",
        "replaced" => &format!("Replaced disk {detail:.8}"),
        "rebuilt" => "Rebuild finished",
        "errors" => "Errors detected",
        "full" => "Became full",
        "in" => "Returned to normal service",
        "suspect" => &format!("A write failed: {detail}"),
        "absent" => &format!("Went out of service: {detail}"),
        "offline" => "Taken offline",
        "draining" => "Drain started",
        "empty" => "Drain finished",
        "out" => "Declared lost",
        "removed" => "Removed from the cluster",
        other => other,
    };
    let message = message.to_owned();
    DiskEvent { time, message, replaces: (kind == "replaced").then_some(detail), kind }
}

/// Returns the reason why repair cannot restore full redundancy now. The shards of an unavailable disk are in no
/// repair queue until the disk is declared lost, so an empty queue does not mean that nothing is missing.
pub(crate) fn heal_obstacle(cluster: &Cluster) -> Option<String> {
    let (health, topology) = (cluster.health(), cluster.topology());
    let unavailable = health.disks.iter().filter(|disk| !disk.state.is_responsive() && topology.has_slot(disk.id));
    Some(match unavailable.count() {
        _ if !health.can_commit => "the cluster has no quorum".to_owned(),
        0 if health.vacant_slots == 0 => return None,
        0 => "there are too few disks for all shards".to_owned(),
        1 => "1 disk is unavailable".to_owned(),
        count => format!("{count} disks are unavailable"),
    })
}
