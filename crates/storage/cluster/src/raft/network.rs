//! Implements openraft's network interface with the RPC layer.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use env::{Env, Task};
use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, RemoteError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RPCTypes, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{BasicNode, OptionalSend, Snapshot, Vote};
use placement::NodeId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::append::Appends;
use super::entry::{StateSnapshot, Types};
use super::heartbeats::Heartbeats;
use super::transfer::Transfer;
use crate::rpc::{Call, CallError, Method, Peers};

pub(super) type RpcResult<T> = Result<T, RPCError<u64, BasicNode, RaftError<u64>>>;

/// Backoff before Raft tries an unreachable node again.
const UNREACHABLE_BACKOFF: Duration = Duration::from_millis(200);

/// Timeout of one call that asks a node to install a metadata snapshot. The leader repeats the call while the node is
/// still fetching.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(60);

/// Creates the connections to the other voters and learners.
#[derive(Clone)]
pub(crate) struct Network {
    pub(super) env: Env,
    pub(super) node: NodeId,
    pub(super) peers: Arc<Peers>,
    pub(super) heartbeats: Arc<Heartbeats>,
}

/// Sends Raft calls to one node.
#[derive(Clone)]
pub(super) struct Link {
    network: Network,
    target: NodeId,
}

/// openraft's connection to one node: a [`Link`] and its AppendEntries call in flight.
pub(crate) struct Connection {
    link: Link,
    appends: Appends,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, _node: &BasicNode) -> Connection {
        Connection { link: Link { network: self.clone(), target: NodeId(target) }, appends: Appends::default() }
    }
}

impl Link {
    pub(super) async fn request<Q: Serialize, A: DeserializeOwned>(
        &self,
        method: Method,
        request: &Q,
        deadline: Duration,
    ) -> RpcResult<A> {
        let Network { env, node, peers, heartbeats } = &self.network;
        if method == Method::RaftAppend {
            heartbeats.note_sent(self.target, env.clock.monotonic());
        }
        let called = peers.call(self.target, Call::new(method, request, deadline)).await;
        let response = called.and_then(|response| response.parse::<Result<A, RaftError<u64>>>(self.target));
        match response {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(RPCError::RemoteError(RemoteError::new(self.target.0, error))),
            Err(CallError::Expired { .. }) => {
                let action = if method == Method::RaftVote { RPCTypes::Vote } else { RPCTypes::AppendEntries };
                let (id, target) = (node.0, self.target.0);
                Err(RPCError::Timeout(Timeout { action, id, target, timeout: deadline }))
            }
            // `Unreachable` makes openraft back off, which also suits a node that does not support the call.
            Err(error @ (CallError::Unreachable { .. } | CallError::Behind { .. })) => {
                Err(RPCError::Unreachable(Unreachable::new(&error)))
            }
            Err(error) => Err(RPCError::Network(NetworkError::new(&error))),
        }
    }

    /// Runs `work` in its own task, so that it continues when the caller stops waiting.
    pub(super) fn begin(&self, work: impl Future<Output = ()> + Send + 'static) -> Task {
        self.network.env.spawn.task("raft-append", Box::pin(work))
    }

    /// Returns the network error for a call that failed locally with `reason`.
    pub(super) fn broken(reason: &'static str) -> RPCError<u64, BasicNode, RaftError<u64>> {
        RPCError::Network(NetworkError::new(&io::Error::other(reason)))
    }
}

impl RaftNetwork<Types> for Connection {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> RpcResult<AppendEntriesResponse<u64>> {
        match request.entries.last().map(|entry| entry.log_id) {
            Some(last) => self.appends.send(&self.link, request, last).await,
            None if self.link.network.heartbeats.step_aside() => Err(Link::broken("this leader is stepping down")),
            // A heartbeat keeps openraft's short timeout, because a late one is useless.
            None => self.link.request(Method::RaftAppend, &request, option.hard_ttl()).await,
        }
    }

    async fn vote(&mut self, request: VoteRequest<u64>, option: RPCOption) -> RpcResult<VoteResponse<u64>> {
        self.link.request(Method::RaftVote, &request, option.hard_ttl()).await
    }

    /// Announces the metadata snapshot to the node repeatedly until it has installed it. Pages fetched before a timeout
    /// are kept.
    async fn full_snapshot(
        &mut self,
        vote: Vote<u64>,
        snapshot: Snapshot<Types>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<u64>, StreamingError<Types, Fatal<u64>>> {
        let StateSnapshot::Header(header) = *snapshot.snapshot else {
            let error = io::Error::other("only a snapshot of this node can be sent");
            return Err(StreamingError::Network(NetworkError::new(&error)));
        };
        let transfer = Transfer { vote, header };
        let mut cancelled = std::pin::pin!(cancel);
        loop {
            let call = Call::new(Method::RaftSnapshot, &transfer, SNAPSHOT_DEADLINE);
            let result = tokio::select! {
                biased;
                closed = &mut cancelled => return Err(StreamingError::Closed(closed)),
                result = self.link.network.peers.call(self.link.target, call) => result,
            };
            match result.and_then(|reply| reply.parse::<Option<SnapshotResponse<u64>>>(self.link.target)) {
                Ok(Some(response)) => return Ok(response),
                Ok(None) => {
                    let error = io::Error::other("the node could not fetch the snapshot");
                    return Err(StreamingError::Unreachable(Unreachable::new(&error)));
                }
                Err(CallError::Expired { .. }) => {}
                Err(error) => return Err(StreamingError::Unreachable(Unreachable::new(&error))),
            }
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(UNREACHABLE_BACKOFF))
    }
}
