//! Expiring what the lifecycle rules of buckets say: the leader's work, in bounded batches and with rests between them.
//!
//! Nothing searches for what is due: the metadata keeps an index of it by time. Every entry is decided again when its
//! command is applied, so that a batch may be as old as it likes.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use meta::command::{Expire, StepLifecycle};
use meta::query::{self, DueEntry, LifecycleState};
use meta::record::{Hlc, LifecycleIndex};
use meta::{BucketId, Command, Refusal, Reply};

use crate::error::{Error, ProposeError, Result};
use crate::store::Store;

/// How often the indexes are looked at, at least; ten times a day where days are short.
const PERIOD_MAX: Duration = Duration::from_secs(60);

/// Entries that expire at once. They share a batch of the log, and are few beside the requests in it.
const BATCH_SIZE: usize = 32;

/// Records that one step of building or removing an index looks at.
const STEP_SIZE: u32 = 128;

/// How much longer than it works this work rests: whatever the machine can do, a fifth of it is the most that is spent
/// here, and no more than one small batch is ever ahead of a request.
const REST_FACTOR: u32 = 4;

/// Expires objects as the lifecycle rules of their buckets say. Clones share everything.
#[derive(Clone)]
pub struct Expirer {
    pub(crate) store: Store,
}

impl Expirer {
    /// How long to wait before the indexes are looked at again.
    pub(crate) fn period(&self) -> Duration {
        (self.store.config().lifecycle_day / 10).min(PERIOD_MAX)
    }

    /// Does what there is to do about lifecycle rules now.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed.
    pub async fn run(&self) -> Result<()> {
        for LifecycleState { bucket, generation, index } in
            self.store.metadata().query(|view| query::lifecycles(view)).await?
        {
            match index {
                LifecycleIndex::Building(_) | LifecycleIndex::Draining => {
                    self.step_lifecycle(bucket, generation).await?
                }
                LifecycleIndex::Complete => {}
            }
            if index != LifecycleIndex::Draining {
                self.expire_due(bucket, generation).await?;
            }
        }
        Ok(())
    }

    /// Builds or removes an index.
    async fn step_lifecycle(&self, bucket: BucketId, generation: Hlc) -> Result<()> {
        let step = Command::StepLifecycle(StepLifecycle { bucket, generation, limit: STEP_SIZE });
        loop {
            let began = self.store.env().clock.monotonic();
            let reply = match self.store.metadata().propose(step.clone()).await {
                // The bucket was deleted, or its rules were replaced: that index is removed in the next round.
                Err(ProposeError::Refused(_)) => return Ok(()),
                reply => reply?,
            };
            if reply == (Reply::Drained { finished: true }) {
                return Ok(());
            }
            self.rest_after(began).await;
        }
    }

    /// Expires what is due by now.
    async fn expire_due(&self, bucket: BucketId, generation: Hlc) -> Result<()> {
        loop {
            let began = self.store.env().clock.monotonic();
            let now = self.store.cluster().proven_time();
            let mut due =
                self.store.metadata().query(move |view| query::due(view, bucket, generation, BATCH_SIZE)).await?;
            due.retain(|entry| entry.due <= now);
            if due.is_empty() {
                return Ok(());
            }
            let expirations = due.into_iter().map(|DueEntry { due, subject }| {
                let store = self.store.clone();
                let command = Expire { bucket, generation, due_millis: due.0, subject };
                async move { store.metadata().propose(Command::Expire(command)).await }
            });
            let outcomes: Vec<_> = stream::iter(expirations).buffer_unordered(BATCH_SIZE).collect().await;
            let mut expired = 0;
            for outcome in outcomes {
                match outcome {
                    // The log's time is behind this node's.
                    Err(ProposeError::Refused(Refusal::NotDue)) => return Ok(()),
                    outcome => drop(outcome.map_err(Error::from)?),
                }
                expired += 1;
            }
            metrics::counter!("stonecrop_lifecycle_expirations_total").increment(expired);
            self.rest_after(began).await;
        }
    }

    /// Leaves the metadata to the requests for a while.
    async fn rest_after(&self, began: Duration) {
        let worked = self.store.env().clock.monotonic().saturating_sub(began);
        self.store.env().clock.sleep(worked * REST_FACTOR).await;
    }
}
