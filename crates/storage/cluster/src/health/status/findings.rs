//! Describes the evidence: what is missing, which requests fail, and what is remarkable about the configuration.

use std::collections::BTreeSet;
use std::time::Duration;

use meta::record::StorageClass;
use placement::{DiskId, NodeId, Slot};

use super::evidence::Evidence;
use super::metadata::NO_SPACE;
use super::tolerances::{PoolTolerance, Tolerances};
use super::words::{BEING_REBUILT, NAMED_MAX, NO_PARITY, NO_PARITY_YET, NO_REPAIR, count, since};
use crate::disks::cluster_disk::ClusterDisk;

/// The requests that fail on a read-only node. Health checks are anonymous, so the phrase omits the remedy.
pub(super) const READ_ONLY: &str = "no objects can be written: the metadata is read-only";

impl Evidence {
    /// Describes the nodes, disks and slots that are unavailable, and what is not known yet.
    pub(super) fn missing(&self) -> Vec<String> {
        let mut missing = self.missing_nodes();
        missing.extend(self.unknowns());
        missing.extend(self.metadata.faults(self.node_count()));
        missing.extend(self.stopped_voter().map(|node| format!("node {} cannot write its metadata", node.0)));
        missing.extend(self.missing_disks());
        let full = self.topology.disks().values().filter(|cluster_disk| cluster_disk.state().is_full()).count();
        missing.extend((0 < full).then(|| format!("{} full", are(full, "disk"))));
        let (known, shards) = (self.topology.shard_disks().count(), self.topology.standard_table().profile().shards());
        let vacant = self.topology.slots().filter(|slot| matches!(slot, Slot::Vacant)).count();
        let rebuilt = self.topology.slots().filter(|slot| matches!(slot, Slot::Rebuilding(_))).count();
        if known < shards {
            missing.push(format!("only {} configured, but the erasure code needs {shards}", are(known, "disk")));
        } else if 0 < vacant {
            missing.push("some shards have no disk assigned".to_owned());
        }
        missing.extend((0 < rebuilt).then(|| BEING_REBUILT.to_owned()));
        missing
    }

    /// Describes the observations that the fault tolerance still waits for.
    pub(crate) fn unknowns(&self) -> Vec<String> {
        let silent: Vec<NodeId> = self.silent_nodes().collect();
        let mut unknowns = match silent.len() {
            ..=NAMED_MAX => silent.iter().map(|node| format!("node {} has not responded yet", node.0)).collect(),
            count => vec![format!("{count} nodes have not responded yet")],
        };
        if !self.availability.stripes.is_complete {
            unknowns.push("the shards that wait for repair have not been counted yet".to_owned());
        }
        unknowns
    }

    fn missing_nodes(&self) -> Vec<String> {
        let mut down = self.availability.down.clone();
        // Storage nodes leave the gossip while there is no quorum.
        down.retain(|node, _| self.has_leader() || !self.topology.storage_nodes().contains(node));
        if NAMED_MAX < down.len() {
            return vec![format!("{} down", are(down.len(), "node"))];
        }
        let phrase = |(node, at): (&NodeId, &Duration)| {
            format!("node {} has been down {}", node.0, since(self.now.saturating_sub(*at)))
        };
        down.iter().map(phrase).collect()
    }

    /// Describes the unavailable disks, except those of nodes that are down.
    fn missing_disks(&self) -> Vec<String> {
        let is_missing = |(_, cluster_disk): &(&DiskId, &ClusterDisk)| {
            !cluster_disk.is_responsive() && !self.is_down(cluster_disk.node)
        };
        let mut missing: Vec<(&DiskId, &ClusterDisk)> = self.topology.disks().iter().filter(is_missing).collect();
        missing.sort_unstable_by_key(|(_, cluster_disk)| (cluster_disk.node, &cluster_disk.path));
        if NAMED_MAX < missing.len() {
            return vec![format!("{} absent", are(missing.len(), "disk"))];
        }
        let phrase = |(id, cluster_disk): (&DiskId, &ClusterDisk)| {
            let place = if self.node_count() < 2 { String::new() } else { format!(" of node {}", cluster_disk.node.0) };
            let state = if cluster_disk.state().is_wanted() { "absent" } else { "offline" };
            let at = self.availability.silent.get(id).copied().unwrap_or(self.now);
            format!(
                "disk {}{place} has been {state} {}",
                cluster_disk.path.display(),
                since(self.now.saturating_sub(at))
            )
        };
        missing.into_iter().map(phrase).collect()
    }

    /// Describes which requests cannot be served, without naming nodes or disks. Returns `None` if all can be served.
    pub(crate) fn shortfall(&self) -> Option<String> {
        self.shortfall_of(&self.tolerances())
    }

