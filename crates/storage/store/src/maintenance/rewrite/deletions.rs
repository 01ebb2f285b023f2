//! Deletes the layouts on the deletion lists of the pools. Only the leader does this.
//!
//! A replaced layout is deleted only when every node has its switch on all working metadata mirrors. No node's metadata
//! can then name a deleted layout, even after a take-over. There is no timeout. On disks, readers are not waited
//! for, because they continue from the new layout. The list of a tier also has retired layouts, which have no
//! successor, so its deletions wait for earlier reads. They also wait for their quarantine (I33).

use std::collections::BTreeSet;

use env::Bug;
use futures_util::future::join_all;
use meta::command::FreeLayouts;
use meta::record::{DeletionId, PoolState, Segment};
use meta::{Command, View, query};
use placement::PoolId;

use super::Rewriter;
use super::node_report::{NodeReports, Question};
use crate::error::{Error, Result};
use crate::gate::TierPermit;
use crate::tier::{self, Backlog};

/// Layouts on disks that are deleted in one step and freed in one command.
const PAGE_SIZE: usize = 512;

/// Layouts at a tier that are deleted concurrently.
const TIER_PAGE_SIZE: usize = 16;

impl NodeReports {
    /// Returns the log index up to which every staying node has all switches, or `None` if one did not respond.
    fn switched_everywhere(&self) -> Option<u64> {
        let all_respond = self.silent().next().is_none() || Bug::SilentNodeIgnored.is_injected();
        // A node that joins after `index` was not asked, so later switches have to wait for the next query.
        all_respond.then(|| self.of_staying().map(|report| report.mirrored_index).fold(self.index, u64::min))
    }
}

impl Rewriter {
    /// Returns the log index up to which the `nodes` and the copies on storage nodes have all switches (I37).
    pub(super) async fn switched_up_to(&self, nodes: &NodeReports) -> Result<Option<u64>> {
        let Some(index) = nodes.switched_everywhere() else { return Ok(None) };
        self.store().cluster().copied_up_to(index).await.map(Some).map_err(Error::of_document)
    }

    /// Returns those of `pools` whose deletion list is not empty in this node's newest view. It contacts no other node.
    pub(super) async fn pools_with_deletions(&self, pools: Vec<PoolId>) -> Result<Vec<PoolId>> {
        let look = move |view: &dyn View| {
            let mut found = Vec::new();
            for &pool in &pools {
                found.extend(query::deletions(view, pool, u64::MAX, None, 1)?.first().map(|_| pool));
            }
            Ok(found)
        };
        self.store().metadata().query_small(self.store().cluster().consensus().newest(), look).await
    }

    /// Deletes the shards of the layouts that entered the deletion list of `pool` up to the log index `up_to`. The
    /// shards on unreachable disks are collected later as orphans.
    pub(super) async fn free_on_disks(&self, pool: PoolId, up_to: u64) -> Result<()> {
        loop {
            let read = move |view: &dyn View| query::deletions(view, pool, up_to, None, PAGE_SIZE);
            let (ids, layouts): (Vec<DeletionId>, _) = self.store().metadata().query(read).await?.into_iter().unzip();
            if ids.is_empty() {
                return Ok(());
            }
            let Some(permit) = self.store().gate().permit().await? else { return Ok(()) };
            self.shared.garbage_collector.delete_layouts(permit, layouts).await;
            self.free(ids).await?;
        }
    }

    /// Renews the markers, and deletes the layouts that are due at all tiers. A tier that fails does not hold up the
    /// others. Returns the first failure, as a phrase.
    pub(super) async fn free_at_tiers(&self) -> Result<Option<String>> {
        let unmarked = self.store().tiers().renew_markers().await?;
        let due = |(pool, backlog)| if let Backlog::Due(index) = backlog { Some((pool, index)) } else { None };
        let tiers = Vec::from_iter(self.store().tiers().backlogs().await?.into_iter().filter_map(due));
        let is_idle = tiers.is_empty() || self.store().gate().is_shut().await?;
        let switched =
            if is_idle { None } else { self.switched_up_to(&self.query_nodes(Question::Report).await?).await? };
        let (mut failure, mut wait, mut failing) = (None, None, BTreeSet::new());
        if let Some(switched) = switched
            && let Some(elsewhere) = self.store().cluster().read_watermark_elsewhere().await
        {
            let up_to = switched.min(elsewhere).min(self.store().metadata().read_watermark());
            wait = (up_to < switched).then(|| "earlier downloads are still running".to_owned());
            let deletions: Vec<_> = tiers.iter().map(|(pool, due)| self.free_at_tier(*pool, up_to.min(*due))).collect();
            for (freed, (pool, _)) in join_all(deletions).await.into_iter().zip(tiers) {
                let Some(error) = freed? else { continue };
                failure.get_or_insert_with(|| format!("old copies cannot be deleted ({error})"));
                failing.insert(pool);
            }
        }
        let (now, mut state) = (self.monotonic(), self.shared.state.lock());
        state.undeletable_since.retain(|pool, _| failing.contains(pool));
        for pool in failing {
            state.undeletable_since.entry(pool).or_insert(now);
        }
        state.deletion_obstacle = failure.clone().or(wait);
        Ok(failure.or(unmarked))
    }

