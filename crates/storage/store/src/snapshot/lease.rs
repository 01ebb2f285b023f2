//! A lease in the [`Journal`] serializes the requests that change or copy the keys of a bucket together with their
//! merge bases: the pages of restores and merges, and the creation of forks (decision 0019).
//!
//! The holder renews the lease periodically. A waiting request takes over a lease that it has seen unchanged for
//! [`EXPIRY`] on its own monotonic clock, so the clocks of the nodes need not agree.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{Either, select};

use super::journal::{Journal, Lease};
use super::{Snapshot, Snapshots};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, Result};

const RENEWAL_PERIOD: Duration = Duration::from_secs(2);
const EXPIRY: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// Timeout for acquiring a lease. It is longer than [`EXPIRY`], and shorter than the timeouts of clients.
const WAIT_MAX: Duration = Duration::from_secs(20);
const BUSY: &str = "Another restore or merge is using the bucket. Retry when it has finished";

impl Snapshots<'_> {
    /// Runs `work` while no other request restores, merges or forks `bucket`. A snapshot needs no lease.
    ///
    /// If this future is dropped, the next such request waits until the lease has expired.
    ///
    /// # Errors
    ///
    /// `InvalidRequest` if the lease stays taken; `ConcurrentChange` if it is lost, which cancels `work`.
    pub async fn with_lease<T>(self, bucket: &Bucket, work: impl Future<Output = T>) -> Result<T> {
        if bucket.snapshot_of.is_some() {
            return Ok(work.await);
        }
        self.hold([bucket.id; 2], bucket.id, &self.new_holder(), work).await
    }

    /// Like [`Snapshots::with_lease`], for both sides of a merge of `from` into `bucket`.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::with_lease`].
    pub async fn with_merge_lease<T>(self, bucket: &Bucket, from: &Bucket, page: impl Future<Output = T>) -> Result<T> {
        let (fork, holder) = (from.snapshot_of.unwrap_or(from.id), self.new_holder());
        if from.snapshot_of.is_some() || from.id == bucket.id || from.origin != bucket.origin {
            return self.hold([bucket.id; 2], fork, &holder, page).await;
        }
        // A fixed order prevents a deadlock of merges in opposite directions.
        let (first, second) = (bucket.id.min(fork), bucket.id.max(fork));
        self.hold([first, second], fork, &holder, self.hold([second; 2], fork, &holder, page)).await?
    }

    fn new_holder(self) -> String {
        format!("{:x}", self.metadata.new_write_id().0)
    }

    /// Runs `work` with the lease of `target`. The caller takes that of `next` afterwards. Release 0.7 observes only
    /// a lease that is stored for the `fork` that it merges.
    async fn hold<T>(
        self,
        [target, next]: [BucketId; 2],
        fork: BucketId,
        holder: &str,
        work: impl Future<Output = T>,
    ) -> Result<T> {
        self.acquire([target, next], fork, holder).boxed().await?;
        let outcome = match select(pin!(work), self.renew_until_lost(target, fork, holder).boxed()).await {
            Either::Left((outcome, _)) => Ok(outcome),
            Either::Right((error, _)) => Err(error),
        };
        if let Err(error) = self.replace_own(target, fork, holder, None).boxed().await {
            tracing::warn!(bucket = target.0, %error, "cannot release the lease of a restore or merge; it will expire");
        }
        outcome
    }

    async fn acquire(self, [target, next]: [BucketId; 2], fork: BucketId, holder: &str) -> Result<()> {
        let (clock, own) = (&self.store.env().clock, lease(holder, 0));
        let started = clock.monotonic();
        let (mut seen, mut seen_since) = (Vec::<Lease>::new(), started);
        loop {
            let expired = if seen_since + EXPIRY <= clock.monotonic() { seen.clone() } else { Vec::new() };
            // A merge that has failed holds two leases, and one wait is enough for both.
            let is_expired = |[other, _]: &Lease| expired.iter().any(|[failed, _]| failed == other);
            let take = |journal: &mut Journal, _: &[Snapshot]| {
                if journal.leases().iter().all(|lease| expired.contains(lease)) {
                    journal.remove_leases(is_expired);
                    journal.set_lease(fork, Some(own.clone()));
                }
            };
            let current = self.update(target, take).await?.journal.leases();
            if current.contains(&own) {
                if !expired.is_empty() && next != target {
                    self.update(next, |journal, _| journal.remove_leases(is_expired)).await?;
                }
                return Ok(());
            }
            if current != seen {
                (seen, seen_since) = (current, clock.monotonic());
            }
            if started + WAIT_MAX <= clock.monotonic() {
                return Err(Error::InvalidRequest(BUSY));
            }
            clock.sleep(POLL_PERIOD).await;
        }
    }

    async fn renew_until_lost(self, target: BucketId, fork: BucketId, holder: &str) -> Error {
        let mut renewals = 0;
        loop {
            self.store.env().clock.sleep(RENEWAL_PERIOD).await;
            renewals += 1;
            let renewed = Some(lease(holder, renewals));
            match self.replace_own(target, fork, holder, renewed.clone()).await {
                Ok(current) if current == renewed => {}
                Ok(_) => return Error::ConcurrentChange,
                Err(error) => return error,
            }
        }
    }

    /// Replaces the lease by `new` if `holder` has it. Returns the lease that the journal has afterwards.
    async fn replace_own(
        self,
        target: BucketId,
        fork: BucketId,
        holder: &str,
        new: Option<Lease>,
    ) -> Result<Option<Lease>> {
        let replace = |journal: &mut Journal, _: &[Snapshot]| {
            if journal.lease(fork).is_some_and(|[current, _]| current == holder) {
                journal.set_lease(fork, new.clone());
            }
        };
        Ok(self.update(target, replace).await?.journal.lease(fork))
    }
}

fn lease(holder: &str, renewals: u64) -> Lease {
    [holder.to_owned(), renewals.to_string()]
}
