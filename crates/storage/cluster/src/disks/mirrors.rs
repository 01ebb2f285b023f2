//! Decides how many metadata mirrors a node has, and adds, moves and releases them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use env::Bug;
use meta_engine::MirrorHealth;
use placement::{DiskId, NodeId, Profile};

use super::cluster_disk::ClusterDisk;
use super::drives::drive_numbers;
use super::kind::{HDD, SSD, inspect_devices};
use super::mirror_choice::{Candidate, CandidateSpace, choose, collection_space};
use super::monitor::{Monitor, with_timeout};
use super::open::meta_directory;
use crate::admin::FileSystemSpace;
use crate::cluster::Cluster;
use crate::health::metadata::MetadataReport;
use crate::membership::fleet::Fleet;
use crate::metadata_access::MetadataAccess;
use crate::raft::RaftConsensus;
use crate::topology::Topology;

/// The interval between collections of the metadata on a full disk is one second for this many bytes of packs, so that
/// marking takes a small share of the time.
const RECLAIM_BYTES_PER_SECOND: u64 = 32 << 20;
const RECLAIM_INTERVAL_MIN: Duration = Duration::from_secs(5);

/// The metadata mirrors of the nodes, compared with the target number under one topology.
pub struct MetadataMirrors<'a> {
    cluster: &'a Cluster,
    topology: Arc<Topology>,
    /// The target number of mirrors on a node that has enough disks.
    pub(crate) target: usize,
}

/// Returns the number of mirrors on each of `nodes` with which the metadata outlasts the stripes of `profile`.
///
/// A quorum of `voters` must survive the loss of as many disks as there are parity shards. A node that loses all its
/// mirrors also takes its shards with it, so it needs a mirror for each of its shards of a stripe. The planner gives
/// a node up to as many shards as the parity, and more if the nodes are few.
pub(crate) fn mirrors_for(profile: Profile, voters: usize, nodes: usize) -> usize {
    let fatal_disks = usize::from(profile.parity()) + 1;
    let for_quorum = fatal_disks.div_ceil(voters.div_ceil(2).max(1));
    for_quorum.max(profile.shards().div_ceil(nodes.max(1)).clamp(fatal_disks - 1, fatal_disks))
}

/// Returns the number of mirrors that a node needs for a pool with `profile`.
fn mirrors_of_profile(profile: Profile, topology: &Topology, consensus: &RaftConsensus) -> usize {
    let nodes: BTreeSet<NodeId> = topology.shard_disks().map(|(_, disk)| disk.node).collect();
    mirrors_for(profile, consensus.metrics().borrow().membership_config.voter_ids().count(), nodes.len())
}

/// Returns the target number of mirrors: `configured`, or more if the parity of a pool requires it.
pub(crate) fn mirrors_wanted(configured: usize, topology: &Topology, access: &MetadataAccess) -> usize {
    let Some(local) = access.local() else { return 0 };
    topology
        .tables()
        .map(|table| mirrors_of_profile(table.profile(), topology, &local.raft))
        .fold(configured, usize::max)
}

/// Returns the draining disks of this `node` on which it needs no mirror. Such a disk holds none, or the disks that
/// stay have all their mirrors: `target`, or one each.
pub(crate) fn released_disks(
    node: NodeId,
    mirrors: &[MirrorHealth],
    topology: &Topology,
    fleet: &Fleet,
    target: usize,
) -> BTreeSet<DiskId> {
    let mirror_on = |id: &DiskId| {
        let directory = meta_directory(topology.disks().get(id)?.local()?.path());
        mirrors.iter().find(|mirror| mirror.in_service && mirror.directory == directory)
    };
    let own = fleet.disks().filter(|(owner, _, _)| *owner == node);
    let states = own.map(|(_, id, entry)| (id, fleet.state(node, entry, &BTreeSet::new())));
    let (draining, others): (Vec<_>, Vec<_>) = states.partition(|(_, state)| state.is_draining());
    let staying = || others.iter().filter(|(_, state)| state.is_responsive()).map(|(id, _)| id);
    let complete = staying().filter_map(mirror_on).filter(|mirror| mirror.complete).count();
    let is_replaced = target.min(staying().count()) <= complete;
    draining.into_iter().map(|(id, _)| id).filter(|id| is_replaced || mirror_on(id).is_none()).collect()
}

