//! [`Connection`]: the requests to one tier, with deadlines, metrics and a circuit breaker for reads.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Once};
use std::time::Duration;

use bytes::Bytes;
use disk::Permit;
use env::Clock;
use md5::{Digest, Md5};
use meta::record::WriteId;
use parking_lot::Mutex;

use super::bucket::{TierBucket, TierDeletion, TierError, TierFuture, TierObject, TierRules};
use super::findings::Findings;
use super::objects::{ObjectName, folder};
use super::request::TierAddress;
use super::unavailable;
use crate::error::{Error, Result};

/// The slowest transfer that meets its deadline, in bytes per second.
const RATE_MIN: u64 = 64 << 10;

/// How long a read waits for its turn while the tier is down.
const TRIAL_WAIT: Duration = Duration::from_secs(2);

/// The folder of the markers. It sorts before the folders of all layouts, so their listings never show it.
const MARKERS: &str = "-owner/";

/// The client for the objects of this cluster at one tier.
pub(super) struct Connection {
    bucket: Arc<dyn TierBucket>,
    pub(super) address: TierAddress,
    /// The prefix of the keys of this cluster: `PREFIX/CLUSTER/`.
    root: String,
    clock: Arc<dyn Clock>,
    timeout: Duration,
    /// The error of the last read, if it failed. The tier then counts as down.
    outage: Mutex<Option<Error>>,
    /// The lock of the single read that may try a tier that is down.
    trial: tokio::sync::Mutex<()>,
    /// The last object that the tier has failed to deliver. The next probe reads it again.
    pub(super) undelivered: Mutex<Option<ObjectName>>,
    pub(super) findings: Mutex<Findings>,
    retention_warning: Once,
}

/// An object below the prefix of this cluster.
pub(super) struct Listed {
    /// The object's name, or `None` if no layout can have its key.
    pub(super) name: Option<ObjectName>,
    pub(super) size: u64,
    pub(super) is_archived: bool,
}

/// A position in the listing of a tier.
pub(super) struct Listing<'a> {
    connection: &'a Connection,
    after: String,
}

impl Connection {
    /// Creates the client. `timeout` is the deadline of a request that transfers no data.
    pub(super) fn new(
        bucket: Arc<dyn TierBucket>,
        address: TierAddress,
        cluster: u128,
        clock: Arc<dyn Clock>,
        timeout: Duration,
    ) -> Self {
        let root = format!("{}{cluster:032x}/", address.prefix);
        let (outage, trial, undelivered, findings) = Default::default();
        Self {
            bucket,
            address,
            root,
            clock,
            timeout,
            outage,
            trial,
            undelivered,
            findings,
            retention_warning: Once::new(),
        }
    }

    /// Returns whether the last read has failed because of the tier.
    pub(super) fn is_down(&self) -> bool {
        self.outage.lock().is_some()
    }

    /// Returns the key of an object within the bucket.
    pub(super) fn key(&self, name: ObjectName) -> String {
        format!("{}{name}", self.root)
    }

    /// Stores an object whose digest the tier verifies.
    pub(super) async fn put(&self, name: ObjectName, body: Bytes, md5: [u8; 16]) -> Result<()> {
        let (key, size) = (self.key(name), body.len() as u64);
        self.send("put", &key, size, self.bucket.put(&key, body, md5)).await?;
        metrics::counter!("stonecrop_tier_bytes_total", "operation" => "put").increment(size);
        Ok(())
    }

    /// Reads a range of an object.
    ///
    /// After a failure, only one read at a time is sent until one succeeds, and the others fail after a short wait.
    /// Otherwise the reads from a tier that hangs would hold the memory that the reads from other tiers need.
    pub(super) async fn get(&self, name: ObjectName, range: Range<u64>) -> Result<Bytes> {
        let _trial = self.wait_for_turn().await?;
        let read = self.get_now(name, range).await;
        if let Err(error @ Error::TierUnavailable { .. }) = &read
            && self.outage.lock().replace(error.clone()).is_none()
        {
            tracing::warn!(%error, "cannot read from a tier");
        }
        read
    }

