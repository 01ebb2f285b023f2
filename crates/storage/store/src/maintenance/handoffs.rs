//! Returns shards from handoff disks to the disks of their slots.
//!
//! A writer uses a handoff disk if the disk of a slot cannot take a shard. The stripe may then have too many shards on
//! one node. The metadata's handoff index lists these stripes, and each node fetches the shards that belong on its own
//! disks. The scheduler runs this work after the repairs and before the moves. It pauses with repair.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::Topology;
use jobs::{Group, Pace, Pass};
use meta::command::IndexHandoffs;
use meta::query::{self, HandoffEntry, LayoutState, ScanHandoffs};
use meta::{Command, Reply, View, level};
use placement::StripeId;

use super::repair::{RepairProgress, Repairer};
use super::scheduler::{Found, Rank, Schedule, Source, StripeTask};
use crate::error::Result;
use crate::store::Store;

/// Entries of the handoff index read at a time.
const PAGE_SIZE: usize = 256;

/// Interval between checks of whether the handoff index must be completed.
const PERIOD: Duration = Duration::from_secs(2);

/// The entries of the write index that one command examines after an upgrade, and the ratio of the pause after it to
/// its duration.
const INDEX_STEP_SIZE: u32 = 512;
const INDEX_REST_FACTOR: u32 = 3;

/// Returns handoff shards to their slots, and completes the handoff index after an upgrade.
pub struct Handoffs {
    pub(super) store: Store,
    pub(super) repairer: Repairer,
}

impl Handoffs {
    /// Makes one pass over the handoff index, and fetches the shards whose slots are on writable disks of this node.
    /// Ends early if an operator pauses repair.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn run(&self) -> Result<RepairProgress> {
        Schedule::run_once(&self.repairer, Source::Handoffs).await
    }

    /// Adds the stripes from before an upgrade to the handoff index. Returns once the index is complete.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be changed, and `NotImplemented` below the feature level of the index.
    pub async fn complete_index(&self) -> Result<()> {
        let step = Command::IndexHandoffs(IndexHandoffs { limit: INDEX_STEP_SIZE });
        let mut pace = Pace::new(self.store.env(), INDEX_REST_FACTOR);
        loop {
            if self.store.metadata().propose(step.clone()).await? == (Reply::Drained { finished: true }) {
                return Ok(());
            }
            pace.rest().await;
        }
    }

    /// Starts the job that completes the handoff index once the feature level has it and this node leads.
    pub(super) fn start_indexing(self, group: &Group) {
        let schedule = jobs::Schedule::every(PERIOD).starting_now();
        group.periodic("handoff-index", schedule, self, |handoffs, pass| Box::pin(handoffs.index_if_due(pass)));
    }

    async fn index_if_due(&self, pass: &mut Pass) -> Result<()> {
        let newest = self.store.cluster().consensus().newest();
        if newest.view.level() < level::HANDOFF_INDEX {
            pass.stand_by();
        } else if self.store.metadata().query_small(newest, |view| query::are_handoffs_indexed(view)).await? {
            pass.finish_job();
        } else if self.store.is_leader() {
            self.complete_index().await?;
        } else {
            pass.stand_by();
        }
        Ok(())
    }
}

/// Searches the page of the handoff index after `after` for the shards that this node can take, and advances `after`.
/// Only their manifests are read.
pub(super) async fn search(store: &Store, after: &mut Option<HandoffEntry>) -> Result<Found> {
    let (entries, next) = store.metadata().ask(ScanHandoffs(after.clone()), store.shards().own_groups()).await?;
    let topology = store.cluster().topology();
    let own = entries.into_iter().map(|entry| (own_shards(&topology, &entry), entry));
    let own = Vec::from_iter(own.filter(|(indices, _)| !indices.is_empty()));
    drop(topology);
    let ids = Vec::from_iter(BTreeSet::from_iter(own.iter().map(|(_, entry)| entry.write_id)));
    let live = |(id, state)| if let LayoutState::Live(segment) = state { Some((id, Arc::new(segment))) } else { None };
    let segments = BTreeMap::from_iter(store.metadata().layouts(&ids).await?.into_iter().filter_map(live));
    let task = |(indices, entry): (_, HandoffEntry)| {
        let segment = segments.get(&entry.write_id).filter(|segment| entry.stripe < segment.stripe_count())?;
        Some(StripeTask::repair(segment.clone(), entry.stripe, indices, Rank::Handoff))
    };
    *after = next;
    Ok(Found { tasks: own.into_iter().filter_map(task).collect(), has_more: after.is_some(), ..Found::default() })
}

/// Returns the handoff shards of a stripe whose slots are on writable disks of this node.
fn own_shards(topology: &Topology, entry: &HandoffEntry) -> BTreeSet<u8> {
    let Some(table) = topology.table_of(entry.slot.group.pool()) else { return BTreeSet::new() };
    let id = StripeId { write_id: entry.write_id.0, number: entry.stripe };
    let group = table.group(table.resolve(id, entry.slot.group, entry.slot.epoch));
    let target = |index: u8| group?.slots.get(usize::from(index))?.write_target();
    let is_own =
        |disk| topology.is_writable(disk) && topology.disks().get(&disk).is_some_and(|it| it.local().is_some());
    entry.exception.overrides.keys().copied().filter(|index| target(*index).is_some_and(is_own)).collect()
}

/// Counts the shards in the first `limit` entries of the handoff index.
pub(super) fn count_shards(view: &dyn View, limit: usize) -> meta::Result<u64> {
    let (mut count, mut after) = (0, None);
    for _ in 0..limit.div_ceil(PAGE_SIZE) {
        let mut page = query::handoffs(view, after.as_ref(), PAGE_SIZE)?;
        count += page.iter().map(|entry| entry.exception.overrides.len() as u64).sum::<u64>();
        if page.len() < PAGE_SIZE {
            break;
        }
        after = page.pop();
    }
    Ok(count)
}
