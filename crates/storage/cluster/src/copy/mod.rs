//! [`CopyCheck`]: determines whether this store is a copy of another, with which it shares its tiers and sites
//! (decision 0072).
//!
//! Each disk records the `stamp` of its directory. A node that finds other stamps at its start, and no matching one,
//! sets the `mark`. It records the new stamps only afterwards, so that a crash cannot lose the finding.

mod mark;
mod stamp;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use env::Env;
use futures_util::future::join_all;
use jobs::JobHandle;
use meta::{Consensus, View};
use placement::NodeId;
use tokio::sync::Mutex;

use crate::cluster::Cluster;
use crate::disks::monitor::with_timeout;
use crate::documents;
use crate::error::Result;
use crate::membership::nodes::{NODES, Nodes};
use crate::topology::SeenDisks;
pub(crate) use mark::COPY_MARK;
use mark::CopyMark;
use stamp::Directory;

/// Interval between attempts while the metadata cannot be changed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The operator's statement about the store at a start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Provenance {
    /// The stamps of the directories determine whether the store is a copy.
    #[default]
    Detected,
    /// The store is a copy. The stamps cannot show this for a clone of a block device.
    Copy,
}

/// Compares the directories of this node with their stamps, and keeps the mark of a copied store.
pub struct CopyCheck {
    cluster: Arc<Cluster>,
    provenance: Provenance,
    /// The disks that have been compared. `None` until the finding of this start is in the metadata.
    seen: Mutex<Option<SeenDisks>>,
}

impl CopyCheck {
    /// Creates the check for one start of a node.
    pub fn new(cluster: Arc<Cluster>, provenance: Provenance) -> Self {
        Self { cluster, provenance, seen: Mutex::new(None) }
    }

    /// Returns whether the metadata in `view` is marked as a copy.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta), or the document cannot be decoded.
    pub fn is_marked(view: &dyn View) -> Result<bool> {
        Ok(documents::read::<CopyMark>(view, COPY_MARK)?.is_copy)
    }

    /// Returns whether the store is a copy. Compares the directories first, if that has not happened yet.
    ///
    /// # Errors
    ///
    /// As [`CopyCheck::is_marked`].
    pub async fn is_copy(&self) -> Result<bool> {
        self.update().await?;
        Self::is_marked(self.cluster.consensus().read().await?.view.as_ref())
    }

    /// Declares that no other copy of the store uses its tiers. Durable on return.
    ///
    /// # Errors
    ///
    /// As [`CopyCheck::is_marked`].
    pub async fn claim(&self) -> Result<()> {
        self.update().await?;
        self.change(|mark| *mark = CopyMark::default()).await
    }

    /// Stamps each disk that opens, and reviews the marks that other nodes set. Returns when the node stops.
    pub async fn run(&self, job: JobHandle) {
        let (mut topologies, mut documents) = (self.cluster.subscribe(), self.cluster.consensus.documents());
        loop {
            let failure = self.update().await.unwrap_or_else(|error| Some(error.to_string()));
            if job.report(failure.map_or(Ok(()), Err)).is_none() {
                self.cluster.env.clock.sleep(RETRY_INTERVAL).await;
                continue;
            }
            tokio::select! {
                biased;
                Ok(()) = topologies.changed() => {}
                Ok(()) = documents.changed() => {}
                else => return,
            }
        }
    }

    /// Returns the reason if a disk could not be stamped. The next call tries that disk again.
    async fn update(&self) -> Result<Option<String>> {
        let mut seen = self.seen.lock().await;
        let disks = seen.as_ref().unwrap_or(&SeenDisks::default()).others(&self.cluster.topology());
        let found = join_all(disks.iter().map(|disk| self.on_disk(disk.path(), stamp::compare))).await;
        if seen.is_none() {
            self.note_start(found.iter().flatten().copied().max().unwrap_or(Directory::Unknown)).await?;
        }
        let seen = seen.get_or_insert_default();
        let mut unstamped = None;
        for (disk, found) in disks.iter().zip(found) {
            if found.is_some_and(|found| found != Directory::Same)
                && let Some(Err(error)) = self.on_disk(disk.path(), stamp::record).await
            {
                unstamped = Some(format!("cannot record the stamp of {}: {error}", disk.path().display()));
                continue;
            }
            seen.insert(disk);
        }
        let node = self.cluster.node().0;
        let mark: CopyMark = documents::read(self.cluster.consensus().newest().view.as_ref(), COPY_MARK)?;
        if mark.unchecked.contains(&node) {
            self.change(|mark| mark.review(node)).await?;
        }
        Ok(unstamped)
    }

    /// Records in the mark what this node has `found` at its start. One disk in its recorded directory outweighs all
    /// others, which were then moved.
    async fn note_start(&self, found: Directory) -> Result<()> {
        if self.provenance == Provenance::Copy {
            return self.change(|mark| *mark = CopyMark { is_copy: true, unchecked: BTreeSet::new() }).await;
        }
        if found == Directory::Same {
            return Ok(());
        }
        note_finding(self.cluster.consensus(), self.cluster.node(), found).await
    }

    async fn change(&self, change: impl Fn(&mut CopyMark) + Send + Sync) -> Result<()> {
        documents::change(&self.cluster.consensus(), COPY_MARK, |mark: &mut CopyMark| {
            change(mark);
            Ok(())
        })
        .await
    }

    /// Runs the blocking `work` on the directory of a disk. Returns `None` if the disk hangs.
    async fn on_disk<T: Send + 'static>(&self, directory: &Path, work: fn(&Env, &Path) -> T) -> Option<T> {
        let (env, directory) = (self.cluster.env.clone(), directory.to_path_buf());
        with_timeout(&self.cluster.env, self.cluster.env.blocking(move || work(&env, &directory))).await
    }
}

/// Records that `node` has started on copies of its directories. Durable on return.
///
/// # Errors
///
/// As [`CopyCheck::is_marked`].
pub(crate) async fn mark_as_copied(consensus: Arc<dyn Consensus>, node: NodeId) -> Result<()> {
    note_finding(consensus, node, Directory::Other).await
}

async fn note_finding(consensus: Arc<dyn Consensus>, node: NodeId, found: Directory) -> Result<()> {
    let nodes: Nodes = documents::read(consensus.newest().view.as_ref(), NODES)?;
    let members: BTreeSet<u64> = nodes.metadata_ids().map(|node| node.0).collect();
    documents::change(&consensus, COPY_MARK, |mark: &mut CopyMark| {
        mark.note_start(node.0, found, &members);
        Ok(())
    })
    .await
}
