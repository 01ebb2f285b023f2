//! Finds the last backup of each bucket.
//!
//! A backup is made by a client, and the cluster does not know its schedule. Each run leaves a snapshot of every bucket
//! that it has saved completely, for the next run to compare with. That snapshot is the evidence of the backup.

use std::collections::BTreeMap;
use std::time::Duration;

use env::UnixMillis;
use meta::{View, query};
use replication_wire::protocol::SnapshotPin;

use crate::bucket::{Bucket, SNAPSHOT_SEPARATOR};
use crate::error::Result;
use crate::maintenance::Maintenance;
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
        let (reading, now) = (store.metadata().read().await?, store.cluster().clock().now());
        let found_at = reading.index;
        let read = move |view: &dyn View| {
            let (mut ages, mut after) = (BackupAges::default(), Some(String::new()));
            while let Some(from) = after {
                let page = query::list_buckets(view, "", &from, PAGE_SIZE)?;
                after = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
                for bucket in page.buckets {
                    ages.oldest_bucket = ages.oldest_bucket.max(age(bucket.record.created.millis(), now));
                    let holders = ages_by_holder(view, &bucket, now)?;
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

/// Returns, for each holder of pinned snapshots, the age of its oldest snapshot that belongs to a restore point. The
/// oldest counts because, under release 0.6, a killed backup run left a newer one.
fn ages_by_holder(view: &dyn View, bucket: &query::Bucket, now: UnixMillis) -> meta::Result<BTreeMap<u64, Duration>> {
    let mut ages = BTreeMap::<u64, Duration>::new();
    for snapshot in query::snapshots(view, bucket.id, "held-")? {
        let name = snapshot.record.name.rsplit(SNAPSHOT_SEPARATOR).next().unwrap_or_default();
        let Some((holder, found)) = holder_of(name).zip(query::snapshot_by_name(view, bucket.id, name)?) else {
            continue;
        };
        let taken = snapshot.record.created.millis();
        // Locked snapshots are ignored, because later backup runs cannot delete them.
        if found.record.expires.is_some_and(|expires| is_confirmed(taken, expires))
            && found.record.locked_until.is_none()
        {
            let oldest = ages.entry(holder).or_default();
            *oldest = age(taken, now).max(*oldest);
        }
    }
    Ok(ages)
}

fn holder_of(name: &str) -> Option<u64> {
    let digits = name.split('-').nth(1).filter(|_| SnapshotPin::is_name(name))?;
    u64::from_str_radix(digits, 16).ok()
}

fn age(since: UnixMillis, now: UnixMillis) -> Duration {
    Duration::from_millis(now.0.saturating_sub(since.0))
}
