//! [`History`]: the record on each disk of a storage node that identifies the metadata it follows
//! (`docs/formats/node-file.md`).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Env, OpenMode};
use futures_util::future::join_all;
use jobs::JobHandle;
use meta::record::IntentEpoch;
use meta::{Consensus, query};
use placement::NodeId;
use serde::{Deserialize, Serialize};

use super::client::RemoteMetadata;
use super::state::Ending;
use crate::disks::marker::mark;
use crate::disks::monitor::with_timeout;
use crate::disks::small_file;
use crate::documents::{self, Document};
use crate::error::{Error, Result};
use crate::membership::nodes;
use crate::topology::{Publisher, SeenDisks};

const NAME: &str = "history";
const MAGIC: [u8; 8] = *b"SCHIST\r\n";
const VERSION: u8 = 1;
const CONTEXT: &str = "stonecrop 2027 history file v1";

/// The interval between two looks for a new intent epoch and for new disks.
const INTERVAL: Duration = Duration::from_secs(2);

/// A point in a history of the metadata. Of the pairs on a node's disks, the highest counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct History {
    /// The number of take-overs.
    pub(crate) generation: u64,
    /// The version of the node's counter document. It is 0 until the node has raised it in this generation.
    pub(crate) counter: u64,
}

/// The document whose version is the counter of a node.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Counter;

impl Document for Counter {
    const WHAT: &'static str = "counter of a storage node";

    fn encode(&self) -> Vec<u8> {
        nodes::encode(self)
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        nodes::decode(bytes, Self::WHAT)
    }
}

/// Returns the name of the [`Counter`] of `node`.
pub(super) fn counter_name(node: NodeId) -> String {
    format!("node/{}/counter", node.0)
}

impl History {
    /// Returns the highest pair of `node` on the disks at `paths`. A disk that cannot be read leaves service. Blocks.
    ///
    /// # Errors
    ///
    /// [`Error::UnknownFormat`] for a file of a later release.
    pub(crate) fn read(env: &Env, node: NodeId, paths: &[PathBuf]) -> Result<Self> {
        let files = paths.iter().filter_map(|path| small_file::read(env, path, NAME).ok().flatten());
        files
            .map(|bytes| Self::decode(node, &bytes))
            .try_fold(Self::default(), |highest, found| Ok(highest.max(found?)))
    }

    /// Writes this pair to the disk at `path`, unless that has a higher one. Returns the pair on the disk. Blocks.
    fn write(self, env: &Env, node: NodeId, path: &Path) -> Result<Self> {
        let found = Self::read(env, node, &[path.to_owned()])?;
        if self < found {
            return Ok(found);
        }
        let failed = |source| Error::Io { operation: "write", path: path.join(NAME), source };
        if Bug::GenerationNotDurable.is_injected() && 0 < self.generation {
            let file = env.files.open(&path.join(NAME), OpenMode::CreateOrOpen).map_err(failed)?;
            return file.write_all_at(&[&self.encode(node)], 0).map(|()| self).map_err(failed);
        }
        small_file::replace(env, path, NAME, &self.encode(node)).map_err(failed)?;
        if 0 < self.counter {
            mark(env, path, self.counter)?;
        }
        Ok(self)
    }

    fn encode(self, node: NodeId) -> Vec<u8> {
        let mut bytes = postcard::to_vec(&(MAGIC, VERSION, self, node)).expect("plain values always encode");
        bytes.extend(blake3::derive_key(CONTEXT, &bytes));
        bytes
    }

    /// Decodes a file. A damaged one has the lowest pair. So has that of a disk that has moved from another node.
    fn decode(node: NodeId, bytes: &[u8]) -> Result<Self> {
        let intact = bytes.split_last_chunk().filter(|(content, hash)| blake3::derive_key(CONTEXT, content) == **hash);
        match intact.and_then(|(content, _)| content.strip_prefix(&MAGIC)?.split_first()) {
            Some((&VERSION, body)) => match postcard::from_bytes::<(Self, NodeId)>(body) {
                Ok((history, owner)) if owner == node => Ok(history),
                _ => Ok(Self::default()),
            },
            Some((&found, _)) => Err(Error::UnknownFormat { what: "history file", found, known: VERSION }),
            None => Ok(Self::default()),
        }
    }
}

