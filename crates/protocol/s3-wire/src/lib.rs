//! The S3 wire formats: errors and their codes, XML, timestamps, percent-encoded names, and query strings.
//!
//! Client input is parsed into plain values, or rejected with the [`Error`] to return to the client. Responses are
//! formatted as Amazon S3 formats them. The crates that use this one interpret the values.
//!
//! Invariants: all parsing is bounded, and written values parse back unchanged. This crate implements no S3 operation
//! and does not access buckets or the store.

mod bucket_name;
mod encoding;
mod error;
mod error_code;
pub mod events;
pub mod extension;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
pub mod health;
pub mod inventory;
pub mod replica;
pub mod sites;
pub mod snapshots;
pub mod table_files;
pub mod table_maintenance;
pub mod timestamp;
pub mod uri;
pub mod xml;

pub use bucket_name::is_valid_bucket_name;
pub use encoding::read_text;
pub use error::{Error, Reason, Result};
pub use error_code::ErrorCode;

/// The header that makes a change of a bucket's rules conditional. Its value is the hexadecimal MD5 of the document
/// that a GET has returned, or of the empty string after a 404.
pub const REPLACES: &str = "x-stonecrop-replaces";
