//! What operators and their tools look at: health, metrics and the admin API.
//!
//! [`health_routes`] answers what lives and can be served, on the S3 address under MinIO's paths too;
//! [`admin_routes`] adds the metrics and the document of the API, on an address of its own because they are not signed.
//! [`Metrics`] collects what all crates count; [`minio_routes`] tell it on the S3 address as well, to who has a token.
//!
//! [`api_routes`] tell how the cluster is and have it changed; they are for signed requests only. `api` has a function
//! for each of them, `report` puts into its words what the cluster and the store say, and [`command_routes`] are the
//! same functions for the command line of an earlier release.
//!
//! Invariant: this crate knows nothing of S3's XML, nor who may ask, but for names of buckets in metrics.

mod api;
mod health;
mod local;
mod metrics;
mod refused;
mod report;
mod v1;

pub use api::root::RootRotator;
pub use api::trace::{TraceQuestion, TraceReader};
pub use api::{AdminState, api_routes};
pub use health::{health_routes, starting_routes};
pub use local::{Local, PeerAddress};
pub use metrics::{History, Metrics, admin_routes, minio_routes};
pub use refused::refuse;
pub use v1::command_routes;
