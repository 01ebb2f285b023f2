//! [`Admission`]: decides whether a command may enter the log (decision 0045).
//!
//! Every node must store and apply a logged command, so the refusal has to come before the log. The voters and the
//! leader decide, because the cluster cannot commit without them. The disks of a learner never cause a refusal.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use env::Clock;
use meta_engine::{MetaEngine, MetaSpace};
use parking_lot::{Mutex, RwLock};
use placement::NodeId;

use super::types::MetricsWatch;
use crate::health::metadata::MetadataReport;

/// Interval between the checks of a command that waits for space.
const SPACE_PERIOD: Duration = Duration::from_millis(20);

/// The condition of the metadata on all nodes, as far as this node knows it.
pub(crate) struct Admission {
    node: NodeId,
    engine: Arc<MetaEngine>,
    metrics: MetricsWatch,
    is_stalled: AtomicBool,
    is_seek_bound: AtomicBool,
    /// The monotonic time since which every command that adds data has found the metadata full.
    full_since: Mutex<Option<Duration>>,
    /// The report of each other node that responded to its last poll.
    others: RwLock<BTreeMap<NodeId, MetadataReport>>,
}

impl Admission {
    pub(super) fn new(node: NodeId, engine: Arc<MetaEngine>, metrics: MetricsWatch) -> Self {
        Self {
            node,
            engine,
            metrics,
            is_stalled: AtomicBool::new(false),
            is_seek_bound: AtomicBool::new(false),
            full_since: Mutex::default(),
            others: RwLock::default(),
        }
    }

    /// Returns whether all commands must be refused, because this node's log or flush cannot proceed.
    pub(super) fn is_overloaded(&self) -> bool {
        !self.engine.admits() && self.votes_or_leads(self.node)
    }

    /// Returns whether commands that add data must be refused.
    pub(super) fn is_full(&self) -> bool {
        let is_full_here = !self.engine.has_space() && self.votes_or_leads(self.node);
        is_full_here || self.others.read().iter().any(|(node, report)| self.stops_writes(*node, report))
    }

    /// Returns whether a command may add data. A flush or a garbage collection often ends a shortage, so commands wait
    /// during its first `grace`. Later ones are refused at once.
    pub(super) async fn wait_for_space(&self, clock: &dyn Clock, grace: Duration) -> bool {
        while self.is_full() {
            let now = clock.monotonic();
            if *self.full_since.lock().get_or_insert(now) + grace <= now {
                return false;
            }
            clock.sleep(SPACE_PERIOD).await;
        }
        *self.full_since.lock() = None;
        true
    }

    /// Ends a shortage that is over, so that the next one gets a new grace period although no command came in between.
    pub(crate) fn note_space(&self) {
        if !self.is_full() {
            *self.full_since.lock() = None;
        }
    }

    /// Returns the nodes because of which commands that add data are refused.
    pub(crate) fn full_voters(&self) -> BTreeSet<NodeId> {
        let reports = self.reports().into_iter();
        reports.filter(|(node, report)| self.stops_writes(*node, report)).map(|(node, _)| node).collect()
    }

    /// A stalled voter does not stop writes. It cannot apply deletions, so the refusal would never end.
    fn stops_writes(&self, node: NodeId, report: &MetadataReport) -> bool {
        report.is_full() && !report.is_stalled && self.votes_or_leads(node)
    }

    /// Returns whether `node` is a voter or the leader. A leader that has lost its vote leads until it steps aside.
    fn votes_or_leads(&self, node: NodeId) -> bool {
        let metrics = self.metrics.borrow();
        metrics.current_leader == Some(node.0) || metrics.membership_config.voter_ids().any(|voter| voter == node.0)
    }

    /// Returns the current condition of this node's metadata.
    pub(crate) fn own_report(&self) -> MetadataReport {
        let MetaSpace { stored_bytes, spare_bytes } = self.engine.space();
        let complete = self.engine.mirrors().into_iter().filter(|mirror| mirror.in_service && mirror.complete);
        let mirror_count = u8::try_from(complete.count()).unwrap_or(u8::MAX);
        MetadataReport {
            is_stalled: self.is_stalled.load(Ordering::Relaxed),
            stored_bytes,
            spare_bytes,
            mirror_count,
            is_seek_bound: self.is_seek_bound.load(Ordering::Relaxed),
        }
    }

    /// Records [`MetadataReport::is_seek_bound`] for this node.
    pub(crate) fn set_seek_bound(&self, is_seek_bound: bool) {
        self.is_seek_bound.store(is_seek_bound, Ordering::Relaxed);
    }

    /// Returns the reports of the other nodes and of this one.
    pub(crate) fn reports(&self) -> BTreeMap<NodeId, MetadataReport> {
        let mut reports = self.others.read().clone();
        reports.insert(self.node, self.own_report());
        reports
    }

    /// Records whether this node is stalled, and logs a change.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        match (self.is_stalled.swap(is_stalled, Ordering::Relaxed), is_stalled) {
            (false, true) => tracing::error!("this node is stalled: it cannot read the current metadata"),
            (true, false) => tracing::info!("this node is no longer stalled"),
            (false, false) | (true, true) => {}
        }
    }

    /// Records the result of a poll of `node`.
    pub(crate) fn set_report(&self, node: NodeId, report: Option<MetadataReport>) {
        let mut others = self.others.write();
        match report {
            Some(report) => others.insert(node, report),
            None => others.remove(&node),
        };
    }

    /// Forgets the reports of all other nodes except `nodes`.
    pub(crate) fn retain_reports(&self, nodes: &BTreeSet<NodeId>) {
        self.others.write().retain(|node, _| nodes.contains(node));
    }
}
