//! [`SeenDisks`]: tracks work that must run once after each opening of a local disk.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use disk::Disk;

use super::Topology;

/// The openings of local disks that a caller has handled. It keeps no disk open.
#[derive(Default)]
pub struct SeenDisks(BTreeMap<u128, Weak<Disk>>);

impl SeenDisks {
    /// Returns the open local disks that were not inserted since they were opened.
    pub fn others(&self, topology: &Topology) -> Vec<Arc<Disk>> {
        let is_new = |disk: &&Arc<Disk>| {
            self.0.get(&disk.identity().disk_id).is_none_or(|seen| !seen.ptr_eq(&Arc::downgrade(disk)))
        };
        topology.local_disks().filter(is_new).cloned().collect()
    }

    /// Records that the present opening of `disk` has been handled.
    pub fn insert(&mut self, disk: &Arc<Disk>) {
        self.0.insert(disk.identity().disk_id, Arc::downgrade(disk));
    }
}
