//! Finds the node's hard disks. The kind `hdd` does not prove one, because virtual drives usually report that they
//! rotate, whatever stores their data.

use cluster::{Cluster, HDD};
use env::{Env, drive_vendor};
use store::HardDisks;

/// The prefixes of the kernel's names for virtio, Xen, Ceph and network block devices.
const VIRTUAL_NAMES: [&str; 4] = ["vd", "xvd", "rbd", "nbd"];

/// The SCSI vendors of the drives that common hypervisors emulate.
const VIRTUAL_VENDORS: [&str; 5] = ["QEMU", "VMware", "Msft", "Google", "VBOX"];

/// The device below one of the node's disks.
#[derive(Clone, Copy)]
struct Device {
    is_hdd: bool,
    is_virtual: bool,
}

/// Returns the evidence that this node requires of hard disks, and how many of its own disks provide it. Blocks.
pub(crate) fn find(env: &Env, cluster: &Cluster) -> (HardDisks, usize) {
    let topology = cluster.topology();
    let own = topology.disks().iter().filter(|(_, disk)| disk.local().is_some());
    let devices = own.clone().map(|(id, disk)| Device {
        is_hdd: topology.disk_kind(*id) == Some(HDD),
        is_virtual: env
            .files
            .drives(&disk.path)
            .iter()
            .any(|drive| is_virtual(drive, &drive_vendor(&*env.files, drive))),
    });
    let hard_disks = required_evidence(&Vec::from_iter(devices));
    (hard_disks, own.filter(|(id, _)| hard_disks.contains(&topology, **id)).count())
}

/// A node without `hdd` disks judges those of other nodes by its own. Release 0.7 gave virtio drives that kind.
fn required_evidence(devices: &[Device]) -> HardDisks {
    let has_hdd = devices.iter().any(|device| device.is_hdd);
    let is_doubtful = devices.iter().any(|device| device.is_virtual && (device.is_hdd || !has_hdd));
    if is_doubtful { HardDisks::ByClass } else { HardDisks::ByKind }
}

fn is_virtual(drive: &str, vendor: &str) -> bool {
    VIRTUAL_NAMES.iter().any(|name| drive.starts_with(name))
        || VIRTUAL_VENDORS.iter().any(|name| vendor.starts_with(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_virtual_machine_trusts_the_kind_only_if_it_has_physical_hard_disks() {
        let unlabelled = Device { is_hdd: false, is_virtual: true };
        let physical = Device { is_hdd: true, is_virtual: false };
        assert_eq!(required_evidence(&[unlabelled]), HardDisks::ByClass);
        assert_eq!(required_evidence(&[unlabelled, physical]), HardDisks::ByKind);
        assert_eq!(required_evidence(&[Device { is_hdd: true, is_virtual: true }, physical]), HardDisks::ByClass);
    }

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
