//! Tiers: remote buckets that hold layouts in place of local disks. `docs/formats/tier.md` specifies the format.
//!
//! `prepare` tests a bucket and seals its credentials before a class may use it, and `address` recognizes a known tier
//! at a new URL. The rewriter then calls `upload`, and later `delete`. Readers call `read`. Both `resume` after short
//! outages. `probe` checks that a tier works, `audit` finds missing objects, and `sweep` deletes the objects that
//! crashes left. `inspect` determines whether certain layouts are readable, with the help of earlier `findings` and
//! `corruptions`, and `repair` uploads lost objects again. All requests pass through a `connection` to a
//! [`TierBucket`], which the crate `tier` implements with S3.
//!
//! Invariants:
//!
//! * A tier receives no names and no plaintext, and every byte that is read from it is authenticated.
//! * Data counts as lost only if its tier responds. A tier that fails makes it unavailable.
//! * A marked copy of a store deletes only its markers, and the objects of its own failed uploads and tests.
//! * Any other object is deleted only after a quarantine in which the `markers` have shown no other store.
//! * A request to a tier has a deadline, and holds no memory that requests for local data need.

mod address;
mod audit;
mod bucket;
mod connection;
mod corruptions;
mod findings;
#[cfg(test)]
mod golden_tests;
mod inspect;
mod key_usage;
mod markers;
mod memory;
mod objects;
mod prepare;
mod probe;
mod read;
mod request;
mod resume;
mod sweep;
mod upload;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cluster::{Cluster, CopyCheck};
use env::Env;
use meta::query::{self, Classes};
use meta::record::{PoolState, TierPool, WriteId};
use parking_lot::Mutex;
use placement::PoolId;
use tokio::sync::{Notify, Semaphore};

use crate::body_store::BodyStore;
use crate::budget::MemoryBudget;
use crate::error::{Error, Result};
use crate::keys::ObjectKeys;
use crate::store::{Store, StoreConfig};
pub(crate) use audit::{TierAudit, audit};
pub use bucket::{TierBucket, TierConnector, TierDeletion, TierError, TierFuture, TierObject, TierRules};
use connection::Connection;
pub(crate) use corruptions::{corrupt_writes, record_corruptions};
use findings::Findings;
pub(crate) use inspect::{TierRange, inspect};
pub(crate) use key_usage::{KEY_USAGE_CURSOR, key_usage};
pub(crate) use markers::Backlog;
use markers::Marking;
pub use memory::{MemoryTier, TierFault};
pub(crate) use prepare::{Prepared, prepare};
pub(crate) use probe::Probe;
pub(crate) use read::{READ_SIZE_MAX, read};
pub use request::{TierAddress, TierRequest};
pub(crate) use resume::{Retries, Transfer};
pub use sweep::{SweepMode, SweepReport};
pub(crate) use upload::{delete, repair, upload};

/// The reason why a copy of a store deletes nothing at its tiers, with the remedy, as a phrase.
pub const COPIED: &str = "this store is a copy, so it deletes nothing at its tiers and does not replicate \
    (if the original is gone for good, run `stonecrop admin metadata claim`)";

/// The connections of this process to tiers, and the memory for requests to them.
pub(crate) struct Tiers {
    env: Env,
    cluster: Arc<Cluster>,
    keys: ObjectKeys,
    /// The timeout of a request that transfers no data.
    timeout: Duration,
    connector: OnceLock<Arc<dyn TierConnector>>,
    /// The connection of each pool, with the settings from which it was opened.
    connections: Mutex<BTreeMap<PoolId, (TierPool, Arc<Connection>)>>,
    /// Memory for downloads from tiers. It is separate, so that a tier that hangs does not delay other objects.
    pub(crate) budget: MemoryBudget,
    /// Memory for the objects that are being uploaded, with one permit per byte.
    upload_memory: Semaphore,
    /// The monotonic time at which this node last served the first page of an inspection.
    inspection_start: Mutex<Duration>,
    /// The signal that this node has found a loss or has repaired one, which outdates the last audit.
    pub(crate) changes: Notify,
    /// The signal that a read or a repair has outdated the last probe.
    pub(crate) probe_requests: Notify,
    /// The check whether another store may need the objects at the tiers.
    pub(crate) copy_check: CopyCheck,
    marking: Mutex<Marking>,
}

