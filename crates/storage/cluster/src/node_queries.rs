//! Queries to all nodes, such as about background work. The crate that handles a query defines its meaning.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::RwLock;
use placement::NodeId;

use crate::cluster::Cluster;
use crate::documents;
use crate::membership::nodes::{NODES, Nodes};
use crate::rpc::{Call, Handler, HandlerFuture, Method, Response, Server};
use crate::topology::Topology;

/// Timeout for a node to respond to a query.
const DEADLINE: Duration = Duration::from_secs(5);
/// Timeout for a report from a node that is known to be down. It may have returned just now, but a machine without
/// power must not delay every status page.
const DEADLINE_WHILE_DOWN: Duration = Duration::from_millis(200);

/// Returns the timeout for a report from `node`.
pub(crate) fn report_deadline(topology: &Topology, node: NodeId) -> Duration {
    if topology.is_down(node) { DEADLINE_WHILE_DOWN } else { DEADLINE }
}

/// Handles a query from another node and returns the response, or `None` if the query is malformed.
pub type QueryHandler = Arc<dyn Fn(Vec<u8>) -> BoxFuture<'static, Option<Vec<u8>>> + Send + Sync>;

/// The subject of a query to other nodes. Only those about background work go to storage nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// Background work.
    Work,
    /// A rotation of the root secret.
    RootSecret,
    /// The rewriting of layouts. The topic is used from feature level 7 on.
    Layouts,
    /// The statistics and the trace of client requests.
    Activity,
    /// The status of background jobs. It shares the method and the handler of [`Topic::Activity`].
    Jobs,
    /// The division of rate limits between the nodes. The topic is used from feature level 7 on.
    Demands,
    /// The disks that a node finds persistently slow.
    SlowDisks,
    /// Whether the versions of a replicated bucket can be read.
    Readability,
    /// The master keys and their rotation. The topic is used from feature level 8 on.
    MasterKey,
}

/// Sends and handles the queries between nodes for one topic.
pub struct Queries<'a> {
    cluster: &'a Cluster,
    method: Method,
    responder: &'a Responder,
    includes_storage: bool,
}

/// The handler of other nodes' queries for each topic.
#[derive(Default)]
pub(crate) struct NodeQueries {
    work: Arc<Responder>,
    root_secret: Arc<Responder>,
    layouts: Arc<Responder>,
    activity: Arc<Responder>,
    demands: Arc<Responder>,
    slow_disks: Arc<Responder>,
    readability: Arc<Responder>,
    master_key: Arc<Responder>,
}

/// Responds to other nodes' queries once it has a handler. The arguments and the result of the RPC are opaque bytes.
#[derive(Default)]
struct Responder(RwLock<Option<QueryHandler>>);

impl NodeQueries {
    /// Registers the RPC handlers for the queries of all topics.
    pub(crate) fn serve(&self, server: &Server) {
        server.register(&[Method::Work], self.work.clone());
        server.register(&[Method::RootSecret], self.root_secret.clone());
        server.register(&[Method::Layouts], self.layouts.clone());
        server.register(&[Method::Activity], self.activity.clone());
        server.register(&[Method::Demands], self.demands.clone());
        server.register(&[Method::SlowDisks], self.slow_disks.clone());
        server.register(&[Method::Readability], self.readability.clone());
        server.register(&[Method::MasterKey], self.master_key.clone());
    }
}

impl Handler for Responder {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let handler = self.0.read().clone()?;
            Some(Response::new(&handler(call.parse()?).await?))
        })
    }
}

impl Cluster {
    /// Returns the interface for sending and handling queries between nodes about `topic`.
    pub fn queries(&self, topic: Topic) -> Queries<'_> {
        let (method, responder) = match topic {
            Topic::Work => (Method::Work, &self.node_queries.work),
            Topic::RootSecret => (Method::RootSecret, &self.node_queries.root_secret),
            Topic::Layouts => (Method::Layouts, &self.node_queries.layouts),
            Topic::Activity | Topic::Jobs => (Method::Activity, &self.node_queries.activity),
            Topic::Demands => (Method::Demands, &self.node_queries.demands),
            Topic::SlowDisks => (Method::SlowDisks, &self.node_queries.slow_disks),
            Topic::Readability => (Method::Readability, &self.node_queries.readability),
            Topic::MasterKey => (Method::MasterKey, &self.node_queries.master_key),
        };
        let includes_storage = matches!(topic, Topic::Work | Topic::SlowDisks | Topic::Jobs);
        Queries { cluster: self, method, responder, includes_storage }
    }
}

impl Queries<'_> {
    /// Registers `handler` for the queries of other nodes.
    pub fn respond(self, handler: QueryHandler) {
        *self.responder.0.write() = Some(handler);
    }

    /// Returns the number of nodes other than this one.
    pub fn other_count(self) -> usize {
        self.others().count()
    }

    fn others(&self) -> impl Iterator<Item = NodeId> + use<> {
        let (peers, own) = (&self.cluster.links.peers, self.cluster.node());
        let nodes = if self.includes_storage { peers.nodes() } else { peers.metadata_nodes() };
        nodes.into_iter().filter(move |node| *node != own)
    }

    /// Sends `request` to all other nodes, and returns each node's response or error.
    pub async fn query_others(self, request: &[u8]) -> BTreeMap<NodeId, std::result::Result<Vec<u8>, String>> {
        self.query(request, |_| DEADLINE).await
    }

    /// As [`Queries::query_others`], but the result also covers a member that has joined just before the call.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`](crate::Error::Meta) if the members cannot be read.
    pub async fn query_members(
        self,
        request: &[u8],
    ) -> crate::Result<BTreeMap<NodeId, std::result::Result<Vec<u8>, String>>> {
        let (own, reading) = (self.cluster.node(), self.cluster.consensus().read().await?);
        let members: Nodes = documents::read(reading.view.as_ref(), NODES)?;
        drop(reading);
        let members =
            Vec::from_iter(members.metadata_ids().chain(members.storage_ids().filter(|_| self.includes_storage)));
        let mut responses = self.query_others(request).await;
        let response = |node| (node, responses.remove(&node).unwrap_or_else(|| Err("it is still joining".to_owned())));
        Ok(members.into_iter().filter(|node| *node != own).map(response).collect())
    }

    /// As [`Queries::query_others`], but with a short timeout for a node that is known to be down.
    pub async fn query_reports(self, request: &[u8]) -> BTreeMap<NodeId, std::result::Result<Vec<u8>, String>> {
        let topology = self.cluster.topology();
        self.query(request, |node| report_deadline(&topology, node)).await
    }

    async fn query(
        self,
        request: &[u8],
        deadline: impl Fn(NodeId) -> Duration,
    ) -> BTreeMap<NodeId, std::result::Result<Vec<u8>, String>> {
        let (others, Self { cluster, method, .. }) = (self.others(), self);
        let deadline = &deadline;
        let pending = others.map(|node| async move {
            let response = cluster.links.peers.call(node, Call::new(method, &request, deadline(node))).await;
            (node, response.and_then(|response| response.parse(node)).map_err(|error| error.to_string()))
        });
        join_all(pending).await.into_iter().collect()
    }
}
