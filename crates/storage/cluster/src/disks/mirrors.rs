//! Decides how many metadata mirrors a node has, and which disks hold them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use placement::{DiskId, NodeId, Profile};

use super::cluster_disk::ClusterDisk;
use super::kind::SSD;
use super::monitor::{Monitor, with_timeout};
use super::open::meta_directory;
use crate::admin::FileSystemSpace;
use crate::cluster::Cluster;
use crate::membership::fleet::Fleet;
use crate::raft::RaftConsensus;
use crate::topology::Topology;

/// Maximum number of mirrors that the parity of a storage class can require. Every mirror receives every log write.
pub(crate) const MIRRORS_MAX: usize = 5;

/// The metadata mirrors of the nodes, compared with the target number under one topology.
///
/// A storage class can raise the target, and the nodes create the further mirrors afterwards. The health status
/// therefore counts the further mirrors of another node only after that node has reported them.
pub struct MetadataMirrors<'a> {
    cluster: &'a Cluster,
    topology: Arc<Topology>,
    /// The target number of mirrors on a node that has enough disks.
    pub(crate) target: usize,
}

/// A disk that holds a mirror, or could hold one.
#[derive(Clone, Debug)]
struct Candidate {
    directory: PathBuf,
    is_mirror: bool,
    is_draining: bool,
    /// Whether the disk is an SSD that either holds a mirror or accepts new data.
    is_preferred: bool,
    /// The device number of the disk's file system, if it is known.
    device: Option<u64>,
}

/// Returns the number of mirrors on each node with which a quorum of `voters` survives the loss of `parity` disks.
fn mirrors_for(parity: u8, voters: usize) -> usize {
    let fatal_voters = voters.div_ceil(2).max(1);
    (usize::from(parity) + 1).div_ceil(fatal_voters).min(MIRRORS_MAX)
}

/// Returns the number of mirrors that a node needs for a pool with `profile`.
fn mirrors_of_profile(profile: Profile, consensus: &RaftConsensus) -> usize {
    mirrors_for(profile.parity(), consensus.metrics().borrow().membership_config.voter_ids().count())
}

/// Returns the target number of mirrors: `configured`, or more if a storage class with more parity was set.
fn mirrors_wanted(configured: usize, topology: &Topology, consensus: &RaftConsensus) -> usize {
    if topology.classes().is_initial() {
        return configured;
    }
    topology.tables().map(|table| mirrors_of_profile(table.profile(), consensus)).fold(configured, usize::max)
}

/// Splits `candidates` into the `count` that should hold a mirror, and the others.
///
/// Draining disks come last, because they are about to be removed. A separate file system matters most otherwise,
/// because directories on one file system fail together. An SSD comes next. Among equals, an existing mirror stays.
fn choose(mut candidates: Vec<Candidate>, count: usize) -> (Vec<Candidate>, Vec<Candidate>) {
    let mut chosen: Vec<Candidate> = Vec::new();
    while chosen.len() < count {
        let cost = |candidate: &Candidate| {
            let sharing = chosen.iter().filter(|other| other.device.is_some() && other.device == candidate.device);
            (candidate.is_draining, sharing.count(), !candidate.is_preferred, !candidate.is_mirror)
        };
        let Some(best) = (0..candidates.len()).min_by_key(|index| cost(&candidates[*index])) else { break };
        chosen.push(candidates.remove(best));
    }
    (chosen, candidates)
}

impl Monitor {
    /// Adds metadata mirrors on the disks that should hold one, and then releases the surplus mirrors.
    pub(crate) async fn mirror(&mut self) {
        self.inspect_devices().await;
        let topology = self.publisher.current();
        let count = mirrors_wanted(self.config.meta.mirror_count, &topology, &self.consensus);
        let (chosen, others) = choose(self.candidates(&topology), count);
        for Candidate { directory, .. } in chosen.iter().filter(|candidate| !candidate.is_mirror) {
            match self.consensus.engine().replace_mirror(directory).await {
                Ok(()) => tracing::info!(directory = %directory.display(), "metadata mirror added"),
                Err(error) => {
                    tracing::warn!(directory = %directory.display(), %error, "cannot create a metadata mirror");
                    self.back_off(directory);
                }
            }
        }
        self.release_mirrors(&chosen, &others).await;
    }

