//! Rotation of the root secret on running nodes (decision 0007).
//!
//! The seal (the wrapped sealing key) determines which root secret is valid. A node adopts only a secret that unwraps
//! it.

use iam::SecretKey;
use ring::hmac;

use crate::directory::Directory;
use crate::error::Result;

/// Returns the proof for a rotation of the root secret: the hexadecimal HMAC-SHA256 of `new` under `current`. It shows
/// that the sender knows the current secret, which the holder of a session of the root user does not.
pub fn rotation_proof(current: &str, new: &SecretKey) -> String {
    hexadecimal_hmac(current, new.expose())
}

/// Returns the value by which a token refers to the secret of its parent.
pub(crate) fn session_binding(secret: &SecretKey) -> String {
    hexadecimal_hmac(secret.expose(), "stonecrop root session 1")
}

fn hexadecimal_hmac(key: &str, message: &str) -> String {
    hex::encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key.as_bytes()), message.as_bytes()))
}

impl Directory {
    /// Returns this node's root secret if `proof` is its [`rotation_proof`]. Compares in constant time.
    pub fn verified_root_secret(&self, proof: &str, new: &SecretKey) -> Option<SecretKey> {
        let current = self.root().credential.secret_key.clone();
        let key = hmac::Key::new(hmac::HMAC_SHA256, current.expose().as_bytes());
        hmac::verify(&key, new.expose().as_bytes(), &hex::decode(proof).ok()?).ok().map(|()| current)
    }

    /// Loads the sealing key into memory, so that the access keys of users keep working during a rotation of the root
    /// secret. Creates and stores the sealing key if there is none.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`](crate::Error::OtherRootSecret) if this node has missed a rotation before it loaded
    /// the key; [`Error::Meta`](crate::Error::Meta).
    pub async fn prepare_rotation(&self) -> Result<()> {
        self.documents.seals().await.map(drop)
    }

    /// Wraps the sealing key under the root secret `new`. From then on, no node starts with the former secret. Durable
    /// on return.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`](crate::Error::OtherRootSecret) if `verified` is no longer the valid secret;
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn commit_rotation(&self, verified: &SecretKey, new: &SecretKey) -> Result<()> {
        self.documents.rewrap(verified, new).await
    }

    /// Accepts only `new` as the root secret on this node from now on. Returns whether the node had another secret.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`](crate::Error::OtherRootSecret) unless `new` is the secret of the last committed
    /// rotation; [`Error::Meta`](crate::Error::Meta).
    pub async fn adopt_root_secret(&self, new: &SecretKey) -> Result<bool> {
        self.documents.adopt_root_secret(new).await
    }
}
