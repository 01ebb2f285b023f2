//! [`PortableEnvelope`]: what another bucket needs, besides the ciphertext, to serve an SSE-C object.

use crate::envelope::{Envelope, Method, WrappedKey, Wrapping};
use crate::error::{Error, Result};
use crate::wrap::WRAPPED_SIZE;

/// The wrapped data key of an SSE-C object, with the identifiers that its encryption is bound to. No server can change
/// these without the customer's key, so every copy keeps those of the original upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortableEnvelope {
    /// The data key, wrapped under the customer's key.
    pub wrapped_key: Vec<u8>,
    /// The bucket id in the context of the wrapped key.
    pub bucket: u64,
    /// The write id in the segment name of each part.
    pub write_ids: Vec<u128>,
}

impl Envelope {
    /// Returns the portable form of the envelope of an object in `bucket` whose parts have `write_ids`. Returns `None`
    /// unless the object has SSE-C.
    pub fn portable(&self, bucket: u64, write_ids: impl Iterator<Item = u128>) -> Option<PortableEnvelope> {
        let WrappedKey { under, bytes } = self.keys.first()?;
        let (bucket, write_ids) = match under {
            Wrapping::Customer => (bucket, write_ids.collect()),
            Wrapping::CustomerCopy { bucket, write_ids } => (*bucket, write_ids.clone()),
            Wrapping::Master(_) | Wrapping::Named(_) | Wrapping::Bucket { .. } => return None,
        };
        Some(PortableEnvelope { wrapped_key: bytes.clone(), bucket, write_ids })
    }

    /// Creates the envelope of a copy of an SSE-C object.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] if the wrapped key has the wrong size.
    pub fn of_copy(PortableEnvelope { wrapped_key, bucket, write_ids }: PortableEnvelope) -> Result<Self> {
        if wrapped_key.len() != WRAPPED_SIZE {
            return Err(Error::Damaged { what: "a wrapped key" });
        }
        let key = WrappedKey { under: Wrapping::CustomerCopy { bucket, write_ids }, bytes: wrapped_key };
        Ok(Self { method: Method::Customer, keys: vec![key] })
    }

    /// Returns the write ids under which the parts of a copy were encrypted. Returns `None` unless the object is a
    /// copy of an SSE-C object.
    pub fn original_write_ids(&self) -> Option<&[u128]> {
        match &self.keys.first()?.under {
            Wrapping::CustomerCopy { write_ids, .. } => Some(write_ids),
            Wrapping::Master(_) | Wrapping::Named(_) | Wrapping::Bucket { .. } | Wrapping::Customer => None,
        }
    }
}
