//! The controller: the leader's task that manages learners and voters, declares disks lost, and updates the placement.
//!
//! Every node runs a controller, but only the leader's is active. All its changes go through Raft, so two controllers
//! that are briefly active at the same time do no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Env};
use jobs::JobHandle;
use meta::record::DiskPool;
use meta::{Consensus, View};
use placement::{DiskId, DiskState, Group, NodeId, PoolId, RackId, Slot, Table};
use tokio::sync::watch;

use crate::disks::state::ObservedState;
use crate::disks::substitutes::{Use, find_use};
use crate::disks::{Entry, Roster, roster_name};
use crate::documents;
use crate::error::{Error, Result};
use crate::health::metadata::MetadataReport;
use crate::membership::fleet::Fleet;
use crate::membership::nodes::{NODES, Nodes};
use crate::membership::voters::{Candidate, choose_voters, has_space_for_vote};
use crate::metadata_copies::{self, copied_up_to};
use crate::pools::{Pools, is_of_kind};
use crate::raft::RaftConsensus;
use crate::rebuild_priority::{RebuildRoom, early_replacements};
use crate::tables::TableKeeper;

/// A voter that is unresponsive or stalled for this long is replaced.
const VOTER_TIMEOUT: Duration = Duration::from_secs(20);

/// Interval between searches for handoff shards on the disks of a leaving node.
const SCAN_INTERVAL: Duration = Duration::from_secs(15);

/// Maximum replication lag, in entries, at which a learner can become a voter.
const LAG_MAX: u64 = 256;

/// Manages the cluster while this node is the leader.
pub(crate) struct Controller {
    pub(crate) env: Env,
    pub(crate) consensus: Arc<RaftConsensus>,
    pub(crate) tables: Arc<TableKeeper>,
    pub(crate) room: RebuildRoom,
    /// How long a disk may be absent before it is declared lost.
    pub(crate) absence_max: Duration,
    pub(crate) period: Duration,
    pub(crate) down: watch::Receiver<BTreeSet<NodeId>>,
    /// Since when each absent disk and each unresponsive or stalled node has been so, on the monotonic clock.
    pub(crate) silent_disks: BTreeMap<DiskId, Duration>,
    pub(crate) silent_nodes: BTreeMap<NodeId, Duration>,
    /// When a scan last found handoff shards on each leaving node, on the monotonic clock.
    pub(crate) needed_at: BTreeMap<NodeId, Duration>,
    /// The log index from which nothing has referenced the disks of each leaving node.
    pub(crate) unused_from: BTreeMap<NodeId, u64>,
    /// The last log index at the time when the pending change of the voters became necessary.
    pub(crate) change_index: Option<u64>,
}

