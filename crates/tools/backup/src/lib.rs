//! Backups of buckets and identities, in a directory or any S3 service: encrypted, incremental and verifiable.
//!
//! A [`Repository`] lies in a [`Storage`], under a [`Key`]. Each `run` adds a restore [`Point`]: for each bucket an
//! index of pages of canonical records (`bucket_writer`), which say where in which `pack` their bytes are. Unchanged
//! pages and known `bodies` are shared with earlier points. `verify` reads a repository, `prune` deletes what no point
//! needs, and `restore` has `peer`'s mirror fill a bucket.
//!
//! Invariants (decision 0029): files are written once, and a point last. A run deletes nothing. A restore replaces no
//! object. This crate is a client: it knows nothing of the server's insides. Format: `docs/formats/backup.md`.

mod bodies;
mod bucket_writer;
mod continuity;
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
