//! The preview of a command that changes disks or nodes.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::cluster::Losses;
use crate::disks::Directory;

/// A command that changes disks or nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "command", rename_all = "kebab-case", deny_unknown_fields)]
pub enum HardwareCommand {
    /// Adds a directory as a disk.
    AddDisk {
        /// The node number.
        node: u64,
        /// The absolute path of the directory on that node.
        directory: Directory,
        /// The kind of the disk. The default is the kind that the kernel reports.
        kind: Option<String>,
    },
    /// Sets the kind of a disk.
    LabelDisk {
        /// A unique prefix of the disk id.
        disk: String,
        /// The new kind.
        kind: String,
    },
    /// Drains a disk.
    DrainDisk {
        /// A unique prefix of the disk id.
        disk: String,
    },
    /// Removes a disk.
    RemoveDisk {
        /// A unique prefix of the disk id.
        disk: String,
    },
    /// Drains a node.
    DrainNode {
        /// The node number.
        node: u64,
    },
    /// Drains and removes a node.
    RemoveNode {
        /// The node number.
        node: u64,
    },
}

/// The effects that a command would have, once all data has moved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HardwarePreview {
    /// The storage classes on disks. `STANDARD` is the first.
    pub classes: Vec<ClassEffect>,
}

/// The effect of a command on one storage class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ClassEffect {
    /// The name of the storage class.
    pub class: String,
    /// The state before the command.
    pub before: Protection,
    /// The state after the command, and after any change of the erasure code that follows it.
    pub after: Protection,
    /// The estimated size of the shards that will be written, in bytes.
    pub move_bytes: u64,
    /// Why a better erasure code comes later or not at all, as a human-readable phrase.
    pub note: Option<String>,
}

/// How a storage class stores its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Protection {
    /// The erasure code, such as `4+2`.
    pub erasure: String,
    /// The losses that the data tolerates while nothing is missing. Null if there are too few disks for the code.
    pub tolerance: Option<Losses>,
    /// The estimated size of the objects that fit, including those that are stored, in bytes.
    pub usable_bytes: u64,
}
