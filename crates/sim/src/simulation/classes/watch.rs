//! [`Watch`]: checks the invariants of pools and layouts (I21 to I26) on successive states of the metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meta::query::{self, Classes, ListObjects, LiveWrite};
use meta::record::{DeletionId, Hlc, ObjectRecord, PoolState, VersionName, WriteId};
use meta::{BucketId, View};
use placement::{Epoch, GroupId, PoolId};
use store::tier::MemoryTier;

use super::ClassWorkload;
use super::archivist::{ORIGINS, SEQUENCE};
use crate::oracle::Violation;
use crate::simulation::client::sleep;
use crate::simulation::door::Node;
use crate::simulation::machine::Machine;
use crate::simulation::references::{self, ALL};

/// Interval between two observations of the metadata.
const PERIOD: Duration = Duration::from_millis(20);

/// The facts of earlier states that later states are compared with.
#[derive(Default)]
pub(super) struct Watch {
    /// The log index of the last observed state.
    index: u64,
    /// The pools and their states; `None` for a dropped pool.
    pools: BTreeMap<PoolId, Option<PoolState>>,
    layouts: BTreeSet<WriteId>,
    /// The pools that were sealed in the state from which `layouts` was read.
    sealed: BTreeSet<PoolId>,
    /// Whether no shard can get lost at present. A layout of the rewriter then has only the exceptions that it was
    /// adopted with.
    pub(super) is_lossless: bool,
    /// The oldest epoch that each placement group accepted in the last observed state.
    fences: BTreeMap<GroupId, Epoch>,
    /// The versions of the placement tables from which `fences` was read.
    table_versions: BTreeMap<PoolId, u64>,
    /// The layouts in the deletion lists, and whether each is at the tier.
    deletions: BTreeMap<DeletionId, bool>,
    /// The objects of the archivist's buckets, as they were first observed, with the fingerprints that sites compare.
    objects: BTreeMap<ObjectId, (ObjectRecord, Option<u128>)>,
}

/// The bucket, key, date and content of an object. While the log clock is ahead, a deleted object's date can recur.
type ObjectId = (BucketId, String, Hlc, Option<String>);

/// One state of the metadata, and the world around it.
struct Observation<'a> {
    view: &'a dyn View,
    classes: Classes,
    writes: Vec<LiveWrite>,
    /// The layouts that have objects at the tier.
    at_tier: BTreeSet<WriteId>,
    /// The newest log index that every machine has applied.
    applied_everywhere: u64,
}

/// The reason why an observation did not pass.
enum Stop {
    Violated(String),
    /// The metadata cannot be read, because a disk is failing.
    Unreadable,
}

impl From<meta::Error> for Stop {
    fn from(_: meta::Error) -> Self {
        Self::Unreadable
    }
}

fn require(holds: bool, violation: impl FnOnce() -> String) -> Result<(), Stop> {
    if holds { Ok(()) } else { Err(Stop::Violated(violation())) }
}

/// Returns the layouts that have objects at the tier. The layout's id is the last folder in an object's name.
pub(in crate::simulation) fn layouts_at(tier: &MemoryTier) -> BTreeSet<WriteId> {
    let layout = |url: &String| u128::from_str_radix(url.rsplit('/').nth(1)?, 16).ok().map(WriteId);
    tier.objects().keys().filter_map(layout).collect()
}

impl ClassWorkload {
    /// Observes the newest state of the metadata periodically, and returns the first violation.
    pub(super) async fn keep_watch(&self) -> Violation {
        loop {
            sleep(PERIOD).await;
            let running = self.machines.iter().filter(|machine| machine.node().is_some());
            let Some(machine) = running.max_by_key(|machine| machine.applied_max()) else { continue };
            let (watch, tier, machines) = (self.watch.clone(), self.tier.clone(), self.machines.clone());
            let observed = machine.door.visit(move |node| async move { watch.lock().observe(&node, &tier, &machines) });
            if let Ok(Err(Stop::Violated(violation))) = observed.await {
                return Violation(violation);
            }
        }
    }
}

impl Watch {
    fn observe(&mut self, node: &Node, tier: &MemoryTier, machines: &[Arc<Machine>]) -> Result<(), Stop> {
        let reading = node.cluster.consensus().newest();
        // An older state may name layouts that a newer one has deleted.
        let is_newest = machines.iter().all(|machine| machine.applied_max() <= reading.index);
        if reading.index <= self.index || !is_newest {
            return Ok(());
        }
        let view = reading.view.as_ref();
        let now = Observation {
            view,
            classes: query::classes(view)?,
            writes: query::live_writes(view, None, ALL)?.0,
            at_tier: layouts_at(tier),
            applied_everywhere: machines.iter().map(|machine| machine.applied_max()).min().unwrap_or_default(),
        };
        references::check(node).map_err(|Violation(violation)| Stop::Violated(violation))?;
        self.check_pools(&now)?;
        self.check_layouts(&now)?;
        self.note_fences(node, &now)?;
        self.check_deletions(&now)?;
        self.check_objects(&now)?;
        check_health(node, &now)?;
        self.index = reading.index;
        Ok(())
    }

    /// Checks that pools only move forward, and that nothing is left in a dropped one.
    fn check_pools(&mut self, now: &Observation<'_>) -> Result<(), Stop> {
        for pool in (0..now.classes.next_pool.0).map(PoolId) {
            let state = now.classes.pool(pool).map(|pool| pool.state);
            let before = self.pools.insert(pool, state).unwrap_or(Some(PoolState::Open));
            let is_forward = state.is_none() || (before.is_some() && before <= state);
            require(is_forward, || format!("pool {pool} was {before:?} and is now {state:?}"))?;
            let is_used = now.writes.iter().any(|write| write.layout.pool() == Some(pool))
                || !query::deletions(now.view, pool, u64::MAX, None, 1)?.is_empty();
            require(state.is_some() || !is_used, || format!("pool {pool} was dropped with layouts in it"))?;
        }
        Ok(())
    }

