//! What other systems are told of requests: audit events by a webhook, and spans by OTLP.
//!
//! [`Audit`] and [`Traces`] observe the front door. Each encodes a request into its `buffer`, which a task empties:
//! events go through a `queue` on disk, spans straight to their [`Destination`].
//!
//! Invariants: no request waits for a receiver or for the queue; what does not fit is dropped and counted. This crate
//! never sees a request's secrets.

mod audit;
mod buffer;
mod destination;
mod event;
mod queue;
mod span;
mod traces;

pub use audit::{Audit, AuditConfig};
pub use destination::Destination;
pub use event::Origin;
pub use traces::{Traces, TracesConfig};
