//! [`RemoteMetadata`]: refreshes the cluster state of a storage node, and sends its queries and commands.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::{Env, Mishap};
use futures_util::future::select_ok;
use jobs::JobHandle;
use meta::excerpt::Digests;
use meta::query::{GroupSelection, Question, ScanHandoffs, ScanRepairs};
use meta::{Command, Consensus, ConsensusFuture, Outcome, Reading, View};
use placement::{DiskId, NodeId};
use tokio::sync::Mutex;

use super::message::{Reply, decode, encode};
use super::state::{ClusterState, Ending};
use crate::cluster::Cluster;
use crate::documents;
use crate::doubt::{DOUBTS, Doubt, DoubtId, Doubts};
use crate::error::Result;
use crate::raft::QuorumWait;
use crate::rpc::{AppliedState, Call, CallError, Method, Peers};

/// The interval between two refreshes of an idle node.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for one metadata node to respond to a refresh.
const REFRESH_DEADLINE: Duration = Duration::from_secs(5);
/// Timeout for one metadata node to respond to a query, which may wait for those of other nodes.
const QUERY_DEADLINE: Duration = Duration::from_secs(30);
/// Backoff between the attempts of a starting node.
const BACKOFF: Duration = Duration::from_secs(1);
/// A starting node logs every so many attempts.
const ATTEMPTS_PER_WARNING: u32 = 8;
/// The duration of [`Mishap::AnswerDelayed`]. A write can commit, and its intent epoch can end, in this time.
const SIMULATED_PAUSE: Duration = Duration::from_secs(2);

/// The client through which a storage node uses the metadata.
pub(crate) struct RemoteMetadata {
    env: Env,
    peers: Arc<Peers>,
    pub(crate) state: Arc<ClusterState>,
    propose_deadline: Duration,
    /// The number of refreshes that have begun.
    begun: AtomicU64,
    /// The number of the last refresh that has succeeded. The lock is held during a refresh.
    finished: Mutex<u64>,
    /// The digests of a state that the topology is known to include.
    published: parking_lot::Mutex<Digests>,
    /// The position of the metadata node that is called first. It advances after a failure.
    position: AtomicUsize,
    quorum_waits: Arc<AtomicUsize>,
    /// Whether a metadata node of a lower generation has been logged.
    has_warned: AtomicBool,
}

/// The result of a call, with the node that has sent it and a log index of its state.
struct Answer {
    node: NodeId,
    index: u64,
    body: Bytes,
}

/// The queries of a storage node.
pub struct RemoteQueries<'a> {
    cluster: &'a Cluster,
    remote: &'a RemoteMetadata,
}

impl RemoteMetadata {
    pub(crate) fn new(env: Env, peers: Arc<Peers>, state: Arc<ClusterState>, propose_deadline: Duration) -> Self {
        // The storage nodes spread over the metadata nodes by their IDs.
        let position = AtomicUsize::new(usize::try_from(state.node().0).unwrap_or(0));
        let (begun, finished, published, quorum_waits, has_warned) = Default::default();
        Self { env, peers, state, propose_deadline, begun, finished, published, position, quorum_waits, has_warned }
    }

    /// Makes reads and proposals wait for a quorum until the returned guard is dropped.
    pub(crate) fn suspend_timeouts(&self) -> QuorumWait {
        QuorumWait::begin(&self.quorum_waits)
    }

    /// Refreshes the state periodically. Never returns.
    pub(crate) async fn refresh_periodically(self: Arc<Self>, job: JobHandle) {
        loop {
            job.record(&self.refresh().await);
            self.env.clock.sleep(REFRESH_INTERVAL).await;
        }
    }

    /// Makes the state at least as new as this call. Concurrent calls share a refresh.
    async fn refresh(&self) -> meta::Result<()> {
        let begun_before = self.begun.load(Ordering::Acquire);
        let turn = env::timeout(self.env.clock.as_ref(), self.propose_deadline, self.finished.lock()).await;
        let mut finished = turn.ok_or(meta::Error::NoQuorum)?;
        self.state.check().map_err(stopped)?;
        if begun_before < *finished {
            return Ok(());
        }
        let number = self.begun.fetch_add(1, Ordering::AcqRel) + 1;
        let start = (self.env.clock.monotonic(), self.state.history().counter);
        let Answer { node, index, body } =
            self.call(Method::ClusterState, encode(&self.state.digests()), REFRESH_DEADLINE).await?;
        match self.state.apply(start, index, decode(&body)?).map_err(stopped)? {
            None => *finished = number,
            Some((ending, rejected)) => self.end(ending, Some(node), &rejected).await,
        }
        self.state.check().map_err(stopped)
    }

