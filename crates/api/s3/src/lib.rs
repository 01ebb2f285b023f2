//! The S3 frontend: translates HTTP requests into calls on the [`store::Store`], and their results into responses.
//!
//! [`serve()`] accepts connections and passes each request to [`Frontend::handle`], which runs these steps:
//!
//! 1. `auth` verifies the signature.
//! 2. `target` and `operation` determine the resource and the operation.
//! 3. `access` authorizes the request with `iam` and the bucket's configuration (`settings`).
//! 4. The operation's own file decodes the request, calls the store and encodes the response.
//! 5. `error` converts any failure into an S3 error.
//! 6. `access_log` writes one event, and lines for `bucket_logs` if the bucket has access logging enabled.
//!
//! A small write first runs steps 1 to 4 on state that may be stale, and repeats them if it was (`attempt`).
//!
//! IAM and STS requests use the same entry point (`iam_call`) and are handled by `iam-api`. Requests to the Iceberg
//! catalog pass through `iceberg` and are handled by `tables`.
//!
//! Invariants:
//!
//! * No bucket is looked up before authentication has finished.
//! * Code outside `access` reaches the store and the identities only with an [`iam::Permit`].
//! * A body is verified against its signature while it streams. Only XML documents, catalog requests, snowball
//!   archives and small writes are buffered, up to a bounded size.
//! * A header that requests an unsupported feature is rejected.
//!
//! This crate knows nothing about shards or consensus.

#![cfg_attr(not(feature = "tables"), allow(dead_code, reason = "some shared items serve only the catalog"))]

mod access;
mod access_log;
mod admin_context;
mod admit;
mod archive;
mod attempt;
mod auth;
mod authenticate;
mod body;
mod bucket_logs;
mod caller;
mod config;
mod connection;
mod console_pointer;
mod delayed_response;
mod error;
mod form;
mod forwarded;
mod frontend;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod header;
mod hold;
mod iam_call;
#[cfg(feature = "tables")]
mod iceberg;
mod inventories;
mod minio;
mod observer;
mod operation;
mod paced_copy;
mod queries;
mod remote;
mod request;
mod response;
mod serve;
mod settings;
mod signed;
mod target;
mod tls;
mod trace;
mod website;

pub use access::possible::console_routes;
pub use config::{Config, Limits, Version2};
pub use console_pointer::ConsolePointer;
pub use error::{Error, ErrorCode};
pub use frontend::{Frontend, check_replicated_record};
pub use hold::hold;
pub use iam_api::Logins;
pub use iam_call::iam_router;
#[cfg(feature = "tables")]
pub use iceberg::start_table_jobs;
pub use observer::{LoggedObject, ObservedRequest, Observer, RedactedHead};
pub use operation::extension::key_usage::key_usage_page;
pub use operation::with_cors;
pub use remote::{Peer, Remote, TlsSession};
pub use serve::{router, serve};
pub use signed::{observed, signed, signed_whole, with_conditions};
pub use trace::{RequestTrace, TracePage, TracedRequest};
