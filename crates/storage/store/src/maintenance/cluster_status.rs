//! The status of background work in the whole cluster: queries every node, and reports the nodes that did not respond.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::{Safety, Topic, UnreadableObjects, Work};
use futures_util::FutureExt;
use meta::View;
use meta::query::{self, Manifests, RepairEntry};
use meta::record::Segment;
use placement::Slot;
use serde::Serialize;

use crate::error::{Error, Result};
use crate::layout::Layout;
use crate::maintenance::shard_work::{ShardWork, Tally, seconds_left};
use crate::maintenance::work_report::{Question, WorkReport};
use crate::maintenance::{Maintenance, handoffs};

/// Maximum number of entries that a report reads from the repair index, and from the handoff index.
const QUEUE_MAX: usize = 100_000;

/// Repair index entries read at a time.
const PAGE_SIZE: usize = 1024;

/// The response of one node to a query about its background work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeWork {
    /// The node id.
    pub node: u64,
    /// The node's report. `None` if the node did not respond, or if no report was requested.
    pub report: Option<WorkReport>,
    /// The error, if the query to the node failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The missing shards of the cluster, and the progress of their repair.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HealReport {
    /// Whether an operator has paused repair.
    pub stopped: bool,
    /// Whether every node has completed a shard audit, and no shard is missing or on a handoff disk.
    #[serde(rename = "whole")]
    pub complete: bool,
    /// Stripes that await repair, those with the fewest spare shards first.
    pub queue: Vec<Waiting>,
    /// Whether the repair index has more entries than `queue` counts.
    pub queue_truncated: bool,
    /// Shards that wait on handoff disks for their return to their slots. A very long index is counted only in part.
    pub handoff_shards: u64,
    /// Slots that are being rebuilt.
    pub slots_rebuilding: usize,
    /// Slots that have no disk.
    pub slots_vacant: usize,
    /// Progress on the repair queue. `left` covers the whole queue except lost stripes.
    pub repair: ShardWork,
    /// Progress on the slots that are being rebuilt.
    pub rebuild: ShardWork,
    /// Estimated seconds until repair and rebuild are done, at the recent rates. `None` if unknown.
    pub seconds_left: Option<u64>,
    /// Shards that the nodes' last audits found missing.
    pub lost_shards: u64,
    /// Shards on disks that were unreachable during the nodes' last audits.
    pub unknown_shards: u64,
    /// Stripes that lack more shards than their parity, so that their objects cannot be read.
    pub unreadable_stripes: u64,
    /// Some of the objects that have unreadable stripes, as `bucket/key`.
    pub unreadable_objects: Vec<String>,
    /// The unreadable objects, and whether they are lost.
    pub unreadable: UnreadableObjects,
    /// Each node's response to the query about its repair work.
    pub nodes: Vec<NodeWork>,
}

/// The queued stripes that have the same number of spare shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Waiting {
    /// How many more shards each stripe can lose. Negative if the stripes are unreadable.
    pub spare_shards: i16,
    /// Number of stripes.
    pub stripes: u64,
    /// The shards that this group of queued stripes lacks.
    #[serde(flatten)]
    pub missing: Tally,
}

/// The progress of rebalancing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RebalanceReport {
    /// Whether an operator has paused rebalancing.
    pub paused: bool,
    /// Slots that are being moved.
    pub slots_moving: usize,
    /// Progress on the slots that rebalancing is moving.
    pub moves: ShardWork,
    /// Estimated seconds until rebalancing is done, at the recent rate. `None` if unknown.
    pub seconds_left: Option<u64>,
    /// Each node's response to the query about its rebalancing work.
    pub nodes: Vec<NodeWork>,
}

/// A summary of the repair index, by number of spare shards.
#[derive(Default)]
struct Queue {
    waiting: BTreeMap<i16, Waiting>,
    truncated: bool,
}

impl Queue {
    fn read(view: &dyn View) -> meta::Result<Self> {
        let mut queue = Self::default();
        let mut after: Option<RepairEntry> = None;
        let mut manifests = Manifests::of(view);
        for _ in 0..QUEUE_MAX / PAGE_SIZE {
            let page = query::repair_queue(view, after.as_ref(), PAGE_SIZE)?;
            for entry in &page {
                if let Some(segment) = manifests.find(entry.write_id)? {
                    queue.add(entry, segment);
                }
            }
            match page.last() {
                Some(last) if page.len() == PAGE_SIZE => after = Some(last.clone()),
                _ => return Ok(queue),
            }
        }
        queue.truncated = true;
        Ok(queue)
    }

    fn add(&mut self, entry: &RepairEntry, segment: &Segment) {
        let empty = Waiting { spare_shards: entry.spare_shards, ..Waiting::default() };
        let waiting = self.waiting.entry(entry.spare_shards).or_insert(empty);
        waiting.stripes += 1;
        let shard_size = Layout::of(segment).shard_size(entry.stripe);
        entry.missing.iter().for_each(|_| waiting.missing.count(shard_size));
    }

