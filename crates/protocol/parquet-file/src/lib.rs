//! Writes Apache Parquet files for inventory reports and metadata tables, and reads these files back.
//!
//! A [`Writer`] splits rows into `leaf` columns. Each leaf becomes one data page with plain values, run-length levels
//! and Snappy compression. `footer` describes the pages in the `thrift` encoding. [`read`] accepts only this layout;
//! S3 Select has the reader for the files of other writers. [`has_field_ids`] accepts the footer of any writer.
//!
//! Invariants: reading a written file gives its rows, and no input makes the reader exceed its limit. This crate does
//! no I/O.

mod column;
mod writer;

mod footer;
mod leaf;
mod reader;
pub mod thrift;

#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
#[cfg(test)]
mod tests;

pub use column::{Column, Kind, Value, schema_text};
pub use footer::{TAIL_SIZE, footer_size, has_field_ids};
pub use reader::{Damaged, read};
pub use writer::{File, Statistics, Writer};
