//! The read path: GetObject, from the manifest to verified and decrypted bytes.
//!
//! `get` selects the range, `stripe_reader` fetches and decodes it, and `download` paces the stream.

pub(crate) mod decrypt;
pub(crate) mod download;
pub mod get;
pub(crate) mod shard_cache;
pub(crate) mod stripe_reader;
