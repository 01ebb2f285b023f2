//! Checks the master key and the named keys against their fingerprints.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::bail;
use encryption::{DataKey, EnvelopeConfig, Envelopes, KeyName, LocalKeys, MASTER_KEY_NAME, MasterKey};
use store::Store;

use super::{Keyring, Stored, fingerprint, fingerprint_document, fingerprint_of, text};
use crate::keys::{KeyServiceConfig, KeysConfig, MASTER, local_keys};

/// The placeholder for the fingerprint of an encryption key that was lost before any release had recorded it.
const UNRECORDED: &str = "unrecorded";

/// The name of the metadata record that notes the loss of an encryption key. Its value is the fingerprint of the first
/// lost key.
const LOST: &str = "lost";

/// Maximum number of pages of versions that startup searches for a version on which to try a key without a recorded
/// fingerprint.
const TRIAL_PAGES_MAX: usize = 4;

impl Keyring {
    /// Returns the master key of a store that has never rotated it. A new store gets a new one.
    ///
    /// # Errors
    ///
    /// Fails if the key is missing and `config` does not declare it lost.
    pub(crate) async fn master_key(&self, store: &Store, config: &KeysConfig) -> anyhow::Result<MasterKey> {
        // Read the buckets before the master key: a node that creates a bucket has stored the key earlier.
        let view = self.cluster.consensus().read().await?.view;
        let buckets = self.env.blocking(move || meta::query::list_buckets_and_deleted(view.as_ref(), "", 1)).await?;
        let stored = self.load_first_master_key().await?;
        if let Some(key) = stored.current(&MASTER).filter(|_| stored.fingerprint.is_some()) {
            return self.replace(&MASTER, key).await.map(|()| key.clone());
        }
        let mut tried = BTreeSet::new();
        for key in
            stored.copies.iter().filter(|it| stored.fingerprint.is_none() && tried.insert(fingerprint_of(&MASTER, it)))
        {
            if self.wrong_keys(store, key, BTreeMap::new(), [MASTER_KEY_NAME.to_owned()].into()).await?.is_empty() {
                return self.adopt(&MASTER, key.clone()).await;
            }
        }
        if stored.is_blank() && buckets.buckets.is_empty() {
            return self.adopt(&MASTER, (MASTER.generate)(&self.env)).await;
        }
        let missing = stored.fingerprint.as_deref().unwrap_or(UNRECORDED);
        if !config.lost_keys.iter().any(|lost| lost == missing) {
            let cause = stored.absence(&MASTER, "a different key");
            bail!(
                "the master key of this store (fingerprint {missing}) is missing: {cause}. Copy the saved file into a \
                 storage directory. If no copy exists, start once with `--replace-lost-key {missing}`; objects \
                 encrypted with the lost key remain unreadable"
            );
        }
        let key = stored.copies.first().cloned().unwrap_or_else(|| (MASTER.generate)(&self.env));
        self.record_loss(missing).await?;
        self.replace(&MASTER, &key).await?;
        tracing::warn!(
            lost = missing,
            "the master key was replaced: objects encrypted with the lost key are unreadable"
        );
        Ok(key)
    }

    /// Reads the copies of the first master key. If the metadata predates a rotation, its file has another name.
    pub(super) async fn load_first_master_key(&self) -> anyhow::Result<Stored<MasterKey>> {
        let mut stored = self.load(&MASTER).await?;
        if let (None, Some(fingerprint)) = (stored.current(&MASTER), &stored.fingerprint) {
            stored.copies.extend(self.master_keys_on_disks().await?.remove(fingerprint));
        }
        Ok(stored)
    }