impl Monitor {
    /// Adds metadata mirrors on the disks that should hold one, and then releases the surplus mirrors. Finally, keeps
    /// shards out of the space that the mirrors need.
    pub(crate) async fn mirror(&mut self) {
        // This round repeats each failed step whose backoff has ended, if the step is still needed.
        let errors = std::mem::take(&mut self.mirror_errors).into_iter();
        self.mirror_errors = errors.filter(|(directory, _)| self.is_backing_off(directory)).collect();
        inspect_devices(&self.env, &self.probes, &self.publisher.current(), &mut self.devices).await;
        let topology = self.publisher.current();
        self.tune_disks(&topology);
        // The next start must find a mirror on an added disk.
        self.list_added_disks(&topology).await;
        self.measure_new_disks(&topology).await;
        if self.consensus.local().is_none() {
            return self.keep_space_free(&topology);
        }
        let count = mirrors_wanted(self.config.meta.mirror_count, &topology, &self.consensus);
        let stored_bytes = self.consensus.raft().engine().space().stored_bytes;
        let (chosen, mut others) = choose(self.candidates(&topology, stored_bytes), count, stored_bytes);
        if Bug::MirrorReleasedEarly.is_injected() {
            self.release_mirrors(&[], &others).await;
        }
        for candidate @ Candidate { directory, .. } in chosen.iter().filter(|candidate| !candidate.is_mirror) {
            if !candidate.fits() {
                tracing::warn!(directory = %directory.display(), "the disk has no space for a metadata mirror");
                self.back_off(directory);
                continue;
            }
            match self.consensus.raft().engine().replace_mirror(directory).await {
                Ok(()) => tracing::info!(directory = %directory.display(), "metadata mirror added"),
                Err(error) => {
                    self.note_mirror_error(directory, "cannot create a metadata mirror", Some(error));
                    self.back_off(directory);
                }
            }
        }
        self.tell_witnesses().await;
        // A disk without the list of added disks keeps its mirror, because it may be the only one on the command line.
        let listing = self.added_lists.keys().filter_map(|id| topology.disks().get(id)?.local());
        let listing: Vec<PathBuf> = listing.map(|disk| meta_directory(disk.path())).collect();
        others.retain(|other| listing.contains(&other.directory));
        self.release_mirrors(&chosen, &others).await;
        self.keep_space_free(&topology);
        self.consensus.raft().admission().set_seek_bound(self.is_seek_bound(&topology));
    }

    /// Logs a `failure`, and keeps it for the status of the job. `error` is `None` after a timeout.
    pub(super) fn note_mirror_error(&mut self, directory: &Path, failure: &str, error: Option<impl ToString>) {
        let error = error.map_or_else(|| "timed out".to_owned(), |error| error.to_string());
        tracing::warn!(directory = %directory.display(), error, "{failure}");
        self.mirror_errors.insert(directory.to_owned(), format!("{}: {failure}: {error}", directory.display()));
    }

    /// Returns whether the metadata has outgrown memory, and a mirror in service is on a hard disk.
    fn is_seek_bound(&self, topology: &Topology) -> bool {
        let engine = self.consensus.raft().engine();
        let mirrors = engine.mirrors();
        let hard_disks = topology.disks().iter().filter(|(id, _)| self.disks.kind(**id) == Some(HDD));
        let mut directories = hard_disks.filter_map(|(_, disk)| Some(meta_directory(disk.local()?.path())));
        self.config.cached_metadata_bytes_max < engine.space().stored_bytes
            && directories.any(|directory| mirrors.iter().any(|it| it.in_service && it.directory == directory))
    }

    /// Measures the file system of each open disk that was not checked in this round of the monitor.
    async fn measure_new_disks(&mut self, topology: &Topology) {
        for (id, disk) in topology.disks().iter().filter_map(|(id, disk)| Some((id, disk.local()?))) {
            if !self.usages.contains_key(id)
                && let Ok(usage) = disk.usage().await
            {
                self.usages.insert(*id, usage);
            }
        }
    }

