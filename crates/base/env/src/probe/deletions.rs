//! The writes whose shards were deleted as garbage. Repair would hide a wrong deletion from the other checks.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

static DELETED: Mutex<BTreeSet<u128>> = Mutex::new(BTreeSet::new());

/// The record of deletions in this process. It stays empty without the `probes` feature.
pub struct DeletedWrites;

impl DeletedWrites {
    /// Records that shards of the writes `ids` are deleted as orphans, or at the request of another node.
    #[inline(always)]
    pub fn note(ids: impl Iterator<Item = u128>) {
        if cfg!(feature = "probes") {
            DELETED.lock().unwrap_or_else(PoisonError::into_inner).extend(ids);
        }
    }

    /// Returns whether a shard of the write `id` was deleted.
    pub fn contains(id: u128) -> bool {
        DELETED.lock().unwrap_or_else(PoisonError::into_inner).contains(&id)
    }
}
