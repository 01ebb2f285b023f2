//! Runs the audits that compare each tier with the write index, and keeps their findings. Only the leader does this.
//! Every node uses the findings for its inspections, and requests an audit when it knows that they are outdated.

use std::time::Duration;

use jobs::JobHandle;
use meta::record::WriteId;
use serde::{Deserialize, Serialize};

use super::Rewriter;
use super::node_report::Question;
use super::pass::UNREADABLE_MAX;
use super::schedule::has_tier;
use crate::error::Result;
use crate::tier::{self, TierAudit};

/// The pause after a node's first request for an audit. It doubles while the node keeps finding or repairing losses.
const REQUEST_PAUSE_MIN: Duration = Duration::from_secs(1);

/// The differences that the last audit of a tier has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TierFindings {
    /// The number of writes that lack objects at the tier.
    pub(super) missing_count: u64,
    /// The first of the writes that lack objects.
    pub(super) missing: Vec<WriteId>,
    /// The number of objects that belong to no layout.
    pub(super) unknown_objects: u64,
}

impl Rewriter {
    /// Makes the leader audit all tiers now, in the background.
    pub async fn request_tier_audit(&self) {
        if let Err(error) = self.query_nodes(Question::AuditTiers).await {
            tracing::debug!(%error, "cannot request an audit of the tiers");
        }
    }

    /// Requests an audit when this node has found or repaired a loss. Fetches the leader's findings at least once per
    /// intent epoch.
    pub(super) async fn run_tier_findings(self, job: JobHandle) {
        let (tiers, clock) = (&self.store().bodies().tiers, &self.store().env().clock);
        let (period, mut pause) = (self.store().config().epoch_period, REQUEST_PAUSE_MIN);
        loop {
            self.stand_by_until(&job, has_tier).await;
            tokio::select! {
                biased;
                () = tiers.changes.notified() => {
                    self.request_tier_audit().await;
                    clock.sleep(pause).await;
                    pause = period.min(2 * pause);
                }
                () = clock.sleep(period) => pause = REQUEST_PAUSE_MIN,
            }
            job.record(&self.fetch_tier_findings().await);
        }
    }

    async fn fetch_tier_findings(&self) -> Result<()> {
        let nodes = self.query_nodes(Question::Report).await?;
        for pool in self.classes().pools.keys() {
            let found = nodes.reports.values().find_map(|node| node.tier_findings.get(pool));
            let TierFindings { missing_count, missing, .. } = found.cloned().unwrap_or_default();
            self.store().bodies().tiers.note_audit(*pool, missing_count, &missing);
        }
        Ok(())
    }

    /// Audits all tiers from this node. Returns whether they match the write index. The findings appear in reports.
    ///
    /// # Errors
    ///
    /// `TierUnavailable` or `Unavailable` for the first tier that cannot be audited. The other tiers are still audited.
    pub async fn audit_tiers(&self) -> Result<bool> {
        let (classes, mut outcome) = (self.classes(), Ok(()));
        for &pool in classes.pools.keys() {
            if classes.tier(pool).is_none() {
                continue;
            }
            match tier::audit(self.store(), pool).await {
                Ok(TierAudit { mut missing, missing_count, unknown_objects, .. }) => {
                    missing.truncate(UNREADABLE_MAX);
                    self.store().bodies().tiers.note_audit(pool, missing_count, &missing);
                    let findings = TierFindings { missing_count, missing, unknown_objects };
                    self.shared.state.lock().tier_findings.insert(pool, findings);
                }
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        let findings = &mut self.shared.state.lock().tier_findings;
        findings.retain(|pool, found| classes.pool(*pool).is_some() && *found != TierFindings::default());
        outcome.map(|()| findings.is_empty())
    }
}
