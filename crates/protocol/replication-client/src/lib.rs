//! Another Stonecrop, as replication and backup talk to it.
//!
//! [`Peer`] has a function for each request about a bucket, [`ask_cluster`] sends those about a whole cluster.
//! [`Mirror`] makes a peer's bucket hold what a [`Source`] has, and proves that it does; [`Sender`] carries its writes
//! there, and [`Peer::fetch`] brings the bytes of writes from there. [`repair()`] restores the versions that a bucket
//! cannot read.
//!
//! Invariant: nothing is remembered of what was sent. What is left to do follows from comparing both sides, so work
//! goes on after any break. This crate knows neither where a source keeps its records nor when a mirror runs.

mod error;
mod fetch;
mod mirror;
mod peer;
mod repair;
mod send;

pub use error::{Error, Failures, REASON_LENGTH_MAX, Result};
pub use mirror::{Bytestream, Mirror, Source, Tally};
pub use peer::{Peer, ask_cluster, is_stonecrop};
pub use repair::{Remedy, Repair, Repaired, Verdict, repair};
pub use send::{Failed, Sender, write_batches};