    /// Records the fingerprint of each named key that this node holds.
    ///
    /// # Errors
    ///
    /// Fails if the store knows another key by the same name, and `config` does not declare that key lost.
    pub(crate) async fn check_named_keys(
        &self,
        store: &Store,
        master: &MasterKey,
        config: &KeysConfig,
    ) -> anyhow::Result<()> {
        let keys = local_keys(&self.env, config.service.as_ref())?;
        if let (Some(KeyServiceConfig::File(path)), Some(name)) = (&config.service, &config.s3_key)
            && !keys.contains_key(&KeyName::parse(name)?)
        {
            bail!("--sse-s3-key names the key {name}, which is not in {path:?}");
        }
        let given: BTreeMap<_, _> =
            keys.iter().map(|(name, key)| (name.to_string(), fingerprint(key.expose()))).collect();
        let (mut unrecorded, mut missing) = (BTreeSet::new(), BTreeMap::new());
        for (name, given) in &given {
            match self.cluster.agree(&fingerprint_document(&named_document(name)), None).await?.map(text) {
                None => drop(unrecorded.insert(name.clone())),
                Some(recorded) if recorded != *given => drop(missing.insert(name.clone(), recorded)),
                Some(_) => {}
            }
        }
        let wrong = self.wrong_keys(store, master, keys, unrecorded.clone()).await?;
        missing.extend(wrong.into_iter().map(|name| (name, UNRECORDED.to_owned())));
        // A refused start records no fingerprint, because its key file may be that of another store.
        if let Some((name, missing)) = missing.iter().find(|(_, missing)| !config.lost_keys.contains(missing)) {
            bail!("{}", explain_other_key(name, missing));
        }
        // Among nodes that start together, the first to propose a key's fingerprint wins. All nodes process the names
        // in the same order.
        for name in &unrecorded {
            let (document, proposal) = (fingerprint_document(&named_document(name)), given[name].as_bytes());
            let recorded = self.cluster.agree(&document, Some(proposal.to_vec())).await?;
            if let Some(recorded) = recorded.filter(|recorded| recorded != proposal) {
                bail!("{}", explain_other_key(name, &text(recorded)));
            }
        }
        for (name, lost) in &missing {
            self.record_loss(lost).await?;
            self.set_fingerprint(&named_document(name), &given[name]).await?;
            tracing::warn!(name, lost, "a key was replaced: objects encrypted with the lost key are unreadable");
        }
        Ok(())
    }

    /// Returns whether objects may need a key that this node lacks: a key was lost, or a recorded one is not given.
    ///
    /// # Errors
    ///
    /// Fails if the key file or the metadata cannot be read.
    pub(crate) async fn may_lack_keys(&self, config: &KeysConfig) -> anyhow::Result<bool> {
        let keys = local_keys(&self.env, config.service.as_ref())?;
        let (view, limit) = (self.cluster.consensus().read().await?.view, keys.len() + 1);
        let prefix = format!("agreed/{}", fingerprint_document(&named_document("")));
        let recorded = self.env.blocking(move || meta::query::documents(view.as_ref(), &prefix, None, limit)).await?;
        // Every configured key has a recorded fingerprint by now, so a further fingerprint is that of an absent key.
        Ok(keys.len() < recorded.len() || self.cluster.agree(&fingerprint_document(LOST), None).await?.is_some())
    }

    pub(super) async fn record_loss(&self, fingerprint: &str) -> anyhow::Result<()> {
        self.cluster.agree(&fingerprint_document(LOST), Some(fingerprint.into())).await?;
        Ok(())
    }

    /// Tries the keys called `names` on stored objects. Returns those that objects need and that decrypt none of them.
    async fn wrong_keys(
        &self,
        store: &Store,
        master: &MasterKey,
        named: BTreeMap<KeyName, DataKey>,
        mut names: BTreeSet<String>,
    ) -> anyhow::Result<BTreeSet<String>> {
        let service = Arc::new(LocalKeys::new(named, self.env.entropy.clone()));
        let config = EnvelopeConfig { master: master.clone(), service: Some(service), s3_key: None };
        let envelopes = Arc::new(Envelopes::new(&self.env, config));
        let (mut failed, mut next, mut pages) = (BTreeSet::new(), Some(String::new()), 0);
        // A key that has failed to decrypt a version is refused only after all versions were tried.
        while let Some(cursor) =
            next.filter(|_| !names.is_empty() && (pages < TRIAL_PAGES_MAX || !failed.is_disjoint(&names)))
        {
            let (rows, rest) = store.snapshots().key_usage_under(envelopes.clone(), &cursor).await?;
            let rows: Vec<_> = rows.into_iter().filter(|row| names.contains(&row.key)).collect();
            for row in rows {
                if row.unreadable < row.versions {
                    names.remove(&row.key);
                }
                failed.extend((0 < row.unreadable).then_some(row.key));
            }
            (next, pages) = (rest, pages + 1);
        }
        if !failed.is_subset(&names) {
            // One key decrypts only some of its versions: an earlier release has used two keys under one name.
            self.record_loss(UNRECORDED).await?;
        }
        Ok(&failed & &names)
    }
}

fn named_document(name: &str) -> String {
    format!("key/{name}")
}

fn explain_other_key(name: &str, missing: &str) -> String {
    format!(
        "the key {name} of this store (fingerprint {missing}) is missing: the configured key with that name is a \
         different key. Start with the original key, or give the new key another name. If no copy exists, start once \
         with `--replace-lost-key {missing}`; objects encrypted with the lost key remain unreadable"
    )
}
