//! The Apache Iceberg formats: table and view metadata, the REST requests that change it, and manifests.
//!
//! A [`Creation`] produces the first [`Metadata`] of a table or view. A [`Commit`] checks its requirements against
//! metadata, and applies its updates to a copy. [`manifest_paths`] and [`live_files`] list the files of a snapshot.
//! [`ManifestFile`] writes the manifests of the server's own tables.
//!
//! Invariants: every `Metadata` has passed the checks that clients make when they load it, and keeps the members that
//! this crate does not know. This crate knows nothing of buckets, HTTP, clocks or randomness.

mod avro;
mod commit;
mod compression;
mod creation;
mod definitions;
mod error;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod header;
mod history;
mod json;
mod metadata;
mod requirement;
mod schema;
mod table;
#[cfg(test)]
mod tests;
mod view;

pub use avro::{
    ColumnBounds, DataFile, FileSize, ManifestFile, ManifestLayout, SnapshotStamp, avro_has_field_ids, file_sizes,
    live_files, manifest_paths,
};
pub use commit::{Commit, Identifier};
pub use compression::decompress_metadata;
pub use creation::{Creation, Fresh};
pub use error::{Error, Result};
pub use json::memory_to_parse;
pub use metadata::{Kind, Metadata, SnapshotFiles};
pub use table::Expiry;
