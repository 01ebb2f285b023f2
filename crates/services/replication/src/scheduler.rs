//! Runs one background loop on the leader for each one-way or two-way replication, and each site that receives
//! identities. Other nodes only compare identity hashes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use env::Task;
use futures_util::future::BoxFuture;
use jobs::JobHandle;
use store::bucket::BucketId;
use tokio::sync::Semaphore;

use crate::error::Result;
use crate::link::{Existing, Link};
use crate::pair::Pair;
use crate::pause;
use crate::site::{Site, Sites};
use crate::stored::Stored;

/// The interval at which the configured sites and replication rules are polled.
const TICK: Duration = Duration::from_secs(1);
/// Maximum number of concurrent replication rounds per site. A slow site does not delay other sites.
const ROUNDS_AT_ONCE: usize = 8;
/// Maximum factor by which consecutive failures lengthen the interval between rounds (linear backoff).
pub(crate) const BACKOFF_MAX: u32 = 4;
/// The interval between the rounds of a replication whose site was removed.
const IDLE_SECONDS: u64 = 3600;

/// The work of one background loop of replication. The loop restarts when this value changes.
#[derive(Clone, PartialEq)]
enum Job {
    Identities(Site),
    CompareIdentities,
    Link { name: String, site: Option<Site>, configuration: Option<String>, existing: Existing },
    Pair { name: String, site: Option<Site>, start: (u128, u64) },
    Paused { bucket: String, id: BucketId, site: Option<Site> },
}

/// A running background loop of replication. Dropping it aborts the task.
struct Running {
    job: Job,
    task: Task,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Job {
    fn site(&self) -> Option<&Site> {
        match self {
            Self::Identities(site) => Some(site),
            Self::CompareIdentities => None,
            Self::Link { site, .. } | Self::Pair { site, .. } | Self::Paused { site, .. } => site.as_ref(),
        }
    }
}

impl Sites {
    /// Runs replication until the future is dropped. Each loop is a part of the job of `handle`.
    pub fn run(self: Arc<Self>, handle: JobHandle) -> BoxFuture<'static, ()> {
        // Boxing the future makes this crate compile the replication rounds, instead of each crate that calls it
        // (decision 0001).
        Box::pin(self.schedule(handle))
    }

    async fn schedule(self: Arc<Self>, handle: JobHandle) {
        let (mut running, mut turns) = (BTreeMap::<String, Running>::new(), BTreeMap::new());
        loop {
            self.env.clock.sleep(TICK).await;
            let Some(jobs) = handle.report(self.jobs().await) else { continue };
            running.retain(|name, running| jobs.get(name) == Some(&running.job));
            for (name, job) in jobs {
                let site = job.site().map(|site| site.name.clone());
                let turns = turns.entry(site).or_insert_with(|| Arc::new(Semaphore::new(ROUNDS_AT_ONCE)));
                running.entry(name).or_insert_with(|| {
                    let task = handle.spawn(Box::pin(self.clone().repeat(handle.part(), job.clone(), turns.clone())));
                    Running { job, task }
                });
            }
        }
    }

    async fn jobs(&self) -> Result<BTreeMap<String, Job>> {
        if !self.store.documents().knows_any("sites/").await? {
            return Ok(BTreeMap::new());
        }
        if !self.store.documents().is_leader() {
            return Ok([(String::new(), Job::CompareIdentities)].into());
        }
        let (sites, links) = (self.all().await?, Stored::<Link>::list(&self.store, Link::PREFIX).await?);
        let (pairs, paused) = (Stored::<Pair>::list(&self.store, Pair::PREFIX).await?, self.pauses().paused().await?);
        let pause = |bucket, id, site: &str, target: &str| {
            let is_paused = paused.contains(&pause::name(id, site, target));
            is_paused.then(|| Job::Paused { bucket, id, site: sites.get(site).cloned() })
        };
        let links = links.into_iter().map(|Stored { name, value, .. }| {
            let Link { bucket, bucket_id, site, target, configuration, existing, .. } = value;
            let job = Job::Link { name: name.clone(), site: sites.get(&site).cloned(), configuration, existing };
            (name, pause(bucket, bucket_id, &site, &target).unwrap_or(job))
        });
        let pairs = pairs.into_iter().map(|Stored { name, value, .. }| {
            let Pair { bucket, bucket_id, site, target, source, starts, .. } = value;
            let job = Job::Pair { name: name.clone(), site: sites.get(&site).cloned(), start: (source, starts) };
            (name, pause(bucket, bucket_id, &site, &target).unwrap_or(job))
        });
        let identities = sites.values().filter(|site| site.options.identities);
        Ok(links
            .chain(pairs)
            .chain(identities.map(|site| (site.name.clone(), Job::Identities(site.clone()))))
            .collect())
    }

    async fn repeat(self: Arc<Self>, part: JobHandle, job: Job, turns: Arc<Semaphore>) {
        let interval = Duration::from_secs(job.site().map_or(IDLE_SECONDS, |site| site.options.every_seconds));
        let mut backoff = 0;
        loop {
            let outcome = match &job {
                Job::Identities(site) => self.send_identities(&site.name).await.map(|()| true),
                Job::CompareIdentities => return self.compare_identities().await,
                Job::Paused { bucket, id, .. } => self.pauses().end_pauses_if_deleted(bucket, *id).await.map(|()| true),
                Job::Link { name, .. } => {
                    let _turn = turns.acquire().await;
                    self.round(name).await
                }
                Job::Pair { name, .. } => {
                    let _turn = turns.acquire().await;
                    self.pair_round(name).await
                }
            };
            if let (Err(error), 0) = (&outcome, backoff) {
                tracing::warn!(site = job.site().map(|site| &site.name), %error, "replication round failed");
            }
            let site = job.site().map_or("that was removed", |site| &site.name);
            match &outcome {
                Ok(true) => part.succeed(),
                Ok(false) => {
                    part.fail(&format!("site {site}: a round is incomplete; see `stonecrop replicate status`"))
                }
                Err(error) => part.fail(&format!("site {site}: {error}")),
            }
            let has_failed = !outcome.unwrap_or(false);
            metrics::counter!("stonecrop_replication_failed_rounds_total").increment(has_failed.into());
            backoff = if has_failed { BACKOFF_MAX.min(backoff + 1) } else { 0 };
            self.env.clock.sleep(interval * backoff.max(1)).await;
        }
    }
}
