//! [`VaultWatch`]: notices that a key in Vault no longer works, without reading all versions.
//!
//! Such a key has no fingerprint. A document instead keeps one key that it has wrapped, and each node unwraps these
//! samples periodically. A failure is only a suspicion, because no object may need the key any more.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use encryption::KeySample;
use env::Env;
use meta::level;
use store::Store;
use store::documents::Document;

/// The prefix of the documents that hold the samples. The key's name follows it.
const PREFIX: &str = "key-samples/";

/// Interval between two tests of all samples.
const TEST_INTERVAL: Duration = Duration::from_secs(300);

/// The state of one node's checks of the keys in Vault.
pub struct VaultWatch {
    env: Env,
    /// The monotonic time of the next test.
    due: Duration,
    /// The keys that are known to have a sample.
    sampled: BTreeSet<String>,
    /// The samples that have failed their last test.
    failed: Vec<Document>,
    /// The keys for which a request has failed since the last search.
    refused: BTreeSet<String>,
}

impl VaultWatch {
    /// Returns a watch if the node uses Vault, or the store may have used it.
    pub async fn if_needed(env: &Env, store: &Store) -> Option<Self> {
        let uses_vault = store.keys().envelopes().is_ok_and(|envelopes| envelopes.has_remote_service());
        let is_needed = uses_vault || store.documents().knows_any(PREFIX).await.unwrap_or(true);
        is_needed.then(|| Self {
            env: env.clone(),
            due: Duration::ZERO,
            sampled: BTreeSet::new(),
            failed: Vec::new(),
            refused: BTreeSet::new(),
        })
    }

    /// Stores the samples of new keys, tests all samples if that is due, and returns the suspect keys.
    pub(super) async fn check(&mut self, store: &Store) -> anyhow::Result<BTreeSet<String>> {
        let envelopes = store.keys().envelopes()?;
        let activity = envelopes.take_activity();
        self.refused.extend(activity.failed);
        for (key, sample) in activity.samples {
            if !self.sampled.contains(&key) && store.require_level(level::KEY_SAMPLES).is_ok() {
                let name = format!("{PREFIX}{key}");
                replace(store, Document { name, version: 0, value: sample.encode().into() }).await?;
                self.sampled.insert(key);
            }
        }
        let now = self.env.clock.monotonic();
        if self.due <= now {
            let (mut sampled, mut failed) = (BTreeSet::new(), Vec::new());
            for document in store.documents().list(PREFIX.to_owned()).await? {
                let key = document.name[PREFIX.len()..].to_owned();
                if let Some(sample) = KeySample::decode(&document.value)
                    && !envelopes.unwraps_sample(&key, &sample).await?
                {
                    failed.push(document);
                }
                sampled.insert(key);
            }
            (self.due, self.sampled, self.failed) = (now + TEST_INTERVAL, sampled, failed);
        }
        let failed = self.failed.iter().map(|document| document.name[PREFIX.len()..].to_owned());
        Ok(failed.chain(self.refused.iter().cloned()).collect())
    }

    /// Ends the suspicion after a search has found the keys `missing`. Deletes the failed samples of the other keys.
    pub(super) async fn settle(&mut self, store: &Store, missing: &BTreeSet<String>) -> store::Result<()> {
        self.refused.clear();
        for document in std::mem::take(&mut self.failed) {
            let key = &document.name[PREFIX.len()..];
            if !missing.contains(key) {
                self.sampled.remove(key);
                replace(store, Document { value: Bytes::new(), ..document }).await?;
            }
        }
        Ok(())
    }
}

/// Stores or deletes a sample, unless another node has done so first.
async fn replace(store: &Store, document: Document) -> store::Result<()> {
    match store.documents().replace(vec![document]).await {
        Err(store::Error::ConcurrentChange) => Ok(()),
        replaced => replaced,
    }
}
