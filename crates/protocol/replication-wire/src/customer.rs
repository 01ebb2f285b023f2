//! Versions with customer-provided keys (SSE-C), which are copied as ciphertext (decision 0028).

use serde::{Deserialize, Serialize};

use crate::{Content, Encryption, Page, Record};

/// The size of a plaintext chunk, and of the tag that encryption adds to it (`docs/formats/encryption.md`).
const CHUNK_SIZE: u64 = 64 << 10;
const TAG_SIZE: u64 = 16;

/// The wrapped data key of an SSE-C version, with the identifiers of its upload, to which its encryption is bound.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomerEnvelope {
    /// The data key, wrapped under the customer's key.
    pub wrapped_key: Vec<u8>,
    /// The bucket id in the context of the wrapped key.
    pub bucket: u64,
    /// The write id in the segment name of each part.
    pub write_ids: Vec<u128>,
    /// Whether the bucket has received the version from a replication or a restore, and not from a client.
    pub is_copy: bool,
}

/// The treatment of SSE-C versions in an exchange between two buckets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SseC {
    /// One side cannot take their ciphertext. Their records have [`Encryption::Customer`].
    #[default]
    Omitted,
    /// They are copied like other versions.
    Copied,
}

impl SseC {
    /// The feature level that both sides need to copy SSE-C versions.
    pub const LEVEL: u16 = 9;

    /// Removes the envelope from `record` if SSE-C versions are omitted.
    pub fn apply(self, record: &mut Record) {
        if self == Self::Omitted && record.envelope().is_some() {
            record.local.encryption = Encryption::Customer;
        }
    }

    /// Like [`SseC::apply`], for all records of a page.
    #[must_use]
    pub fn page(self, mut page: Page) -> Page {
        let sides = page.changes.iter_mut().flat_map(|change| [&mut change.before, &mut change.after]);
        sides.flatten().for_each(|record| self.apply(record));
        page
    }
}

impl Content {
    /// Returns the size of the body's ciphertext under SSE-C. Each part is encrypted separately.
    pub(crate) fn ciphertext_size(&self) -> u64 {
        let encrypted = |size: u64| size.saturating_add(size.div_ceil(CHUNK_SIZE) * TAG_SIZE);
        let parts = self.parts.iter().map(|part| encrypted(part.size));
        parts.reduce(u64::saturating_add).unwrap_or_else(|| encrypted(self.size))
    }
}
