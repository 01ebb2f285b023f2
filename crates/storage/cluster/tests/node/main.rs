//! Tests a whole node on simulated files: startup, shutdown, crashes, and disks that fail and return.

#![allow(clippy::unwrap_used, reason = "a panic fails the test")]

mod authority;
mod consensus;
mod disks;
mod hangs;
mod kinds;
mod levels;
mod machines;
mod metadata_copies;
mod mirror_space;
mod old_copy;
mod pools;
mod removal;
mod roles;
mod second_stores;
mod stalled;
mod start;
mod time;
mod witnesses;
mod world;
