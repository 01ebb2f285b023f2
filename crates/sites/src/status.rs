//! How the replication of a bucket stands. Both sides are asked now: nothing is called proven from memory.

use canonical::{Change, Digest, Record, Span};
use env::UnixMillis;
use futures_util::future::try_join_all;
use s3_wire::sites::{Arrived, Pending, ReplicationStatus, TargetState, TargetStatus};
use s3_wire::timestamp::iso_8601;
use store::bucket::Bucket;

use crate::error::Result;
use crate::link::{Base, Link};
use crate::round::Target;
use crate::site::Sites;
use crate::source::Rules;
use crate::stored::Stored;

/// Pages of changes that are counted.
const COUNTED_PAGES_MAX: usize = 50;

impl Sites {
    /// How the replication of a bucket stands.
    ///
    /// # Errors
    ///
    /// [`Error::Store`](crate::Error::Store). What is wrong with a site is a part of the answer.
    pub async fn status(&self, bucket: &Bucket) -> Result<ReplicationStatus> {
        let mut links = self.links(bucket).await?;
        links.retain(|link| link.value.configuration.is_some());
        let targets = try_join_all(links.into_iter().map(|link| self.target_status(bucket, link))).await?;
        Ok(ReplicationStatus { replica: self.store.records().describe(bucket).await?.binding.is_some(), targets })
    }

    async fn target_status(
        &self,
        bucket: &Bucket,
        Stored { name, value: link, .. }: Stored<Link>,
    ) -> Result<TargetStatus> {
        let (rules, target) = (Rules::of(&link)?, Target::of(&*self.connect(&link.site).await?, &link));
        let found = self.in_time(target.inspect(bucket, &link)).await;
        let pending = self.pending(bucket, &link, &rules).await?;
        // A round that has begun meanwhile makes the target look newer than its source.
        let has_moved =
            Stored::<Link>::find(&self.store, &name).await?.is_none_or(|now| now.value.binding != link.binding);
        let is_there =
            found.as_ref().is_ok_and(|found| found.is_unchanged == Some(true)) && pending == Pending::default();
        let last = link.base.as_ref().map(arrived);
        let error =
            found.err().filter(|_| !has_moved).map(|error| error.to_string()).or(link.error).filter(|_| !is_there);
        let failures = Some(link.failures).filter(|_| !is_there).unwrap_or_default();
        let state = match &last {
            _ if rules.is_empty() => TargetState::Disabled,
            Some(last) if is_there && 0 < last.skipped => TargetState::Incomplete,
            Some(_) if is_there && target.is_plain => TargetState::Compared,
            Some(_) if is_there => TargetState::Proven,
            _ if error.is_some() || 0 < failures.count => TargetState::Failing,
            _ => TargetState::Behind,
        };
        let (exact, failed, failures) = (rules.are_exact() && !target.is_plain, failures.count, failures.named);
        Ok(TargetStatus { site: link.site, bucket: link.target, state, exact, last, pending, error, failed, failures })
    }

    async fn pending(&self, bucket: &Bucket, link: &Link, rules: &Rules) -> Result<Pending> {
        let beyond = |one: &Option<Record>, other: &Option<Record>| {
            one.iter().flat_map(|one| one.pieces_beyond(other.as_ref())).map(|(_, size)| size).sum::<u64>()
        };
        let mut span = Span { from: link.base.as_ref().map(|base| base.here.name()), ..Span::default() };
        let mut pending = Pending::default();
        for _ in 0..COUNTED_PAGES_MAX {
            let page = match self.store.records().changes(bucket, span.clone()).await {
                Err(store::Error::NoSuchSnapshot) => break,
                page => page?.filtered(|record| rules.select(record)),
            };
            for Change { before, after } in &page.changes {
                pending.versions += 1;
                pending.bytes += beyond(after, before);
                pending.held += beyond(before, after);
            }
            span.after = page.next;
            if span.after.is_none() {
                return Ok(pending);
            }
        }
        Ok(Pending { more: true, ..pending })
    }
}

fn arrived(base: &Base) -> Arrived {
    let Digest { digest, versions, bytes, skipped } = base.sum.digest();
    let [taken, checked] = [base.taken, base.checked].map(|millis| iso_8601(UnixMillis(millis)));
    Arrived { taken, checked, digest, versions, bytes, skipped }
}
