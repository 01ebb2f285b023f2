//! The stored forms of the master keys: their history in the metadata, and their files in the storage directories.

use std::path::Path;
use std::sync::Arc;

use anyhow::{bail, ensure};
use cluster::Cluster;
use encryption::{KeyHistory, KeySet, MasterKey};
use env::Env;
use meta::command::{DocumentState, SetDocument};
use meta::{Command, Reading, Refusal};

use super::fingerprint;
use crate::Keyring;
use crate::keys::MASTER;
use crate::secret_file::{self, SecretFile};

const DOCUMENT: &str = "master-keys";

/// The history, and the precondition for replacing it.
#[derive(Clone, PartialEq)]
pub(super) struct Recorded {
    pub(super) history: KeyHistory,
    pub(super) state: DocumentState,
}

impl Keyring {
    /// Returns the current history; `None` before the first rotation.
    pub(super) async fn history(&self) -> anyhow::Result<Option<Recorded>> {
        self.history_in(self.cluster.consensus().read().await?).await
    }

    pub(super) async fn history_in(&self, reading: Reading) -> anyhow::Result<Option<Recorded>> {
        let document = self.env.blocking(move || meta::query::document(reading.view.as_ref(), DOCUMENT)).await?;
        let Some(document) = document else { return Ok(None) };
        let history = KeyHistory::decode(&document.value)?;
        Ok(Some(Recorded { history, state: DocumentState::Version(document.version) }))
    }

    /// Stores a changed history, unless the document has changed since it was read. Callers read the outcome, because
    /// even a refusal can be caused by an earlier attempt of this proposal.
    pub(super) async fn propose_history(&self, Recorded { history, state }: Recorded) -> anyhow::Result<()> {
        let command = SetDocument { name: DOCUMENT.to_owned(), expected: state, value: Some(history.encode()) };
        match self.cluster.consensus().propose(Command::SetDocument(command)).await? {
            Ok(_) | Err(Refusal::VersionChanged { .. }) => Ok(()),
            Err(refusal) => bail!("cannot store the history of the master key: {refusal:?}"),
        }
    }

    /// Returns the keys in all readable files `encryption-key.toml*`, and the first key if the metadata holds it.
    pub(crate) async fn master_keys_on_disks(&self) -> anyhow::Result<KeySet> {
        let (env, directories) = (self.env.clone(), self.directories());
        let read = move || directories.iter().flat_map(|directory| read_all(&env, directory)).collect();
        let mut keys: Vec<MasterKey> = self.env.blocking(read).await;
        keys.extend(self.cluster.agree(MASTER.document, None).await?.and_then(|bytes| (MASTER.decode)(&bytes)));
        Ok(keys.into_iter().map(|key| (fingerprint(&key), key)).collect())
    }

    /// Fails if a disk is suspect. It would miss a staged key, and could recover without entering service again.
    pub(super) fn check_disks(&self) -> anyhow::Result<()> {
        for disk in self.cluster.health().disks.iter().filter(|disk| disk.state.is_responsive()) {
            ensure!(disk.state.is_in_service(), "the last write to the disk {} has failed (take it offline)", disk.id);
        }
        Ok(())
    }

    /// Writes `key` to its own file on every disk in service, and later on each disk that enters service.
    pub(super) async fn stage(&self, key: MasterKey) -> anyhow::Result<()> {
        let (env, name) = (self.env.clone(), own_file(&key));
        let (written, errors) =
            self.write_everywhere(&name, Arc::new(move |directory| write_own_file(&env, directory, &key))).await;
        if let Some(error) = errors.first() {
            bail!("{error}");
        }
        ensure!(0 < written, "no disk is in service");
        Ok(())
    }

    /// Stores the opened `keys` of `history` on the disks. A failure is only logged, because the keys were staged.
    pub(super) async fn store_master_keys(&self, history: &KeyHistory, keys: KeySet) {
        let (env, essential, newest) = (self.env.clone(), history.essential(&keys), keys[history.newest()].clone());
        let install = move |directory: &Path| {
            // A copy of the metadata on this disk may be as old as the key in the disk's file.
            let listed = MASTER.peek(&env, directory).filter(|found| keys.contains_key(&fingerprint(found)));
            essential.values().chain(&listed).try_for_each(|key| write_own_file(&env, directory, key))?;
            SecretFile { preserves_other_values: listed.is_none(), ..MASTER }.install(&env, directory, &newest)
        };
        for error in self.write_everywhere(MASTER.file_name, Arc::new(install)).await.1 {
            tracing::warn!(%error, "cannot write one copy of the {}", MASTER.what);
        }
    }
}

/// Returns the master keys of a stopped store that a start would find on its disks. Changes nothing.
pub async fn stored_master_keys(env: &Env, cluster: &Arc<Cluster>) -> anyhow::Result<Vec<MasterKey>> {
    let keyring = Keyring { env: env.clone(), cluster: cluster.clone(), is_shared: false, installers: Arc::default() };
    Ok(match keyring.history().await? {
        Some(Recorded { history, .. }) => history.open(&keyring.master_keys_on_disks().await?).into_values().collect(),
        None => Vec::from_iter(keyring.load_first_master_key().await?.current(&MASTER).cloned()),
    })
}

fn own_file(key: &MasterKey) -> String {
    format!("{}.{}", MASTER.file_name, fingerprint(key))
}

fn write_own_file(env: &Env, directory: &Path, key: &MasterKey) -> Result<(), secret_file::Error> {
    MASTER.install_as(env, directory, &own_file(key), key)
}

fn read_all(env: &Env, directory: &Path) -> Vec<MasterKey> {
    let names = env.files.list(directory).unwrap_or_default();
    let read = |name: &String| {
        let key = MASTER.read_as(env, directory, name);
        key.inspect_err(|error| tracing::warn!(%error, "skipped one copy of the {}", MASTER.what)).ok().flatten()
    };
    names.iter().filter(|name| name.starts_with(MASTER.file_name)).filter_map(read).collect()
}
