//! The replication status and the conflicts of a pair. The state `proven` always requires a live query of both sides.

use env::{Bug, UnixMillis};
use replication_client::Failures;
use s3_wire::sites::{ConflictList, LostVersion, TargetState, TargetStatus, TwoWayStatus};
use s3_wire::timestamp::iso_8601;
use store::bucket::{Bucket, SNAPSHOT_SEPARATOR};

use super::buckets::Buckets;
use super::conflicts::Conflict;
use super::{Pair, Side, acls};
use crate::error::{BASE_LOST, Error, Result};
use crate::site::Sites;
use crate::status::arrived;

const EXPIRING: &str = "the site is below feature level 8, and release 0.7 lets pinned snapshots expire. After a \
                        pause or an outage of more than half of --hold, the pair can stop";

impl Sites {
    /// Returns the versions that lost a conflict with a write at the other site in two-way replication.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`] unless this cluster replicates the bucket both ways; [`Error::Store`].
    pub async fn conflicts(&self, bucket: &Bucket) -> Result<ConflictList> {
        let unpaired = Error::Invalid("conflicts are recorded only at the site where `replicate --two-way` was run");
        let pair = self.pair_of(bucket).await?.ok_or(unpaired)?.value;
        let lost = |Conflict { name, modified, size, side, snapshot, noticed, .. }: &Conflict| {
            let (site, bucket) =
                if *side == Side::Here { (None, &pair.bucket) } else { (Some(&pair.site), &pair.target) };
            LostVersion {
                key: name.key.clone(),
                version: name.id.map(|(time, site)| format!("{time:016x}{site:04x}")),
                modified: iso_8601(UnixMillis(*modified)),
                size: *size,
                site: site.cloned(),
                snapshot: format!("{bucket}{SNAPSHOT_SEPARATOR}{}", snapshot.name()),
                noticed: iso_8601(UnixMillis(*noticed)),
            }
        };
        Ok(ConflictList {
            count: pair.conflicts.count,
            lost: pair.conflicts.kept(self.env.clock.now().0).map(lost).collect(),
        })
    }

    pub(crate) async fn pair_status(&self, bucket: &Bucket, pair: Pair) -> Result<TargetStatus> {
        let last = |side| pair.progress.last[side].as_ref();
        let (mut notes, mut is_current) = (Vec::new(), false);
        let is_site_unchanged = async {
            let buckets = Buckets::open(self, bucket, &pair).await?;
            buckets.inspect(&pair).await?;
            // Only a site at feature level 8 knows this request.
            notes.extend(buckets.there.missing_keys(&[]).await?.is_none().then(|| EXPIRING.to_owned()));
            let Some(last) = last(Side::There) else { return Ok(false) };
            is_current = Box::pin(acls::are_current(&buckets, &pair)).await?;
            Ok(Bug::SiteUnasked.is_injected() || buckets.is_unchanged(Side::There, last.snapshot).await?)
        };
        let asked = self.in_time(is_site_unchanged).await;
        let pending = self.pending(bucket, last(Side::Here).map(|last| last.snapshot), |_| true).await?;
        let site_has_changes = !asked.as_ref().is_ok_and(|is_unchanged| *is_unchanged);
        let is_stopped = pair.error.as_ref().is_some_and(|error| error.starts_with(BASE_LOST));
        let agreed = pair
            .progress
            .agreed()
            .filter(|_| is_current && !is_stopped && !site_has_changes && pending == Default::default());
        let error = asked.err().map(|error| error.to_string()).or(pair.error.clone()).filter(|_| agreed.is_none());
        let mut failures = Failures::default();
        pair.progress.failed().for_each(|it| failures.add(&it.name.key, &it.reason));
        let state = match agreed {
            Some(last)
                if Side::BOTH.into_iter().any(|side| last[side].set_digest != last[side].set_digest.readable()) =>
            {
                TargetState::Incomplete
            }
            Some(_) => TargetState::Proven,
            None if error.is_some() || 0 < failures.count => TargetState::Failing,
            None => TargetState::Behind,
        };
        let whole = |side| pair.progress.completed(side).filter(|last| last.failed.is_empty());
        let [sent, received] = Side::BOTH.map(|side| whole(side).map(|it| arrived(&it.set_digest, it.taken, it.ended)));
        let two_way = Some(TwoWayStatus { received, site_has_changes, conflicts: pair.conflicts.count });
        let (site, bucket, failed, failures) = (pair.site, pair.target, failures.count, failures.named);
        let (exact, last, diverged) = (true, sent, Vec::new());
        Ok(TargetStatus {
            site,
            bucket,
            state,
            exact,
            last,
            pending,
            error,
            failed,
            failures,
            two_way,
            notes,
            diverged,
        })
    }
}
