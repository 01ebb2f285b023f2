//! [`StaticKey`]: the key of `MINIO_KMS_SECRET_KEY`, and the data keys that it seals.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::aead::{AES_256_GCM, Aad, Algorithm, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use ring::hmac;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::dare;

const KES: &str = "If MinIO used KES or another key service, start MinIO and copy its data with `stonecrop import`";

/// The key with which a MinIO without a key service encrypts objects and identities.
#[derive(Clone)]
pub struct StaticKey(Secret);

/// Why encrypted data cannot be read.
///
/// The data keys of KES have the same form as those of a static key, so the messages give both remedies.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// No key was given.
    #[error(
        "{path:?} is encrypted with MinIO's key {name:?}: set MINIO_KMS_SECRET_KEY to the value that MinIO used. {KES}"
    )]
    Missing {
        /// The bucket and the key of the encrypted object.
        path: String,
        /// The name of the key that MinIO used.
        name: String,
    },
    /// The given key does not decrypt the data key.
    #[error(
        "MINIO_KMS_SECRET_KEY does not decrypt {path:?}, which is encrypted with MinIO's key {name:?}: set it to the \
         value that MinIO used. {KES}"
    )]
    Wrong {
        /// The bucket and the key of the encrypted object.
        path: String,
        /// The name of the key that MinIO used.
        name: String,
    },
    /// The root credentials were not given, or do not decrypt the data.
    #[error(
        "{path:?} is encrypted with the root credentials: set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD to the values \
         that MinIO used"
    )]
    Root {
        /// The bucket and the key of the encrypted object.
        path: String,
    },
    /// No static key can decrypt the data.
    #[error(
        "{path:?} is encrypted with {form}, which is not supported: start MinIO and copy its data with \
         `stonecrop import`"
    )]
    Unsupported {
        /// The bucket and the key of the encrypted object.
        path: String,
        /// The form of encryption.
        form: &'static str,
    },
}

/// A key of 256 bits.
#[derive(Clone)]
pub(crate) struct Secret(Zeroizing<[u8; 32]>);

/// The encrypted data key of one object.
pub(crate) struct SealedKey<'a> {
    pub(crate) bucket: &'a str,
    /// `BUCKET/KEY`, without a final slash.
    pub(crate) path: &'a str,
    /// The name of the key that has sealed it.
    pub(crate) name: &'a str,
    /// The client's SSE-KMS context.
    pub(crate) context: BTreeMap<String, String>,
    pub(crate) bytes: &'a [u8],
}

/// The fields of a sealed data key.
struct Envelope {
    is_chacha: bool,
    ciphertext: [u8; 48],
    iv: [u8; 16],
    nonce: [u8; 12],
}

impl StaticKey {
    /// Parses `NAME:KEY`, where the key is 32 bytes in Base64.
    pub fn parse(text: &str) -> Option<Self> {
        let (_, key) = text.trim().split_once(':')?;
        Secret::new(&Zeroizing::new(STANDARD.decode(key).ok()?)).map(Self)
    }
}

impl fmt::Debug for StaticKey {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("StaticKey").finish_non_exhaustive()
    }
}

impl Secret {
    pub(crate) fn new(bytes: &[u8]) -> Option<Self> {
        Some(Self(Zeroizing::new(bytes.try_into().ok()?)))
    }

    /// Returns the HMAC-SHA256 of `message` under this key.
    pub(crate) fn derive(&self, message: &[u8]) -> Self {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &*self.0), message);
        Self::new(tag.as_ref()).expect("SHA-256 has 32 bytes")
    }

    pub(crate) fn cipher(&self, algorithm: &'static Algorithm) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(algorithm, &*self.0).expect("both ciphers take 32 bytes"))
    }

    /// Returns the HChaCha20 of `input` under this key (draft-irtf-cfrg-xchacha, section 2.2), which `ring` lacks.
    fn hchacha20(&self, input: &[u8; 16]) -> Self {
        let bytes = Zeroizing::new([&b"expand 32-byte k"[..], &*self.0, input].concat());
        let mut state = Zeroizing::new(Vec::from_iter(bytes.as_chunks().0.iter().copied().map(u32::from_le_bytes)));
        // Even rounds mix the columns of the state, and odd rounds its diagonals.
        for round in 0..20 {
            for column in 0..4 {
                let [a, b, c, d] = [0, 1, 2, 3].map(|row| 4 * row + (column + row * (round % 2)) % 4);
                for (sum, addend, mixed, bits) in [(a, b, d, 16), (c, d, b, 12), (a, b, d, 8), (c, d, b, 7)] {
                    state[sum] = state[sum].wrapping_add(state[addend]);
                    state[mixed] = (state[mixed] ^ state[sum]).rotate_left(bits);
                }
            }
        }
        state.drain(4..12);
        Self(Zeroizing::new(std::array::from_fn(|at| state[at / 4].to_le_bytes()[at % 4])))
    }
}

