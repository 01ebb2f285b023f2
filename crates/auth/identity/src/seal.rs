//! Envelope encryption of secrets at rest. Secrets are encrypted with AES-256-GCM under keys derived from a random
//! sealing key. All sealing keys are wrapped under a key derived from the root secret.
//!
//! A rotation of the root secret rewraps these keys and then adds one. It re-encrypts no secrets (decision 0007).

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use env::Entropy;
use iam::SecretKey;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hkdf::{HKDF_SHA256, Salt};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::error::{Error, Result};
use crate::token_salt::TokenSalt;

const KEY_SIZE: usize = 32;

/// The seal: the keys that protect the secrets of identities, wrapped under the root secret.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SealRecord {
    /// The random HKDF salt for deriving the wrapping key from the root secret, in hexadecimal.
    salt: String,
    /// The sealing keys, oldest first, encrypted under the wrapping key, in base64.
    sealed: String,
    /// The keyed digests of the former root secrets.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    former: BTreeSet<String>,
    /// Whether a former root secret has wrapped the newest sealing key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_renewal_due: bool,
}

impl SealRecord {
    /// Returns the fingerprint of the seal: the first 16 hexadecimal digits of its salt.
    pub(crate) fn fingerprint(&self) -> String {
        self.salt.chars().take(16).collect()
    }

    /// Returns this seal under the root secret `new` in place of `previous`.
    pub(crate) fn rewrapped(&self, previous: &SecretKey, new: &SecretKey, entropy: &dyn Entropy) -> Result<Self> {
        let (seals, mut former) = (Seals::unwrap(self, previous)?, self.former.clone());
        former.insert(seals.root_digest(previous));
        former.remove(&seals.root_digest(new));
        Ok(Self { former, is_renewal_due: true, ..seals.wrap(new, entropy) })
    }

    /// Returns this seal with one more sealing key.
    pub(crate) fn renewed(&self, root: &SecretKey, entropy: &dyn Entropy) -> Result<Self> {
        let (present, added) = (Seals::unwrap(self, root)?, Seals::generate(entropy));
        let all = Zeroizing::new([present.masters.as_slice(), added.masters.as_slice()].concat());
        Ok(Self { former: self.former.clone(), ..Seals::of(all).wrap(root, entropy) })
    }

    /// Returns whether this seal has been rewrapped, and by a release that renews the sealing key afterwards.
    pub(crate) fn records_rotation(&self) -> bool {
        !self.former.is_empty()
    }

    /// Returns whether a rotation has replaced the root secret `secret`.
    pub(crate) fn has_replaced(&self, seals: &Seals, secret: &SecretKey) -> bool {
        self.former.contains(&seals.root_digest(secret))
    }
}

/// The kinds of sealed tokens. Each has its own key.
#[derive(Clone, Copy)]
pub(crate) enum TokenKind {
    Session,
    /// A bearer token of the Iceberg catalog.
    Bearer,
    /// The token of table credentials.
    Table,
    /// The handle of a staged table.
    Handle,
}

/// The AES-256-GCM keys of one purpose, newest first. The newest one encrypts, and each one decrypts.
pub(crate) struct Sealer(Vec<LessSafeKey>);

/// The sealing keys, which protect the secrets of identities, and the keys derived from them.
pub(crate) struct Seals {
    /// The keys that encrypt the secrets of access keys.
    pub(crate) keys: Sealer,
    /// The keys that encrypt the credentials used to access other servers.
    pub(crate) foreign: Sealer,
    /// One or more sealing keys, oldest first.
    masters: Zeroizing<Vec<u8>>,
}

impl Seals {
    /// Generates a random sealing key and derives the other keys from it.
    pub(crate) fn generate(entropy: &dyn Entropy) -> Self {
        let mut master = Zeroizing::new(vec![0; KEY_SIZE]);
        entropy.fill(master.as_mut_slice());
        Self::of(master)
    }

