//! The formats of MinIO that the server and the client share: parts of its admin protocol, and [`s2`] compression.
//!
//! Requests and responses that carry secrets are encrypted with the caller's secret key as the password. [`encrypt`]
//! and [`decrypt`] each derive one key, which blocks the thread and takes 64 MiB of memory.
//!
//! Invariant: this crate does no I/O, and returns no plaintext of a payload that was changed or truncated.

mod equivalent;
mod error;
mod operation;
mod payload;
pub mod s2;

pub use equivalent::equivalent;
pub use error::{Error, Result};
pub use operation::{EXPORT_BUCKETS, EXPORT_IDENTITIES, Operation};
pub use payload::{decrypt, decrypt_chunks, encrypt};
