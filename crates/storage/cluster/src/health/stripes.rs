//! [`StripeSummary`]: the stripes whose shards are not all where the placement table has them.
//!
//! The repair index lists the stripes with missing shards, and the handoff index those with handoff shards. Stripes
//! with the same placement group and the same deviations tolerate the same failures, so the summary has each such
//! combination once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, Env};
use meta::query::{self, HandoffEntry, RepairEntry};
use meta::record::{Segment, StripeException, StripeSlot, WriteId};
use meta::{Consensus, Reading, View};
use placement::{IrregularStripe, PoolId, StripeId, Table};

use crate::cluster::Cluster;
use crate::health::availability::AvailabilityTracker;
use crate::raft::RaftConsensus;
use crate::topology::Publisher;

/// Index entries or manifests that one step reads.
const PAGE_SIZE: usize = 1024;
/// Maximum number of steps for which a request waits. Longer indexes are summarized only in the background.
const SHORT_STEPS: usize = 12;
/// Maximum number of combinations in a summary. Each evaluation of the health status visits all of them.
const STRIPES_MAX: usize = 16_384;

/// The shortest interval between two refreshes, and its ratio to the duration of the last refresh.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
const REST_FACTOR: u32 = 10;

/// The irregular stripes of one state of the metadata. The default is the summary before the first count.
#[derive(Debug, Default)]
pub(crate) struct StripeSummary {
    /// The log index of the state.
    pub(crate) index: u64,
    /// The stripes, except those that lack more shards than their parity. No further failure affects these.
    pub(crate) stripes: BTreeSet<IrregularStripe>,
    /// Whether a stripe lacks more shards than its parity.
    pub(crate) has_unreadable: bool,
    /// Whether `stripes` is complete. Otherwise the fault tolerance of reads is unknown.
    pub(crate) is_complete: bool,
    /// Whether the handoff index was incomplete, so that stripes with handoff shards may be absent from it.
    pub(crate) lacks_handoff_index: bool,
}

/// The next entries that a [`Scan`] reads. Each variant has the last entry that was read.
enum Position {
    Repairs(Option<RepairEntry>),
    Handoffs(Option<HandoffEntry>),
    Manifests(Option<WriteId>),
    End,
}

/// One pass over the indexes. It uses a single view, because a stripe moves within and between them as it changes.
struct Scan {
    view: Arc<dyn View>,
    tables: BTreeMap<PoolId, Arc<Table>>,
    /// Whether all manifests are read in place of an incomplete handoff index.
    is_thorough: bool,
    position: Position,
    summary: StripeSummary,
}

impl Scan {
    fn step(&mut self) -> meta::Result<()> {
        self.position = match std::mem::replace(&mut self.position, Position::End) {
            Position::Repairs(after) => self.read_repairs(after.as_ref())?,
            Position::Handoffs(after) => {
                let mut page = query::handoffs(self.view.as_ref(), after.as_ref(), PAGE_SIZE)?;
                page.iter().for_each(|entry| self.add_handoff(entry));
                if page.len() == PAGE_SIZE { Position::Handoffs(page.pop()) } else { Position::End }
            }
            Position::Manifests(after) => {
                let page = query::segments(self.view.as_ref(), after, PAGE_SIZE)?;
                page.iter().flat_map(HandoffEntry::required_by).for_each(|entry| self.add_handoff(&entry));
                page.last().map_or(Position::End, |last| Position::Manifests(Some(last.write_id)))
            }
            Position::End => Position::End,
        };
        if STRIPES_MAX < self.summary.stripes.len() {
            (self.position, self.summary.is_complete) = (Position::End, false);
        }
        Ok(())
    }

    fn read_repairs(&mut self, after: Option<&RepairEntry>) -> meta::Result<Position> {
        let mut page = query::repair_queue(self.view.as_ref(), after, PAGE_SIZE)?;
        self.summary.has_unreadable |= page.iter().any(|entry| entry.spare_shards < 0);
        let mut manifest: Option<Segment> = None;
        for &RepairEntry { write_id, stripe, .. } in page.iter().filter(|entry| 0 <= entry.spare_shards) {
            if manifest.as_ref().is_none_or(|manifest| manifest.write_id != write_id) {
                manifest = query::segment_of(self.view.as_ref(), write_id)?;
            }
            let Some(Segment { slots, exceptions, .. }) = &manifest else { continue };
            if let (Some(slot), Some(exception)) = (slots.get(stripe as usize), exceptions.get(&stripe)) {
                self.add(StripeId { write_id: write_id.0, number: stripe }, *slot, exception);
            }
        }
        if page.len() == PAGE_SIZE {
            return Ok(Position::Repairs(page.pop()));
        }
        self.summary.lacks_handoff_index = !query::are_handoffs_indexed(self.view.as_ref())?;
        let reads_manifests = self.is_thorough && self.summary.lacks_handoff_index;
        Ok(if reads_manifests { Position::Manifests(None) } else { Position::Handoffs(None) })
    }

