//! Encryption at rest: ciphers, keys and key services.
//!
//! An object gets a new [`DataKey`] for each layer of encryption. [`SegmentCipher`] encrypts its data with keys derived
//! from these. Each chunk is authenticated separately, so a range read decrypts only the chunks that it overlaps
//! ([`ChunkFormat`]). [`Envelopes`] wraps the data keys as the client requests ([`Protection`]): under the server's
//! master key, a named key of a [`KeyService`], or a customer-provided key ([`CustomerKey`]). The resulting
//! [`Envelope`] is stored in the object's record. [`TierKey`] wraps the keys of data that is stored at a tier.
//! [`KeyHistory`] lists the master keys of a store that has rotated its key.
//!
//! Invariants:
//!
//! * A nonce is never reused under one key.
//! * Decryption fails for a chunk that was modified, reordered, truncated or substituted.
//! * Keys are zeroized on drop and never appear in formatted output.
//!
//! This crate is independent of objects, requests and disks. See `docs/formats/encryption.md` and
//! `docs/decisions/0007-encryption-and-keys.md`.

mod chunk;
mod cipher;
mod data_key;
mod wrap;

mod customer;
mod envelope;
mod envelopes;
mod history;
mod key_check;
mod key_sample;
mod portable;
mod subkeys;
mod tier_key;

mod cache;
mod key_file;
mod key_name;
mod local;
mod service;
mod token;
mod vault;

mod error;
#[cfg(test)]
mod golden_tests;

pub use chunk::{CHUNK_SIZE, ChunkFormat, TAG_SIZE};
pub use cipher::{Ending, SegmentCipher, SegmentName};
pub use customer::CustomerKey;
pub use data_key::{DataKey, DataKeys};
pub use envelope::{Envelope, KeyUse, Method};
pub use envelopes::{EnvelopeConfig, Envelopes, Protection};
pub use error::{Error, Result};
pub use history::{KeyHistory, KeySet};
pub use key_check::{KeyCheck, MASTER_KEY_NAME};
pub use key_file::KeyFile;
pub use key_name::{KeyName, MANAGED_KEY};
pub use key_sample::{KeyActivity, KeySample};
pub use local::{LocalKeys, MasterKey};
pub use portable::PortableEnvelope;
pub use service::{KeyFuture, KeyService};
pub use tier_key::TierKey;
pub use vault::{Vault, VaultConfig};
