//! Recognizes that the URL which an operator gives for a class is a new address of one of its tiers (decision 0018).
//!
//! A tier gets the new URL only if both conditions hold. Otherwise its data is copied there, like that of any pool.
//!
//! 1. The new URL has an object of a layout that the metadata places at the tier. Layout ids are never reused.
//! 2. The tier's URL leads to the same bucket, or fails, or has no object of this cluster left.
//!
//! A bucket that works and has data therefore never loses its role to a copy, which may be incomplete. One that fails
//! may still have the only complete copy, so it loses its role only with the operator's consent.

use std::collections::{BTreeMap, BTreeSet};

use meta::query;
use meta::record::{StorageClass, WriteId};
use placement::PoolId;

use super::connection::Connection;
use super::connection_of;
use super::objects::ObjectName;
use crate::body_store::BodyStore;
use crate::error::{Error, Result};

/// Pages of the listing at the new URL that are searched for known layouts. The oldest layouts come first.
const PAGES_MAX: usize = 10;

/// The former URLs of a tier, each with the reason if it cannot be compared with the new one.
pub(crate) type FormerUrls = BTreeMap<String, Option<String>>;

/// The tiers of a class whose objects are at a new URL.
#[derive(Default)]
pub(super) struct KnownTiers {
    /// The tiers that get the new URL.
    pub(super) former: FormerUrls,
    /// The URLs of the tiers that are other buckets with data. The rewriter copies that data.
    pub(super) others: Vec<String>,
}

/// Returns the tiers of `class` that have objects at `new`. It has just stored the object `marker`, which has
/// `marker_size` bytes.
pub(super) async fn known_tiers(
    store: &BodyStore,
    class: StorageClass,
    new: &Connection,
    (marker, marker_size): (ObjectName, u64),
) -> Result<KnownTiers> {
    let classes = store.metadata.query(|view| query::classes(view)).await?;
    let mut undecided = BTreeSet::new();
    for (pool, record) in &classes.pools {
        undecided.extend(classes.tier(*pool).filter(|_| record.class == class).map(|tier| tier.url.clone()));
    }
    undecided.remove(&new.address.to_string());
    let (mut listing, mut known) = (new.list_from(WriteId(0)), KnownTiers::default());
    for _ in 0..PAGES_MAX {
        if undecided.is_empty() {
            break;
        }
        let Some(page) = listing.next().await? else { break };
        let layouts: Vec<WriteId> = page.iter().filter_map(|listed| Some(listed.name?.layout)).collect();
        for pool in pools_of(store, layouts).await? {
            let Some(url) = classes.tier(pool).and_then(|tier| undecided.take(&tier.url)) else { continue };
            let failure = match is_another_bucket_with_data(store, pool, marker, marker_size).await {
                Ok(true) => {
                    known.others.push(url);
                    continue;
                }
                Ok(false) => None,
                Err(Error::TierUnavailable { reason } | Error::LostAtTier { reason }) => Some(reason),
                Err(error) => return Err(error),
            };
            known.former.insert(url, failure);
        }
    }
    Ok(known)
}

/// Returns the pools of those `layouts` that are live or wait for their deletion.
async fn pools_of(store: &BodyStore, layouts: Vec<WriteId>) -> Result<BTreeSet<PoolId>> {
    let pools = store.metadata.query(move |view| {
        let mut pools = BTreeSet::new();
        for layout in layouts {
            pools.extend(query::segment_of(view, layout)?.and_then(|segment| segment.pool()));
        }
        Ok(pools)
    });
    pools.await
}

async fn is_another_bucket_with_data(store: &BodyStore, pool: PoolId, marker: ObjectName, size: u64) -> Result<bool> {
    let present = connection_of(store, pool).await?;
    let has_data = present.list_from(WriteId(0)).next().await?.is_some();
    Ok(has_data && !present.lists(marker, size).await?)
}