impl SealedKey<'_> {
    /// Tries each key. Only the right one authenticates, so a key may have another name than it had in MinIO.
    pub(crate) fn unseal(mut self, keys: &[StaticKey]) -> Result<Secret, KeyError> {
        let [path, name] = [self.path, self.name].map(str::to_owned);
        let envelope = Envelope::decode(self.bytes);
        // `MINIO_KMS_MASTER_KEY` seals a data key as one DARE package.
        if envelope.is_none() && dare::package_size(self.bytes) != Some(self.bytes.len()) {
            return Err(KeyError::Unsupported { path, form: "a key of KES or of Vault" });
        }
        if keys.is_empty() {
            return Err(KeyError::Missing { path, name });
        }
        self.context.entry(self.bucket.to_owned()).or_insert_with(|| path.clone());
        let entries = self.context.iter().map(|(name, value)| format!(r#""{}":"{}""#, escape(name), escape(value)));
        let associated = format!("{{{}}}", Vec::from_iter(entries).join(","));
        let data_key = keys.iter().find_map(|StaticKey(key)| match &envelope {
            Some(envelope) => envelope.open(key, &associated),
            None => dare::decrypt(key.derive(format!("{name}{associated}").as_bytes()), self.bytes)
                .and_then(|plain| Secret::new(&plain)),
        });
        data_key.ok_or(KeyError::Wrong { path, name })
    }
}

impl Envelope {
    /// Decodes the concatenated fields, or the JSON that MinIO wrote until 2024.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let Ok(json) = serde_json::from_slice::<Value>(bytes) else {
            let (&ciphertext, rest) = bytes.split_first_chunk()?;
            let (&iv, nonce) = rest.split_first_chunk()?;
            return Some(Self { is_chacha: false, ciphertext, iv, nonce: nonce.try_into().ok()? });
        };
        let is_chacha = match json["aead"].as_str()? {
            "AES-256-GCM-HMAC-SHA-256" => false,
            "ChaCha20Poly1305" => true,
            _ => return None,
        };
        Some(Self {
            is_chacha,
            ciphertext: binary(&json["bytes"])?,
            iv: binary(&json["iv"])?,
            nonce: binary(&json["nonce"])?,
        })
    }

    fn open(&self, key: &Secret, associated: &str) -> Option<Secret> {
        let cipher = if self.is_chacha {
            key.hchacha20(&self.iv).cipher(&CHACHA20_POLY1305)
        } else {
            key.derive(&self.iv).cipher(&AES_256_GCM)
        };
        let mut bytes = Zeroizing::new(self.ciphertext);
        let nonce = Nonce::assume_unique_for_key(self.nonce);
        Secret::new(cipher.open_in_place(nonce, Aad::from(associated), &mut *bytes).ok()?)
    }
}

/// Decodes a JSON string in Base64.
pub(crate) fn binary<T: TryFrom<Vec<u8>>>(value: &Value) -> Option<T> {
    STANDARD.decode(value.as_str()?).ok()?.try_into().ok()
}

/// Escapes a JSON string exactly as in the associated data of a sealed key.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '"' | '\\' | '\n' | '\r' | '\t' => escaped.extend(character.escape_default()),
            ..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => escaped += &format!("\\u{:04x}", u32::from(character)),
            _ => escaped.push(character),
        }
    }
    escaped
}
