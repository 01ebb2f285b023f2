//! [`MovedShards`]: deletes the old copies of a slot's shards as soon as the slot has left a local disk.
//!
//! This module only selects the shards to examine. [`OrphanSearch`] decides on each deletion, as it does in a full
//! pass. A sweep reads the index of each disk that has lost slots, and the manifests of those slots only. The slots
//! that leave during a sweep or the pause after it share the next one. A full pass finds whatever a sweep has missed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::Topology;
use disk::Disk;
use jobs::JobHandle;
use placement::{DiskId, GroupId, PoolId, Slot, Table};

use crate::error::Result;
use crate::maintenance::inventories::PAGE_SIZE;
use crate::maintenance::orphans::{OrphanSearch, Searched};

/// Ratio of the pause after a sweep to its duration, and the shortest pause.
const PAUSE_FACTOR: u32 = 3;
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// The size of the smallest placement table. No split has created one of these rows.
const ROWS_MIN: u16 = 256;

/// Slots, each as the group that the headers of its shards name, and its index.
type Slots = BTreeSet<(GroupId, u8)>;

/// The slots that have left local disks, and whose shards are still there.
struct MovedShards {
    search: OrphanSearch,
    /// The placement tables at the last look.
    tables: BTreeMap<PoolId, Arc<Table>>,
    pending: BTreeMap<DiskId, Slots>,
}

/// Runs a sweep after each change of a placement table that takes slots from a local disk.
pub(super) async fn run(search: OrphanSearch, job: JobHandle) {
    let (clock, mut topologies) = (search.store.env().clock.clone(), search.store.cluster().subscribe());
    let mut moved = MovedShards { search, tables: BTreeMap::new(), pending: BTreeMap::new() };
    loop {
        moved.note_changes();
        if !moved.pending.is_empty() {
            let started = clock.monotonic();
            match moved.sweep().await {
                Ok(false) => job.stand_by(),
                swept => drop(job.report(swept)),
            }
            clock.sleep((clock.monotonic().saturating_sub(started) * PAUSE_FACTOR).max(PAUSE_MIN)).await;
        } else if topologies.changed().await.is_err() {
            return;
        }
    }
}

impl MovedShards {
    /// Adds the slots that have left local disks since the last call. Returns whether a table has changed.
    fn note_changes(&mut self) -> bool {
        let topology = self.search.store.cluster().topology();
        let tables = topology.tables().map(|table| (table.pool(), table.clone())).collect();
        let (before, mut has_changed) = (std::mem::replace(&mut self.tables, tables), false);
        for (pool, table) in &self.tables {
            let Some(before) = before.get(pool).filter(|before| before.version() != table.version()) else { continue };
            has_changed = true;
            for (disk, group, index) in departures(before, table).filter(|(disk, ..)| local(&topology, *disk).is_some())
            {
                let slots = self.pending.entry(disk).or_default();
                slots.extend(with_ancestors(group).map(|group| (group, index)));
            }
        }
        has_changed
    }

    /// Examines the shards of the pending slots. They stay pending after an error, and during a doubt, which returns
    /// `false`.
    async fn sweep(&mut self) -> Result<bool> {
        if self.search.store.gate().is_shut().await? {
            return Ok(false);
        }
        let mut searched = Searched::default();
        for (id, slots) in &self.pending {
            let disk = local(&self.search.store.cluster().topology(), *id);
            if let Some(disk) = disk {
                self.sweep_disk(&disk, slots, &mut searched).await?;
            }
        }
        let swept = std::mem::take(&mut self.pending);
        if self.note_changes() {
            // The search skips a group that changes while it is examined.
            swept.into_iter().for_each(|(disk, slots)| self.pending.entry(disk).or_default().extend(slots));
        }
        Ok(true)
    }

    async fn sweep_disk(&self, disk: &Arc<Disk>, slots: &Slots, searched: &mut Searched) -> Result<()> {
        let (mut after, mut selected) = (None, Vec::new());
        loop {
            // A disk that cannot list its shards leaves service, and its return causes a full pass.
            let mut page = disk.inventory(after, PAGE_SIZE).await.unwrap_or_default();
            after = page.last().map(|last| last.identity);
            page.retain(|shard| slots.contains(&(GroupId(shard.entry.group), shard.identity.index)));
            selected.append(&mut page);
            if PAGE_SIZE <= selected.len() || (after.is_none() && !selected.is_empty()) {
                // The full pass after the move reports an obstacle.
                let pages = vec![(disk.clone(), std::mem::take(&mut selected))];
                self.search.search_pages(pages, searched).await?;
            }
            if after.is_none() {
                return Ok(());
            }
            // An index in memory never waits.
            tokio::task::yield_now().await;
        }
    }
}

fn local(topology: &Topology, disk: DiskId) -> Option<Arc<Disk>> {
    topology.disks().get(&disk)?.local().cloned()
}

/// Returns each disk that is a source of a slot in `before` and no longer in `after`, with the slot's group and index.
pub(super) fn departures<'a>(before: &'a Table, after: &'a Table) -> impl Iterator<Item = (DiskId, GroupId, u8)> {
    // A split appends a copy of all rows.
    let earlier: Vec<&[Slot]> = before.groups().map(|(_, row)| &row.slots[..]).collect();
    after.groups().zip(earlier.into_iter().cycle()).flat_map(|((group, row), earlier)| {
        (0..=u8::MAX).zip(row.slots.iter().zip(earlier)).flat_map(move |(index, (now, then))| {
            let left = then.read_sources().filter(|disk| now.read_sources().all(|source| source != *disk));
            left.map(move |disk| (disk, group, index))
        })
    })
}

/// Returns `group` and the groups from which splits may have derived it. Older shards name one of those.
fn with_ancestors(group: GroupId) -> impl Iterator<Item = GroupId> {
    let parent = |row: &u16| (ROWS_MIN <= *row).then(|| row ^ (1 << row.ilog2()));
    std::iter::successors(Some(group.index()), parent).map(move |row| GroupId::new(group.pool(), row))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ancestors_lack_the_highest_bits_of_the_row() {
        let rows: Vec<u16> = with_ancestors(GroupId::new(PoolId(3), 1024 + 256 + 6)).map(GroupId::index).collect();
        assert_eq!(rows, [1024 + 256 + 6, 256 + 6, 6]);
    }
}
