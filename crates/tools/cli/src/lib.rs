//! The client commands for buckets and files, such as list, copy, compare, remove and share.
//!
//! A [`Shell`] has one method for each command. It parses names (`place`: `s3://BUCKET/KEY`, an alias or a path),
//! resolves endpoints and credentials (`services`), and prints results (`output`). A bulk copy lists and compares two
//! trees (`tree`, `compare`). `run` executes the resulting jobs, and `transfer` copies each file. `import` migrates a
//! whole store.
//!
//! Invariants: a file or object appears complete or not at all, even if the command is killed. No key can escape the
//! folder that it is copied into. The commands work with any S3 service, except for snapshots, restores and forks
//! (`past`), replication (`sites`) and `backups`.

mod alias;
mod backups;
mod buckets;
mod compare;
mod content;
mod copy;
mod crew;
mod diff;
mod error;
mod file_name;
mod find;
mod freshness;
mod import;
mod links;
mod list;
mod locate;
mod minio_export;
mod output;
mod overlap;
mod past;
mod pattern;
mod place;
mod progress;
mod public;
mod ready;
mod remove;
mod replica_warnings;
mod run;
mod services;
mod show;
mod site_texts;
mod sites;
mod stat;
mod sync;
mod text;
mod transfer;
mod tree;
mod undo;
mod usage;

use std::sync::Arc;

use env::Env;

pub use alias::NewAlias;
pub use backup::RunOptions;
pub use backups::{Backups, IdentityChoice, RecoveryOptions};
pub use buckets::{BucketOptions, Remains};
pub use copy::{CopyOptions, FolderNames};
pub use diff::Compared;
pub use error::{Error, Result};
pub use find::FindOptions;
pub use import::ImportOptions;
pub use links::Access;
pub use list::ListOptions;
pub use output::{Form, Output};
pub use past::{Consent, MergeOptions, Past, RestoreOptions};
pub use pattern::{Filter, PatternScope};
pub use public::Openness;
pub use remove::RemoveOptions;
pub use replication_wire::protocol::Secrets;
pub use run::{Afterwards, Mode};
pub use services::{OldStore, Surroundings};
pub use sites::{ReplicateOptions, Replication};
pub use sync::{DeletionLimits, Existing, SyncOptions};
pub use undo::UndoOptions;

use services::Services;

/// The commands and their shared state. Clones share that state.
#[derive(Clone)]
pub struct Shell {
    env: Env,
    services: Arc<Services>,
    output: Arc<Output>,
    /// Whether each copy and deletion is printed, in addition to the totals.
    is_verbose: bool,
}

impl Shell {
    /// Creates a shell that resolves services from the client configuration in `surroundings`.
    pub fn new(env: &Env, surroundings: Surroundings, output: Output) -> Self {
        let services = Arc::new(Services::new(env, surroundings));
        Self { env: env.clone(), services, output: Arc::new(output), is_verbose: false }
    }

    /// Returns a clone that prints each copy and deletion if `is_verbose` is set.
    #[must_use]
    pub fn telling(&self, is_verbose: bool) -> Self {
        Self { is_verbose, ..self.clone() }
    }

    /// Prints an error and counts it as a failure.
    pub fn fail(&self, error: &Error) {
        self.output.fail(error);
    }

    /// Returns the number of failures that were reported without ending the command.
    pub fn failures(&self) -> u64 {
        self.output.failures()
    }
}