/// Connects a store to tiers, and deletes the objects that crashes have left there.
#[derive(Clone, Copy)]
pub struct RemoteTiers<'a> {
    store: &'a Store,
}

impl Store {
    /// Returns the handle for tiers.
    pub fn tiers(&self) -> RemoteTiers<'_> {
        RemoteTiers { store: self }
    }
}

impl RemoteTiers<'_> {
    /// Sets the connector that opens remote buckets. Until then, all tiers are unavailable. Later calls have no effect.
    pub fn set_connector(self, connector: Arc<dyn TierConnector>) {
        self.store.bodies().tiers.connector.get_or_init(|| connector);
    }

    /// Declares that no other copy of the store runs. Returns whether it was marked as a copy. Durable on return.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be changed.
    pub async fn claim(self) -> Result<bool> {
        let was_copy = self.is_copy().await?;
        self.store.bodies().tiers.copy_check.claim().await.map_err(Error::of_document)?;
        Ok(was_copy)
    }

    /// Returns whether the store is a copy of another, with which it shares its tiers and its replication sites.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn is_copy(self) -> Result<bool> {
        self.store.bodies().tiers.copy_check.is_copy().await.map_err(Error::of_document)
    }
}

/// Returns the bytes that transfers to and from tiers may use, in addition to the `body_size` bytes for bodies.
pub fn transfer_memory_size(body_size: usize) -> usize {
    // Small reads have a share of their own.
    download_memory_size(body_size) / 16 * 17 + upload::memory_size(body_size)
}

/// Returns the memory for large reads from tiers. Each read takes twice its size, so 2 to 16 of the largest ones fit.
fn download_memory_size(body_size: usize) -> usize {
    (body_size / 2).clamp(4 * READ_SIZE_MAX, 32 * READ_SIZE_MAX)
}

impl Tiers {
    pub(crate) fn new(env: &Env, cluster: Arc<Cluster>, config: &StoreConfig, keys: ObjectKeys) -> Self {
        let downloads = download_memory_size(config.memory_size_max);
        Self {
            env: env.clone(),
            copy_check: CopyCheck::new(cluster.clone(), config.provenance),
            cluster,
            keys,
            timeout: config.timeout,
            connector: OnceLock::new(),
            connections: Mutex::default(),
            budget: MemoryBudget::new(downloads, downloads, config.timeout, env.clock.clone()),
            upload_memory: Semaphore::new(upload::memory_size(config.memory_size_max)),
            inspection_start: Mutex::default(),
            changes: Notify::new(),
            probe_requests: Notify::new(),
            marking: Mutex::default(),
        }
    }

    /// Returns a value that changes when this node learns of a loss at a tier, and when reads begin or cease to fail.
    pub(crate) fn conditions(&self) -> Vec<(PoolId, u64, bool)> {
        let connections = self.connections.lock();
        let all = connections.iter().map(|(pool, (_, it))| (*pool, it.findings.lock().revision(), it.is_down()));
        all.filter(|(_, revision, is_down)| 0 < *revision || *is_down).collect()
    }

    /// Returns the time from which listings count for the page at `position` of an inspection. The default position is
    /// the first page, so an inspection finds every loss that has preceded it.
    pub(crate) fn listings_since<P: Default + PartialEq>(&self, position: &P) -> Duration {
        let mut start = self.inspection_start.lock();
        if *position == P::default() {
            *start = self.env.clock.monotonic();
        }
        *start
    }

    /// Informs inspections that the leader's last audit of `pool` has found so many incomplete writes.
    pub(crate) fn note_audit(&self, pool: PoolId, missing_count: u64, missing: &[WriteId]) {
        if let Some((_, connection)) = self.connections.lock().get(&pool) {
            connection.findings.lock().note_audit(missing_count, missing);
        }
    }

