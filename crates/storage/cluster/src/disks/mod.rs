//! Disk management: discovery, admission, states and monitoring.
//!
//! [`survey`] inspects the storage directories without changing them. The roster, a metadata document, lists the disks
//! that the node is known to have. [`reconcile`] compares the two, and the [`DiskSet`] performs the resulting steps.
//! The same steps run at startup and in the monitor.

pub(crate) mod added_list;
pub(crate) mod additions;
pub(crate) mod candidate;
pub(crate) mod cluster_disk;
pub(crate) mod drives;
mod flags;
pub(crate) mod handle;
pub(crate) mod history;
pub(crate) mod kind;
pub(crate) mod location;
pub(crate) mod marker;
pub(crate) mod metadata_disks;
pub(crate) mod metadata_scrub;
mod mirror_choice;
pub(crate) mod mirrors;
pub(crate) mod monitor;
pub(crate) mod names;
mod new_disks;
mod open;
pub(crate) mod opening;
pub(crate) mod probes;
mod reconcile;
pub(crate) mod recorder;
pub(crate) mod relief;
pub(crate) mod replacement;
mod roster;
mod set;
pub(crate) mod small_file;
pub(crate) mod state;
pub(crate) mod substitutes;
mod survey;
pub(crate) mod wipe;
mod witnessing;

pub(crate) use kind::Device;
pub use kind::{HDD, SSD, check_disk_kind};
pub use new_disks::NO_PARITY_WARNING;
pub(crate) use new_disks::{confirm_new_disks, refuse_crowded_drive};
pub(crate) use open::{admit, check_format, format, meta_directory, open_known};
pub(crate) use reconcile::{Step, is_left_alone, reconcile, refuse};
pub(crate) use roster::{Entry, Roster, RosterKeeper, roster_name};
pub(crate) use set::{DiskSet, OFFLINE};
pub(crate) use survey::{Found, Site, look, mount_depth_max, resolve, survey};
