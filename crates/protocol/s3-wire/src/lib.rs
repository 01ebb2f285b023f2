//! How S3 writes things: errors with their codes, XML, moments, percent-encoded names and queries.
//!
//! What a client has sent is read into plain values, or refused with the [`Error`] that it is told; what it is answered
//! is written as Amazon S3 writes it. What the values mean, the crates that use this one know.
//!
//! Invariants: everything that is read is bounded, and what was written reads back as it was. This crate knows no
//! operation, no bucket and no store.

mod bucket_name;
mod encoding;
mod error;
mod error_code;
pub mod events;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
pub mod inventory;
pub mod past;
pub mod replica;
pub mod sites;
pub mod timestamp;
pub mod uri;
pub mod xml;

pub use bucket_name::is_valid_bucket_name;
pub use encoding::read_text;
pub use error::{Error, Result};
pub use error_code::ErrorCode;
