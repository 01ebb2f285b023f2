//! [`Gate`]: the source of the [`Permit`] that every deletion of a shard or of an object at a tier needs (I31).
//!
//! A [`cluster::Doubt`] shuts the gate (decision 0072). This module raises one for a shard whose intent epoch the
//! metadata has not reached. That evidence expires as the epoch advances, so the newest shards of each disk are
//! examined when the disk opens.

use std::time::Duration;

use cluster::{Doubts, FutureShards, SeenDisks};
use disk::{Disk, InventoryEntry, Permit};
use env::{Bug, UnixMillis};
use erasure::ShardIdentity;
use jobs::JobHandle;
use meta::query;
use tokio::sync::Mutex;

use crate::error::{Error, Result};
use crate::metadata::first_write_id_at;
use crate::store::Store;
use crate::tier::COPIED;

/// The reason why work does not proceed while the gate is shut, as a phrase.
pub(crate) const HELD: &str = "the metadata may be outdated, so nothing is deleted or rewritten until \
    `stonecrop admin metadata confirm`";

/// Inventory entries read in one step.
const PAGE_SIZE: usize = 1024;

/// Interval between attempts to examine a disk, and between checks whether the gate has opened.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The disks whose newest shards have been examined. The lock is held during an examination.
pub(crate) type Examined = Mutex<SeenDisks>;

/// The decision on deletions at a tier.
pub(crate) enum TierPermit {
    Granted(Permit),
    /// A doubt shuts the gate.
    Held,
    /// Another store may need the objects. The reason is a phrase.
    Shared(String),
}

/// Permits deletions.
#[derive(Clone, Copy)]
pub(crate) struct Gate<'a> {
    pub(crate) store: &'a Store,
    pub(crate) examined: &'a Examined,
}

impl Gate<'_> {
    /// Returns the permit for data that no metadata has ever referenced: a failed write, a test object or a marker.
    pub(crate) fn permit_for_uncommitted() -> Permit {
        Permit::issue()
    }

    /// Returns the permit for one batch of shards, or `None` during a doubt. Examines the disks that have opened since
    /// the last call first.
    pub(crate) async fn permit(self) -> Result<Option<Permit>> {
        self.examine_opened_disks().await?;
        Ok((!self.has_doubt().await? || Bug::GateIgnoresDoubts.is_injected()).then(Permit::issue))
    }

    /// Decides on one batch of objects at the tier `url`.
    pub(crate) async fn permit_at_tier(self, url: &str) -> Result<TierPermit> {
        let Some(permit) = self.permit().await? else { return Ok(TierPermit::Held) };
        if self.store.tiers().is_copy().await? {
            return Ok(TierPermit::Shared(COPIED.to_owned()));
        }
        Ok(self.store.tiers().sharing(url).await?.map_or(TierPermit::Granted(permit), TierPermit::Shared))
    }

    /// Returns whether [`Gate::permit`] has no permit. Work that would only add garbage then pauses.
    pub(crate) async fn is_shut(self) -> Result<bool> {
        Ok(self.permit().await?.is_none())
    }

    /// Returns whether an open doubt shuts the gate. It waits for no disk.
    pub(crate) async fn has_doubt(self) -> Result<bool> {
        Ok(Doubts::current(self.store.cluster()).await.map_err(Error::of_document)?.holds_collection())
    }

    /// Returns when a present doubt has been confirmed. Never returns if there is none.
    pub(crate) async fn reopened(self) {
        if !matches!(self.has_doubt().await, Ok(true)) {
            return std::future::pending().await;
        }
        while !matches!(self.has_doubt().await, Ok(false)) {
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
    pub(crate) async fn examine(self, disk: &Disk, shards: &[InventoryEntry]) -> Result<()> {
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

    async fn examine_opened_disks(self) -> Result<()> {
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
    async fn start_of_newest(self, disk: &Disk) -> UnixMillis {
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

/// Returns the position in an inventory after which the shards of the writes from `time` on follow.
pub(crate) fn last_shard_before(time: UnixMillis) -> Option<ShardIdentity> {
    last_shard_below(first_write_id_at(time).0)
}

/// Returns the position in an inventory after which the shards of the writes from `write_id` on follow.
pub(crate) fn last_shard_below(write_id: u128) -> Option<ShardIdentity> {
    Some(ShardIdentity { write_id: write_id.checked_sub(1)?, stripe: u32::MAX, index: u8::MAX })
}
