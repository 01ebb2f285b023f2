//! Replaces the seal (the wrapped sealing key) after the root secret was lost (decision 0007).
//!
//! The secrets of access keys can no longer be decrypted, so the keys are deleted. All other identity data is kept.

use std::collections::BTreeSet;
use std::sync::Arc;

use env::Env;
use iam::{Account, Credential};
use meta::Consensus;

use crate::access_key;
use crate::directory::Directory;
use crate::documents::Documents;
use crate::error::{Error, Result};
use crate::plan_claim::Claim;
use crate::record::{AccountRecord, KeyRecord, Record, SEAL, UserRecord};
use crate::seal::{SealRecord, Seals};
use crate::transaction::Transaction;
use crate::transfer;

/// The changes made by replacing the seal (the wrapped sealing key) after the root secret was lost.
#[derive(Default)]
pub struct ReplacedSeal {
    /// The name of the user or account, and the id, of each deleted access key.
    pub deleted_keys: Vec<(String, String)>,
    /// The name and the new root access key and secret key of each account other than the cluster's own. Without a new
    /// key such an account would be locked out, because only its root user can create keys for it.
    pub account_keys: Vec<(String, String, String)>,
}

impl Directory {
    /// Returns 16 hexadecimal digits that identify the seal (the wrapped sealing key), if there is one. They do not
    /// depend on the root secret.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`], [`Error::Meta`].
    pub async fn seal_fingerprint(env: &Env, consensus: &dyn Consensus) -> Result<Option<String>> {
        let view = consensus.read().await?.view;
        let seal = env.blocking(move || Transaction::new(view.as_ref()).read::<SealRecord>(SEAL)).await?;
        Ok(seal.as_ref().map(SealRecord::fingerprint))
    }

    /// Replaces the seal (the wrapped sealing key) that has `fingerprint` by one that `root` unwraps, and deletes all
    /// access keys, in one transaction. Changes nothing if `root` unwraps the existing seal.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`] if the store has another seal; [`Error::Meta`].
    pub async fn replace_seal(
        env: Env,
        consensus: Arc<dyn Consensus>,
        root: Credential,
        fingerprint: String,
    ) -> Result<ReplacedSeal> {
        let documents = Arc::new(Documents::new(env, consensus, root));
        let own = documents.clone();
        documents.change(move |transaction| replace(&own, transaction, &fingerprint)).await
    }

    /// Checks that this node's root secret unwraps the stored sealing key, which another node may have changed since
    /// this node started.
    ///
    /// # Errors
    ///
    /// [`Error::OtherRootSecret`], [`Error::Meta`].
    pub async fn check_seal(&self) -> Result<()> {
        let seal = self.documents.view(|transaction| transaction.read::<SealRecord>(SEAL)).await?;
        seal.map_or(Ok(()), |seal| Seals::unwrap(&seal, &self.documents.root().credential.secret_key).map(drop))
    }
}

fn replace(documents: &Documents, transaction: &mut Transaction<'_>, fingerprint: &str) -> Result<ReplacedSeal> {
    let (entropy, root) = (documents.env.entropy.as_ref(), documents.root());
    let mut replaced = ReplacedSeal::default();
    match transaction.read::<SealRecord>(SEAL)? {
        Some(seal) if Seals::unwrap(&seal, &root.credential.secret_key).is_ok() => return Ok(replaced),
        Some(seal) if seal.fingerprint() == fingerprint => {}
        _ => return Err(Error::OtherRootSecret),
    }
    let seals = Seals::generate(entropy);
    transaction.write(SEAL.to_owned(), &seals.wrap(&root.credential.secret_key, entropy));

    let (prefix, mut users) = (format!("iam/{}/", UserRecord::KIND), Vec::new());
    transaction.scan(&prefix, None, |name, user: UserRecord| {
        users.extend((!user.keys.is_empty()).then(|| (format!("{prefix}{name}"), user)));
        true
    })?;
    let mut changed = Vec::new();
    for (name, mut user) in users {
        changed.push(name.clone());
        replaced.delete(transaction, &user.name, &mut user.keys);
        transaction.write(name, &user);
    }

    let mut accounts = Vec::new();
    transaction.scan(AccountRecord::PREFIX, None, |id, account: AccountRecord| {
        accounts.push((id.to_owned(), account));
        true
    })?;
    for (id, mut account) in accounts {
        changed.push(AccountRecord::document_name(&id));
        replaced.delete(transaction, &account.name, &mut account.keys);
        transaction.write(AccountRecord::document_name(&id), &account);
        if account.canonical_id != Account::root().canonical_id() {
            let (key, secret) = (documents.random_id("AKIA"), access_key::random_secret(entropy));
            let record = access_key::seal(&seals, entropy, &key, &secret, documents.now());
            access_key::add(transaction, &access_key::KeyHolder { account: id, user: None }, &record)?;
            replaced.account_keys.push((account.name, key, secret));
        }
    }

    // The digests in the claims match no secret under the new key, so a plan would restore revoked ones.
    let mut claims = Vec::new();
    transaction.scan(Claim::PREFIX, None, |_, claim: Claim| {
        claims.extend((!claim.secrets.is_empty()).then_some(claim));
        true
    })?;
    for claim in claims {
        transaction.write(Claim::document_name(&claim.entry), &Claim { secrets: BTreeSet::new(), ..claim });
    }
    transfer::allow_overwriting(transaction, &seals, &changed)?;
    Ok(replaced)
}

impl ReplacedSeal {
    fn delete(&mut self, transaction: &mut Transaction<'_>, holder: &str, keys: &mut Vec<KeyRecord>) {
        for key in keys.drain(..) {
            access_key::erase(transaction, &key.id);
            self.deleted_keys.push((holder.to_owned(), key.id));
        }
    }
}
