//! The startup sequence: determines the node's identity, opens its disks and the metadata, and reconciles the two.

mod relief;
mod storage;
mod tasks;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use disk::{Disk, DiskConfig};
use env::Env;
use meta::{Consensus, level, query};
use meta_engine::Opened;
use placement::{DiskId, NodeId, Table};
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::code_choice::CodeChoice;
use crate::config::{ClusterConfig, Purpose};
use crate::copy;
use crate::disks::additions::Additions;
use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::metadata_scrub::MetadataScrub;
use crate::disks::monitor::Monitor;
use crate::disks::opening::{OpenDisks, close_disks, open_disks};
use crate::disks::probes::DiskProbes;
use crate::disks::replacement::ReplacementCheck;
use crate::disks::{
    DiskSet, Found, Roster, RosterKeeper, Site, Step, confirm_new_disks, is_left_alone, meta_directory,
    mount_depth_max, reconcile, refuse, survey,
};
use crate::documents;
use crate::error::{Error, Result};
use crate::health::availability::AvailabilityTracker;
use crate::health::speed::SpeedMeter;
use crate::links::Links;
use crate::membership::bootstrap::{BOOTSTRAP_NODE, Identity, copy_node_file, enter, initial_profile};
use crate::membership::certificate_renewal::{Issuer, Renewal};
use crate::membership::nodes::{NODES, NodeRecord, Nodes};
use crate::membership::role::Role;
use crate::membership::second_store::SecondStore;
use crate::metadata_access::{LocalCopy, MetadataAccess};
use crate::paused_work::PausedWork;
use crate::pools::Pools;
use crate::raft::RaftConsensus;
use crate::raft::peer_restore::restore_from_peers;
use crate::read_watermark::ReadWatermarks;
use crate::rpc::Method;
use crate::store_record::RecordKeeper;
use crate::tables::TableKeeper;
use crate::timekeeping::Keeper;
use crate::topology::Publisher;
use crate::witness::{
    Local, Place, Position, PositionHandler, Witnesses, is_beside_original, raise_vote, relocated_entries,
};

/// Backoff between attempts to reach a quorum at startup.
const WAIT_BACKOFF: Duration = Duration::from_millis(500);

/// The pause between a start that hung disks have prevented, and the next.
const HUNG_BACKOFF: Duration = Duration::from_secs(1);

/// See [`Cluster::open`]. A server repeats a failed start if a disk has missed its deadline meanwhile, and for as long
/// as all disks hang.
pub(crate) async fn start(env: &Env, config: ClusterConfig) -> Result<Cluster> {
    loop {
        let missed = env.files.missed_deadlines();
        let all_hang = !config.disks.is_empty() && config.disks.iter().all(|disk| env.files.watch(disk).is_missed());
        match Box::pin(start_once(env, config.clone())).await {
            Err(error) if config.waits_for_disks && (all_hang || missed < env.files.missed_deadlines()) => {
                if !config.is_waiting.swap(true, Ordering::Relaxed) {
                    tracing::error!(error = error.with_causes(), "waiting for disks that do not respond");
                }
                env.clock.sleep(HUNG_BACKOFF).await;
            }
            Err(error @ Error::HistoryChanged) => {
                tracing::info!("{error}");
                env.clock.sleep(WAIT_BACKOFF).await;
            }
            started => return started,
        }
    }
}

async fn start_once(env: &Env, mut config: ClusterConfig) -> Result<Cluster> {
    let seeds = config.node.as_ref().map_or_else(Vec::new, |node| node.entry.seeds().to_vec());
    let secret = config.node.as_ref().and_then(|node| node.discovery.as_ref()).map(|all| all.secret.clone());
    let jobs = config.jobs.take().unwrap_or_else(|| jobs::Jobs::new(env));
    let links = Arc::new(Links::new(env, jobs, config.meta.highest_level, seeds, secret));
    let started = async {
        let entered = enter(env, &mut config, &links).await?;
        if entered.1.storage_key().is_some() {
            return Box::pin(storage::start(env, config, &links, entered)).await;
        }
        let Local { env, sites, identity, disk_config, mut open, opened, witnesses } =
            Local::open_as(env, &mut config, &links, entered).await?;
        let mut disks: Vec<Arc<Disk>> = open.values().cloned().collect();
        let started = async {
            let raft = start_consensus(&env, &config, &identity, &links, &opened, &witnesses).await?;
            let local = LocalCopy { raft, witnesses: witnesses.clone(), opened: opened.clone() };
            let consensus = Arc::new(MetadataAccess::Local(Box::new(local)));
            let parts = Parts { env: env.clone(), config, identity, disk_config, links: links.clone(), consensus };
            parts.finish(sites, &mut open, &mut disks).await
        };
        let started = started.await;
        if started.is_err() {
            opened.engine.close().await;
            witnesses.join().await;
            close_disks(disks).await;
        }
        started
    };
    let started = started.await;
    if started.is_err()
        && let Err(error) = links.close().await
    {
        tracing::warn!(%error, "the listener for other nodes failed");
    }
    started
}