impl Controller {
    /// Runs the controller until `stopping` is set.
    pub(crate) async fn run(mut self, job: JobHandle, mut stopping: watch::Receiver<bool>) {
        let mut documents = self.consensus.documents();
        loop {
            documents.borrow_and_update();
            if self.consensus.is_leader() {
                // A change of the membership has no timeout, and does not end without a quorum.
                let worked = tokio::select! {
                    biased;
                    _ = stopping.wait_for(|stopping| *stopping) => return,
                    worked = self.work() => worked,
                };
                match worked {
                    Ok(Some(obstacle)) => job.fail(&obstacle),
                    worked => drop(job.report(worked)),
                }
            } else {
                job.stand_by();
                self.silent_disks.clear();
                self.silent_nodes.clear();
                self.unused_from.clear();
                self.change_index = None;
            }
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                Ok(()) = documents.changed() => {}
                () = self.env.clock.sleep(self.period) => {}
            }
        }
    }

    /// Runs the round of the control loop that startup waits for. Raft errors are only logged: a leader change must not
    /// abort the startup, and a Raft failure stops the node anyway.
    pub(crate) async fn work_at_start(&mut self) -> Result<()> {
        match self.work().await {
            Err(Error::Consensus { reason }) => {
                tracing::warn!(reason, "cluster membership could not be changed yet");
                Ok(())
            }
            worked => worked.map(drop),
        }
    }

    /// Runs one round of the control loop. Returns the reason if a rebuild has to wait for space.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    async fn work(&mut self) -> Result<Option<String>> {
        let (view, pools) = self.tables.read().await?;
        let fleet = Fleet::read(view.as_ref())?;
        let down = self.down.borrow().clone();
        self.note_silence(&fleet, &down);
        self.admit(&fleet).await?;
        self.choose_voters(&fleet).await?;
        if self.has_lost_vote() {
            if self.consensus.admission().own_report().is_full() {
                tracing::info!("giving up leadership, because a metadata disk is full");
                self.consensus.step_aside().await;
                return Ok(None);
            }
            self.consensus.hand_over().await;
            if !self.consensus.is_leader() {
                return Ok(None);
            }
        }
        let consensus: Arc<dyn Consensus> = self.consensus.clone();
        let (now, delay_max) = (self.env.clock.monotonic(), self.absence_max.min(metadata_copies::DELAY_MAX));
        let is_silent = |node| self.silent_nodes.get(&node).is_some_and(|since| *since + delay_max <= now);
        metadata_copies::remove_absent(&consensus, view.as_ref(), &fleet.nodes, is_silent).await?;
        let obstacle = self.declare_lost(&fleet, &pools, &down).await?;
        for (table, settings, _) in pools.on_disks() {
            self.plan(table.pool(), settings, &down).await?;
        }
        self.dismiss(&fleet, &down).await.map(|()| obstacle)
    }

    /// Returns whether this leader is no longer a voter. openraft keeps such a leader.
    fn has_lost_vote(&self) -> bool {
        let metrics = self.consensus.metrics();
        let metrics = metrics.borrow();
        metrics.membership_config.voter_ids().all(|voter| voter != metrics.id)
    }

    fn note_silence(&mut self, fleet: &Fleet, down: &BTreeSet<NodeId>) {
        let now = self.env.clock.monotonic();
        let stalled = self.consensus.admission().reports().into_iter().filter(|(_, report)| report.is_stalled);
        let unable: BTreeSet<NodeId> = stalled.map(|(node, _)| node).chain(down.iter().copied()).collect();
        self.silent_nodes.retain(|node, _| unable.contains(node));
        for node in unable {
            self.silent_nodes.entry(node).or_insert(now);
        }
        let silent: BTreeSet<DiskId> = fleet
            .disks()
            .filter(|(node, _, entry)| !fleet.state(*node, entry, down).is_responsive())
            .map(|(_, id, _)| id)
            .collect();
        self.silent_disks.retain(|disk, _| silent.contains(disk));
        for disk in silent {
            self.silent_disks.entry(disk).or_insert(now);
        }
    }

    /// Adds new nodes as learners, and updates the addresses of nodes that have moved.
    async fn admit(&self, fleet: &Fleet) -> Result<()> {
        let membership = self.consensus.metrics().borrow().membership_config.clone();
        for (&id, node) in &fleet.nodes.members {
            match membership.membership().get_node(&id) {
                _ if node.leaving || !node.role.stores_metadata() => {}
                None => {
                    tracing::info!(node = id, address = node.address, "adding node as a Raft learner");
                    self.consensus.add_learner(NodeId(id), &node.address).await?;
                }
                Some(known) if known.addr != node.address => {
                    tracing::info!(node = id, address = node.address, "node address changed");
                    self.consensus.set_address(NodeId(id), &node.address).await?;
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    async fn choose_voters(&mut self, fleet: &Fleet) -> Result<()> {
        let now = self.env.clock.monotonic();
        let (own, current, last, matched) = {
            let metrics = self.consensus.metrics();
            let metrics = metrics.borrow();
            let current: BTreeSet<NodeId> = metrics.membership_config.voter_ids().map(NodeId).collect();
            let last = metrics.last_log_index.unwrap_or(0);
            let matched: BTreeMap<NodeId, u64> = metrics
                .replication
                .iter()
                .flatten()
                // A node that has not yet responded to this leader counts as lagging, because it may never respond.
                .filter_map(|(id, matched)| Some((NodeId(*id), matched.as_ref()?.index)))
                .collect();
            (NodeId(metrics.id), current, last, matched)
        };
        let behind = |node: &NodeId| matched.get(node).is_none_or(|matched| matched + LAG_MAX < last);
        let (racks, reports) = (fleet.nodes.racks(), self.consensus.admission().reports());
        let least_spare = current.iter().filter_map(|voter| reports.get(voter)?.spare_bytes).min();
        let candidate = |(&id, node): (&u64, &crate::membership::nodes::NodeRecord)| {
            let id = NodeId(id);
            let is_overdue =
                self.silent_nodes.get(&id).is_some_and(|since| VOTER_TIMEOUT <= now.saturating_sub(*since));
            let votes = current.contains(&id);
            let report = reports.get(&id);
            let is_full = report.is_some_and(MetadataReport::is_full);
            let (is_silent, stores_shards) = (self.silent_nodes.contains_key(&id), node.role.stores_shards());
            let may_gain_vote = !behind(&id) && !is_silent && !is_full;
            let fit = !is_overdue && !node.leaving && (votes || may_gain_vote);
            let has_space = if votes { !is_full } else { has_space_for_vote(report, least_spare) };
            let rack = racks.get(&id).copied().unwrap_or(RackId(0));
            Candidate { id, rack, votes, fit, is_silent, stores_shards, has_space, leaving: node.leaving }
        };
        let candidates: Vec<Candidate> =
            fleet.nodes.members.iter().filter(|(_, node)| node.role.stores_metadata()).map(candidate).collect();
        let voters = choose_voters(&candidates);
        assert!(
            voters.iter().all(|voter| fleet.nodes.get(*voter).is_some_and(|node| !node.leaving)),
            "only a member that is not leaving is chosen as a voter"
        );
        // An interrupted change leaves a joint configuration, which also needs a majority of the former voters.
        let is_joint = 1 < self.consensus.metrics().borrow().membership_config.get_joint_config().len();
        let index = self.change_index.take().unwrap_or(last);
        if voters.is_empty() || (voters == current && !is_joint) {
            return Ok(());
        }
        // Without a majority of the new voters, the change would stop the cluster. Only a new log entry proves that a
        // node is running, because the failure detector takes some seconds.
        let is_running = |node: &&NodeId| {
            **node == own || (!self.silent_nodes.contains_key(node) && matched.get(node).is_some_and(|it| index <= *it))
        };
        if 2 * voters.iter().filter(is_running).count() <= voters.len() {
            self.change_index = Some(index);
            return Ok(());
        }
        let numbers =
            |nodes: &BTreeSet<NodeId>| nodes.iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join(" ");
        tracing::info!(voters = numbers(&voters), before = numbers(&current), "changing the set of voters");
        self.consensus.set_voters(voters).await
    }

    /// Declares disks lost after the absence timeout, provided that enough working disks remain for a stripe of each
    /// pool that uses them, and that the shards fit. Otherwise returns the lacking space, as a phrase.
    async fn declare_lost(&mut self, fleet: &Fleet, pools: &Pools, down: &BTreeSet<NodeId>) -> Result<Option<String>> {
        let now = self.env.clock.monotonic();
        let irreplaceable = irreplaceable(fleet, pools, |disk| !self.silent_disks.contains_key(&disk));
        // The disks of a node that is down are given up together.
        let mut units: BTreeMap<(NodeId, Option<DiskId>, bool), BTreeSet<DiskId>> = BTreeMap::new();
        // A disk without shards leaves nothing to rebuild. It stays in the health status until an operator acts.
        for (node, id, entry) in fleet.shard_disks() {
            let expired =
                self.silent_disks.get(&id).is_some_and(|since| self.absence_max <= now.saturating_sub(*since));
            if expired && !irreplaceable.contains(&id) {
                let is_drain = fleet.state(node, entry, down).is_draining();
                units.entry((node, (!down.contains(&node)).then_some(id), is_drain)).or_default().insert(id);
            }
        }
        let (mut obstacle, mut lost) = (None, BTreeSet::new());
        for ((node, disk, is_drain), disks) in units {
            let Some(lacking) = self.room.lacking(&(&lost | &disks), is_drain).await else { break };
            if 0 < lacking && !Bug::RebuildIgnoresSpace.is_injected() {
                let unit = disk.map_or_else(|| format!("node {}", node.0), |disk| format!("disk {disk}"));
                let lacking = env::size_text(lacking);
                let drain = if is_drain { "" } else { ", or drain it to use the last 5% of their space" };
                obstacle = Some(format!(
                    "the rebuild of {unit} waits, because the other disks lack {lacking}: bring it back, or add disks{drain}"
                ));
                continue;
            }
            for id in disks {
                tracing::error!(
                    disk = %id, node = node.0,
                    "disk is declared lost: its data will be rebuilt on other disks"
                );
                self.change_entry(node, id, |entry| entry.state = entry.state.seen(ObservedState::Lost)).await?;
                self.silent_disks.remove(&id);
                lost.insert(id);
            }
        }
        Ok(obstacle)
    }

    async fn change_entry(&self, node: NodeId, disk: DiskId, change: impl Fn(&mut Entry) + Send + Sync) -> Result<()> {
        let consensus: Arc<dyn Consensus> = self.consensus.clone();
        documents::change(&consensus, &roster_name(node), |roster: &mut Roster| {
            if let Some(entry) = roster.disks.get_mut(&disk) {
                change(entry);
            }
            Ok(())
        })
        .await
    }

    /// Runs the planner to adapt the placement table of `pool` to the disks.
    async fn plan(&self, pool: PoolId, settings: &DiskPool, down: &BTreeSet<NodeId>) -> Result<()> {
        let now = self.env.clock.monotonic();
        let silent = self.silent_disks.iter().map(|(disk, since)| (*disk, now.saturating_sub(*since))).collect();
        let (absence_max, room) = (self.absence_max, self.room.in_slots(pool, &silent, self.absence_max).await);
        let input: Arc<(_, _, BTreeMap<DiskId, Duration>)> = Arc::new((settings.clone(), down.clone(), silent));
        let planned = move |view: &dyn View, table: &Table| {
            let (settings, down, silent) = input.as_ref();
            // The disks are read from the same state as the table. An older list could assign slots to a disk that is
            // being removed.
            let specs = &Fleet::read(view)?.specs_for(settings, down);
            let is_there = |disk| specs.iter().any(|spec| spec.id == disk);
            let leaves = |disk| specs.iter().any(|spec| spec.id == disk && spec.state == DiskState::Draining);
            let wanted = early_replacements(table, silent, is_there, leaves, absence_max);
            let wanted = if wanted.len() <= room { wanted } else { BTreeSet::new() };
            Ok(placement::plan_early_replacement(table, specs, &wanted))
        };
        let changed = self.tables.change(pool, planned).await?;
        if 0 < changed {
            tracing::info!(pool = pool.0, slots = changed, "placement changed");
        }
        Ok(())
    }

    /// Returns whether slots or manifests still reference disks of `node`. Manifests are checked only for disks that
    /// respond. Shards on the other disks count as lost, and are rebuilt. If a group cannot be rebuilt, the node stays
    /// until those disks return or an operator gives them up.
    async fn is_needed(&mut self, fleet: &Fleet, down: &BTreeSet<NodeId>, node: NodeId) -> Result<bool> {
        let (consensus, unused_from): (Arc<dyn Consensus>, _) =
            (self.consensus.clone(), self.unused_from.remove(&node));
        let disks = || fleet.rosters.get(&node).into_iter().flat_map(|roster| &roster.disks);
        if 0 < self.tables.slots_of(&disks().map(|(id, _)| *id).collect()).await? {
            return Ok(true);
        }
        let is_responsive = |entry: &Entry| fleet.state(node, entry, down).is_responsive();
        let is_absent = |entry: &Entry| !is_responsive(entry) && !entry.state.is_removed();
        if fleet.nodes.stores_shards(node) && disks().any(|(_, entry)| is_absent(entry)) {
            let (_, pools) = self.tables.read().await?;
            if pools.tables().any(|table| lacks_shards(table, |disk| !self.silent_disks.contains_key(&disk))) {
                return Ok(true);
            }
        }
        let there: BTreeSet<DiskId> = disks().filter(|(_, entry)| is_responsive(entry)).map(|(id, _)| *id).collect();
        let now = self.env.clock.monotonic();
        let is_recent = |looked: &Duration| now.saturating_sub(*looked) < SCAN_INTERVAL;
        if !there.is_empty() && self.needed_at.get(&node).is_some_and(is_recent) {
            return Ok(true);
        }
        if let Some(index) = unused_from
            && copied_up_to(&consensus, index).await? < index
        {
            self.unused_from.insert(node, index);
            return Ok(true);
        }
        let found = match there.is_empty() {
            true => None,
            false => find_use(&self.env, self.consensus.as_ref(), &self.tables, &there).await?,
        };
        if let Some(Use::Substitutes(shards)) = found {
            tracing::info!(
                node = node.0,
                shards,
                "node removal is waiting: the node still stores shards on behalf of other disks"
            );
            self.needed_at.insert(node, now);
        }
        if found.is_none() && unused_from.is_none() {
            // The copies on storage nodes may still reference the disks, which are erased on their return (I37).
            let index = consensus.read().await?.index;
            self.unused_from.insert(node, index);
            return Ok(copied_up_to(&consensus, index).await? < index);
        }
        Ok(found.is_some())
    }

    /// Removes leaving nodes once nothing references their disks.
    async fn dismiss(&mut self, fleet: &Fleet, down: &BTreeSet<NodeId>) -> Result<()> {
        self.unused_from.retain(|node, _| fleet.nodes.get(*node).is_some_and(|record| record.leaving));
        for (&id, _) in fleet.nodes.members.iter().filter(|(_, node)| node.leaving) {
            // Read the nodes again: `fleet` dates from the start of the controller's round, and the node's removal may
            // have been cancelled since.
            let view = self.consensus.read().await?.view;
            let (version, mut nodes) = documents::read_versioned::<Nodes>(view.as_ref(), NODES)?;
            let current = Fleet::read(view.as_ref())?;
            let membership = self.consensus.metrics().borrow().membership_config.clone();
            let votes = membership.voter_ids().any(|voter| voter == id);
            if votes || !nodes.remove_if_leaving(NodeId(id)) || self.is_needed(&current, down, NodeId(id)).await? {
                continue;
            }
            if membership.membership().get_node(&id).is_some() {
                self.consensus.remove_learner(NodeId(id)).await?;
            }
            self.needed_at.remove(&NodeId(id));
            // The compare-and-swap fails after any change to the list of nodes during the checks, even one that was
            // undone. The controller's next round then repeats the checks, or adds the learner again.
            let consensus: Arc<dyn Consensus> = self.consensus.clone();
            if documents::replace(&consensus, NODES, version, &nodes).await?.is_some() {
                tracing::info!(node = id, "node left the cluster");
            }
        }
        Ok(())
    }
}

/// Returns whether a group of `table` has fewer complete slots on working disks than a read needs.
fn lacks_shards(table: &Table, is_working: impl Fn(DiskId) -> bool) -> bool {
    let is_complete =
        |slot: &&Slot| matches!(**slot, Slot::Stable(it) | Slot::Moving { from: it, .. } if is_working(it));
    let is_short = |group: &Group| group.slots.iter().filter(is_complete).count() < usize::from(table.profile().data());
    table.groups().any(|(_, group)| is_short(group))
}

/// Returns the disks that must not be declared lost, because a pool that uses them has too few working disks of its
/// kind to rebuild their shards. Closed pools count too. `is_working` tests whether a disk responds.
fn irreplaceable(fleet: &Fleet, pools: &Pools, is_working: impl Fn(DiskId) -> bool) -> BTreeSet<DiskId> {
    let mut irreplaceable = BTreeSet::new();
    for (table, settings, _) in pools.on_disks() {
        let of_kind = fleet.shard_disks().filter(|(_, _, entry)| is_of_kind(settings, entry.kind.as_deref()));
        let of_kind: Vec<DiskId> = of_kind.map(|(_, id, _)| id).collect();
        if of_kind.iter().filter(|id| is_working(**id)).count() < table.profile().shards() {
            irreplaceable.extend(of_kind.into_iter().chain(table.disks()));
        }
    }
    irreplaceable
}

#[cfg(test)]
mod tests {
    use std::path::{Path, PathBuf};

    use env::SimFiles;
    use meta::record::StorageClass;

    use super::*;
    use crate::membership::nodes::NodeRecord;
    use crate::testing::{TestPool, opened_pools};
    use crate::{Cluster, ClusterConfig};

    /// Returns a controller for a single node whose own background tasks have stopped.
    async fn controller() -> Controller {
        let files = SimFiles::new(1);
        files.mount(Path::new("/disk"));
        let env = Env { files: Arc::new(files), ..Env::real() };
        let config = ClusterConfig { extent_size_max: 1 << 20, ..ClusterConfig::new(vec![PathBuf::from("/disk")]) };
        let cluster = Cluster::open(&env, config).await.unwrap();
        // The log is written only while the handle of the epochs exists.
        std::mem::forget(cluster.consensus.clone());
        cluster.stopping.send_replace(true);
        cluster.tasks.stop().await.unwrap();
        Controller {
            env,
            consensus: cluster.consensus.raft().clone(),
            room: RebuildRoom {
                node: cluster.node(),
                publisher: cluster.publisher.clone(),
                peers: cluster.links.peers.clone(),
            },
            tables: cluster.tables.clone(),
            absence_max: Duration::MAX,
            period: Duration::MAX,
            down: watch::channel(BTreeSet::new()).1,
            silent_disks: BTreeMap::new(),
            silent_nodes: BTreeMap::new(),
            needed_at: BTreeMap::new(),
            unused_from: BTreeMap::new(),
            change_index: None,
        }
    }

    async fn fleet(controller: &Controller) -> Fleet {
        Fleet::read(controller.consensus.read().await.unwrap().view.as_ref()).unwrap()
    }

    async fn set_second_node(controller: &Controller, leaving: bool) {
        let consensus: Arc<dyn Consensus> = controller.consensus.clone();
        let record = NodeRecord { leaving, ..NodeRecord::default() };
        documents::change(&consensus, NODES, |nodes: &mut Nodes| Ok(nodes.members.insert(2, record.clone())))
            .await
            .unwrap();
    }

    #[test]
    fn a_disk_is_declared_lost_only_if_each_pool_that_uses_it_can_do_without_it() {
        // Disks 0 and 1 are of the kind `ssd`.
        let entry = |disk| (DiskId(disk), Entry { kind: (disk < 2).then(|| "ssd".to_owned()), ..Entry::default() });
        let roster = Roster { disks: (0..6).map(entry).collect() };
        let fleet = Fleet { nodes: Nodes::default(), rosters: [(NodeId(1), roster)].into() };
        let is_kept = |pools: &[TestPool], silent| {
            irreplaceable(&fleet, &opened_pools(pools, 6), |disk| disk != DiskId(silent)).contains(&DiskId(silent))
        };
        let narrow = || TestPool::standard((2, 2), 6);
        assert!(!is_kept(&[narrow()], 0));
        assert!(is_kept(&[TestPool::standard((4, 2), 6), narrow()], 0), "the closed pool needs six disks");
        let on_ssds = TestPool { class: StorageClass::StandardIa, profile: (1, 1), disks: 2, disk_kind: Some("ssd") };
        let pools = [narrow(), on_ssds];
        assert!(is_kept(&pools, 0) && !is_kept(&pools, 5));
    }

    #[test]
    fn a_group_lacks_shards_once_more_disks_than_its_parity_are_silent() {
        let pools = opened_pools(&[TestPool::standard((4, 2), 6)], 6);
        let lacks = |silent| lacks_shards(&pools.standard().table, |disk| silent <= disk.0);
        assert_eq!([lacks(2), lacks(3)], [false, true]);
    }

    #[tokio::test]
    async fn a_node_stays_if_its_removal_is_cancelled_during_the_round() {
        let mut controller = controller().await;
        set_second_node(&controller, true).await;
        let at_start_of_round = fleet(&controller).await;

        set_second_node(&controller, false).await;
        controller.dismiss(&at_start_of_round, &BTreeSet::new()).await.unwrap();
        assert!(fleet(&controller).await.nodes.members.contains_key(&2));

        set_second_node(&controller, true).await;
        controller.dismiss(&at_start_of_round, &BTreeSet::new()).await.unwrap();
        let nodes = fleet(&controller).await.nodes;
        assert_eq!((nodes.ids().collect::<Vec<_>>(), nodes.removed), (vec![NodeId(1)], vec![2]));
    }
}
