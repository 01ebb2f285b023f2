//! Implements openraft's network interface with the RPC layer.

use std::sync::Arc;
use std::time::Duration;

use env::Env;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RaftNetworkFactory,
};
use openraft::raft::{SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse};
use openraft::{BasicNode, OptionalSend};
use parking_lot::Mutex;
use placement::NodeId;
use serde::de::DeserializeOwned;

use super::append::{self, Appended, Appends};
use super::entry::StateSnapshot;
use super::heartbeats::{Heartbeats, WRITE_MAX};
use super::outbox::Demand;
use super::transfer::Transfer;
use super::types::{AppendRequest, Snapshot, Types, Vote};
use super::wire::{self, Ballot, Election, Failure};
use crate::rpc::{Call, CallError, Method, Peers};

pub(super) type RpcResult<T> = Result<T, RPCError<Types>>;

/// Timeout of a pre-vote, and of the announcement of a transfer.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// Backoff before Raft tries an unreachable node again.
const UNREACHABLE_BACKOFF: Duration = Duration::from_millis(200);

/// Timeout of one call that asks a node to install a metadata snapshot. The leader repeats the call while the node is
/// still fetching.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(60);

/// Creates the connections to the other voters and learners.
#[derive(Clone)]
pub(crate) struct Network {
    pub(super) env: Env,
    pub(super) peers: Arc<Peers>,
    pub(super) heartbeats: Arc<Heartbeats>,
    pub(super) demand: Arc<Demand>,
}

/// Sends Raft calls to one node.
pub(crate) struct Link {
    pub(super) network: Network,
    pub(super) target: NodeId,
    /// The current value within [`append::TIMEOUT`].
    pub(super) append_timeout: Mutex<Duration>,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: u64, _node: &BasicNode) -> Link {
        Link { network: self.clone(), target: NodeId(target), append_timeout: Mutex::new(append::TIMEOUT[0]) }
    }
}

impl Link {
    pub(super) async fn request<A: DeserializeOwned>(&self, call: Call) -> RpcResult<A> {
        let called = self.network.peers.call(self.target, call).await;
        match called.and_then(|response| response.parse::<Result<A, Failure>>(self.target)) {
            Ok(response) => response.map_err(|_| unreachable("Raft has stopped on the node")),
            Err(error @ (CallError::Unreachable { .. } | CallError::Behind { .. })) => Err(unreachable(error)),
            Err(error) => Err(broken(error)),
        }
    }

    fn election_call(&self, request: &Election) -> Call {
        Call::new(Method::RaftElection, request, self.network.peers.timeout(self.target, ELECTION_TIMEOUT))
    }
}

/// Returns an error after which openraft backs off.
pub(super) fn unreachable(reason: impl ToString) -> RPCError<Types> {
    RPCError::Unreachable(Unreachable::from_string(reason))
}

/// Returns an error after which openraft retries at once.
pub(super) fn broken(reason: impl ToString) -> RPCError<Types> {
    RPCError::Network(NetworkError::from_string(reason))
}

impl NetStreamAppend<Types> for Link {
    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        _: RPCOption,
    ) -> BoxFuture<'s, RpcResult<BoxStream<'s, Appended>>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        let appends = Appends::new(self, requests);
        let responses = stream::unfold(appends, |mut appends| async move { Some((appends.next().await?, appends)) });
        Box::pin(std::future::ready(Ok(responses.boxed())))
    }
}

impl NetVote<Types> for Link {
    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> RpcResult<VoteResponse<Types>> {
        let ballot = Ballot::from(&request);
        // The voter syncs its log before it responds, and its disk can be much slower than this node's.
        let timeout = self.network.peers.timeout(self.target, WRITE_MAX + self.network.heartbeats.election_syncs());
        let call = match request.leadership_transfer_from {
            Some(leader) => Call::new(Method::RaftElection, &Election::SuccessorVote { ballot, leader }, timeout),
            None => Call::new(Method::RaftVote, &ballot, timeout),
        };
        self.request(call).await
    }

    async fn pre_vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> RpcResult<VoteResponse<Types>> {
        // openraft's election timeout is fixed. With slow disks or links, each election would abort the previous one.
        if self.network.heartbeats.awaits_election(self.network.peers.timeout(self.target, Duration::ZERO)) {
            return Err(broken("an election is in progress"));
        }
        self.network.heartbeats.note_leader_lost();
        if !wire::is_pipelined(&self.network.peers) {
            // The node may not support the call, so the election itself decides.
            return Ok(VoteResponse::new(request.vote, None, true));
        }
        self.request(self.election_call(&Election::PreVote(Ballot::from(&request)))).await
    }
}

impl NetTransferLeader<Types> for Link {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        if !wire::is_pipelined(&self.network.peers) {
            return Err(unreachable("the feature level has no leadership transfer"));
        }
        let transfer = Election::Transfer {
            leader: *request.from_leader(),
            successor: *request.to_node_id(),
            last_log_id: request.last_log_id().copied(),
        };
        self.request(self.election_call(&transfer)).await.map(Ok)
    }
}

impl NetSnapshot<Types> for Link {
    type SnapshotData = StateSnapshot;

    /// Announces the metadata snapshot to the node repeatedly until it has installed it. Pages fetched before a timeout
    /// are kept.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let StateSnapshot::Header(header) = snapshot.snapshot else {
            return Err(StreamingError::Network(NetworkError::from_string("only a snapshot of this node can be sent")));
        };
        let transfer = Transfer { vote, header };
        let mut cancelled = std::pin::pin!(cancel);
        loop {
            let call = Call::new(Method::RaftSnapshot, &transfer, SNAPSHOT_DEADLINE);
            let result = tokio::select! {
                biased;
                closed = &mut cancelled => return Err(StreamingError::Closed(closed)),
                result = self.network.peers.call(self.target, call) => result,
            };
            match result.and_then(|reply| reply.parse::<Option<SnapshotResponse<Types>>>(self.target)) {
                Ok(Some(response)) => return Ok(response),
                Ok(None) => {
                    return Err(StreamingError::Unreachable(Unreachable::from_string(
                        "the node could not fetch the snapshot",
                    )));
                }
                Err(CallError::Expired { .. }) => {}
                Err(error) => return Err(StreamingError::Unreachable(Unreachable::new(&error))),
            }
        }
    }
}

impl NetBackoff<Types> for Link {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(UNREACHABLE_BACKOFF)))
    }
}
