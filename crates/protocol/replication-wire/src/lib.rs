//! Versions of objects in a form that is the same in every cluster, and what clusters say to each other about them.
//!
//! A [`Record`] has what clients can see of a version. A [`Sum`] is the hash of a set of records, to which records are
//! added and from which they are subtracted, so a digest costs what has changed. A [`Page`] of [`Change`]s tells how
//! two states of a bucket differ, and [`merge()`] what becomes of a version that two sites have changed.
//! [`protocol`] has the requests of replication and backup, [`message`] their encoding.
//! [`readability`] has the reports about versions that a cluster cannot read, and [`settings`] what a replica
//! inherits from its source.
//!
//! Invariant: a record's hash depends on nothing that is local to a cluster: keys, disks, pages or release. This crate
//! does no I/O. Format: `docs/formats/canonical.md`.

mod change;
mod merge;
pub mod message;
pub mod protocol;
pub mod readability;
mod record;
pub mod settings;
mod sum;

pub use change::{Change, Page, Span};
pub use merge::{Loser, Merged, merge};
pub use record::{Annotation, Checksum, Content, Encryption, Local, Name, Object, Part, Piece, Record, Retention};
pub use sum::{Digest, Sum};