    /// Makes the disks that share a file system with mirrors leave the space for their garbage collection.
    ///
    /// In a cluster they also leave space for the log. Shards can go to other disks, but a voter whose log has no space
    /// stops the writes of all nodes.
    ///
    /// While such a disk refuses shards, the metadata is collected periodically. Deletions alone start no collection.
    ///
    /// Also starts the compaction of disks that are idle or short of space, and that of idle metadata. All disks
    /// count as short while the store refuses writes for space.
    fn keep_space_free(&mut self, topology: &Topology) {
        let raft = self.consensus.local().map(|local| &local.raft);
        let engine = raft.map(|raft| raft.engine());
        let (mirrors, stored_bytes) = (self.consensus.mirrors(), engine.map_or(0, |it| it.space().stored_bytes));
        let disks = || topology.disks().iter().filter_map(|(id, disk)| Some((id, disk.local()?)));
        let file_system = |id: &DiskId| self.devices.get(id).map(|device| device.number).ok_or(*id);
        let mirrored = disks().filter(|(_, disk)| {
            let directory = meta_directory(disk.path());
            mirrors.iter().any(|mirror| mirror.in_service && mirror.directory == directory)
        });
        let mirrored: Vec<_> = mirrored.map(|(id, _)| file_system(id)).collect();
        let refuses_writes =
            raft.is_some_and(|it| !it.admission().full_voters().is_empty()) || topology.is_out_of_space();
        let mut is_space_wanted = false;
        let now = self.env.clock.monotonic();
        for (id, disk) in disks() {
            let count = mirrored.iter().filter(|other| **other == file_system(id)).count() as u64;
            let log_bytes = match self.usages.get(id).zip(engine) {
                Some((usage, engine)) if 0 < count && self.config.node.is_some() => engine.space_floor(usage.total),
                _ => 0,
            };
            // A stand-in keeps more free than its shards and the metadata take.
            let stand_in =
                self.usages.get(id).filter(|_| topology.is_stand_in(*id) && !Bug::StandInFillsUp.is_injected());
            let stand_in_bytes = stand_in.map_or(0, |usage| usage.extents + stored_bytes);
            disk.keep_free(log_bytes + stand_in_bytes, count * collection_space(stored_bytes));
            is_space_wanted |= 0 < count && self.usages.get(id).is_some_and(|usage| usage.full);
            let floor = self
                .usages
                .get(id)
                .filter(|_| 0 < count)
                .zip(engine)
                .map_or(0, |(usage, engine)| engine.refusal_floor(usage.total));
            let turn = file_system(id).map(|number| self.turns.entry(number).or_default().clone());
            disk.share_file_system(floor, refuses_writes, turn.unwrap_or_default());
            disk.compact_if_due(now, self.config.idle_time);
        }
        let Some(engine) = engine else { return };
        engine.compact_if_idle(self.config.idle_time);
        if is_space_wanted && self.reclaim_at <= now {
            engine.reclaim_space();
            self.reclaim_at =
                now + Duration::from_secs(stored_bytes / RECLAIM_BYTES_PER_SECOND).max(RECLAIM_INTERVAL_MIN);
        }
    }

    /// Releases the mirrors on the disks `others`, provided that all disks in `chosen` hold complete mirrors.
    async fn release_mirrors(&mut self, chosen: &[Candidate], others: &[Candidate]) {
        let engine = self.consensus.raft().engine().clone();
        for Candidate { directory, .. } in others {
            let mirrors = engine.mirrors();
            let find = |directory: &PathBuf| mirrors.iter().find(|mirror| mirror.directory == *directory);
            let is_complete = |mirror: &MirrorHealth| mirror.in_service && mirror.complete;
            let is_replaced = chosen.iter().all(|candidate| find(&candidate.directory).is_some_and(is_complete));
            let is_surplus =
                find(directory).map_or(self.leftovers.contains(directory), |it| is_complete(it) || it.is_idle);
            if !is_replaced || !is_surplus || self.is_backing_off(directory) {
                continue;
            }
            match with_timeout(&self.env, engine.release_mirror(directory)).await {
                Some(Ok(())) => {
                    self.leftovers.remove(directory);
                    tracing::info!(directory = %directory.display(), "released a surplus mirror");
                }
                failed => {
                    self.note_mirror_error(
                        directory,
                        "cannot release a surplus mirror",
                        failed.and_then(|it| it.err()),
                    );
                    self.back_off(directory);
                }
            }
        }
    }

