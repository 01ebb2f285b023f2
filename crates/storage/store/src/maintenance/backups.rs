//! Finds the last backup of each bucket.
//!
//! A backup is made by a client, and the cluster does not know its schedule. Each run leaves a snapshot of every bucket
//! that it has saved completely, for the next run to compare with. That snapshot is the evidence of the backup.
//! It expires, because it keeps deleted data. The bucket then stores its holder and its time instead.

use std::collections::BTreeMap;
use std::time::Duration;

use env::UnixMillis;
use meta::command::SetBucketConfiguration;
use meta::record::EXPIRED_BACKUP;
use meta::{Command, View, level, query};
use replication_wire::protocol::SnapshotPin;

use crate::bucket::{Bucket, BucketId, SNAPSHOT_SEPARATOR};
use crate::error::Result;
use crate::maintenance::Maintenance;
use crate::replication::Records;
use crate::replication::backup_term::is_confirmed;

/// Buckets listed per query.
const PAGE_SIZE: usize = 1000;

/// The backup ages of all buckets.
#[derive(Clone, Debug, Default)]
pub struct BackupAges {
    /// Each bucket that has a backup, with the age of its last complete backup for each holder of pinned snapshots.
    pub buckets: Vec<(Bucket, BTreeMap<u64, Duration>)>,
    /// The age of the oldest bucket; zero without buckets.
    pub oldest_bucket: Duration,
}

impl Maintenance {
    /// Returns how old the last backups are.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn backup_ages(&self) -> Result<BackupAges> {
        let store = &self.shared.store;
        let (reading, now) = (store.metadata().read().await?, store.cluster().date());
        let found_at = reading.index;
        let read = move |view: &dyn View| {
            let (mut ages, mut after) = (BackupAges::default(), Some(String::new()));
            while let Some(from) = after {
                let page = query::list_buckets(view, "", &from, PAGE_SIZE)?;
                after = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
                for bucket in page.buckets {
                    ages.oldest_bucket = ages.oldest_bucket.max(age(bucket.record.created.millis(), now));
                    let holders = ages_by_holder(view, bucket.id, now)?;
                    if !holders.is_empty() {
                        ages.buckets.push((Bucket::of(bucket, found_at), holders));
                    }
                }
            }
            Ok(ages)
        };
        store.metadata().query_on(reading, read).await
    }
}

impl Records<'_> {
    /// Returns the holders that [`Maintenance::backup_ages`] finds for a bucket.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn backup_holders(self, bucket: &Bucket) -> Result<Vec<u64>> {
        let id = bucket.id;
        let ages = self.store.metadata().query(move |view| ages_by_holder(view, id, UnixMillis(0))).await?;
        Ok(ages.into_keys().collect())
    }

    /// Removes the record of a backup whose snapshot has expired.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn forget_expired_backup(self, bucket: &Bucket) -> Result<()> {
        self.store.buckets().set_configuration(bucket, EXPIRED_BACKUP, None).await
    }
}

/// Returns the command that must precede the deletion of an expired snapshot, if it is the evidence of a backup.
pub(super) fn remember_expired(view: &dyn View, bucket: &query::Bucket, snapshot: &query::Snapshot) -> Option<Command> {
    let is_wanted = level::EXPIRED_BACKUPS <= view.level() && !bucket.record.is_deleted();
    let (holder, taken) = backup_of(snapshot).filter(|_| is_wanted)?;
    let value = Some([holder.to_be_bytes(), taken.0.to_be_bytes()].concat());
    Some(Command::SetBucketConfiguration(SetBucketConfiguration { bucket: bucket.id, kind: EXPIRED_BACKUP, value }))
}

/// Returns, for each holder of pinned snapshots, the age of its oldest snapshot that belongs to a restore point. The
/// oldest counts because, under release 0.6, a killed backup run left a newer one.
fn ages_by_holder(view: &dyn View, bucket: BucketId, now: UnixMillis) -> meta::Result<BTreeMap<u64, Duration>> {
    let mut ages = BTreeMap::<u64, Duration>::new();
    for snapshot in query::snapshots(view, bucket, "held-")? {
        let found = query::snapshot_by_name(view, bucket, own_name(&snapshot))?;
        if let Some((holder, taken)) = found.as_ref().and_then(backup_of) {
            let oldest = ages.entry(holder).or_default();
            *oldest = age(taken, now).max(*oldest);
        }
    }
    if let Some(expired) = query::bucket_configuration(view, bucket, EXPIRED_BACKUP)?
        && let ([holder, taken], []) = expired.as_chunks::<8>()
    {
        ages.entry(u64::from_be_bytes(*holder)).or_insert(age(UnixMillis(u64::from_be_bytes(*taken)), now));
    }
    Ok(ages)
}

/// Returns the holder and the time of a snapshot that belongs to a restore point. Locked snapshots are ignored, because
/// later backup runs cannot delete them.
fn backup_of(query::Snapshot { bucket, record }: &query::Snapshot) -> Option<(u64, UnixMillis)> {
    let taken = bucket.record.created.millis();
    let is_backup = is_confirmed(taken, record.expires?) && record.locked_until.is_none();
    Some((holder_of(own_name(bucket)).filter(|_| is_backup)?, taken))
}

fn own_name(snapshot: &query::Bucket) -> &str {
    snapshot.record.name.rsplit(SNAPSHOT_SEPARATOR).next().unwrap_or_default()
}

fn holder_of(name: &str) -> Option<u64> {
    let digits = name.split('-').nth(1).filter(|_| SnapshotPin::is_name(name))?;
    u64::from_str_radix(digits, 16).ok()
}

fn age(since: UnixMillis, now: UnixMillis) -> Duration {
    Duration::from_millis(now.0.saturating_sub(since.0))
}
