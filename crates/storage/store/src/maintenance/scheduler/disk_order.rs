//! Sorts the stripes of a page into the order in which their sources lie on hard disks (decision 0009).
//!
//! The pages follow the time of the writes, and so do the extents. Within a page, concurrent uploads have interleaved
//! their stripes. They have done so alike on all disks, so the position of one source stands for the whole stripe.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::{DiskHandle, Topology};
use erasure::ShardIdentity;
use futures_util::future::join_all;
use meta::level;
use placement::DiskId;

use super::search::{Rank, StripeTask};
use crate::shards::Stripe;
use crate::store::Store;

/// Positions requested at a time, and the timeout of that request. A sick disk must not stop the search.
const CHUNK_SIZE: usize = 4096;
const TIMEOUT: Duration = Duration::from_secs(1);

/// Sorts `tasks` by rank, and then by position. Stripes without a known position keep their order.
pub(super) async fn sort(store: &Store, tasks: &mut [StripeTask]) {
    let topology = store.cluster().topology();
    let mut sources = BTreeMap::<DiskId, Vec<ShardIdentity>>::new();
    for (disk, shard) in tasks.iter().filter_map(|task| source_of(store, &topology, task)) {
        sources.entry(disk).or_default().push(shard);
    }
    let asks_other_nodes = level::SHARD_POSITIONS <= store.cluster().consensus().newest().view.level();
    let mut lookups = Vec::new();
    for (disk, shards) in sources {
        let handle = topology.disk(disk).filter(|disk| asks_other_nodes || disk.local().is_some());
        lookups.extend(handle.map(|disk| in_disk_order(store, disk, shards)));
    }
    let mut quantiles = BTreeMap::new();
    for shards in join_all(lookups).await {
        // Positions on different disks are not comparable, but their quantiles are.
        for (shard, number) in shards.iter().zip(0_u64..) {
            quantiles.insert((shard.write_id, shard.stripe), (number << 32) / shards.len() as u64);
        }
    }
    tasks.sort_by_cached_key(|task| (task.rank, quantiles.get(&(task.segment.write_id.0, task.number)).copied()));
}

/// Returns a source of `task` on a hard disk. It prefers local disks, and the same disks for all stripes.
fn source_of(store: &Store, topology: &Topology, task: &StripeTask) -> Option<(DiskId, ShardIdentity)> {
    let (stripe, is_copy) = (Stripe::of(&task.segment, task.number), Rank::Handoff <= task.rank);
    let holders = stripe.indices().zip(stripe.holders(topology));
    let sources = holders.filter(|(index, _)| task.shards.contains_key(index) == is_copy);
    let usable = sources.filter_map(|(index, disks)| {
        // The last holder of a slot that is being moved is its old disk.
        let id = disks.last().filter(|disk| store.config().hard_disks.contains(topology, *disk))?;
        let disk = topology.disks().get(&id).filter(|disk| disk.is_responsive())?;
        Some((stripe.is_being_rebuilt(topology, index), disk.local().is_none(), id, index))
    });
    usable.min().map(|(_, _, disk, index)| (disk, stripe.identity(index)))
}

/// Sorts `shards` by their positions on `disk`, unless the disk fails to report them.
async fn in_disk_order(store: &Store, disk: &DiskHandle, shards: Vec<ShardIdentity>) -> Vec<ShardIdentity> {
    let mut positions = Vec::with_capacity(shards.len());
    for chunk in shards.chunks(CHUNK_SIZE) {
        match env::timeout(store.env().clock.as_ref(), TIMEOUT, disk.positions(chunk)).await {
            Some(Ok(found)) => positions.extend(found),
            Some(Err(_)) | None => return shards,
        }
    }
    let mut located: Vec<_> = positions.into_iter().zip(shards).collect();
    located.sort_by_key(|(position, _)| *position);
    located.into_iter().map(|(_, shard)| shard).collect()
}
