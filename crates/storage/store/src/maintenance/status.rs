//! The status of this node's store and its background work.

use std::collections::BTreeMap;

use cluster::HealthStatus;
use env::UnixMillis;

use crate::maintenance::Maintenance;
use crate::maintenance::scrub::ScrubProgress;
use crate::maintenance::shard_audit::ShardAudit;

/// The status of a store. Counters start at zero with each process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Bytes of memory that the bodies of uploads and downloads in progress use.
    pub memory_used: usize,
    /// Writes in progress.
    pub writes: usize,
    /// Shards repaired, rebuilt or moved.
    pub repaired_shards: u64,
    /// Stripes that the last pass over the repair index could not repair.
    pub waiting_stripes: u64,
    /// Shards on this node's disks that are known to be corrupt and have not been replaced yet.
    pub damaged_shards: u64,
    /// Disks of the cluster that are in service.
    pub disks_in_service: usize,
    /// Known disks that are not in service.
    pub disks_out_of_service: usize,
    /// Slots of all placement tables that still wait for shards.
    pub open_slots: usize,
    /// The end time and the result of this node's last complete shard audit.
    pub audit: Option<(UnixMillis, ShardAudit)>,
    /// The end time and the result of the last complete scrub of each local disk, by disk id.
    pub scrubs: BTreeMap<u128, (UnixMillis, ScrubProgress)>,
}

impl Maintenance {
    /// Returns the health status of the cluster as this node sees it. Does no I/O.
    pub fn health_status(&self) -> HealthStatus {
        let elsewhere = self.shared.store.cluster().storage_repairs().waiting_stripes;
        self.shared.store.health_status().with_waiting_stripes(self.shared.progress.waiting_stripes() + elsewhere)
    }

    /// Returns the status of the store. Does no I/O.
    pub fn status(&self) -> Status {
        let topology = self.shared.store.cluster().topology();
        let open_slots = topology.slots().filter(|slot| slot.settled().is_some()).count();
        let disks_in_service = self.shared.store.disks_in_service();
        Status {
            disks_in_service,
            disks_out_of_service: topology.disks().len() - disks_in_service,
            memory_used: self.shared.store.bodies().budget.used(),
            writes: self.shared.store.metadata().writes().count(),
            repaired_shards: self.shared.progress.placed_shards(),
            waiting_stripes: self.shared.progress.waiting_stripes(),
            damaged_shards: self.shared.store.local_disks().iter().map(|disk| disk.damaged()).sum(),
            open_slots,
            audit: self.shared.progress.audit(),
            scrubs: self.shared.progress.completed_scrubs(),
        }
    }
}
