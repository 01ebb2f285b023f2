//! Seals and drops closed pools. Only the leader does this.

use std::time::Duration;

use env::Bug;
use meta::command::{DropPool, SealPool};
use meta::query::Classes;
use meta::record::PoolState;
use meta::{Command, Refusal};
use placement::PoolId;

use super::Rewriter;
use super::node_report::{NodeReports, Question};
use crate::error::{ProposeError, Result};
use crate::tier::Backlog;

impl NodeReports {
    /// Returns whether a request may still commit to `pool`.
    pub(super) fn may_write_to(&self, pool: PoolId) -> bool {
        self.silent().next().is_some() || self.reports.values().any(|report| report.pools_in_use.contains(&pool))
    }
}

impl Rewriter {
    /// Deletes the replaced layouts on disks, and seals and drops the closed pools that are ready for it. Returns
    /// whether there was any such work. If there is none, no other node is contacted.
    pub(super) async fn tend_pools(&self) -> Result<bool> {
        let classes = self.classes();
        let listed = self.pools_with_deletions(classes.disk_pools().map(|(pool, ..)| pool).collect()).await?;
        let (mut closed, backlogs) = (self.closed_for(&classes), self.store().tiers().backlogs().await?);
        closed.retain(|(pool, state, _)| *state != PoolState::Sealed || backlogs.get(pool) != Some(&Backlog::Waiting));
        if (listed.is_empty() && closed.is_empty()) || self.store().gate().is_shut().await? {
            return Ok(false);
        }
        let nodes = self.query_nodes(Question::Report).await?;
        if !listed.is_empty()
            && let Some(up_to) = self.switched_up_to(&nodes).await?
        {
            for pool in listed {
                self.free_on_disks(pool, up_to).await?;
            }
        }
        let seal_delay_max = self.store().config().seal_delay_max;
        for (pool, state, age) in closed {
            if state == PoolState::Closed && (!nodes.may_write_to(pool) || seal_delay_max <= age) {
                self.propose_for_pool(Command::SealPool(SealPool { pool })).await?;
            } else if state == PoolState::Sealed && nodes.surveys().any(|survey| survey.proves_empty(pool)) {
                self.drop_pool(pool).await?;
            }
        }
        Ok(true)
    }

    /// Returns the pools that are not open, each with its state and the time since this node first saw it so.
    fn closed_for(&self, classes: &Classes) -> Vec<(PoolId, PoolState, Duration)> {
        let now = self.monotonic();
        let since = &mut self.shared.state.lock().closed_since;
        since.retain(|pool, _| classes.pool(*pool).is_some());
        let closed = classes.pools.iter().filter(|(_, pool)| pool.state != PoolState::Open);
        closed.map(|(id, pool)| (*id, pool.state, now.saturating_sub(*since.entry(*id).or_insert(now)))).collect()
    }

    async fn drop_pool(&self, pool: PoolId) -> Result<()> {
        // The metadata checks the deletion list too. This check only keeps refused commands out of the log.
        let may_drop =
            self.pools_with_deletions(vec![pool]).await?.is_empty() || Bug::DropBeforeDeletions.is_injected();
        let removal = self.propose_for_pool(Command::DropPool(DropPool { pool }));
        if may_drop && self.store().tiers().unmark_after(pool, removal).await? {
            tracing::info!(%pool, "dropped an empty pool");
        }
        Ok(())
    }

    /// Proposes the sealing or the removal of a pool. Returns `false` if the pool is not ready for it, or is gone.
    async fn propose_for_pool(&self, command: Command) -> Result<bool> {
        match self.store().metadata().propose(command).await {
            Ok(_) => Ok(true),
            Err(ProposeError::Refused(Refusal::PoolInUse | Refusal::NoSuchPool)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
