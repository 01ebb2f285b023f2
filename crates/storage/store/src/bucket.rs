//! Bucket operations and bucket configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::{Capacity, Cluster};
use env::UnixMillis;
use meta::command::{
    ChangeBucketConfiguration, CreateBucket, DeleteBucket, DropReason, DropSnapshot, Guard, SetBucketConfiguration,
    SetBucketLock, SetBucketQuota, SetBucketVersioning, SetLifecycle,
};
pub use meta::command::{SNAPSHOT_COUNT_MAX, SNAPSHOT_SEPARATOR, SNAPSHOT_TOTAL_MAX};
pub use meta::query::IncompleteUploads;
use meta::record::BucketRecord;
pub use meta::record::{BucketLock, ConfigurationKind, DefaultRetention, Hlc, Quota, RetentionPeriod, Versioning};
pub use meta::{BucketId, deleted};
use meta::{Command, Reading, level, query, warehouse};
use replication_wire::settings::is_listed;

use crate::error::{Error, Result};
use crate::events::Cause;
use crate::lifecycle::Lifecycle;
use crate::metadata::Metadata;
use crate::replication::refuse_merge_base;

/// Maximum number of buckets that a filtered bucket listing reads in one step, unless the requested limit is larger.
const PASSED_OVER_MAX: usize = 1000;

/// A bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bucket {
    /// The bucket's unique id. A bucket that is created again under the same name gets a new id.
    pub id: BucketId,
    /// Its name.
    pub name: String,
    /// The time at which the bucket was created.
    pub created: UnixMillis,
    /// The location constraint that the bucket was created with; `None` is the default region.
    pub region: Option<String>,
    /// Canonical id of the account that owns the bucket.
    pub owner: String,
    /// The time at which any configuration of the bucket was last set or removed. The configurations are unchanged as
    /// long as this value is.
    pub configured: Hlc,
    /// The bucket's versioning state. `None` if versioning was never enabled.
    pub versioning: Option<Versioning>,
    /// The bucket's Object Lock configuration; `None` if its versions cannot be locked.
    pub lock: Option<BucketLock>,
    /// The bucket's quota. `None` means unlimited.
    pub quota: Option<Quota>,
    /// The start time of the bucket's migration from another store. `None` if it has no migration source.
    pub shadow: Option<Hlc>,
    /// Whether the bucket has notification rules or a change feed.
    pub has_consumers: bool,
    /// The details of the current request, to include in events. The caller sets it only if `has_consumers` is true.
    pub cause: Option<Arc<Cause>>,
    /// The condition for changes of configurations through this handle. See [`Buckets::configuration_for_update`].
    pub guard: Option<Arc<Guard>>,
    /// For a snapshot, the bucket that it was taken of. A snapshot is read-only.
    pub snapshot_of: Option<BucketId>,
    /// The bucket from which this bucket descends through snapshots and forks, which can be itself. The encryption keys
    /// of its objects are bound to that id.
    pub origin: BucketId,
    /// The bucket's epoch. A [`Change`](crate::change::Change) takes effect only while it is unchanged.
    pub epoch: u64,
    /// The log index of the view in which the bucket was looked up. Reads in the bucket use a view at least as new.
    pub found_at: u64,
}

/// The parameters of a new bucket.
#[derive(Clone, Debug)]
pub struct NewBucket {
    /// Its name.
    pub name: String,
    /// Canonical id of the account that will own the new bucket.
    pub owner: String,
    /// Location constraint of the new bucket; `None` is the default region.
    pub region: Option<String>,
    /// Whether Object Lock is enabled, which also enables versioning.
    pub has_lock: bool,
    /// Its initial configurations.
    pub configurations: BTreeMap<ConfigurationKind, Vec<u8>>,
}

impl NewBucket {
    /// Returns the parameters of a bucket with default settings.
    pub fn new(name: &str, owner: &str) -> Self {
        let (name, owner) = (name.to_owned(), owner.to_owned());
        Self { name, owner, region: None, has_lock: false, configurations: BTreeMap::new() }
    }
}

/// The usage of one bucket or of all. It is exact for one view, and comes from the summaries in the metadata tree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of objects. A key counts once, regardless of its versions.
    pub objects: u64,
    /// Total size of all versions of the objects, in bytes.
    pub bytes: u64,
    /// The incomplete multipart uploads. `bytes` does not include their parts.
    pub uploads: IncompleteUploads,
}

impl Bucket {
    /// Returns a handle to the same bucket whose operations never consult the migration source.
    #[must_use]
    pub fn without_shadow(&self) -> Self {
        Self { shadow: None, ..self.clone() }
    }

