//! Safety checks that refuse a command if data would be lost or become unavailable.

use std::collections::BTreeSet;

use meta::Consensus;
use meta::record::{DiskPool, PoolState, StorageClass};
use placement::{DiskId, DiskSpec, DiskState, NodeId, Profile};

use super::disks::DiskCommand;
use crate::cluster::Cluster;
use crate::disks::monitor::with_timeout;
use crate::disks::substitutes::{Use, find_use};
use crate::error::{Error, Result};
use crate::health::capacity::DiskCapacities;
use crate::health::disk_reports::{DiskReports, NodeReport};
use crate::health::status::Evidence;
use crate::membership::fleet::Fleet;
use crate::pools::is_of_kind;

/// The disk or node that a command takes out of service.
#[derive(Clone, Copy)]
pub(super) enum Taken {
    Disk(DiskId),
    Node(NodeId),
}

impl Taken {
    pub(super) fn includes(self, node: NodeId, disk: DiskId) -> bool {
        match self {
            Self::Disk(taken) => taken == disk,
            Self::Node(taken) => taken == node,
        }
    }

    /// Returns whether the disks belong to a node that stores no shards, so that no pool depends on them.
    fn has_only_metadata(self, fleet: &Fleet) -> bool {
        fleet.all_disks().any(|(node, id, _)| self.includes(node, id) && !fleet.nodes.stores_shards(node))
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
        if taken.has_only_metadata(fleet) {
            return false;
        }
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

    /// Refuses to move shards off the disks that are `taken` if the pool must survive the loss of a rack, and fewer of
    /// its shards could then be placed accordingly. A command that does not add to an existing shortage is accepted.
    fn refuse_rack_shortage(&self, fleet: &Fleet, taken: Taken) -> Result<()> {
        let disks = || in_service(fleet, &self.settings);
        let before = self.profile.safe_shards(disks().map(|disk| disk.rack));
        let left = disks().filter(|disk| !taken.includes(disk.node, disk.id));
        let safe = self.profile.safe_shards(left.map(|disk| disk.rack));
        if self.settings.survives_rack && safe < before {
            return Err(Error::RackNeeded { class: self.class, profile: self.profile, safe });
        }
        Ok(())
    }
}

/// The safety checks of one operator command.
pub(super) struct SafetyChecks<'a> {
    pub(super) cluster: &'a Cluster,
    /// The nodes and disks before the command.
    pub(super) fleet: &'a Fleet,
    /// Whether `STANDARD` gets a code whose plan has checked the remaining disks, and the space for all classes.
    pub(super) is_recoded: bool,
}

