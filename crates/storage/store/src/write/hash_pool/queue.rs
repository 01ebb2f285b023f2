//! Tracks the hash streams that have queued body chunks, and decides when to hash a batch of them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use multibuffer::{Hasher, LANES_MAX};
use tokio::sync::Notify;

use super::batch::{LANES_STEP, Lane};

/// A stream with at most this many queued bytes is hashed by its own task. Their MD5 takes 40 µs, which is no more
/// than the wakeups of a round trip to a worker.
const SHORT_SIZE: usize = 32 * 1024;

/// Identifies the hash stream of one upload body. Ids are never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamId(u64);

/// The way in which streams are assigned to workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Policy {
    /// A chunk waits until the lanes are full or its upload is blocked on it. The wait costs nothing, because a stripe
    /// stays in memory until it is written anyway. This suits MD5, whose lanes are as fast as a single stream.
    Gather,
    /// A chunk is hashed at once, and streams share a worker only if no other is idle. This suits SHA-256, which limits
    /// the speed of an upload and is slower in lanes.
    Spread,
}

/// All open streams.
pub(super) struct Queue {
    policy: Policy,
    /// The number of workers without a batch.
    idle_count: usize,
    streams: BTreeMap<StreamId, Stream>,
    /// The streams with unhashed bytes. Scheduling looks only at these, so that stalled uploads cost it nothing.
    active: BTreeSet<StreamId>,
    opened_count: u64,
    demand_count: u64,
    is_closed: bool,
    has_failed: bool,
}

/// An open stream.
pub(super) struct Stream {
    state: Hasher,
    chunks: VecDeque<Bytes>,
    /// Whether the stream's chunks have been taken for hashing. Meanwhile `state` is the hash state from before that.
    is_taken: bool,
    demand: Option<Demand>,
    /// Notified when the stream is hashed up to the position that a task waits for.
    changed: Arc<Notify>,
}

/// A task's request to hash a stream up to a position.
#[derive(Clone, Copy)]
struct Demand {
    /// The sequence number of this request to hash. Requests are served in the order of these numbers.
    turn: u64,
    position: u64,
}

/// The queue's response to a request to hash a stream up to a position.
pub(super) enum Progress {
    /// The stream is hashed at least up to the requested position.
    Reached(Hasher),
    /// Few bytes remain to be hashed, so the caller must hash them itself and return the lane to the queue.
    Short(Lane),
    /// A worker will hash the stream. The caller must repeat its request after the next notification.
    Pending,
}

impl Queue {
    pub(super) fn new(policy: Policy, worker_count: usize) -> Self {
        Self {
            policy,
            idle_count: worker_count,
            streams: BTreeMap::new(),
            active: BTreeSet::new(),
            opened_count: 0,
            demand_count: 0,
            is_closed: false,
            has_failed: false,
        }
    }

    /// Returns the number of workers without a batch.
    pub(super) fn idle_count(&self) -> usize {
        self.idle_count
    }

    pub(super) fn open(&mut self, state: Hasher, changed: Arc<Notify>) -> StreamId {
        self.opened_count += 1;
        let id = StreamId(self.opened_count);
        let stream = Stream { state, chunks: VecDeque::new(), is_taken: false, demand: None, changed };
        self.streams.insert(id, stream);
        id
    }

    /// Queues a body chunk for hashing. Returns whether a hash worker should be woken.
    pub(super) fn push(&mut self, id: StreamId, chunk: Bytes) -> bool {
        self.active.insert(id);
        let stream = self.stream(id);
        stream.chunks.push_back(chunk);
        stream.is_long() && self.needs_worker()
    }

    /// Requests that a stream be hashed up to `position`, which must not exceed the bytes pushed.
    pub(super) fn demand(&mut self, id: StreamId, position: u64) -> Progress {
        self.demand_count += 1;
        let turn = self.demand_count;
        let stream = self.stream(id);
        if position <= stream.state.size() {
            return Progress::Reached(stream.state);
        }
        if !stream.is_taken && !stream.is_long() {
            return Progress::Short(Lane { is_urgent: false, ..stream.take(id) });
        }
        let demand = stream.demand.get_or_insert(Demand { turn, position });
        demand.position = demand.position.min(position);
        Progress::Pending
    }

    /// Removes a stream from the hash queue, whether or not it is completely hashed.
    pub(super) fn remove(&mut self, id: StreamId) -> Option<Stream> {
        self.active.remove(&id);
        self.streams.remove(&id)
    }