/// Connects to the other nodes, and starts Raft on the `opened` metadata.
async fn start_consensus(
    env: &Env,
    config: &ClusterConfig,
    identity: &Identity,
    links: &Arc<Links>,
    opened: &Opened,
    witnesses: &Witnesses,
) -> Result<Arc<RaftConsensus>> {
    links.levels.follow(opened.engine.clone());
    let log = opened.clone();
    let own = env.blocking(move || Position::read(&log)).await?;
    let listening = match (&identity.file, &config.node) {
        // The node would act as the first node, with the log of another.
        (None, _) if config.purpose == Purpose::Serve && own.members.keys().any(|id| *id != identity.node.0) => {
            let reason = "the metadata lists other nodes".to_owned();
            return Err(SecondStore::NodeFileLost { path: config.disks[0].clone(), reason }.into());
        }
        // A node that has waited for its disks is listening already.
        (Some(_), Some(_)) if links.server().is_some() => links.server(),
        (Some(file), Some(node)) if config.purpose == Purpose::Serve => {
            links.refuse_twin(&file.credentials, &node.address, &own.members).await?;
            Some(links.open(&file.credentials, &node.address).await?)
        }
        (Some(file), None) if config.purpose == Purpose::Serve => {
            return Err(Error::NeedsAddress { node: file.credentials.node });
        }
        _ => None,
    };
    let (peers, floor) = (links.peers.clone(), witnesses.floor());
    if let Some(file) = identity.file.as_ref().filter(|_| listening.is_some() && opened.engine.is_damaged()) {
        let others = || file.peers.iter().filter(|(node, _)| *node != identity.node).cloned();
        links.expect(others());
        let nodes: Vec<NodeId> = others().map(|(node, _)| node).collect();
        restore_from_peers(&opened.engine, &peers, &nodes, env.clock.as_ref()).await;
        opened.engine.check_gap()?;
    }
    raise_vote(opened, identity.node, own, floor).await?;
    let (node, deadline) = (identity.node, config.propose_deadline);
    let consensus = RaftConsensus::start((env, &links.jobs), opened.clone(), node, peers, deadline, floor.last).await?;
    if let (Some(server), Some(file)) = (listening, &identity.file) {
        // The addresses in the log are newer than those in the node file, and take precedence.
        let known = file.peers.iter().cloned().chain(consensus.addresses().await?);
        links.expect(known.filter(|(node, _)| *node != identity.node));
        consensus.serve(&server);
        // Other nodes may ask for this while this node waits for a quorum.
        let positions = PositionHandler { env: env.clone(), opened: opened.clone(), floor };
        server.register(&[Method::Position], Arc::new(positions));
    }
    Ok(consensus)
}

/// Adapts the startup `steps` of the disks for a node that writes nothing. A replacement disk counts as missing. A new
/// directory is an error for an inspection, and a server leaves it for a later start.
fn without_admissions(steps: Vec<Step>, purpose: Purpose) -> Result<Vec<Step>> {
    let adapted = |step| match step {
        Step::Admit { path, replaces: Some(disk), .. } => {
            Some(Ok(Step::Miss { disk, reason: format!("{path:?} is empty") }))
        }
        Step::Admit { path, .. } => (purpose == Purpose::Inspect).then_some(Err(Error::NotMember { path })),
        step => Some(Ok(step)),
    };
    steps.into_iter().filter_map(adapted).collect()
}

/// The components of a starting node that have been started so far.
struct Parts {
    env: Env,
    config: ClusterConfig,
    identity: Identity,
    disk_config: DiskConfig,
    links: Arc<Links>,
    consensus: Arc<MetadataAccess>,
}

