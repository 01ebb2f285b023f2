//! The files of an S3 Inventory report: lists as gzipped CSV or Parquet, and the manifests that refer to them.
//!
//! A [`Report`] takes rows and returns [`File`]s, which the caller stores in that order. The layout is that of the
//! Amazon S3 user guide, "Locating your inventory list".
//!
//! Invariants: `manifest.checksum` comes last, so a report that has it is complete. Only one list is in memory at a
//! time. The caller supplies the rows and stores the files.

mod report;

pub use report::{File, Layout, Report};
