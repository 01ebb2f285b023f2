//! Chooses the pool of a new write from its storage class.

use meta::record::{StorageClass, WriteId};

use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
use crate::error::{Error, Result};
use crate::shards::WriteTicket;
use crate::store::Store;

/// The pool that receives all stripes of one write, also if it is closed in the meantime.
pub(crate) struct WritePool {
    pub(crate) ticket: WriteTicket,
    /// Size of the data shards of a full stripe before encryption, in bytes.
    pub(crate) shard_unit: usize,
    pub(crate) is_compressed: bool,
    /// Whether the stripes wait for hard disks or distant nodes.
    pub(crate) has_high_latency: bool,
}

impl WritePool {
    /// Chooses the open pool of `class` for `write`, or that of STANDARD if the class is undefined or is a tier.
    /// `size` is the declared size of the body.
    ///
    /// # Errors
    ///
    /// `Unavailable` if this node lacks the pool's record or placement table.
    pub(crate) fn choose(
        store: &BodyStore,
        write: &ActiveWrite,
        class: StorageClass,
        size: Option<u64>,
    ) -> Result<Self> {
        let cluster = store.shards.cluster();
        let mut id = cluster.topology().classes().put_pool(class);
        // The pool must still be open after the write has registered for it. Otherwise this node may have reported that
        // it no longer writes to the pool, and the pool would be sealed before the commit.
        let topology = loop {
            write.set_pool(id);
            let topology = cluster.topology();
            let open = topology.classes().put_pool(class);
            if open == id {
                break topology;
            }
            id = open;
        };
        let pool = topology.classes().disk_pool(id).ok_or_else(|| Error::Unavailable {
            reason: format!("pool {id} of the storage class {class} is not a pool of disks"),
        })?;
        let ticket = store.shards.ticket(write, id)?;
        let units = store.shard_units;
        // A body within one stripe has the same shards with any unit, so small requests skip the look at all disks.
        let is_small = size.is_some_and(|size| size <= (ticket.geometry.data_count() * units.base) as u64);
        let shard_unit = if is_small { units.base } else { units.of(&topology, id) };
        let has_high_latency = units.base < shard_unit || (!is_small && store.shards.has_distant_disks());
        Ok(Self { ticket, shard_unit, is_compressed: pool.is_compressed, has_high_latency })
    }
}

/// Passes a committed write to the rewriter if its class is a tier, so that it does not wait for the next pass.
pub(crate) fn hint_if_tiered(store: &Store, class: StorageClass, write_id: WriteId) {
    if class != StorageClass::Standard && store.classes().is_tier(class) {
        store.rewrite_hints().push(write_id);
    }
}
