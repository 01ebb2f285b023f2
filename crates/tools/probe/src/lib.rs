//! The consistency probe: a client that checks continuously that a cluster's responses are linearizable.
//!
//! [`run`] prepares the `bucket` and repeats rounds. A `round` writes one `key` through some nodes and reads it through
//! all of them. Each response enters the key's `register`, which decides whether a correct store could have sent it.
//! `exporter` serves the counts of `metrics` to Prometheus.
//!
//! Invariants:
//!
//! * No checked request is sent twice, and no check depends on a clock.
//! * The probe changes only a bucket that has carried its tag since its creation.
//! * This crate uses only the S3 API, and prints nothing.

mod run;

mod bucket;
mod key;
mod node;
mod register;
mod round;

mod error;
mod exporter;
mod metrics;
mod report;

pub use error::{Error, Result};
pub use report::{Anomaly, Event, NodeSummary, Summary, Violation};
pub use run::{Config, run};