impl Parts {
    /// Completes the start. `all` receives the further disks that are opened, so that a failed start can close them.
    async fn finish(self, sites: Vec<Site>, open: &mut OpenDisks, all: &mut Vec<Arc<Disk>>) -> Result<Cluster> {
        let consensus = self.consensus.raft().clone();
        match self.bring_together(sites, open, all).await {
            Ok(cluster) => Ok(cluster),
            Err(error) => {
                if let Err(error) = consensus.close().await {
                    tracing::warn!(%error, "the metadata did not close cleanly");
                }
                Err(error)
            }
        }
    }

    fn node(&self) -> NodeId {
        self.identity.node
    }

    fn address(&self) -> &str {
        self.config.node.as_ref().map_or("", |node| node.address.as_str())
    }

    fn lineage_id(&self) -> u128 {
        let stored = self.identity.file.as_ref().map_or(self.identity.cluster_id, |file| file.lineage_id);
        self.consensus.local().map_or(stored, |local| local.raft.engine().lineage_id())
    }

    fn inspects(&self) -> bool {
        self.config.purpose == Purpose::Inspect
    }

    /// Waits until this node can read its copy of the metadata. Returns whether the node has created the cluster, and
    /// the keeper of its confirmed time.
    async fn join_raft(
        &self,
        local: &LocalCopy,
        sites: &mut [Site],
        open: &mut OpenDisks,
    ) -> Result<(bool, Option<Keeper>)> {
        if self.inspects() && local.raft.has_other_voters(self.node()).await? {
            return Err(Error::NotAlone { node: self.node() });
        }
        if !self.inspects() {
            // A role never changes, so the refusal needs no quorum.
            let nodes: Nodes = documents::read(self.consensus.newest().view.as_ref(), NODES)?;
            nodes.check_role(self.node(), self.config.role())?;
        }
        let is_new = self.node() == BOOTSTRAP_NODE && query::is_blank(self.consensus.newest().view.as_ref())?;
        if self.node() == BOOTSTRAP_NODE {
            local.raft.begin(self.address()).await?;
        }
        self.wait_for_majority(local, sites, open).await?;
        Ok((is_new, if self.inspects() { None } else { Some(self.read_clock(&local.raft, open, is_new).await?) }))
    }

