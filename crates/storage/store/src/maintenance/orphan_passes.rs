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
use placement::{DiskId, Epoch, PoolId};

use crate::maintenance::background::log_failure;
use crate::maintenance::orphans::OrphanSearch;

/// Ratio of the interval between routine passes to the duration of a pass. They use 1% of the time, unless the interval
/// reaches its maximum.
const INTERVAL_FACTOR: u32 = 100;

/// Runs the full passes of `search`. Never returns.
pub(super) async fn run(search: OrphanSearch) {
    let is_requested = AtomicBool::new(true);
    tokio::join!(watch_topology(&search, &is_requested), run_passes(&search, &is_requested));
}

async fn run_passes(search: &OrphanSearch, is_requested: &AtomicBool) {
    let (clock, config) = (&search.store.env().clock, search.store.config());
    let mut due = Duration::ZERO;
    loop {
        let started = clock.monotonic();
        let is_due = is_requested.swap(false, Ordering::Relaxed) || due <= started;
        if is_due && !Bug::NoFullOrphanPass.is_injected() {
            let result = search.search_all().await;
            let took = clock.monotonic().saturating_sub(started);
            // The deadline is checked once per epoch, so it is set one epoch before the maximum.
            let interval_max = config.orphan_period_max.saturating_sub(config.epoch_period);
            due = if result.is_ok() { started + (took * INTERVAL_FACTOR).min(interval_max) } else { started };
            log_failure("collect", result);
        }
        clock.sleep(config.epoch_period).await;
    }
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
