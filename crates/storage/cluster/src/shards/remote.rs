//! [`RemoteDisk`]: the client for a disk of another node.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use disk::{Shard, ShardEntry};
use env::Env;
use erasure::{BlockHash, ShardIdentity};
use parking_lot::Mutex;
use placement::{DiskId, Epoch, GroupId, NodeId};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::breaker::Breaker;
use super::budget::RetryBudget;
use super::message::{
    Append, DELETE_MAX, Delete, Entry, LOOKUP_MAX, Lookup, Outcome, Read, ReadChecksum, encode_checksums,
};
use crate::disks::handle::{Destination, DiskHandle, ShardError};
use crate::rpc::{Call, CallError, Method, Peers, Response, Transfer};

/// Timeout of a call to a remote disk.
const DEADLINE: Duration = Duration::from_secs(10);

/// Creates handles of remote disks. The handles for one node share its circuit breaker and retry budget.
pub(crate) struct RemoteDisks {
    env: Env,
    peers: Arc<Peers>,
    links: Mutex<BTreeMap<NodeId, Arc<Link>>>,
}

impl RemoteDisks {
    pub(crate) fn new(env: Env, peers: Arc<Peers>) -> Self {
        Self { env, peers, links: Mutex::default() }
    }

    /// Returns a handle of `disk` on the remote `node`.
    pub(crate) fn handle(&self, node: NodeId, disk: DiskId) -> DiskHandle {
        let link = || {
            let (env, peers) = (self.env.clone(), self.peers.clone());
            Arc::new(Link {
                env,
                peers,
                node,
                breaker: Mutex::default(),
                failed_call_began: Mutex::default(),
                retries: Mutex::default(),
            })
        };
        let link = self.links.lock().entry(node).or_insert_with(link).clone();
        DiskHandle::Remote(RemoteDisk { disk, link, admission: Admission::ByBreaker })
    }
}

/// A disk of another node.
#[derive(Clone)]
pub struct RemoteDisk {
    disk: DiskId,
    link: Arc<Link>,
    admission: Admission,
}

/// Whether calls to a node are subject to its circuit breaker.
#[derive(Clone, Copy)]
enum Admission {
    /// A call is sent only if the node's circuit breaker allows it.
    ByBreaker,
    /// Every call is sent, even if the node's circuit breaker is open.
    Always,
}

/// The client state that all disks of one remote node share, such as the circuit breaker and the retry budget.
struct Link {
    env: Env,
    peers: Arc<Peers>,
    node: NodeId,
    breaker: Mutex<Breaker>,
    /// The latest start among the failed calls, on the monotonic clock.
    failed_call_began: Mutex<Duration>,
    retries: Mutex<RetryBudget>,
}

impl RemoteDisk {
    /// Returns a handle of the same disk whose calls bypass the node's circuit breaker.
    ///
    /// Returns `None` after a call to the node has failed. Behind a broken link, every call would wait for its timeout.
    /// A response to any other call since the failed one began, such as a heartbeat, shows that the link works again.
    pub(crate) fn without_breaker(&self) -> Option<Self> {
        let Link { peers, node, breaker, failed_call_began, .. } = self.link.as_ref();
        let (has_failure, began) = (breaker.lock().has_failure(), *failed_call_began.lock());
        let is_broken = has_failure && !peers.has_responded_since(*node, began);
        (!is_broken).then(|| Self { admission: Admission::Always, ..self.clone() })
    }

    /// Returns the round trip to the disk's node without queueing delays, unless the node has not responded recently.
    pub fn round_trip(&self) -> Option<Duration> {
        self.link.peers.round_trip(self.link.node)
    }

    /// See [`DiskHandle::append`].
    pub(crate) async fn append(&self, shard: Shard, destination: Destination) -> Result<(), ShardError> {
        let Shard { framed, group, epoch, intent_epoch } = shard;
        let head = Append {
            disk: self.disk,
            shard: framed.identity().into(),
            group: GroupId(group),
            epoch: Epoch(epoch),
            intent_epoch,
            destination,
        };
        let method = match framed.hash() {
            BlockHash::Blake3 => Method::ShardAppend,
            BlockHash::Xxh3 => Method::ShardAppendXxh3,
        };
        let mut call = self.link.in_generation(method, &head);
        call.transfer = Some(Transfer { method, size: framed.payload().len() });
        call.body = vec![encode_checksums(framed.checksums()).into(), framed.payload().clone()];
        let response = self.link.call(call, self.admission).await?;
        self.link.outcome(&response)
    }

    /// See [`DiskHandle::read`].
    pub(crate) async fn read(&self, shard: &ShardIdentity, range: Range<u64>) -> Result<Bytes, ShardError> {
        let size = usize::try_from(range.end.saturating_sub(range.start)).unwrap_or(usize::MAX);
        let head = Read { disk: self.disk, shard: (*shard).into(), start: range.start, end: range.end };
        let mut call = Call::new(Method::ShardRead, &head, DEADLINE);
        call.transfer = Some(Transfer { method: Method::ShardReadXxh3, size });
        let response = self.link.call_again(call, self.admission).await?;
        let checksum = if response.is_from_channel { ReadChecksum::Xxh3 } else { ReadChecksum::Crc };
        let expected: u64 = self.link.outcome(&response)?;
        let body = response.body.into_iter().next().unwrap_or_default();
        if body.len() != size || checksum.of(&body) != expected {
            return Err(self.link.unavailable("the shard was corrupted in transit"));
        }
        Ok(body)
    }

