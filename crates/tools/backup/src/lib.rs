//! Backups of buckets and identities, in a directory or any S3 service: encrypted, incremental and verifiable.
//!
//! A [`Repository`] is stored in a [`Storage`] and encrypted with a [`Key`]. Each `run` adds a restore [`Point`]. For
//! each bucket, a point has an index of pages of canonical records (`bucket_writer`). The pages refer to the object
//! data in `pack` files. Unchanged pages and known `bodies` are shared with earlier points. `verify` checks a
//! repository, `prune` deletes old points and unreferenced packs, and `restore` fills a bucket with the reconciler of
//! `replication-client`.
//!
//! Invariants (decision 0028): files are immutable, and a point is written after all files that it refers to. A run
//! deletes no file. A restore replaces no object. This crate is only a client and does not depend on server internals.
//! Format: `docs/formats/backup.md`.

mod bodies;
mod bucket_writer;
mod continuity;
mod copy;
mod error;
mod file_name;
mod key;
mod own_files;
mod pack;
mod point;
mod prune;
mod repository;
mod restore;
mod revival;
mod run;
mod salvage;
mod search;
mod storage;
#[cfg(test)]
mod tests;
mod verify;

pub use error::{Error, Result};
pub use key::Key;
pub use own_files::OwnFiles;
pub use point::{Point, SavedBucket};
pub use prune::Pruning;
pub use repository::{Points, Repository};
pub use restore::{RestoreReport, Restored, Target};
pub use run::{RunOptions, RunReport};
pub use search::Search;
pub use storage::Storage;
pub use verify::Verification;
