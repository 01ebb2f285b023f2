//! Multi-buffer hashing: MD5 and SHA-256 of several messages at once, one message in each SIMD lane.
//!
//! Both functions are sequential, so one message cannot fill a SIMD register. A [`Hasher`] holds the state of one
//! message. [`Hasher::update_all`] advances several hashers in lockstep with the cheapest [`Kernel`] that the CPU can
//! run (Gueron and Krasnov, "Simultaneous Hashing of Multiple Messages", 2012).
//!
//! Invariant: every kernel produces the digests of the crates `md-5` and `sha2`, and a hasher may change kernels at any
//! block. This crate does no I/O and starts no threads.

mod algorithm;
mod hasher;
mod kernel;

pub use algorithm::{Algorithm, BLOCK_SIZE};
pub use hasher::Hasher;
pub use kernel::{Kernel, LANES_MAX};