    /// Returns whether `pool` is closed, and its tier has refused deletions for so long that it is probably gone.
    fn is_given_up(&self, pool: PoolId) -> bool {
        let since = self.shared.state.lock().undeletable_since.get(&pool).copied();
        let is_overdue =
            since.is_some_and(|since| since + self.store().config().deletion_delay_max <= self.monotonic());
        is_overdue && self.classes().pool(pool).is_some_and(|pool| pool.state != PoolState::Open)
    }

    /// Deletes the listed layouts of one tier, and frees those that the tier confirms. Returns the last error of the
    /// tier. It stops after a step in which every deletion has failed. A removed tier keeps the objects that another
    /// store may need.
    async fn free_at_tier(&self, pool: PoolId, up_to: u64) -> Result<Option<Error>> {
        let Some(url) = self.classes().tier(pool).map(|tier| tier.url.clone()) else { return Ok(None) };
        let is_open = self.classes().pool(pool).is_some_and(|pool| pool.state == PoolState::Open);
        let (mut after, mut failure, mut is_abandoned) = (None, None, false);
        loop {
            let read = move |view: &dyn View| query::deletions(view, pool, up_to, after, TIER_PAGE_SIZE);
            let page: Vec<(DeletionId, Segment)> = self.store().metadata().query(read).await?;
            let Some((last, _)) = page.last() else { return Ok(failure) };
            if self.store().gate().is_shut().await? {
                return Ok(failure);
            }
            let is_first = after.replace(*last).is_none();
            if is_abandoned {
                self.free(page.into_iter().map(|(id, _)| id).collect()).await?;
                continue;
            }
            let checked = if is_first { self.store().tiers().check_markers(pool).await } else { Ok(()) };
            let mut freed = Vec::new();
            let is_shared = match (self.store().gate().permit_at_tier(&url).await?, checked) {
                (TierPermit::Held, _) => false,
                (TierPermit::Shared(_), _) => true,
                (TierPermit::Granted(_), Err(error)) => {
                    failure = Some(error);
                    false
                }
                (TierPermit::Granted(permit), Ok(())) => {
                    let deletions: Vec<_> =
                        page.iter().map(|(_, layout)| tier::delete(self.store().bodies(), &permit, layout)).collect();
                    for (deleted, (id, _)) in join_all(deletions).await.into_iter().zip(&page) {
                        match deleted {
                            Err(error) if !Bug::TierDeleteForgotten.is_injected() => failure = Some(error),
                            _ => freed.push(*id),
                        }
                    }
                    false
                }
            };
            if !freed.is_empty() {
                self.free(freed).await?;
            } else if (is_shared && !is_open) || self.is_given_up(pool) {
                let error = failure.take().map(|error| error.to_string());
                tracing::warn!(error, "leaving unused objects at a removed tier, for `stonecrop admin class sweep`");
                (after, is_abandoned) = (None, true);
            } else {
                return Ok(failure);
            }
        }
    }

    async fn free(&self, layouts: Vec<DeletionId>) -> Result<()> {
        let count = layouts.len() as u64;
        self.store().metadata().propose(Command::FreeLayouts(FreeLayouts { layouts })).await?;
        metrics::counter!("stonecrop_layouts_freed_total").increment(count);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use placement::NodeId;

    use super::super::node_report::NodeReport;
    use super::*;

    fn switched(index: u64, staying: &[u64], mirrored: &[(u64, u64)]) -> Option<u64> {
        let report = |&(node, mirrored_index)| (NodeId(node), NodeReport { mirrored_index, ..NodeReport::default() });
        let (reports, staying) = (mirrored.iter().map(report).collect(), staying.iter().copied().map(NodeId).collect());
        NodeReports { index, reports, staying, rate_max: None }.switched_everywhere()
    }

    #[test]
    fn deletion_waits_for_every_node_that_stays() {
        assert_eq!(switched(50, &[1, 2, 3], &[(1, 50), (2, 40), (3, 45)]), Some(40));
        assert_eq!(switched(50, &[1, 2, 3], &[(1, 50), (3, 45)]), None, "node 2 is silent");
        assert_eq!(switched(50, &[1, 3], &[(1, 50), (2, 40), (3, 45)]), Some(45), "node 2 is leaving");
        assert_eq!(switched(50, &[1], &[(1, 60)]), Some(50), "a node may have joined since");
    }
}
