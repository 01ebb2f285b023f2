//! A lease in the [`Journal`] serializes the pages of concurrent merges of one fork into one bucket (decision 0038).
//!
//! The holder renews the lease periodically. A waiting request takes over a lease that it has seen unchanged for
//! [`EXPIRY`] on its own monotonic clock, so the clocks of the nodes need not agree.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};

use super::journal::{Journal, Lease};
use super::{Snapshot, Snapshots};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, Result};

const RENEWAL_PERIOD: Duration = Duration::from_secs(2);
const EXPIRY: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(50);
/// Timeout for acquiring the merge lease. It is longer than [`EXPIRY`], and shorter than the timeouts of clients.
const WAIT_MAX: Duration = Duration::from_secs(20);

impl Snapshots<'_> {
    /// Runs `page` while no other request merges the fork `from`, or a snapshot of it, into `bucket`.
    ///
    /// If this future is dropped, the next merge waits until the lease has expired.
    ///
    /// # Errors
    ///
    /// `InvalidRequest` if the lease stays taken; `ConcurrentChange` if it is lost, which cancels `page`.
    pub async fn with_merge_lease<T>(self, bucket: &Bucket, from: &Bucket, page: impl Future<Output = T>) -> Result<T> {
        let (target, fork) = (bucket.id, from.snapshot_of.unwrap_or(from.id));
        let holder = format!("{:x}", self.metadata.new_write_id().0);
        self.acquire(target, fork, &holder).await?;
        let outcome = match select(pin!(page), pin!(self.renew_until_lost(target, fork, &holder))).await {
            Either::Left((outcome, _)) => Ok(outcome),
            Either::Right((error, _)) => Err(error),
        };
        if let Err(error) = self.replace_own(target, fork, &holder, None).await {
            tracing::warn!(bucket = bucket.name, %error, "cannot release a merge lease; the lease will expire");
        }
        outcome
    }

    async fn acquire(self, target: BucketId, fork: BucketId, holder: &str) -> Result<()> {
        let (clock, own) = (&self.store.env().clock, lease(holder, 0));
        let started = clock.monotonic();
        let (mut seen, mut seen_since) = (None::<Lease>, started);
        loop {
            let expired = seen.clone().filter(|_| seen_since + EXPIRY <= clock.monotonic());
            let take = |journal: &mut Journal, _: &[Snapshot]| {
                if journal.lease(fork).is_none() || journal.lease(fork) == expired {
                    journal.set_lease(fork, Some(own.clone()));
                }
            };
            let current = self.update(target, take).await?.journal.lease(fork);
            if current.as_ref() == Some(&own) {
                return Ok(());
            }
            if current != seen {
                (seen, seen_since) = (current, clock.monotonic());
            }
            if started + WAIT_MAX <= clock.monotonic() {
                return Err(Error::InvalidRequest("Another merge of this fork is running. Retry when it has finished"));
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

    /// Replaces the merge lease by `new` if `holder` has it. Returns the lease that the journal has afterwards.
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
