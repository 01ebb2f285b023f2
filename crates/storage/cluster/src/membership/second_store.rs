//! [`SecondStore`]: the refusals of a start that would create a second store, or serve one.

use std::path::PathBuf;

use crate::witness::quoted;

/// A start would create or serve a store beside the one that its clients expect.
#[derive(Debug, thiserror::Error)]
pub enum SecondStore {
    /// The directories had a store, and are empty now. Bring back the disks, or delete the records.
    #[error(
        "the storage directories had a store, and are now empty or missing: mount or restore its disks ({}). To create \
         a new, empty store instead, first run: rm {}",
        quoted(disks, ", "),
        quoted(records, " ")
    )]
    Remembered {
        /// The directories in which the disks were last open.
        disks: Vec<PathBuf>,
        /// The files that record the store.
        records: Vec<PathBuf>,
    },
    /// A file system that had a disk of the store is not mounted.
    #[error(
        "{mount_point:?} is not mounted, and no storage directory has the store of the last start: mount its disks \
         ({}). To continue without that store, first run: rm {}",
        quoted(disks, ", "),
        quoted(std::slice::from_ref(record), " ")
    )]
    Unmounted {
        /// The mount point.
        mount_point: PathBuf,
        /// The directories in which the disks were last open.
        disks: Vec<PathBuf>,
        /// The file that records the store.
        record: PathBuf,
    },
    /// The node was told to join, and has a store of its own.
    #[error(
        "{path:?} has a store of its own, which cannot join a cluster. To join, specify other, empty directories, and \
         copy the objects with `stonecrop mirror`. To make this store the cluster, start it once with \
         --node-address and without --join, on one machine only, and give the other machines empty directories"
    )]
    OwnStore {
        /// A directory.
        path: PathBuf,
    },
    /// The disks belong to a cluster, and nothing shows to which node.
    #[error(
        "{path:?} belongs to a cluster, but no directory has a valid node file, and {reason}. Mount all disks, and \
         start with --node-address. If that fails too, join as a new node with other, empty directories, and remove \
         the old node"
    )]
    NodeFileLost {
        /// A directory.
        path: PathBuf,
        /// Why the node cannot issue a new file.
        reason: String,
    },
}
