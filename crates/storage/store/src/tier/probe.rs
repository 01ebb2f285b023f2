//! [`Probe`]: checks periodically that a tier still delivers its data (decision 0018).
//!
//! One probe repeats the last read that has failed, compares the next range of the write index with a listing, and
//! authenticates one random chunk of that range. It stays at its range while it fails, so a fault of only some objects
//! remains reported until it has ended. Losses become `findings`, like those of any read.

use std::ops::Range;
use std::time::Duration;

use encryption::CHUNK_SIZE;
use meta::record::{Segment, WriteId};
use meta::{View, query};
use placement::PoolId;

use super::audit::{Batch, expected_layouts};
use super::bucket::TierRules;
use super::connection::Connection;
use super::inspect::{STEP_SIZE, Step};
use super::objects::Objects;
use super::read::is_intact;
use super::{connection_of, is_live};
use crate::body_store::BodyStore;
use crate::error::{Error, Result};

/// Steps of the write index that one probe searches for layouts of its tier.
const STEPS_MAX: usize = 16;

/// Interval between the checks of lifecycle rules that endanger nothing. Such rules act after a day at the earliest.
const RULES_PERIOD: Duration = Duration::from_mins(10);

/// The position and the results of this node's probes of one tier.
#[derive(Clone, Default)]
pub(crate) struct Probe {
    /// The reason why the last probe has failed, as a phrase.
    pub(crate) fault: Option<String>,
    pub(crate) rules: TierRules,
    /// The monotonic time of the next check of the rules.
    rules_due: Duration,
    /// The layout after which the next probe continues. `None` is the start of the write index.
    after: Option<WriteId>,
    /// The layout that was last sampled. It stands in for the parts of the write index that have no layout of the tier.
    sample: Option<Segment>,
}

/// The part of the write index that one probe checks.
struct Plan {
    batch: Batch,
    next: Option<WriteId>,
    /// A random layout of `batch`.
    sample: Option<Segment>,
}

impl Probe {
    /// Probes the tier of `pool` once. A failure of the tier is kept in `fault`.
    ///
    /// # Errors
    ///
    /// `Unavailable` if the metadata cannot be read; `SlowDown`.
    pub(crate) async fn run(&mut self, store: &BodyStore, pool: PoolId) -> Result<()> {
        let checked = match connection_of(store, pool).await {
            Ok(connection) => {
                let checked = self.check_data(store, &connection, pool).await;
                self.check_rules(&connection, &checked, store.env().clock.monotonic()).await;
                checked
            }
            Err(error) => Err(error),
        };
        self.fault = match checked {
            Ok(()) => None,
            Err(error @ (Error::TierUnavailable { .. } | Error::LostAtTier { .. })) => Some(error.to_string()),
            Err(error) => return Err(error),
        };
        Ok(())
    }

    async fn check_data(&mut self, store: &BodyStore, connection: &Connection, pool: PoolId) -> Result<()> {
        let (after, random) = (self.after, store.env().random_u128());
        let Plan { batch, next, sample } = store.metadata.query(move |view| plan(view, pool, after, random)).await?;
        self.sample = match (sample, self.sample.take()) {
            (None, Some(former)) => is_live(store, former.write_id).await?.then_some(former),
            (sample, _) => sample,
        };
        let undelivered = connection.undelivered.lock().take();
        if let Some(name) = undelivered
            && is_live(store, name.layout).await?
        {
            connection.check_delivery(name).await?;
        }
        let range = WriteId(after.map_or(0, |after| after.0.saturating_add(1)))..=next.unwrap_or(WriteId(u128::MAX));
        if batch.is_empty() || !(Step { range, batch }).run(store, connection).await?.is_empty() {
            // This request tests the credentials of an empty tier, and tells a missing bucket from missing objects.
            connection.list_from(WriteId(u128::MAX)).next().await?;
        }
        if let Some(layout) = &self.sample {
            metrics::counter!("stonecrop_tier_samples_total").increment(1);
            is_intact(store, layout, random_chunk(layout.size, store.env().random_u128())).await?;
        }
        self.after = next;
        Ok(())
    }

    /// Reads the lifecycle rules if that is due. `checked` is the result of the check of the data.
    async fn check_rules(&mut self, connection: &Connection, checked: &Result<()>, now: Duration) {
        if now < self.rules_due && !matches!(self.rules, TierRules::Destructive { .. }) {
            return;
        }
        self.rules_due = now + RULES_PERIOD;
        let example = self.sample.as_ref().and_then(|layout| Some(Objects::of(layout).ok()?.0.name(0)));
        // If the rules cannot be read, only an object shows that none expires it. A whole search may have found none.
        let is_conclusive = checked.is_ok() && (example.is_some() || self.after.is_none());
        match connection.rules(example).await {
            Ok(TierRules::Unknown { .. }) if !is_conclusive => {}
            Ok(rules) => self.rules = rules,
            Err(error) => tracing::debug!(%error, "cannot read the lifecycle rules of a tier"),
        }
    }
}

/// Finds the next layouts of `pool` after the layout `after`, and chooses one of them by `random`.
fn plan(view: &dyn View, pool: PoolId, after: Option<WriteId>, random: u128) -> meta::Result<Plan> {
    let (mut batch, mut next) = (Batch::new(), after);
    for _ in 0..STEPS_MAX {
        (batch, next) = expected_layouts(view, pool, next, STEP_SIZE)?;
        if !batch.is_empty() || next.is_none() {
            break;
        }
    }
    let position = usize::try_from(random % batch.len().max(1) as u128).expect("it is below the length");
    let sample = batch.keys().nth(position).map(|layout| query::segment_of(view, *layout)).transpose()?.flatten();
    Ok(Plan { batch, next, sample })
}

/// Returns the bytes of the chunk that `random` selects in a layout of `size` bytes.
fn random_chunk(size: u64, random: u128) -> Range<u64> {
    let byte = u64::try_from(random % u128::from(size.max(1))).expect("it is below the size");
    let start = byte - byte % CHUNK_SIZE as u64;
    start..size.min(start + CHUNK_SIZE as u64)
}
