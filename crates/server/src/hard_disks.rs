//! Finds the node's hard disks. The kind `hdd` does not prove one, because virtual drives usually report that they
//! rotate, whatever stores their data.

use std::path::Path;

use cluster::{Cluster, HDD};
use env::Env;
use store::HardDisks;

/// The prefixes of the kernel's names for virtio, Xen, Ceph and network block devices.
const VIRTUAL_NAMES: [&str; 4] = ["vd", "xvd", "rbd", "nbd"];

/// The SCSI vendors of the drives that common hypervisors emulate.
const VIRTUAL_VENDORS: [&str; 5] = ["QEMU", "VMware", "Msft", "Google", "VBOX"];

/// Returns the evidence that this node requires of hard disks, and how many of its own disks provide it. Blocks.
pub(crate) fn find(env: &Env, cluster: &Cluster) -> (HardDisks, usize) {
    let topology = cluster.topology();
    let own = topology.disks().iter().filter(|(_, disk)| disk.local().is_some());
    let claimed = own.clone().filter(|(id, _)| topology.disk_kind(**id) == Some(HDD));
    let mut drives = claimed.flat_map(|(_, disk)| env.files.drives(&disk.path));
    let is_doubtful = drives.any(|drive| is_virtual(&drive, &vendor_of(&drive)));
    let hard_disks = if is_doubtful { HardDisks::ByClass } else { HardDisks::ByKind };
    (hard_disks, own.filter(|(id, _)| hard_disks.contains(&topology, **id)).count())
}

#[expect(clippy::disallowed_methods, reason = "accesses kernel files, not a data disk")]
fn vendor_of(drive: &str) -> String {
    std::fs::read_to_string(Path::new("/sys/block").join(drive).join("device/vendor")).unwrap_or_default()
}

fn is_virtual(drive: &str, vendor: &str) -> bool {
    VIRTUAL_NAMES.iter().any(|name| drive.starts_with(name))
        || VIRTUAL_VENDORS.iter().any(|name| vendor.starts_with(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_virtual_drive_is_known_by_its_name_or_vendor() {
        for (drive, vendor) in [("vda", "0x1af4\n"), ("xvdb", ""), ("sda", "QEMU    \n"), ("sdb", "VMware  \n")] {
            assert!(is_virtual(drive, vendor), "{drive}");
        }
        for (drive, vendor) in [("sda", "ATA     \n"), ("sdvd", "SEAGATE \n"), ("sdc", "")] {
            assert!(!is_virtual(drive, vendor), "{drive}");
        }
    }
}
