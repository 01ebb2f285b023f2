//! [`MetadataService`]: responds to the calls of storage nodes.

use std::sync::Arc;

use bytes::Bytes;
use env::{Bug, Env};
use meta::excerpt::{Changes, Digests, DocumentNames};
use meta::query::{
    GroupMarks, GroupSelection, LookUpLayouts, Question, QuestionKind, ScanHandoffs, ScanManifests, ScanRepairs,
};
use meta::{Command, Consensus, Reading, View, level};
use placement::NodeId;
use tokio::sync::Semaphore;

use super::history::counter_name;
use super::message::{Reply, decode, encode};
use crate::cluster::Cluster;
use crate::disks::history::Histories;
use crate::disks::{Roster, roster_name};
use crate::error::Result;
use crate::membership::nodes::{NODES, Nodes};
use crate::raft::RaftConsensus;
use crate::rpc::{AppliedState, Call, Handler, HandlerFuture, Method, Response};
use crate::topology::Publisher;
use crate::{copy, documents, doubt, future_shards, metadata_copies, paused_work, security};

/// Maximum number of queries that run or wait. They share the limit of the server with shard calls.
const QUERIES_MAX: usize = 64;

/// The documents of the whole cluster that a storage node reads, apart from the rosters.
const SHARED_DOCUMENTS: [&str; 6] =
    [NODES, security::AUTHORITY, doubt::DOUBTS, future_shards::REPORTED, paused_work::PAUSED_WORK, copy::COPY_MARK];

/// The result of a call and a log index of its state, or the refusal.
type Handled = std::result::Result<(u64, Bytes), Reply>;

/// The handler of [`MetadataService::METHODS`].
pub(crate) struct MetadataService {
    env: Env,
    consensus: Arc<RaftConsensus>,
    publisher: Arc<Publisher>,
    places: Semaphore,
    /// One permit for each thread that runs a query. Refreshes need none.
    threads: Arc<Semaphore>,
}

/// Returns the name of the document that holds the progress of the scrub of `disk`.
pub fn scrub_bookmark_name(disk: u128) -> String {
    format!("scrub/{disk:032x}")
}

impl MetadataService {
    /// The RPC methods of the service.
    pub(crate) const METHODS: [Method; 3] = [Method::ClusterState, Method::Query, Method::Relay];

    /// Creates the service of a metadata node, which runs up to `thread_count` queries at a time.
    pub(crate) fn new(cluster: &Cluster, consensus: Arc<RaftConsensus>, thread_count: usize) -> Self {
        let (places, threads) = (Semaphore::new(QUERIES_MAX), Arc::new(Semaphore::new(thread_count.max(1))));
        Self { env: cluster.env.clone(), consensus, publisher: cluster.publisher.clone(), places, threads }
    }

    /// Reads the current state, if it is of `generation`.
    async fn read(&self, generation: u64) -> std::result::Result<Reading, Reply> {
        let before = self.consensus.engine().generation();
        let reading = match Bug::AnswerWithoutReadIndex.is_injected() {
            true => self.consensus.newest(),
            false => self.consensus.read().await.map_err(|_| Reply::Unavailable)?,
        };
        match self.consensus.engine().generation() {
            // The state may be of either generation.
            own if own != before => Err(Reply::Unavailable),
            own if own != generation => Err(Reply::OtherGeneration(own)),
            _ => Ok(reading),
        }
    }

    async fn refresh(&self, node: NodeId, generation: u64, known: Digests) -> Handled {
        let Reading { index, view } = self.read(generation).await?;
        let read = move || Ok(encode(&Changes::read(view.as_ref(), &document_names(view.as_ref(), node)?, known)?));
        Ok((index, self.env.blocking(read).await.map_err(failed)?))
    }

    async fn query(&self, generation: u64, body: Bytes) -> Handled {
        let _place = self.places.try_acquire().map_err(|_| Reply::Unavailable)?;
        let thread = self.threads.clone().acquire_owned().await.map_err(|_| Reply::Unavailable)?;
        let (Reading { index, view }, topology) = (self.read(generation).await?, self.publisher.current());
        let pools = topology.pools().clone();
        let run = move || {
            let (_thread, view) = (thread, view.as_ref());
            let malformed = |_| meta::Error::Inconsistent("a query is malformed");
            let ((kind, marks), question): ((QuestionKind, GroupMarks), _) =
                postcard::take_from_bytes(&body).map_err(malformed)?;
            let groups = GroupSelection::of_marks(marks, pools.read_again(view)?.tables());
            match kind {
                QuestionKind::Layouts => answer::<LookUpLayouts>(view, &groups, question),
                QuestionKind::Manifests => answer::<ScanManifests>(view, &groups, question),
                QuestionKind::Repairs => answer::<ScanRepairs>(view, &groups, question),
                QuestionKind::Handoffs => answer::<ScanHandoffs>(view, &groups, question),
            }
        };
        drop(topology);
        Ok((index, self.env.blocking(run).await.map_err(failed)?))
    }

    async fn relay(&self, generation: u64, command: Command) -> Handled {
        let index = self.read(generation).await?.index;
        match self.consensus.propose(command).await {
            Ok(outcome) => Ok((index, encode(&outcome))),
            Err(meta::Error::Full) => Err(Reply::Full),
            Err(meta::Error::NoQuorum | meta::Error::Overloaded | meta::Error::Stopping) => Err(Reply::Unavailable),
            Err(_) => Err(Reply::OutcomeUnknown),
        }
    }
}

fn answer<Q: Question>(view: &dyn View, groups: &GroupSelection, question: &[u8]) -> Result<Bytes> {
    Ok(encode(&decode::<Q>(question)?.answer(view, groups)?))
}

fn failed(error: crate::Error) -> Reply {
    Reply::Failed(error.with_causes())
}

/// Returns the documents in the cluster state of the storage node `node`.
fn document_names(view: &dyn View, node: NodeId) -> Result<DocumentNames> {
    let (nodes, roster): (Nodes, Roster) = (documents::read(view, NODES)?, documents::read(view, &roster_name(node))?);
    let holders = (level::METADATA_COPIES <= view.level()).then_some(metadata_copies::HOLDERS);
    let bookmarks = roster.disks.keys().map(|disk| scrub_bookmark_name(disk.0));
    Ok(DocumentNames {
        shared: SHARED_DOCUMENTS
            .into_iter()
            .chain(holders)
            .map(str::to_owned)
            .chain(nodes.ids().map(roster_name))
            .collect(),
        own: bookmarks.chain([counter_name(node), Histories::name(node)]).collect(),
    })
}

impl Handler for MetadataService {
    fn handle(&self, from: NodeId, call: Call) -> HandlerFuture<'_> {
        Box::pin(async move {
            let (generation, body) = (call.parse()?, call.body.first()?.clone());
            let handled = match call.method {
                Method::ClusterState => self.refresh(from, generation, decode(&body).ok()?).await,
                Method::Query => self.query(generation, body).await,
                _ => self.relay(generation, decode(&body).ok()?).await,
            };
            Some(match handled {
                Ok((index, body)) => Response { body: vec![body], ..Response::new(&Reply::Done { index }) },
                Err(reply) => Response::new(&reply),
            })
        })
    }
}