    /// Reconciles the disks with the roster, admits new disks, and starts the background tasks.
    async fn bring_together(
        self,
        mut sites: Vec<Site>,
        open: &mut OpenDisks,
        all: &mut Vec<Arc<Disk>>,
    ) -> Result<Cluster> {
        let (is_new, clock) = match self.consensus.local() {
            Some(local) => self.join_raft(local, &mut sites, open).await?,
            None => (false, None),
        };
        let consensus: Arc<dyn Consensus> = self.consensus.clone();
        let _quorum_wait = self.links.server().map(|_| self.consensus.suspend_timeouts());
        let mut keeper = RosterKeeper::load(consensus.clone(), self.node()).await?;
        self.find_added(&mut keeper, &mut sites).await?;
        let unwanted = sites.iter().filter(|site| is_left_alone(keeper.roster(), site));
        let unwanted: BTreeSet<DiskId> = unwanted.filter_map(Site::disk).collect();
        let opened = open_disks(&self.env, &mut sites, &self.disk_config, open, |disk| !unwanted.contains(&disk)).await;
        *all = open.values().cloned().collect();
        opened?;
        let renewal =
            if self.inspects() { None } else { self.become_member(&consensus, keeper.roster(), &sites).await? };
        refuse(keeper.roster(), &sites)?;
        let mut disks = DiskSet::new(self.env.clone(), self.disk_config.clone(), self.node(), keeper);
        self.consensus
            .witnesses()
            .into_iter()
            .flat_map(|it| it.added().into_keys())
            .for_each(|disk| disks.expect_added(disk, None));

        let mut members: BTreeMap<DiskId, ClusterDisk> = BTreeMap::new();
        let steps = reconcile(disks.roster(), &sites);
        let is_transient = self.consensus.witnesses().is_some_and(Witnesses::is_transient);
        let steps = if is_transient { without_admissions(steps, self.config.purpose)? } else { steps };
        let probes = DiskProbes::new(self.env.clone());
        let check =
            ReplacementCheck { env: &self.env, metadata: &self.consensus, probes: &probes, silent: BTreeSet::new() };
        let steps = Box::pin(check.hold_back(&mut disks, &sites, steps)).await;
        let existing = Pools::read(consensus.read().await?.view.as_ref())?;
        self.note_code_choice(&consensus, existing.as_ref()).await?;
        if let Some(pools) = existing.filter(|_| self.config.role().stores_shards()) {
            confirm_new_disks(&self.env, &self.config, consensus.as_ref(), &pools, &steps).await?;
        }
        let mut admitted = Vec::new();
        for step in steps {
            let is_new = matches!(step, Step::Admit { .. });
            let replaced = if let Step::Admit { replaces, .. } = &step { *replaces } else { None };
            let (id, cluster_disk) = match (disks.perform(step, open).await, replaced) {
                // A replacement that cannot be formatted leaves its predecessor missing. The monitor tries again.
                (Err(error @ Error::Disk(disk::Error::Io { .. })), Some(disk)) => {
                    disks.perform(Step::Miss { disk, reason: error.with_causes() }, open).await?
                }
                (performed, _) => performed?,
            };
            admitted.extend((is_new && cluster_disk.local().is_some()).then(|| cluster_disk.path.clone()));
            members.insert(id, cluster_disk);
        }
        let pools = self.pools(consensus.as_ref(), members.len()).await?;
        let begins = pools.standard().version == 0;
        let publisher = Arc::new(Publisher::new(pools, members.clone()));
        publisher.refresh(consensus.as_ref())?;
        let tables = Arc::new(TableKeeper::new(self.env.clone(), consensus, publisher.clone()));
        let peers = self.links.peers.clone();
        let (additions, wanted) = Additions::queue();
        let cluster = Cluster {
            additions: Arc::new(additions),
            disk_hook: Arc::default(),
            node_queries: Default::default(),
            compactions: Default::default(),
            erasures: Arc::default(),
            served_shards: Arc::default(),
            speed_meter: Arc::new(SpeedMeter::new(self.env.clone(), publisher.clone(), peers.clone())),
            paused: watch::Sender::new(PausedWork::default()),
            availability_tracker: AvailabilityTracker::default(),
            stored_bytes: Default::default(),
            leaving: watch::Sender::new(false),
            role: self.config.role(),
            cluster_id: self.identity.cluster_id,
            consensus: self.consensus.clone(),
            publisher: publisher.clone(),
            tables: tables.clone(),
            read_watermarks: Arc::new(ReadWatermarks::new(self.env.clone(), self.node(), peers)),
            links: self.links.clone(),
            env: self.env.clone(),
            mirror_count: self.config.meta.mirror_count,
            has_redundant_volumes: self.config.has_redundant_volumes,
            is_code_given: self.config.profile.is_some(),
            listed_count: self.config.node.iter().flat_map(|node| &node.discovery).map(|all| all.listed.len()).sum(),
            log_segment_bytes: self.config.meta.log_segment_bytes,
            has_new_disks: !admitted.is_empty(),
            is_new,
            stopping: watch::Sender::new(false),
            tasks: self.links.jobs.group(),
        };
        if self.inspects() {
            return Ok(cluster);
        }
        disks.note_states(&members).await?;
        for path in admitted {
            // The new directories need a copy of the node file, which was written before they were formatted.
            let others =
                members.values().map(|cluster_disk| cluster_disk.path.clone()).filter(|other| *other != path).collect();
            copy_node_file(&self.env, others, path).await;
        }
        let (env, found) = (self.env.clone(), sites.clone());
        let mut monitor = Monitor {
            mount_depth_max: self.env.blocking(move || mount_depth_max(&env, &found)).await,
            env: self.env.clone(),
            config: self.config.clone(),
            cluster_id: self.identity.cluster_id,
            directories: sites.into_iter().map(|site| site.path).collect(),
            additions: wanted,
            disk_hook: cluster.disk_hook.clone(),
            node_file_turn: self.links.node_file_turn.clone(),
            disks,
            publisher,
            consensus: self.consensus.clone(),
            asides: BTreeMap::new(),
            leftovers: BTreeSet::new(),
            scrub: MetadataScrub::new(self.env.clock.monotonic(), self.config.log_reread_period),
            mirror_errors: BTreeMap::new(),
            reclaim_at: Duration::ZERO,
            turns: BTreeMap::new(),
            probes,
            retries: BTreeMap::new(),
            devices: BTreeMap::new(),
            added_lists: BTreeMap::new(),
            usages: BTreeMap::new(),
            erasures: cluster.erasures.clone(),
            released: BTreeSet::new(),
        };
        monitor.note_acceptance().await?;
        for (id, cluster_disk) in &members {
            let Some(disk) = cluster_disk.local() else { continue };
            match monitor.receive(*id, &cluster_disk.path).await {
                Err(error @ (Error::Io { .. } | Error::Disk(_))) => {
                    monitor.take_out(*id, cluster_disk, disk, error.with_causes()).await;
                }
                received => received?,
            }
        }
        self.leave_alone(monitor.places(), std::mem::take(open)).await;
        monitor.tell_witnesses().await;
        if let Some(clock) = clock {
            cluster.tasks.draining_service("clock-file", |job, _| {
                clock.run(job, cluster.publisher.clone(), cluster.stopping.subscribe())
            });
        }
        if let Some(record) = self.config.record.clone() {
            let own = (self.identity.cluster_id, self.node());
            let keeper = RecordKeeper::begin(&self.env, record, own, &cluster.topology(), self.address()).await;
            cluster.tasks.draining_service("store-record", |job, _| {
                keeper.run(job, cluster.publisher.clone(), cluster.stopping.subscribe())
            });
        }
        self.begin_to_watch(&cluster, monitor, renewal, begins).await?;
        Ok(cluster)
    }

