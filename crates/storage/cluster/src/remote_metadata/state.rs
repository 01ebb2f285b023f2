//! [`ClusterState`]: what a storage node knows of the metadata, and the checks of each refresh.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::{Bug, Clock};
use meta::excerpt::{Changes, Digests, Excerpt};
use meta::level::FeatureLevel;
use meta::{Reading, View, query};
use parking_lot::RwLock;
use placement::NodeId;
use tokio::sync::watch;

use super::history::{History, counter_name};
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::nodes::{NODES, Nodes};
use crate::rpc::AppliedState;
use crate::security::PublicKey;

/// A storage node without a refresh for this time is not ready, and leaves the gossip.
const AGE_MAX: Duration = Duration::from_secs(30);

/// The reason why a storage node no longer uses the metadata. It lasts until the node starts again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// A take-over has begun this generation.
    Superseded(u64),
    /// A refresh does not continue the state before it.
    Diverged,
    /// The metadata has a lower counter than the node.
    Outdated,
    /// The metadata does not list the node with its key.
    Unlisted,
    /// The node has left the cluster.
    Removed,
}

/// The result of the last refresh.
#[derive(Default)]
struct Refreshed {
    index: u64,
    excerpt: Arc<Excerpt>,
    metadata_nodes: Vec<NodeId>,
    /// The monotonic time at which the refresh began. `None` before the first one.
    at: Option<Duration>,
}

/// The cluster state of a storage node.
pub(crate) struct ClusterState {
    clock: Arc<dyn Clock>,
    node: NodeId,
    /// The key with which the node has joined. A restored cluster can give its ID to another node.
    key: PublicKey,
    /// The generation at the start of the node.
    generation: AtomicU64,
    /// The highest value of this node's counter that is known to be committed.
    counter: AtomicU64,
    refreshed: RwLock<Refreshed>,
    changes: watch::Sender<u64>,
    ending: watch::Sender<Option<Ending>>,
}

impl ClusterState {
    /// Creates the empty state of `node`, whose disks record `history`.
    pub(crate) fn new(clock: Arc<dyn Clock>, node: NodeId, key: PublicKey, history: History) -> Self {
        let (counter, refreshed) = (AtomicU64::new(history.counter), RwLock::default());
        let (changes, ending) = (watch::Sender::new(0), watch::Sender::new(None));
        Self { clock, node, key, generation: AtomicU64::new(history.generation), counter, refreshed, changes, ending }
    }

    pub(super) fn node(&self) -> NodeId {
        self.node
    }

    /// Returns the history that this node follows.
    pub(crate) fn history(&self) -> History {
        History { generation: self.generation(), counter: self.counter.load(Ordering::Acquire) }
    }

    /// Records that the metadata has had `counter`.
    pub(super) fn note_counter(&self, counter: u64) {
        self.counter.fetch_max(counter, Ordering::AcqRel);
    }

    pub(super) fn newest(&self) -> Reading {
        let refreshed = self.refreshed.read();
        Reading { index: refreshed.index, view: refreshed.excerpt.clone() }
    }

    pub(super) fn digests(&self) -> Digests {
        self.refreshed.read().excerpt.digests()
    }

    /// Returns the metadata nodes. There are none before the first refresh.
    pub(crate) fn metadata_nodes(&self) -> Vec<NodeId> {
        self.refreshed.read().metadata_nodes.clone()
    }

    /// Subscribes to changes of the shared documents and the placement.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Returns whether a refresh has succeeded recently, and the node still uses the metadata.
    pub(crate) fn is_recent(&self) -> bool {
        self.ending().is_none() && self.refreshed.read().at.is_some_and(|at| self.clock.monotonic() < at + AGE_MAX)
    }

    /// Applies the `changes` of a refresh that began at the time `at`, when the node had `counter`. A state that fails
    /// a check is returned instead. The caller must then end the use of the metadata.
    pub(super) fn apply(
        &self,
        (at, counter): (Duration, u64),
        index: u64,
        changes: Changes,
    ) -> Result<Option<(Ending, Excerpt)>> {
        let before = self.refreshed.read().excerpt.clone();
        let excerpt = before.with(changes)?;
        let is_changed = excerpt.digests() != before.digests();
        let nodes: Option<Nodes> = is_changed.then(|| documents::read(&excerpt, NODES)).transpose()?;
        let found = query::document(&excerpt, &counter_name(self.node))?.map_or(0, |document| document.version);
        let ending = match &nodes {
            Some(nodes) if nodes.removed.contains(&self.node.0) => Some(Ending::Removed),
            _ if Bug::LowerCounterAccepted.is_injected() => None,
            Some(nodes) if nodes.get(self.node).is_none_or(|it| it.public_key != Some(self.key)) => {
                Some(Ending::Unlisted)
            }
            _ if found < counter => Some(Ending::Outdated),
            _ if Bug::RestartOmitted.is_injected() => None,
            _ => (!excerpt.follows(&before)?).then_some(Ending::Diverged),
        };
        if let Some(ending) = ending {
            return Ok(Some((ending, excerpt)));
        }
        self.check()?;
        let mut refreshed = self.refreshed.write();
        (refreshed.index, refreshed.excerpt, refreshed.at) = (index.max(refreshed.index), Arc::new(excerpt), Some(at));
        if let Some(nodes) = nodes {
            refreshed.metadata_nodes = nodes.metadata_ids().collect();
            self.changes.send_modify(|count| *count += 1);
        }
        Ok(None)
    }

    /// Ends the use of the metadata. The first reason stays.
    pub(super) fn end(&self, ending: Ending) {
        if let (Ending::Superseded(generation), true) = (ending, Bug::RestartOmitted.is_injected()) {
            self.counter.store(0, Ordering::Release);
            return self.generation.store(generation, Ordering::Relaxed);
        }
        self.ending.send_if_modified(|known| {
            let is_first = known.is_none();
            known.get_or_insert(ending);
            is_first
        });
    }

    pub(super) fn ending(&self) -> Option<Ending> {
        *self.ending.borrow()
    }

    /// Waits until the node no longer uses the metadata, and returns the error of [`ClusterState::check`].
    pub(crate) async fn ended(&self) -> Error {
        drop(self.ending.subscribe().wait_for(Option::is_some).await);
        self.check().expect_err("the state has ended")
    }

    /// Fails if the node no longer uses the metadata. After [`Error::HistoryChanged`], it must start again.
    pub(crate) fn check(&self) -> Result<()> {
        let node = self.node;
        match self.ending() {
            None => Ok(()),
            Some(Ending::Superseded(_) | Ending::Diverged) => Err(Error::HistoryChanged),
            Some(Ending::Outdated) => Err(Error::MetadataRestored { node }),
            Some(Ending::Unlisted) => Err(Error::Unlisted { node }),
            Some(Ending::Removed) => Err(Error::Removed { node }),
        }
    }
}

impl AppliedState for ClusterState {
    fn level(&self) -> FeatureLevel {
        self.refreshed.read().excerpt.level()
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::Relaxed)
    }

    fn accepts(&self, generation: u64) -> bool {
        if self.generation() < generation {
            self.end(Ending::Superseded(generation));
        }
        self.generation() == generation && self.ending().is_none()
    }
}
