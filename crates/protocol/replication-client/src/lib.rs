//! The client that replication and backup use to access another Stonecrop cluster.
//!
//! [`Peer`] has a method for each bucket-level request, and [`request_cluster`] sends the cluster-level requests.
//! [`Reconciler`] reconciles a peer's bucket with a [`Source`] and verifies the result. [`Sender`] uploads its writes,
//! and [`Peer::fetch`] downloads the data of writes. [`repair()`] restores the versions that a bucket cannot read.
//!
//! Invariant: the client keeps no record of the data it has sent. The remaining work is derived by comparing both
//! sides, so it can resume after any interruption. Callers decide where a source stores its records and when
//! reconciliation runs.

mod error;
mod fetch;
mod peer;
mod promotion;
mod reconciler;
mod repair;
mod send;
mod status;

pub use error::{Error, Failures, REASON_LENGTH_MAX, Result};
pub use peer::{Peer, is_stonecrop, request_cluster};
pub use promotion::PromotionChecks;
pub use reconciler::{Bytestream, Reconciler, Source, Tally};
pub use repair::{ReadabilityStatus, Remedy, Repair, Repaired, repair};
pub use send::{Failed, Sender, write_batches};
pub use status::PAUSED_NOTE;
