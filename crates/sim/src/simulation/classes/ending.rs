//! The checks of storage classes after all faults have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use meta::record::{PoolState, WriteId};
use meta::{level, query};
use store::tier::{MemoryTier, SweepMode};
use store::{Error, Freshness};

use super::archivist::verify_all;
use super::operator::tier_request;
use super::watch::layouts_at;
use super::{ClassWorkload, shards};
use crate::oracle::Violation;
use crate::simulation::LOOK_PERIOD;
use crate::simulation::client::sleep;
use crate::simulation::door::Node;
use crate::simulation::references::ALL;

impl ClassWorkload {
    /// Checks that the rewriter finishes, that all objects are intact, and that nothing else is stored.
    ///
    /// # Errors
    ///
    /// Returns [`Violation`] if a check fails, or still cannot be made at `deadline`.
    pub(in crate::simulation) async fn look(&self, deadline: Duration) -> Result<(), Violation> {
        self.tier.set_fault(None);
        self.watch_during(self.check_end(deadline)).await
    }

    /// Performs the checks of [`ClassWorkload::look`].
    pub(super) async fn check_end(&self, deadline: Duration) -> Result<(), Violation> {
        self.retry(deadline, "the rewriter does not finish", is_finished).await?;
        let intact = |node: Node| async move { verify_all(&node.store).await.map(Some) };
        self.retry(deadline, "an object of a storage class is unreadable", intact).await??;
        while let Err(difference) = shards::compare(&self.machines).await {
            if deadline < turmoil::elapsed() {
                return Err(Violation(difference));
            }
            sleep(LOOK_PERIOD).await;
        }
        let tier = self.tier.clone();
        self.retry(deadline, "unused data stays at the tier", move |node| is_swept(node, tier.clone())).await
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
pub(in crate::simulation) async fn is_finished(node: Node) -> Result<Option<()>, Error> {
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
