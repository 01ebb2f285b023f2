//! Counts the data that will follow its objects into a class that is not defined yet (decision 0018).

use std::collections::BTreeMap;

use meta::record::StorageClass;
use meta::{View, level, query};

use crate::error::Result;
use crate::maintenance::rewrite::Holding;
use crate::maintenance::unreferenced::WarmestClasses;
use crate::store::Store;

/// Returns the writes of other classes that a scan will move to `class`, by their pool. It reads all records.
pub(super) async fn count(store: &Store, class: StorageClass) -> Result<Vec<Holding>> {
    if store.require_level(level::SHARED_TRANSITIONS).is_err() {
        return Ok(Vec::new());
    }
    let (mut scan, mut holdings) = (WarmestClasses::new(store.clone(), &[]), BTreeMap::new());
    while let Some(mut command) = scan.step().await? {
        command.classes.retain(|_, warmest| *warmest == class);
        if command.classes.is_empty() {
            continue;
        }
        let look_up = move |view: &dyn View| {
            command.classes.keys().map(|write_id| query::live_write(view, *write_id)).collect::<meta::Result<Vec<_>>>()
        };
        for layout in store.metadata().query(look_up).await?.into_iter().flatten().map(|write| write.layout) {
            let Some(pool) = layout.pool() else { continue };
            let empty = Holding { class, pool, home: pool, writes: 0, bytes: 0, stored_bytes: 0 };
            let holding = holdings.entry(pool).or_insert(empty);
            holding.writes += 1;
            holding.bytes += layout.size;
            holding.stored_bytes += layout.size.div_ceil(u64::from(layout.data).max(1)) * layout.shard_count() as u64;
        }
    }
    Ok(holdings.into_values().collect())
}
