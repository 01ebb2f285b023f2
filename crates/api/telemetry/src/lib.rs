//! Exports request telemetry: audit events to a webhook, spans over OTLP, and log lines as JSON.
//!
//! [`Audit`] and [`Traces`] observe the S3 frontend. Each encodes requests into its `buffer`, which a background task
//! drains. Audit events pass through a `queue` on disk. Spans are sent directly to their [`Destination`].
//!
//! Invariants: no request waits for a receiver or for the queue. While audit events cannot be queued, the
//! frontend refuses requests. Other records that do not fit are dropped and counted. This crate never sees the
//! secrets of a request.

mod audit;
mod buffer;
mod destination;
mod event;
mod log_line;
mod queue;
mod span;
mod traces;

pub use audit::{Audit, AuditConfig, Directories, Overflow};
pub use destination::Destination;
pub use event::Origin;
pub use log_line::json_line;
pub use traces::{Traces, TracesConfig};