    /// Returns the shards that are missing from stripes with at least `spare_min` spare shards.
    fn missing(&self, spare_min: i16) -> Tally {
        let mut missing = Tally::default();
        self.waiting.range(spare_min..).for_each(|(_, waiting)| missing.add(waiting.missing));
        missing
    }
}

impl Maintenance {
    /// Registers the handler for the queries that other nodes send on behalf of operators.
    pub(crate) fn register_query_handler(&self) {
        let shared = Arc::downgrade(&self.shared);
        let respond = move |query: Vec<u8>| {
            let maintenance = shared.upgrade().map(|shared| Self { shared });
            async move {
                let maintenance = maintenance?;
                let query: Question = postcard::from_bytes(&query).ok()?;
                let report = maintenance.obey(query).await;
                Some(postcard::to_vec(&report).expect("reports are plain values, which always encode"))
            }
            .boxed()
        };
        self.shared.store.cluster().queries(Topic::Work).respond(Arc::new(respond));
        self.rewriter().register_query_handler();
        self.share_slow_disks();
        self.share_readability();
    }

    /// Registers the handler for the queries of followers about the readability of replicated buckets.
    fn share_readability(&self) {
        let shared = Arc::downgrade(&self.shared);
        let respond = move |request: Vec<u8>| {
            let store = shared.upgrade().map(|shared| shared.store.clone());
            async move { store?.records().report_readability(&request).await }.boxed()
        };
        self.shared.store.cluster().queries(Topic::Readability).respond(Arc::new(respond));
    }

    /// Executes a query about background work on this node. Returns the node's report if one was requested.
    async fn obey(&self, query: Question) -> Option<WorkReport> {
        match query {
            Question::Report => return Some(self.work_report().await),
            Question::Heal => self.shared.heal_requests.send_modify(|count| *count += 1),
            Question::Scrub => self.scrubber().begin(),
        }
        None
    }

    /// Sends a query about background work to all nodes, including this one.
    async fn query_all(&self, query: Question) -> Vec<NodeWork> {
        let asked = postcard::to_vec(&query).expect("queries are plain values, which always encode");
        let queries = self.shared.store.cluster().queries(Topic::Work);
        let mut responses = match query {
            Question::Report => queries.query_reports(&asked).await,
            Question::Heal | Question::Scrub => queries.query_others(&asked).await,
        };
        let own = postcard::to_vec(&self.obey(query).await).expect("reports are plain values");
        responses.insert(self.shared.store.cluster().node(), Ok(own));
        let parsed = responses.into_iter().map(|(node, response)| {
            let report = response.and_then(|bytes| {
                postcard::from_bytes::<Option<WorkReport>>(&bytes).map_err(|error| error.to_string())
            });
            let (report, error) = match report {
                Ok(report) => (report, None),
                Err(error) => (None, Some(error)),
            };
            NodeWork { node: node.0, report, error }
        });
        parsed.collect()
    }

