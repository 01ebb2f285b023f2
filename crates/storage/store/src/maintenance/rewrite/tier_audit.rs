//! Runs the audits that compare each tier with the write index, and keeps their findings. Only the leader does this.

use meta::record::WriteId;
use serde::{Deserialize, Serialize};

use super::Rewriter;
use super::node_report::Question;
use super::pass::UNREADABLE_MAX;
use crate::error::Result;
use crate::tier::{self, TierAudit};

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