    /// See [`DiskHandle::lookup`].
    pub(crate) async fn lookup(&self, shards: &[ShardIdentity]) -> Result<Vec<Option<ShardEntry>>, ShardError> {
        let entries: Vec<Option<Entry>> = self.query_index(Method::ShardLookup, shards).await?;
        Ok(entries.into_iter().map(|entry| entry.map(ShardEntry::from)).collect())
    }

    /// Calls `method`, which takes a [`Lookup`] and returns one value for each shard.
    pub(crate) async fn query_index<T: DeserializeOwned>(
        &self,
        method: Method,
        shards: &[ShardIdentity],
    ) -> Result<Vec<T>, ShardError> {
        let mut entries = Vec::with_capacity(shards.len());
        for shards in shards.chunks(LOOKUP_MAX) {
            let names = shards.iter().map(|shard| (*shard).into()).collect();
            let head = Lookup { disk: self.disk, shards: names };
            let response = self.link.call_again(self.link.in_generation(method, &head), self.admission).await?;
            let found: Vec<T> = self.link.outcome(&response)?;
            if found.len() != shards.len() {
                return Err(self.link.unavailable("the response does not match the request"));
            }
            entries.extend(found);
        }
        Ok(entries)
    }

    /// See [`DiskHandle::delete_writes`].
    pub(crate) async fn delete_writes(&self, writes: &[u128]) -> Result<u64, ShardError> {
        let mut count = 0;
        for writes in writes.chunks(DELETE_MAX) {
            let head = Delete { disk: self.disk, writes: writes.to_vec() };
            let response = self.link.call(self.link.in_generation(Method::ShardDelete, &head), self.admission).await?;
            count += self.link.outcome::<u64>(&response)?;
        }
        Ok(count)
    }
}

/// A guard that reports the end of a call to the circuit breaker when it is dropped.
struct Counted<'a> {
    link: &'a Link,
    responded: Option<bool>,
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.link.breaker.lock().end(self.link.env.clock.monotonic(), self.responded);
    }
}

impl Link {
    /// Creates a call whose head is followed by this node's generation, unless that is 0.
    fn in_generation(&self, method: Method, head: &impl Serialize) -> Call {
        match self.peers.levels().generation() {
            0 => Call::new(method, head, DEADLINE),
            generation => Call::new(method, &(head, generation), DEADLINE),
        }
    }

    /// Calls the node, unless its circuit breaker rejects the call.
    async fn call(&self, call: Call, admission: Admission) -> Result<Response, ShardError> {
        self.attempt(call, admission).await.map_err(|error| self.unavailable(error))
    }

    /// Calls the node like [`Link::call`], for idempotent calls. Retries once after a broken connection, if the retry
    /// budget allows it.
    async fn call_again(&self, call: Call, admission: Admission) -> Result<Response, ShardError> {
        match self.attempt(call.clone(), admission).await {
            Ok(response) => {
                self.retries.lock().earn();
                Ok(response)
            }
            Err(CallError::Broken { .. }) if self.retries.lock().spend() => {
                metrics::counter!("stonecrop_node_calls_repeated_total").increment(1);
                self.call(call, admission).await
            }
            Err(error) => Err(self.unavailable(error)),
        }
    }

    async fn attempt(&self, call: Call, admission: Admission) -> Result<Response, CallError> {
        let (node, now) = (self.node, self.env.clock.monotonic());
        match admission {
            Admission::Always => self.breaker.lock().force(now),
            Admission::ByBreaker if self.breaker.lock().begin(now) => {}
            Admission::ByBreaker => {
                metrics::counter!("stonecrop_node_calls_spared_total").increment(1);
                return Err(CallError::Unreachable { node, reason: "the node has not responded recently".to_owned() });
            }
        }
        let mut counted = Counted { link: self, responded: None };
        let response = self.peers.call(node, call).await;
        // An overloaded node is still alive, so the circuit breaker counts its refusal as a response.
        counted.responded = Some(matches!(response, Ok(_) | Err(CallError::Overloaded { .. })));
        if counted.responded == Some(false) {
            let mut began = self.failed_call_began.lock();
            *began = now.max(*began);
        }
        response
    }

    fn outcome<T: DeserializeOwned>(&self, response: &Response) -> Result<T, ShardError> {
        response.parse::<Outcome<T>>(self.node).unwrap_or_else(|error| Err(self.unavailable(error)))
    }

    fn unavailable(&self, reason: impl ToString) -> ShardError {
        ShardError::Unavailable { reason: reason.to_string() }
    }
}
