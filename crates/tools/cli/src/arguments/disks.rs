//! Flags of `stonecrop admin disk` and `stonecrop admin node`.

use std::path::PathBuf;

use admin_wire::query::LossConsent;
use clap::{Args, Subcommand};

use super::Wait;

/// The flag of the commands that can give up absent disks.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Loss {
    /// Give up absent disks although unreadable objects may need them. Those objects are then lost.
    #[arg(long)]
    accept_loss: bool,
}

impl Loss {
    pub(crate) fn consent(self) -> LossConsent {
        LossConsent { accept_loss: self.accept_loss.then_some(true) }
    }
}

/// The flag of the commands that change the disks or the nodes.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Preview {
    /// Show the resulting erasure code, fault tolerance, usable space and data to move, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// The subcommands of `stonecrop admin disk`.
#[derive(Debug, Subcommand)]
pub(crate) enum DiskAction {
    /// List the disks with their ids, states, used and free space, and errors.
    #[command(alias = "status")]
    List,
    /// Add a directory of a running node as a disk, and move a share of the data to it in the background.
    #[command(alias = "create")]
    Add {
        /// Node number, as `stonecrop admin node list` shows it.
        node: u64,
        /// Absolute path of the directory on the node that receives the disk. The directory must be empty, missing, or
        /// a disk that was removed.
        path: PathBuf,
        /// Set the kind of the disk, such as ssd or hdd [default: the kind that the kernel reports].
        #[arg(long, value_name = "KIND")]
        kind: Option<String>,
        /// Add the disk without a prompt. The prompt appears only on a terminal, if the store stays without parity.
        #[arg(long, short)]
        yes: bool,

        #[command(flatten)]
        loss: Loss,
        #[command(flatten)]
        wait: Wait,
        #[command(flatten)]
        preview: Preview,
    },
    /// Set the kind of a disk. A storage class can be restricted to one kind with `class set --disks`.
    ///
    /// The data of classes that are restricted to the disk's former kind moves to other disks. The command fails if
    /// those disks are too few for the erasure code, or lack the space.
    Label {
        /// First digits of the disk id, as `stonecrop admin disk list` shows them.
        #[arg(value_parser = read_disk_id)]
        disk: String,
        /// Kind of the disk: ssd, hdd or another word.
        kind: String,

        #[command(flatten)]
        preview: Preview,
    },
    /// Move all data off a disk in the background, so that the disk can be removed.
    ///
    /// The command fails if the other disks lack the space, or are too few for a pinned erasure code. A code that
    /// follows the hardware becomes narrower after a confirmation.
    Drain {
        /// First digits of the disk id, as `stonecrop admin disk list` shows them.
        #[arg(value_parser = read_disk_id)]
        disk: String,

        #[command(flatten)]
        wait: Wait,
        #[command(flatten)]
        preview: Preview,
    },
    /// Cancel a drain, so that the disk receives its share of the data again.
    Undrain {
        /// First digits of the disk id, as `stonecrop admin disk list` shows them.
        #[arg(value_parser = read_disk_id)]
        disk: String,

        #[command(flatten)]
        wait: Wait,
    },
    /// Take a disk offline. Its data is rebuilt on other disks after 15 minutes, or sooner if little parity is left.
    ///
    /// The command fails if reads or writes would fail without the disk, if too few disks would remain for the erasure
    /// code, or if it is the node's last working disk.
    Offline {
        /// First digits of the disk id, as `stonecrop admin disk list` shows them.
        #[arg(value_parser = read_disk_id)]
        disk: String,
    },
    /// Return an offline disk to service.
    Online {
        /// First digits of the disk id, as `stonecrop admin disk list` shows them.
        #[arg(value_parser = read_disk_id)]
        disk: String,
    },
    /// Remove a disk permanently. The disk must be drained (`empty`), or its data rebuilt on other disks (`out`).
    ///
    /// Its node deletes the keys, the metadata and the shards on it. A node's last working disk cannot be removed.
    #[command(name = "delete", alias = "remove")]
    Remove {
        /// First digits of the disk id, as `stonecrop admin disk list` shows them.
        #[arg(value_parser = read_disk_id)]
        disk: String,

        #[command(flatten)]
        loss: Loss,
        #[command(flatten)]
        preview: Preview,
    },
}

/// The subcommands of `stonecrop admin node`.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeAction {
    /// List the nodes with their numbers, states, roles and addresses.
    #[command(alias = "status")]
    List,
    /// Move all data off the disks of a node in the background. The node continues to serve requests.
    ///
    /// The command fails if the other disks lack the space, or are too few for a pinned erasure code. A code that
    /// follows the hardware becomes narrower after a confirmation.
    Drain {
        /// Node number, as `stonecrop admin node list` shows it.
        node: u64,

        #[command(flatten)]
        wait: Wait,
        #[command(flatten)]
        preview: Preview,
    },
    /// Cancel a drain or a pending removal, so that the node's disks receive their share of the data again.
    Undrain {
        /// Node number, as `stonecrop admin node list` shows it.
        node: u64,

        #[command(flatten)]
        wait: Wait,
    },
    /// Move all data off a node in the background, and then remove the node from the cluster permanently.
    ///
    /// Keep the node running. When it has left, it erases its disks and exits. The command
    /// fails if the other disks are too few for the erasure code, or lack the space.
    #[command(name = "delete", alias = "remove")]
    Remove {
        /// Node number, as `stonecrop admin node list` shows it.
        node: u64,

        #[command(flatten)]
        loss: Loss,
        #[command(flatten)]
        wait: Wait,
        #[command(flatten)]
        preview: Preview,
    },
}

/// Refuses a directory in place of a disk id. Its slashes would select another route of the admin API.
fn read_disk_id(text: &str) -> Result<String, &'static str> {
    let advice = "name the disk by the first digits of its id, which `stonecrop admin disk list` shows";
    if text.contains('/') { Err(advice) } else { Ok(text.to_owned()) }
}
