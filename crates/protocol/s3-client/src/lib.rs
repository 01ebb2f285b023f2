//! Stonecrop's S3 client, which works with any S3 endpoint.
//!
//! An [`Endpoint`] holds the address and the credentials. A [`Connection`] sends one signed request at a time.
//! [`Service`] has one method per operation, and [`Service::call`] for Stonecrop's extensions. It pools connections
//! (`pool`) and retries transient failures, or calls a server [`InProcess`]. [`Run`] drives a diff, a restore or a
//! merge. [`Histories`] lists keys with all their versions, and `replicas` supports writing those to another store.
//!
//! A request adapts to the service on its way: `fallback` omits features that the service refuses, `route` and `region`
//! choose the host and the signing region, `transcoding` avoids decompression, and `retry` classifies failures.
//!
//! Invariant: this crate uses only the HTTP APIs and does not depend on server internals.

mod amazon;
mod attempts;
mod checksum;
pub mod configuration;
mod connection;
mod credential_cache;
mod endpoint;
mod error;
mod fallback;
pub mod fork;
mod histories;
mod in_process;
mod keys;
mod learned;
mod listing;
mod minio_admin;
mod object_access;
mod object_size;
mod objects;
mod paced_body;
mod pool;
mod post_form;
mod region;
mod replicas;
mod retry;
mod route;
mod run;
pub mod search;
pub mod select;
mod service;
mod sign;
mod skew;
mod streamed;
mod sts;
mod subresources;
mod tagging;
mod tally;
mod text;
mod transcoding;
mod upload_listing;
mod uploads;
mod users;
mod verifier;

pub use checksum::{Checksum, ChecksumKind, Summing};
pub use connection::{Connection, Keep, Response};
pub use credential_cache::Issued;
pub use endpoint::{ETags, Endpoint};
pub use error::{Error, Refusal, Result};
pub use histories::{Histories, History, KeyRange};
pub use in_process::{InProcess, Pieces};
pub use keys::Keys;
pub use listing::{Listed, Next, Object, Page, Scope, Version};
pub use objects::{Deletion, Description, ObjectName, Undeleted, hex_md5, is_md5};
pub use pool::Download;
pub use replicas::Details;
pub use route::Addressing;
pub use run::{Operation, Run, Totals};
pub use service::{BucketEntry, Service};
pub use sign::{Call, Cover};
pub use tally::Tally;
pub use text::{count, number, printable, printable_json, shell_word, size};
pub use uploads::{Part, Upload};
pub use verifier::Verifier;
