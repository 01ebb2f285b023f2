//! The checks of storage classes after all faults have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use encryption::Protection;
use futures_util::{StreamExt, stream};
use meta::record::{PoolState, WriteId};
use meta::{level, query};
use store::class::{ClassRequest, Consent, StorageClass};
use store::tier::{MemoryTier, SweepMode};
use store::write::put::PutRequest;
use store::{Error, Freshness, GetRequest};

use super::ClassWorkload;
use super::archivist::{content, verify, verify_all};
use super::operator::tier_request;
use super::watch::layouts_at;
use crate::oracle::Violation;
use crate::simulation::LOOK_PERIOD;
use crate::simulation::client::{BUCKET, sleep};
use crate::simulation::door::Node;
use crate::simulation::references::ALL;

/// The size of the object whose download is paused. It has many more stripes than a download reads ahead.
const PAUSED_SIZE: usize = 1_500_000;

impl ClassWorkload {
    /// Checks that the rewriter finishes, that all objects are intact, and that nothing else is stored.
    ///
    /// # Errors
    ///
    /// Returns [`Violation`] if a check fails, or still cannot be made at `deadline`.
    pub(in crate::simulation) async fn look(&self, deadline: Duration) -> Result<(), Violation> {
        self.tier.set_fault(None);
        let checks = async {
            self.retry(deadline, "the rewriter does not finish", is_finished).await?;
            let intact = |node: Node| async move { verify_all(&node.store).await.map(Some) };
            self.retry(deadline, "an object of a storage class is unreadable", intact).await??;
            let tier = self.tier.clone();
            self.retry(deadline, "unused data stays at the tier", move |node| is_swept(node, tier.clone())).await
        };
        tokio::select! {
            biased;
            violation = self.keep_watch() => Err(violation),
            checked = checks => checked,
        }
    }

    /// Pauses a download, rewrites its object, and requires the download to end with the right bytes (I23). The cluster
    /// must be healthy.
    pub(in crate::simulation) async fn pause_download(&self, deadline: Duration) -> Result<(), Violation> {
        let (change, protection) = (self.disk_request(), (self.rng.below(2) == 0).then_some(Protection::S3));
        let download = self.machines[0].door.visit(move |node| download_across(node, change, protection));
        match tokio::time::timeout(deadline, download).await {
            Ok(Ok(Ok(verified))) => verified,
            // The upgrade was never finished, or a disk is still being drained.
            Ok(Ok(Err(Error::UpgradeUnfinished | Error::ClassRefused { .. }))) => Ok(()),
            failed => Err(Violation(format!("a download did not survive the rewrite of its object: {failed:?}"))),
        }
    }

    /// Repeats `check` on random machines until it has a result.
    async fn retry<T, F>(
        &self,
        deadline: Duration,
        failure: &str,
        check: impl Fn(Node) -> F + Clone + Send + 'static,
    ) -> Result<T, Violation>
    where
        T: std::fmt::Debug + Send + 'static,
        F: Future<Output = Result<Option<T>, Error>> + Send + 'static,
    {
        loop {
            match self.any_machine().door.visit(check.clone()).await {
                Ok(Ok(Some(result))) => return Ok(result),
                last if deadline < turmoil::elapsed() => {
                    let report = |node: Node| async move { node.maintenance.rewriter().report(Freshness::Now).await };
                    return Err(Violation(format!("{failure}: {last:?}; {:?}", self.visit(report).await)));
                }
                _ => sleep(LOOK_PERIOD).await,
            }
        }
    }
}

/// Returns `Some` once the rewriter reports that it has finished, and the metadata shows the same.
async fn is_finished(node: Node) -> Result<Option<()>, Error> {
    if !node.maintenance.rewriter().report(Freshness::Now).await?.is_finished {
        return Ok(None);
    }
    let view = node.cluster.consensus().read().await?.view;
    let (classes, now) = (query::classes(view.as_ref())?, node.cluster.confirmed_time());
    let (writes, _) = query::live_writes(view.as_ref(), None, ALL)?;
    let mut is_done = writes.iter().all(|write| {
        write.layout.pool().is_none_or(|pool| pool == classes.home(write.class, write.restored_until, now))
    });
    for (&id, pool) in &classes.pools {
        is_done &= pool.state == PoolState::Open && query::deletions(view.as_ref(), id, u64::MAX, None, 1)?.is_empty();
    }
    Ok(is_done.then_some(()))
}

/// Sweeps the tier. Returns `Some` if it then holds exactly the live layouts that the metadata places there.
async fn is_swept(node: Node, tier: MemoryTier) -> Result<Option<()>, Error> {
    if node.store.require_level(level::CLASSES).is_ok() {
        node.store.tiers().sweep(&tier_request(), SweepMode::Delete).await?;
    }
    let (writes, _) = query::live_writes(node.cluster.consensus().read().await?.view.as_ref(), None, ALL)?;
    let layouts = writes.into_iter().map(|write| write.layout).filter(|layout| layout.is_at_tier());
    Ok((layouts.map(|layout| layout.write_id).collect::<BTreeSet<WriteId>>() == layouts_at(&tier)).then_some(()))
}

async fn download_across(
    node: Node,
    change: ClassRequest,
    protection: Option<Protection>,
) -> Result<Result<(), Violation>, Error> {
    let (store, (user_metadata, body)) = (&node.store, content(1, PAUSED_SIZE));
    let bucket = store.buckets().find(BUCKET).await?;
    let request = PutRequest { protection, user_metadata, ..PutRequest::default() };
    store.put_object(&bucket, "paused", request, Box::new(body)).await?;
    // A read includes only the writes that precede the lookup of its bucket.
    let bucket = store.buckets().find(BUCKET).await?;
    let mut reader = store.get_object(&bucket, "paused", GetRequest::default()).await?;
    let first = reader.body.next().await;
    store.classes().set(StorageClass::Standard, &change, Consent::LowerTolerance).await?;
    while is_finished(node.clone()).await?.is_none() {
        sleep(LOOK_PERIOD).await;
    }
    reader.body = Box::pin(stream::iter(first).chain(reader.body));
    verify(reader).await
}
