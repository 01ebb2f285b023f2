//! The Apache Iceberg REST catalog, stored in the objects of a bucket.
//!
//! A [`Route`] identifies the operation of a request, and [`Catalog::handle`] runs it as one or more attempts. An
//! `attempt` reads `record`s, and plans one atomic change whose conditions are those reads. The functions in
//! `operation` do the planning. `references` verifies the files that new metadata references, `claim` keeps locations
//! disjoint, and `purge` deletes the files of dropped tables. Decision 0067 has the safety rules.
//!
//! A [`Transfer`] restores or merges tables from a related bucket (decision 0069).
//! `maintenance` expires snapshots, and deletes the files that no metadata references.
//! `metadata_tables` publishes the objects of a bucket and their changes as tables (decision 0067).
//!
//! This crate knows nothing of signatures or policies. An operation reaches its attempt only with an
//! [`iam::Permit`] of the [`Caller`].
//!
//! Invariants:
//!
//! * A request that fails with any error but [`Error::OutcomeUnknown`] has had no effect.
//! * The catalog deletes no file that a table references.

mod caller;
mod catalog;
mod plus_sign;
mod reply;
mod route;

mod attempt;
mod maintenance;
mod metadata_tables;
mod operation;
mod transfer;

mod claim;
mod location;
mod metadata_file;
mod name;
mod purge;
mod record;
mod references;
mod staged;
mod table_files;
mod uuids;
mod vacated;

mod error;
mod memory;
mod table_locks;

pub use caller::{Caller, Grant, Resource, Server};
pub use catalog::{Call, Catalog};
pub use error::{Error, Result};
pub use maintenance::SWEEP_PASS_SIZE;
pub use metadata_tables::{MetadataConfiguration, MetadataTable, Pacing, TableEncryption, TableState, TableStatus};
pub use reply::Reply;
pub use route::Route;
pub use transfer::{Scope, Transfer, TransferPlan};