    fn of(masters: Zeroizing<Vec<u8>>) -> Self {
        let derive =
            |purpose: &[u8]| Sealer(masters.rchunks(KEY_SIZE).map(|master| derive_key(master, b"", purpose)).collect());
        Self { keys: derive(b"stonecrop access keys 1"), foreign: derive(b"stonecrop foreign secrets 1"), masters }
    }

    /// Returns whether these keys include all keys of `other`.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        self.masters.starts_with(&other.masters)
    }

    /// Derives the key of one kind of tokens from the newest sealing key. A holder of an older one could forge them.
    pub(crate) fn token_key(&self, kind: TokenKind, salt: &TokenSalt) -> Sealer {
        let purpose = match kind {
            TokenKind::Session => "stonecrop sessions 1",
            TokenKind::Bearer => "stonecrop bearer tokens 1",
            TokenKind::Table => "stonecrop table credentials 1",
            TokenKind::Handle => "stonecrop staged tables 1",
        };
        let newest = &self.masters[self.masters.len() - KEY_SIZE..];
        Sealer(vec![derive_key(newest, salt.salt.as_bytes(), purpose.as_bytes())])
    }

    /// Returns a keyed digest of a secret, which identifies it in a provisioning record and permits no guessing.
    pub(crate) fn provisioned_digest(&self, access_key: &str, secret: &str) -> String {
        self.digest(&Zeroizing::new(format!("stonecrop provisioned secret 1 {access_key} {secret}")))
    }

    fn root_digest(&self, secret: &SecretKey) -> String {
        self.digest(&Zeroizing::new(format!("stonecrop former root 1 {}", secret.expose())))
    }

    /// Digests are compared across renewals, so the first sealing key computes all of them.
    fn digest(&self, text: &str) -> String {
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &self.masters[..KEY_SIZE]);
        hex::encode(&ring::hmac::sign(&key, text.as_bytes()).as_ref()[..16])
    }

    /// Wraps the sealing keys under the root secret.
    pub(crate) fn wrap(&self, root: &SecretKey, entropy: &dyn Entropy) -> SealRecord {
        let mut salt = [0; 16];
        entropy.fill(&mut salt);
        let sealed = root_sealer(root, &salt).seal(&self.masters, b"", entropy);
        SealRecord {
            salt: hex::encode(salt),
            sealed: STANDARD.encode(sealed),
            former: BTreeSet::new(),
            is_renewal_due: false,
        }
    }

    /// Unwraps the sealing keys with the root secret.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`].
    pub(crate) fn unwrap(record: &SealRecord, root: &SecretKey) -> Result<Self> {
        let salt = hex::decode(&record.salt).map_err(|_| Error::OtherRootSecret)?;
        let sealed = STANDARD.decode(&record.sealed).map_err(|_| Error::OtherRootSecret)?;
        let masters = root_sealer(root, &salt).open(&sealed, b"");
        let masters = masters.filter(|masters| !masters.is_empty() && masters.len().is_multiple_of(KEY_SIZE));
        masters.map(Self::of).ok_or(Error::OtherRootSecret)
    }
}

fn root_sealer(root: &SecretKey, salt: &[u8]) -> Sealer {
    Sealer(vec![derive_key(root.expose().as_bytes(), salt, b"stonecrop root 1")])
}

fn derive_key(secret: &[u8], salt: &[u8], purpose: &[u8]) -> LessSafeKey {
    let derived = Salt::new(HKDF_SHA256, salt).extract(secret);
    let purposes = [purpose];
    let key = derived.expand(&purposes, &AES_256_GCM).expect("the key size is within HKDF's output limit");
    LessSafeKey::new(UnboundKey::from(key))
}

impl Sealer {
    /// Encrypts `plain` and returns a random nonce, the ciphertext and the tag. Decryption requires the same
    /// `associated` data.
    pub(crate) fn seal(&self, plain: &[u8], associated: &[u8], entropy: &dyn Entropy) -> Vec<u8> {
        let mut nonce = [0; NONCE_LEN];
        entropy.fill(&mut nonce);
        let mut sealed = plain.to_vec();
        let unique = Nonce::assume_unique_for_key(nonce);
        self.0[0]
            .seal_in_place_append_tag(unique, Aad::from(associated), &mut sealed)
            .expect("secrets are far below AES-GCM's size limit");
        let mut whole = nonce.to_vec();
        whole.append(&mut sealed);
        whole
    }

