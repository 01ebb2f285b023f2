//! Queued write jobs, and their encoding as the records of one batch.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use erasure::ShardIdentity;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::Result;
use crate::device::Device;
use crate::disk::Shard;
use crate::extent::Extent;
use crate::index::{Change, Position, State};
use crate::record::{
    BATCH_ALIGNMENT, BATCH_UNIT, HEADER_SIZE, Header, Kind, Layout, Place, encode_head, encode_tail, is_aligned,
};

pub(crate) static ZEROS: [u8; BATCH_UNIT] = [0; BATCH_UNIT];

/// The part of a disk's reserve that a shard may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Allowance {
    /// The space that is kept free for the garbage collection of metadata. The shard must replace metadata.
    CollectionSpace,
    /// That space, and half of the remaining reserve. The caller must delete larger shards afterwards.
    HalfReserve,
}

/// An operation for the disk's writer.
pub(crate) enum Task {
    Put(Shard),
    /// A shard that replaces more than its own size, and may therefore use a part of the reserve.
    PutInReserve(Shard, Allowance),
    Delete(Vec<ShardIdentity>),
    /// Compaction: rewrites a shard if its current record is still the one at `source`.
    Move {
        shard: Shard,
        source: Position,
    },
    /// Compaction: rewrites a tombstone if the shard's current record is still the one at `source`.
    MoveTombstone {
        identity: ShardIdentity,
        source: Position,
    },
    /// A request to seal this extent, if it is the open one.
    Seal {
        extent: u32,
    },
    /// Seals the open extent and stops the writer.
    Close,
}

/// A task and the channel that receives its result.
pub(crate) struct Job {
    pub(crate) task: Task,
    pub(crate) done: oneshot::Sender<Result<()>>,
    /// Queue capacity held by the job, released when the job completes.
    pub(crate) permits: Vec<OwnedSemaphorePermit>,
}

/// The reason for a write, which determines the reserved space that it may use.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Shard,
    ShardInReserve(Allowance),
    Copy,
    Tombstone,
}

impl Task {
    /// Returns the maximum size of the task's records and their padding in bytes, and their purpose. Returns `None`
    /// for a task that writes no records.
    pub(crate) fn need(&self) -> Option<(u64, Purpose)> {
        let shard_size = |shard: &Shard| Layout::shard(shard.framed.payload().len()).size as u64;
        let tombstone_size = Layout::tombstone().size as u64;
        match self {
            Self::Put(shard) if self.is_aligned() => Some((BATCH_ALIGNMENT + shard_size(shard), Purpose::Shard)),
            Self::Put(shard) => Some((shard_size(shard), Purpose::Shard)),
            Self::PutInReserve(shard, allowance) => Some((shard_size(shard), Purpose::ShardInReserve(*allowance))),
            Self::Move { shard, .. } => Some((shard_size(shard), Purpose::Copy)),
            Self::Delete(identities) => Some((identities.len() as u64 * tombstone_size, Purpose::Tombstone)),
            Self::MoveTombstone { .. } => Some((tombstone_size, Purpose::Tombstone)),
            Self::Seal { .. } | Self::Close => None,
        }
    }

    /// Returns the identity of the shard if the task is a `Put`.
    pub(crate) fn new_shard(&self) -> Option<ShardIdentity> {
        if let Self::Put(shard) = self { Some(shard.framed.identity()) } else { None }
    }

    /// Returns whether the task rewrites an existing record.
    pub(crate) fn is_copy(&self) -> bool {
        matches!(self, Self::Move { .. } | Self::MoveTombstone { .. })
    }

    /// Returns whether the task's record starts at a sector boundary. Tasks that may use the reserve stay dense.
    pub(crate) fn is_aligned(&self) -> bool {
        matches!(self, Self::Put(shard) if is_aligned(shard.framed.payload().len()))
    }
}

/// Makes the new shards of each write adjacent and puts them in stripe order, so that reading them needs no seek. The
/// write of the `previous` shard comes first, and the others follow in their order of arrival.
///
/// No shard passes another type of task, or a shard with the same identity.
pub(crate) fn arrange(jobs: &mut [Job], previous: Option<ShardIdentity>) {
    let runs = jobs.split_mut(|job| job.task.new_shard().is_none());
    // Only a write with large shards has several stripes.
    for run in runs.filter(|run| 1 < run.len() && run.iter().any(|job| job.task.is_aligned())) {
        let mut ranks = BTreeMap::new();
        for (rank, shard) in previous.into_iter().chain(run.iter().filter_map(|job| job.task.new_shard())).enumerate() {
            ranks.entry(shard.write_id).or_insert(rank);
        }
        run.sort_by_cached_key(|job| job.task.new_shard().map(|shard| (ranks[&shard.write_id], shard)));
    }
}

