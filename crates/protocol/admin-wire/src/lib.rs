//! Request and response types of the admin API.
//!
//! The server's handlers and their clients, such as the command line, share these types. `GET /admin/v2/openapi.json`
//! describes them. Requests with unknown fields are rejected, so that no parameter is silently ignored. Responses may
//! contain fields and enumeration values that a client does not know, because later releases add both. A field that an
//! earlier release does not send is an `Option`.
//!
//! Invariant: this crate depends neither on an HTTP library nor on the crates that execute the requests.

mod v1;
mod words;

pub mod accounts;
pub mod activity;
pub mod authority;
pub mod buckets;
pub mod bundles;
pub mod class_change;
pub mod classes;
pub mod cluster;
pub mod console;
pub mod disks;
pub mod imports;
pub mod jobs;
pub mod limits;
pub mod master_key;
pub mod metadata;
pub mod minio_volume;
pub mod notify;
pub mod permissions;
pub mod plans;
pub mod preview;
pub mod query;
pub mod refusal;
pub mod request;
pub mod root;
pub mod services;
pub mod shadows;
pub mod speed;
pub mod trace;
pub mod work;

pub use refusal::Refusal;
pub use request::Request;
