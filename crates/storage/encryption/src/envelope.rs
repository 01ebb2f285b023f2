//! The envelope: the encryption metadata stored in an object's record.

use serde::{Deserialize, Serialize};

use crate::chunk::ChunkFormat;
use crate::error::{Error, Result};

/// The format version, which is the first byte of the encoding.
const VERSION: u8 = 1;

/// How an object is encrypted, with its wrapped data keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The encryption method that the client requested.
    pub method: Method,
    /// The wrapped data key of each encryption layer, innermost first.
    pub(crate) keys: Vec<WrappedKey>,
}

/// The S3 server-side encryption method.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Method {
    /// SSE-S3: encryption under a server-managed key.
    S3,
    /// SSE-KMS: encryption under a named key.
    Kms(KeyUse),
    /// DSSE-KMS: two layers of encryption, of which the inner one uses a named key.
    Dual(KeyUse),
    /// SSE-C: encryption under a customer-provided key.
    Customer,
}

/// The SSE-KMS parameters of a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyUse {
    /// The key ID exactly as the client specified it.
    pub key_id: String,
    /// The client's encryption context: a JSON object of strings, sorted by key.
    pub context: Option<String>,
    /// Whether an S3 Bucket Key is used, which reduces the number of requests to the key service.
    pub bucket_key: bool,
}

/// A wrapped key, with a reference to its wrapping key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WrappedKey {
    pub(crate) under: Wrapping,
    pub(crate) bytes: Vec<u8>,
}

/// A reference to a wrapping key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Wrapping {
    /// The wrapping key is derived from the master key, for the purpose that the string names.
    Master(String),
    /// The wrapping key is the key of this name in the key service.
    Named(String),
    /// The wrapping key is an S3 Bucket Key. `key` is that bucket key, wrapped under the named key `name`.
    Bucket { name: String, key: Vec<u8> },
    /// The SSE-C key.
    Customer,
    /// The SSE-C key of an object that was copied as ciphertext. Its encryption is bound to the `bucket` and the
    /// `write_ids` of the original upload. It exists from feature level 9 on.
    CustomerCopy { bucket: u64, write_ids: Vec<u128> },
}

impl Envelope {
    /// Returns the chunk format of the object's data.
    ///
    /// # Panics
    ///
    /// Panics unless the envelope has one or two keys. Creation and `decode` both guarantee this.
    pub fn format(&self) -> ChunkFormat {
        let layers = u8::try_from(self.keys.len()).ok();
        layers.and_then(ChunkFormat::new).expect("the layer count was checked at construction")
    }

    /// Returns the names of the key service's keys that the envelope needs, or `None` if it needs any other kind of
    /// key.
    pub fn service_keys(&self) -> Option<Vec<String>> {
        let name = |key: &WrappedKey| match &key.under {
            Wrapping::Named(name) | Wrapping::Bucket { name, .. } => Some(name.clone()),
            Wrapping::Master(_) | Wrapping::Customer | Wrapping::CustomerCopy { .. } => None,
        };
        self.keys.iter().map(name).collect()
    }

    /// Encodes the envelope for storage in the object's record.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(&(VERSION, self)).expect("an envelope can always be encoded")
    }

    /// Decodes the output of [`Envelope::encode`].
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] if the bytes are malformed or have an unknown version.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        const DAMAGED: Error = Error::Damaged { what: "an envelope" };
        let (&VERSION, rest) = bytes.split_first().ok_or(DAMAGED)? else { return Err(DAMAGED) };
        let (envelope, rest): (Self, _) = postcard::take_from_bytes(rest).map_err(|_| DAMAGED)?;
        let valid = rest.is_empty() && matches!(envelope.keys.len(), 1 | 2);
        if valid { Ok(envelope) } else { Err(DAMAGED) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn whatever_is_read_is_an_error_or_an_envelope(bytes in proptest::collection::vec(any::<u8>(), 0..80)) {
            for bytes in [bytes.clone(), [[VERSION].as_slice(), &bytes].concat()] {
                if let Ok(envelope) = Envelope::decode(&bytes) {
                    prop_assert!((1..=2).contains(&envelope.format().layers()));
                }
            }
        }
    }

    #[test]
    fn the_bytes_are_those_of_the_specification() {
        let envelope = Envelope {
            method: Method::Kms(KeyUse {
                key_id: "testkey-1".to_owned(),
                context: Some("{}".to_owned()),
                bucket_key: true,
            }),
            keys: vec![WrappedKey {
                under: Wrapping::Bucket { name: "testkey-1".to_owned(), key: vec![1, 2] },
                bytes: vec![3],
            }],
        };
        let expected = b"\x01\x01\x09testkey-1\x01\x02{}\x01\x01\x02\x09testkey-1\x02\x01\x02\x01\x03";
        assert_eq!(envelope.encode(), expected);
        assert_eq!(Envelope::decode(expected), Ok(envelope));
        for end in 0..expected.len() {
            assert!(Envelope::decode(&expected[..end]).is_err());
        }
        assert!(Envelope::decode(&[expected.as_slice(), b"\0"].concat()).is_err());
        assert!(Envelope::decode(b"\x02").is_err());
        assert!(Envelope::decode(b"\x01\x00\x00").is_err(), "no key is no layer");
    }
}
