//! Groups the disks of a node that fail together, because they share a file system or a drive.

use std::collections::BTreeMap;

use placement::DiskId;

use super::kind::Device;

/// Returns a number for each disk. Disks have the same number if they share a file system or a drive, directly or
/// through other disks. The number is the lowest device number among their file systems.
pub(crate) fn drive_numbers(devices: &BTreeMap<DiskId, Device>) -> BTreeMap<DiskId, u64> {
    let mut numbers: BTreeMap<DiskId, u64> = devices.iter().map(|(id, device)| (*id, device.number)).collect();
    let mut holders: BTreeMap<&str, DiskId> = BTreeMap::new();
    for (id, device) in devices {
        for drive in &device.drives {
            let first = *holders.entry(drive).or_insert(*id);
            let (kept, merged) = (numbers[id].min(numbers[&first]), numbers[id].max(numbers[&first]));
            numbers.values_mut().filter(|number| **number == merged).for_each(|number| *number = kept);
        }
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_systems_that_share_a_drive_get_one_number() {
        let disks: [(u64, &[&str]); 7] =
            [(7, &["sda"]), (5, &["sdb"]), (9, &["sdc"]), (6, &["sdb", "sda"]), (3, &[]), (3, &[]), (4, &[])];
        let device = |(number, drives): (u64, &[&str])| Device {
            number,
            drives: drives.iter().map(|drive| (*drive).to_owned()).collect(),
            kind: None,
            hdd_tuning: disk::Tuning::Concurrent,
        };
        let devices = (0..).map(DiskId).zip(disks.map(device)).collect();
        assert_eq!(drive_numbers(&devices).into_values().collect::<Vec<_>>(), [5, 5, 9, 5, 3, 3, 4]);
    }
}
