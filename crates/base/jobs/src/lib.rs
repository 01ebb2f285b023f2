//! The runtime for background work: schedules jobs, catches their panics, and keeps their status (decision 0009).
//!
//! A node has one registry, [`Jobs`]. Each owner of background work takes a [`Group`] from it, starts its jobs there,
//! and stops the group at its own step of the shutdown. A periodic job is a [`Schedule`] and a function that performs
//! one [`Pass`]. A service keeps its own loop, and reports each round through its [`JobHandle`]. A worker thread
//! does so through a [`Reporter`].
//!
//! Invariants:
//!
//! * A job that has panicked is never restarted, because its shared state may be inconsistent.
//! * A schedule protects nothing. Two nodes can both consider themselves the leader.
//! * This crate knows nothing of objects, disks or consensus.

mod group;
mod handle;
mod pace;
mod pass;
mod registry;
mod reporter;
mod schedule;
mod status;
#[cfg(test)]
mod tests;

pub use group::Group;
pub use handle::JobHandle;
pub use pace::Pace;
pub use pass::Pass;
pub use registry::{Fault, Jobs, Role};
pub use reporter::Reporter;
pub use schedule::Schedule;
pub use status::{JobState, JobStatus};
