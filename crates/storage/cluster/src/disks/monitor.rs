//! The disk monitor, a periodic task on every node.
//!
//! It takes failed disks out of service, reopens disks that return, admits empty directories as replacements, and marks
//! missing disks as absent. It also erases removed disks, keeps the metadata mirrored and scrubs it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, DiskIdentity, Usage};
use env::{Backoff, CoveragePoint, Env};
use meta::Consensus;
use parking_lot::Mutex;
use placement::{DiskId, NodeId};
use tokio::sync::{mpsc, watch};

use crate::config::ClusterConfig;
use crate::disks::additions::Addition;
use crate::disks::cluster_disk::ClusterDisk;
use crate::disks::metadata_scrub::MetadataScrub;
use crate::disks::probes::DiskProbes;
use crate::disks::replacement::ReplacementCheck;
use crate::disks::state::{DesiredState, ObservedState};
use crate::disks::wipe::{Outcomes, second_use};
use crate::disks::{Device, DiskSet, Found, OFFLINE, Roster, Site, Step, look, meta_directory, reconcile};
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::bootstrap::copy_node_file;
use crate::membership::nodes::{NODES, Nodes};
use crate::metadata_access::MetadataAccess;
use crate::topology::Publisher;
use crate::witness::{AsideCopy, Witnesses};

/// Maximum backoff between attempts to return a disk or a mirror to service.
const BACKOFF_MAX: Duration = Duration::from_secs(5 * 60);

/// The longest time for which a task waits for a step of several disk calls. Each call has its own deadline.
const DISK_TIMEOUT: Duration = Duration::from_secs(30);

/// Free space above the reserve that a full disk needs to accept shards again. A disk grows in steps of this size.
const SPACE_MIN: u64 = 16 << 20;

/// A callback that prepares the directory of a disk that enters service.
pub(crate) type DiskHook = Arc<dyn Fn(&Path) -> std::io::Result<()> + Send + Sync>;

/// The task that watches this node's disks.
pub(crate) struct Monitor {
    pub(crate) env: Env,
    pub(crate) config: ClusterConfig,
    pub(crate) cluster_id: u128,
    /// The resolved paths of the storage directories, both configured and added.
    pub(crate) directories: Vec<PathBuf>,
    /// See [`Site::discount_bare_mount`].
    pub(crate) mount_depth_max: Option<usize>,
    /// Operators' requests to add directories.
    pub(crate) additions: mpsc::Receiver<Addition>,
    pub(crate) disk_hook: Arc<Mutex<Option<DiskHook>>>,
    /// See [`crate::links::Links::node_file_turn`].
    pub(crate) node_file_turn: Arc<tokio::sync::Mutex<()>>,
    pub(crate) disks: DiskSet,
    pub(crate) publisher: Arc<Publisher>,
    pub(crate) consensus: Arc<MetadataAccess>,
    /// The mirrors that are set aside on each open disk.
    pub(crate) asides: BTreeMap<DiskId, Vec<AsideCopy>>,
    /// The mirrors that disks had when they entered service. Those that the engine does not use are outdated.
    pub(crate) leftovers: BTreeSet<PathBuf>,
    pub(crate) scrub: MetadataScrub,
    /// The failures to maintain the mirrors that await a retry, by directory.
    pub(crate) mirror_errors: BTreeMap<PathBuf, String>,
    /// When a full disk may next cause a collection of the metadata, on the monotonic clock.
    pub(crate) reclaim_at: Duration,
    /// The turn to compact on each file system, by its device number.
    pub(crate) turns: BTreeMap<u64, disk::CompactionTurn>,
    /// Runs probes on directories whose disks may hang.
    pub(crate) probes: DiskProbes,
    /// The retry backoff of each directory whose disk or mirror failed to return to service.
    pub(crate) retries: BTreeMap<PathBuf, Retry>,
    /// The device of each open disk.
    pub(crate) devices: BTreeMap<DiskId, Device>,
    /// The list of added disks that each open disk is known to have.
    pub(crate) added_lists: BTreeMap<DiskId, Vec<u8>>,
    /// The usage of each open disk that has reported it in the current round.
    pub(crate) usages: BTreeMap<DiskId, Usage>,
    pub(crate) erasures: Arc<Outcomes>,
    /// The disks whose removal this node has seen since its start.
    pub(crate) released: BTreeSet<DiskId>,
}

/// The backoff before the next attempt to return a disk or a mirror to service.
#[derive(Clone, Copy)]
pub(crate) struct Retry {
    until: Duration,
    /// The number of consecutive failures before the last one.
    earlier_failures: u32,
}