    /// Takes a batch of streams to hash, the longest-awaited first. Returns an empty batch if it is better to wait.
    pub(super) fn take_batch(&mut self) -> Vec<Lane> {
        if !self.needs_worker() {
            return Vec::new();
        }
        let turn = |stream: &Stream| stream.demand.map_or(u64::MAX, |demand| demand.turn);
        let mut waiting: Vec<_> =
            self.active().filter(|(_, stream)| stream.is_waiting()).map(|(id, stream)| (turn(stream), id)).collect();
        waiting.sort_unstable();
        let count = match self.policy {
            Policy::Gather => LANES_MAX,
            Policy::Spread => LANES_MAX.min(waiting.len().div_ceil(self.idle_count)),
        };
        self.idle_count -= 1;
        let mut lanes: Vec<Lane> = waiting.into_iter().take(count).map(|(_, id)| self.stream(id).take(id)).collect();
        // Mark one lane as urgent, so that the batch is hashed even if no task waits for it.
        lanes[0].is_urgent = true;
        lanes
    }

    /// Returns the lanes of a worker's batch to their streams.
    pub(super) fn end_batch(&mut self, lanes: Vec<Lane>) {
        self.idle_count += 1;
        lanes.into_iter().for_each(|lane| self.give_back(lane));
    }

    /// Returns a lane to its stream. The lane is discarded if the stream was dropped in the meantime.
    pub(super) fn give_back(&mut self, lane: Lane) {
        let id = lane.stream;
        let Some(stream) = self.streams.get_mut(&id) else { return };
        stream.give_back(lane);
        if stream.chunks.is_empty() {
            self.active.remove(&id);
        }
    }

    /// Returns whether a batch is due and a worker is idle.
    pub(super) fn needs_worker(&self) -> bool {
        // Waiting cannot make a batch cheaper if it fills a SIMD register or contains all open streams.
        let wanted = if self.policy == Policy::Gather { self.streams.len().clamp(1, LANES_STEP) } else { 1 };
        let waiting = || self.active().map(|(_, stream)| stream).filter(|stream| stream.is_waiting());
        let is_full = || waiting().filter(|stream| stream.is_long()).take(wanted).count() == wanted;
        0 < self.idle_count && (is_full() || waiting().any(|stream| stream.demand.is_some()))
    }

    /// Returns whether a stream other than `id` has chunks that a worker is hashing or will hash.
    pub(super) fn has_others(&self, id: StreamId) -> bool {
        self.active().any(|(other, stream)| other != id && (stream.is_taken || stream.is_long()))
    }

    /// Records that no more streams will be opened.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    /// Returns whether the hash workers can exit.
    pub(super) fn is_done(&self) -> bool {
        self.is_closed && self.streams.is_empty()
    }

    /// Records a hash worker's panic, so that all streams panic too.
    pub(super) fn fail(&mut self) {
        self.has_failed = true;
        self.streams.values().for_each(|stream| stream.changed.notify_waiters());
    }

    fn active(&self) -> impl Iterator<Item = (StreamId, &Stream)> {
        self.active.iter().map(|id| (*id, &self.streams[id]))
    }

    fn stream(&mut self, id: StreamId) -> &mut Stream {
        assert!(!self.has_failed, "a hash worker panicked");
        self.streams.get_mut(&id).expect("a stream stays open until its handle is dropped")
    }
}

impl Stream {
    fn is_waiting(&self) -> bool {
        !self.is_taken && !self.chunks.is_empty()
    }

    /// Returns whether the stream has enough queued bytes to justify handing it to a hash worker.
    fn is_long(&self) -> bool {
        SHORT_SIZE < self.chunks.iter().map(Bytes::len).sum()
    }

    /// Moves the stream's queued chunks into a lane for hashing.
    fn take(&mut self, id: StreamId) -> Lane {
        self.is_taken = true;
        Lane {
            stream: id,
            state: self.state,
            is_urgent: self.demand.is_some(),
            chunks: std::mem::take(&mut self.chunks),
        }
    }

