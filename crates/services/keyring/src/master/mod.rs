//! [`MasterKeys`]: finds a node's master keys, and keeps them in step with their history (decision 0007).

mod calls;
mod rotation;
mod stored;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, bail};
use encryption::{Envelopes, KeyHistory, KeySet, MasterKey};
use meta::command::DocumentState;
use parking_lot::Mutex;
use store::Store;

use super::{Keyring, fingerprint_of};
use crate::keys::{self, KeysConfig, MASTER};
pub use rotation::MasterKeyError;
use stored::Recorded;
pub use stored::stored_master_keys;

/// How long a start without the newest key waits for the nodes that do not respond.
const FETCH_TIME_MAX: Duration = Duration::from_secs(30);
const FETCH_INTERVAL: Duration = Duration::from_millis(250);

/// The master keys of one node.
pub struct MasterKeys {
    keyring: Keyring,
    /// The value of `--sse-s3-key`.
    s3_key: Option<String>,
    /// Every key that this process has seen. Only those in the history are used.
    known: Mutex<KeySet>,
    /// Set at the end of the start. Until then the node confirms nothing, so no key can be activated.
    in_use: OnceLock<InUse>,
    /// Serializes [`MasterKeys::load`], so that the history that is read last is applied last. Holds the number of
    /// keys in use.
    turn: tokio::sync::Mutex<usize>,
}

struct InUse {
    envelopes: Arc<Envelopes>,
    /// The named keys that `envelopes` has.
    config: KeysConfig,
    /// The history whose keys `envelopes` has.
    loaded: Mutex<Recorded>,
}

/// Returns the fingerprint of a master key.
pub fn fingerprint(key: &MasterKey) -> String {
    fingerprint_of(&MASTER, key)
}

impl MasterKeys {
    /// Finds the master keys, checks the named keys, and unlocks `store` with them.
    ///
    /// # Errors
    ///
    /// Fails if a key is missing and `config` does not declare it lost, and as [`keys::envelopes`].
    pub async fn unlock(
        keyring: &Keyring,
        store: &Store,
        config: &KeysConfig,
        authorities: &[u8],
    ) -> anyhow::Result<Arc<Self>> {
        let this = Arc::new(Self {
            keyring: keyring.clone(),
            s3_key: config.s3_key.clone(),
            known: Mutex::default(),
            in_use: OnceLock::new(),
            turn: tokio::sync::Mutex::default(),
        });
        this.respond_to_nodes();
        let (recorded, masters) = this.find_at_start(store, config).await?;
        keyring.check_named_keys(store, &masters[0], config).await?;
        let config = &crate::with_minio_key(&keyring.env, &keyring.cluster, &masters, config).await?;
        let envelopes = keys::envelopes(&keyring.env, &masters, config, authorities)?;
        store.keys().unlock(envelopes.clone());
        *this.turn.lock().await = masters.len();
        this.in_use.get_or_init(|| InUse { envelopes, config: config.clone(), loaded: Mutex::new(recorded) });
        Ok(this)
    }

    /// Returns whether objects may need a key that this node lacks.
    ///
    /// # Errors
    ///
    /// Fails if the key file or the metadata cannot be read.
    pub async fn may_lack_keys(&self) -> anyhow::Result<bool> {
        self.keyring.may_lack_keys(&self.in_use()?.config).await
    }

    async fn find_at_start(&self, store: &Store, config: &KeysConfig) -> anyhow::Result<(Recorded, Vec<MasterKey>)> {
        let clock = &self.keyring.env.clock;
        let mut deadline = None;
        while let Some(recorded) = self.keyring.history().await? {
            let silent = self.search(&recorded.history).await?;
            if let Some(masters) = self.adopt(&recorded.history).await {
                return Ok((recorded, masters));
            }
            let (missing, now) = (recorded.history.newest(), clock.monotonic());
            if !silent.is_empty() && now < *deadline.get_or_insert(now + FETCH_TIME_MAX) {
                clock.sleep(FETCH_INTERVAL).await;
            } else if config.lost_keys.iter().any(|lost| lost == missing) {
                self.replace_lost(recorded).await?;
            } else {
                let nodes = silent.iter().map(|node| format!(" Node {node} may have it, but is not responding."));
                bail!(
                    "the master key of this store (fingerprint {missing}) is missing: no storage directory has the key \
                     of the last rotation.{} Copy the file of that rotation into a storage directory, as {}. If no \
                     copy exists, start once with `--replace-lost-key {missing}`; objects encrypted with the lost key \
                     remain unreadable",
                    nodes.collect::<String>(),
                    MASTER.file_name
                );
            }
        }
        let first = self.keyring.master_key(store, config).await?;
        self.learn(first.clone());
        Ok((Recorded { history: KeyHistory::new(fingerprint(&first)), state: DocumentState::Absent }, vec![first]))
    }

