//! Ends the quarantine of the oldest orphans on a disk whose own file system is about to refuse writes (I32).

use std::sync::Arc;
use std::time::Duration;

use disk::{Disk, Spared};
use futures_util::future::try_join_all;
use jobs::{Group, Schedule};

use crate::error::Result;
use crate::gate::last_shard_below;
use crate::maintenance::inventories::PAGE_SIZE;
use crate::maintenance::orphans::{OrphanSearch, Searched};

/// Interval between the measurements of the disks that have spared shards.
const PERIOD: Duration = Duration::from_secs(1);

/// Starts the job that makes room on the local disks.
pub(super) fn start(group: &Group, search: OrphanSearch) {
    group.periodic("spared-shards", Schedule::every(PERIOD), search, |search, _| Box::pin(search.make_room()));
}

impl OrphanSearch {
    /// Deletes as many spared shards as each local disk needs to keep accepting writes. Returns their number.
    pub(super) async fn make_room(&self) -> Result<u64> {
        let evictions = Vec::from_iter(self.store.local_disks().into_iter().map(|disk| self.evict(disk)));
        Ok(try_join_all(evictions).await?.into_iter().sum())
    }

    async fn evict(&self, disk: Arc<Disk>) -> Result<u64> {
        let Some(mut spared) = disk.spared() else { return Ok(0) };
        let (mut after, mut searched) = (last_shard_below(spared.first_write), Searched::default());
        // A disk that fails here leaves service, and its return causes a full pass.
        while let Ok(mut deficit @ 1..) = disk.deficit().await
            && !self.store.gate().is_shut().await?
            && let Ok(page) = disk.inventory(after, PAGE_SIZE).await
        {
            let Some(mut reached) = page.last().map(|last| last.identity) else {
                disk.set_spared(None);
                break;
            };
            let found = self.examine_pages(&self.store.cluster().topology(), vec![(disk.clone(), page)]).await?;
            let mut orphans = Vec::from_iter(found.iter().flat_map(|(it, _)| it.orphans.iter().chain(&it.spared)));
            orphans.sort_by_key(|shard| shard.identity);
            let mut evicted = Vec::new();
            for shard in orphans {
                evicted.push(shard.identity);
                spared.bytes = spared.bytes.saturating_sub(shard.entry.size.into());
                deficit = deficit.saturating_sub(shard.entry.size.into());
                if deficit == 0 {
                    reached = shard.identity;
                    break;
                }
            }
            let Some(permit) = self.store.gate().permit().await? else { break };
            searched.delete(&disk, &permit, evicted).await;
            after = Some(reached);
            disk.set_spared(Some(Spared { first_write: reached.write_id, ..spared }));
        }
        if 0 < searched.deleted {
            let (path, shards) = (disk.path().display(), searched.deleted);
            tracing::warn!(disk = %path, shards, "deleted unreferenced shards early, because the disk is almost full");
        }
        Ok(searched.deleted)
    }
}