    /// Requeues the unhashed chunks of `lane`, ahead of those that arrived in the meantime.
    fn give_back(&mut self, lane: Lane) {
        (self.state, self.is_taken) = (lane.state, false);
        let newer = std::mem::replace(&mut self.chunks, lane.chunks);
        self.chunks.extend(newer);
        // Wake the task whose hash position is reached. A task that waits for a later position repeats its request. So
        // does one that arrived while the lane was taken and not urgent, because no worker may have seen its request.
        let is_met = |demand: &mut Demand| demand.position <= lane.state.size() || !lane.is_urgent;
        if self.demand.take_if(is_met).is_some() {
            self.changed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use multibuffer::Algorithm;

    use super::*;

    const LONG_SIZE: usize = SHORT_SIZE + 1;

    /// Returns a queue with one stream for each size, with that many bytes queued.
    fn queue(sizes: &[usize]) -> (Queue, Vec<StreamId>) {
        fill(Queue::new(Policy::Gather, 2), sizes)
    }

    fn fill(mut queue: Queue, sizes: &[usize]) -> (Queue, Vec<StreamId>) {
        let ids: Vec<_> = sizes.iter().map(|_| queue.open(Hasher::new(Algorithm::Md5), Arc::default())).collect();
        for (&id, &size) in ids.iter().zip(sizes) {
            queue.push(id, Bytes::from(vec![1; size]));
        }
        (queue, ids)
    }

    fn taken(queue: &mut Queue) -> Vec<StreamId> {
        queue.take_batch().iter().map(|lane| lane.stream).collect()
    }

    #[test]
    fn streams_wait_for_each_other() {
        let (mut queue, ids) = queue(&[LONG_SIZE, SHORT_SIZE]);
        assert_eq!(taken(&mut queue), []);
        assert!(queue.push(ids[1], Bytes::from_static(b"x")), "worth a look");
        assert_eq!(taken(&mut queue), ids);
        assert_eq!(taken(&mut queue), [], "both are taken");
    }

    #[test]
    fn streams_that_fill_a_register_wait_for_no_others() {
        let (mut queue, ids) = queue(&[[LONG_SIZE; LANES_STEP], [1; LANES_STEP], [1; LANES_STEP]].concat());
        assert_eq!(taken(&mut queue), ids[..LANES_MAX]);
    }

    #[test]
    fn spread_streams_wait_for_no_others_and_share_a_worker_only_if_none_is_idle() {
        let (mut queue, ids) = fill(Queue::new(Policy::Spread, 3), &[LONG_SIZE, LONG_SIZE, LONG_SIZE, LONG_SIZE, 0]);
        queue.stream(ids[4]).chunks.clear();
        assert_eq!(taken(&mut queue), ids[..2]);
        assert!(queue.needs_worker());
        assert_eq!([taken(&mut queue), taken(&mut queue)], [[ids[2]], [ids[3]]]);
        assert!(!queue.push(ids[4], Bytes::from(vec![1; LONG_SIZE])), "all workers are busy");
        queue.end_batch(Vec::new());
        assert_eq!(taken(&mut queue), [ids[4]]);
    }

    #[test]
    fn only_streams_with_work_for_a_worker_count_as_others() {
        let (mut queue, ids) = queue(&[LONG_SIZE, SHORT_SIZE]);
        assert_eq!([queue.has_others(ids[0]), queue.has_others(ids[1])], [false, true]);
        assert!(matches!(queue.demand(ids[0], 1), Progress::Pending));
        assert_eq!(taken(&mut queue), ids);
        assert!(queue.has_others(ids[1]));
    }

    #[test]
    fn demands_wait_for_nobody_and_are_served_in_order() {
        let (mut queue, ids) = queue(&[1, LONG_SIZE, LONG_SIZE]);
        for id in [ids[2], ids[1]] {
            assert!(matches!(queue.demand(id, 1), Progress::Pending));
        }
        assert_eq!(taken(&mut queue), [ids[2], ids[1], ids[0]]);
    }

    #[test]
    fn what_a_worker_leaves_comes_before_newer_chunks_and_needs_no_worker_if_it_is_short() {
        let (mut queue, ids) = queue(&[LONG_SIZE]);
        let mut lanes = queue.take_batch();
        queue.push(ids[0], Bytes::from_static(b"new"));
        lanes[0].chunks = [Bytes::from_static(b"left")].into();
        queue.end_batch(lanes);
        assert!(matches!(queue.demand(ids[0], 7), Progress::Short(lane) if lane.chunks == ["left", "new"]));
    }

    #[test]
    fn a_stream_dropped_while_a_worker_has_it_is_forgotten() {
        let (mut queue, ids) = queue(&[LONG_SIZE]);
        let lanes = queue.take_batch();
        assert!(queue.remove(ids[0]).is_some());
        queue.end_batch(lanes);
        assert!(queue.streams.is_empty() && queue.active.is_empty());
    }

    #[test]
    fn a_stream_is_not_scanned_once_its_bytes_are_hashed() {
        let (mut queue, ids) = queue(&[LONG_SIZE, LONG_SIZE]);
        let mut lanes = queue.take_batch();
        lanes[0].hash_alone();
        queue.end_batch(lanes);
        assert_eq!(queue.active, [ids[1]].into());
    }
}
