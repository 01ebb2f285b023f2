//! [`Outcomes`]: which removed disks this node has erased, for the operator who has removed them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meta::Consensus;
use parking_lot::Mutex;
use placement::{DiskId, NodeId};

use crate::cluster::Cluster;
use crate::membership::fleet::Fleet;
use crate::rpc::{Call, CallError, Handler, HandlerFuture, Method, Response};

/// The interval between two queries for an outcome, and the limit of the whole wait. The limit exceeds the timeout of
/// one step of the erasure.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(40);
/// Timeout for another node to respond.
const DEADLINE: Duration = Duration::from_secs(5);

/// The time of the next attempt for a disk that needs none.
pub(super) const NEVER: Duration = Duration::MAX;

/// Success if a disk is erased, and otherwise the reason as a phrase.
type Outcome = Result<(), String>;

/// The last outcome for each removed disk since this node's start, and when the next attempt is due.
#[derive(Default)]
pub(crate) struct Outcomes(Mutex<BTreeMap<DiskId, (Outcome, Duration)>>);

impl Outcomes {
    /// Records an attempt. Returns whether its outcome is new.
    pub(super) fn record(&self, disk: DiskId, outcome: Outcome, retry_at: Duration) -> bool {
        self.0.lock().insert(disk, (outcome.clone(), retry_at)).is_none_or(|(before, _)| before != outcome)
    }

    pub(super) fn is_due(&self, disk: DiskId, now: Duration) -> bool {
        self.0.lock().get(&disk).is_none_or(|(_, retry_at)| *retry_at <= now)
    }

    /// Returns whether this node has erased all that it may erase on `disk`.
    pub(crate) fn is_finished(&self, disk: DiskId) -> bool {
        self.0.lock().get(&disk).is_some_and(|(_, retry_at)| *retry_at == NEVER)
    }

    /// Forgets a disk that has entered service.
    pub(crate) fn forget(&self, disk: DiskId) {
        self.0.lock().remove(&disk);
    }

    fn of(&self, disk: DiskId) -> Option<Outcome> {
        self.0.lock().get(&disk).map(|(outcome, _)| outcome.clone())
    }
}

impl Handler for Outcomes {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move { Some(Response::new(&self.of(call.parse()?))) })
    }
}

impl Cluster {
    /// Waits until the node of the removed disk with the full ID `disk` has tried to erase it.
    ///
    /// # Errors
    ///
    /// The reason, as a phrase for the operator, unless the node confirms that the disk is erased.
    pub async fn await_erasure(&self, disk: &str) -> Result<(), String> {
        let deadline = self.env.clock.monotonic() + TIMEOUT;
        while self.env.clock.monotonic() < deadline {
            if let Some(outcome) = self.erasure_of(disk).await {
                return outcome;
            }
            self.env.clock.sleep(POLL_INTERVAL).await;
        }
        Err("its node has not finished yet".to_owned())
    }

    async fn erasure_of(&self, disk: &str) -> Option<Outcome> {
        let fleet = Fleet::read(self.consensus.newest().view.as_ref()).ok()?;
        // A disk that has moved stays on record at each of its nodes, and any of them may have it.
        let entries = Vec::from_iter(fleet.all_disks().filter(|(_, id, _)| id.to_string() == disk));
        if entries.is_empty() || entries.iter().any(|(_, _, entry)| !entry.state.is_removed()) {
            return Some(Err("another disk has taken its place, or a node still lists it".to_owned()));
        }
        let mut reasons = BTreeSet::new();
        for (node, id, _) in entries {
            let Err(reason) = self.erasure_on(node, id).await? else { return Some(Ok(())) };
            reasons.insert(reason);
        }
        Some(Err(Vec::from_iter(reasons).join(", or ")))
    }

    async fn erasure_on(&self, node: NodeId, id: DiskId) -> Option<Outcome> {
        if node == self.node() {
            return self.erasures.of(id);
        }
        let response = self.links.peers.call(node, Call::new(Method::Erasure, &id, DEADLINE)).await;
        match response.and_then(|response| response.parse(node)) {
            Ok(outcome) => outcome,
            Err(CallError::Behind { .. }) => Some(Err(format!("node {} runs an earlier release", node.0))),
            Err(CallError::Broken { .. }) => None,
            Err(_) => Some(Err(format!("node {} is not responding", node.0))),
        }
    }
}
