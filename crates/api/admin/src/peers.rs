//! Queries between nodes for request statistics, traces and jobs (`docs/formats/node-calls.md`).

use std::collections::BTreeMap;
use std::sync::Arc;

use admin_wire::query::TraceQuery;
use admin_wire::work::SilentNode;
use cluster::{Cluster, Topic};
use futures_util::FutureExt;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::api::AdminState;
use crate::api::trace::TraceWait;
use crate::key_ranking::{SHARED_MAX, notable};

/// A query to the other nodes.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum PeerQuery {
    /// Requests the node's statistics.
    Statistics,
    /// Requests the usage of the node's busiest and throttled access keys.
    Keys,
    /// Requests the status of the node's background jobs.
    Jobs,
    /// Requests the node's trace from its entry in `positions` on.
    Trace { positions: BTreeMap<u64, u64>, filter: TraceQuery },
}

impl PeerQuery {
    /// Returns the responses of the other nodes, and the nodes without a valid response.
    pub(crate) async fn send<T: DeserializeOwned>(&self, state: &AdminState) -> (BTreeMap<u64, T>, Vec<SilentNode>) {
        let query = serde_json::to_vec(self).expect("queries are plain values, which always encode");
        let (mut responses, mut silent) = (BTreeMap::new(), Vec::new());
        let topic = if matches!(self, Self::Jobs) { Topic::Jobs } else { Topic::Activity };
        for (node, response) in state.cluster.queries(topic).query_reports(&query).await {
            match response.and_then(|bytes| serde_json::from_slice(&bytes).map_err(|error| error.to_string())) {
                Ok(response) => responses.extend([(node.0, response)]),
                Err(error) => silent.push(SilentNode { error, node: node.0 }),
            }
        }
        (responses, silent)
    }
}

/// Makes this node respond to the queries of other nodes for its request statistics, its trace and its jobs.
pub fn share_activity(state: &AdminState) {
    // The cluster owns the handler, so the handler must not hold the whole state.
    let (node, history, trace) = (state.cluster.node().0, state.history.clone(), state.trace.clone());
    let (gate, registry) = (state.gate.clone(), state.cluster.jobs().clone());
    state.cluster.queries(Topic::Activity).respond(Arc::new(move |query| {
        let (history, trace, gate, registry) = (history.clone(), trace.clone(), gate.clone(), registry.clone());
        async move {
            match serde_json::from_slice(&query).ok()? {
                PeerQuery::Statistics => serde_json::to_vec(&history.statistics()).ok(),
                PeerQuery::Keys => serde_json::to_vec(&notable(&gate.usage(), SHARED_MAX)).ok(),
                PeerQuery::Jobs => serde_json::to_vec(&crate::api::jobs::of_node(node, &registry)).ok(),
                PeerQuery::Trace { positions, filter } => {
                    let query = TraceQuery { after: positions.get(&node).copied(), ..filter };
                    serde_json::to_vec(&trace(query, TraceWait::Never).await).ok()
                }
            }
        }
        .boxed()
    }));
}

/// Makes a storage node respond to the queries of other nodes for its jobs.
pub fn share_jobs(cluster: &Cluster) {
    let (node, registry) = (cluster.node().0, cluster.jobs().clone());
    cluster.queries(Topic::Jobs).respond(Arc::new(move |query| {
        let is_for_jobs = matches!(serde_json::from_slice(&query), Ok(PeerQuery::Jobs));
        let jobs = is_for_jobs.then(|| crate::api::jobs::of_node(node, &registry));
        std::future::ready(jobs.and_then(|jobs| serde_json::to_vec(&jobs).ok())).boxed()
    }));
}
