//! Rotates the master key in three steps: stage, append and activate. A rotation can be interrupted at any point.

use std::sync::Arc;
use std::time::Duration;

use admin_wire::master_key::{ListedMasterKey, MasterKeyStatus, NewMasterKey, NodeMasterKey};
use anyhow::{bail, ensure};
use encryption::{KeyHistory, MasterKey};
use jobs::{Group, Schedule};
use meta::level::FeatureLevel;

use super::calls::Step;
use super::{MasterKeys, fingerprint};

/// The feature level that introduces the history and the call `node/master-key`.
const LEVEL: FeatureLevel = 8;

/// Interval at which a node checks for an interrupted rotation.
const RESUME_PERIOD: Duration = Duration::from_secs(5);
/// Interval at which a node looks for a lost key on its disks and on the other nodes.
const SEARCH_PERIOD: Duration = Duration::from_secs(30);

/// Why an operation on the master key has failed.
#[derive(Debug)]
pub enum MasterKeyError {
    /// The key is malformed.
    Malformed,
    /// The store has had this key before. Send another.
    FormerKey,
    /// A concurrent rotation has won.
    Overtaken,
    /// The cluster's feature level is too low.
    UpgradeUnfinished,
    /// A node, a disk or the metadata is unavailable. Repeat the request later.
    Unavailable {
        /// The description of the failure.
        reason: String,
    },
}

impl MasterKeys {
    /// Returns the keys, and their use on each node.
    pub async fn status(&self) -> Result<MasterKeyStatus, MasterKeyError> {
        let nodes = if self.has_level().await.map_err(unavailable)? {
            self.take_everywhere(&Step::Report).await.map_err(unavailable)?
        } else {
            vec![self.take(&Step::Report).await]
        };
        self.status_of(nodes).await.map_err(unavailable)
    }

    /// Begins or resumes the rotation to `new`. Cancel safe.
    pub async fn rotate(&self, new: NewMasterKey) -> Result<MasterKeyStatus, MasterKeyError> {
        let key = MasterKey::parse(&new.master_key).map_err(|_| MasterKeyError::Malformed)?;
        if !self.has_level().await.map_err(unavailable)? {
            return Err(MasterKeyError::UpgradeUnfinished);
        }
        self.make_newest(&key).await?;
        let nodes = self.activate().await.map_err(unavailable)?;
        self.status_of(nodes).await.map_err(unavailable)
    }

    /// Starts the job that finishes an interrupted rotation, and looks for lost keys.
    pub fn start_resuming(self: Arc<Self>, group: &Group) {
        group.periodic("master-key-rotation", Schedule::every(RESUME_PERIOD).starting_now(), self, |this, pass| {
            Box::pin(async move {
                if this.is_unfinished().await? {
                    this.activate().await?;
                } else if this.lacks_keys().await? {
                    pass.next_in(SEARCH_PERIOD);
                    this.load().await?;
                }
                anyhow::Ok(())
            })
        });
    }

    /// Returns a warning while a rotation is unfinished, or the newest key is not a complete backup.
    pub async fn warning(&self) -> anyhow::Result<Option<String>> {
        let warning = "a rotation of the master key is unfinished (`stonecrop admin master-key` shows the nodes)";
        if self.is_unfinished().await? {
            return Ok(Some(warning.to_owned()));
        }
        let advice = "run `stonecrop admin rotate-master-key` with a new file, and back that file up";
        let returned = self.returned(&self.loaded()?.history);
        Ok(returned.first().map(|key| format!("the newest master key does not open the former key {key} ({advice})")))
    }

    /// Returns the fingerprints of the lost keys that have returned, and that no later key opens.
    fn returned(&self, history: &KeyHistory) -> Vec<String> {
        let opened = self.opened(history);
        if !opened.contains_key(history.newest()) {
            return Vec::new();
        }
        history.essential(&opened).into_keys().filter(|key| key != history.newest()).collect()
    }

    /// Returns whether this node encrypts with another key than the newest. Needs no other node.
    async fn is_unfinished(&self) -> anyhow::Result<bool> {
        let recorded = self.keyring.history_in(self.keyring.cluster.consensus().newest()).await?;
        let loaded = self.loaded()?.history;
        Ok(recorded.is_some_and(|it| it.history.newest() != loaded.active()))
    }

