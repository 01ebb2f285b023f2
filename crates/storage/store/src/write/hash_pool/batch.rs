//! Hashes several upload bodies in lockstep, one per SIMD lane.

use std::collections::VecDeque;

use bytes::Bytes;
use multibuffer::{BLOCK_SIZE, Hasher};

use super::queue::StreamId;

/// The number of lanes of the narrowest SIMD kernel. A batch of fewer streams takes the same time.
pub(super) const LANES_STEP: usize = 8;

/// Bytes of each SIMD lane that are hashed before the worker checks for new streams. A stream that joins a running
/// batch costs almost nothing, whereas one that waits for the end of a long body is hashed alone. The size is a
/// multiple of the block size. Its MD5 takes 90 µs in a single lane, and the check takes about 2 µs.
pub(super) const SLICE_SIZE: usize = 64 * 1024;

/// Chunks shorter than this are hashed alone, because in lockstep the shortest chunk limits the step of all SIMD lanes.
const ALONE_SIZE_MAX: usize = 512;

/// The hash state and queued chunks of one upload body, while they are being hashed.
pub(super) struct Lane {
    pub(super) stream: StreamId,
    pub(super) state: Hasher,
    /// The body chunks that are not hashed yet. None of them is empty.
    pub(super) chunks: VecDeque<Bytes>,
    /// Whether an upload task is waiting for this lane's data to be hashed. Other lanes are hashed opportunistically.
    pub(super) is_urgent: bool,
}

/// Hashes up to `SLICE_SIZE` bytes of each SIMD lane, for as long as an urgent (awaited) lane has data or enough lanes
/// are busy.
///
/// The remaining data is cheaper to hash in a later, fuller batch.
pub(super) fn hash(lanes: &mut [Lane]) {
    let mut slice_left = SLICE_SIZE;
    loop {
        lanes.iter_mut().for_each(Lane::align);
        let is_urgent = lanes.iter().any(|lane| lane.is_urgent && !lane.chunks.is_empty());
        let busy_count = lanes.iter().filter(|lane| !lane.chunks.is_empty()).count();
        let is_worth_it = is_urgent || LANES_STEP <= busy_count;
        if !is_worth_it || slice_left == 0 {
            return;
        }
        slice_left -= step(lanes, slice_left);
    }
}

/// Hashes the same number of whole blocks in each lane, limited by the shortest first chunk and by `size_max`. Returns
/// the bytes hashed per lane. All lanes must be aligned, and at least one must have data.
fn step(lanes: &mut [Lane], size_max: usize) -> usize {
    let size = lanes.iter().filter_map(|lane| lane.chunks.front()).map(Bytes::len).min().expect("a lane is busy");
    let size = size.min(size_max) / BLOCK_SIZE * BLOCK_SIZE;
    let mut messages: Vec<(&mut Hasher, &[u8])> =
        lanes.iter_mut().filter_map(|lane| Some((&mut lane.state, &lane.chunks.front()?[..size]))).collect();
    Hasher::update_all(&mut messages);
    lanes.iter_mut().filter(|lane| !lane.chunks.is_empty()).for_each(|lane| skip(&mut lane.chunks, size));
    size
}

impl Lane {
    /// Hashes the lane up to a block boundary, so that SIMD lockstep needs no buffering. Also hashes chunks that are
    /// too short for lockstep.
    fn align(&mut self) {
        while let Some(first) = self.chunks.front() {
            let size = if first.len() < ALONE_SIZE_MAX { first.len() } else { self.state.missing_size() };
            if size == 0 {
                return;
            }
            self.state.update(&first[..size]);
            skip(&mut self.chunks, size);
        }
    }

    /// Hashes the remaining chunks without SIMD lanes.
    pub(super) fn hash_alone(&mut self) {
        for chunk in self.chunks.drain(..) {
            self.state.update(&chunk);
        }
    }
}

/// Drops the first `size` bytes of the queued `chunks`. These bytes all belong to the first chunk.
fn skip(chunks: &mut VecDeque<Bytes>, size: usize) {
    let first = &mut chunks[0];
    drop(first.split_to(size));
    if first.is_empty() {
        chunks.pop_front();
    }
}