    /// Returns the open disks of this node, except those on which a mirror has recently failed.
    fn candidates(&self, topology: &Topology, stored_bytes: u64) -> Vec<Candidate> {
        let engine = self.consensus.raft().engine();
        let (mirrors, drives) = (engine.mirrors(), drive_numbers(&self.devices));
        let candidate = |(id, disk): (&DiskId, &ClusterDisk)| {
            let directory = meta_directory(disk.local()?.path());
            let is_mirror = mirrors.iter().any(|mirror| mirror.in_service && mirror.directory == directory);
            let is_draining = disk.state().is_draining();
            let accepts_data = disk.state().takes_shards() && !is_draining;
            let is_preferred = self.disks.kind(*id) == Some(SSD) && (is_mirror || accepts_data);
            let (device, drive) = (self.devices.get(id).map(|device| device.number), drives.get(id).copied());
            let is_usable = is_mirror || (self.consensus.is_witness(*id) && !self.is_backing_off(&directory));
            // The files of a retired mirror are deleted before its directory is filled again.
            let has_copy = mirrors.iter().any(|mirror| mirror.directory == directory);
            let space = self.usages.get(id).map(|usage| CandidateSpace {
                free: usage.available,
                floor: engine.space_floor(usage.total),
                growth: if has_copy { 0 } else { stored_bytes + engine.log_copy_bytes() },
            });
            is_usable.then_some(Candidate { directory, is_mirror, is_draining, is_preferred, device, drive, space })
        };
        topology.disks().iter().filter_map(candidate).collect()
    }
}

impl Cluster {
    /// Returns the state of the metadata mirrors under the current topology.
    pub fn mirrors(&self) -> MetadataMirrors<'_> {
        let topology = self.topology();
        let target = mirrors_wanted(self.mirror_count, &topology, &self.consensus);
        MetadataMirrors { cluster: self, topology, target }
    }
}

impl MetadataMirrors<'_> {
    /// Returns the condition of the metadata on this node and on each node that has reported it. Performs no I/O.
    pub fn reports(&self) -> BTreeMap<NodeId, MetadataReport> {
        self.cluster.consensus.raft().admission().reports()
    }

    /// Returns the nodes whose full mirrors make the cluster refuse new data. Performs no I/O.
    pub fn full_voters(&self) -> BTreeSet<NodeId> {
        self.cluster.consensus.raft().admission().full_voters()
    }

    /// Returns whether this node's metadata has the target number of complete mirrors, or one on each open disk.
    pub fn is_complete(&self) -> bool {
        self.target.min(self.topology.local_disks().count()) <= self.own_count()
    }

    /// Returns the draining disks of this node on which it needs no mirror.
    pub(crate) fn released(&self, fleet: &Fleet) -> BTreeSet<DiskId> {
        released_disks(self.cluster.node(), &self.cluster.consensus.mirrors(), &self.topology, fleet, self.target)
    }

    /// Returns the target number of mirrors once a further pool with `profile` exists.
    pub(crate) fn target_with(&self, profile: Profile) -> usize {
        self.target.max(mirrors_of_profile(profile, &self.topology, self.cluster.consensus.raft()))
    }

    /// Returns the bytes of `space` that further mirrors can take once a pool with `profile` exists. Each new mirror
    /// starts a log segment on all mirrors of its node. The size of the metadata itself is not included.
    pub fn growth(&self, profile: Profile, space: &FileSystemSpace) -> u64 {
        let target = self.target_with(profile).min(self.working_disks(space.node));
        let reported = self.reports().get(&space.node).map(|report| usize::from(report.mirror_count));
        let present = reported.unwrap_or(self.cluster.mirror_count);
        let segments = target.saturating_sub(present) * target.min(space.disks.len());
        self.cluster.log_segment_bytes.saturating_mul(segments as u64)
    }

    fn own_count(&self) -> usize {
        self.cluster.engine().mirrors().iter().filter(|mirror| mirror.in_service && mirror.complete).count()
    }

    fn working_disks(&self, node: NodeId) -> usize {
        self.topology.disks().values().filter(|disk| disk.node == node && disk.is_responsive()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrors_survive_as_many_disk_losses_as_the_parity() {
        let cases = [
            ("1+0", 1, 1, 1),
            ("4+2", 1, 1, 3),
            ("8+4", 1, 1, 5),
            ("8+8", 1, 1, 9),
            ("8+4", 0, 0, 5),
            ("8+4", 2, 2, 5),
            ("8+4", 3, 3, 4),
            ("8+4", 3, 4, 4),
            ("4+2", 3, 3, 2),
            ("12+3", 3, 4, 4),
        ];
        for (profile, voters, nodes, expected) in cases {
            let found = mirrors_for(profile.parse().unwrap(), voters, nodes);
            assert_eq!(found, expected, "{profile}, {voters} voters, {nodes} nodes");
        }
    }
}
