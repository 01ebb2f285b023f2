//! A whole node on simulated files: starting, stopping, crashing, and disks that go and come.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod consensus;
mod disks;
mod levels;
mod machines;
mod removal;
mod start;
mod time;
mod world;
