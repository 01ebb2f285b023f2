//! Snapshot transfer to a node that is behind the start of the log. The leader announces a snapshot, and the node
//! fetches the pages that it lacks.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use env::CoveragePoint;
use meta_engine::{MetaEngine, PageRequest, PageSource, PagesFuture, Secrets, SnapshotHeader};
use openraft::raft::SnapshotResponse;
use placement::NodeId;
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::state_machine::StateMachine;
use super::types::{Raft, Types, Vote};
use crate::rpc::{Call, Handler, HandlerFuture, Method, Peers, Response};

/// Timeout for fetching one batch of pages of a metadata snapshot.
const PAGES_DEADLINE: Duration = Duration::from_secs(20);

/// The announcement of a metadata snapshot by the leader with `vote`.
#[derive(Serialize, Deserialize)]
pub(super) struct Transfer {
    pub(super) vote: Vote,
    pub(super) header: SnapshotHeader,
}

/// Fetches metadata snapshots from the leader, and serves the pages of this node's own snapshots.
pub(crate) struct TransferHandler {
    pub(super) raft: Raft,
    pub(super) engine: Arc<MetaEngine>,
    pub(super) state_machine: StateMachine,
    pub(super) peers: Arc<Peers>,
    /// A lock that is held during a fetch, so that only one metadata snapshot is fetched at a time.
    pub(super) fetching: Mutex<()>,
}

/// The node that a metadata snapshot is fetched from.
pub(crate) struct Source {
    pub(crate) node: NodeId,
    pub(crate) peers: Arc<Peers>,
}

impl TransferHandler {
    /// The RPC methods for snapshot transfer that this handler serves.
    pub(crate) const METHODS: [Method; 4] = [Method::RaftSnapshot, Method::Offer, Method::OfferCopy, Method::Pages];

    /// Fetches and installs the announced metadata snapshot, and returns Raft's response. Returns `None` if either step
    /// fails.
    async fn take_over(&self, from: NodeId, transfer: Transfer) -> Option<SnapshotResponse<Types>> {
        let _turn = self.fetching.lock().await;
        let source = Source { node: from, peers: self.peers.clone() };
        let snapshot = match self.state_machine.receive(&transfer.header, &source).await {
            Ok(snapshot) => snapshot,
            Err(error) => {
                tracing::warn!(%error, node = from.0, "cannot fetch a Raft snapshot: the leader will send another");
                return None;
            }
        };
        CoveragePoint::StateTakenOver.note();
        self.raft.install_full_snapshot(transfer.vote, snapshot).await.ok()
    }

    async fn respond(&self, from: NodeId, call: Call) -> Option<Response> {
        match call.method {
            Method::RaftSnapshot => Some(Response::new(&self.take_over(from, call.parse()?).await)),
            Method::Offer | Method::OfferCopy => {
                let secrets = if call.method == Method::Offer { Secrets::Included } else { Secrets::Omitted };
                let header = self.engine.snapshot_since(call.parse()?, secrets).await;
                Some(Response::new(&header.unwrap_or_else(|error| {
                    tracing::warn!(%error, node = from.0, "cannot take a snapshot of the metadata");
                    None
                })))
            }
            Method::Pages => {
                let request: PageRequest = call.parse()?;
                let pages = self.engine.serve(request).await;
                let failed = pages.as_ref().err().map(ToString::to_string);
                Some(Response { body: pages.into_iter().collect(), ..Response::new(&failed) })
            }
            _ => None,
        }
    }
}

impl Handler for TransferHandler {
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(self.respond(from, call))
    }
}

impl PageSource for Source {
    fn pages(&self, request: PageRequest) -> PagesFuture<'_> {
        Box::pin(async move {
            let call = Call::new(Method::Pages, &request, PAGES_DEADLINE);
            let response = self.peers.call(self.node, call).await;
            let pages = response.and_then(|response| {
                let failed: Option<String> = response.parse(self.node)?;
                Ok(failed.map_or_else(|| Ok(response.body.into_iter().next().unwrap_or_default()), Err))
            });
            match pages {
                Ok(Ok(pages)) => Ok::<Bytes, _>(pages),
                Ok(Err(reason)) => {
                    tracing::debug!(reason, node = self.node.0, "node cannot serve the pages of its snapshot");
                    Err(meta::Error::NoQuorum.into())
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot fetch snapshot pages");
                    Err(meta::Error::NoQuorum.into())
                }
            }
        })
    }
}
