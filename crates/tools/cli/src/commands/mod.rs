//! The client commands, with one file or folder for each command or family of commands.
//!
//! Most are methods of [`Shell`](crate::Shell), and work with any S3 service. Snapshots, restores and forks
//! (`snapshots`), replication (`sites`), `tables` and `backups` need Stonecrop. `import` migrates a whole store, and
//! uses `minio_export`.

pub(crate) mod alias;
pub(crate) mod backups;
pub(crate) mod bench;
pub(crate) mod buckets;
pub(crate) mod content;
pub(crate) mod copy;
pub(crate) mod diff;
pub(crate) mod find;
pub(crate) mod import;
pub(crate) mod list;
pub(crate) mod locate;
pub(crate) mod login;
mod losses;
mod minio_export;
pub(crate) mod public;
pub(crate) mod ready;
pub(crate) mod remove;
pub(crate) mod settings;
pub(crate) mod share;
pub(crate) mod show;
pub(crate) mod sites;
pub(crate) mod snapshots;
pub(crate) mod stat;
pub(crate) mod sync;
pub(crate) mod sync_buckets;
pub(crate) mod tables;
pub(crate) mod undo;
pub(crate) mod uploads;
pub(crate) mod usage;