/// Records of shards and tombstones that are written to an extent and synced together.
pub(crate) struct Batch {
    pub(crate) start: u64,
    /// The end of the last record.
    pub(crate) end: u64,
    /// The offset of the next record: `end`, or the end of the padding after it.
    pub(crate) next: u64,
    extent: Extent,
    /// The bytes before `next` that are not written yet.
    pub(crate) buffers: Vec<Bytes>,
    pub(crate) changes: Vec<Change>,
    pub(crate) jobs: Vec<Job>,
    /// Shards changed by this batch. The index does not reflect these changes yet.
    touched: BTreeSet<ShardIdentity>,
    /// The highest format version among the records.
    pub(crate) version: u32,
    pub(crate) appends: u64,
    pub(crate) appended_bytes: u64,
    pub(crate) deletes: u64,
    pub(crate) copied_bytes: u64,
    /// The bytes that align the records and the end of the batch.
    pub(crate) padding: u64,
}

impl Batch {
    pub(crate) fn new(start: u64, extent: Extent) -> Self {
        Self {
            start,
            end: start,
            next: start,
            extent,
            buffers: Vec::new(),
            changes: Vec::new(),
            jobs: Vec::new(),
            touched: BTreeSet::new(),
            version: 1,
            appends: 0,
            appended_bytes: 0,
            deletes: 0,
            copied_bytes: 0,
            padding: 0,
        }
    }

    /// Appends the records of a task. The index reflects all earlier batches, but not this one.
    pub(crate) fn add(&mut self, device: &Device, task: &Task) -> Result<()> {
        let holds = |identity: &ShardIdentity, state: State, source: Position| {
            let entry = device.find(identity)?;
            Ok(entry.is_some_and(|entry| entry.state == state && entry.position == source))
        };
        if task.is_aligned() {
            self.pad();
        }
        match task {
            Task::Put(shard) | Task::PutInReserve(shard, _) => {
                self.add_shard(shard);
                self.appends += 1;
                self.appended_bytes += shard.framed.payload().len() as u64;
            }
            Task::Move { shard, source } => {
                let identity = shard.framed.identity();
                if !self.touched.contains(&identity) && holds(&identity, State::Live, *source)? {
                    self.add_shard(shard);
                    self.copied_bytes += shard.framed.payload().len() as u64;
                }
            }
            Task::Delete(identities) => {
                for identity in identities {
                    let exists = device.find(identity)?.is_some_and(|entry| entry.state != State::Deleted);
                    if exists || self.touched.contains(identity) {
                        self.add_tombstone(*identity);
                        self.deletes += 1;
                    }
                }
            }
            Task::MoveTombstone { identity, source } => {
                if !self.touched.contains(identity) && holds(identity, State::Deleted, *source)? {
                    self.add_tombstone(*identity);
                }
            }
            Task::Seal { .. } | Task::Close => unreachable!("seal and close tasks need no space"),
        }
        Ok(())
    }

    fn place(&self) -> Place {
        Place { nonce: self.extent.nonce, offset: self.next, batch: self.start }
    }

    fn position(&self) -> Position {
        Position { extent: self.extent.id, offset: self.next }
    }

    fn add_shard(&mut self, shard: &Shard) {
        let payload = shard.framed.payload();
        let header = Header {
            kind: Kind::Shard,
            hash: shard.framed.hash(),
            place: self.place(),
            identity: shard.framed.identity(),
            group: shard.group,
            epoch: shard.epoch,
            intent_epoch: shard.intent_epoch,
            payload_size: u32::try_from(payload.len()).expect("larger shards were rejected before they were queued"),
        };
        self.changes.push(Change::Put {
            identity: header.identity,
            position: self.position(),
            size: header.payload_size,
            group: header.group,
            intent_epoch: header.intent_epoch,
        });
        self.touched.insert(header.identity);
        self.version = self.version.max(header.hash.version().into());
        let layout = header.layout();
        let head = encode_head(&header, &shard.framed);
        let tail = encode_tail(&head, &layout, payload.len());
        self.buffers.extend([Bytes::from(head), payload.clone(), Bytes::from(tail)]);
        self.next += layout.size as u64;
        self.end = self.next;
    }

    /// Pads the last sector with zeros, because direct I/O writes whole sectors. No record starts with a zero byte.
    pub(crate) fn pad(&mut self) {
        let size =
            usize::try_from(self.next.next_multiple_of(BATCH_ALIGNMENT) - self.next).expect("less than a sector");
        if 0 < size {
            self.buffers.push(Bytes::from_static(&ZEROS[..size]));
            self.padding += size as u64;
            self.next += size as u64;
        }
    }

    fn add_tombstone(&mut self, identity: ShardIdentity) {
        let header = Header::tombstone(identity, self.place());
        self.changes.push(Change::Delete { identity, position: self.position() });
        self.touched.insert(identity);
        self.buffers.push(Bytes::copy_from_slice(&header.encode()));
        self.next += HEADER_SIZE as u64;
        self.end = self.next;
    }
}
