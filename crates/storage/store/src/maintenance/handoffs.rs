//! Returns shards from handoff disks to the disks of their slots.
//!
//! A writer uses a handoff disk if the disk of a slot cannot take a shard. The stripe may then have too many shards on
//! one node. The metadata's handoff index lists these stripes, and each node fetches the shards that belong on its own
//! disks. The work has a task of its own, so that it delays no rebuild. It pauses with repair.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::Topology;
use futures_util::FutureExt;
use jobs::{Group, Pace, Pass, Schedule};
use meta::command::IndexHandoffs;
use meta::query::{self, HandoffEntry};
use meta::record::{Segment, WriteId};
use meta::{Command, Reply, View, level};
use placement::StripeId;

use super::repair::{RepairProgress, Repairer};
use crate::error::Result;
use crate::store::Store;

/// Entries of the handoff index read at a time.
const PAGE_SIZE: usize = 256;

/// The shortest interval between two passes while the topology does not change.
const PERIOD: Duration = Duration::from_secs(2);

/// The ratio of the pause after a pass that returned no shard to the duration of that pass.
const IDLE_REST_FACTOR: u32 = 10;

/// The entries of the write index that one command examines after an upgrade, and the ratio of the pause after it to
/// its duration.
const INDEX_STEP_SIZE: u32 = 512;
const INDEX_REST_FACTOR: u32 = 3;

/// The handoff shards of one stripe that belong on this node's disks.
struct Returnable {
    segment: Arc<Segment>,
    number: u32,
    indices: BTreeSet<u8>,
}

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
        let (cluster, throttle) = (self.store.cluster(), self.repairer.throttle());
        let is_paused = || cluster.paused_work().repair;
        let (mut progress, mut after) = (RepairProgress::default(), None);
        while !is_paused() {
            let topology = cluster.topology();
            let (last, stripes) =
                self.store.metadata().query(move |view| returnable(view, &topology, after.as_ref())).await?;
            let repairs = stripes.into_iter().take_while(|_| !is_paused()).map(|stripe| {
                let (repairer, throttle) = (self.repairer.clone(), throttle.clone());
                let Returnable { segment, number, indices } = stripe;
                let repair = async move {
                    throttle.pass(repairer.store.shards().repair_charge(&segment, number, indices.len())).await;
                    repairer.repair_noted(&segment, number, &indices).await
                };
                repair.boxed()
            });
            progress.follow(repairs).await;
            after = last;
            if after.is_none() {
                break;
            }
        }
        Ok(progress)
    }

    /// Starts the job that runs a pass periodically and whenever the topology changes.
    pub(super) fn start_returns(self, group: &Group) {
        let schedule = Schedule::every(PERIOD).starting_now().woken_by_changes(self.store.cluster().subscribe());
        group.periodic("handoffs", schedule, self, |handoffs, pass| Box::pin(handoffs.return_shards(pass)));
    }

    async fn return_shards(&self, pass: &mut Pass) -> Result<()> {
        // The index is usually empty. This node's own state shows that without a call to the leader.
        let newest = self.store.cluster().consensus().newest();
        let first = self.store.metadata().query_on(newest, |view| query::handoffs(view, None, 1)).await;
        let is_empty = first.is_ok_and(|first| first.is_empty());
        let returned = if is_empty { Ok(0) } else { self.run().await.map(|progress| progress.repaired_shards) };
        if !matches!(returned, Ok(1..)) {
            pass.next_in(pass.elapsed().saturating_mul(IDLE_REST_FACTOR).max(PERIOD));
        }
        if self.store.cluster().paused_work().repair {
            pass.stand_by();
        }
        returned.map(drop)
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
        let schedule = Schedule::every(PERIOD).starting_now();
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

/// Reads the page of the handoff index that follows `after`. Returns its last entry if there may be more, and the
/// shards that this node can take. Only their manifests are read.
fn returnable(
    view: &dyn View,
    topology: &Topology,
    after: Option<&HandoffEntry>,
) -> meta::Result<(Option<HandoffEntry>, Vec<Returnable>)> {
    let mut page = query::handoffs(view, after, PAGE_SIZE)?;
    let (mut segments, mut stripes) = (BTreeMap::<WriteId, Arc<Segment>>::new(), Vec::new());
    for entry in &page {
        let indices = own_shards(topology, entry);
        if indices.is_empty() {
            continue;
        }
        if !segments.contains_key(&entry.write_id) {
            segments.extend(query::segment_of(view, entry.write_id)?.map(|it| (entry.write_id, Arc::new(it))));
        }
        if let Some(segment) = segments.get(&entry.write_id).filter(|segment| entry.stripe < segment.stripe_count()) {
            stripes.push(Returnable { segment: segment.clone(), number: entry.stripe, indices });
        }
    }
    Ok((if page.len() == PAGE_SIZE { page.pop() } else { None }, stripes))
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
