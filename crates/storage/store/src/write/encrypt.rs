//! Encrypts a body after it is hashed and before it is cut into stripes.

use std::sync::Arc;

use bytes::Bytes;
use encryption::{CHUNK_SIZE, DataKeys, Ending, Envelope, Method, SegmentCipher, SegmentName, TAG_SIZE};
use env::Buffers;
use meta::record::EncryptionRecord;

use crate::error::Result;
use crate::etag::Etag;
use crate::write::stripe_data::{DataShards, StripeData};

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
    ) -> StripeData {
        let mut encrypted = StripeData::buffer(buffers, self.encrypted_size(plain.len()), data_count);
        let size = self.cipher.encrypt(start / CHUNK_SIZE as u64, plain, ending, encrypted.as_mut());
        StripeData::pad(encrypted, size, data_count)
    }

    /// Returns the shards of [`SegmentEncryptor::encrypt_stripe`]. If they consist of whole chunks, each gets its own
    /// buffer, from which its disk can write without a copy.
    pub(crate) fn encrypt_shards(
        &self,
        buffers: &Buffers,
        start: u64,
        (plain, ending): (&[u8], Ending),
        data_count: usize,
    ) -> DataShards {
        if plain.is_empty() || !plain.len().is_multiple_of(data_count * CHUNK_SIZE) {
            return self.encrypt_stripe(buffers, start, (plain, ending), data_count).into_shards(data_count);
        }
        let unit = plain.len() / data_count;
        let shards = plain.chunks(unit).enumerate().map(|(index, plain)| {
            let ending = if index + 1 == data_count { ending } else { Ending::More };
            self.encrypt_stripe(buffers, start + (index * unit) as u64, (plain, ending), 1).padded
        });
        DataShards { shards: shards.collect(), size: self.encrypted_size(plain.len()) }
    }
}

#[cfg(test)]
mod tests {
    use encryption::DataKey;
    use env::{DIRECT_ALIGNMENT, SeededEntropy};

    use super::*;

    fn encryptor(layer_count: usize) -> SegmentEncryptor {
        let entropy = SeededEntropy::new(1);
        let keys: Vec<_> = (0..layer_count).map(|_| DataKey::generate(&entropy)).collect();
        SegmentEncryptor { cipher: Arc::new(SegmentCipher::new(&keys, SegmentName::Whole).unwrap()) }
    }

    #[test]
    fn separately_encrypted_shards_equal_those_of_the_whole_stripe() {
        let (buffers, start) = (Buffers::default(), 24 * CHUNK_SIZE as u64);
        let stripes = [(12 * CHUNK_SIZE, Ending::More), (12 * CHUNK_SIZE, Ending::Final), (100_000, Ending::Final)];
        for (size, ending) in stripes {
            let plain: Vec<u8> = (0..251).cycle().take(size).collect();
            for (layer_count, data_count) in [(1, 1), (1, 4), (2, 3), (2, 8)] {
                let encryptor = encryptor(layer_count);
                let found = encryptor.encrypt_shards(&buffers, start, (&plain, ending), data_count);
                let whole = encryptor.encrypt_stripe(&buffers, start, (&plain, ending), data_count);
                assert_eq!(found.size, whole.size);
                assert!(found.shards == whole.into_shards(data_count).shards, "{size} bytes in {data_count} shards");
            }
        }
    }

    #[test]
    fn full_shards_lie_where_their_disks_need_no_copy() {
        for shard in encryptor(1).encrypt_shards(&Buffers::default(), 0, (&vec![1; 2 << 20], Ending::More), 4).shards {
            assert_eq!(shard.as_ptr().addr() % DIRECT_ALIGNMENT, disk::payload_offset(shard.len()));
        }
    }
}
