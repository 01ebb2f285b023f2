//! [`Authorizer`] and its [`Backend`], which code outside `authorize` reaches only with a permit.
//!
//! The other methods are the lookups that must precede authorization (decision 0025).

use std::sync::Arc;

use admission::{Gate, Shares};
use bucket_access::SettingsCache;
use env::Env;
use iam::Permit;
use identity::Directory;
use replication::Sites;
use store::Store;
use store::bucket::Bucket;
use store::speculation::Speculation;
#[cfg(feature = "tables")]
use tables::Grant;

use crate::authenticate::{Authenticator, Keys};
use crate::config::Config;
use crate::error::Result;

/// The services behind the S3 API. Their owner runs their background jobs.
pub struct Backend {
    /// The buckets and objects.
    pub store: Store,
    /// The identities.
    pub directory: Arc<Directory>,
    /// The remote sites.
    pub sites: Arc<Sites>,
    /// The tables.
    #[cfg(feature = "tables")]
    pub catalog: Arc<tables::Catalog>,
    /// The memory of [`Limits::working_bytes_max`](crate::Limits::working_bytes_max), which the catalog shares.
    pub working_memory: Option<Shares>,
}

/// The state with which requests are authenticated, admitted and authorized.
pub(crate) struct Authorizer {
    pub(crate) env: Env,
    pub(crate) config: Config,
    pub(crate) keys: Keys,
    pub(crate) gate: Arc<Gate>,
    pub(crate) settings: Arc<SettingsCache>,
    pub(super) backend: Backend,
}

impl Authorizer {
    pub(crate) fn new(env: Env, backend: Backend, config: Config) -> Self {
        let keys = Keys::new(Authenticator::new(&config, env.clock.clone()), backend.directory.clone());
        let settings = Arc::new(SettingsCache::new(config.limits.settings_bytes_max));
        Self { gate: Gate::new(env.clock.clone()), env, config, keys, settings, backend }
    }

    /// Opens the backend to an authorized request.
    pub(crate) fn open(&self, _proof: &Permit) -> &Backend {
        &self.backend
    }

    /// Starts a speculation, if it can save a round trip.
    pub(crate) fn speculate(&self) -> Option<Arc<Speculation>> {
        self.backend.store.speculate()
    }

    /// Looks up a bucket in a state at least as new as the log index `seen_at`, or else in the current state.
    pub(crate) async fn find_bucket(&self, name: &str, seen_at: Option<u64>) -> store::Result<Bucket> {
        match seen_at {
            Some(index) => self.backend.store.buckets().find_since(name, index).await,
            None => self.backend.store.buckets().find(name).await,
        }
    }

    /// Returns the bucket or snapshot in which the tables of `warehouse` are consistent.
    pub(crate) async fn readable_warehouse(&self, warehouse: &Bucket) -> Result<Bucket> {
        Ok(self.backend.store.warehouses().readable(warehouse).await?)
    }

    /// Looks up the table that table credentials refer to.
    #[cfg(feature = "tables")]
    pub(crate) async fn resolve_table(&self, bucket: &Bucket, grant: &Grant) -> tables::Result<tables::Resource> {
        self.backend.catalog.resolve(bucket, grant).await
    }

    /// Fails if a catalog in `bucket` would stop a replication rule.
    pub(crate) async fn check_allows_catalog(&self, bucket: &Bucket) -> Result<()> {
        Ok(self.backend.sites.check_allows_catalog(bucket).await?)
    }
}