impl SafetyChecks<'_> {
    /// Returns the demands of the open pools that may use one of the disks that are `taken`.
    ///
    /// Closed pools have no demands. A draining disk keeps their slots until they are dropped, if no other disk can
    /// take them.
    fn demands(&self, taken: Taken) -> Result<Vec<Demand>> {
        self.cluster.refresh_topology()?;
        let topology = self.cluster.topology();
        let open = topology.classes().disk_pools().filter(|(_, record, _)| record.state == PoolState::Open);
        let demands = open.filter_map(|(pool, record, settings)| {
            let profile = topology.table_of(pool)?.profile();
            Some(Demand { class: record.class, profile, settings: settings.clone() })
        });
        let demands = demands.filter(|demand| !self.is_recoded || demand.class != StorageClass::Standard);
        Ok(demands.filter(|demand| demand.is_affected(self.fleet, taken)).collect())
    }

    /// Refuses an operator command if an open pool would keep fewer disks than its stripes have shards.
    fn refuse_too_few(&self, taken: Taken) -> Result<()> {
        self.demands(taken)?.iter().try_for_each(|demand| demand.refuse_too_few(self.fleet, taken))
    }

    /// Refuses a drain if the remaining disks are too few, in too few racks, or too full.
    pub(super) async fn refuse_drain(&self, taken: Taken) -> Result<()> {
        self.refuse_too_few(taken)?;
        self.demands(taken)?.iter().try_for_each(|demand| demand.refuse_rack_shortage(self.fleet, taken))?;
        self.refuse_no_space(taken).await
    }

    /// Refuses a drain if the remaining disks lack space for the shards of the drained disks and of all others that are
    /// leaving. The check is made for all disks, and for the disks of each kind that an open pool is limited to.
    async fn refuse_no_space(&self, taken: Taken) -> Result<()> {
        if taken.has_only_metadata(self.fleet) {
            return Ok(());
        }
        let capacities = self.cluster.capacities().await;
        if !self.is_recoded {
            refuse_overfill(&capacities, self.fleet, &DiskPool::default(), taken)?;
        }
        let demands = self.demands(taken)?;
        demands.iter().try_for_each(|demand| refuse_overfill(&capacities, self.fleet, &demand.settings, taken))
    }

    /// Refuses to change the kind of `disk` to `kind` if an open pool loses the disk and would refuse its drain.
    pub(super) async fn refuse_label(&self, disk: DiskId, kind: Option<&str>) -> Result<()> {
        let taken = Taken::Disk(disk);
        for demand in self.demands(taken)?.into_iter().filter(|demand| !is_of_kind(&demand.settings, kind)) {
            demand.refuse_too_few(self.fleet, taken)?;
            demand.refuse_rack_shortage(self.fleet, taken)?;
            refuse_overfill(&self.cluster.capacities().await, self.fleet, &demand.settings, taken)?;
        }
        Ok(())
    }

    /// Refuses to take disks out of service immediately if reads or writes would then fail.
    async fn refuse_shortfall(&self, taken: Taken) -> Result<()> {
        let gone = self.fleet.disks().filter(|(node, id, _)| taken.includes(*node, *id)).map(|(_, id, _)| id).collect();
        let shortfall = Evidence::gather(self.cluster).await?.without_disks(gone).shortfall();
        shortfall.map_or(Ok(()), |shortfall| Err(Error::Shortfall { shortfall }))
    }

    /// Refuses `command` for `disk` of `node` if data would be lost or become unavailable.
    pub(super) async fn refuse_command(&self, node: NodeId, disk: DiskId, command: DiskCommand) -> Result<()> {
        let taken = Taken::Disk(disk);
        match command {
            DiskCommand::Drain => self.refuse_drain(taken).await,
            DiskCommand::Offline => {
                refuse_last(self.fleet, node, disk)?;
                self.refuse_too_few(taken)?;
                self.refuse_shortfall(taken).await
            }
            DiskCommand::Remove => self.refuse_removal(node, disk).await,
            DiskCommand::Undrain | DiskCommand::Online => Ok(()),
        }
    }

    /// Refuses to remove a disk that has slots or can get some, or that is the last of its node. Changes nothing.
    /// Returns whether the disk is present.
    pub(super) async fn refuse_undrained(&self, node: NodeId, disk: DiskId) -> Result<bool> {
        self.refuse_slots(disk).await?;
        refuse_last(self.fleet, node, disk)?;
        let is_present = self.cluster.topology().disk(disk).is_some();
        let is_draining = self.fleet.all_disks().any(|(of, id, it)| (of, id) == (node, disk) && it.state.is_draining());
        if is_present && !is_draining { Err(Error::NotDrained { disk }) } else { Ok(is_present) }
    }

    /// Refuses to remove a disk that is still in use.
    async fn refuse_removal(&self, node: NodeId, disk: DiskId) -> Result<()> {
        let is_present = self.refuse_undrained(node, disk).await?;
        if node == self.cluster.node() {
            self.refuse_last_prepared(disk).await?;
        }
        // An absent disk can be removed: its shards count as lost, and are rebuilt from the other shards.
        if is_present {
            self.refuse_mirror(node, disk).await?;
            let Cluster { env, consensus, tables, .. } = self.cluster;
            match find_use(env, consensus.as_ref(), tables, &BTreeSet::from([disk])).await? {
                Some(Use::Slots(slots)) => return Err(Error::DiskInUse { disk, slots }),
                Some(Use::Substitutes(shards)) => return Err(Error::SubstitutesLeft { disk, shards }),
                None => {}
            }
        }
        // The copies on storage nodes may still reference the disk, and an absent one is erased on its return (I37).
        self.cluster.await_copies().await.map(drop)
    }

    /// Refuses to remove a disk that responds, unless its `node` confirms that it needs no mirror there.
    async fn refuse_mirror(&self, node: NodeId, disk: DiskId) -> Result<()> {
        if self.cluster.topology().disks().get(&disk).is_none_or(|cluster_disk| !cluster_disk.is_responsive()) {
            return Ok(());
        }
        let index = self.cluster.consensus.newest().index;
        let report = DiskReports::of(self.cluster).fetch(node, Some(index)).await;
        // A node whose disks are all draining has released them, but it needs one mirror for as long as it runs.
        let is_only_mirror = |report: &NodeReport| report.disks().is_some_and(|it| it.mirrors.iter().eq([&disk]));
        let is_released = report.is_some_and(|report| report.has_released(disk) && !is_only_mirror(&report));
        if is_released { Ok(()) } else { Err(Error::MirrorLeft { disk }) }
    }

    /// Refuses to take away `disk` unless the hook that prepares disks succeeds for another disk of this node. A single
    /// node has its keys only in the files that the hook writes.
    async fn refuse_last_prepared(&self, disk: DiskId) -> Result<()> {
        let Some(hook) = self.cluster.disk_hook.lock().clone() else { return Ok(()) };
        let (env, topology) = (&self.cluster.env, self.cluster.topology());
        for (_, cluster_disk) in
            topology.disks().iter().filter(|(id, cluster_disk)| **id != disk && cluster_disk.local().is_some())
        {
            let (hook, path) = (hook.clone(), cluster_disk.path.clone());
            if with_timeout(env, env.blocking(move || hook(&path))).await.is_some_and(|done| done.is_ok()) {
                return Ok(());
            }
        }
        Err(Error::LastDisk { node: self.cluster.node() })
    }

    async fn refuse_slots(&self, disk: DiskId) -> Result<()> {
        let slots = self.cluster.tables.slots_of(&BTreeSet::from([disk])).await?;
        if 0 < slots { Err(Error::DiskInUse { disk, slots }) } else { Ok(()) }
    }
}

