//! [`ShardService`]: serves other nodes' calls for the shards on this node's disks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use disk::{Disk, Permit, Shard};
use env::{Bug, DeletedWrites, Env};
use erasure::{BlockHash, FramedShard, ShardIdentity};
use futures_util::FutureExt;
use parking_lot::Mutex;
use placement::{DiskId, NodeId, StripeId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::message::{
    Append, DELETE_MAX, Delete, Entry, LOOKUP_MAX, Lookup, Outcome, Read, ReadChecksum, encode_checksums,
    payload_offset,
};
use super::served::ServedShards;
use crate::disks::handle::{self, Destination, ShardError};
use crate::rpc::{Call, FeatureLevels, Handler, HandlerFuture, Method, Response};
use crate::topology::{Publisher, Topology};

/// Maximum concurrent calls to one disk, which limits the work that a hung disk can hold.
const CALLS_PER_DISK: usize = 64;

/// The percentage of the caller's timeout after which a shard call to a slow disk fails. The caller then still gets a
/// response, and sees that the node is alive.
const TIMEOUT_PERCENT: u32 = 90;

/// Shards up to this size are verified on the reactor, which takes 20 µs with XXH3 and 170 µs with BLAKE3.
const INLINE_VERIFY_SIZE_MAX: usize = 600 << 10;

/// Maximum size of a shard read that another node may request, in bytes: a whole shard.
const READ_SIZE_MAX: u64 = 64 << 20;

/// Handles shard calls from other nodes.
pub(crate) struct ShardService {
    env: Env,
    levels: Arc<FeatureLevels>,
    publisher: Arc<Publisher>,
    served: Arc<ServedShards>,
    gates: Mutex<BTreeMap<DiskId, Arc<Semaphore>>>,
}

/// The response to a call, or `None` if the call is malformed.
type Handled = Option<Response>;

impl ShardService {
    /// The RPC methods that the shard service handles.
    pub(crate) const METHODS: [Method; 7] = [
        Method::ShardAppend,
        Method::ShardAppendXxh3,
        Method::ShardRead,
        Method::ShardReadXxh3,
        Method::ShardLookup,
        Method::ShardPositions,
        Method::ShardDelete,
    ];

    /// Creates the shard service for the local disks in the topology of `publisher`.
    pub(crate) fn new(
        env: Env,
        levels: Arc<FeatureLevels>,
        publisher: Arc<Publisher>,
        served: Arc<ServedShards>,
    ) -> Self {
        Self { env, levels, publisher, served, gates: Mutex::default() }
    }

    async fn append(&self, hash: BlockHash, head: Append, mut body: Bytes) -> Handled {
        self.served.appends.fetch_add(1, Ordering::Relaxed);
        let payload = body.split_off(payload_offset(body.len())?);
        let work = async {
            let (disk, _turn) = self.enter(head.disk).await?;
            check_epoch(&self.publisher.current(), &head)?;
            let framed = self.frame(hash, head.shard.into(), payload, body).await?;
            let Append { group, epoch, intent_epoch, .. } = head;
            let shard = Shard { framed, group: group.0, epoch: epoch.0, intent_epoch };
            handle::append(&disk, shard, head.destination).await
        };
        Some(reply_with(work.await))
    }

    async fn read(&self, checksum: ReadChecksum, head: Read) -> Handled {
        self.served.reads.fetch_add(1, Ordering::Relaxed);
        let size = head.end.checked_sub(head.start).filter(|size| *size <= READ_SIZE_MAX);
        size?;
        let work = async {
            let (disk, _turn) = self.enter(head.disk).await?;
            Ok::<Bytes, ShardError>(disk.read(&head.shard.into(), head.start..head.end).await?)
        };
        let read = work.await;
        let mut response = reply_with(read.as_ref().map(|bytes| checksum.of(bytes)));
        response.body = read.into_iter().collect();
        Some(response)
    }

    async fn lookup(&self, head: Lookup) -> Handled {
        if LOOKUP_MAX < head.shards.len() {
            return None;
        }
        let work = async {
            let shards: Vec<ShardIdentity> = head.shards.into_iter().map(Into::into).collect();
            let (disk, _turn) = self.enter(head.disk).await?;
            let entries = disk.lookup_all(&shards).await?;
            Ok::<_, ShardError>(entries.into_iter().map(|entry| entry.map(Entry::from)).collect::<Vec<_>>())
        };
        Some(reply_with(work.await))
    }

    async fn positions(&self, head: Lookup) -> Handled {
        if LOOKUP_MAX < head.shards.len() {
            return None;
        }
        let work = async {
            let shards: Vec<ShardIdentity> = head.shards.into_iter().map(Into::into).collect();
            let (disk, _turn) = self.enter(head.disk).await?;
            Ok::<_, ShardError>(disk.positions(&shards).await?)
        };
        Some(reply_with(work.await))
    }

    async fn delete(&self, head: Delete) -> Handled {
        if DELETE_MAX < head.writes.len() {
            return None;
        }
        let work = async {
            let (disk, _turn) = self.enter(head.disk).await?;
            DeletedWrites::note(head.writes.iter().copied());
            // The caller has passed the gate.
            handle::delete_writes(&disk, &Permit::issue(), &head.writes).await
        };
        Some(reply_with(work.await))
    }

    fn disk(&self, disk: DiskId) -> Outcome<Arc<Disk>> {
        let topology = self.publisher.current();
        let local = topology.disk(disk).and_then(|handle| handle.local()).cloned();
        local.ok_or_else(|| unavailable("the disk is not in service on its node"))
    }

    /// Returns the disk and a permit for one call to it, waiting for the permit if necessary.
    async fn enter(&self, id: DiskId) -> Outcome<(Arc<Disk>, OwnedSemaphorePermit)> {
        let disk = self.disk(id)?;
        let gate = {
            let mut gates = self.gates.lock();
            gates.entry(id).or_insert_with(|| Arc::new(Semaphore::new(CALLS_PER_DISK))).clone()
        };
        let turn = gate.acquire_owned().await.map_err(|_| unavailable("the node is stopping"))?;
        Ok((disk, turn))
    }

    /// Verifies `payload` and `identity` against `checksums`, and returns the framed shard.
    async fn frame(
        &self,
        hash: BlockHash,
        identity: ShardIdentity,
        payload: Bytes,
        checksums: Bytes,
    ) -> Outcome<FramedShard> {
        let framed = if payload.len() <= INLINE_VERIFY_SIZE_MAX {
            FramedShard::new(hash, identity, payload)
        } else {
            self.env.blocking(move || FramedShard::new(hash, identity, payload)).await
        };
        if encode_checksums(framed.checksums()) == *checksums {
            Ok(framed)
        } else {
            tracing::warn!(shard = %identity, "shard was corrupted in transit");
            Err(unavailable("the shard was corrupted in transit"))
        }
    }

    /// Runs `work` on the head of `call`, unless the caller is of another generation. Its manifests and tables may then
    /// be from a history that a take-over has ended.
    async fn in_generation<T: DeserializeOwned, F: Future<Output = Handled>>(
        &self,
        call: &Call,
        work: impl FnOnce(T) -> F,
    ) -> Handled {
        let (head, rest) = postcard::take_from_bytes(&call.head).ok()?;
        let generation = if rest.is_empty() { 0 } else { postcard::from_bytes(rest).ok()? };
        if Bug::GenerationIgnored.is_injected() || self.levels.accepts(generation) {
            return work(head).await;
        }
        Some(reply_with(Err::<(), _>(unavailable("the node follows another history of the metadata"))))
    }

    async fn respond(&self, call: Call) -> Handled {
        let body = call.body.first().cloned().unwrap_or_default();
        match call.method {
            Method::ShardAppend => self.in_generation(&call, |head| self.append(BlockHash::Blake3, head, body)).await,
            Method::ShardAppendXxh3 => self.in_generation(&call, |head| self.append(BlockHash::Xxh3, head, body)).await,
            Method::ShardRead => self.read(ReadChecksum::Crc, call.parse()?).await,
            Method::ShardReadXxh3 => self.read(ReadChecksum::Xxh3, call.parse()?).await,
            Method::ShardLookup => self.in_generation(&call, |head| self.lookup(head)).await,
            Method::ShardPositions => self.in_generation(&call, |head| self.positions(head)).await,
            Method::ShardDelete => self.in_generation(&call, |head| self.delete(head)).await,
            _ => None,
        }
    }
}

impl Handler for ShardService {
    fn handle(&self, _: NodeId, call: Call) -> HandlerFuture<'_> {
        let timeout: Duration = call.deadline * TIMEOUT_PERCENT / 100;
        async move {
            tokio::select! {
                biased;
                result = self.respond(call) => result,
                () = self.env.clock.sleep(timeout) => Some(reply_with(Err::<(), _>(unavailable("the disk timed out")))),
            }
        }
        .boxed()
    }
}

/// Refuses a shard for a slot that the disk no longer holds, according to this node's placement table. A writer
/// whose pool or group this node does not know yet is trusted.
fn check_epoch(topology: &Topology, head: &Append) -> Outcome<()> {
    let Some(table) = topology.table_of(head.group.pool()) else { return Ok(()) };
    let shard = ShardIdentity::from(head.shard);
    let stripe = StripeId { write_id: shard.write_id, number: shard.stripe };
    // A split of the placement group may have moved the stripe to another group.
    let group = table.group(head.group).and_then(|_| table.group(table.resolve(stripe, head.group, head.epoch)));
    let Some(row) = group else { return Ok(()) };
    let holder = row.slots.get(usize::from(shard.index)).and_then(|slot| slot.write_target());
    let is_stale = head.destination != Destination::Substitute && head.epoch < row.epoch && holder != Some(head.disk);
    if is_stale { Err(ShardError::StaleEpoch { epoch: row.epoch }) } else { Ok(()) }
}

fn unavailable(reason: &str) -> ShardError {
    ShardError::Unavailable { reason: reason.to_owned() }
}

fn reply_with<T: Serialize, E: Serialize>(outcome: Result<T, E>) -> Response {
    Response::new(&outcome)
}
