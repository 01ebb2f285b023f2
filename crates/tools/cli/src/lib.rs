//! The commands that people type to work with buckets and files: list, copy, compare, remove, share.
//!
//! A [`Shell`] has one function a command. It reads names (`place`: `s3://BUCKET/KEY`, an alias, a path), finds out
//! as whom to ask (`services`), and writes results (`output`). Whatever copies many things compares two trees
//! (`tree`, `compare`) and has a `run` carry it out, whose `transfer` moves single files. `import` moves a whole store.
//!
//! Invariants: a name stands for all of the bytes or for nothing, whenever the command is killed. No key leads out of
//! the folder that it is copied into. Any S3 service will do, but for snapshots, restores and forks (`past`),
//! `sites` and `backups`.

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

/// The commands, and what all of them need. Clones share it.
#[derive(Clone)]
pub struct Shell {
    env: Env,
    services: Arc<Services>,
    output: Arc<Output>,
    /// Whether each copy is told, and not only their number.
    is_verbose: bool,
}

impl Shell {
    /// A shell that knows services from its `surroundings`.
    pub fn new(env: &Env, surroundings: Surroundings, output: Output) -> Self {
        let services = Arc::new(Services::new(env, surroundings));
        Self { env: env.clone(), services, output: Arc::new(output), is_verbose: false }
    }

    /// The same, which on request tells of each copy and deletion.
    #[must_use]
    pub fn telling(&self, is_verbose: bool) -> Self {
        Self { is_verbose, ..self.clone() }
    }

    /// Says why a command failed.
    pub fn fail(&self, error: &Error) {
        self.output.fail(error);
    }

    /// How many things went wrong that did not end a command.
    pub fn failures(&self) -> u64 {
        self.output.failures()
    }
}