    /// Finds the disks that operators added at run time, as if their directories were configured. The roster of a moved
    /// or copied store gets its new paths first.
    async fn find_added(&self, keeper: &mut RosterKeeper, sites: &mut Vec<Site>) -> Result<()> {
        let (env, roster, found) = (self.env.clone(), keeper.roster().clone(), sites.clone());
        let (is_copy, relocated) = (self.env)
            .blocking(move || (is_beside_original(&env, &roster, &found), relocated_entries(&env, &roster, &found)))
            .await;
        if is_copy {
            // The stamps cannot show this for a clone of a volume, or for the disks of an earlier release.
            copy::mark_as_copied(self.consensus.clone(), self.node()).await?;
        }
        let relocate = |roster: &mut Roster| {
            for (entry, new) in roster.disks.iter_mut().filter_map(|(id, entry)| Some((entry, relocated.get(id)?))) {
                (entry.path, entry.is_added) = (new.path.clone(), new.is_added);
            }
        };
        keeper.change(relocate).await?;
        let mut paths = keeper.roster().added();
        paths.retain(|path| sites.iter().all(|site| site.path != *path));
        let survey_env = self.env.clone();
        let others: Vec<PathBuf> = sites.iter().map(|site| site.path.clone()).collect();
        let mut added = self.env.blocking(move || survey(&survey_env, &paths, &others)).await?;
        for (one, other) in added.iter().flat_map(|one| sites.iter().map(move |other| (one, other))) {
            if let (Found::Disk(same), Found::Disk(known)) = (&one.found, &other.found)
                && same == known
            {
                return Err(Error::DuplicateDisk { first: other.path.clone(), second: one.path.clone() });
            }
        }
        sites.append(&mut added);
        Ok(())
    }

    /// Closes the disks that were removed, or are offline and were declared lost, but that the epoch still lists. They
    /// get the epoch that excludes them first.
    async fn leave_alone(&self, mut disks: BTreeMap<DiskId, Place>, removed: OpenDisks) {
        for (id, disk) in &removed {
            tracing::warn!(path = %disk.path().display(), "ignoring a disk that was removed or is offline");
            disks.insert(*id, Place { path: disk.path().into(), ..Place::default() });
        }
        if let Some(local) = self.consensus.local().filter(|_| !removed.is_empty()) {
            local.witnesses.update(disks, removed.keys().copied().collect()).await;
            removed.values().for_each(|disk| local.raft.engine().retire_mirror(&meta_directory(disk.path())));
        }
        close_disks(removed.into_values()).await;
    }

    /// Initializes the confirmed time. A new store ignores the log's clock, because its first entries confirm nothing
    /// and would make the confirmed time lag by the duration of the startup.
    async fn read_clock(&self, raft: &RaftConsensus, open: &OpenDisks, is_new: bool) -> Result<Keeper> {
        let disks = open.values().map(|disk| disk.path().to_path_buf()).collect();
        let log = if is_new { None } else { query::last_change(self.consensus.newest().view.as_ref())? };
        let keeper = Keeper::begin(&self.env, raft.timekeeper().clone(), disks, log).await;
        if raft.has_other_voters(self.node()).await? {
            raft.timekeeper().forget_predecessor();
        }
        Ok(keeper)
    }

