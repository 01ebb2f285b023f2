//! The schedule of the full passes of the [`OrphanSearch`].
//!
//! The shards of an old write become garbage when a disk misses their deletion, or when their slot has moved. A pass
//! therefore follows each start, the return of this node or of one of its disks, and the loss of a slot. Routine passes
//! find the rest. Events on other nodes cause none, so the cost does not grow with the cluster. Passes are at least one
//! intent epoch apart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use cluster::Topology;
use disk::Disk;
use env::Bug;
use jobs::{Group, Pass, Schedule};
use placement::{DiskId, PoolId, Table};

use crate::error::Result;
use crate::maintenance::moved_shards::departures;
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
    /// The responsive local disks, each with its handle, which changes when the disk is reopened.
    disks: BTreeMap<DiskId, Weak<Disk>>,
    /// Whether at most half of the nodes respond. This node may then miss deletions.
    is_cut_off: bool,
    tables: BTreeMap<PoolId, Arc<Table>>,
}

impl Conditions {
    fn of(topology: &Topology) -> Self {
        let responsive = || topology.disks().iter().filter(|(_, disk)| disk.is_responsive());
        let all = BTreeSet::from_iter(topology.disks().values().map(|disk| disk.node));
        Self {
            disks: responsive().filter_map(|(id, disk)| Some((*id, Arc::downgrade(disk.local()?)))).collect(),
            is_cut_off: 2 * BTreeSet::from_iter(responsive().map(|(_, disk)| disk.node)).len() <= all.len(),
            tables: topology.tables().map(|table| (table.pool(), table.clone())).collect(),
        }
    }

    fn call_for_pass(&self, before: &Self) -> bool {
        let has_returned = |(id, disk)| before.disks.get(id).is_none_or(|earlier: &Weak<Disk>| !earlier.ptr_eq(disk));
        let has_lost_slot = |(pool, earlier): (&PoolId, &Arc<Table>)| match self.tables.get(pool) {
            Some(table) if table.version() == earlier.version() => false,
            Some(table) => departures(earlier, table).any(|(disk, ..)| self.disks.contains_key(&disk)),
            None => earlier.disks().iter().any(|disk| self.disks.contains_key(disk)),
        };
        (before.is_cut_off && !self.is_cut_off)
            || self.disks.iter().any(has_returned)
            || before.tables.iter().any(has_lost_slot)
    }
}