    /// Returns an identifier that also distinguishes the bucket from those of other clusters.
    pub fn fingerprint(&self) -> String {
        format!("{}-{}", self.id.0, self.created.0)
    }

    pub(crate) fn cause(&self) -> Option<&Cause> {
        self.cause.as_deref()
    }

    /// Attaches the handle's guard, if it has one, to a command that sets a configuration or deletes the bucket.
    pub(crate) fn guarded(&self, command: Command) -> Command {
        match self.guard.as_deref() {
            Some(guard) => command.guarded_by(guard.clone()),
            None => command,
        }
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
            guard: None,
            snapshot_of,
            origin: origin.unwrap_or(bucket.id),
            epoch: bucket.record.epoch,
            found_at,
        }
    }

    /// Returns whether this is a deleted bucket or a snapshot of one.
    pub fn is_deleted(&self) -> bool {
        self.name.starts_with(deleted::PREFIX)
    }

    /// Returns the bucket's name without the snapshot suffix, and without the additions that mark a deleted bucket.
    pub fn plain_name(&self) -> &str {
        let of_snapshot = self.snapshot_of.and_then(|_| self.name.rsplit_once(SNAPSHOT_SEPARATOR));
        let name = of_snapshot.map_or(self.name.as_str(), |(bucket, _)| bucket);
        deleted::former_name(name).unwrap_or(name)
    }
}

/// Creates, looks up, configures and deletes buckets.
#[derive(Clone, Copy)]
pub struct Buckets<'a> {
    pub(crate) metadata: &'a Metadata,
    pub(crate) cluster: &'a Cluster,
}

