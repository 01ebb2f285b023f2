//! Disk kinds: the labels by which a storage class selects its disks.

use std::collections::BTreeMap;
use std::path::Path;

use env::Env;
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
}

/// Returns the kind of the device that holds `path`, if the kernel reports it. Blocks.
pub(super) fn detect_kind(env: &Env, path: &Path) -> Option<&'static str> {
    env.files.is_rotational(path).map(|is_rotational| if is_rotational { HDD } else { SSD })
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
        let inspect = move || {
            let number = env.files.directory_id(&path).ok()?.device;
            Some(Device { number, drives: env.files.drives(&path), kind: detect_kind(&env, &path) })
        };
        // A device that cannot be inspected is tried again in the next call.
        if let Some(Some(device)) = probes.run(&disk.path, inspect).await {
            devices.insert(*id, device);
        }
    }
}

impl Monitor {
    /// Records the detected kind of each disk that has none, because it joined at a lower feature level.
    ///
    /// # Errors
    ///
    /// The metadata's errors.
    pub(super) async fn note_kinds(&mut self) -> Result<()> {
        if self.consensus.engine().view().level() < level::CLASSES {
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
    fn a_kind_is_one_short_lowercase_word() {
        for kind in [SSD, HDD, "nvme-gen_4", &"x".repeat(32)] {
            assert!(check_disk_kind(kind).is_ok(), "{kind}");
        }
        for kind in ["", "any", "SSD", "fast disk", "ssd\n", "ü", &"x".repeat(33)] {
            assert!(matches!(check_disk_kind(kind), Err(Error::InvalidDiskKind { .. })), "{kind:?}");
        }
    }
}
