//! Disk kinds: the labels by which a storage class selects its disks, and by which a disk is tuned.

use std::collections::BTreeMap;
use std::path::Path;

use disk::Tuning;
use env::{Env, Files};
use meta::level;
use placement::DiskId;

use super::monitor::Monitor;
use super::probes::DiskProbes;
use crate::error::{Error, Result};
use crate::topology::Topology;

/// The kind of a disk that the kernel reports as not rotational.
pub const SSD: &str = "ssd";
/// The kind of a disk that the kernel reports as rotational.
pub const HDD: &str = "hdd";

/// The word with which commands select all disks. No disk can have it as its kind.
const ANY: &str = "any";
/// Maximum length of a disk kind, in bytes.
const KIND_SIZE_MAX: usize = 32;
/// The prefixes of the SCSI vendors that hard disks report. Linux reports `ATA` for every SATA drive.
const DRIVE_VENDORS: [&str; 6] = ["ATA", "HGST", "HITACHI", "SEAGATE", "TOSHIBA", "WD"];

/// Checks that `kind` has 1 to 32 lowercase letters, digits, hyphens or underscores, and is not `any`.
///
/// # Errors
///
/// [`Error::InvalidDiskKind`].
pub fn check_disk_kind(kind: &str) -> Result<()> {
    let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_');
    let is_valid = (1..=KIND_SIZE_MAX).contains(&kind.len()) && kind.bytes().all(is_allowed) && kind != ANY;
    if is_valid { Ok(()) } else { Err(Error::InvalidDiskKind { kind: kind.to_owned() }) }
}

/// The kernel's description of the device that holds a storage directory.
#[derive(Clone, Debug)]
pub(crate) struct Device {
    /// The device number of the file system.
    pub(super) number: u64,
    /// The names of the drives below the file system, as far as the kernel reports them.
    pub(super) drives: Vec<String>,
    pub(super) kind: Option<&'static str>,
    /// The tuning that applies if the disk has the kind [`HDD`].
    pub(super) hdd_tuning: Tuning,
}

impl Device {
    /// Describes the device that holds `path`. Blocks.
    pub(super) fn inspect(env: &Env, path: &Path) -> Option<Self> {
        let (number, drives) = (env.files.directory_id(path).ok()?.device, env.files.drives(path));
        let hdd_tuning = hdd_tuning(&*env.files, &drives);
        Some(Self { number, drives, kind: detect_kind(env, path), hdd_tuning })
    }
}

/// Returns the kind of the device that holds `path`, if the kernel reports it. Blocks.
pub(super) fn detect_kind(env: &Env, path: &Path) -> Option<&'static str> {
    let is_rotational = env.files.is_rotational(path)?;
    if is_rotational { rotational_kind(&env.files.drives(path)) } else { Some(SSD) }
}

/// Returns the kind of a device on `drives` that claims to rotate. Every virtio block device does, whatever stores it.
fn rotational_kind(drives: &[String]) -> Option<&'static str> {
    (!drives.iter().any(|drive| drive.starts_with("vd"))).then_some(HDD)
}

/// Returns the tuning for the detected kind of the device that holds `path`. Blocks.
pub(super) fn detect_tuning(env: &Env, path: &Path) -> Tuning {
    let is_hdd = detect_kind(env, path) == Some(HDD);
    if is_hdd { hdd_tuning(&*env.files, &env.files.drives(path)) } else { Tuning::Concurrent }
}

/// Returns the tuning for a disk of the kind [`HDD`] on `drives`. Arrays, RAID controllers, hypervisors and network
/// volumes also claim to rotate, but serve several reads at once. Blocks.
fn hdd_tuning(files: &dyn Files, drives: &[String]) -> Tuning {
    let has_one_head = match drives {
        [] => true,
        // A loop device has no vendor, so its kind decides.
        [drive] => drive.starts_with("loop") || has_drive_vendor(files, drive),
        _ => false,
    };
    if has_one_head { Tuning::HardDisk } else { Tuning::Concurrent }
}