#[cfg(test)]
mod tests {
    use md5::{Digest, Md5};
    use multibuffer::{Algorithm, LANES_MAX};

    use super::super::queue::{Policy, Queue};
    use super::*;

    /// Returns a lane with chunks of the given sizes, whose bytes depend on `seed`.
    fn lane(seed: usize, is_urgent: bool, chunk_sizes: &[usize]) -> Lane {
        let mut bytes = (0..251_u8).cycle().skip(seed * 31);
        let chunks = chunk_sizes.iter().map(|&size| bytes.by_ref().take(size).collect()).collect();
        let state = Hasher::new(Algorithm::Md5);
        Lane { stream: Queue::new(Policy::Gather, 1).open(state, Default::default()), state, chunks, is_urgent }
    }

    /// Hashes slices until there is no more progress, like a worker that receives no new streams.
    fn hash_slices(lanes: &mut [Lane]) {
        let left = |lanes: &[Lane]| lanes.iter().flat_map(|lane| &lane.chunks).map(Bytes::len).sum::<usize>();
        let mut before = usize::MAX;
        while left(lanes) < before {
            before = left(lanes);
            hash(lanes);
        }
    }

    fn finish(lane: &mut Lane) -> [u8; 16] {
        lane.hash_alone();
        lane.state.digest().try_into().unwrap()
    }

    fn digest_of_all(lane: &Lane) -> [u8; 16] {
        lane.chunks.iter().fold(Md5::new(), |hasher, chunk| hasher.chain_update(chunk)).finalize().into()
    }

    #[test]
    fn urgent_lanes_are_hashed_to_the_end_whatever_their_number_and_chunks() {
        for lane_count in 1..=LANES_MAX {
            let sizes = |seed: usize| [seed * 64 + 1000, 1, 63 + seed, 64, 4096, 511, 513, 100 * seed + 1];
            let mut lanes: Vec<Lane> = (0..lane_count).map(|seed| lane(seed, true, &sizes(seed))).collect();
            let expected: Vec<_> = lanes.iter().map(digest_of_all).collect();
            hash_slices(&mut lanes);
            assert!(lanes.iter().all(|lane| lane.chunks.is_empty()));
            let found: Vec<_> = lanes.iter_mut().map(finish).collect();
            assert_eq!(found, expected, "{lane_count} lanes");
        }
    }

    #[test]
    fn other_lanes_ride_along_and_keep_what_is_left() {
        let mut lanes = vec![lane(0, true, &[6400]), lane(1, false, &[64_000]), lane(2, false, &[100, 700])];
        let expected: Vec<_> = lanes.iter().map(digest_of_all).collect();
        hash(&mut lanes);
        let left: Vec<usize> = lanes.iter().map(|lane| lane.chunks.iter().map(Bytes::len).sum()).collect();
        assert_eq!(left, [0, 64_000 - 6400, 0]);
        assert_eq!(lanes.iter_mut().map(finish).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_long_chunk_is_hashed_a_slice_at_a_time() {
        let mut lanes = vec![lane(0, true, &[3 * SLICE_SIZE]), lane(1, true, &[SLICE_SIZE + 700])];
        let expected: Vec<_> = lanes.iter().map(digest_of_all).collect();
        hash(&mut lanes);
        let left: Vec<usize> = lanes.iter().map(|lane| lane.chunks[0].len()).collect();
        assert_eq!(left, [2 * SLICE_SIZE, 700]);
        assert_eq!(lanes.iter_mut().map(finish).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn as_long_as_lanes_are_busy_none_needs_to_be_urgent() {
        let mut lanes: Vec<Lane> = (0..LANES_STEP).map(|seed| lane(seed, false, &[64_000 + 64 * seed])).collect();
        hash_slices(&mut lanes);
        let left: Vec<usize> = lanes.iter().map(|lane| lane.chunks.iter().map(Bytes::len).sum()).collect();
        assert_eq!(
            left,
            (0..LANES_STEP)
                .map(|seed| 64 * seed)
                .map(|size| if size < ALONE_SIZE_MAX { 0 } else { size })
                .collect::<Vec<_>>()
        );
    }
}