    /// Checks that each write has one layout, which was complete, fenced and in an unsealed pool when it was adopted.
    fn check_layouts(&mut self, now: &Observation<'_>) -> Result<(), Stop> {
        let mut writes = BTreeSet::new();
        for LiveWrite { write_id, layout, .. } in &now.writes {
            require(writes.insert(write_id), || "a write has two live layouts".to_owned())?;
            // The time is set when shards are reported missing, which puts them into the repair index.
            let is_unreported = layout.exceptions.values().any(|it| !it.missing.is_empty() && it.since == Hlc::ZERO);
            require(!is_unreported, || "missing shards of a layout were never reported".to_owned())?;
            let is_there = !layout.is_at_tier() || now.at_tier.contains(&layout.write_id);
            require(is_there, || "the tier lacks a live layout".to_owned())?;
            if self.layouts.contains(&layout.write_id) {
                continue;
            }
            let is_fenced =
                layout.slots.iter().all(|slot| self.fences.get(&slot.group).is_none_or(|from| *from <= slot.epoch));
            require(is_fenced, || "a layout was adopted at an epoch that its group had fenced".to_owned())?;
            let is_late = layout.pool().is_some_and(|pool| self.sealed.contains(&pool));
            require(!is_late, || "a layout was committed to a sealed pool".to_owned())?;
            let is_partial = self.is_lossless && layout.write_id != *write_id && !layout.exceptions.is_empty();
            require(!is_partial, || "a layout was adopted without every shard in its slot".to_owned())?;
        }
        self.layouts = now.writes.iter().map(|write| write.layout.write_id).collect();
        let sealed = now.classes.pools.iter().filter(|(_, pool)| pool.state == PoolState::Sealed);
        self.sealed = sealed.map(|(pool, _)| *pool).collect();
        Ok(())
    }

    /// Reads the fences of the pools whose placement table has changed.
    fn note_fences(&mut self, node: &Node, now: &Observation<'_>) -> Result<(), Stop> {
        for table in node.cluster.topology().tables() {
            let Some(stored) = query::pool_table(now.view, table.pool())? else { continue };
            if self.table_versions.get(&table.pool()) != Some(&stored.version) {
                for (group, _) in table.groups() {
                    self.fences.extend(query::group_fence(now.view, group)?.map(|fence| (group, fence.accepted_from)));
                }
                self.table_versions.insert(table.pool(), stored.version);
            }
        }
        Ok(())
    }

    /// Checks that a layout leaves its deletion list only once every node has the switch, and the tier has deleted it.
    fn check_deletions(&mut self, now: &Observation<'_>) -> Result<(), Stop> {
        let mut deletions = BTreeMap::new();
        for &pool in now.classes.pools.keys() {
            let listed = query::deletions(now.view, pool, u64::MAX, None, ALL)?;
            deletions.extend(listed.into_iter().map(|(id, layout)| (id, layout.is_at_tier())));
        }
        for (id, is_at_tier) in self.deletions.iter().filter(|(id, _)| !deletions.contains_key(id)) {
            let is_known = id.index <= now.applied_everywhere;
            require(is_known, || "a layout was deleted before every node had its switch".to_owned())?;
            let is_left = *is_at_tier && now.at_tier.contains(&id.layout);
            require(!is_left, || "a layout was freed although the tier still has it".to_owned())?;
        }
        self.deletions = deletions;
        Ok(())
    }

    /// Checks that only the unhashed class of a record ever changes, and that each object's data has its class. Shared
    /// data can be warmer.
    fn check_objects(&mut self, now: &Observation<'_>) -> Result<(), Stop> {
        for name in ORIGINS {
            let Some(bucket) = query::bucket(now.view, name)? else { continue };
            let all = ListObjects { limit: ALL, ..ListObjects::default() };
            for entry in query::list_objects(now.view, bucket.id, &all)?.entries {
                let key = entry.name();
                let Some(object) = query::object_without_body(now.view, bucket.id, key)? else { continue };
                let class = object.class();
                for segment in object.segments() {
                    let found = query::live_write(now.view, segment.write_id)?.map(|it| (it.class, it.is_shared));
                    let is_right =
                        found.is_some_and(|(found, is_shared)| found == class || (is_shared && found < class));
                    require(is_right, || format!("{name}/{key} is {class}, but its data is {found:?}"))?;
                }
                let fingerprint = query::version_fingerprint(now.view, bucket.id, key, VersionName::Null)?;
                let id = (bucket.id, key.to_owned(), object.modified, object.user_metadata.get(SEQUENCE).cloned());
                let found = (ObjectRecord { transitioned_to: None, ..object }, fingerprint);
                let first = self.objects.entry(id).or_insert(found.clone());
                require(*first == found, || format!("{name}/{key} has changed from {first:?} to {found:?}"))?;
            }
        }
        Ok(())
    }
}

/// Checks that the health status promises no more failed disks than every layout survives.
fn check_health(node: &Node, now: &Observation<'_>) -> Result<(), Stop> {
    let topology = node.cluster.topology();
    let layouts = now.writes.iter().map(|write| &write.layout);
    let known = layouts.filter(|layout| layout.pool().is_some_and(|pool| topology.table_of(pool).is_some()));
    let Some(parity) = known.map(|layout| usize::from(layout.parity)).min() else { return Ok(()) };
    let promised = node.store.health_status().tolerance.reads.map_or(0, |losses| losses.disks);
    require(promised <= parity, || format!("the status tolerates {promised} disks, but some data has parity {parity}"))
}
