//! Exports request telemetry: audit events to a webhook, and spans over OTLP.
//!
//! [`Audit`] and [`Traces`] observe the S3 frontend. Each encodes requests into its `buffer`, which a background task
//! drains. Audit events pass through a `queue` on disk. Spans are sent directly to their [`Destination`].
//!
//! Invariants: no request waits for a receiver or for the queue. Records that do not fit are dropped and counted. This
//! crate never sees the secrets of a request.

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