/// Raises the counter of a storage node, and keeps its history on its disks.
pub(crate) struct HistoryKeeper {
    env: Env,
    remote: Arc<RemoteMetadata>,
    /// The intent epoch in which the counter was last raised.
    raised_in: Option<IntentEpoch>,
    /// The disks that have the present pair.
    stored: SeenDisks,
}

impl HistoryKeeper {
    pub(crate) fn new(env: Env, remote: Arc<RemoteMetadata>) -> Self {
        Self { env, remote, raised_in: None, stored: SeenDisks::default() }
    }

    /// Keeps the history current. Never returns.
    pub(crate) async fn run(mut self, job: JobHandle, disks: Arc<Publisher>) {
        loop {
            self.env.clock.sleep(INTERVAL).await;
            job.record(&self.update(&disks).await);
        }
    }

    /// Raises the counter once in each intent epoch, and stores it on the open disks that lack it.
    ///
    /// # Errors
    ///
    /// The metadata's errors; [`Error::Io`] if no such disk can be written; as [`ClusterState::check`].
    pub(crate) async fn update(&mut self, disks: &Publisher) -> Result<()> {
        let (epoch, _) = query::intent_epochs(self.remote.newest().view.as_ref())?;
        if self.raised_in != Some(epoch) {
            self.raise().await?;
            (self.raised_in, self.stored) = (Some(epoch), SeenDisks::default());
        }
        let (state, disks) = (&self.remote.state, self.stored.others(&disks.current()));
        let own = state.history();
        let written = self.write(own, disks.iter().map(|disk| disk.path().to_owned())).await;
        let (mut failure, mut is_stored) = (None, false);
        for (disk, written) in disks.iter().zip(written) {
            match written {
                // The disk was absent at the start, and has seen a later state.
                Ok(found) if own.generation < found.generation => state.end(Ending::Superseded(found.generation)),
                Ok(found) if own < found && !Bug::LowerCounterAccepted.is_injected() => {
                    self.remote.end_outdated().await;
                }
                Ok(_) => {
                    self.stored.insert(disk);
                    is_stored = true;
                }
                Err(error) => failure = Some(error),
            }
        }
        state.check()?;
        failure.filter(|_| !is_stored).map_or(Ok(()), Err)
    }

    async fn raise(&self) -> Result<()> {
        let (consensus, name): (Arc<dyn Consensus>, _) = (self.remote.clone(), counter_name(self.remote.state.node()));
        loop {
            let (version, counter) =
                documents::read_versioned::<Counter>(consensus.read().await?.view.as_ref(), &name)?;
            // Only this node writes the document, so a conflict comes from an attempt with an unknown outcome.
            if let Some(version) = documents::replace(&consensus, &name, version, &counter).await? {
                self.remote.state.note_counter(version);
                return Ok(());
            }
        }
    }

    /// Waits until the node no longer uses the metadata, and returns the reason. A higher generation is first stored on
    /// the disks at `paths`. After a failure to store it, the next start learns of it again.
    pub(crate) async fn ended(&self, paths: impl FnOnce() -> Vec<PathBuf>) -> Error {
        let reason = self.remote.state.ended().await;
        if let Some(Ending::Superseded(generation)) = self.remote.state.ending() {
            self.write(History { generation, counter: 0 }, paths().into_iter()).await;
        }
        reason
    }

    async fn write(&self, history: History, paths: impl Iterator<Item = PathBuf>) -> Vec<Result<History>> {
        let write = |path: PathBuf| async move {
            let (env, node, at) = (self.env.clone(), self.remote.state.node(), path.clone());
            let written = with_timeout(&self.env, self.env.blocking(move || history.write(&env, node, &at))).await;
            written.ok_or(disk::Error::Failed { path, reason: "the disk is not responding".to_owned() })?
        };
        join_all(paths.map(write)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_history_file() {
        let (history, node) = (History { generation: 3, counter: 300 }, NodeId(4));
        let bytes = history.encode(node);
        assert_eq!(History::decode(node, &bytes).unwrap(), history);
        assert_eq!(History::decode(NodeId(5), &bytes).unwrap(), History::default());
        for position in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[position] ^= 1;
            assert_eq!(History::decode(node, &damaged).unwrap(), History::default());
            assert_eq!(History::decode(node, &bytes[..position]).unwrap(), History::default());
        }
        let mut samples = golden::Samples::new("file-history");
        samples.add(8, "history", bytes);
        samples.add(8, "counter", Counter.encode());
        samples.check();
    }
}
