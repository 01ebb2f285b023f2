//! Copies of the metadata on storage nodes, from which a cluster recovers after the loss of all metadata nodes (I37).
//!
//! 1. A storage node enters itself as a *holder* while there are fewer than three, or fewer than three racks have one.
//!    It leaves when three others with a copy make it needless, or when it cannot keep its copy.
//! 2. A holder fetches a snapshot in each intent epoch and on request. It then records the log index of its copy.
//! 3. The *copied index* is the second-highest recorded one, or the only one. A new holder records 0.
//! 4. A listed layout, a stray shard and a drained disk are given up only once the copied index includes the change
//!    that made them needless. The steps of a rotation of the CA or of the master key wait likewise.
//! 5. A holder that is too slow records no index, and the leader removes a silent one. Neither then delays anything.
//! 6. A copy of another history, or of a former holder, is set aside for the quarantine.
//! 7. A copy has neither the master key nor the root credentials, so a holder's disk decrypts nothing.
//!
//! `holders` has the document, and performs no I/O. `keeper` is the job of a storage node, and `directory` handles its
//! files. `recovery` makes a metadata node from a copy.

mod directory;
mod holders;
mod keeper;
mod recovery;

use std::sync::Arc;
use std::time::Duration;

use disk::Permit;
use env::Bug;
use meta::{Consensus, Reading, View};
use placement::NodeId;

pub(crate) use self::holders::{HOLDERS, Holders};
pub(crate) use self::keeper::CopyKeeper;
pub use self::recovery::MetadataCopy;
use crate::cluster::Cluster;
use crate::documents;
use crate::error::{Error, Result};
use crate::membership::nodes::{NODES, Nodes};

/// The longest time for which a silent or slow holder delays deletions. A shorter `absence_max` lowers it.
pub(crate) const DELAY_MAX: Duration = Duration::from_secs(15 * 60);

/// The limit of [`Cluster::await_copies`], and the interval between its checks.
const WAIT_MAX: Duration = Duration::from_secs(3 * 60);
const WAIT_INTERVAL: Duration = Duration::from_millis(200);

/// Returns the highest log index up to `index` that the copies include. Requests new copies if that is lower.
///
/// The local state suffices: a holder that it does not list has entered later, and fetches a still later snapshot.
///
/// # Errors
///
/// As [`documents::change`].
pub(crate) async fn copied_up_to(consensus: &Arc<dyn Consensus>, index: u64) -> Result<u64> {
    let Reading { index: known, view } = consensus.newest();
    let (index, holders) = (index.min(known), Holders::read(view.as_ref())?);
    drop(view);
    if index <= holders.copied_index() || Bug::CopiesNotAwaited.is_injected() {
        return Ok(index);
    }
    if !holders.has_request() {
        // The next call repeats a failed request.
        let request = |holders: &mut Holders| {
            holders.request(index);
            Ok(())
        };
        if let Err(error) = documents::change(consensus, HOLDERS, request).await {
            tracing::debug!(%error, "cannot request copies of the metadata");
        }
    }
    Ok(holders.copied_index())
}

/// Removes the holders in `view` that are leaving, have left, or pass `is_silent`.
///
/// # Errors
///
/// As [`documents::change`].
pub(crate) async fn remove_absent(
    consensus: &Arc<dyn Consensus>,
    view: &dyn View,
    nodes: &Nodes,
    is_silent: impl Fn(NodeId) -> bool + Sync,
) -> Result<()> {
    for node in Holders::read(view)?.nodes() {
        let obstacle = match nodes.get(node) {
            Some(record) if !record.leaving && !is_silent(node) => continue,
            Some(record) if !record.leaving => Some(format!("node {} has not responded", node.0)),
            _ => None,
        };
        tracing::warn!(node = node.0, "a silent or leaving node is no longer a holder of the metadata");
        let remove = |holders: &mut Holders| {
            holders.remove(node, obstacle.clone());
            Ok(())
        };
        documents::change(consensus, HOLDERS, remove).await?;
    }
    Ok(())
}

impl Cluster {
    /// Returns the highest log index up to `index` that the copies of the metadata on storage nodes include. Requests
    /// new copies if that is lower. Without storage nodes, it contacts no other node.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn copied_up_to(&self, index: u64) -> Result<u64> {
        copied_up_to(&self.consensus(), index).await
    }

    /// Waits until the copies include every change that was committed before the call. Returns whether it has waited.
    ///
    /// # Errors
    ///
    /// [`Error::NotCopied`] after three minutes; as [`Cluster::copied_up_to`].
    pub async fn await_copies(&self) -> Result<bool> {
        let (index, deadline) = (self.consensus.read().await?.index, self.env.clock.monotonic() + WAIT_MAX);
        let mut has_waited = false;
        while self.copied_up_to(index).await? < index {
            if deadline <= self.env.clock.monotonic() {
                return Err(Error::NotCopied);
            }
            has_waited = true;
            self.env.clock.sleep(WAIT_INTERVAL).await;
        }
        Ok(has_waited)
    }

    /// Returns a warning if failures have left the storage nodes with too few copies of the metadata in `view`.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub fn copy_warning(view: &dyn View) -> Result<Option<String>> {
        Ok(Holders::read(view)?.warning(&documents::read(view, NODES)?))
    }

    /// Deletes the copies of the metadata on this node that were set aside before the intent epoch `epoch`.
    ///
    /// # Errors
    ///
    /// [`Error::Io`]. The other disks are handled anyway.
    pub async fn delete_former_copies(&self, _: &Permit, epoch: u64) -> Result<()> {
        let (env, topology) = (self.env.clone(), self.topology());
        let disks = Vec::from_iter(topology.local_disks().map(|disk| disk.path().to_owned()));
        let delete =
            move || disks.iter().map(|disk| directory::delete_former(&env, disk, epoch)).fold(Ok(()), Result::and);
        self.env.blocking(delete).await
    }
}
