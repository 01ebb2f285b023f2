//! [`Reports`]: the replication and the backups of all buckets, read from the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use admin::ServiceReports;
use admin_wire::services::{Backups, LastBackup, ListedLink, ListedReplica, ListedSite, Replications};
use futures_util::future::{BoxFuture, join_all};
use futures_util::{FutureExt, TryFutureExt};
use replication::{Result, Sites, Summary};
use store::bucket::Bucket;
use store::{Maintenance, Store};

/// The age at which a backup is overdue without `--backup-max-age`. Weekly backups stay below it.
pub(crate) const BACKUP_AGE_DEFAULT: Duration = Duration::from_secs(8 * 24 * 3600);
/// The number of buckets that are read concurrently, so that they share a read index.
const BUCKETS_AT_ONCE: usize = 64;

/// The sources of the reports.
pub(crate) struct Reports {
    pub(crate) store: Store,
    pub(crate) sites: Arc<Sites>,
    pub(crate) maintenance: Maintenance,
    pub(crate) backup_age_max: Duration,
}

impl ServiceReports for Reports {
    fn replications(&self, buckets: Vec<Bucket>) -> BoxFuture<'_, store::Result<Replications>> {
        self.find_replications(buckets).map_err(store_error).boxed()
    }

    fn backups(&self, buckets: Vec<Bucket>) -> BoxFuture<'_, store::Result<Backups>> {
        self.find_backups(buckets).map_err(store_error).boxed()
    }
}

impl Reports {
    async fn find_replications(&self, mut buckets: Vec<Bucket>) -> Result<Replications> {
        let mut errors = BTreeMap::from_iter(self.sites.failing_identities().await?);
        let mut sites = Vec::new();
        for (name, options) in self.sites.options().await? {
            let error = errors.remove(&name);
            sites.push(ListedSite {
                name,
                url: options.url,
                plain: options.plain,
                identities: options.identities,
                error,
            });
        }
        let (mut links, mut coordinated) = (Vec::new(), BTreeSet::new());
        for Summary { bucket, site, target, is_two_way, is_paused, failure } in self.sites.summaries().await? {
            coordinated.extend(is_two_way.then(|| bucket.clone()));
            links.push(ListedLink { bucket, site, target, two_way: is_two_way, paused: is_paused, error: failure });
        }
        links.sort_by(|one, other| one.bucket.cmp(&other.bucket));
        buckets.retain(|bucket| !coordinated.contains(&bucket.name));
        let mut replicas = Vec::new();
        for batch in buckets.chunks(BUCKETS_AT_ONCE) {
            for replica in join_all(batch.iter().map(|bucket| self.replica(bucket))).await {
                replicas.extend(replica?);
            }
        }
        Ok(Replications { sites, links, replicas })
    }

    async fn replica(&self, bucket: &Bucket) -> Result<Option<ListedReplica>> {
        let pairing = match self.store.records().pairing(bucket).await {
            Err(store::Error::NoSuchBucket) => return Ok(None),
            pairing => pairing?,
        };
        let replica = || ListedReplica { bucket: bucket.name.clone(), two_way: pairing.is_paired };
        Ok(pairing.description.binding.is_some().then(replica))
    }

    async fn find_backups(&self, buckets: Vec<Bucket>) -> Result<Backups> {
        let mut ages = BTreeMap::new();
        for batch in self.maintenance.backup_ages().await?.buckets.chunks(BUCKETS_AT_ONCE) {
            let found = join_all(batch.iter().map(|(bucket, holders)| backup_age(&self.sites, bucket, holders))).await;
            for ((bucket, _), age) in batch.iter().zip(found) {
                ages.extend(age?.map(|age| (bucket.id.0, age)));
            }
        }
        let last = |bucket: Bucket| {
            let age = ages.get(&bucket.id.0);
            let overdue = age.is_some_and(|age| self.backup_age_max < *age);
            LastBackup { bucket: bucket.name, age_seconds: age.map(Duration::as_secs), overdue }
        };
        Ok(Backups { age_seconds_max: self.backup_age_max.as_secs(), buckets: buckets.into_iter().map(last).collect() })
    }
}

/// Returns the lowest age among the `holders` that are backups. A site can be configured to keep its snapshots as long
/// as a backup does.
pub(crate) async fn backup_age(
    sites: &Sites,
    bucket: &Bucket,
    holders: &BTreeMap<u64, Duration>,
) -> Result<Option<Duration>> {
    let mut newest = None;
    for (&holder, &age) in holders {
        if newest.is_none_or(|newest| age < newest) && !sites.is_holder(bucket, holder).await? {
            newest = Some(age);
        }
    }
    Ok(newest)
}

fn store_error(error: replication::Error) -> store::Error {
    match error {
        replication::Error::Store(error) => error,
        error => store::Error::Unavailable { reason: error.to_string() },
    }
}
