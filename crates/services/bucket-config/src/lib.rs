//! Bucket configurations, in their wire format and their stored format.
//!
//! Each configuration is a [`Document`]. [`Document::parse`] rejects the same input as AWS, with the same error.
//! [`Document::write`] produces the body of the GET response, which is also the form stored in the metadata.
//! `docs/formats/metadata-keys.md` lists the number of each kind. The types also evaluate their rules, for example
//! which CORS rule matches a request, or when an object expires.
//!
//! Invariants: the stored document contains exactly the parsed settings. Parsing a serialized document returns an equal
//! value. This crate contains no S3 operations and does not access storage.

mod abac;
mod accelerate;
pub mod acl;
mod cors;
mod document;
pub mod encryption;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
#[cfg(test)]
mod golden_tests;
pub mod inventory;
mod lifecycle;
mod logging;
mod notification;
mod ownership;
mod policy;
mod policy_statements;
mod public_access;
mod replication;
mod request_payment;
mod storage_class;
pub mod tags;
mod website;

pub use abac::Abac;
pub use accelerate::Acceleration;
pub use cors::{Allowed, Cors, CorsRequest};
pub use document::{Document, check_limit};
pub use encryption::BucketEncryption;
pub use lifecycle::{Lifecycle, SmallObjects};
pub use logging::{KeyFormat, Logging, LoggingStatus};
pub use notification::Notifications;
pub use policy::BucketPolicy;
pub use policy_statements::PolicyStatements;
pub use public_access::{INITIAL_BLOCK, initial_configurations};
pub use replication::{Replication, ReplicationRule};
pub use request_payment::Payer;
pub use storage_class::DefaultStorageClass;
pub use tags::Tags;
pub use website::{Pages, Protocol, RedirectTarget, Website};