    /// Adds a stripe with handoff shards, unless it is also in the repair index.
    fn add_handoff(&mut self, entry: &HandoffEntry) {
        if entry.exception.missing.is_empty() {
            self.add(StripeId { write_id: entry.write_id.0, number: entry.stripe }, entry.slot, &entry.exception);
        }
    }

    fn add(&mut self, id: StripeId, slot: StripeSlot, exception: &StripeException) {
        let table = self.tables.get(&slot.group.pool());
        let group = table.map_or(slot.group, |table| table.resolve(id, slot.group, slot.epoch));
        let missing = if Bug::MissingShardsIgnored.is_injected() { [].into() } else { exception.missing.clone() };
        let handoffs = if Bug::HandoffCountedAtSlot.is_injected() { [].into() } else { exception.overrides.clone() };
        self.summary.stripes.insert(IrregularStripe { group, missing, handoffs });
    }
}

/// Summarizes the irregular stripes, and records the summary for the health status.
pub(crate) struct StripeCounter {
    env: Env,
    consensus: Arc<RaftConsensus>,
    publisher: Arc<Publisher>,
    tracker: AvailabilityTracker,
}

impl StripeCounter {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        Self {
            env: cluster.env.clone(),
            consensus: cluster.consensus.raft().clone(),
            publisher: cluster.publisher.clone(),
            tracker: cluster.availability_tracker.clone(),
        }
    }

    /// Summarizes the newest state that this node has applied. If the handoff index is incomplete, it reads all
    /// manifests. The summary is not recorded.
    pub(crate) async fn count_thoroughly(&self) -> meta::Result<Arc<StripeSummary>> {
        Ok(self.count(true, usize::MAX).await?.unwrap_or_default())
    }

    /// Refreshes the recorded summary, unless the indexes are too long for a request to wait.
    pub(crate) async fn refresh_if_short(&self) {
        self.refresh(SHORT_STEPS).await;
    }

    /// Refreshes the recorded summary whenever the metadata or the placement groups have changed. Never returns.
    pub(crate) async fn refresh_periodically(&self) {
        let (clock, mut counted) = (&self.env.clock, None);
        loop {
            let groups: usize = self.publisher.current().tables().map(|table| table.groups().len()).sum();
            let (state, begun) =
                (Some((self.consensus.engine().applied().map(|id| id.index), groups)), clock.monotonic());
            if state != counted && self.refresh(usize::MAX).await {
                counted = state;
            }
            let rest = clock.monotonic().saturating_sub(begun).saturating_mul(REST_FACTOR);
            clock.sleep(rest.max(REFRESH_INTERVAL)).await;
        }
    }

    /// Records a new summary if it takes at most `steps_max` steps. Returns whether the indexes could be read.
    async fn refresh(&self, steps_max: usize) -> bool {
        let index = self.consensus.engine().applied().map_or(0, |id| id.index);
        match self.count(false, steps_max).await {
            Ok(summary) => {
                summary.into_iter().for_each(|summary| self.tracker.see_stripes(summary));
                true
            }
            Err(error) => {
                tracing::debug!(%error, "cannot count the stripes that wait for repair");
                self.tracker.see_stripes(Arc::new(StripeSummary { index, ..StripeSummary::default() }));
                false
            }
        }
    }

    /// Returns `None` if the summary takes more than `steps_max` steps.
    async fn count(&self, is_thorough: bool, steps_max: usize) -> meta::Result<Option<Arc<StripeSummary>>> {
        let Reading { index, view } = self.consensus.newest();
        let tables = self.publisher.current().tables().map(|table| (table.pool(), table.clone())).collect();
        let summary = StripeSummary { index, is_complete: true, ..StripeSummary::default() };
        let mut scan = Scan { view, tables, is_thorough, position: Position::Repairs(None), summary };
        for _ in 0..steps_max {
            scan = self.env.blocking(move || scan.step().map(|()| scan)).await?;
            if matches!(scan.position, Position::End) {
                return Ok(Some(Arc::new(scan.summary)));
            }
        }
        Ok(None)
    }
}