    async fn lacks_keys(&self) -> anyhow::Result<bool> {
        let key_count = *self.turn.lock().await;
        Ok(key_count < self.loaded()?.history.entries().count())
    }

    /// Stages and appends `key`, unless an earlier request has done so.
    async fn make_newest(&self, key: &MasterKey) -> Result<(), MasterKeyError> {
        let (name, mut recorded) = (fingerprint(key), self.load().await.map_err(unavailable)?);
        let predecessor = recorded.history.newest().to_owned();
        match recorded.history.position(&name) {
            None => self.stage_everywhere(key).await.map_err(unavailable)?,
            Some(1..) if name == predecessor => return Ok(()),
            Some(_) => return Err(MasterKeyError::FormerKey),
        }
        // Only the activation of the predecessor causes a second round.
        while recorded.history.newest() == predecessor {
            self.append(&mut recorded.history, key);
            self.keyring.propose_history(recorded).await.map_err(unavailable)?;
            recorded = self.load().await.map_err(unavailable)?;
        }
        recorded.history.position(&name).map(drop).ok_or(MasterKeyError::Overtaken)
    }

    async fn stage_everywhere(&self, key: &MasterKey) -> anyhow::Result<()> {
        ensure!(
            self.keyring.cluster.ca_rotation()?.step.is_none(),
            "the master key is unchanged, because the rotation of the certificate authority is unfinished and the old \
             authority could fetch the new key: wait until `stonecrop admin info` no longer warns of it"
        );
        // The disks of a leaving node are draining too.
        let disks = self.keyring.cluster.overview().await?.disks;
        if let Some(disk) = disks.iter().find(|disk| matches!(disk.state, "draining" | "empty")) {
            bail!(
                "the master key is unchanged, because the disk {} is draining and would receive the new key: finish \
                 its removal, or undrain it",
                disk.id
            );
        }
        // The first step keeps the key off all disks if the rotation is bound to fail.
        for step in [Step::Prepare, Step::Stage(key.clone())] {
            for NodeMasterKey { node, error, .. } in self.take_everywhere(&step).await? {
                if let Some(error) = error {
                    bail!("the master key is unchanged, because node {node} cannot take part: {error}");
                }
            }
        }
        Ok(())
    }

    /// Activates the newest key if every node can decrypt with it. Returns the last report of each node.
    async fn activate(&self) -> anyhow::Result<Vec<NodeMasterKey>> {
        // The members are read after the history. A node that joins later needs the newest key for its start.
        let mut recorded = self.load().await?;
        let nodes = self.take_everywhere(&Step::Load).await?;
        let newest = recorded.history.newest();
        if recorded.history.active() == newest || nodes.iter().any(|node| node.newest.as_deref() != Some(newest)) {
            return Ok(nodes);
        }
        // The new key's file replaces the operator's backup. It opens only those copies of the metadata that list it.
        self.keyring.cluster.await_copies().await?;
        recorded.history.activate();
        self.keyring.propose_history(recorded).await?;
        self.take_everywhere(&Step::Load).await
    }

    async fn has_level(&self) -> anyhow::Result<bool> {
        Ok(LEVEL <= self.keyring.cluster.consensus().read().await?.view.level())
    }

    async fn status_of(&self, nodes: Vec<NodeMasterKey>) -> anyhow::Result<MasterKeyStatus> {
        let history = self.keyring.history().await?.map_or_else(|| self.loaded(), Ok)?.history;
        let opened = self.opened(&history);
        let returned = self.returned(&history);
        let keys = history.entries().map(|(fingerprint, added)| ListedMasterKey {
            fingerprint: fingerprint.to_owned(),
            added: added.map(|time| time.0),
            is_missing: !opened.contains_key(fingerprint),
            needs_own_backup: returned.iter().any(|key| key == fingerprint),
        });
        Ok(MasterKeyStatus { keys: keys.collect(), active: history.active().to_owned(), nodes })
    }
}

fn unavailable(error: anyhow::Error) -> MasterKeyError {
    MasterKeyError::Unavailable { reason: format!("{error:#}") }
}
