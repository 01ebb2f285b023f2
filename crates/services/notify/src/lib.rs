//! Delivers the events of buckets to webhooks, message brokers and databases.
//!
//! The operator names each [`Target`]. Events wait for it in a queue in the metadata. On the leader the [`Notifier`]
//! runs one `delivery` a target, which reads the oldest events, makes each a `message`, hands them to a `sink`, and
//! removes them from the queue. Sinks connect through `dial`.
//!
//! Invariants: an event leaves its queue only after the target has confirmed it; the events of one key are sent in
//! order; no request and no other target waits for a target; no error has a secret in it. This crate keeps nothing
//! itself, and knows nothing of which events a bucket selects.

#![cfg_attr(not(feature = "all"), allow(dead_code, reason = "some sinks are left out"))]

mod delivery;
mod dial;
mod error;
mod message;
mod notifier;
mod sink;
mod target;

pub use error::{Error, Result};
pub use notifier::{Notifier, TargetStatus};
pub use target::Target;
