//! The rewriter: copies each write that is not in its home pool to that pool, and removes the pools that become empty.
//!
//! The rewriter keeps no durable state, so a restart or a change of leader only repeats some work. In reading order:
//!
//! * [`survey`] scans the write index and counts the writes of each pool.
//! * [`pass`] rewrites this node's share of the misplaced writes, and those that requests have queued in [`hints`].
//!   [`copy`] rewrites one write. [`pace`] and [`space`] decide when it may do so. [`unreadable`] determines whether
//!   a failed read will succeed later.
//! * [`deletions`] deletes replaced layouts once every node has the switch. [`closed_pools`] seals and drops pools.
//!   [`tier_audit`] compares tiers with the index. All three run on the leader.
//! * [`tier_probes`] checks on every node that the tiers work.
//! * [`node_report`] is the call between nodes, and [`report`] combines the responses for operators. [`health`] adds
//!   them to the health status.
//! * [`schedule`] has the background tasks.
//!
//! Invariants:
//!
//! * A new layout is proposed once, and only after it was read back.
//! * A new layout is deleted only after a definite refusal.
//! * Nothing is rewritten or deleted while the metadata is in doubt, and a copy of a store deletes no layout at a tier.
//! * A pool is dropped only after a scan that began after its sealing has found no live layout in it.

mod hints;
mod survey;

mod copy;
mod pace;
mod pass;
mod space;
mod unreadable;

mod closed_pools;
mod deletions;
mod tier_audit;
mod tier_probes;

mod health;
mod node_report;
mod report;
mod schedule;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meta::query::Classes;
use meta::record::WriteId;
use parking_lot::Mutex;
use placement::PoolId;
use tokio::sync::Notify;

use crate::budget::MemoryBudget;
use crate::error::{Error, Result};
use crate::maintenance::garbage::GarbageCollector;
use crate::maintenance::shard_work::Meter;
use crate::maintenance::work_progress::WorkProgress;
use crate::store::Store;
use crate::tier::Probe;
use pace::Pacer;
use pass::Failures;
use space::CrowdedDisks;
use survey::{Share, Survey};
use tier_audit::TierFindings;

pub(crate) use health::span_text;
pub(crate) use hints::RewriteHints;
pub use report::{ClassReport, Freshness, PoolReport, RewriteReport, UnreadableWrite};
pub(crate) use schedule::has_tier;
pub(crate) use survey::{Holding, count};

/// Rewrites the writes that are not in their home pool, and reports the progress. Clones share their state.
#[derive(Clone)]
pub struct Rewriter {
    shared: Arc<Shared>,
}

struct Shared {
    store: Store,
    /// The memory budget, which is shared with repair.
    budget: MemoryBudget,
    garbage_collector: GarbageCollector,
    pacer: Pacer,
    state: Mutex<State>,
    /// The lock that is held during a survey, so that concurrent requests do not scan the index in parallel.
    surveying: tokio::sync::Mutex<()>,
    survey_requests: Notify,
    audit_requests: Notify,
}

/// The rewriter's knowledge of the cluster and of its own progress.
#[derive(Default)]
struct State {
    survey: Option<Survey>,
    share: Share,
    crowded: CrowdedDisks,
    /// The monotonic time from which `share`, `crowded` and the rate limit are out of date.
    limits_expire: Duration,
    /// The writes that this node is copying.
    copying: BTreeSet<WriteId>,
    meter: Meter,
    /// The failures of the last pass.
    failures: Failures,
    /// The reason why layouts remain in the deletion list of a tier.
    deletion_obstacle: Option<String>,
    /// The monotonic time since which the deletions at each tier have failed.
    undeletable_since: BTreeMap<PoolId, Duration>,
    /// The monotonic time at which this node, as the leader, first saw each pool closed.
    closed_since: BTreeMap<PoolId, Duration>,
    tier_findings: BTreeMap<PoolId, TierFindings>,
    tier_probes: BTreeMap<PoolId, Probe>,
}

impl Rewriter {
    pub(crate) fn new(
        store: Store,
        progress: Arc<WorkProgress>,
        budget: MemoryBudget,
        garbage_collector: GarbageCollector,
    ) -> Self {
        let shared = Shared {
            pacer: Pacer::new(store.env().clock.clone(), progress, {
                let store = store.clone();
                Box::new(move || store.cluster().storage_repairs().is_repairing)
            }),
            store,
            budget,
            garbage_collector,
            state: Mutex::default(),
            surveying: tokio::sync::Mutex::default(),
            survey_requests: Notify::new(),
            audit_requests: Notify::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Runs each step once, for callers that do not run the tasks of [`crate::Background`]: rewrites this node's share
    /// of the misplaced writes and, on the leader, deletes replaced layouts and seals and drops closed pools. A change
    /// of a class needs several calls to finish.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed.
    pub async fn run_pass(&self) -> Result<()> {
        self.rewrite_hinted().await?;
        self.pass().await?;
        if self.store().is_leader() {
            self.free_at_tiers().await?;
            self.tend_pools().await?;
        }
        Ok(())
    }

    /// Returns the pacer, which the rewriting of bundles shares.
    pub(super) fn pacer(&self) -> &Pacer {
        &self.shared.pacer
    }

    fn store(&self) -> &Store {
        &self.shared.store
    }

    /// Returns the classes and pools as this node knows them. The call is cheap.
    fn classes(&self) -> Arc<Classes> {
        self.store().cluster().topology().classes().clone()
    }

    fn monotonic(&self) -> Duration {
        self.store().env().clock.monotonic()
    }
}

/// Returns the classes and pools, with every change that was acknowledged before the call, and a log index from which
/// on the metadata includes them.
async fn current_classes(store: &Store) -> Result<(Arc<Classes>, u64)> {
    store.metadata().read().await?;
    store.cluster().refresh_topology().map_err(|error| Error::metadata(&error))?;
    let classes = store.cluster().topology().classes().clone();
    Ok((classes, store.cluster().consensus().newest().index))
}

/// Returns whether any write can be outside its home pool.
fn has_several_pools(classes: &Classes) -> bool {
    1 < classes.pools.len()
}
