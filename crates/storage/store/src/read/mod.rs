//! The read path: GetObject, from the manifest to verified and decrypted bytes.
//!
//! `get` selects the range, and `layouts` finds the present layout of each write in it. `sources` divides the range
//! into reads, and `download` paces them. `stored` reads the bytes of one layout: from a tier, through `compressed`, or
//! directly through `stripe_reader`, which fetches and decodes shards. `decrypt` follows. `member` reads a small
//! body from its bundle.

pub(crate) mod compressed;
pub(crate) mod decrypt;
pub(crate) mod download;
mod fill_rate;
pub mod get;
pub(crate) mod layouts;
pub(crate) mod member;
pub(crate) mod member_cache;
pub(crate) mod shard_cache;
pub(crate) mod sources;
pub(crate) mod stored;
pub(crate) mod stripe_reader;
