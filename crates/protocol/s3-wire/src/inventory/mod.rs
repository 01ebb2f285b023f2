//! The files of an S3 Inventory report: lists as gzipped CSV, and the manifests that name them.
//!
//! A [`Report`] takes rows and gives [`File`]s, which the caller stores in that order. The layout is that of the Amazon
//! S3 user guide, "Locating your inventory list".
//!
//! Invariants: `manifest.checksum` comes last, so a report that has it is complete. One list is in memory at a time.
//! This module knows neither where rows come from nor how files are stored.

mod report;

pub use report::{File, Layout, Report};
