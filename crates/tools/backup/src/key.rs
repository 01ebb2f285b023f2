//! [`Key`]: AES-256-GCM encryption with a separate key for each file, derived from the file's name by keyed BLAKE3.

use std::io::Read;
use std::path::Path;

use env::{Env, UserFiles};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use zeroize::Zeroizing;

use crate::error::{Error, Result};

/// Maximum number of bytes read from a key file. Any valid key file is smaller.
const FILE_SIZE_MAX: u64 = 4096;

/// A 256-bit key: either the key in a key file, or the repository's data key, which the former wraps.
pub struct Key(pub(crate) Zeroizing<[u8; 32]>);

impl Key {
    /// Reads a key file.
    ///
    /// # Errors
    ///
    /// [`Error::File`], [`Error::NoKey`].
    pub fn read(path: &Path) -> Result<Self> {
        let (mut bytes, mut key) = (Zeroizing::new(Vec::new()), Zeroizing::new([0; 32]));
        let read = UserFiles.open(path).and_then(|file| file.take(FILE_SIZE_MAX).read_to_end(&mut bytes));
        read.map_err(|source| Error::File { path: path.to_owned(), source })?;
        let text = s3_wire::read_text(&bytes).ok_or(Error::NoKey)?;
        hex::decode_to_slice(text.trim(), key.as_mut_slice()).map_err(|_| Error::NoKey)?;
        Ok(Self(key))
    }

    /// Writes a new key into a new file that only its owner can read.
    ///
    /// # Errors
    ///
    /// [`Error::File`].
    pub fn create(env: &Env, path: &Path) -> Result<Self> {
        let key = Self::random(env);
        let created = env.create_secret_file(path, &Zeroizing::new(hex::encode(key.0.as_slice())));
        created.map_err(|source| Error::File { path: path.to_owned(), source })?;
        Ok(key)
    }

    pub(crate) fn random(env: &Env) -> Self {
        let mut key = Zeroizing::new([0; 32]);
        env.entropy.fill(key.as_mut_slice());
        Self(key)
    }

    /// Encrypts `plain` and appends it to `file`, the content of the file `name`. The ciphertext is bound to this file
    /// name and offset, and cannot be decrypted elsewhere.
    pub(crate) fn seal(&self, env: &Env, name: &str, plain: &[u8], file: &mut Vec<u8>) {
        let (offset, mut nonce) = (file.len(), [0; NONCE_LEN]);
        env.entropy.fill(&mut nonce);
        file.extend_from_slice(&nonce);
        file.extend_from_slice(plain);
        let (nonce, place) = (Nonce::assume_unique_for_key(nonce), Aad::from((offset as u64).to_be_bytes()));
        let tag = self.of_file(name).seal_in_place_separate_tag(nonce, place, &mut file[offset + NONCE_LEN..]);
        file.extend_from_slice(tag.expect("the plaintext is far below the size limit of AES-GCM").as_ref());
    }

    /// Decrypts and authenticates the bytes that were read at `offset` of the file `name`.
    pub(crate) fn open(&self, name: &str, offset: u64, sealed: &[u8]) -> Result<Vec<u8>> {
        let (nonce, sealed) = sealed.split_first_chunk().ok_or_else(|| Error::damaged(name))?;
        let (nonce, mut plain) = (Nonce::assume_unique_for_key(*nonce), sealed.to_vec());
        let opened = self.of_file(name).open_in_place(nonce, Aad::from(offset.to_be_bytes()), &mut plain);
        let size = opened.map_err(|_| Error::damaged(name))?.len();
        plain.truncate(size);
        Ok(plain)
    }

    fn of_file(&self, name: &str) -> LessSafeKey {
        let derived = blake3::keyed_hash(&self.0, name.as_bytes());
        LessSafeKey::new(
            UnboundKey::new(&AES_256_GCM, derived.as_bytes()).expect("a hash has the length of an AES-256 key"),
        )
    }
}