    /// Waits until a quorum is available and the metadata can be read. Returns immediately on a standalone node.
    async fn wait_for_majority(&self, local: &LocalCopy, sites: &mut [Site], open: &mut OpenDisks) -> Result<()> {
        let mut attempts = 0_u32;
        loop {
            match self.consensus.read().await {
                Ok(_) => return Ok(()),
                Err(error @ (meta::Error::NoQuorum | meta::Error::Overloaded)) if self.links.server().is_some() => {
                    if attempts.is_multiple_of(8) {
                        if self.links.peers.report_removal().await {
                            return Err(Error::Removed { node: self.node() });
                        }
                        tracing::warn!(%error, "waiting for a quorum of voters");
                    }
                    self.relieve_full_mirrors(local, sites, open).await?;
                    attempts += 1;
                    self.env.clock.sleep(WAIT_BACKOFF).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Records this node's address, rack and role in the list of nodes. A node with an address also gets a new
    /// certificate.
    async fn become_member(
        &self,
        consensus: &Arc<dyn Consensus>,
        roster: &Roster,
        sites: &[Site],
    ) -> Result<Option<Renewal>> {
        let rack = self.config.node.as_ref().map_or("", |node| node.rack.as_str());
        let (id, address, role) = (self.node().0, self.address(), self.config.role());
        if role != Role::All {
            level::require(consensus.newest().view.as_ref(), level::ROLES)?;
        }
        let enter = |nodes: &mut Nodes| {
            if nodes.removed.contains(&id) {
                return Err(Error::Removed { node: NodeId(id) });
            }
            // Disks that a node had before its record may hold shards.
            let first_role = if roster.disks.is_empty() && role.stores_metadata() { role } else { Role::All };
            let record = nodes.members.entry(id).or_insert(NodeRecord { role: first_role, ..NodeRecord::default() });
            record.address = address.to_owned();
            match rack {
                "" => {}
                "-" => record.rack.clear(),
                name => record.rack = name.to_owned(),
            }
            nodes.check_role(NodeId(id), role)?;
            Ok(nodes.clone())
        };
        let nodes = documents::change(consensus, NODES, enter).await?;
        if address.is_empty() {
            let is_alone = nodes.members.len() == 1;
            return if is_alone { Ok(None) } else { Err(Error::NeedsAddress { node: self.node() }) };
        }
        let issuer = Issuer {
            env: self.env.clone(),
            cluster_id: self.identity.cluster_id,
            node: self.node(),
            address: address.to_owned(),
            consensus: self.consensus.clone(),
            links: self.links.clone(),
            lineage_id: self.lineage_id(),
            storage_key: self.identity.storage_key(),
        };
        let directories =
            sites.iter().filter(|site| !is_left_alone(roster, site)).map(|site| site.path.clone()).collect();
        let before = self.identity.file.as_ref().map(|file| &file.credentials);
        Renewal::start(issuer, before, directories).await.map(Some)
    }

    /// Records whether the erasure code follows the hardware. An existing store starts even if it cannot be changed.
    async fn note_code_choice(&self, consensus: &Arc<dyn Consensus>, pools: Option<&Pools>) -> Result<()> {
        let is_responsible =
            if pools.is_some() { self.consensus.local().is_some() } else { self.node() == BOOTSTRAP_NODE };
        if !is_responsible || self.inspects() {
            return Ok(());
        }
        match CodeChoice::note_start(consensus, &self.config, pools).await {
            Err(error @ (Error::Meta(_) | Error::Refused { .. })) if pools.is_some() => {
                tracing::warn!(%error, "cannot record whether the erasure code is pinned");
                Ok(())
            }
            noted => noted,
        }
    }

    /// Loads the pools, or returns a vacant first table for a new cluster.
    async fn pools(&self, consensus: &dyn Consensus, disks: usize) -> Result<Pools> {
        loop {
            let pools = Pools::read(consensus.read().await?.view.as_ref())?;
            match pools {
                Some(pools) => {
                    self.config.profile.map_or(Ok(()), |wanted| pools.check_profile(wanted))?;
                    return Ok(pools);
                }
                None if self.node() == BOOTSTRAP_NODE => {
                    let profile = initial_profile(&self.config, disks)?;
                    return Ok(Pools::first(Table::vacant(profile, disks.max(profile.shards()))));
                }
                // The bootstrap node was interrupted before it stored the first placement table, so this node waits for
                // it.
                None => self.env.clock.sleep(WAIT_BACKOFF).await,
            }
        }
    }
}
