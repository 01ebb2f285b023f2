//! Bucket operations and bucket configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::{Capacity, Cluster};
use env::UnixMillis;
use meta::command::{
    ChangeBucketConfiguration, CreateBucket, DeleteBucket, DropReason, DropSnapshot, SetBucketConfiguration,
    SetBucketLock, SetBucketQuota, SetBucketVersioning, SetLifecycle,
};
pub use meta::command::{SNAPSHOT_COUNT_MAX, SNAPSHOT_SEPARATOR, SNAPSHOT_TOTAL_MAX};
use meta::record::BucketRecord;
pub use meta::record::{BucketLock, ConfigurationKind, DefaultRetention, Hlc, Quota, RetentionPeriod, Versioning};
pub use meta::{BucketId, deleted};
use meta::{Command, Reading, query};

use crate::error::{Error, Result};
use crate::events::Cause;
use crate::lifecycle::Lifecycle;
use crate::metadata::Metadata;

/// Buckets of others that are passed over at a time.
const PASSED_OVER_MAX: usize = 1000;

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// Names it for as long as it exists: a bucket created again under the same name has another id.
    pub id: BucketId,
    /// Its name.
    pub name: String,
    /// When it was created.
    pub created: UnixMillis,
    /// The location constraint that it was created with; `None` is the default region.
    pub region: Option<String>,
    /// Canonical id of the account that owns it.
    pub owner: String,
    /// When a configuration of it was last set or removed: as long as this is the same, so are they.
    pub configured: Hlc,
    /// Whether its objects have versions; `None` if they never had.
    pub versioning: Option<Versioning>,
    /// Object lock; `None` if its versions cannot be locked.
    pub lock: Option<BucketLock>,
    /// How much it may hold; `None` is without bounds.
    pub quota: Option<Quota>,
    /// Since when it shadows a bucket of another store; `None` if it does not.
    pub shadow: Option<Hlc>,
    /// Whether it has notification rules or a change feed.
    pub has_consumers: bool,
    /// What these are told of the request for which it was found. The caller sets it, and only if there are any.
    pub cause: Option<Arc<Cause>>,
    /// The bucket that this is a snapshot of: then nothing in it changes.
    pub snapshot_of: Option<BucketId>,
    /// The bucket that it descends from by snapshots and forks, or itself. The keys of its objects are bound to that.
    pub origin: BucketId,
    /// Index of a state that shows it like this: what is read in it is as new, or newer.
    pub found_at: u64,
}

/// A bucket to be.
#[derive(Clone, Debug)]
pub struct NewBucket {
    /// Its name.
    pub name: String,
    /// Canonical id of the account that will own it.
    pub owner: String,
    /// Location constraint; `None` is the default region.
    pub region: Option<String>,
    /// Whether its versions can be locked; versioning is enabled then.
    pub has_lock: bool,
    /// What it is configured with from the beginning.
    pub configurations: BTreeMap<ConfigurationKind, Vec<u8>>,
}

impl NewBucket {
    /// A plain bucket.
    pub fn new(name: &str, owner: &str) -> Self {
        let (name, owner) = (name.to_owned(), owner.to_owned());
        Self { name, owner, region: None, has_lock: false, configurations: BTreeMap::new() }
    }
}

/// What a bucket, or all of them, hold; exact at one moment, straight from the metadata tree's summaries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of objects, each key once.
    pub objects: u64,
    /// Sum of the sizes of all their versions.
    pub bytes: u64,
}

impl Bucket {
    /// The same bucket with only what this store has of it: nothing that is done in it asks an old store.
    #[must_use]
    pub fn without_shadow(&self) -> Self {
        Self { shadow: None, ..self.clone() }
    }

    /// Tells it from the buckets of other clusters, too.
    pub fn fingerprint(&self) -> String {
        format!("{}-{}", self.id.0, self.created.0)
    }

    pub(crate) fn cause(&self) -> Option<&Cause> {
        self.cause.as_deref()
    }

    pub(crate) fn of(bucket: query::Bucket, found_at: u64) -> Self {
        let BucketRecord {
            name, created, owner, region, configured, versioning, lock, quota, snapshot_of, origin, ..
        } = bucket.record;
        Self {
            id: bucket.id,
            name,
            created: created.millis(),
            region,
            owner,
            configured,
            versioning,
            lock,
            quota,
            shadow: bucket.record.shadow,
            has_consumers: bucket.record.has_consumers,
            cause: None,
            snapshot_of,
            origin: origin.unwrap_or(bucket.id),
            found_at,
        }
    }

    /// Whether it is a deleted bucket, or a snapshot of one.
    pub fn is_deleted(&self) -> bool {
        self.name.starts_with(deleted::PREFIX)
    }

