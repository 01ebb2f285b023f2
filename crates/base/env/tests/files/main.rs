//! Tests of the real and the simulated file system.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod deadlines;
mod files_contract;
mod sim_files;
