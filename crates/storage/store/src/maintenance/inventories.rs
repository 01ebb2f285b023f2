//! [`Inventories`]: merges the shard inventories of several disks in the order of their write ids.

use std::sync::Arc;

use disk::{Disk, InventoryEntry};
use erasure::ShardIdentity;

/// Inventory entries of one disk that are held at a time.
pub(super) const PAGE_SIZE: usize = 1024;

/// The position in the inventory of one disk.
struct Inventory {
    disk: Arc<Disk>,
    /// The entries that were read and not yet returned.
    held: Vec<InventoryEntry>,
    after: Option<ShardIdentity>,
    has_ended: bool,
}

/// One pass over the inventories.
pub(super) struct Inventories(Vec<Inventory>);

impl Inventories {
    /// Begins a pass over the shards of `disks` above `after`.
    pub(super) fn after(disks: Vec<Arc<Disk>>, after: Option<ShardIdentity>) -> Self {
        Self(disks.into_iter().map(|disk| Inventory { disk, held: Vec::new(), after, has_ended: false }).collect())
    }

    /// Returns the shards of each disk in the next range of identities, or nothing at the end. A disk that cannot list
    /// its shards is passed to `failed`, and leaves the pass.
    pub(super) async fn next_pages(
        &mut self,
        mut failed: impl FnMut(&Disk, disk::Error),
    ) -> Vec<(Arc<Disk>, Vec<InventoryEntry>)> {
        for inventory in self.0.iter_mut().filter(|it| !it.has_ended && it.held.len() <= PAGE_SIZE / 2) {
            let page = inventory.disk.inventory(inventory.after, PAGE_SIZE - inventory.held.len()).await;
            let page = page.map_err(|error| failed(&inventory.disk, error)).unwrap_or_default();
            (inventory.after, inventory.has_ended) = (page.last().map(|last| last.identity), page.is_empty());
            inventory.held.extend(page);
        }
        // Every disk has been listed up to the lowest position of those that may have more shards.
        let end = self.0.iter().filter(|it| !it.has_ended).filter_map(|it| it.after).min();
        let page = |inventory: &mut Inventory| {
            let count = inventory.held.partition_point(|shard| end.is_none_or(|end| shard.identity <= end));
            (0 < count).then(|| (inventory.disk.clone(), inventory.held.drain(..count).collect()))
        };
        self.0.iter_mut().filter_map(page).collect()
    }
}
