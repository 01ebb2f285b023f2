//! Tracks the streams that have queued chunks, and decides when to hash a batch of them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use md5_many::Md5State;
use tokio::sync::Notify;

use super::batch::{LANES_MAX, LANES_STEP, Lane};

/// A stream with no more bytes left is hashed by its own task: 40 µs, no more than waking a worker and being woken
/// costs in the end.
const SHORT_SIZE: usize = 32 * 1024;

/// Names a stream; never used twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamId(u64);

/// All open streams.
#[derive(Default)]
pub(super) struct Queue {
    streams: BTreeMap<StreamId, Stream>,
    opened_count: u64,
    demand_count: u64,
    is_closed: bool,
    has_failed: bool,
}

/// An open stream.
pub(super) struct Stream {
    state: Md5State,
    chunks: VecDeque<Bytes>,
    /// While it is, `state` is that from before.
    is_taken: bool,
    demand: Option<Demand>,
    /// Told when the demand is met.
    changed: Arc<Notify>,
}

/// Somebody waits until a stream is hashed up to a position.
#[derive(Clone, Copy)]
struct Demand {
    /// Demands are served in the order of these numbers.
    turn: u64,
    position: u64,
}

/// The answer to a demand.
pub(super) enum Progress {
    /// The stream is hashed that far, at least.
    Reached(Md5State),
    /// So little is left that the caller hashes it itself, and gives it back.
    Short(Lane),
    /// A worker hashes it; ask again when told of a change.
    Pending,
}

impl Queue {
    pub(super) fn open(&mut self, changed: Arc<Notify>) -> StreamId {
        self.opened_count += 1;
        let id = StreamId(self.opened_count);
        let stream = Stream { state: Md5State::new(), chunks: VecDeque::new(), is_taken: false, demand: None, changed };
        self.streams.insert(id, stream);
        id
    }

    /// Adds a chunk; says whether a worker should look.
    pub(super) fn push(&mut self, id: StreamId, chunk: Bytes) -> bool {
        let stream = self.stream(id);
        stream.chunks.push_back(chunk);
        stream.is_long() && self.are_lanes_full()
    }

    /// Asks for a stream to be hashed up to `position`, which it has.
    pub(super) fn demand(&mut self, id: StreamId, position: u64) -> Progress {
        self.demand_count += 1;
        let turn = self.demand_count;
        let stream = self.stream(id);
        if position <= stream.state.bytes_hashed() {
            return Progress::Reached(stream.state);
        }
        if !stream.is_taken && !stream.is_long() {
            return Progress::Short(Lane { is_urgent: false, ..stream.take(id) });
        }
        let demand = stream.demand.get_or_insert(Demand { turn, position });
        demand.position = demand.position.min(position);
        Progress::Pending
    }

    /// Forgets a stream, ended or not.
    pub(super) fn remove(&mut self, id: StreamId) -> Option<Stream> {
        self.streams.remove(&id)
    }

    /// Takes the streams that are worth hashing now, the oldest demand first; none if it is better to wait.
    pub(super) fn take_batch(&mut self) -> Vec<Lane> {
        let are_lanes_full = self.are_lanes_full();
        let mut waiting: Vec<_> =
            self.streams.iter_mut().filter(|(_, stream)| !stream.is_taken && !stream.chunks.is_empty()).collect();
        waiting.sort_by_key(|(_, stream)| stream.demand.map_or(u64::MAX, |demand| demand.turn));
        let is_due = waiting.first().is_some_and(|(_, stream)| are_lanes_full || stream.demand.is_some());
        if !is_due {
            return Vec::new();
        }
        let mut lanes: Vec<Lane> = waiting.into_iter().take(LANES_MAX).map(|(id, stream)| stream.take(*id)).collect();
        // Without a demand, too, the batch must get on.
        lanes[0].is_urgent = true;
        lanes
    }

    /// Takes lanes back. Streams that were dropped meanwhile are forgotten.
    pub(super) fn give_back(&mut self, lanes: impl IntoIterator<Item = Lane>) {
        for lane in lanes {
            if let Some(stream) = self.streams.get_mut(&lane.stream) {
                stream.give_back(lane);
            }
        }
    }

    /// No stream will be opened any more.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
    }

    /// Says whether the workers may end.
    pub(super) fn is_done(&self) -> bool {
        self.is_closed && self.streams.is_empty()
    }

    /// A worker has panicked: all streams shall.
    pub(super) fn fail(&mut self) {
        self.has_failed = true;
        self.streams.values().for_each(|stream| stream.changed.notify_waiters());
    }

    /// Whether waiting would not make a batch cheaper: it fills a register, or has all streams that there are.
    fn are_lanes_full(&self) -> bool {
        let wanted = LANES_STEP.min(self.streams.len());
        self.streams.values().filter(|stream| !stream.is_taken && stream.is_long()).take(wanted).count() == wanted
    }

    fn stream(&mut self, id: StreamId) -> &mut Stream {
        assert!(!self.has_failed, "a worker that hashes entity tags panicked");
        self.streams.get_mut(&id).expect("open until its handle is dropped")
    }
}

impl Stream {
    /// Whether what waits is worth a worker's time.
    fn is_long(&self) -> bool {
        SHORT_SIZE < self.chunks.iter().map(Bytes::len).sum()
    }

    /// Hands all waiting chunks over.
    fn take(&mut self, id: StreamId) -> Lane {
        self.is_taken = true;
        Lane {
            stream: id,
            state: self.state,
            is_urgent: self.demand.is_some(),
            chunks: std::mem::take(&mut self.chunks),
        }
    }

    /// Puts back what is left of `lane`, before what came meanwhile.
    fn give_back(&mut self, lane: Lane) {
        (self.state, self.is_taken) = (lane.state, false);
        let newer = std::mem::replace(&mut self.chunks, lane.chunks);
        self.chunks.extend(newer);
        // Who waits for a later position demands it anew. So does who came while the lane was away and not urgent: no
        // worker may know of that demand.
        let is_met = |demand: &mut Demand| demand.position <= lane.state.bytes_hashed() || !lane.is_urgent;
        if self.demand.take_if(is_met).is_some() {
            self.changed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_SIZE: usize = SHORT_SIZE + 1;

    /// A queue with one stream for each size, which is what it has waiting.
    fn queue(sizes: &[usize]) -> (Queue, Vec<StreamId>) {
        let mut queue = Queue::default();
        let ids: Vec<StreamId> = sizes.iter().map(|_| queue.open(Arc::default())).collect();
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
        queue.give_back(lanes);
        assert!(matches!(queue.demand(ids[0], 7), Progress::Short(lane) if lane.chunks == ["left", "new"]));
    }

    #[test]
    fn a_stream_dropped_while_a_worker_has_it_is_forgotten() {
        let (mut queue, ids) = queue(&[LONG_SIZE]);
        let lanes = queue.take_batch();
        assert!(queue.remove(ids[0]).is_some());
        queue.give_back(lanes);
        assert!(queue.streams.is_empty());
    }
}
