//! The format of an encrypted payload.
//!
//! | bytes | content |
//! |---|---|
//! | 32 | the salt of the key derivation |
//! | 1 | the algorithm |
//! | 8 | the prefix of all nonces |
//! | rest | chunks of 16 KiB, each followed by a tag of 16 bytes; the last chunk may be shorter |
//!
//! The nonce of a chunk ends with its number, from 1, as a little-endian `u32`. Its associated data is a byte that
//! marks the last chunk, followed by the tag of an empty chunk with the number 0.

use std::num::NonZeroU32;

use argon2::{Argon2, Params};
use env::Entropy;
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::pbkdf2;
use zeroize::Zeroizing;

use crate::error::{Error, Result};

const SALT_SIZE: usize = 32;
const HEADER_SIZE: usize = SALT_SIZE + 1 + 8;
const CHUNK_SIZE: usize = 16 * 1024;
const TAG_SIZE: usize = 16;

const ARGON2_AES: u8 = 0;
const ARGON2_CHACHA: u8 = 1;
const PBKDF2_AES: u8 = 2;
const PBKDF2_ROUNDS: NonZeroU32 = NonZeroU32::new(8192).expect("the number is positive");

/// Encrypts `plain` with Argon2id and AES-256-GCM, which all clients can decrypt.
pub fn encrypt(password: &str, plain: &[u8], entropy: &dyn Entropy) -> Vec<u8> {
    let mut header = [0; HEADER_SIZE];
    entropy.fill(&mut header);
    header[SALT_SIZE] = ARGON2_AES;
    let cipher = Cipher::derive(password, &header).expect("the algorithm is known");
    [&header[..], &cipher.seal(plain)].concat()
}

/// Decrypts a payload of any of the three algorithms.
///
/// # Errors
///
/// [`Error::Format`], before a key is derived; [`Error::Authentication`].
pub fn decrypt(password: &str, payload: &[u8]) -> Result<Zeroizing<Vec<u8>>> {
    let split = payload.split_first_chunk().filter(|(_, chunks)| TAG_SIZE <= chunks.len());
    let (header, chunks) = split.ok_or(Error::Format)?;
    Cipher::derive(password, header)?.open(chunks)
}

/// Decrypts the chunks of a payload whose key is known. MinIO stores its configuration in such chunks.
///
/// # Errors
///
/// [`Error::Authentication`].
pub fn decrypt_chunks(key: LessSafeKey, nonce_prefix: [u8; 8], chunks: &[u8]) -> Result<Zeroizing<Vec<u8>>> {
    let mut nonce = [0; 12];
    nonce[..8].copy_from_slice(&nonce_prefix);
    Cipher { key, nonce }.open(chunks)
}

/// The key and the nonce prefix of one payload.
struct Cipher {
    key: LessSafeKey,
    nonce: [u8; 12],
}

impl Cipher {
    fn derive(password: &str, header: &[u8; HEADER_SIZE]) -> Result<Self> {
        let (password, salt, algorithm) = (password.as_bytes(), &header[..SALT_SIZE], header[SALT_SIZE]);
        let mut key = Zeroizing::new([0; 32]);
        match algorithm {
            ARGON2_AES | ARGON2_CHACHA => {
                let (memory_kib, passes, lanes) = (64 * 1024, 1, 4);
                let cost = Params::new(memory_kib, passes, lanes, None).expect("the parameters are in range");
                let argon2 = Argon2::new(argon2::Algorithm::Argon2id, argon2::Version::V0x13, cost);
                argon2.hash_password_into(password, salt, &mut *key).expect("the lengths are in range");
            }
            PBKDF2_AES => pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, PBKDF2_ROUNDS, salt, password, &mut *key),
            _ => return Err(Error::Format),
        }
        let aead = if algorithm == ARGON2_CHACHA { &CHACHA20_POLY1305 } else { &AES_256_GCM };
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&header[SALT_SIZE + 1..]);
        Ok(Self { key: LessSafeKey::new(UnboundKey::new(aead, &*key).expect("both keys have 32 bytes")), nonce })
    }

    fn seal(&self, plain: &[u8]) -> Vec<u8> {
        let (mut chunks, mut sealed) = (plain.chunks(CHUNK_SIZE), Vec::new());
        let count = chunks.len().max(1);
        for number in 1..=count {
            let mut chunk = chunks.next().unwrap_or_default().to_vec();
            let (nonce, associated) = (self.nonce(number), self.associated_data(number, count));
            self.key.seal_in_place_append_tag(nonce, associated, &mut chunk).expect("a chunk is small");
            sealed.append(&mut chunk);
        }
        sealed
    }

    fn open(&self, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>> {
        let (mut chunks, mut plain) = (sealed.chunks(CHUNK_SIZE + TAG_SIZE), Vec::with_capacity(sealed.len()));
        let count = chunks.len().max(1);
        for number in 1..=count {
            let mut chunk = Zeroizing::new(chunks.next().unwrap_or_default().to_vec());
            let opened = self.key.open_in_place(self.nonce(number), self.associated_data(number, count), &mut chunk);
            plain.extend_from_slice(opened.map_err(|_| Error::Authentication)?);
        }
        Ok(plain.into())
    }

    fn nonce(&self, number: usize) -> Nonce {
        let mut nonce = self.nonce;
        nonce[8..].copy_from_slice(&u32::try_from(number).expect("a payload fits in memory").to_le_bytes());
        Nonce::assume_unique_for_key(nonce)
    }

    fn associated_data(&self, number: usize, count: usize) -> Aad<Vec<u8>> {
        let tag =
            self.key.seal_in_place_separate_tag(self.nonce(0), Aad::empty(), &mut []).expect("the input is empty");
        let mark = if number == count { 0x80 } else { 0 };
        Aad::from([&[mark], tag.as_ref()].concat())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;

    static CIPHER: LazyLock<Cipher> = LazyLock::new(|| Cipher::derive("password", &[PBKDF2_AES; HEADER_SIZE]).unwrap());

    #[test]
    fn a_payload_of_minio_py_is_decrypted_only_with_its_password() {
        let header = "6007037adc95d714fed9b4a1d0ee0929c3e36de27514eec819d7b3f7d930214600edd3113b6c764978";
        let payload = hex::decode(format!("{header}32c005c3166652e58c90cd8f070b8ecda7f0")).unwrap();
        assert_eq!(*decrypt("password", &payload).unwrap(), b"{}");
        assert_eq!(decrypt("Password", &payload), Err(Error::Authentication));
        assert_eq!(decrypt("password", &payload[..HEADER_SIZE]), Err(Error::Format));
        assert_eq!(decrypt("password", &[b' '; 100]), Err(Error::Format));
    }

    proptest! {
        #[test]
        fn only_the_whole_unchanged_payload_opens(chunks in 0..4usize, extra in -1..2isize, place: Index, mask in 1u8..) {
            let plain = vec![mask; (chunks * CHUNK_SIZE).saturating_add_signed(extra)];
            let mut sealed = CIPHER.seal(&plain);
            prop_assert_eq!(&*CIPHER.open(&sealed).unwrap(), &plain);
            let place = place.index(sealed.len());
            for end in [place, place - place % (CHUNK_SIZE + TAG_SIZE)] {
                prop_assert!(CIPHER.open(&sealed[..end]).is_err());
            }
            sealed[place] ^= mask;
            prop_assert!(CIPHER.open(&sealed).is_err());
        }
    }
}
