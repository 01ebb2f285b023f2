//! Stand-ins: the disks of metadata nodes, which take one shard of a 1+1 stripe while a server is down (I36).
//!
//! Two servers with one disk each have no other disk for the write quorum. Every other default code has, so only this
//! one uses stand-ins. The shard returns like any handoff shard.

use std::collections::BTreeSet;

use placement::{DiskId, Profile, Table};

use super::Topology;
use crate::disks::cluster_disk::ClusterDisk;

/// Returns whether stripes with `profile` can have a shard on a metadata node.
pub(crate) fn uses_stand_ins(profile: Profile) -> bool {
    (profile.data(), profile.parity()) == (1, 1)
}

impl Topology {
    /// Returns the stand-ins that accept shards of `table` now. They do not replace the space of a full disk.
    pub fn stand_ins(&self, table: &Table) -> Vec<DiskId> {
        if !uses_stand_ins(table.profile()) || self.shard_disks().any(|(_, disk)| disk.state().is_full()) {
            return Vec::new();
        }
        self.labels.stand_ins.iter().copied().filter(|disk| self.is_writable(*disk)).collect()
    }

    /// Returns whether writes to `STANDARD` need a stand-in now, and all stand-ins are among `disks`.
    pub fn needs_stand_ins_among(&self, disks: &BTreeSet<DiskId>) -> bool {
        let (table, writable) = (self.standard_table(), self.shard_disks().filter(|(id, _)| self.is_writable(**id)));
        let stand_ins = BTreeSet::from_iter(self.stand_ins(table));
        writable.count() < table.profile().write_quorum() && !stand_ins.is_empty() && stand_ins.is_subset(disks)
    }

    /// Returns whether `disk` is a stand-in that some pool uses.
    pub(crate) fn is_stand_in(&self, disk: DiskId) -> bool {
        self.labels.stand_ins.contains(&disk) && self.pools.has_stand_ins()
    }

    /// Returns whether a commit may name `disk` for a handoff shard. Any other disk can be removed at any time
    /// (decision 0039).
    pub fn keeps_handoffs(&self, disk: DiskId) -> bool {
        self.has_slot(disk) || self.labels.stand_ins.contains(&disk)
    }

    /// Returns the disks on which a shard can be, including absent ones and stand-ins.
    pub fn possible_holders(&self) -> impl Iterator<Item = (&DiskId, &ClusterDisk)> {
        let has_stand_ins = self.pools.has_stand_ins();
        self.cluster_disks.iter().filter(move |(disk, _)| has_stand_ins || self.stores_shards(**disk))
    }
}
