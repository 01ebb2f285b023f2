//! Snapshot expiry, and the sweep that deletes unreferenced files (decision 0067, rules 2, 4 and 7).
//!
//! `state` stores a bucket's settings and runs. `schedule` starts runs on the leader. A run takes one table at a time
//! from `entries`, and `worker` changes it. `marks` finds its unreferenced files. `plan` does the same for a dry run.

mod entries;
mod marks;
mod pace;
pub(crate) mod plan;
pub(crate) mod schedule;
pub(crate) mod state;
mod subject;
mod worker;

/// The number of files in one pass of a sweep. Their hashes take 32 MiB.
pub const SWEEP_PASS_SIZE: usize = 4 << 20;