    /// The name of the bucket that this is, was, or is a snapshot of.
    pub fn plain_name(&self) -> &str {
        let of_snapshot = self.snapshot_of.and_then(|_| self.name.rsplit_once(SNAPSHOT_SEPARATOR));
        let name = of_snapshot.map_or(self.name.as_str(), |(bucket, _)| bucket);
        deleted::former_name(name).unwrap_or(name)
    }
}

/// Makes, finds, configures and removes buckets.
#[derive(Clone, Copy)]
pub struct Buckets<'a> {
    pub(crate) metadata: &'a Metadata,
    pub(crate) cluster: &'a Cluster,
}

impl Buckets<'_> {
    /// Creates a bucket. The caller has checked what it is to be.
    ///
    /// # Errors
    ///
    /// `BucketExists`, `EntityTooLarge` (a configuration of more than 2 MiB).
    pub async fn create(self, bucket: NewBucket) -> Result<Bucket> {
        let NewBucket { name, owner, region, has_lock, configurations } = bucket;
        let command = CreateBucket { name: name.clone(), owner, region, has_lock, configurations };
        self.metadata.propose(Command::CreateBucket(command)).await?;
        self.find(&name).await
    }

    /// Deletes an empty bucket, whose snapshots stay, or a snapshot with all that is in it.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `BucketNotEmpty`, `HasSnapshots`, `SnapshotLocked`; `InvalidBucketState` for a shadow.
    pub async fn delete(self, bucket: &Bucket) -> Result<()> {
        // The command reports objects before a shadow. A client would delete the objects, and then fail all the same.
        if bucket.shadow.is_some() {
            return Err(meta::Refusal::Shadowing.into());
        }
        let command = match bucket.snapshot_of {
            Some(_) => Command::DropSnapshot(DropSnapshot { snapshot: bucket.id, reason: DropReason::Requested }),
            None => Command::DeleteBucket(DeleteBucket { bucket: bucket.id }),
        };
        self.metadata.propose(command).await?;
        Ok(())
    }

    /// Deletes a bucket with all its objects, in one step.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `HasSnapshots`, `SnapshotLocked`, `Locked` if it has object lock, `UpgradeUnfinished`.
    pub async fn remove(self, bucket: &Bucket) -> Result<()> {
        self.metadata.propose(Command::RemoveBucket(DeleteBucket { bucket: bucket.id })).await?;
        Ok(())
    }

    /// The bucket that a snapshot is of, as it is today.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket` unless `bucket` is a snapshot.
    pub async fn source_of(self, bucket: &Bucket) -> Result<Bucket> {
        let source = bucket.snapshot_of.ok_or(Error::NoSuchBucket)?;
        let reading = self.metadata.read_since(bucket.found_at).await?;
        let found_at = reading.index;
        let record = self.metadata.ask_little(reading, move |view| query::bucket_by_id(view, source)).await?;
        let record = record.ok_or(Error::NoSuchBucket)?;
        Ok(Bucket::of(query::Bucket { id: source, record }, found_at))
    }

    /// Looks a bucket up. What is then done in it is done in this one, or fails with `NoSuchBucket`: never in another
    /// that has taken its name.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn find(self, name: &str) -> Result<Bucket> {
        let reading = self.metadata.read().await?;
        self.find_in(reading, name).await
    }

    /// As [`Buckets::find`], in a state not older than that of `index`: for requests that have read such a state
    /// since they came in, and need not ask the cluster again how far it is.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn find_since(self, name: &str, index: u64) -> Result<Bucket> {
        let reading = self.metadata.read_since(index).await?;
        self.find_in(reading, name).await
    }

    async fn find_in(self, reading: Reading, name: &str) -> Result<Bucket> {
        let name = name.to_owned();
        let found_at = reading.index;
        let bucket = self.metadata.ask_little(reading, move |view| query::bucket(view, &name)).await?;
        bucket.map(|bucket| Bucket::of(bucket, found_at)).ok_or(Error::NoSuchBucket)
    }

    /// At most `limit` buckets whose names start with `prefix` and come after `after`, in order of name.
    ///
    /// # Errors
    ///
    /// Only ours.
    pub async fn list(self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Vec<Bucket>> {
        let (prefix, after) = (prefix.to_owned(), after.unwrap_or_default().to_owned());
        let reading = self.metadata.read().await?;
        let found_at = reading.index;
        let page = self.metadata.ask(reading, move |view| query::list_buckets(view, &prefix, &after, limit)).await?;
        Ok(page.buckets.into_iter().map(|bucket| Bucket::of(bucket, found_at)).collect())
    }

    /// At most `limit` buckets that are `wanted`, of those that [`Buckets::list`] lists. Others are passed over
    /// in one state of the metadata, in steps that grow.
    ///
    /// # Errors
    ///
    /// Only ours.
    pub async fn list_where(
        self,
        wanted: impl Fn(&Bucket) -> bool + Send + 'static,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Bucket>> {
        let (prefix, mut after) = (prefix.to_owned(), after.unwrap_or_default().to_owned());
        let reading = self.metadata.read().await?;
        let found_at = reading.index;
        let finding = self.metadata.ask(reading, move |view| {
            let (mut found, mut step) = (Vec::new(), limit);
            loop {
                let page = query::list_buckets(view, &prefix, &after, step)?;
                let last = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
                found.extend(page.buckets.into_iter().map(|bucket| Bucket::of(bucket, found_at)).filter(&wanted));
                match last {
                    Some(last) if found.len() < limit => after = last,
                    _ => break,
                }
                step = (2 * step).min(PASSED_OVER_MAX.max(limit));
            }
            found.truncate(limit);
            Ok(found)
        });
        finding.await
    }

    /// What a configuration of a bucket says; `None` when there is none of this kind.
    ///
    /// # Errors
    ///
    /// Only ours.
    pub async fn configuration(self, bucket: &Bucket, kind: ConfigurationKind) -> Result<Option<Bytes>> {
        let (id, reading) = (bucket.id, self.metadata.read_since(bucket.found_at).await?);
        self.metadata.ask_little(reading, move |view| query::bucket_configuration(view, id, kind)).await
    }

    /// Sets a configuration of a bucket, or removes it. The caller has checked it.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `EntityTooLarge` (2 MiB).
    pub async fn set_configuration(
        self,
        bucket: &Bucket,
        kind: ConfigurationKind,
        value: Option<Vec<u8>>,
    ) -> Result<()> {
        let command = SetBucketConfiguration { bucket: bucket.id, kind, value };
        self.metadata.propose(Command::SetBucketConfiguration(command)).await?;
        Ok(())
    }

    /// Sets a configuration of a bucket, or removes it, unless any of it was set since `bucket` was read.
    ///
    /// # Errors
    ///
    /// As [`Buckets::set_configuration`]; `ConcurrentChange` when one was: read the bucket and decide again.
    pub async fn change_configuration(
        self,
        bucket: &Bucket,
        kind: ConfigurationKind,
        value: Option<Vec<u8>>,
    ) -> Result<()> {
        let change = SetBucketConfiguration { bucket: bucket.id, kind, value };
        let command = ChangeBucketConfiguration { change, configured: bucket.configured };
        self.metadata.propose(Command::ChangeBucketConfiguration(command)).await?;
        Ok(())
    }

    /// Has a bucket keep the versions of its objects, or not any more.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `InvalidBucketState` for suspending it in a bucket with object lock.
    pub async fn set_versioning(self, bucket: &Bucket, versioning: Versioning) -> Result<()> {
        let command = SetBucketVersioning { bucket: bucket.id, versioning };
        self.metadata.propose(Command::SetBucketVersioning(command)).await?;
        Ok(())
    }

    /// Has the versions of a bucket be locked, which they can be from then on, and sets the default for new ones.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `InvalidBucketState` unless its versioning is enabled.
    pub async fn set_lock(self, bucket: &Bucket, lock: BucketLock) -> Result<()> {
        self.metadata.propose(Command::SetBucketLock(SetBucketLock { bucket: bucket.id, lock })).await?;
        Ok(())
    }

    /// Bounds what a bucket may hold from now on, or not any more: exactly, whoever writes to it where.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn set_quota(self, bucket: &Bucket, quota: Option<Quota>) -> Result<()> {
        self.metadata.propose(Command::SetBucketQuota(SetBucketQuota { bucket: bucket.id, quota })).await?;
        Ok(())
    }

    /// Sets the lifecycle rules of a bucket, or removes them. The caller has checked them.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `EntityTooLarge` (2 MiB).
    pub async fn set_lifecycle(self, bucket: &Bucket, lifecycle: Option<Lifecycle>) -> Result<()> {
        let command = SetLifecycle { bucket: bucket.id, lifecycle };
        self.metadata.propose(Command::SetLifecycle(Box::new(command))).await?;
        Ok(())
    }

    /// Counts a bucket's objects and bytes.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn usage(self, bucket: &Bucket) -> Result<Usage> {
        let (id, reading) = (bucket.id, self.metadata.read_since(bucket.found_at).await?);
        let summary = self.metadata.ask(reading, move |view| query::bucket_usage(view, id)).await?;
        Ok(Usage { objects: summary.objects, bytes: summary.bytes })
    }

    /// How much still fits into a bucket, and what is there: in the bucket where it has a quota, else in the cluster.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn capacity(self, bucket: &Bucket) -> Result<Capacity> {
        let Some(quota) = bucket.quota.and_then(|quota| quota.bytes) else { return Ok(self.cluster.capacity().await) };
        let cluster = self.cluster.shard_capacity().await;
        let used = self.usage(bucket).await?.bytes;
        Ok(Capacity { used, available: quota.saturating_sub(used).min(cluster.available) })
    }
}