    /// Updates the findings of `connection`, and signals a loss that is new or has ended.
    fn note(&self, connection: &Connection, update: impl FnOnce(&mut Findings)) {
        let mut findings = connection.findings.lock();
        let (before, missing_count) = (findings.revision(), findings.missing_count());
        update(&mut findings);
        if findings.revision() != before {
            self.changes.notify_one();
            self.probe_requests.notify_one();
        } else if findings.missing_count() < missing_count {
            self.changes.notify_one();
        }
    }

    /// Opens a new connection to the tier that `request` describes.
    async fn connect(&self, request: &TierRequest) -> Result<Connection> {
        let address = request.check()?;
        let connector = self.connector.get().ok_or_else(|| unavailable(&address, "the server is still starting"))?;
        let bucket = connector.connect(&address, request).await.map_err(|error| unavailable(&address, error))?;
        Ok(Connection::new(bucket, address, self.cluster.id(), self.env.clock.clone(), self.timeout))
    }

    /// Opens a new connection with the sealed credentials of a pool.
    async fn connect_sealed(&self, settings: &TierPool) -> Result<Connection> {
        let key = self.keys.tier_key().map_err(|error| unavailable(&settings.url, error))?;
        let reason = "its credentials were encrypted under another master key; run `stonecrop admin class set` again";
        let request = TierRequest::unseal(settings, key).ok_or_else(|| unavailable(&settings.url, reason))?;
        self.connect(&request).await
    }
}

/// Returns the connection to the tier of `pool`. New credentials replace the cached connection.
async fn connection_of(store: &BodyStore, pool: PoolId) -> Result<Arc<Connection>> {
    let tiers = &store.tiers;
    let mut classes = tiers.cluster.topology().classes().clone();
    if classes.tier(pool).is_none() {
        // The topology can be older than the view in which the caller found the pool.
        classes = Arc::new(store.metadata.query(|view| query::classes(view)).await?);
    }
    let dropped = || Error::Unavailable { reason: format!("the tier of pool {pool} is no longer in use") };
    let settings = settings_of(&classes, pool).ok_or_else(dropped)?;
    if let Some((_, connection)) = tiers.connections.lock().get(&pool).filter(|(cached, _)| cached == settings) {
        return Ok(connection.clone());
    }
    let connection = Arc::new(tiers.connect_sealed(settings).await?);
    let mut connections = tiers.connections.lock();
    connections.retain(|pool, _| classes.tier(*pool).is_some());
    if let Some((_, former)) = connections.insert(pool, (settings.clone(), connection.clone())) {
        connection.findings.lock().inherit(&former.findings.lock());
    }
    Ok(connection)
}

/// Returns whether `layout` is the present layout of a live write. The objects of other layouts may have been deleted.
async fn is_live(store: &BodyStore, layout: WriteId) -> Result<bool> {
    store.metadata.query(move |view| Ok(query::write_of_layout(view, layout)?.is_some())).await
}

/// Returns the URL and the credentials for `pool`. The credentials of a closed pool cannot be changed, so it uses those
/// of the newest pool with its URL, and prefers an open one.
fn settings_of(classes: &Classes, pool: PoolId) -> Option<&TierPool> {
    let url = &classes.tier(pool)?.url;
    let alike = classes.pools.iter().filter(|(other, _)| classes.tier(**other).is_some_and(|tier| tier.url == *url));
    let (chosen, _) = alike.max_by_key(|(other, record)| {
        let is_open = record.state == PoolState::Open;
        (is_open && **other == pool, is_open, **other)
    })?;
    classes.tier(*chosen)
}

/// Returns the words that precede the cause of a failed request.
fn failed(operation: &str) -> String {
    format!("{} failed: ", operation.to_uppercase())
}

/// Returns whether `phrase` reports a failed upload to a tier. Nodes exchange their obstacles only as phrases.
pub(crate) fn is_failed_put(phrase: &str) -> bool {
    phrase.contains(&failed("put"))
}

fn unavailable(url: impl std::fmt::Display, cause: impl std::fmt::Display) -> Error {
    Error::TierUnavailable { reason: format!("{url}: {cause}") }
}
