//! Delivers server access logs and inventory reports, as objects in the buckets that their configurations name.
//!
//! Requests add their lines to [`BucketLogs`], which every node delivers. The leader delivers the `inventories`.
//!
//! Invariant: the target bucket authorizes each object when it is written (`permission`).

mod bucket_logs;
mod inventories;
mod permission;

use std::sync::Arc;
use std::time::Duration;

use bucket_access::{BucketAccess, Result, SettingsCache};
use env::Env;
use store::Store;

pub use bucket_logs::{BucketLogs, LoggedBucket};
pub use permission::check_target;

/// The jobs that write logs and reports into one store.
#[derive(Clone)]
pub struct Delivery {
    /// The environment, with the cluster's clock.
    pub env: Env,
    /// The store with the source and target buckets.
    pub store: Store,
    /// The settings of those buckets.
    pub settings: Arc<SettingsCache>,
    /// The region in the keys of partitioned access logs.
    pub region: String,
    /// The length of a day for the schedules of reports. It is 24 hours except in tests.
    pub day: Duration,
}

impl Delivery {
    async fn bucket_access(&self, name: &str) -> Result<BucketAccess> {
        self.settings.access(&self.store, self.store.buckets().find(name).await?).await
    }
}