impl Buckets<'_> {
    /// Creates a bucket. The caller must have validated the parameters.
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

    /// Deletes an empty bucket and keeps its snapshots, or deletes a snapshot with its contents.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `BucketNotEmpty`, `HasSnapshots`, `SnapshotLocked`; `InvalidBucketState` during a migration,
    /// or for a snapshot that two-way replication needs.
    pub async fn delete(self, bucket: &Bucket) -> Result<()> {
        // Report a running migration first. The delete command would report `BucketNotEmpty`, and the client would
        // delete the objects only to fail again.
        if bucket.shadow.is_some() {
            return Err(meta::Refusal::Shadowing.into());
        }
        refuse_merge_base(self.metadata, bucket).await?;
        let command = match bucket.snapshot_of {
            Some(_) => Command::DropSnapshot(DropSnapshot { snapshot: bucket.id, reason: DropReason::Requested }),
            None => bucket.guarded(Command::DeleteBucket(DeleteBucket { bucket: bucket.id })),
        };
        self.metadata.propose(command).await?;
        Ok(())
    }

    /// Deletes a bucket with all its objects atomically.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `HasSnapshots`, `SnapshotLocked`, `Locked` if it has object lock, `UpgradeUnfinished`.
    pub async fn remove(self, bucket: &Bucket) -> Result<()> {
        self.metadata.propose(bucket.guarded(Command::RemoveBucket(DeleteBucket { bucket: bucket.id }))).await?;
        Ok(())
    }

    /// Returns the current state of the bucket that a snapshot was taken of.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket` unless `bucket` is a snapshot.
    pub async fn source_of(self, bucket: &Bucket) -> Result<Bucket> {
        let source = bucket.snapshot_of.ok_or(Error::NoSuchBucket)?;
        let reading = self.metadata.read_since(bucket.found_at).await?;
        let found_at = reading.index;
        let record = self.metadata.query_small(reading, move |view| query::bucket_by_id(view, source)).await?;
        let record = record.ok_or(Error::NoSuchBucket)?;
        Ok(Bucket::of(query::Bucket { id: source, record }, found_at))
    }

    /// Looks up a bucket by name. Operations on the result apply to exactly this bucket or fail with `NoSuchBucket`.
    /// They never reach a newer bucket of the same name.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn find(self, name: &str) -> Result<Bucket> {
        let reading = self.metadata.read().await?;
        self.find_in(reading, name).await
    }

    /// Like [`Buckets::find`], but uses any view at least as new as `index`. This saves a read index round trip for a
    /// request that has already made one.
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
        let bucket = self.metadata.query_small(reading, move |view| query::bucket(view, &name)).await?;
        bucket.map(|bucket| Bucket::of(bucket, found_at)).ok_or(Error::NoSuchBucket)
    }

    /// Lists at most `limit` buckets whose names start with `prefix` and sort after `after`, in order of name.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn list(self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Vec<Bucket>> {
        let (prefix, after) = (prefix.to_owned(), after.unwrap_or_default().to_owned());
        let reading = self.metadata.read().await?;
        let found_at = reading.index;
        let page =
            self.metadata.query_on(reading, move |view| query::list_buckets(view, &prefix, &after, limit)).await?;
        Ok(page.buckets.into_iter().map(|bucket| Bucket::of(bucket, found_at)).collect())
    }

    /// Like [`Buckets::list`], but returns only buckets that satisfy `wanted`. It scans one view of the metadata in
    /// pages of growing size.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn list_where(
        self,
        wanted: impl Fn(&Bucket) -> bool + Send + 'static,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Bucket>> {
        self.scan(query::list_buckets, wanted, (prefix, after), limit).await
    }

    /// Like [`Buckets::list_where`], for the buckets of the account with the canonical id `owner`. Its cost does not
    /// depend on the buckets of other accounts.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn list_owned(
        self,
        owner: &str,
        wanted: impl Fn(&Bucket) -> bool + Send + 'static,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Bucket>> {
        let [listed, owner] = [owner; 2].map(str::to_owned);
        let list = move |view: &dyn meta::View, prefix: &str, after: &str, limit| {
            query::list_buckets_for(view, &listed, prefix, after, limit)
        };
        self.scan(list, move |bucket| bucket.owner == owner && wanted(bucket), (prefix, after), limit).await
    }

    async fn scan(
        self,
        list: impl Fn(&dyn meta::View, &str, &str, usize) -> meta::Result<query::BucketPage> + Send + 'static,
        wanted: impl Fn(&Bucket) -> bool + Send + 'static,
        (prefix, after): (&str, Option<&str>),
        limit: usize,
    ) -> Result<Vec<Bucket>> {
        let (prefix, mut after) = (prefix.to_owned(), after.unwrap_or_default().to_owned());
        let reading = self.metadata.read().await?;
        let found_at = reading.index;
        let finding = self.metadata.query_on(reading, move |view| {
            let (mut found, mut step) = (Vec::new(), limit);
            loop {
                let page = list(view, &prefix, &after, step)?;
                let last = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
                found.extend(page.buckets.into_iter().map(|bucket| Bucket::of(bucket, found_at)).filter(&wanted));
                match last {
                    Some(last) if found.len() < limit => after = last,
                    _ => break,
                }
                step = step.saturating_mul(2).min(PASSED_OVER_MAX.max(limit));
            }
            found.truncate(limit);
            Ok(found)
        });
        finding.await
    }

    /// Returns a bucket's configuration of this kind, or `None` if it has none.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn configuration(self, bucket: &Bucket, kind: ConfigurationKind) -> Result<Option<Bytes>> {
        let (id, reading) = (bucket.id, self.metadata.read_since(bucket.found_at).await?);
        self.metadata.query_small(reading, move |view| query::bucket_configuration(view, id, kind)).await
    }

    /// Returns a configuration, and a handle through which a change fails with `ConcurrentChange` once that
    /// configuration is different. Below the feature level of guards, such a change is unconditional.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn configuration_for_update(
        self,
        bucket: &Bucket,
        kind: ConfigurationKind,
    ) -> Result<(Option<Bytes>, Bucket)> {
        let (id, reading) = (bucket.id, self.metadata.read_since(bucket.found_at).await?);
        let read = move |view: &dyn meta::View| {
            let guard = (level::GUARDS <= view.level()).then(|| query::configuration_guard(view, id, &[kind]));
            Ok((query::bucket_configuration(view, id, kind)?, guard.transpose()?))
        };
        let (stored, guard) = self.metadata.query_on(reading, read).await?;
        Ok((stored, Bucket { guard: guard.map(Arc::new), ..bucket.clone() }))
    }

    /// Sets or removes a configuration of a bucket. The caller must have validated it.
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
        let command = set_configuration(bucket, kind, value);
        self.metadata.propose(bucket.guarded(Command::SetBucketConfiguration(command))).await?;
        Ok(())
    }

    /// Sets or removes a configuration of a bucket, unless any of its configurations has changed since `bucket` was
    /// read (compare-and-swap).
    ///
    /// # Errors
    ///
    /// Those of [`Buckets::set_configuration`]. `ConcurrentChange` after such a change: read the bucket again and
    /// retry.
    pub async fn change_configuration(
        self,
        bucket: &Bucket,
        kind: ConfigurationKind,
        value: Option<Vec<u8>>,
    ) -> Result<()> {
        let change = set_configuration(bucket, kind, value);
        let command = ChangeBucketConfiguration { change, configured: bucket.configured };
        self.metadata.propose(Command::ChangeBucketConfiguration(command)).await?;
        Ok(())
    }

    /// Enables or suspends versioning.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `InvalidBucketState` for suspending it in a bucket with object lock.
    pub async fn set_versioning(self, bucket: &Bucket, versioning: Versioning) -> Result<()> {
        let command = SetBucketVersioning { bucket: bucket.id, versioning };
        self.metadata.propose(Command::SetBucketVersioning(command)).await?;
        Ok(())
    }

    /// Enables Object Lock permanently, and sets the default retention for new versions.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `InvalidBucketState` unless its versioning is enabled.
    pub async fn set_lock(self, bucket: &Bucket, lock: BucketLock) -> Result<()> {
        self.metadata.propose(Command::SetBucketLock(SetBucketLock { bucket: bucket.id, lock })).await?;
        Ok(())
    }

    /// Sets or removes the quota of a bucket. The quota is enforced exactly, for writes through any node.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn set_quota(self, bucket: &Bucket, quota: Option<Quota>) -> Result<()> {
        self.metadata.propose(Command::SetBucketQuota(SetBucketQuota { bucket: bucket.id, quota })).await?;
        Ok(())
    }

    /// Sets or removes the lifecycle rules of a bucket. The caller must have validated them.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `EntityTooLarge` (2 MiB); `InvalidRequest` for a rule that would expire the files of tables.
    pub async fn set_lifecycle(self, bucket: &Bucket, lifecycle: Option<Lifecycle>) -> Result<()> {
        // The check need not be atomic with the change, because expiration itself skips tables.
        if let Some(Lifecycle { rules, .. }) = &lifecycle {
            let (id, rules, reading) = (bucket.id, rules.clone(), self.metadata.read_since(bucket.found_at).await?);
            if self.metadata.query_small(reading, move |view| warehouse::would_expire_tables(view, id, &rules)).await? {
                return Err(Error::InvalidRequest(
                    "The bucket has a table catalog. A lifecycle rule that expires current objects needs a prefix that \
                     overlaps neither 'tables/' nor the location of a table",
                ));
            }
        }
        self.inherit_lifecycle(bucket, lifecycle).await
    }

    /// Like [`Buckets::set_lifecycle`], but accepts rules that overlap tables. A promotion or a restore from a backup
    /// must not fail at its last step.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `EntityTooLarge` (2 MiB).
    pub async fn inherit_lifecycle(self, bucket: &Bucket, lifecycle: Option<Lifecycle>) -> Result<()> {
        let command = SetLifecycle { bucket: bucket.id, lifecycle };
        self.metadata.propose(bucket.guarded(Command::SetLifecycle(Box::new(command)))).await?;
        Ok(())
    }

    /// Counts a bucket's objects and bytes.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn usage(self, bucket: &Bucket) -> Result<Usage> {
        let (id, reading) = (bucket.id, self.metadata.read_since(bucket.found_at).await?);
        let count =
            move |view: &dyn meta::View| Ok((query::bucket_usage(view, id)?, query::incomplete_uploads(view, id)?));
        let (summary, uploads) = self.metadata.query_on(reading, count).await?;
        Ok(Usage { objects: summary.objects, bytes: summary.bytes, uploads })
    }

    /// Returns all buckets, ordered by name, each with its usage at the time it was read.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn all_with_usage(self) -> Result<Vec<(Bucket, Usage)>> {
        const PAGE_SIZE: usize = 1000;
        let (mut found, mut after) = (Vec::new(), None::<String>);
        loop {
            let page = self.list("", after.as_deref(), PAGE_SIZE).await?;
            after = page.last().filter(|_| page.len() == PAGE_SIZE).map(|last| last.name.clone());
            found.extend(self.with_usage(page).await?);
            if after.is_none() {
                return Ok(found);
            }
        }
    }

    /// Returns each of `buckets` with its usage. A bucket that has since been deleted is left out.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn with_usage(self, buckets: Vec<Bucket>) -> Result<Vec<(Bucket, Usage)>> {
        let mut found = Vec::new();
        for bucket in buckets {
            match self.usage(&bucket).await {
                Ok(usage) => found.push((bucket, usage)),
                Err(Error::NoSuchBucket) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(found)
    }

    /// Returns the used and available bytes: those of the bucket if it has a byte quota, otherwise those of the
    /// cluster.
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

fn set_configuration(bucket: &Bucket, kind: ConfigurationKind, value: Option<Vec<u8>>) -> SetBucketConfiguration {
    debug_assert!(is_listed(kind.0.get()), "list {kind:?} in replication_wire::settings, for backups and replicas");
    SetBucketConfiguration { bucket: bucket.id, kind, value }
}
