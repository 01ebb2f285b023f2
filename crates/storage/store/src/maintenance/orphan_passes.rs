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
/// The same ratio after two passes in a row that could not examine or delete some shards.
const RETRY_FACTOR: u32 = 10;

/// Starts the jobs that run the full passes of `search`.
pub(super) fn start(group: &Group, search: OrphanSearch) {
    let is_requested = Arc::new(AtomicBool::new(true));
    let (watched, requests) = (search.clone(), is_requested.clone());
    group.service("orphan-triggers", |_| async move { watch_topology(&watched, &requests).await });
    let schedule = Schedule::every(search.store.config().epoch_period).starting_now();
    let passes = Passes { search, is_requested, due: Duration::ZERO, obstacle: None };
    group.periodic("orphans", schedule, passes, |passes, pass| Box::pin(passes.run_if_due(pass)));
}

/// The state of the job.
struct Passes {
    search: OrphanSearch,
    is_requested: Arc<AtomicBool>,
    /// The monotonic time of the next routine pass.
    due: Duration,
    /// The obstacle of the last full pass. The job fails until a later one has none.
    obstacle: Option<String>,
}

impl Passes {
    async fn run_if_due(&mut self, pass: &mut Pass) -> Result<()> {
        let (started, config) = (self.search.store.env().clock.monotonic(), self.search.store.config());
        let is_due = self.is_requested.swap(false, Ordering::Relaxed) || self.due <= started;
        if is_due && !Bug::NoFullOrphanPass.is_injected() {
            self.due = started;
            let earlier = std::mem::replace(&mut self.obstacle, self.search.search_all().await?.obstacle);
            let factor = match (earlier, &self.obstacle) {
                (_, None) => INTERVAL_FACTOR,
                // A transient failure must not count as a series.
                (None, Some(_)) => 0,
                (Some(_), Some(_)) => RETRY_FACTOR,
            };
            // The deadline is checked once per epoch, so it is set one epoch before the maximum.
            let interval_max = config.orphan_period_max.saturating_sub(config.epoch_period);
            self.due += (pass.elapsed() * factor).min(interval_max);
        }
        if let Some(obstacle) = &self.obstacle {
            pass.fail(obstacle);
        }
        Ok(())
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
