//! Interfaces for operators and their tools: health checks, metrics and the admin API.
//!
//! [`health_routes`] reports liveness and readiness, also on the S3 address and under MinIO's paths. [`admin_routes`]
//! adds the metrics and the OpenAPI document. They use a separate address because their requests are not signed.
//! [`Metrics`] collects the metrics of all crates. [`minio_routes`] also serves metrics on the S3 address, to clients
//! that have a token.
//!
//! [`api_routes`] report and change the state of the cluster, and are for signed requests only. `api` has one handler
//! per route. `report` and `class_report` convert the reports of the cluster and the store to API types.
//! [`command_routes`] expose the same handlers to the command line of an earlier release.
//!
//! Invariant: this crate does not handle S3's XML. It does not verify request signatures. Every signed route declares a
//! `permission`. The routers' state is [`iam::Guarded`], so a handler outside that check does not compile.

mod api;
mod class_report;
mod disk_report;
mod health;
mod key_ranking;
mod local;
mod metrics;
mod peers;
mod permission;
mod refused;
mod report;
mod start_command;
mod storage_node;
mod v1;

pub use api::minio_volume::MinioVolumeAdmin;
pub use api::services::ServiceReports;
pub use api::trace::{TraceReader, TraceWait};
pub use api::{AdminState, api_routes};
pub use health::{health_routes, refuse_while_waiting, starting_routes};
pub use local::{Local, PeerAddress};
pub use metrics::{History, Metrics, MetricsAccess, admin_routes, minio_routes, storage_metrics};
pub use peers::{share_activity, share_jobs};
pub use refused::refuse;
pub use start_command::NamedDirectories;
pub use storage_node::storage_routes;
pub use v1::command_routes;
