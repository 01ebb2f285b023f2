//! Restores metadata that is damaged in every local copy from a peer, before the node rejoins Raft.

use std::sync::Arc;
use std::time::Duration;

use env::Clock;
use meta_engine::{MetaEngine, SnapshotHeader};
use placement::NodeId;

use super::transfer::Source;
use crate::rpc::{Call, Method, Peers};

/// How long startup tries to get a snapshot from a peer. After that, the node continues with what it can read.
const PATIENCE: Duration = Duration::from_secs(10);

/// Backoff before all nodes are tried again.
const PAUSE: Duration = Duration::from_millis(500);

/// Timeout for a peer to flush its state and return the snapshot header.
const SNAPSHOT_DEADLINE: Duration = Duration::from_secs(5);

/// Restores the metadata from the first of `nodes` whose state is at least as new as the local one.
///
/// A state that another node has applied is committed, so it can replace any state of this node. This node's votes and
/// log entries are kept.
pub(crate) async fn restore_from_peers(engine: &MetaEngine, peers: &Arc<Peers>, nodes: &[NodeId], clock: &dyn Clock) {
    let ends = clock.monotonic() + PATIENCE;
    loop {
        for node in nodes {
            match restore_from(engine, peers, *node).await {
                Ok(index) => {
                    tracing::info!(node = node.0, index, "the metadata was damaged and is whole again");
                    return;
                }
                Err(reason) => tracing::warn!(node = node.0, reason, "cannot take the metadata from another node"),
            }
        }
        if ends <= clock.monotonic() {
            tracing::error!("no node has the metadata that is damaged here: going on with what can be read");
            return;
        }
        clock.sleep(PAUSE).await;
    }
}

async fn restore_from(engine: &MetaEngine, peers: &Arc<Peers>, node: NodeId) -> Result<u64, String> {
    let call = Call::new(Method::Offer, &engine.restore_index_min(), SNAPSHOT_DEADLINE);
    let answer = peers.call(node, call).await;
    let header =
        answer.and_then(|answer| answer.parse::<Option<SnapshotHeader>>(node)).map_err(|error| error.to_string())?;
    let header = header.ok_or("it has no state as new as that of this node")?;
    let source = Source { node, peers: peers.clone() };
    engine.restore_from_peer(&header, &source).await.map_err(|error| error.to_string())?;
    Ok(header.applied().index)
}
