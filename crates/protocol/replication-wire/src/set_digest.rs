//! [`SetDigest`]: the set digest, a homomorphic hash of a set of records.
//!
//! This is LtHash with 1024 lanes of 16 bits (Lewi et al., "Securing Update Propagation with Homomorphic Hashing",
//! 2019). A sum of 256-bit hashes would be smaller, but any client with write access could construct collisions.

use serde::{Deserialize, Serialize};

use crate::{Change, Record};

const CONTEXT: &str = "stonecrop canonical record 1";

/// An order-independent digest of version records: the sum of the hashes of added records minus those of removed ones.
/// Counts wrap, as a difference may be negative.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetDigest {
    lanes: Box<[[u16; 32]; 32]>,
    versions: u64,
    bytes: u64,
    skipped: u64,
}

/// The short, human-readable form of a bucket's set digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// The BLAKE3 hash of the set digest, as 64 hexadecimal digits.
    pub digest: String,
    /// The number of versions, including delete markers.
    pub versions: u64,
    /// The total size of the object bodies that the digest covers, in bytes.
    pub bytes: u64,
    /// The number of omitted SSE-C versions, which are excluded from the digest and its other totals.
    pub skipped: u64,
}

impl SetDigest {
    /// Returns the amount by which `changes` alter the set digest of a bucket.
    pub fn of(changes: &[Change]) -> Self {
        let mut set_digest = Self::default();
        for Change { before, after } in changes {
            before.iter().for_each(|record| set_digest.remove(record));
            after.iter().for_each(|record| set_digest.insert(record));
        }
        set_digest
    }

    /// Adds a record.
    pub fn insert(&mut self, record: &Record) {
        self.count(record, 1);
    }

    /// Subtracts a record.
    pub fn remove(&mut self, record: &Record) {
        self.count(record, -1);
    }

    /// Adds another sum.
    pub fn add(&mut self, other: &Self) {
        for (lane, other) in self.lanes.as_flattened_mut().iter_mut().zip(other.lanes.as_flattened()) {
            *lane = lane.wrapping_add(*other);
        }
        self.versions = self.versions.wrapping_add(other.versions);
        self.bytes = self.bytes.wrapping_add(other.bytes);
        self.skipped = self.skipped.wrapping_add(other.skipped);
    }

    /// Returns the digest without the count of omitted SSE-C records, which differs between sites.
    #[must_use]
    pub fn readable(&self) -> Self {
        Self { skipped: 0, ..self.clone() }
    }

    /// Returns whether the set has omitted SSE-C records.
    pub fn has_skipped(&self) -> bool {
        self.skipped != 0
    }

    /// Returns the short, human-readable form of the set digest.
    pub fn digest(&self) -> Digest {
        let lanes: Vec<u8> = self.lanes.as_flattened().iter().flat_map(|lane| lane.to_le_bytes()).collect();
        let Self { versions, bytes, skipped, .. } = *self;
        Digest { digest: blake3::hash(&lanes).to_string(), versions, bytes, skipped }
    }

    fn count(&mut self, record: &Record, times: i16) {
        let factor = i64::from(times).cast_unsigned();
        if !record.is_readable() {
            self.skipped = self.skipped.wrapping_add(factor);
            return;
        }
        let encoded = postcard::to_vec(&record.hashed()).expect("records are plain values");
        let mut hash = [[0; 2]; 1024];
        blake3::Hasher::new_derive_key(CONTEXT).update(&encoded).finalize_xof().fill(hash.as_flattened_mut());
        for (lane, hash) in self.lanes.as_flattened_mut().iter_mut().zip(&hash) {
            *lane = lane.wrapping_add(u16::from_le_bytes(*hash).wrapping_mul(times.cast_unsigned()));
        }
        let size = record.object.as_ref().map_or(0, |object| object.content.size);
        self.versions = self.versions.wrapping_add(factor);
        self.bytes = self.bytes.wrapping_add(size.wrapping_mul(factor));
    }
}
