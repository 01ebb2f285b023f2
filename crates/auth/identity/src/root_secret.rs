//! Rotation of the root secret on running nodes (decision 0007).
//!
//! The seal (the wrapped sealing key) determines which root secret is valid. A node adopts only a secret that unwraps
//! it. A renewal then adds a sealing key that no former secret has wrapped.

use iam::SecretKey;
use meta::level::FeatureLevel;
use ring::hmac;

use crate::directory::Directory;
use crate::error::Result;
use crate::record::SEAL;
use crate::seal::SealRecord;
use crate::token_salt::TokenSalt;
use crate::transaction::Transaction;

/// The feature level from which a seal can have several keys.
const RENEWAL_LEVEL: FeatureLevel = 9;

/// The state of the renewal of the sealing key that follows a rotation of the root secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The root secret has never been rotated, or a release before 0.9 has rotated it last.
    NotRequested,
    /// The sealing key has been renewed since the last rotation.
    Done,
    /// The renewal waits for the end of an upgrade.
    Deferred,
    /// The renewal can take place.
    Due,
}

impl Renewal {
    fn of(transaction: &Transaction<'_>, seal: Option<&SealRecord>) -> Self {
        match seal.filter(|seal| seal.records_rotation()) {
            None => Self::NotRequested,
            Some(seal) if !seal.is_renewal_due => Self::Done,
            Some(_) if transaction.require_level(RENEWAL_LEVEL).is_err() => Self::Deferred,
            Some(_) => Self::Due,
        }
    }
}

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

    /// Returns whether a rotation has replaced the root secret `secret`. Rotations before release 0.9 left no record.
    ///
    /// # Errors
    ///
    /// As [`Directory::prepare_rotation`].
    pub async fn is_former_root_secret(&self, secret: &SecretKey) -> Result<bool> {
        let seal = self.documents.view(|transaction| transaction.read::<SealRecord>(SEAL)).await?;
        let Some(seal) = seal else { return Ok(false) };
        let seals = self.documents.open_seal(seal.clone())?;
        Ok(seal.has_replaced(&seals, secret))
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

    /// Returns the state of the renewal. Also loads any new sealing key, so that this node keeps it when another node
    /// starts with a new root secret.
    ///
    /// # Errors
    ///
    /// As [`Directory::prepare_rotation`].
    pub async fn renewal(&self) -> Result<Renewal> {
        let read = |transaction: &Transaction<'_>| {
            let seal = transaction.read::<SealRecord>(SEAL)?;
            Ok((Renewal::of(transaction, seal.as_ref()), seal))
        };
        let (renewal, seal) = self.documents.view(read).await?;
        seal.map(|seal| self.documents.open_seal(seal)).transpose()?;
        Ok(renewal)
    }

    /// Adds a sealing key and ends all sessions, if that is [`Renewal::Due`]. A node that lacks the current root secret
    /// cannot decrypt the secrets that are stored afterwards.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`](crate::Error::OtherRootSecret) if this node lacks the current root secret;
    /// [`Error::Contended`](crate::Error::Contended), [`Error::Meta`](crate::Error::Meta).
    pub async fn renew_sealing_key(&self) -> Result<()> {
        let (root, entropy) = (self.root(), self.documents.env.entropy.clone());
        let renew = move |transaction: &mut Transaction<'_>| {
            let seal = transaction.read::<SealRecord>(SEAL)?;
            let Some(seal) = seal.filter(|seal| Renewal::of(transaction, Some(seal)) == Renewal::Due) else {
                return Ok(false);
            };
            transaction.write(SEAL.to_owned(), &seal.renewed(&root.credential.secret_key, entropy.as_ref())?);
            // Cached sessions and sessions that are being renewed depend on the salt.
            TokenSalt::replace(transaction, entropy.as_ref()).map(|()| true)
        };
        if self.documents.change(renew).await? {
            tracing::warn!("the sealing key was replaced after a rotation of the root secret: all sessions have ended");
        }
        Ok(())
    }
}
