//! Data keys, which encrypt object data.

use std::fmt;

use env::Entropy;
use ring::hmac;
use zeroize::Zeroizing;

use crate::error::{Error, Result};

/// A 256-bit key that is zeroized on drop.
#[derive(Clone)]
pub struct DataKey(Zeroizing<[u8; Self::SIZE]>);

/// The data keys of an object, one per encryption layer, innermost first.
pub type DataKeys = Vec<DataKey>;

impl DataKey {
    /// Size of a key, in bytes.
    pub const SIZE: usize = 32;

    /// Generates a random key.
    pub fn generate(entropy: &dyn Entropy) -> Self {
        let mut key = Zeroizing::new([0; Self::SIZE]);
        entropy.fill(&mut *key);
        Self(key)
    }

    /// Creates a key from raw bytes.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] unless there are exactly 32 bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let key = <[u8; Self::SIZE]>::try_from(bytes).map_err(|_| Error::Damaged { what: "a key" })?;
        Ok(Self(Zeroizing::new(key)))
    }

    /// Returns the HMAC-SHA256 of `digest`, truncated to 16 bytes. The result can serve as an ETag, because it reveals
    /// nothing about `digest` without the key.
    pub fn conceal(&self, digest: [u8; 16]) -> [u8; 16] {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.0[..]);
        let concealed = hmac::sign(&key, &[b"stonecrop etag v1".as_slice(), &digest].concat());
        let (concealed, _) = concealed.as_ref().split_first_chunk().expect("SHA-256 gives 32 bytes");
        *concealed
    }

    /// Returns the raw key material.
    pub fn expose(&self) -> &[u8; Self::SIZE] {
        &self.0
    }
}

impl fmt::Debug for DataKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("DataKey(..)")
    }
}