    /// Ends the use of the present state, because a disk of this node has seen a later one.
    pub(super) async fn end_outdated(&self) {
        self.end(Ending::Outdated, None, self.state.newest().view.as_ref()).await;
    }

    /// Ends the use of the metadata because of the `rejected` state, which `source` has sent.
    async fn end(&self, ending: Ending, source: Option<NodeId>, rejected: &dyn View) {
        if ending != Ending::Removed
            && let Err(error) = self.raise_doubt(source, rejected).await
        {
            tracing::warn!(%error, "cannot record the doubt about the metadata");
        }
        self.state.end(ending);
    }

    /// Stops garbage collection in the `rejected` state. The other storage nodes may have no proof that it is outdated,
    /// and would delete the shards that it lacks.
    async fn raise_doubt(&self, source: Option<NodeId>, rejected: &dyn View) -> Result<()> {
        let own = self.state.node();
        let hash = blake3::hash(&encode(&(own, self.state.history())));
        let id = DoubtId(u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes")) >> 1);
        let reason = format!("storage node {} has seen a later state of the metadata", own.0);
        let (version, mut doubts) = documents::read_versioned::<Doubts>(rejected, DOUBTS)?;
        if doubts.confirmed.contains(&id) || doubts.open.insert(id, Doubt { reason, holds_collection: true }).is_some()
        {
            return Ok(());
        }
        let command = encode(&documents::replacement(DOUBTS, version, &doubts));
        match source {
            Some(node) => self.call_one(node, self.request(Method::Relay, command, REFRESH_DEADLINE)).await?,
            None => self.call(Method::Relay, command, REFRESH_DEADLINE).await?,
        };
        Ok(())
    }

    fn request(&self, method: Method, body: Bytes, deadline: Duration) -> Call {
        Call { body: vec![body], ..Call::new(method, &self.state.generation(), deadline) }
    }

    /// Calls the metadata nodes in turn, until one has responded with a result, or a command may have had an effect.
    async fn call(&self, method: Method, body: Bytes, deadline: Duration) -> meta::Result<Answer> {
        let (call, nodes) = (self.request(method, body, deadline), self.state.metadata_nodes());
        if nodes.is_empty() {
            return self.call_all(call).await;
        }
        let (first, mut failure) = (self.position.load(Ordering::Relaxed), meta::Error::NoQuorum);
        for position in first..first + nodes.len() {
            self.state.check().map_err(stopped)?;
            let error = match self.call_one(nodes[position % nodes.len()], call.clone()).await {
                Ok(answer) => return Ok(answer),
                Err(error) => error,
            };
            self.position.fetch_max(position + 1, Ordering::Relaxed);
            match error {
                meta::Error::NoQuorum => {}
                _ if method == Method::Relay => return Err(error),
                // The copy of one node may be damaged.
                _ => failure = error,
            }
        }
        Err(failure)
    }

    /// Sends the first refresh to all known nodes, because their roles are unknown.
    async fn call_all(&self, call: Call) -> meta::Result<Answer> {
        let nodes = self.peers.listed_and_announced();
        if nodes.is_empty() || call.method != Method::ClusterState {
            return Err(meta::Error::NoQuorum);
        }
        Ok(select_ok(nodes.into_iter().map(|node| Box::pin(self.call_one(node, call.clone())))).await?.0)
    }

    /// Calls `node`. After [`meta::Error::NoQuorum`], the call has had no effect.
    async fn call_one(&self, node: NodeId, call: Call) -> meta::Result<Answer> {
        let is_command = call.method == Method::Relay;
        let response = self.peers.call(node, call).await;
        match response.and_then(|response| Ok((response.parse(node)?, response.body))) {
            Ok((Reply::Done { index }, body)) => {
                return Ok(Answer { node, index, body: body.into_iter().next().unwrap_or_default() });
            }
            Ok((Reply::Full, _)) => return Err(meta::Error::Full),
            Ok((Reply::OutcomeUnknown, _)) => return Err(meta::Error::OutcomeUnknown),
            Ok((Reply::Failed(reason), _)) => return Err(meta::Error::Storage(reason.into())),
            Err(error) if is_command && error.may_have_effect() => return Err(meta::Error::OutcomeUnknown),
            Ok((Reply::OtherGeneration(generation), _)) => self.note_generation(node, generation),
            Err(CallError::Forbidden { .. }) => self.state.end(Ending::Removed),
            Ok((Reply::Unavailable, _)) | Err(_) => {}
        }
        Err(meta::Error::NoQuorum)
    }

    fn note_generation(&self, node: NodeId, generation: u64) {
        if self.state.generation() < generation {
            self.state.end(Ending::Superseded(generation));
        } else if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::error!(
                node = node.0,
                missed = self.state.generation() - generation,
                "a metadata node has missed take-overs that this node has seen: keep it off, or, if its metadata was \
                 restored, run `stonecrop recover --take-over` once more than the number that it has missed"
            );
        }
    }