fn has_drive_vendor(files: &dyn Files, drive: &str) -> bool {
    let vendor = env::drive_vendor(files, drive).to_ascii_uppercase();
    DRIVE_VENDORS.iter().any(|name| vendor.starts_with(name))
}

/// Adds the device of each open disk that is not in `devices`, and forgets the disks that are no longer open.
pub(crate) async fn inspect_devices(
    env: &Env,
    probes: &DiskProbes,
    topology: &Topology,
    devices: &mut BTreeMap<DiskId, Device>,
) {
    devices.retain(|id, _| topology.disks().get(id).is_some_and(|disk| disk.local().is_some()));
    for (id, disk) in topology.disks().iter().filter(|(_, disk)| disk.local().is_some()) {
        if devices.contains_key(id) {
            continue;
        }
        let (env, path) = (env.clone(), disk.path.clone());
        let inspect = move || Device::inspect(&env, &path);
        // A device that cannot be inspected is tried again in the next call.
        if let Some(Some(device)) = probes.run(&disk.path, inspect).await {
            devices.insert(*id, device);
        }
    }
}

impl Monitor {
    /// Tunes each open disk by its recorded kind, or else by the detected one.
    pub(super) fn tune_disks(&self, topology: &Topology) {
        for (id, device) in &self.devices {
            if let Some(disk) = topology.disks().get(id).and_then(|disk| disk.local()) {
                let is_hdd = self.disks.kind(*id).or(device.kind) == Some(HDD);
                disk.tune(if is_hdd { device.hdd_tuning } else { Tuning::Concurrent });
            }
        }
    }

    /// Records the detected kind of each disk that has none, because it joined at a lower feature level.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    pub(super) async fn note_kinds(&mut self) -> Result<()> {
        if meta::Consensus::newest(self.consensus.as_ref()).view.level() < level::CLASSES {
            return Ok(());
        }
        let detected = self.devices.iter().filter_map(|(id, device)| Some((*id, device.kind?)));
        self.disks.note_kinds(&detected.collect()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn only_one_physical_rotating_drive_is_tuned_as_a_hard_disk() {
        let files = env::SimFiles::new(1);
        for (drive, vendor) in [("sda", "ATA"), ("sdb", "Seagate"), ("sdc", "Msft"), ("sdd", "DELL")] {
            let directory = Path::new("/sys/block").join(drive).join("device");
            files.create_directories(&directory).unwrap();
            let file = files.open(&directory.join("vendor"), env::OpenMode::CreateNew).unwrap();
            file.write_all_at(&[format!("{vendor:8}\n").as_bytes()], 0).unwrap();
        }
        let detect = |drives: &str| {
            let drives: Vec<String> = drives.split(' ').map(str::to_owned).collect();
            (rotational_kind(&drives), hdd_tuning(&files, &drives))
        };
        for drives in ["sda", "sdb", "loop0"] {
            assert_eq!(detect(drives), (Some(HDD), Tuning::HardDisk), "{drives}");
        }
        for drives in ["sda sdb", "sdc", "sdd", "rbd0", "zfs:tank"] {
            assert_eq!(detect(drives), (Some(HDD), Tuning::Concurrent), "{drives}");
        }
        assert_eq!(detect("vda"), (None, Tuning::Concurrent), "release 0.7 has recorded the kind hdd for it");
    }

    #[test]
    fn a_kind_is_one_short_lowercase_word() {
        for kind in [SSD, HDD, "nvme-gen_4", &"x".repeat(32)] {
            assert!(check_disk_kind(kind).is_ok(), "{kind}");
        }
        for kind in ["", "any", "SSD", "fast disk", "ssd\n", "ü", &"x".repeat(33)] {
            assert!(matches!(check_disk_kind(kind), Err(Error::InvalidDiskKind { .. })), "{kind:?}");
        }
    }
}