    /// Returns the result of [`Evidence::shortfall`] for `tolerances` that have already been computed.
    pub(super) fn shortfall_of(&self, tolerances: &Tolerances) -> Option<String> {
        let tolerance = tolerances.weakest(|pool| pool.expected);
        if tolerance.reads.is_some() && tolerance.writes.is_some() {
            return None;
        }
        let voters = self.running_voters();
        let (live, majority) = (voters.live.len(), voters.count / 2 + 1);
        if live < majority {
            let voters = count(voters.count, "voter");
            return Some(format!(
                "no requests can be served: no quorum ({live} of {voters} available, {majority} required)"
            ));
        }
        if !self.has_leader() {
            return Some("no requests can be served: no quorum (no leader is available)".to_owned());
        }
        if tolerance.reads.is_none() && !self.is_incomplete() {
            let phrase = match tolerances.weakest(|pool| pool.of_slots).reads {
                None => "some objects cannot be read",
                Some(_) if self.assumptions.is_strict && !self.availability.stripes.is_complete => {
                    "it is not known whether all objects can be read"
                }
                Some(_) => "some objects cannot be read, because their shards are waiting for repair",
            };
            return Some(in_class(tolerances.unreadable().unwrap_or(&tolerances.standard), phrase));
        }
        if self.read_only().is_some() {
            return Some(READ_ONLY.to_owned());
        }
        if self.metadata.stops_writes {
            return Some(NO_SPACE.to_owned());
        }
        let pool = tolerances.unwritable().unwrap_or(&tolerances.standard);
        let (takers, quorum) = (pool.assessment.takers, pool.profile.write_quorum());
        if let Some(witnesses) = voters.witnesses.filter(|it| quorum <= takers && it.devices.len() <= it.count / 2) {
            let (working, all) = (witnesses.devices.len(), witnesses.count);
            return Some(format!(
                "no objects can be written: the metadata needs a majority of {all} disks, and has {working}"
            ));
        }
        Some(in_class(pool, &too_few(takers, quorum)))
    }

    /// Returns remarks on the configuration that are not faults.
    pub(super) fn notes(&self) -> Vec<String> {
        if self.topology.standard_table().profile().parity() == 0 {
            let remedy = if self.awaits_parity { NO_PARITY_YET } else { NO_PARITY };
            return vec![if self.has_redundant_volumes() { NO_REPAIR } else { remedy }.to_owned()];
        }
        let uncounted = "shards on handoff disks are not counted until the upgrade is finished";
        let uncounted = self.availability.stripes.lacks_handoff_index.then(|| uncounted.to_owned());
        let needed = match self.running_voters().witnesses.map(|it| it.count) {
            Some(1) if self.node_count() == 2 => Some("its disk"),
            Some(2) if 1 < self.node_count() => Some("both of its disks"),
            _ => None,
        };
        let sole = needed.map(|disks| format!("the only voter needs {disks} (a third node removes that limit)"));
        let storage_count = self.topology.storage_nodes().len();
        let metadata_count = self.node_count().saturating_sub(storage_count);
        let few = self.topology.lacks_metadata_nodes().then(|| {
            format!(
                "all objects depend on the disks of {}: add metadata nodes until there are three",
                count(metadata_count, "metadata node")
            )
        });
        self.shared_drives().into_iter().chain(uncounted).chain(sole).chain(few).collect()
    }

    /// Describes the directories that share a file system or a drive, if there are any.
    fn shared_drives(&self) -> Option<String> {
        // Ignore disks whose file system is unknown, as it is briefly after startup and on nodes with earlier releases.
        let known: Vec<_> = (self.live_disks().iter())
            .filter_map(|(id, disk)| Some((disk.device, (disk.node, *self.availability.file_systems.get(id)?))))
            .collect();
        let (drives, file_systems): (BTreeSet<_>, BTreeSet<_>) = known.iter().copied().unzip();
        let holders = count(drives.len(), if drives.len() < file_systems.len() { "drive" } else { "file system" });
        let disks = count(drives.len(), "disk");
        (drives.len() < known.len())
            .then(|| format!("{} directories are on {holders} and count as {disks}", known.len()))
    }
}

/// Returns the message that large objects cannot be written, because only `takers` disks accept shards and `quorum` are
/// required.
pub fn too_few(takers: usize, quorum: usize) -> String {
    format!("objects over 16 KiB cannot be written: {} new data, but the write quorum is {quorum}", take(takers))
}

/// Adds the class of `pool` to `phrase`, unless it is STANDARD.
fn in_class(pool: &PoolTolerance, phrase: &str) -> String {
    if pool.class == StorageClass::Standard { phrase.to_owned() } else { format!("in class {}, {phrase}", pool.class) }
}

fn take(disks: usize) -> String {
    if disks == 1 { "1 disk accepts".to_owned() } else { format!("{disks} disks accept") }
}

/// Formats a count with its verb: `1 disk is`, `2 disks are`.
fn are(number: usize, what: &str) -> String {
    format!("{} {}", count(number, what), if number == 1 { "is" } else { "are" })
}
