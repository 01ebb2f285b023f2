//! The phrases that the rewriter adds to the health status of the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cluster::HealthStatus;
use env::size_text;
use meta::query::Classes;

use super::Rewriter;
use super::node_report::NodeReports;
use super::report::{RewriteReport, UnreadableWrite};
use crate::error::{Error, Result};

impl Rewriter {
    /// Describes the findings of the last audit of each tier.
    pub(super) async fn add_tier_findings(
        &self,
        report: &mut RewriteReport,
        classes: &Classes,
        nodes: &NodeReports,
    ) -> Result<()> {
        // A former leader can still report its findings for a while, so each tier is taken only once.
        let findings: BTreeMap<_, _> = nodes.reports.values().flat_map(|node| &node.tier_findings).collect();
        let RewriteReport { tier_warnings: warnings, tier_notes: notes, lost_at_tiers, .. } = report;
        for (pool, found) in findings {
            let Some(url) = classes.tier(*pool).map(|tier| &tier.url) else { continue };
            if 0 < found.missing_count {
                let names = name_list(&self.describe(found.missing.clone()).await?);
                let count = found.missing_count;
                *lost_at_tiers += count;
                warnings.push(format!("data is missing at the tier {url} (objects and parts: {count}{names})"));
            }
            if 0 < found.unknown_objects {
                notes.push(format!(
                    "the tier {url} has unused objects ({}; `stonecrop admin class sweep` deletes them)",
                    found.unknown_objects
                ));
            }
        }
        Ok(())
    }
}

impl RewriteReport {
    /// Adds the progress of rewriting to a health status, and appends warnings about unreadable writes and about tiers.
    #[must_use]
    pub fn add_to(&self, status: HealthStatus) -> HealthStatus {
        let mut warnings = status.warnings.clone();
        if 0 < self.unreadable_count {
            let (count, names) = (self.unreadable_count, name_list(&self.unreadable));
            warnings.push(format!("unreadable data cannot be rewritten (objects and parts: {count}{names})"));
        }
        if 0 < self.bytes_left && self.obstacle.as_deref().is_some_and(is_lack_of_space) {
            let left = size_text(self.bytes_left);
            warnings.push(format!("the rewrite of {left} has stopped for lack of space (add disks, or delete data)"));
        }
        // A probe only reads. A tier that fails the probe too has a warning already.
        let refusal = self.obstacle.as_deref().filter(|obstacle| crate::tier::is_failed_put(obstacle));
        if let Some(refusal) = refusal.filter(|_| 0 < self.bytes_left && self.failing_tiers == 0) {
            warnings.push(format!("data cannot move to a tier ({refusal})"));
        }
        warnings.extend(self.tier_warnings.iter().cloned());
        let status = status.with_warnings(warnings).with_notes(&self.tier_notes);
        match self.progress_phrase() {
            Some(phrase) => status.with_rewriting(phrase),
            None => status,
        }
    }

    /// Describes the data in closed pools on disks, such as `1.8 TiB is still stored as 1+0 (62% rewritten, 70 min
    /// left)`.
    fn progress_phrase(&self) -> Option<String> {
        let pools = || self.closed_pools.iter().filter(|pool| 0 < pool.bytes && pool.profile.is_some());
        let profiles: BTreeSet<String> = pools().filter_map(|pool| Some(pool.profile?.to_string())).collect();
        let bytes: u64 = pools().map(|pool| pool.bytes).sum();
        let percent = u128::from(self.bytes_done) * 100 / u128::from(self.bytes_done + self.bytes_left).max(1);
        let outlook = match (&self.obstacle, self.time_left) {
            (Some(obstacle), _) => format!(", but {obstacle}"),
            (None, Some(left)) => format!(", {} left", span_text(left)),
            (None, None) => String::new(),
        };
        let profiles = Vec::from_iter(profiles).join(" or ");
        (0 < bytes)
            .then(|| format!("{} is still stored as {profiles} ({percent}% rewritten{outlook})", size_text(bytes)))
    }
}

/// Returns whether `obstacle` reports full or crowded disks. Nodes send their obstacles as phrases.
fn is_lack_of_space(obstacle: &str) -> bool {
    obstacle.ends_with(" full") || obstacle == Error::DiskFull.to_string()
}

/// Formats the first names for a warning, as `, such as a/b, c/d`.
pub(super) fn name_list(writes: &[UnreadableWrite]) -> String {
    const NAMED_MAX: usize = 3;
    let names: Vec<&str> = writes.iter().take(NAMED_MAX).map(|write| write.name.as_str()).collect();
    if names.is_empty() { String::new() } else { format!(", such as {}", names.join(", ")) }
}

/// Formats an estimated time, such as `70 min`.
pub(crate) fn span_text(span: Duration) -> String {
    match span.as_secs() {
        seconds @ 0..120 => format!("{seconds} s"),
        seconds @ 120..7200 => format!("{} min", seconds / 60),
        seconds @ 7200..172_800 => format!("{} h", seconds / 3600),
        seconds => format!("{} d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use meta::record::{PoolState, StorageClass};
    use placement::PoolId;

    use super::super::report::PoolReport;
    use super::*;

    #[test]
    fn the_phrase_gives_the_size_the_progress_and_the_outlook() {
        let closed = PoolReport {
            pool: PoolId::FIRST,
            class: StorageClass::Standard,
            state: PoolState::Sealed,
            profile: Some("1+0".parse().unwrap()),
            disk_kind: None,
            is_compressed: false,
            survives_rack: false,
            tier: None,
            bytes: 690 << 30,
            stored_bytes: 690 << 30,
            tolerance: None,
        };
        let mut report = RewriteReport {
            closed_pools: vec![closed],
            bytes_left: 690 << 30,
            bytes_done: 1130 << 30,
            time_left: Some(Duration::from_secs(4200)),
            ..RewriteReport::default()
        };
        assert_eq!(report.progress_phrase().unwrap(), "690.0 GiB is still stored as 1+0 (62% rewritten, 70 min left)");
        report.obstacle = Some("repair comes first".to_owned());
        assert!(report.progress_phrase().unwrap().ends_with("(62% rewritten, but repair comes first)"));
        report.closed_pools[0].bytes = 0;
        assert_eq!(report.progress_phrase(), None);
    }
}