    /// Runs `attempt`. While timeouts are suspended, repeats it after each error that passes `is_transient`.
    async fn patiently<T, F: Future<Output = meta::Result<T>>>(
        &self,
        attempt: impl Fn() -> F,
        is_transient: impl Fn(&meta::Error) -> bool,
    ) -> meta::Result<T> {
        for count in 0_u32.. {
            match attempt().await {
                Err(error) if is_transient(&error) && 0 < self.quorum_waits.load(Ordering::Acquire) => {
                    if count % ATTEMPTS_PER_WARNING == 1 {
                        tracing::warn!(%error, "startup is waiting for the metadata nodes");
                    }
                }
                result => return result,
            }
            self.env.clock.sleep(BACKOFF).await;
        }
        Err(meta::Error::NoQuorum)
    }
}

/// Converts the reason why a refresh was not applied.
fn stopped(error: crate::Error) -> meta::Error {
    meta::Error::Storage(Box::new(error))
}

impl Consensus for RemoteMetadata {
    fn propose(&self, command: Command) -> ConsensusFuture<'_, Outcome> {
        // The repetition of a compare-and-swap fails with a conflict, and its caller reads the document again.
        let (body, is_repeatable) = (encode(&command), command.sets_document());
        Box::pin(async move {
            let attempt = || self.call(Method::Relay, body.clone(), self.propose_deadline + REFRESH_DEADLINE);
            let is_transient = |error: &meta::Error| {
                matches!(error, meta::Error::NoQuorum)
                    || (is_repeatable && matches!(error, meta::Error::OutcomeUnknown))
            };
            let outcome = self.patiently(attempt, is_transient).await?.body;
            decode(&outcome).map_err(|_| meta::Error::OutcomeUnknown)
        })
    }

    fn read(&self) -> ConsensusFuture<'_, Reading> {
        Box::pin(async {
            self.patiently(|| self.refresh(), |error| matches!(error, meta::Error::NoQuorum)).await?;
            Ok(self.state.newest())
        })
    }

    fn newest(&self) -> Reading {
        self.state.newest()
    }
}

impl RemoteMetadata {
    /// Runs `question` linearizably on a metadata node.
    pub(crate) async fn ask<Q: Question>(&self, question: &Q, groups: &GroupSelection) -> Result<Q::Answer> {
        let body = encode(&(Q::KIND, groups.marks(), question));
        Ok(decode(&self.call(Method::Query, body, QUERY_DEADLINE).await?.body)?)
    }

    /// Returns whether the handoff index lists a shard on `disk`.
    pub(crate) async fn has_handoffs_on(&self, disk: DiskId) -> Result<bool> {
        let mut after = None;
        loop {
            let (entries, next) = self.ask(&ScanHandoffs(after), &GroupSelection::all()).await?;
            let is_found = entries.iter().any(|entry| entry.exception.overrides.values().any(|it| *it == disk));
            if is_found || next.is_none() {
                return Ok(is_found);
            }
            after = next;
        }
    }

    /// Returns whether the repair index lists any stripe.
    pub(crate) async fn has_repairs(&self) -> Result<bool> {
        // With this limit, the scan ends at the first stripe.
        let question = ScanRepairs { after: None, spare_max: i16::MIN };
        Ok(self.ask(&question, &GroupSelection::all()).await?.later_spare.is_some())
    }
}

impl Cluster {
    /// Returns the interface for the queries of background work, if this is a storage node.
    pub fn remote_queries(&self) -> Option<RemoteQueries<'_>> {
        self.consensus.remote().map(|remote| RemoteQueries { cluster: self, remote })
    }
}

impl RemoteQueries<'_> {
    /// Runs `question` linearizably on a metadata node. On return, the topology is at least as new as the answer.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta).
    pub async fn ask<Q: Question>(self, question: &Q, groups: &GroupSelection) -> Result<Q::Answer> {
        let body = encode(&(Q::KIND, groups.marks(), question));
        let Answer { index, body: answer, .. } = self.remote.call(Method::Query, body, QUERY_DEADLINE).await?;
        if Mishap::AnswerDelayed.strikes(u128::from(index ^ self.remote.state.node().0)) {
            self.cluster.env.clock.sleep(SIMULATED_PAUSE).await;
        }
        self.remote.refresh().await?;
        let digests = self.remote.state.digests();
        if *self.remote.published.lock() != digests {
            self.cluster.refresh_topology()?;
            *self.remote.published.lock() = digests;
        }
        Ok(self.cluster.env.blocking(move || decode(&answer)).await?)
    }
}
