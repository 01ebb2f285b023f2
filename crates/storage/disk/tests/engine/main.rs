//! Tests of the disk engine through its public interface.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod concurrent;
mod crash;
mod damage;
mod direct_io;
mod faults;
mod golden;
mod hangs;
mod hard_disk;
mod model;
mod operations;
mod padding;
mod refusals;
mod space;
mod support;