impl Monitor {
    /// Runs the disk monitor until `stopping` is set.
    pub(crate) async fn run(mut self, job: jobs::JobHandle, mut stopping: watch::Receiver<bool>) {
        loop {
            let looked = self.look().await;
            if let Err(error) = &looked {
                tracing::error!(%error, "disk monitoring failed: retrying later");
            }
            match self.scrub.error().or(self.mirror_errors.values().next()).filter(|_| looked.is_ok()) {
                Some(error) => job.fail(error),
                None => job.record(&looked),
            }
            let addition = tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                Some(addition) = self.additions.recv() => addition,
                () = self.env.clock.sleep(self.config.probe_interval) => continue,
            };
            self.handle_addition(addition).await;
        }
    }

    /// Runs one round of monitoring this node's disks.
    pub(crate) async fn look(&mut self) -> Result<()> {
        if let Some(local) = self.consensus.local() {
            // This call makes a full metadata engine reclaim the space of deleted records. No command may arrive on
            // this node to trigger that.
            local.raft.engine().has_space();
            local.raft.admission().note_space();
        }
        let earlier_usages = std::mem::take(&mut self.usages);
        let view = self.consensus.newest().view;
        self.disks.refresh(view.as_ref())?;
        for (id, cluster_disk) in self.publisher.current().disks().clone() {
            let Some(disk) = cluster_disk.local() else { continue };
            if self.disks.reason_to_leave(id).is_some() {
                // The disk gets the epoch that excludes it, so that the others need not be a majority.
                self.tell_witnesses().await;
            }
            match self.disks.reason_to_leave(id).filter(|_| !self.consensus.is_witness(id)) {
                Some(reason) => self.take_out(id, &cluster_disk, disk, reason.to_owned()).await,
                None => self.check(id, &cluster_disk, disk).await,
            }
            if earlier_usages.get(&id).zip(self.usages.get(&id)).is_some_and(|(then, now)| then.extents == now.extents)
            {
                disk.seal_if_sparse();
            }
        }
        // Disks that fail together leave the epoch together.
        self.tell_witnesses().await;
        if self.consensus.witnesses().is_some_and(Witnesses::is_read_only) {
            return Ok(());
        }
        self.forget_removed().await;
        self.welcome().await?;
        self.note_desired_states(&documents::read(view.as_ref(), NODES)?);
        if super::relief::is_outgrown(&self.consensus, self.disks.node()) {
            // The node cannot commit the states of its disks until a mirror has space.
            self.mirror().await;
            return Ok(());
        }
        let cluster_disks = self.publisher.current().disks().clone();
        self.disks.note_states(&cluster_disks).await?;
        self.mirror().await;
        self.note_kinds().await?;
        self.delete_confirmed_copies().await?;
        if self.consensus.local().is_some() {
            self.scrub_pack().await;
            self.scrub_log().await;
        }
        Ok(())
    }

    /// Checks an open disk and publishes its state. Takes it out of service if it has failed or missed a deadline.
    async fn check(&mut self, id: DiskId, cluster_disk: &ClusterDisk, disk: &Arc<Disk>) {
        let doubt = match disk.check().await {
            disk::DiskState::InService => None,
            disk::DiskState::Suspect { reason } => Some(reason),
            disk::DiskState::Failed { reason } => return self.take_out(id, cluster_disk, disk, reason).await,
            disk::DiskState::Closed => return,
        };
        // If the disk cannot report its usage, the next check detects the failure.
        let usage = disk.usage().await.ok();
        self.usages.extend(usage.map(|usage| (id, usage)));
        // The state refers to the space for shards. The metadata engine reports the space for its mirrors itself.
        let full = match self.config.role().stores_shards() {
            true => usage.is_some_and(is_full),
            false => {
                self.publisher.current().is_stand_in(id) && usage.is_some_and(|it| it.full || it.available < it.reserve)
            }
        };
        let observed = match doubt {
            Some(_) => ObservedState::Suspect { full },
            None => ObservedState::InService { full },
        };
        let reason = doubt.unwrap_or_default();
        if cluster_disk.state().observed() == observed && cluster_disk.reason() == reason {
            return;
        }
        match observed {
            ObservedState::Suspect { .. } => tracing::warn!(disk = %id, reason, "disk is suspect"),
            _ if full && !cluster_disk.state().is_full() => {
                tracing::warn!(disk = %id, "disk is full and accepts no new data")
            }
            _ => tracing::info!(disk = %id, "disk is healthy"),
        }
        self.publisher.change_disks(|cluster_disks| {
            if let Some(cluster_disk) = cluster_disks.get_mut(&id) {
                cluster_disk.see(observed, reason);
            }
        });
    }

    pub(crate) async fn take_out(&mut self, id: DiskId, cluster_disk: &ClusterDisk, disk: &Disk, reason: String) {
        tracing::error!(disk = %id, path = %cluster_disk.path.display(), reason, "disk is out of service");
        CoveragePoint::DiskTakenOut.note();
        self.back_off(&cluster_disk.path);
        self.publisher.change_disks(|cluster_disks| {
            if let Some(cluster_disk) = cluster_disks.get_mut(&id) {
                cluster_disk.take_out(reason);
            }
        });
        if let Some(local) = self.consensus.local() {
            local.raft.engine().retire_mirror(&meta_directory(&cluster_disk.path));
        }
        if let Err(error) = disk.close().await {
            tracing::debug!(disk = %id, %error, "failed disk did not close cleanly");
        }
    }

    /// Publishes the desired states of the local disks.
    fn note_desired_states(&self, nodes: &Nodes) {
        let topology = self.publisher.current();
        let own = topology.disks().iter().filter(|(_, cluster_disk)| cluster_disk.node == self.disks.node());
        let desired = |id| nodes.desired_state(self.disks.node(), self.disks.desired_state(id));
        let changed = own.filter(|(id, cluster_disk)| cluster_disk.state().desired() != desired(**id));
        let changed: Vec<DiskId> = changed.map(|(id, _)| *id).collect();
        if changed.is_empty() {
            return;
        }
        self.publisher.change_disks(|cluster_disks| {
            for id in &changed {
                if let Some(cluster_disk) = cluster_disks.get_mut(id) {
                    cluster_disk.want(desired(*id));
                }
            }
        });
    }

    /// Closes the mirrors of removed disks, and then drops the disks from the topology.
    async fn forget_removed(&mut self) {
        let topology = self.publisher.current();
        let own = topology.disks().iter().filter(|(_, disk)| disk.node == self.disks.node() && disk.local().is_none());
        let removed = own.filter(|(id, _)| self.disks.desired_state(**id) == DesiredState::Removed);
        let removed: Vec<_> = removed.map(|(id, disk)| (*id, disk.path.clone())).collect();
        for (id, path) in removed {
            let closed = match self.consensus.local() {
                Some(local) => local.raft.engine().close_mirror(&meta_directory(&path)).await,
                None => Ok(()),
            };
            match closed {
                Ok(()) => {
                    self.publisher.change_disks(|cluster_disks| cluster_disks.retain(|other, _| *other != id));
                    // During the backoff, the disk would count as absent and not be erased.
                    self.retries.remove(&path);
                    // The disk was listed since this node's start, so its removal is later than its addition.
                    self.released.insert(id);
                    let (env, at) = (self.env.clone(), path.clone());
                    let identity = DiskIdentity { cluster_id: self.cluster_id, disk_id: id.0 };
                    if let Some(Err(error)) =
                        self.probes.run(&path, move || second_use::unmark(&env, &at, identity)).await
                    {
                        tracing::warn!(disk = %id, %error, "cannot mark a removed disk for its erasure");
                    }
                }
                Err(error) => tracing::warn!(disk = %id, %error, "cannot close the mirror of a removed disk"),
            }
        }
    }

    /// Erases removed disks, reopens disks that have returned, and admits replacements for lost disks.
    async fn welcome(&mut self) -> Result<()> {
        let cluster_disks = self.publisher.current().disks().clone();
        let mut sites = Vec::new();
        let own = || cluster_disks.values().filter(|disk| disk.node == self.disks.node());
        let is_any_missing = own().any(|disk| disk.local().is_none());
        let roster = self.disks.roster();
        let is_unused = |path: &PathBuf| {
            roster.at(path).is_some_and(|(_, entry)| entry.state.is_removed())
                && !is_any_missing
                && own().all(|disk| disk.path != *path)
        };
        let awaits_erasure =
            |path: &PathBuf| roster.disks.iter().any(|(id, it)| it.path == *path && !self.erasures.is_finished(*id));
        // An inspection can make the unmount of a removed disk fail. A missing disk may return in its place, however.
        let mut directories = self.directories.clone();
        directories.retain(|path| !is_unused(path) || awaits_erasure(path));
        let unused = Vec::from_iter(directories.iter().filter(|path| is_unused(path)).cloned());
        for path in directories {
            sites.push(self.site(path, &cluster_disks).await);
        }
        self.erase_removed(&sites).await;
        sites.retain(|site| !unused.contains(&site.path));
        let (steps, silent) = (reconcile(self.disks.roster(), &sites), self.silent_disks());
        let check = ReplacementCheck { env: &self.env, metadata: &self.consensus, probes: &self.probes, silent };
        for step in check.hold_back(&mut self.disks, &sites, steps).await {
            let path = match &step {
                Step::Keep { disk, .. }
                    if cluster_disks.get(disk).is_some_and(|cluster_disk| cluster_disk.disk().is_some()) =>
                {
                    continue;
                }
                Step::Keep { disk, .. } if self.disks.desired_state(*disk).is_offline() => {
                    self.miss(*disk, OFFLINE);
                    continue;
                }
                Step::Keep { path, .. } => path.clone(),
                Step::Admit { formatted: None, replaces: None, .. } => continue,
                Step::Admit { path, .. } => path.clone(),
                Step::Miss { disk, reason } => {
                    let path = self.disks.roster().disks.get(disk).map(|entry| &entry.path);
                    if path.is_none_or(|path| !self.is_backing_off(path)) {
                        self.miss(*disk, reason);
                    }
                    continue;
                }
            };
            if self.is_backing_off(&path) {
                continue;
            }
            // A disk that was declared lost while this node was partitioned is still open. It rejoins without being
            // reopened.
            let mut open = match &step {
                Step::Admit { formatted: Some(disk), .. } => {
                    let local = cluster_disks.get(disk).and_then(ClusterDisk::local);
                    local.map(|local| (*disk, local.clone())).into_iter().collect()
                }
                _ => BTreeMap::new(),
            };
            match self.disks.perform(step, &mut open).await {
                // A failure to take the disk into service is logged, and a later monitoring round tries again.
                Ok((id, cluster_disk)) => drop(self.take_in(id, cluster_disk).await),
                Err(Error::Disk(error)) => {
                    tracing::warn!(path = %path.display(), %error, "cannot put the disk into service");
                    self.back_off(&path);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Returns the disks of the cluster that do not respond.
    pub(super) fn silent_disks(&self) -> BTreeSet<DiskId> {
        self.publisher.current().disks().iter().filter(|(_, disk)| !disk.is_responsive()).map(|(id, _)| *id).collect()
    }

    pub(super) async fn site(&mut self, path: PathBuf, cluster_disks: &BTreeMap<DiskId, ClusterDisk>) -> Site {
        let here =
            cluster_disks.iter().find(|(_, cluster_disk)| cluster_disk.path == path && cluster_disk.local().is_some());
        if let Some((id, _)) = here {
            let identity = DiskIdentity { cluster_id: self.cluster_id, disk_id: id.0 };
            return Site { path, found: Found::Disk(identity), is_mount_point: false };
        }
        let (env, at, start) = (self.env.clone(), path.clone(), self.consensus.start_number());
        let looked = match self.is_backing_off(&path) {
            true => None,
            false => {
                let depth_max = self.mount_depth_max;
                let inspect = move || {
                    let mut site = look(&env, &at, start)?;
                    site.discount_bare_mount(&env, depth_max);
                    Ok(site)
                };
                let looked = self.probes.run(&path, inspect).await;
                if looked.is_none() {
                    self.back_off(&path);
                }
                looked
            }
        };
        let unreadable = |error| Site { path: path.clone(), found: Found::Unreadable(error), is_mount_point: false };
        let site = match looked {
            Some(Ok(site)) => site,
            Some(Err(Error::Disk(error))) => unreadable(error),
            Some(Err(_)) => Site { path, found: Found::Nothing, is_mount_point: false },
            None => {
                unreadable(disk::Error::Failed { path: path.clone(), reason: "the disk is not responding".to_owned() })
            }
        };
        match site.found {
            Found::Disk(identity) if identity.cluster_id != self.cluster_id => {
                let (path, found, expected) = (site.path.clone(), identity.cluster_id, self.cluster_id);
                let found = Found::Unreadable(disk::Error::AnotherCluster { path, found, expected });
                Site { found, ..site }
            }
            _ => site,
        }
    }

    pub(crate) async fn take_in(&mut self, id: DiskId, cluster_disk: ClusterDisk) -> Result<()> {
        let path = cluster_disk.path.clone();
        self.erasures.forget(id);
        if let Err(error) = self.receive(id, &path).await {
            if let Some(disk) = cluster_disk.local() {
                self.take_out(id, &cluster_disk, disk, error.with_causes()).await;
            }
            return Err(error);
        }
        tracing::info!(disk = %id, path = %cluster_disk.path.display(), "disk is in service");
        let (node, roster) = (self.disks.node(), self.disks.roster());
        self.publisher.change_disks(|cluster_disks| {
            cluster_disks.insert(id, cluster_disk.clone());
            leave_replaced(cluster_disks, roster, node);
        });
        let topology = self.publisher.current();
        let others = topology.local_disks().map(|disk| disk.path().to_path_buf());
        let others = others.filter(|other| *other != path).collect();
        let writing = self.node_file_turn.lock().await;
        copy_node_file(&self.env, others, path).await;
        drop(writing);
        // The disk becomes a witness last, because a start may then rely on its node file and its keys.
        self.run_disk_hook(id, &cluster_disk).await?;
        self.tell_witnesses().await;
        Ok(())
    }

    async fn run_disk_hook(&mut self, id: DiskId, cluster_disk: &ClusterDisk) -> Result<()> {
        let hook = self.disk_hook.lock().clone();
        let (Some(hook), Some(disk), path) = (hook, cluster_disk.local(), cluster_disk.path.clone()) else {
            return Ok(());
        };
        let reason = match self.probes.run(&cluster_disk.path, move || hook(&path)).await {
            Some(Ok(())) => return Ok(()),
            Some(Err(error)) => error.to_string(),
            None => "the disk is not responding".to_owned(),
        };
        self.take_out(id, cluster_disk, disk, reason.clone()).await;
        Err(disk::Error::Failed { path: cluster_disk.path.clone(), reason }.into())
    }

    fn miss(&mut self, id: DiskId, reason: &str) {
        let topology = self.publisher.current();
        if topology
            .disks()
            .get(&id)
            .is_some_and(|cluster_disk| cluster_disk.disk().is_none() && cluster_disk.reason() == reason)
        {
            return;
        }
        tracing::warn!(disk = %id, reason, "disk is still missing");
        self.publisher.change_disks(|cluster_disks| {
            if let Some(cluster_disk) = cluster_disks.get_mut(&id) {
                cluster_disk.take_out(reason.to_owned());
            }
        });
    }

    pub(super) fn is_backing_off(&self, path: &PathBuf) -> bool {
        self.retries.get(path).is_some_and(|retry| self.env.clock.monotonic() < retry.until)
    }

    /// Doubles the retry backoff of the storage directory `path`. The backoff is reset if the directory has not failed
    /// for a long time.
    pub(super) fn back_off(&mut self, path: &PathBuf) {
        let now = self.env.clock.monotonic();
        let recent = self.retries.get(path).filter(|retry| now < retry.until + BACKOFF_MAX);
        let earlier_failures = recent.map_or(0, |retry| retry.earlier_failures.saturating_add(1));
        let backoff = Backoff { first: self.config.probe_interval, max: BACKOFF_MAX };
        self.retries.insert(path.clone(), Retry { until: now + backoff.delay(earlier_failures), earlier_failures });
    }
}

/// Drops the disks of `node` that are no longer in the roster because they were replaced. Using the roster also covers
/// replacements that were committed after their proposer had timed out.
fn leave_replaced(cluster_disks: &mut BTreeMap<DiskId, ClusterDisk>, roster: &Roster, node: NodeId) {
    cluster_disks.retain(|disk, cluster_disk| cluster_disk.node != node || roster.disks.contains_key(disk));
}

/// Returns whether the disk should get no new shards. The disk's own `full` flag stays set until its next write, so
/// free space takes precedence over it.
fn is_full(usage: Usage) -> bool {
    usage.full && usage.available < usage.reserve + SPACE_MIN
}

/// Awaits `pending` with the disk timeout. Returns `None` after that time.
pub(crate) async fn with_timeout<T>(env: &Env, pending: impl Future<Output = T>) -> Option<T> {
    env::timeout(env.clock.as_ref(), DISK_TIMEOUT, pending).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disks::Entry;

    #[test]
    fn disks_that_left_the_roster_are_let_go_of_and_those_of_other_nodes_are_theirs_to_judge() {
        let absent = |node, disk| (DiskId(disk), ClusterDisk::absent(NodeId(node), "/disk".into(), "gone".to_owned()));
        let mut cluster_disks = BTreeMap::from([absent(1, 1), absent(1, 2), absent(2, 3)]);
        let mut roster = Roster::default();
        roster.disks.insert(DiskId(2), Entry::default());
        leave_replaced(&mut cluster_disks, &roster, NodeId(1));
        assert_eq!(cluster_disks.into_keys().collect::<Vec<_>>(), [DiskId(2), DiskId(3)]);
    }
}
