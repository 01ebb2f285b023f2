//! Checks that the lifecycle rules of one bucket do not delete the other one's objects when two-way replication starts.

use bucket_config::{Document, Lifecycle};
use replication_wire::Span;
use replication_wire::protocol::Settings;
use store::lifecycle::LifecycleRule;

use super::buckets::{Buckets, Found};
use super::{BySide, Pair, Side};
use crate::error::{Error, Result};

const EXPIRES: &str = "has lifecycle rules that the other bucket lacks, and they would delete that bucket's objects on \
                       both sides: disable them, or give both buckets the same rules";

/// Refuses new two-way replication if one bucket has an expiring lifecycle rule that the other one lacks, unless that
/// other one is empty.
pub(super) async fn check_new_pair(buckets: &Buckets<'_>, pair: &Pair, found: &Found) -> Result<()> {
    if Side::BOTH.into_iter().all(|side| found.binding(side).is_some()) || found.pairings[Side::There].is_none() {
        return Ok(());
    }
    let here = buckets.sites.store.records().offer(buckets.here).await?.settings;
    let there = buckets.there.settings().await?;
    let rules = BySide::new(expiring_rules(&here, &pair.bucket)?, expiring_rules(&there, &pair.target)?);
    for (side, bucket) in [(Side::Here, pair.bucket.clone()), (Side::There, format!("{}/{}", pair.site, pair.target))] {
        let has_more = rules[side].iter().any(|rule| !rules[side.other()].contains(rule));
        if has_more && !buckets.changes(side.other(), Span::default()).await?.is_empty() {
            return Err(Error::Unpaired { bucket, problem: EXPIRES });
        }
    }
    Ok(())
}

/// Returns the enabled lifecycle rules that expire versions, without their transitions and their actions on uploads.
pub(super) fn expiring_rules(settings: &Settings, bucket: &str) -> Result<Vec<LifecycleRule>> {
    let Some(text) = settings.configurations.get(&Lifecycle::KIND) else { return Ok(Vec::new()) };
    let lifecycle = Lifecycle::parse(text.as_bytes(), bucket);
    let rules = lifecycle.map_err(|_| Error::Invalid("the lifecycle rules of a bucket cannot be parsed"))?.enabled();
    let expiring = rules.into_iter().filter(|rule| rule.expiration.is_some() || rule.noncurrent.is_some());
    let expirations = |LifecycleRule { filter, expiration, noncurrent, .. }| LifecycleRule {
        filter,
        expiration,
        noncurrent,
        ..LifecycleRule::default()
    };
    Ok(expiring.map(expirations).collect())
}
