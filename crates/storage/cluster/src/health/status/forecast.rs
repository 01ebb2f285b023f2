//! The fault tolerance that a placement table will have on assumed hardware, once all data has moved.

use std::collections::{BTreeMap, BTreeSet};

use placement::{DiskId, FaultTolerance, LiveDisk, NodeId, RackId, Slot, Table, Witnesses};

use super::evidence::Evidence;
use crate::admin::{Assumed, NEW_DISK};
use crate::disks::Entry;
use crate::disks::mirrors::mirrors_for;
use crate::membership::fleet::Fleet;
use crate::membership::voters::{Candidate, choose_voters};

impl Evidence {
    /// Computes the failures that `table` tolerates on `fleet`, which is the hardware that `assumed` describes.
    pub(crate) fn tolerance_on(&self, table: &Table, fleet: &Fleet, assumed: &Assumed) -> FaultTolerance {
        let racks = fleet.nodes.racks();
        let rack = |node: NodeId| racks.get(&node).copied().unwrap_or(RackId(0));
        let staying = || fleet.nodes.members.iter().filter(|(_, it)| !it.leaving).map(|(id, it)| (NodeId(*id), it));
        let candidates = staying().filter(|(_, record)| record.role.stores_metadata()).map(|(id, record)| Candidate {
            id,
            rack: rack(id),
            votes: self.voters.contains(&id),
            fit: true,
            is_silent: false,
            stores_shards: record.role.stores_shards(),
            has_space: true,
            leaving: false,
        });
        let chosen = choose_voters(&Vec::from_iter(candidates));
        let node_count = staying().filter(|(_, record)| record.role.stores_shards()).count();
        let mirror_count = self.mirror_count.max(mirrors_for(table.profile(), chosen.len(), node_count));
        let (mut disks, mut devices) = (BTreeMap::new(), BTreeMap::new());
        // A disk that is being drained counts for as long as the table needs it.
        let holders = BTreeSet::from_iter(table.slots().filter_map(Slot::write_target));
        for (node, record) in fleet.nodes.members.iter().map(|(id, record)| (NodeId(*id), record)) {
            let mut own: Vec<(NodeId, DiskId, &Entry)> = fleet.disks().filter(|(of, ..)| *of == node).collect();
            // A drained node keeps its metadata on its empty disks.
            if record.leaving || own.iter().any(|(_, _, entry)| !entry.state.is_draining()) {
                own.retain(|(_, id, entry)| holders.contains(id) || !(record.leaving || entry.state.is_draining()));
            }
            let mut device = |id| {
                let next = devices.len() as u64;
                *devices.entry((node, self.drive_of(id, assumed))).or_insert(next)
            };
            let own = Vec::from_iter(own.into_iter().map(|(_, id, _)| (id, device(id))));
            let count = BTreeSet::from_iter(own.iter().map(|(_, device)| device)).len();
            let node_mirrors = if record.role.stores_metadata() { count.min(mirror_count) } else { count };
            let (rack, takes_shards) = (rack(node), record.role.stores_shards());
            disks.extend(
                own.iter().map(|&(id, device)| (id, LiveDisk { node, rack, device, node_mirrors, takes_shards })),
            );
        }
        let mut voters = self.voters_among(chosen.iter(), &disks);
        let of_voter = || disks.values().filter(|disk| chosen.contains(&disk.node)).map(|disk| disk.device);
        voters.count = chosen.len();
        voters.witnesses = (chosen.len() == 1).then(|| Witnesses {
            count: of_voter().count(),
            devices: of_voter().collect(),
            half_serves_reads: staying().count() < 2,
        });
        FaultTolerance::when_settled(table, &disks, &voters)
    }

    /// Returns the number of the drive of `disk` on its node, or a disk if the drive is its own or unknown.
    fn drive_of(&self, disk: DiskId, assumed: &Assumed) -> Result<u64, DiskId> {
        let beside = assumed.added.as_ref().filter(|_| disk == NEW_DISK).and_then(|(_, added)| added.drive_of);
        let (disk, seen) = (beside.unwrap_or(disk), &self.availability);
        seen.drives.get(&disk).or(seen.file_systems.get(&disk)).copied().ok_or(disk)
    }
}