/// Refuses to take away the last working disk of a node, which needs a disk for its metadata.
fn refuse_last(fleet: &Fleet, node: NodeId, disk: DiskId) -> Result<()> {
    let mut others = fleet.disks().filter(|(of, id, entry)| *of == node && *id != disk && entry.state.is_responsive());
    if others.next().is_none() { Err(Error::LastDisk { node }) } else { Ok(()) }
}

/// Refuses a command if, among the disks that a pool with `settings` may use, those that stay lack space for the shards
/// of the others.
fn refuse_overfill(capacities: &DiskCapacities, fleet: &Fleet, settings: &DiskPool, taken: Taken) -> Result<()> {
    let staying = staying(fleet, settings, taken);
    let of_kind = fleet.shard_disks().filter(|(_, _, entry)| is_of_kind(settings, entry.kind.as_deref()));
    let leaving: BTreeSet<DiskId> = of_kind.map(|(_, id, _)| id).filter(|id| !staying.contains(id)).collect();
    let (needed, free) = capacities.needed_and_free(&leaving, &staying);
    if free < needed { Err(Error::NoRoom { needed, free }) } else { Ok(()) }
}

/// Returns the disks that are in service for a pool with `settings`, and remain so after the command.
fn staying(fleet: &Fleet, settings: &DiskPool, taken: Taken) -> BTreeSet<DiskId> {
    in_service(fleet, settings).filter(|disk| !taken.includes(disk.node, disk.id)).map(|disk| disk.id).collect()
}

/// Returns the disks that are in service for a pool with `settings`.
fn in_service(fleet: &Fleet, settings: &DiskPool) -> impl Iterator<Item = DiskSpec> {
    fleet.specs_for(settings, &BTreeSet::new()).into_iter().filter(|disk| disk.state == DiskState::In)
}
