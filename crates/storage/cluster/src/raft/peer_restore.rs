//! Restores metadata that is damaged in every local copy from a peer, before the node rejoins Raft.

use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use meta_engine::{MetaEngine, SnapshotHeader};
use placement::NodeId;

use super::transfer::Source;
use crate::rpc::{Call, Method, Peers};

/// How long startup tries to get a metadata snapshot from a peer to replace damaged metadata. After that, the node
/// continues with what it can read.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Backoff before all nodes are asked for a metadata snapshot again.
const BACKOFF: Duration = Duration::from_millis(500);

/// Timeout for a peer to flush its state and return the snapshot header.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(5);

/// Restores the metadata from the first of `nodes` whose state is at least as new as the local one.
///
/// A state that another node has applied is committed, so it can replace any state of this node. This node's votes and
/// log entries are kept.
pub(crate) async fn restore_from_peers(engine: &MetaEngine, peers: &Arc<Peers>, nodes: &[NodeId], clock: &dyn Clock) {
    let ends = clock.monotonic() + TIMEOUT;
    loop {
        for node in nodes {
            match restore_from(engine, peers, *node).await {
                Ok(index) => {
                    tracing::info!(node = node.0, index, "corrupt metadata was restored from another node");
                    return;
                }
                Err(reason) => tracing::warn!(node = node.0, reason, "cannot restore the metadata from another node"),
            }
        }
        if ends <= clock.monotonic() {
            tracing::error!("cannot restore the corrupt metadata from any node: continuing with the readable part");
            return;
        }
        clock.sleep(BACKOFF).await;
    }
}

async fn restore_from(engine: &MetaEngine, peers: &Arc<Peers>, node: NodeId) -> Result<u64, String> {
    let call = Call::new(Method::Offer, &engine.restore_index_min(), SNAPSHOT_DEADLINE);
    let response = peers.call(node, call).await;
    let header = response
        .and_then(|response| response.parse::<Option<SnapshotHeader>>(node))
        .map_err(|error| error.to_string())?;
    let header = header.ok_or("the other node has no snapshot as recent as this node's state")?;
    let source = Source { node, peers: peers.clone() };
    engine.restore_from_peer(&header, &source).await.map_err(|error| error.to_string())?;
    Ok(header.applied().index)
}
