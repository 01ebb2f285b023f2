//! [`MissingKeys`]: the keys that stored objects need and that this node lacks.
//!
//! A search reads all versions, so it runs in the background. The status reads only its last result.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use encryption::KeyCheck;
use jobs::{Group, Schedule};
use parking_lot::Mutex;
use store::Store;

use super::vault_watch::VaultWatch;

/// Minimum interval between two searches for missing encryption keys.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// The interval after a search for missing encryption keys is this multiple of the search's duration.
const INTERVAL_FACTOR: u32 = 20;

/// The names of the missing encryption keys that were found so far.
#[derive(Clone, Default)]
pub struct MissingKeys(Arc<Mutex<BTreeSet<String>>>);

impl MissingKeys {
    /// Returns one warning for each missing encryption key.
    pub fn warnings(&self) -> Vec<String> {
        let advice = "`stonecrop key usage` lists them; restore the key in Vault, or restart with its key file; if it \
            is lost, run `stonecrop backup restore`, and delete the snapshots that still need it";
        self.0.lock().iter().map(|key| format!("objects need the missing key {key} ({advice})")).collect()
    }

    /// Starts the job that searches for missing encryption keys while one is suspect or missing. With `may_lack_keys`,
    /// it searches at once. Without Vault, it ends when no key is missing.
    pub fn start_search(self, group: &Group, store: Store, may_lack_keys: bool, vault: Option<VaultWatch>) {
        if !may_lack_keys && vault.is_none() {
            return;
        }
        let job = SearchJob { keys: self, store, vault, is_due: may_lack_keys, tries_all: may_lack_keys };
        group.periodic("missing-keys", Schedule::every(INTERVAL_MIN).starting_now(), job, |job, pass| {
            Box::pin(async move {
                let searched = job.search_if_due().await;
                if job.is_due || job.vault.is_some() {
                    pass.next_in(INTERVAL_MIN.max(pass.elapsed() * INTERVAL_FACTOR));
                } else {
                    pass.finish_job();
                }
                searched
            })
        });
    }

    /// Searches all versions for missing encryption keys. Reports each at once, but withdraws one only after a complete
    /// search. Of the keys in Vault it tries only any given `suspects`, because each version can need a request.
    async fn search(&self, store: &Store, suspects: Option<&BTreeSet<String>>) -> store::Result<()> {
        let (mut found, mut next) = (BTreeSet::new(), Some(String::new()));
        while let Some(cursor) = next {
            let check = suspects.cloned().map(KeyCheck::of_suspects).unwrap_or_default();
            let (rows, rest) = store.snapshots().key_usage_by(check, &cursor).await?;
            for row in rows.into_iter().filter(|row| 0 < row.unreadable) {
                if self.0.lock().insert(row.key.clone()) {
                    tracing::warn!(key = row.key, bucket = row.bucket, "objects need a key that is missing");
                }
                found.insert(row.key);
            }
            next = rest;
        }
        *self.0.lock() = found;
        Ok(())
    }
}

/// The state of the job that searches for missing encryption keys.
struct SearchJob {
    keys: MissingKeys,
    store: Store,
    vault: Option<VaultWatch>,
    /// Whether a key is suspect, or the last search has found one missing.
    is_due: bool,
    /// Whether the next search must try every key, because the start has found one absent without knowing its name.
    tries_all: bool,
}

impl SearchJob {
    async fn search_if_due(&mut self) -> anyhow::Result<()> {
        let mut suspects = self.keys.0.lock().clone();
        // The search that the start has requested does not wait for Vault.
        if let Some(vault) = &mut self.vault
            && !self.tries_all
        {
            suspects.extend(vault.check(&self.store).await?);
        }
        self.is_due |= !suspects.is_empty();
        if !self.is_due {
            return Ok(());
        }
        self.keys.search(&self.store, (!self.tries_all).then_some(&suspects)).await?;
        self.tries_all = false;
        let missing = self.keys.0.lock().clone();
        self.is_due = !missing.is_empty();
        if let Some(vault) = &mut self.vault {
            vault.settle(&self.store, &missing).await?;
        }
        Ok(())
    }
}
