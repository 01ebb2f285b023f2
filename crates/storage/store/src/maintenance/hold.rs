//! [`CollectionHold`]: stops the deletion of data while the metadata may be outdated (decision 0072).
//!
//! Each job that deletes data because of the metadata's content asks the hold first. A [`cluster::Doubt`] sets it. This
//! module raises a doubt for a shard whose intent epoch the metadata has not reached. That evidence expires as the
//! epoch advances, so the newest shards of each disk are examined when the disk opens.

use std::sync::Arc;
use std::time::Duration;

use cluster::{Doubts, FutureShards, SeenDisks};
use disk::{Disk, InventoryEntry};
use env::UnixMillis;
use erasure::ShardIdentity;
use jobs::JobHandle;
use meta::query;
use tokio::sync::Mutex;

use crate::error::{Error, Result};
use crate::metadata::first_write_id_at;
use crate::store::Store;

/// The reason why work does not proceed during the hold, as a phrase.
pub(crate) const HELD: &str = "the metadata may be outdated, so nothing is deleted or rewritten until \
    `stonecrop admin metadata confirm`";

/// Inventory entries read in one step.
const PAGE_SIZE: usize = 1024;

/// Interval between attempts to examine a disk, and between checks whether the hold has ended.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Determines whether deletions must wait for an operator. Clones share their state.
#[derive(Clone)]
pub(crate) struct CollectionHold {
    store: Store,
    /// The disks whose newest shards have been examined. The lock is held during an examination.
    examined: Arc<Mutex<SeenDisks>>,
}

impl CollectionHold {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, examined: Arc::default() }
    }

    /// Returns whether deletions must wait. Examines the disks that have opened since the last call first.
    pub(crate) async fn is_held(&self) -> Result<bool> {
        self.examine_opened_disks().await?;
        is_doubted(&self.store).await
    }

    /// Returns when a present hold has ended. Never returns if there is none.
    pub(crate) async fn released(&self) {
        if !matches!(is_doubted(&self.store).await, Ok(true)) {
            return std::future::pending().await;
        }
        while !matches!(is_doubted(&self.store).await, Ok(false)) {
            self.store.env().clock.sleep(RETRY_INTERVAL).await;
        }
    }

    /// Examines each local disk as soon as it opens.
    pub(crate) async fn run(self, job: JobHandle) {
        let mut topologies = self.store.cluster().subscribe();
        loop {
            if job.report(self.examine_opened_disks().await).is_none() {
                self.store.env().clock.sleep(RETRY_INTERVAL).await;
            } else if topologies.changed().await.is_err() {
                return;
            }
        }
    }

    /// Raises a doubt if `shards`, which were listed on `disk` before this call, include one from a future epoch.
    pub(crate) async fn examine(&self, disk: &Disk, shards: &[InventoryEntry]) -> Result<()> {
        let above = |epoch: u64| {
            let later = shards.iter().filter(|shard| epoch < shard.entry.intent_epoch);
            let bounds =
                later.map(|it| FutureShards { intent_epoch: it.entry.intent_epoch, write_id: it.identity.write_id });
            bounds.reduce(FutureShards::and)
        };
        // The epoch of this node's writes can lag behind the metadata, but is never ahead of it.
        if above(self.store.metadata().writes().epoch().0).is_none() {
            return Ok(());
        }
        let (current, _) = self.store.metadata().query(|view| query::intent_epochs(view)).await?;
        let Some(future) = above(current.0) else { return Ok(()) };
        let (path, node) = (disk.path().display(), self.store.cluster().node().0);
        let reason = format!("disk {path} of node {node} has data that was written after the metadata's last change");
        future.report(self.store.cluster(), reason).await.map_err(Error::of_document)
    }

    async fn examine_opened_disks(&self) -> Result<()> {
        let mut examined = self.examined.lock().await;
        let opened = examined.others(&self.store.cluster().topology());
        for disk in opened {
            let mut after = last_shard_before(self.start_of_newest(&disk).await);
            // A disk that cannot list its shards leaves service, and is examined again when it returns.
            while let Ok(page) = disk.inventory(after, PAGE_SIZE).await
                && let Some(last) = page.last()
            {
                after = Some(last.identity);
                self.examine(&disk, &page).await?;
            }
            examined.insert(&disk);
        }
        Ok(())
    }

    /// Returns a time that is up to one intent epoch before the start of the newest write on `disk`, by binary search.
    /// Writes with a time in the future are ignored, so that a clock that was once wrong hides no later write.
    async fn start_of_newest(&self, disk: &Disk) -> UnixMillis {
        let precision = u64::try_from(self.store.config().epoch_period.as_millis()).unwrap_or(u64::MAX).max(1);
        let (mut low, mut high) = (0, self.store.env().clock.now().0);
        let end = first_write_id_at(UnixMillis(high));
        while precision < high - low {
            let middle = low.midpoint(high);
            let next = disk.inventory(last_shard_before(UnixMillis(middle)), 1).await.unwrap_or_default();
            if next.first().is_some_and(|shard| shard.identity.write_id < end.0) { low = middle } else { high = middle }
        }
        UnixMillis(low)
    }
}

/// Returns whether an open doubt holds garbage collection.
pub(crate) async fn is_doubted(store: &Store) -> Result<bool> {
    Ok(Doubts::current(store.cluster()).await.map_err(Error::of_document)?.holds_collection())
}

/// Returns the position in an inventory after which the shards of the writes from `time` on follow.
pub(super) fn last_shard_before(time: UnixMillis) -> Option<ShardIdentity> {
    let write_id = first_write_id_at(time).0.checked_sub(1)?;
    Some(ShardIdentity { write_id, stripe: u32::MAX, index: u8::MAX })
}