    /// Proposes a generated key as the successor of the newest key, which is lost.
    async fn replace_lost(&self, mut recorded: Recorded) -> anyhow::Result<()> {
        let (lost, key) = (recorded.history.newest(), (MASTER.generate)(&self.keyring.env));
        self.keyring.stage(key.clone()).await?;
        self.keyring.record_loss(lost).await?;
        tracing::warn!(lost, "the master key is replaced: objects encrypted with the lost key are unreadable");
        self.append(&mut recorded.history, &key);
        recorded.history.activate();
        self.keyring.propose_history(recorded).await
    }

    /// Starts to use the keys of the current history, including lost ones that have returned. Cancel safe.
    async fn load(&self) -> anyhow::Result<Recorded> {
        let mut key_count = self.turn.lock().await;
        let loaded = self.loaded()?;
        let Some(recorded) = self.keyring.history().await? else { return Ok(loaded) };
        let (history, in_use) = (&recorded.history, self.in_use()?);
        self.search(history).await?;
        if recorded == loaded && self.opened(history).len() == *key_count {
            return Ok(loaded);
        }
        let masters = self.adopt(history).await.with_context(|| format!("the key {} is missing", history.newest()))?;
        in_use.envelopes.set_master_keys(&masters);
        *key_count = masters.len();
        *in_use.loaded.lock() = recorded.clone();
        if history.active() != loaded.history.active() {
            tracing::warn!(fingerprint = history.active(), "the master key was rotated: back up the new key");
        }
        Ok(recorded)
    }

    /// Looks for the unknown keys of `history` on this node's disks, and then on the other nodes. Returns the nodes
    /// that were asked and have not responded.
    async fn search(&self, history: &KeyHistory) -> anyhow::Result<Vec<u64>> {
        self.search_disks(history).await?;
        Ok(if self.knows_all(history) { Vec::new() } else { self.fetch().await })
    }

    async fn search_disks(&self, history: &KeyHistory) -> anyhow::Result<()> {
        if !self.knows_all(history) {
            let found = self.keyring.master_keys_on_disks().await?;
            self.known.lock().extend(found);
        }
        Ok(())
    }

    /// Stores the keys of `history` on the disks, and returns them in order of use; `None` if the newest is unknown.
    async fn adopt(&self, history: &KeyHistory) -> Option<Vec<MasterKey>> {
        let keys = self.opened(history);
        let masters = history.in_order_of_use(&keys)?;
        self.keyring.store_master_keys(history, keys).await;
        Some(masters)
    }

    fn append(&self, history: &mut KeyHistory, key: &MasterKey) {
        let env = &self.keyring.env;
        history.append((&fingerprint(key), key), &self.known.lock(), env.clock.now(), env.entropy.as_ref());
    }

    fn learn(&self, key: MasterKey) {
        self.known.lock().insert(fingerprint(&key), key);
    }

    fn opened(&self, history: &KeyHistory) -> KeySet {
        history.open(&self.known.lock())
    }

    fn knows_all(&self, history: &KeyHistory) -> bool {
        self.opened(history).len() == history.entries().count()
    }

    fn in_use(&self) -> anyhow::Result<&InUse> {
        self.in_use.get().context("it is still starting")
    }

    fn loaded(&self) -> anyhow::Result<Recorded> {
        Ok(self.in_use()?.loaded.lock().clone())
    }
}
