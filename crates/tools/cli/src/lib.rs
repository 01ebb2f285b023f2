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

mod admin;
mod alias;
pub mod arguments;
mod backups;
mod bench;
mod buckets;
mod compare;
mod content;
mod copy;
mod crew;
mod diff;
pub mod dispatch;
mod error;
pub mod exit;
mod file_name;
mod find;
mod freshness;
mod hooks;
mod import;
mod links;
mod list;
mod locate;
mod login;
pub mod manual;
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
mod shell;
mod show;
mod site_texts;
mod sites;
mod stat;
mod sync;
pub mod terminal;
mod text;
mod transfer;
mod tree;
mod undo;
mod usage;

pub use hooks::{Retention, ServerHooks};

use error::{Error, Result};
use shell::Shell;
