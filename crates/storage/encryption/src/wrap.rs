//! Key wrapping: AES-256-GCM under a single-use key that HKDF derives from the wrapping key and a random salt.

use env::Entropy;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use zeroize::Zeroizing;

use crate::data_key::DataKey;
use crate::error::{Error, Result};

/// A wrapped key consists of the salt, the encrypted key and the authentication tag.
const SALT_SIZE: usize = 32;
pub(crate) const WRAPPED_SIZE: usize = SALT_SIZE + DataKey::SIZE + 16;

/// Wraps `key` under `wrapping`. Unwrapping requires the same `context`.
///
/// A random salt gives every call its own cipher key. The nonce can therefore be zero, and one key can wrap any number
/// of others.
pub(crate) fn wrap(wrapping: &DataKey, key: &DataKey, context: &[u8], entropy: &dyn Entropy) -> Vec<u8> {
    let mut wrapped = Vec::with_capacity(WRAPPED_SIZE);
    wrapped.resize(SALT_SIZE, 0);
    entropy.fill(&mut wrapped);
    let mut secret = Zeroizing::new(*key.expose());
    let cipher = cipher(wrapping, &wrapped);
    let tag = cipher.seal_in_place_separate_tag(nonce(), Aad::from(context), &mut secret[..]);
    let tag = tag.expect("a key is far below the limit of the cipher");
    wrapped.extend_from_slice(&secret[..]);
    wrapped.extend_from_slice(tag.as_ref());
    wrapped
}

/// Unwraps the output of [`wrap`].
///
/// # Errors
///
/// [`Error::Damaged`] if the wrapping key or the context is wrong, or if `wrapped` is corrupt.
pub(crate) fn unwrap(wrapping: &DataKey, wrapped: &[u8], context: &[u8]) -> Result<DataKey> {
    const DAMAGED: Error = Error::Damaged { what: "a wrapped key" };
    if wrapped.len() != WRAPPED_SIZE {
        return Err(DAMAGED);
    }
    let (salt, encrypted) = wrapped.split_at(SALT_SIZE);
    let mut encrypted = Zeroizing::new(encrypted.to_vec());
    let decrypted = cipher(wrapping, salt).open_in_place(nonce(), Aad::from(context), &mut encrypted);
    DataKey::from_bytes(decrypted.map_err(|_| DAMAGED)?)
}

/// Derives a subkey for `purpose` with HKDF-SHA256.
pub(crate) fn derive(key: &DataKey, purpose: &[u8]) -> DataKey {
    let mut derived = Zeroizing::new([0; DataKey::SIZE]);
    let extracted = Salt::new(HKDF_SHA256, &[]).extract(key.expose());
    let info = [b"stonecrop key v1".as_slice(), purpose];
    let expanded = extracted.expand(&info, HKDF_SHA256).expect("32 bytes are far below the limit of HKDF");
    expanded.fill(&mut derived[..]).expect("SHA-256 gives 32 bytes");
    DataKey::from_bytes(&derived[..]).expect("a key has 32 bytes")
}

fn cipher(wrapping: &DataKey, salt: &[u8]) -> LessSafeKey {
    let extracted = Salt::new(HKDF_SHA256, salt).extract(wrapping.expose());
    let info = [b"stonecrop wrap v1".as_slice()];
    let expanded = extracted.expand(&info, &AES_256_GCM).expect("32 bytes are far below the limit of HKDF");
    LessSafeKey::new(UnboundKey::from(expanded))
}

fn nonce() -> Nonce {
    Nonce::assume_unique_for_key([0; NONCE_LEN])
}

#[cfg(test)]
mod tests {
    use env::SeededEntropy;

    use super::*;

    #[test]
    fn only_the_same_key_and_context_unwrap() {
        let entropy = SeededEntropy::new(1);
        let [wrapping, other, secret] = [(); 3].map(|()| DataKey::generate(&entropy));
        let wrapped = wrap(&wrapping, &secret, b"bucket 1", &entropy);
        assert_eq!(unwrap(&wrapping, &wrapped, b"bucket 1").unwrap().expose(), secret.expose());
        assert_ne!(wrapped, wrap(&wrapping, &secret, b"bucket 1", &entropy));
        for (key, context) in [(&other, b"bucket 1"), (&wrapping, b"bucket 2")] {
            assert!(unwrap(key, &wrapped, context).is_err());
        }
        for position in 0..wrapped.len() {
            let mut changed = wrapped.clone();
            changed[position] ^= 1;
            assert!(unwrap(&wrapping, &changed, b"bucket 1").is_err());
            assert!(unwrap(&wrapping, &wrapped[..position], b"bucket 1").is_err());
        }
    }
}
