//! Safety checks that refuse a command if data would be lost or become unavailable.

use std::collections::BTreeSet;

use meta::record::{DiskPool, PoolState, StorageClass};
use placement::{DiskId, DiskState, NodeId, Profile};

use crate::cluster::Cluster;
use crate::error::{Error, Result};
use crate::health::capacity::DiskCapacities;
use crate::membership::fleet::Fleet;
use crate::pools::is_of_kind;

/// The disk or node that a command takes out of service.
#[derive(Clone, Copy)]
pub(super) enum Taken {
    Disk(DiskId),
    Node(NodeId),
}

impl Taken {
    fn includes(self, node: NodeId, disk: DiskId) -> bool {
        match self {
            Self::Disk(taken) => taken == disk,
            Self::Node(taken) => taken == node,
        }
    }
}

/// The disks that the open pool of a storage class needs.
struct Demand {
    class: StorageClass,
    profile: Profile,
    settings: DiskPool,
}

impl Demand {
    /// Returns whether the pool may use one of the disks that are `taken`.
    fn is_affected(&self, fleet: &Fleet, taken: Taken) -> bool {
        let mut disks = fleet.disks().filter(|(node, id, _)| taken.includes(*node, *id));
        self.settings.disk_kind.is_none()
            || disks.any(|(_, _, entry)| is_of_kind(&self.settings, entry.kind.as_deref()))
    }

    fn refuse_too_few(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let left = staying(fleet, &self.settings, taken).len();
        if self.profile.shards() <= left {
            return Ok(());
        }
        let disk_kind = self.settings.disk_kind.clone();
        Err(Error::TooFewLeft { class: self.class, disk_kind, profile: self.profile, left })
    }
}

impl Cluster {
    /// Returns the demands of the open pools that may use one of the disks that are `taken`.
    ///
    /// Closed pools have no demands. A draining disk keeps their slots until they are dropped, if no other disk can
    /// take them.
    fn demands(&self, fleet: &Fleet, taken: Taken) -> Result<Vec<Demand>> {
        self.refresh_topology()?;
        let topology = self.topology();
        let open = topology.classes().disk_pools().filter(|(_, record, _)| record.state == PoolState::Open);
        let demands = open.filter_map(|(pool, record, settings)| {
            let profile = topology.table_of(pool)?.profile();
            Some(Demand { class: record.class, profile, settings: settings.clone() })
        });
        Ok(demands.filter(|demand| demand.is_affected(fleet, taken)).collect())
    }

    /// Refuses an operator command if an open pool would keep fewer disks than its stripes have shards.
    pub(super) fn refuse_too_few(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        self.demands(fleet, taken)?.iter().try_for_each(|demand| demand.refuse_too_few(fleet, taken))
    }

    /// Refuses a drain if the remaining disks lack space for the shards of the drained disks and of all others that are
    /// leaving. The check is made for all disks, and for the disks of each kind that an open pool is limited to.
    pub(super) async fn refuse_no_space(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let capacities = self.capacities().await;
        refuse_overfill(&capacities, fleet, &DiskPool::default(), taken)?;
        let demands = self.demands(fleet, taken)?;
        demands.iter().try_for_each(|demand| refuse_overfill(&capacities, fleet, &demand.settings, taken))
    }

    /// Refuses to change the kind of `disk` to `kind` if an open pool loses the disk and would refuse its drain.
    pub(super) async fn refuse_label(&self, fleet: &Fleet, disk: DiskId, kind: Option<&str>) -> Result<()> {
        let taken = Taken::Disk(disk);
        for demand in self.demands(fleet, taken)?.into_iter().filter(|demand| !is_of_kind(&demand.settings, kind)) {
            demand.refuse_too_few(fleet, taken)?;
            refuse_overfill(&self.capacities().await, fleet, &demand.settings, taken)?;
        }
        Ok(())
    }

    /// Refuses to take disks out of service immediately if reads or writes would then fail.
    pub(super) fn refuse_shortfall(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let gone = fleet.disks().filter(|(node, id, _)| taken.includes(*node, *id)).map(|(_, id, _)| id).collect();
        let shortfall = self.evidence().without_disks(gone).shortfall();
        shortfall.map_or(Ok(()), |shortfall| Err(Error::Shortfall { shortfall }))
    }
}

/// Refuses a command if, among the disks that a pool with `settings` may use, those that stay lack space for the shards
/// of the others.
fn refuse_overfill(capacities: &DiskCapacities, fleet: &Fleet, settings: &DiskPool, taken: Taken) -> Result<()> {
    let staying = staying(fleet, settings, taken);
    let of_kind = fleet.disks().filter(|(_, _, entry)| is_of_kind(settings, entry.kind.as_deref()));
    let leaving: BTreeSet<DiskId> = of_kind.map(|(_, id, _)| id).filter(|id| !staying.contains(id)).collect();
    let (needed, free) = capacities.needed_and_free(&leaving, &staying);
    if free < needed { Err(Error::NoRoom { needed, free }) } else { Ok(()) }
}

/// Returns the disks that are in service for a pool with `settings`, and remain so after the command.
fn staying(fleet: &Fleet, settings: &DiskPool, taken: Taken) -> BTreeSet<DiskId> {
    let specs = fleet.specs_for(settings, &BTreeSet::new()).into_iter();
    specs
        .filter(|disk| disk.state == DiskState::In && !taken.includes(disk.node, disk.id))
        .map(|disk| disk.id)
        .collect()
}