    /// Releases the mirrors on the disks `others`, provided that all disks in `chosen` hold complete mirrors.
    async fn release_mirrors(&mut self, chosen: &[Candidate], others: &[Candidate]) {
        let engine = self.consensus.engine().clone();
        for Candidate { directory, .. } in others.iter().filter(|candidate| candidate.is_mirror) {
            let mut complete = engine.mirrors();
            complete.retain(|mirror| mirror.in_service && mirror.complete);
            let is_complete = |directory: &PathBuf| complete.iter().any(|mirror| mirror.directory == *directory);
            let is_replaced = chosen.iter().all(|candidate| is_complete(&candidate.directory));
            if !is_replaced || !is_complete(directory) || self.is_backing_off(directory) {
                continue;
            }
            match with_timeout(&self.env, engine.release_mirror(directory)).await {
                Some(Ok(())) => tracing::info!(directory = %directory.display(), "released a surplus mirror"),
                failed => {
                    tracing::warn!(directory = %directory.display(), ?failed, "cannot release a surplus mirror");
                    self.back_off(directory);
                }
            }
        }
    }

    /// Returns the open disks of this node, except those on which a mirror has recently failed.
    fn candidates(&self, topology: &Topology) -> Vec<Candidate> {
        let mirrors = self.consensus.engine().mirrors();
        let candidate = |(id, disk): (&DiskId, &ClusterDisk)| {
            let directory = meta_directory(disk.local()?.path());
            let is_mirror = mirrors.iter().any(|mirror| mirror.in_service && mirror.directory == directory);
            let is_draining = disk.state().is_draining();
            let accepts_data = disk.state().takes_shards() && !is_draining;
            let is_preferred = self.disks.kind(*id) == Some(SSD) && (is_mirror || accepts_data);
            let device = self.devices.get(id).map(|device| device.number);
            let is_usable = is_mirror || !self.is_backing_off(&directory);
            is_usable.then_some(Candidate { directory, is_mirror, is_draining, is_preferred, device })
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
    /// Returns whether this node's metadata has the target number of complete mirrors, or one on each open disk.
    pub fn is_complete(&self) -> bool {
        self.target.min(self.topology.local_disks().count()) <= self.own_count()
    }

    /// Returns whether `disk` holds a mirror of this node, and the disks that are not draining do not have all their
    /// mirrors yet. The mirrors of other nodes are not known.
    pub(crate) fn depends_on(&self, fleet: &Fleet, disk: DiskId) -> bool {
        let mirrors = self.cluster.engine().mirrors();
        let mirror_on = |id: DiskId| {
            let directory = meta_directory(self.topology.disks().get(&id)?.local()?.path());
            mirrors.iter().find(|mirror| mirror.in_service && mirror.directory == directory)
        };
        let staying = || {
            fleet.disks().filter(|&(node, id, entry)| {
                let state = fleet.state(node, entry, &BTreeSet::new());
                node == self.cluster.node() && id != disk && state.is_responsive() && !state.is_draining()
            })
        };
        let complete = || staying().filter_map(|(_, id, _)| mirror_on(id)).filter(|mirror| mirror.complete).count();
        mirror_on(disk).is_some() && complete() < self.target.min(staying().count())
    }

    /// Records that `node` has reported complete mirrors, and that it knew the pools of this topology at that time.
    pub fn confirm(&self, node: NodeId) {
        self.cluster.availability_tracker.see_mirrors(node, self.expected(node).max(self.cluster.mirror_count));
    }

    /// Records that `node` has not reached the target. Only the configured number of its mirrors counts then.
    pub fn revoke(&self, node: NodeId) {
        self.cluster.availability_tracker.see_mirrors(node, self.cluster.mirror_count);
    }

    /// Returns whether another voter should have more mirrors than it has reported.
    pub fn awaits_confirmation(&self) -> bool {
        let counts = self.counts();
        let count = |node: &NodeId| counts.get(node).copied().unwrap_or(self.cluster.mirror_count);
        let membership = self.cluster.consensus.metrics().borrow().membership_config.clone();
        let voters: Vec<NodeId> = membership.voter_ids().map(NodeId).collect();
        voters.iter().any(|node| *node != self.cluster.node() && count(node) < self.expected(*node))
    }

    /// Returns the target number of mirrors once a further pool with `profile` exists.
    pub(crate) fn target_with(&self, profile: Profile) -> usize {
        let profiles = self.topology.tables().map(|table| table.profile()).chain([profile]);
        profiles.map(|profile| mirrors_of_profile(profile, &self.cluster.consensus)).fold(self.target, usize::max)
    }

    /// Returns the bytes of `space` that further mirrors can take once a pool with `profile` exists. Each new mirror
    /// starts a log segment on all mirrors of its node. The size of the metadata itself is not included.
    pub fn growth(&self, profile: Profile, space: &FileSystemSpace) -> u64 {
        let target = self.target_with(profile).min(self.working_disks(space.node));
        let present = match space.node == self.cluster.node() {
            true => self.own_count(),
            false => self.counts().get(&space.node).copied().unwrap_or(self.cluster.mirror_count),
        };
        let segments = target.saturating_sub(present) * target.min(space.disks.len());
        self.cluster.log_segment_bytes.saturating_mul(segments as u64)
    }

    /// Returns the number of mirrors of each node for which it is known. The other nodes are assumed to have the
    /// configured number, as are all nodes until a storage class is set.
    pub(crate) fn counts(&self) -> BTreeMap<NodeId, usize> {
        if self.topology.classes().is_initial() {
            return BTreeMap::new();
        }
        let mut counts = self.cluster.availability_tracker.limit_mirrors(self.target);
        counts.insert(self.cluster.node(), self.own_count().min(self.target).max(1));
        counts
    }

    fn own_count(&self) -> usize {
        self.cluster.engine().mirrors().iter().filter(|mirror| mirror.in_service && mirror.complete).count()
    }

    /// Returns the number of mirrors that `node` can have on its working disks.
    fn expected(&self, node: NodeId) -> usize {
        self.target.min(self.working_disks(node))
    }

    fn working_disks(&self, node: NodeId) -> usize {
        self.topology.disks().values().filter(|disk| disk.node == node && disk.is_responsive()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirrors_survive_as_many_disk_losses_as_the_parity_up_to_the_limit() {
        let cases = [(0, 1, 1), (2, 1, 3), (4, 1, 5), (8, 1, 5), (4, 2, 5), (4, 3, 3), (6, 3, 4), (8, 5, 3), (4, 0, 5)];
        for (parity, voters, expected) in cases {
            assert_eq!(mirrors_for(parity, voters), expected, "parity {parity}, {voters} voters");
        }
    }

    /// Returns the chosen disks. Each word of `disks` is a device number, then `s` for an SSD, `m` for a mirror and
    /// `d` for a draining disk.
    fn chosen(disks: &str, count: usize) -> String {
        let candidate = |(index, word): (usize, &str)| Candidate {
            directory: index.to_string().into(),
            is_mirror: word.contains('m'),
            is_draining: word.contains('d'),
            is_preferred: word.contains('s'),
            device: word[..1].parse().ok(),
        };
        let (chosen, _) = choose(disks.split(' ').enumerate().map(candidate).collect(), count);
        let mut names: Vec<String> = chosen.iter().map(|disk| disk.directory.display().to_string()).collect();
        names.sort();
        names.concat()
    }

    #[test]
    fn separate_devices_come_first_then_ssds_then_existing_mirrors() {
        let cases = [
            ("1 2m 3m 4m", 3, "123"),
            ("1 1m 1m 1m", 3, "123"),
            ("1m 2m 3m 4s 5s", 3, "034"),
            ("1m 2m 3m 4s 4s 4s", 3, "013"),
            ("1m 1m 1m 2 3", 3, "034"),
            ("?m ?m ?m ?", 3, "012"),
            ("1m 2", 3, "01"),
            ("1smd 2m 3m 3", 3, "123"),
            ("1d 2md 3md 4md 5", 3, "124"),
        ];
        for (disks, count, expected) in cases {
            assert_eq!(chosen(disks, count), expected, "{disks}");
        }
    }
}
