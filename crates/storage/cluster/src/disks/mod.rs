//! This node's disks: which directory is which disk, who joins, who is missing.
//!
//! [`survey`] looks at the directories without touching them; the roster, a document in the metadata, says which
//! disks the node had; [`reconcile`] compares the two, and the [`DiskSet`] does what follows. The same steps serve the
//! start of the node and, later, the monitor.

pub(crate) mod additions;
mod flags;
pub(crate) mod handle;
mod marker;
pub(crate) mod member;
pub(crate) mod monitor;
mod no_parity;
mod open;
pub(crate) mod opening;
pub(crate) mod probes;
mod reconcile;
mod roster;
mod set;
pub(crate) mod small_file;
pub(crate) mod state;
pub(crate) mod substitutes;
mod survey;

pub(crate) use marker::is_marked;
pub use no_parity::NO_PARITY_WARNING;
pub(crate) use no_parity::confirm_new_disks;
pub(crate) use open::{format, meta_directory, open_known};
pub(crate) use reconcile::{Step, reconcile, refuse};
pub(crate) use roster::{Entry, Roster, RosterKeeper, roster_name};
pub(crate) use set::{DiskSet, OFFLINE};
pub(crate) use survey::{Found, Site, look, resolve, survey};
