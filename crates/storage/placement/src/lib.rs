//! Placement: the mapping of shards to disks, as pure data.
//!
//! A stripe's placement group is chosen once, at write time, by jump hash over the currently writable groups
//! ([`WritableGroups::choose`]). The manifest records the group and its epoch. The [`Table`] maps each group to an
//! ordered list of disks. Reads never repeat the jump hash, so the table may change freely: [`plan`] computes changes,
//! and [`Table::apply`] applies them.
//!
//! Each pool has its own table and profile. A [`GroupId`] contains its [`PoolId`].
//!
//! [`FaultTolerance`] computes how many more failures are tolerated while some disks are unreachable.
//!
//! Invariants:
//!
//! * A shard's index is the position of its slot in the group, and never changes.
//! * A disk appears at most once in a group.
//! * Every change to a group raises its epoch.
//! * Planning is a pure function of its arguments.
//!
//! This crate does no I/O and uses no tasks or clocks.

mod choose;
mod encoding;
mod error;
mod fault_tolerance;
mod fleet;
mod identity;
mod node_loss;
mod planner;
mod profile;
mod table;

pub use choose::WritableGroups;
pub use error::{Error, Result};
pub use fault_tolerance::{FaultTolerance, IrregularStripe, LiveDisk, LiveVoter, Losses, Voters, Witnesses};
pub use fleet::{DiskSpec, DiskState, RackId};
pub use identity::{DiskId, Epoch, GroupId, NodeId, PoolId, StripeId};
pub use planner::{plan, plan_early_replacement};
pub use profile::Profile;
pub use table::{Group, Move, Plan, Slot, Table};
