//! Queries to all nodes, about background work or the root secret. The crate that answers defines their meaning.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::RwLock;
use placement::NodeId;

use crate::cluster::Cluster;
use crate::rpc::{Answer, Call, Handler, HandlerFuture, Method};

/// How long a node may take to answer.
const DEADLINE: Duration = Duration::from_secs(5);

/// Answers a question; `None` when it makes no sense.
pub type QueryHandler = Arc<dyn Fn(Vec<u8>) -> BoxFuture<'static, Option<Vec<u8>>> + Send + Sync>;

/// Who answers questions of other nodes; nobody at first. The head of [`Method::Work`] is the question, that of its
/// answer the answer: bytes both.
#[derive(Default)]
pub(crate) struct NodeQueries(RwLock<Option<QueryHandler>>);

impl Handler for NodeQueries {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let handler = self.0.read().clone()?;
            Some(Answer::new(&handler(call.parse()?).await?))
        })
    }
}

impl Cluster {
    /// Has `handler` answer the questions of other nodes.
    pub fn respond(&self, handler: QueryHandler) {
        *self.node_queries.0.write() = Some(handler);
    }

    /// Asks all other nodes; returns what each says, or why it says nothing.
    pub async fn ask_others(&self, question: &[u8]) -> BTreeMap<NodeId, std::result::Result<Vec<u8>, String>> {
        self.broadcast(Method::Work, question).await
    }

    /// Has `handler` answer the messages of [`Cluster::rotate_on_others`].
    pub fn respond_to_rotations(&self, handler: QueryHandler) {
        *self.rotation_queries.0.write() = Some(handler);
    }

    /// Sends a step of a rotation of the root secret to all other nodes. Returns each response, or why there is none.
    pub async fn rotate_on_others(&self, step: &[u8]) -> BTreeMap<NodeId, std::result::Result<Vec<u8>, String>> {
        self.broadcast(Method::RootSecret, step).await
    }

    async fn broadcast(
        &self,
        method: Method,
        question: &[u8],
    ) -> BTreeMap<NodeId, std::result::Result<Vec<u8>, String>> {
        let others = self.links.peers.nodes().into_iter().filter(|node| *node != self.node());
        let asked = others.map(|node| async move {
            let answer = self.links.peers.call(node, Call::new(method, &question, DEADLINE)).await;
            (node, answer.and_then(|answer| answer.parse(node)).map_err(|error| error.to_string()))
        });
        join_all(asked).await.into_iter().collect()
    }
}