    /// Fails if the tier refuses to deliver an object. A missing object is no failure. The check neither waits for a
    /// turn nor starts an outage, because it may concern only this object.
    pub(super) async fn check_delivery(&self, name: ObjectName) -> Result<()> {
        match self.get_now(name, 0..1).await {
            Ok(_) | Err(Error::LostAtTier { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn get_now(&self, name: ObjectName, range: Range<u64>) -> Result<Bytes> {
        let (key, size) = (self.key(name), range.end - range.start);
        let read = self.send("get", &key, size, self.bucket.get(&key, range)).await;
        if matches!(read, Err(Error::TierUnavailable { .. })) {
            *self.undelivered.lock() = Some(name);
        } else {
            *self.outage.lock() = None;
        }
        let bytes = read?;
        metrics::counter!("stonecrop_tier_bytes_total", "operation" => "get").increment(bytes.len() as u64);
        if bytes.len() as u64 == size { Ok(bytes) } else { Err(self.damaged(&key, "has the wrong size")) }
    }

    /// Deletes an object, and returns when the tier has confirmed that it is gone.
    pub(super) async fn delete(&self, permit: &Permit, name: ObjectName) -> Result<TierDeletion> {
        self.delete_key(permit, self.key(name)).await
    }

    /// Stores the empty marker `name`.
    pub(super) async fn put_marker(&self, name: u128) -> Result<()> {
        let key = self.marker_key(name);
        self.send("put", &key, 0, self.bucket.put(&key, Bytes::new(), Md5::digest(b"").into())).await
    }

    /// Returns the names of all markers.
    pub(super) async fn markers(&self) -> Result<BTreeSet<u128>> {
        let (prefix, mut names) = (format!("{}{MARKERS}", self.root), BTreeSet::new());
        let mut after = prefix.clone();
        loop {
            let page = self.list(&prefix, &mut after).await?;
            if page.is_empty() {
                return Ok(names);
            }
            names.extend(page.iter().filter_map(|object| u128::from_str_radix(&object.key, 16).ok()));
        }
    }

    /// Deletes the marker `name`.
    pub(super) async fn delete_marker(&self, permit: &Permit, name: u128) -> Result<TierDeletion> {
        self.delete_key(permit, self.marker_key(name)).await
    }

    fn marker_key(&self, name: u128) -> String {
        format!("{}{MARKERS}{name:032x}", self.root)
    }

    /// Returns the page of objects that follows `after`, with `prefix` removed from their keys, and advances `after`.
    async fn list(&self, prefix: &str, after: &mut String) -> Result<Vec<TierObject>> {
        let mut page = self.send("list", prefix, 0, self.bucket.list(prefix, after)).await?;
        for object in &mut page {
            let Some(name) = object.key.strip_prefix(prefix).filter(|_| *after < object.key).map(str::to_owned) else {
                return Err(unavailable(&self.address, "LIST returned keys out of order or outside the prefix"));
            };
            *after = std::mem::replace(&mut object.key, name);
        }
        Ok(page)
    }

    async fn delete_key(&self, _: &Permit, key: String) -> Result<TierDeletion> {
        let deletion = self.send("delete", &key, 0, self.bucket.delete(&key)).await?;
        if let TierDeletion::Retained { reason } = &deletion {
            let tier = &self.address;
            self.retention_warning.call_once(|| tracing::warn!(%tier, %reason, "a tier keeps deleted versions"));
        }
        Ok(deletion)
    }

    /// Returns the effect of the bucket's lifecycle rules on the objects of this cluster, such as `example`.
    pub(super) async fn rules(&self, example: Option<ObjectName>) -> Result<TierRules> {
        let example = example.map(|name| self.key(name));
        self.send("lifecycle", &self.root, 0, self.bucket.rules(&self.root, example.as_deref())).await
    }

    /// Returns whether the listing of the tier shows an object of this name and size.
    pub(super) async fn lists(&self, name: ObjectName, size: u64) -> Result<bool> {
        let page = self.list_from(name.layout).next().await?.unwrap_or_default();
        Ok(page.iter().any(|listed| listed.name == Some(name) && listed.size == size))
    }

    /// Starts to list the objects of the layouts from `first` on, in the order of the layouts.
    pub(super) fn list_from(&self, first: WriteId) -> Listing<'_> {
        Listing { connection: self, after: format!("{}{}", self.root, folder(first)) }
    }

    /// Returns the error for an object that a working tier cannot deliver.
    pub(super) fn damaged(&self, key: &str, problem: &str) -> Error {
        Error::LostAtTier { reason: format!("the object {key} of the tier {} {problem}", self.address) }
    }

    /// Returns the lock of the trial if the tier is down, and `None` if it works.
    async fn wait_for_turn(&self) -> Result<Option<tokio::sync::MutexGuard<'_, ()>>> {
        let Some(outage) = self.outage.lock().clone() else { return Ok(None) };
        tokio::select! {
            biased;
            trial = self.trial.lock() => Ok(self.is_down().then_some(trial)),
            () = async { self.clock.sleep(TRIAL_WAIT).await } => Err(outage),
        }
    }

    /// Awaits a request that transfers `size` bytes, until its deadline.
    async fn send<T>(&self, operation: &'static str, key: &str, size: u64, request: TierFuture<'_, T>) -> Result<T> {
        let deadline = self.timeout + Duration::from_secs(size / RATE_MIN);
        let outcome = tokio::select! {
            biased;
            outcome = request => outcome,
            () = async { self.clock.sleep(deadline).await } => {
                Err(TierError::Failed { reason: format!("no response within {} s", deadline.as_secs()) })
            }
        };
        if !matches!(outcome, Err(TierError::Failed { .. })) {
            self.findings.lock().note_response();
        }
        let result = if outcome.is_ok() { "ok" } else { "error" };
        metrics::counter!("stonecrop_tier_requests_total", "operation" => operation, "result" => result).increment(1);
        outcome.map_err(|error| match error {
            TierError::Missing => {
                let error = self.damaged(key, "is missing or truncated");
                tracing::error!(%error, "cannot read data from a tier");
                error
            }
            // An upload has lost nothing, because its source is elsewhere.
            TierError::NoBucket if operation != "put" => {
                Error::LostAtTier { reason: format!("the bucket of the tier {} does not exist", self.address) }
            }
            TierError::NoBucket => unavailable(&self.address, "the bucket does not exist (NoSuchBucket)"),
            TierError::Failed { reason } => unavailable(&self.address, super::failed(operation) + &reason),
        })
    }
}

impl Listing<'_> {
    /// Returns the next page, or `None` at the end of the listing. Fails with `LostAtTier` if there is no bucket.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Listed>>> {
        let page = self.connection.list(&self.connection.root, &mut self.after).await?;
        let listed =
            |TierObject { key, size, is_archived }| Listed { name: ObjectName::parse(&key), size, is_archived };
        Ok((!page.is_empty()).then(|| page.into_iter().map(listed).collect()))
    }
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, RealClock, UnixMillis};
    use futures_util::FutureExt;
    use meta::record::IntentEpoch;

    use super::*;
    use crate::tier::{MemoryTier, TierFault};

    const NAME: ObjectName = ObjectName { layout: WriteId(1), intent_epoch: IntentEpoch(2), number: 0 };

    /// Returns a tier with the object `NAME`, and a connection to it.
    async fn connect(clock: Arc<dyn Clock>) -> (MemoryTier, Connection) {
        let tier = MemoryTier::default();
        let address = TierAddress { endpoint: "http://tier.invalid".into(), bucket: "cold".into(), prefix: "".into() };
        let connection = Connection::new(tier.bucket(&address), address, 9, clock, Duration::from_secs(3600));
        connection.put(NAME, Bytes::from_static(b"body"), Md5::digest(b"body").into()).await.unwrap();
        (tier, connection)
    }

    #[tokio::test]
    async fn a_request_to_a_tier_that_hangs_ends_at_its_deadline() {
        let (tier, connection) = connect(Arc::new(ManualClock::new(UnixMillis(0)))).await;
        tier.set_fault(Some(TierFault::Hanging));
        let error = connection.delete(&Permit::issue(), NAME).await.unwrap_err();
        assert!(matches!(&error, Error::TierUnavailable { reason } if reason.ends_with("no response within 3600 s")));
    }

    #[tokio::test]
    async fn only_one_read_at_a_time_tries_a_tier_that_is_down() {
        let (tier, connection) = connect(Arc::new(RealClock::new())).await;
        tier.set_fault(Some(TierFault::Down));
        assert!(matches!(connection.get(NAME, 0..4).await, Err(Error::TierUnavailable { .. })));
        tier.set_fault(Some(TierFault::Hanging));
        let mut trial = Box::pin(connection.get(NAME, 0..4));
        assert!(futures_util::poll!(&mut trial).is_pending());
        assert!(connection.get(NAME, 0..4).now_or_never().is_none());
        assert_eq!(tier.read_count(), 2);
        drop(trial);
        tier.set_fault(None);
        assert_eq!(connection.get(NAME, 1..3).await.unwrap(), "od");
        assert!(connection.outage.lock().is_none());
    }

    #[tokio::test]
    async fn the_check_of_an_archived_object_starts_no_outage() {
        let (tier, connection) = connect(Arc::new(RealClock::new())).await;
        tier.set_archived(tier.objects().into_keys().collect());
        assert!(connection.check_delivery(NAME).await.is_err() && !connection.is_down());
    }

    #[tokio::test]
    async fn a_missing_object_is_not_an_outage() {
        let (_, connection) = connect(Arc::new(RealClock::new())).await;
        let read = connection.get(ObjectName { number: 1, ..NAME }, 0..4).await;
        assert!(matches!(read, Err(Error::LostAtTier { .. })));
        assert!(!connection.is_down());
    }
}
