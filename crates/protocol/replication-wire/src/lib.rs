//! The canonical, cluster-independent form of object versions, and the protocol of replication and backup.
//!
//! A [`Record`] holds the client-visible state of a version. A [`SetDigest`] is a *set digest*: a homomorphic hash of a
//! set of records. Records can be added to it and subtracted from it, so an update costs time proportional to the
//! changes. A [`Page`] of [`Change`]s describes how two states of a bucket differ. [`merge()`] is the three-way merge
//! of a version that two sites have changed. [`protocol`] defines the requests, and [`message`] their encoding.
//! [`readability`] defines the reports about unreadable versions, and [`settings`] the bucket settings that a replica
//! inherits from its source.
//!
//! Invariant: a record's hash depends on nothing that is local to a cluster, such as encryption keys, disks, pages or
//! the release. This crate does no I/O. Format: `docs/formats/canonical.md`.

mod change;
mod customer;
mod merge;
pub mod message;
pub mod protocol;
pub mod readability;
mod record;
mod set_digest;
pub mod settings;

pub use change::{Change, Page, Span};
pub use customer::{CustomerEnvelope, SseC};
pub use merge::{Loser, Merged, merge};
pub use record::{
    Annotation, Checksum, Content, Encryption, KmsKey, Local, Name, Object, Part, Piece, Record, Retention,
};
pub use set_digest::{Digest, SetDigest};