    /// Returns the missing shards of the cluster and the progress of their repair.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn heal_report(&self) -> Result<HealReport> {
        let read = |view: &dyn View| Ok((Queue::read(view)?, handoffs::count_shards(view, QUEUE_MAX)?));
        let (queue, handoff_shards) = self.shared.store.metadata().query(read).await?;
        let (objects, nodes) = tokio::join!(self.unreadable_objects(), self.query_all(Question::Report));
        let mut objects = objects?;
        let (mut repair, rebuild) = (sum(&nodes, |report| report.repair), sum(&nodes, |report| report.rebuild));
        repair.left = (!queue.truncated).then(|| queue.missing(if objects.are_lost() { 0 } else { i16::MIN }));
        let slots = |is_counted: fn(&Slot) -> bool| self.count_slots(is_counted);
        let audits = || nodes.iter().filter_map(|node| node.report.as_ref()?.audit);
        let lost_shards = audits().map(|audit| audit.lost).sum();
        let unknown_shards = audits().map(|audit| audit.unknown).sum();
        let slots_rebuilding = slots(|slot| matches!(slot, Slot::Rebuilding(_)));
        let rebuild = of_slots(rebuild, slots_rebuilding);
        // A stripe is known to be unreadable only after the rebuild of its slots has examined it.
        objects.is_truncated |= 0 < objects.count && rebuild.left.is_none();
        let slots_vacant = slots(|slot| matches!(slot, Slot::Vacant));
        let is_counted = audits().count() == nodes.len();
        let is_complete = queue.waiting.is_empty() && handoff_shards == 0 && slots_rebuilding + slots_vacant == 0;
        let unreadable = queue.waiting.range(..0).map(|(_, waiting)| waiting.stripes);
        Ok(HealReport {
            stopped: self.shared.store.cluster().paused_work().repair,
            complete: is_counted && is_complete && lost_shards + unknown_shards == 0,
            queue_truncated: queue.truncated,
            handoff_shards,
            slots_rebuilding,
            slots_vacant,
            seconds_left: longest(&[repair, rebuild]),
            repair,
            rebuild,
            lost_shards,
            unknown_shards,
            unreadable_stripes: unreadable.sum(),
            queue: queue.waiting.into_values().collect(),
            unreadable_objects: objects.names.clone(),
            unreadable: objects,
            nodes,
        })
    }

    /// Returns the progress of rebalancing in the cluster.
    pub async fn rebalance_report(&self) -> RebalanceReport {
        let nodes = self.query_all(Question::Report).await;
        let slots_moving = self.count_slots(|slot| matches!(slot, Slot::Moving { .. }));
        let moves = of_slots(sum(&nodes, |report| report.moves), slots_moving);
        let paused = self.shared.store.cluster().paused_work().rebalance;
        RebalanceReport {
            paused,
            slots_moving,
            seconds_left: longest(&[moves]).filter(|seconds| !paused || *seconds == 0),
            moves,
            nodes,
        }
    }

    /// Returns the work report of each node.
    pub async fn work_reports(&self) -> Vec<NodeWork> {
        self.query_all(Question::Report).await
    }

    /// Starts an unthrottled scrub from the beginning on all nodes. Returns each node's response.
    pub async fn begin_scrub_everywhere(&self) -> Vec<NodeWork> {
        self.query_all(Question::Scrub).await
    }

    /// Resumes repair if it was paused, and starts a shard audit on all nodes. Returns each node's response.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be changed.
    pub async fn begin_heal_everywhere(&self) -> Result<Vec<NodeWork>> {
        self.shared.store.cluster().resume(Work::Repair).await.map_err(|error| Error::metadata(&error))?;
        Ok(self.query_all(Question::Heal).await)
    }

    /// Returns whether `node` can be stopped now without affecting clients. Starts shard audits if they may
    /// remove the obstacle.
    ///
    /// # Errors
    ///
    /// [`cluster::Error::NoSuchNode`], [`cluster::Error::Meta`].
    pub async fn judge_stop(&self, node: u64) -> cluster::Result<Safety> {
        let safety = self.shared.store.cluster().judge_stop(node).await?;
        if safety.needs_audit {
            self.query_all(Question::Heal).await;
        }
        Ok(safety)
    }

    fn count_slots(&self, is_counted: fn(&Slot) -> bool) -> usize {
        let topology = self.shared.store.cluster().topology();
        topology.slots().filter(is_counted).count()
    }
}

/// Sums the progress that all nodes report for one kind of shard work. The remaining work is unknown if any node does
/// not report it.
fn sum(nodes: &[NodeWork], part: impl Fn(&WorkReport) -> ShardWork) -> ShardWork {
    let unknown = ShardWork::default();
    let mut total = ShardWork { left: Some(Tally::default()), ..ShardWork::default() };
    nodes.iter().for_each(|node| total.join(node.report.as_ref().map_or(unknown, &part)));
    total
}

/// Completes `work` from the placement table: if no slot awaits shards, a node that does not report has no work either.
fn of_slots(work: ShardWork, slot_count: usize) -> ShardWork {
    ShardWork { left: work.left.or((slot_count == 0).then(Tally::default)), ..work }
}

/// Returns the seconds until all of `work` is done, or `None` if any estimate is unknown.
fn longest(work: &[ShardWork]) -> Option<u64> {
    let seconds: Option<Vec<u64>> = work.iter().map(|work| seconds_left(work.left, work.rate)).collect();
    seconds?.into_iter().max()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard_work(done: u64, rate: Option<u64>, left: Option<u64>) -> ShardWork {
        let tally = |bytes| Tally { shards: 1, bytes };
        ShardWork { done: tally(done), rate, left: left.map(tally) }
    }

    #[test]
    fn nothing_is_promised_for_nodes_that_do_not_answer() {
        let mut both = shard_work(10, Some(5), Some(100));
        both.join(shard_work(20, None, Some(50)));
        assert_eq!((both.done.bytes, both.rate, both.left.map(|left| left.bytes)), (30, Some(5), Some(150)));
        assert_eq!(longest(&[both]), Some(30));
        let silent = NodeWork { node: 2, report: None, error: Some("it is down".to_owned()) };
        assert_eq!(sum(&[silent], |report| report.moves).left, None);
        assert_eq!(longest(&[both, shard_work(0, Some(1), None)]), None);
        assert_eq!(longest(&[both, shard_work(0, None, Some(0))]), Some(30));
    }
}
