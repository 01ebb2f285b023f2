//! The configurations of a bucket, as clients send and receive them and as they are stored.
//!
//! Each is a [`Document`]: [`Document::parse`] refuses what AWS refuses, with its error, and [`Document::write`] gives
//! what a GET answers, which is what the metadata keeps (`docs/formats/metadata-keys.md` numbers them). A type also
//! answers what follows from its document: which rule lets a page of another origin ask, when an object expires.
//!
//! Invariants: what is understood when it is set is what is stored; what was written reads back the same. This crate
//! knows no operation, and not where documents are kept.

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
mod public_access;
mod replication;
mod request_payment;
mod storage_class;
pub mod tags;
mod website;

pub use abac::Abac;
pub use accelerate::Acceleration;
pub use cors::{Allowed, Cors, CorsRequest};
pub use document::Document;
pub use encryption::BucketEncryption;
pub use lifecycle::{Lifecycle, SmallObjects};
pub use logging::{KeyFormat, Logging, LoggingStatus};
pub use notification::Notifications;
pub use policy::BucketPolicy;
pub use replication::{Replication, ReplicationRule};
pub use request_payment::Payer;
pub use storage_class::DefaultStorageClass;
pub use tags::Tags;
pub use website::{Pages, Protocol, RedirectTarget, Website};
