//! [`Candidate`]: what a directory would be as a disk. Its node inspects it without a change.

use std::collections::BTreeMap;
use std::path::Path;

use env::Env;
use placement::DiskId;
use serde::{Deserialize, Serialize};

use super::drives::drive_numbers;
use super::kind::Device;
use super::open::weight_of;
use crate::admin::NEW_DISK;
use crate::error::{Error, Result};

/// The field order is part of the format (`docs/formats/node-calls.md`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Candidate {
    pub(crate) weight: u64,
    /// The free bytes of its file system.
    pub(crate) free: u64,
    /// The kind that the kernel reports.
    pub(crate) kind: Option<String>,
    /// A disk of the node on the same file system, and one on the same drive.
    pub(crate) file_system_of: Option<DiskId>,
    pub(crate) drive_of: Option<DiskId>,
    /// The absent disk whose place it takes.
    pub(crate) replaces: Option<DiskId>,
}

impl Candidate {
    /// Inspects the directory `path`, which may not exist yet, beside the `devices` of the node's disks. Blocks.
    pub(super) fn inspect(
        env: &Env,
        mut devices: BTreeMap<DiskId, Device>,
        path: &Path,
        replaces: Option<DiskId>,
    ) -> Result<Self> {
        let existing = path.ancestors().find(|above| env.files.exists(above).unwrap_or(true)).unwrap_or(path);
        let failed = |source| Error::Io { operation: "measurement", path: existing.to_owned(), source };
        let (space, own) = (env.files.space(existing).map_err(failed)?, Device::inspect(env, existing));
        let shared = devices.iter().find(|(_, device)| own.as_ref().is_some_and(|own| own.number == device.number));
        let (file_system_of, kind) = (shared.map(|(id, _)| *id), own.as_ref().and_then(|own| own.kind));
        devices.extend(own.map(|own| (NEW_DISK, own)));
        let mut drives = drive_numbers(&devices);
        let drive = drives.remove(&NEW_DISK);
        Ok(Self {
            weight: weight_of(space.total),
            free: space.available,
            kind: kind.map(str::to_owned),
            file_system_of,
            drive_of: drives.into_iter().find(|(_, number)| Some(*number) == drive).map(|(id, _)| id),
            replaces,
        })
    }
}
