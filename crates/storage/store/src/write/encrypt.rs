//! Encrypts a body after it is hashed and before it is cut into stripes.

use std::sync::Arc;

use bytes::Bytes;
use encryption::{CHUNK_SIZE, DataKeys, Ending, Envelope, Method, SegmentCipher, SegmentName, TAG_SIZE};
use env::Buffers;
use meta::record::EncryptionRecord;

use crate::error::Result;
use crate::etag::Etag;
use crate::layout;

// The `meta` crate computes encrypted sizes from its own copies of the cipher's chunk and tag sizes, so they must
// match.
const _: () =
    assert!(EncryptionRecord::CHUNK_SIZE == CHUNK_SIZE as u64 && EncryptionRecord::TAG_SIZE == TAG_SIZE as u64);

/// The data keys and the envelope for encrypting an object.
pub(crate) struct ObjectEncryptor {
    keys: DataKeys,
    envelope: Envelope,
}

impl ObjectEncryptor {
    /// Creates an encryptor for `keys`, which `envelope` wraps.
    pub(crate) fn new(keys: DataKeys, envelope: Envelope) -> Self {
        Self { keys, envelope }
    }

    /// Returns the encryption record to store with the object.
    pub(crate) fn record(&self) -> EncryptionRecord {
        record_of(&self.envelope)
    }

    /// Returns the data keys that encrypt the object.
    pub(crate) fn keys(&self) -> &DataKeys {
        &self.keys
    }

    /// Returns the object's encryption method.
    pub(crate) fn method(&self) -> &Method {
        &self.envelope.method
    }

    /// Returns the ETag for a plaintext with this MD5. As on AWS, the ETag does not reveal the MD5 with SSE-KMS,
    /// DSSE-KMS or SSE-C.
    pub(crate) fn etag(&self, md5: [u8; 16]) -> Etag {
        match self.envelope.method {
            Method::S3 => Etag::Md5(md5),
            Method::Kms(_) | Method::Dual(_) | Method::Customer => Etag::Md5(self.keys[0].conceal(md5)),
        }
    }

    /// Returns an encryptor for the segment `name`.
    pub(crate) fn for_segment(&self, name: SegmentName) -> Result<SegmentEncryptor> {
        Ok(SegmentEncryptor { cipher: Arc::new(SegmentCipher::new(&self.keys, name)?) })
    }
}

/// Returns the encryption record that stores the key envelope `envelope` in an object's metadata.
pub(crate) fn record_of(envelope: &Envelope) -> EncryptionRecord {
    EncryptionRecord { layers: envelope.format().layers(), envelope: envelope.encode().into() }
}

/// Encrypts one segment, stripe by stripe.
#[derive(Clone)]
pub(crate) struct SegmentEncryptor {
    cipher: Arc<SegmentCipher>,
}

impl SegmentEncryptor {
    /// Returns the plaintext bytes in a data shard of a full stripe: the unencrypted shard size `unit`, rounded down to
    /// whole chunks, but at least one chunk.
    pub(crate) fn plain_unit(unit: usize) -> usize {
        (unit / CHUNK_SIZE).max(1) * CHUNK_SIZE
    }

    /// Returns the encrypted size of a body of `size` bytes.
    pub(crate) fn stored_size(&self, size: u64) -> u64 {
        self.cipher.format().encrypted_size(size)
    }

    /// Returns the encrypted size of `plain_size` bytes in memory.
    pub(crate) fn encrypted_size(&self, plain_size: usize) -> usize {
        usize::try_from(self.stored_size(plain_size as u64)).expect("an encrypted stripe fits into memory")
    }

    /// Encrypts a whole inline body.
    pub(crate) fn encrypt_small(&self, plain: &[u8]) -> Bytes {
        let mut encrypted = vec![0; self.encrypted_size(plain.len())];
        self.cipher.encrypt(0, plain, Ending::Final, &mut encrypted);
        encrypted.into()
    }

    /// Encrypts a stripe that starts at plaintext offset `start` of the segment, and pads it for `data_count` shards.
    pub(crate) fn encrypt_stripe(
        &self,
        buffers: &Buffers,
        start: u64,
        (plain, ending): (&[u8], Ending),
        data_count: usize,
    ) -> Bytes {
        let padded = layout::padded_size(self.encrypted_size(plain.len()), data_count);
        let mut encrypted = buffers.take(padded);
        let filled = self.cipher.encrypt(start / CHUNK_SIZE as u64, plain, ending, encrypted.as_mut());
        encrypted.as_mut()[filled..padded].fill(0);
        encrypted.into_bytes(0..padded)
    }
}
