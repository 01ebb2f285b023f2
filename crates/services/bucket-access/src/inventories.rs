//! The inventory configurations of a bucket, which both requests and deliveries change.

use bucket_config::Document;
use bucket_config::inventory::Inventories;
use store::Store;
use store::bucket::Bucket;

use crate::{Result, SettingsCache, kind, read};

/// The maximum number of attempts to update a bucket's inventory configurations while its configuration changes
/// concurrently.
const ATTEMPTS_MAX: usize = 16;

/// Reads the inventory configurations of a bucket. They are not in the settings cache, because other requests do not
/// need them.
pub async fn read_inventories(store: &Store, bucket: &Bucket) -> Result<Inventories> {
    Ok(read(store, bucket).await?.unwrap_or_default())
}

impl SettingsCache {
    /// Updates the inventory configurations of a bucket with `edit`, using compare-and-swap with retries.
    pub async fn change_inventories(
        &self,
        store: &Store,
        bucket: &Bucket,
        edit: impl Fn(&mut Inventories) -> s3_wire::Result<()>,
    ) -> Result<()> {
        let _turn = self.inventory_changes.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let current = store.buckets().find(&bucket.name).await?;
            if current.id != bucket.id {
                return Err(store::Error::NoSuchBucket.into());
            }
            let mut all = read_inventories(store, &current).await?;
            edit(&mut all)?;
            let value = (!all.0.is_empty()).then(|| all.write().into_bytes());
            match store.buckets().change_configuration(&current, kind::<Inventories>(), value).await {
                Err(store::Error::ConcurrentChange) => {}
                outcome => return Ok(outcome?),
            }
        }
        Err(store::Error::ConcurrentChange.into())
    }
}
