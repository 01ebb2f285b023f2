//! [`Backend`]: the objects, tables, identities and sites, which code outside `access` reaches only as [`Permitted`].
//!
//! The other methods are the lookups that must precede authorization (decision 0083).

use std::ops::Deref;
use std::sync::Arc;

use iam::{Account, Permit};
use identity::delegation::Tokens;
use identity::{Directory, Found, Known, LookUpError};
use replication::Sites;
use store::Store;
use store::bucket::Bucket;
use store::speculation::Speculation;
#[cfg(feature = "tables")]
use tables::{Call, Catalog, Grant, Pacing, Reply, Route};

use crate::auth::Service;
use crate::error::Result;
use crate::frontend::Frontend;

/// The state behind the frontend.
pub(crate) struct Backend {
    pub(super) store: Store,
    directory: Arc<Directory>,
    sites: Arc<Sites>,
    #[cfg(feature = "tables")]
    catalog: Arc<Catalog>,
}

/// The frontend with its backend, as an authorized request sees it.
pub(crate) struct Permitted<'a> {
    frontend: &'a Frontend,
    pub(crate) store: &'a Store,
    pub(crate) directory: &'a Directory,
    pub(crate) sites: &'a Arc<Sites>,
    #[cfg(feature = "tables")]
    pub(crate) catalog: &'a Catalog,
}

impl Frontend {
    /// Opens the backend to an authorized request.
    pub(crate) fn permitted(&self, _proof: &Permit) -> Permitted<'_> {
        self.opened()
    }

    /// Opens the backend to a background job, which has no caller.
    pub(crate) fn permitted_job(&self, _proof: &jobs::Pass) -> Permitted<'_> {
        self.opened()
    }

    fn opened(&self) -> Permitted<'_> {
        let Backend { store, directory, sites, .. } = &self.backend;
        Permitted {
            frontend: self,
            store,
            directory,
            sites,
            #[cfg(feature = "tables")]
            catalog: &self.backend.catalog,
        }
    }
}

impl Permitted<'_> {
    /// Returns the account with this canonical ID, if it exists.
    ///
    /// # Errors
    ///
    /// `ServiceUnavailable` if the metadata is unavailable.
    pub(crate) async fn known_account(&self, canonical_id: &str) -> Result<Option<Account>> {
        let root = self.directory.root();
        let root = &root.credential.account;
        if root.canonical_id() == canonical_id {
            return Ok(Some(root.clone()));
        }
        Ok(self.directory.accounts().find(canonical_id).await?)
    }

    /// Returns the account with this canonical ID, or a nameless placeholder if it does not exist.
    ///
    /// # Errors
    ///
    /// `ServiceUnavailable` if the metadata is unavailable.
    pub(crate) async fn account(&self, canonical_id: &str) -> Result<Account> {
        let known = self.known_account(canonical_id).await?;
        Ok(known.unwrap_or_else(|| Account::nameless(canonical_id)))
    }
}

impl Deref for Permitted<'_> {
    type Target = Frontend;

    fn deref(&self) -> &Frontend {
        self.frontend
    }
}

impl Backend {
    pub(crate) fn new(
        store: Store,
        directory: Arc<Directory>,
        sites: Arc<Sites>,
        #[cfg(feature = "tables")] catalog: Catalog,
    ) -> Self {
        Self {
            store,
            directory,
            sites,
            #[cfg(feature = "tables")]
            catalog: Arc::new(catalog),
        }
    }

    /// Looks up the identity that a request claims.
    pub(crate) async fn find(&self, access_key: &str, token: Option<&str>) -> Result<Found, LookUpError> {
        self.directory.find(access_key, token).await
    }

    /// Starts a speculation, if it can save a round trip.
    pub(crate) fn speculate(&self) -> Option<Arc<Speculation>> {
        self.store.speculate()
    }

    /// Like [`Backend::find`], in the unconfirmed state of `speculation`.
    pub(crate) async fn find_in(
        &self,
        speculation: &Arc<Speculation>,
        access_key: &str,
        token: Option<&str>,
    ) -> Result<Found, LookUpError> {
        self.directory.find_in(speculation.reading(), access_key, token).await
    }

    /// Returns whether the server was started with `access_key`.
    pub(crate) fn is_root_key(&self, access_key: &str) -> bool {
        access_key == self.directory.root_key().as_str()
    }

    /// Records the use of a long-term access key. The root key that the server was started with is not tracked.
    pub(crate) fn note_use(&self, known: &Known, service: Service, region: &str) {
        let access_key = known.credential.access_key.as_str();
        if !known.is_temporary() && !self.is_root_key(access_key) {
            self.directory.note_use(access_key, service.name(), region);
        }
    }

    /// Returns the verifier of catalog tokens.
    pub(crate) async fn open_tokens(&self) -> Result<Tokens<'_>, LookUpError> {
        Tokens::open(&self.directory).await
    }

    /// Returns the issuer of catalog tokens, which have no more permissions than their parent.
    pub(crate) async fn create_tokens(&self) -> Result<Tokens<'_>> {
        Ok(Tokens::create(&self.directory).await?)
    }

    /// Looks up a bucket in a state at least as new as the log index `seen_at`, or else in the current state.
    pub(crate) async fn find_bucket(&self, name: &str, seen_at: Option<u64>) -> store::Result<Bucket> {
        match seen_at {
            Some(index) => self.store.buckets().find_since(name, index).await,
            None => self.store.buckets().find(name).await,
        }
    }

    /// Returns the bucket or snapshot in which the tables of `warehouse` are consistent.
    pub(crate) async fn readable_warehouse(&self, warehouse: &Bucket) -> Result<Bucket> {
        Ok(self.store.warehouses().readable(warehouse).await?)
    }

    /// Looks up the table that table credentials refer to.
    #[cfg(feature = "tables")]
    pub(crate) async fn resolve_table(&self, bucket: &Bucket, grant: &Grant) -> tables::Result<tables::Resource> {
        self.catalog.resolve(bucket, grant).await
    }

    /// Runs a request of the catalog, which obtains its permits from the caller in `call`.
    #[cfg(feature = "tables")]
    pub(crate) async fn call_catalog(&self, route: &Route, call: Call<'_>) -> tables::Result<Reply> {
        self.catalog.handle(route, call).await
    }

    /// Starts the background jobs of the catalog.
    #[cfg(feature = "tables")]
    pub(crate) fn start_table_jobs(&self, group: &jobs::Group, pacing: Pacing) {
        self.catalog.start_purges(group);
        self.catalog.start_maintenance(group, tables::SWEEP_PASS_SIZE);
        self.catalog.start_metadata_tables(group, pacing);
    }

    /// Fails if a catalog in `bucket` would stop a replication rule.
    pub(crate) async fn check_allows_catalog(&self, bucket: &Bucket) -> Result<()> {
        Ok(self.sites.check_allows_catalog(bucket).await?)
    }
}
