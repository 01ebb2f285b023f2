//! The schedule of the full passes of the [`OrphanSearch`].
//!
//! The shards of an old write become garbage when a disk misses their deletion, or when their slot has moved. A pass
//! therefore follows each start, each return of a disk, and each change of a placement table. Routine passes find the
//! rest. Passes are at least one intent epoch apart.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cluster::Topology;
use disk::Disk;
use env::Bug;
use jobs::{Group, Pass, Schedule};
use placement::{DiskId, Epoch, PoolId};

use crate::error::Result;
use crate::maintenance::orphans::OrphanSearch;

/// Ratio of the interval between routine passes to the duration of a pass. They use 1% of the time, unless the interval
/// reaches its maximum.
const INTERVAL_FACTOR: u32 = 100;

/// Starts the jobs that run the full passes of `search`.
pub(super) fn start(group: &Group, search: OrphanSearch) {
    let is_requested = Arc::new(AtomicBool::new(true));
    let (watched, requests) = (search.clone(), is_requested.clone());
    group.service("orphan-triggers", |_| async move { watch_topology(&watched, &requests).await });
    let schedule = Schedule::every(search.store.config().epoch_period).starting_now();
    group.periodic("orphans", schedule, (search, is_requested, Duration::ZERO), |(search, is_requested, due), pass| {
        Box::pin(run_if_due(search, is_requested, due, pass))
    });
}

async fn run_if_due(search: &OrphanSearch, is_requested: &AtomicBool, due: &mut Duration, pass: &Pass) -> Result<()> {
    let (started, config) = (search.store.env().clock.monotonic(), search.store.config());
    let is_due = is_requested.swap(false, Ordering::Relaxed) || *due <= started;
    if is_due && !Bug::NoFullOrphanPass.is_injected() {
        *due = started;
        search.search_all().await?;
        // The deadline is checked once per epoch, so it is set one epoch before the maximum.
        let interval_max = config.orphan_period_max.saturating_sub(config.epoch_period);
        *due += (pass.elapsed() * INTERVAL_FACTOR).min(interval_max);
    }
    Ok(())
}

/// Requests a pass after each change that may have left garbage. It also runs during a pass, so that it sees a disk
/// that leaves and returns meanwhile.
async fn watch_topology(search: &OrphanSearch, is_requested: &AtomicBool) {
    let mut topologies = search.store.cluster().subscribe();
    let mut before = Conditions::of(&search.store.cluster().topology());
    while topologies.changed().await.is_ok() {
        let now = Conditions::of(&search.store.cluster().topology());
        is_requested.fetch_or(now.call_for_pass(&before), Ordering::Relaxed);
        before = now;
    }
}

/// The parts of a topology whose changes can leave garbage among old shards.
struct Conditions {
    /// The responsive disks. A local disk has its handle, which changes when the disk is reopened.
    ///
    /// The disks of other nodes count too. This node misses deletions while it is cut off from them, and it keeps a
    /// stray while the disk of its slot cannot confirm a copy.
    disks: BTreeMap<DiskId, Weak<Disk>>,
    /// The version of each placement table, which grows when a slot settles.
    tables: BTreeMap<PoolId, Epoch>,
}

impl Conditions {
    fn of(topology: &Topology) -> Self {
        let responsive = topology.disks().iter().filter(|(_, disk)| disk.is_responsive());
        Self {
            disks: responsive.map(|(id, disk)| (*id, disk.local().map(Arc::downgrade).unwrap_or_default())).collect(),
            tables: topology.tables().map(|table| (table.pool(), table.version())).collect(),
        }
    }

    fn call_for_pass(&self, before: &Self) -> bool {
        let has_returned = |(id, disk)| before.disks.get(id).is_none_or(|earlier: &Weak<Disk>| !earlier.ptr_eq(disk));
        self.tables != before.tables || self.disks.iter().any(has_returned)
    }
}
