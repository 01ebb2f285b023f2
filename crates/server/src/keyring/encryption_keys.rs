//! Checks the master key and the named keys against their fingerprints.

use anyhow::bail;
use encryption::MasterKey;

use super::{Keyring, fingerprint, fingerprint_document, text};
use crate::config::KeysConfig;
use crate::keys::{MASTER, local_keys};

/// Stands for the fingerprint of a master key that was lost before any release had recorded it.
const UNRECORDED: &str = "unrecorded";

impl Keyring {
    /// Returns the store's master key. A new store gets a new one.
    ///
    /// # Errors
    ///
    /// Fails if the key is missing and `config` does not declare it lost.
    pub(crate) async fn master_key(&self, config: &KeysConfig) -> anyhow::Result<MasterKey> {
        // Read before the key: a node that creates a bucket has stored the key earlier.
        let view = self.cluster.consensus().read().await?.view;
        let buckets = self.env.blocking(move || meta::query::list_buckets_and_deleted(view.as_ref(), "", 1)).await?;
        let stored = self.load(&MASTER).await?;
        if let Some(key) = stored.current(&MASTER) {
            return match stored.fingerprint {
                Some(_) => self.replace(&MASTER, key).await.map(|()| key.clone()),
                None => self.adopt(&MASTER, key.clone()).await,
            };
        }
        if stored.is_blank() && buckets.buckets.is_empty() {
            return self.adopt(&MASTER, (MASTER.generate)(&self.env)).await;
        }
        let missing = stored.fingerprint.as_deref().unwrap_or(UNRECORDED);
        if !config.lost_keys.iter().any(|lost| lost == missing) {
            let cause = stored.absence(&MASTER, "a different key");
            bail!(
                "the master key of this store (fingerprint {missing}) is missing: {cause}. Copy the saved file into a \
                 storage directory. If no copy exists, start once with `--replace-lost-key {missing}`; objects that \
                 the lost key encrypts stay unreadable"
            );
        }
        let key = stored.copies.first().cloned().unwrap_or_else(|| (MASTER.generate)(&self.env));
        self.replace(&MASTER, &key).await?;
        tracing::warn!(
            lost = missing,
            "the master key was replaced: objects that the lost key encrypts are unreadable"
        );
        Ok(key)
    }

    /// Records the fingerprint of each named key that this node holds.
    ///
    /// # Errors
    ///
    /// Fails if the store knows another key by the same name, and `config` does not declare that key lost.
    pub(crate) async fn check_named_keys(&self, config: &KeysConfig) -> anyhow::Result<()> {
        let mut unrecorded = Vec::new();
        for (name, key) in local_keys(&self.env, config.service.as_ref())? {
            let (document, given) = (format!("key/{name}"), fingerprint(key.expose()));
            let recorded = self.cluster.agree(&fingerprint_document(&document), None).await?.map(text);
            if recorded.as_ref() != Some(&given) {
                unrecorded.push((document, given.clone()));
            }
            let Some(missing) = recorded.filter(|recorded| *recorded != given) else { continue };
            if !config.lost_keys.contains(&missing) {
                bail!(
                    "the key {name} of this store (fingerprint {missing}) is missing: the given key of that name is a \
                     different one. Start with the original key, or give the new key another name. If no copy exists, \
                     start once with `--replace-lost-key {missing}`; objects that the lost key encrypts stay unreadable"
                );
            }
            tracing::warn!(%name, lost = missing, "a key is replaced: objects that the lost key encrypts are unreadable");
        }
        // A refused start records nothing, because its key file may be that of another store.
        for (document, fingerprint) in unrecorded {
            self.set_fingerprint(&document, &fingerprint).await?;
        }
        Ok(())
    }
}