    /// Decrypts `sealed`. Returns `None` unless it was encrypted with one of these keys and the same `associated` data.
    pub(crate) fn open(&self, sealed: &[u8], associated: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (nonce, sealed) = sealed.split_first_chunk::<NONCE_LEN>()?;
        self.0.iter().find_map(|key| {
            let mut buffer = Zeroizing::new(sealed.to_vec());
            let nonce = Nonce::assume_unique_for_key(*nonce);
            let size = key.open_in_place(nonce, Aad::from(associated), &mut buffer).ok()?.len();
            buffer.truncate(size);
            Some(buffer)
        })
    }

    /// Encrypts like [`Sealer::seal`], and encodes the result as base64url for use in HTTP headers.
    pub(crate) fn seal_text(&self, plain: &[u8], associated: &[u8], entropy: &dyn Entropy) -> String {
        URL_SAFE_NO_PAD.encode(self.seal(plain, associated, entropy))
    }

    /// Decrypts the output of [`Sealer::seal_text`].
    pub(crate) fn open_text(&self, text: &str, associated: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        self.open(&URL_SAFE_NO_PAD.decode(text).ok()?, associated)
    }
}

#[cfg(test)]
mod tests {
    use env::Env;

    use super::*;

    #[test]
    fn what_is_sealed_opens_only_with_its_key_and_for_its_purpose() {
        let env = Env::real();
        let entropy = env.entropy.as_ref();
        let secret = SecretKey::parse("the-root-secret").unwrap();
        let seals = Seals::generate(entropy);
        let record = seals.wrap(&secret, entropy);
        let again = Seals::unwrap(&record, &secret).unwrap();
        let sealed = seals.keys.seal_text(b"plain", b"for", entropy);
        assert_eq!(again.keys.open_text(&sealed, b"for").unwrap().as_slice(), b"plain");
        assert!(again.keys.open_text(&sealed, b"against").is_none());
        assert!(again.token_key(TokenKind::Session, &TokenSalt::default()).open_text(&sealed, b"for").is_none());
        assert!(Seals::generate(entropy).keys.open_text(&sealed, b"for").is_none());
        let mut damaged = URL_SAFE_NO_PAD.decode(&sealed).unwrap();
        damaged[15] ^= 1;
        assert!(again.keys.open(&damaged, b"for").is_none());
        assert!(again.keys.open(b"short", b"for").is_none());
        let other = SecretKey::parse("another-secret").unwrap();
        assert!(matches!(Seals::unwrap(&record, &other), Err(Error::OtherRootSecret)));
    }

    #[test]
    fn a_former_seal_opens_no_later_secret_and_forges_no_token() {
        let env = Env::real();
        let entropy = env.entropy.as_ref();
        let [old, new] = ["the-old-secret", "the-new-secret"].map(|secret| SecretKey::parse(secret).unwrap());
        let stolen = Seals::generate(entropy);
        let record = stolen.wrap(&old, entropy).rewrapped(&old, &new, entropy).unwrap().renewed(&new, entropy).unwrap();
        let current = Seals::unwrap(&record, &new).unwrap();
        for (before, after) in [(&stolen.keys, &current.keys), (&stolen.foreign, &current.foreign)] {
            assert!(after.open(&before.seal(b"earlier", b"", entropy), b"").is_some());
            assert!(before.open(&after.seal(b"later", b"", entropy), b"").is_none());
        }
        let [forging, checking] = [&stolen, &current].map(|it| it.token_key(TokenKind::Session, &TokenSalt::default()));
        assert!(checking.open(&forging.seal(b"root", b"", entropy), b"").is_none());
        assert_eq!(stolen.provisioned_digest("KEY", "secret"), current.provisioned_digest("KEY", "secret"));
    }
}
