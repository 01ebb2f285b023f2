//! The read cache: serves frequently read shards without disk I/O, network calls or checksum verification.
//!
//! * The cache holds shard data that was verified, or decoded from verified shards. Shards are immutable, so entries
//!   are never stale. The entries of a deleted object are evicted like any others.
//! * The first read of a shard is only recorded. Most objects are read once, and would evict the hot ones.
//! * The next read caches the data if there is free memory, unless the cache is filling too fast (`fill_rate`).
//! * When the cache is full, a new entry replaces only entries that have not been read since its own previous read. The
//!   cache thus follows a changing hot set. It also keeps a part of a working set that does not fit, where LRU would
//!   always evict the shard that is read next.
//! * Each node caches for its own clients, regardless of which node stores the shard. Repair, scrubbing and the shard
//!   audit bypass the cache.
//! * The cache has its own share of the server's memory, separate from the budget for bodies in flight.

use std::num::NonZero;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use erasure::ShardIdentity;
use lru::LruCache;
use parking_lot::Mutex;

use super::fill_rate::FillRate;

/// Maximum number of uncached shards whose last read is remembered. This covers 8 GiB of large objects.
const NOTES_MAX: NonZero<usize> = NonZero::new(16 * 1024).expect("not zero");

/// The memory overhead of a cache entry, in bytes: the unused rest of its memory pages, and its LRU list node.
const OVERHEAD: usize = 4096;

/// The cache of frequently read shard data.
pub(crate) struct ShardCache {
    size_max: usize,
    state: Mutex<State>,
}

struct State {
    /// The time of the last read of shards that are not cached (ghost entries).
    noted: LruCache<ShardIdentity, Turn>,
    kept: LruCache<ShardIdentity, Kept>,
    /// The total size of the cached shard data, in bytes.
    size: usize,
    /// The part of the cache's memory that the cache of members uses, in bytes.
    lent: usize,
    now: Turn,
    fill_rate: FillRate,
}

/// A logical clock that counts cache lookups.
type Turn = u64;

/// A cached range of a shard.
struct Kept {
    /// The offset of the range in the shard.
    start: usize,
    bytes: Bytes,
    read_at: Turn,
}

impl ShardCache {
    /// Creates a cache of up to `size_max` bytes. A size of 0 disables it.
    pub(crate) fn new(size_max: usize) -> Self {
        let state = State {
            noted: LruCache::new(NOTES_MAX),
            kept: LruCache::unbounded(),
            size: 0,
            lent: 0,
            now: 0,
            fill_rate: FillRate::default(),
        };
        Self { size_max, state: Mutex::new(state) }
    }

    /// Returns the bytes `range` of a shard if all of them are cached.
    pub(crate) fn find(&self, shard: &ShardIdentity, range: &Range<usize>) -> Option<Bytes> {
        let mut state = self.state.lock();
        state.now += 1;
        let now = state.now;
        let kept = state.kept.get_mut(shard)?;
        let is_covered = kept.start <= range.start && range.end <= kept.start + kept.bytes.len();
        is_covered.then(|| {
            kept.read_at = now;
            kept.bytes.slice(range.start - kept.start..range.end - kept.start)
        })
    }

    /// Records a client's read of a shard from offset `start`, and caches the bytes if the admission policy allows it.
    /// `time` is on the monotonic clock.
    pub(crate) fn learn(&self, shard: ShardIdentity, start: usize, bytes: &Bytes, time: Duration) {
        let mut state = self.state.lock();
        let read_at = state.now;
        if !state.fill_rate.allows(time) {
            state.noted.put(shard, read_at);
            return;
        }
        // An existing cache entry for this shard covers a different range, so it is replaced.
        let replaced = state.remove(&shard);
        let read_before = state.noted.put(shard, read_at);
        let newcomer = Kept { start, bytes: bytes.clone(), read_at };
        let mut dropped = Vec::from_iter(replaced);
        let is_admitted =
            read_before.is_some_and(|before| state.make_space(self.size_max, newcomer.size(), before, &mut dropped));
        if is_admitted {
            state.fill_rate.spend(time, bytes.len());
            state.noted.pop(&shard);
            state.size += newcomer.size();
            state.kept.put(shard, newcomer);
        }
        drop(state);
        // Free the evicted entries outside the lock.
        drop(dropped);
        if is_admitted {
            self.detach(&shard, start, bytes);
        }
    }

    /// Replaces the bytes of a new entry with a copy, so that their buffer returns to its pool.
    fn detach(&self, shard: &ShardIdentity, start: usize, bytes: &[u8]) {
        let copy = Bytes::copy_from_slice(bytes);
        if let Some(kept) = self.state.lock().kept.peek_mut(shard)
            && (kept.start, kept.bytes.len()) == (start, copy.len())
        {
            kept.bytes = copy;
        }
    }

    /// Leaves `size` bytes of the cache's memory to the cache of members, and evicts entries as necessary.
    pub(crate) fn lend(&self, size: usize) {
        let (mut state, mut dropped) = (self.state.lock(), Vec::new());
        state.lent = size;
        state.make_space(self.size_max, 0, Turn::MAX, &mut dropped);
        drop(state);
    }
}

impl State {
    /// Evicts entries that have not been read since `read_before` until `size` more bytes fit. Returns whether they
    /// fit.
    fn make_space(&mut self, size_max: usize, size: usize, read_before: Turn, dropped: &mut Vec<Kept>) -> bool {
        while size_max < self.size + self.lent + size {
            let Some((&oldest, kept)) = self.kept.peek_lru() else { return false };
            if read_before <= kept.read_at {
                return false;
            }
            dropped.extend(self.remove(&oldest));
        }
        true
    }

    /// Evicts a shard, and remembers only the time of its last read.
    fn remove(&mut self, shard: &ShardIdentity) -> Option<Kept> {
        let kept = self.kept.pop(shard)?;
        self.size -= kept.size();
        self.noted.put(*shard, kept.read_at);
        Some(kept)
    }
}

impl Kept {
    fn size(&self) -> usize {
        self.bytes.len() + OVERHEAD
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: usize = 10_000;

    fn shard(number: u32) -> ShardIdentity {
        ShardIdentity { write_id: 7, stripe: number, index: 1 }
    }

    /// Returns a cache with room for `shards` shards.
    fn cache(shards: usize) -> ShardCache {
        ShardCache::new(shards * (SIZE + OVERHEAD))
    }

    /// Reads whole shards as a client does, and returns the number of cache hits.
    fn read(cache: &ShardCache, shards: Range<u32>) -> usize {
        let bytes = |number: u32| Bytes::from(vec![number.to_le_bytes()[0]; SIZE]);
        let is_kept = |number: &u32| match cache.find(&shard(*number), &(0..SIZE)) {
            Some(found) => found == bytes(*number),
            None => {
                cache.learn(shard(*number), 0, &bytes(*number), Duration::ZERO);
                false
            }
        };
        shards.filter(is_kept).count()
    }

    fn read_often(cache: &ShardCache, times: usize, shards: &Range<u32>) {
        for _ in 0..times {
            read(cache, shards.clone());
        }
    }

    #[test]
    fn an_entry_does_not_hold_the_buffer_that_it_was_read_into() {
        let (cache, read) = (ShardCache::new(1 << 20), Bytes::from(vec![7; 1000]));
        let shard = ShardIdentity { write_id: 1, stripe: 0, index: 0 };
        (0..2).for_each(|_| cache.learn(shard, 0, &read, Duration::ZERO));
        assert!(read.is_unique());
        assert_eq!(cache.find(&shard, &(0..1000)), Some(read));
    }

    #[test]
    fn what_is_read_again_is_kept() {
        let cache = cache(100);
        assert_eq!([read(&cache, 0..100), read(&cache, 0..100), read(&cache, 0..100)], [0, 0, 100]);
    }

    #[test]
    fn a_large_set_enters_the_cache_over_several_passes() {
        let (cache, bytes) = (ShardCache::new(1 << 30), Bytes::from(vec![7; 1 << 20]));
        let cached_after_pass = |millis| {
            for shard in (0..170).map(shard).filter(|shard| cache.find(shard, &(0..1)).is_none()) {
                cache.learn(shard, 0, &bytes, Duration::from_millis(millis));
            }
            cache.state.lock().kept.len()
        };
        assert_eq!([0, 0, 0, 250, 60_000, 61_000].map(cached_after_pass), [0, 64, 64, 96, 160, 170]);
    }

    #[test]
    fn what_is_read_once_pushes_nothing_out() {
        let cache = cache(100);
        read_often(&cache, 2, &(0..100));
        assert_eq!(read(&cache, 1000..30_000), 0);
        assert_eq!(read(&cache, 0..100), 100);
    }

    #[test]
    fn of_a_set_that_does_not_fit_a_part_stays() {
        let cache = cache(100);
        read_often(&cache, 10, &(0..200));
        assert_eq!(read(&cache, 0..200), 100);
        assert!(cache.state.lock().size <= cache.size_max);
    }

    #[test]
    fn a_new_set_takes_the_place_of_an_old_one() {
        let cache = cache(100);
        read_often(&cache, 3, &(0..100));
        read_often(&cache, 2, &(1000..1050));
        assert_eq!(read(&cache, 1000..1050), 50);
    }

    #[test]
    fn parts_of_what_is_kept_are_found_and_nothing_beside_it() {
        let cache = cache(2);
        let bytes = Bytes::from_iter(0..100);
        (0..2).for_each(|_| cache.learn(shard(1), 50, &bytes, Duration::ZERO));
        assert_eq!(cache.find(&shard(1), &(60..62)).as_deref(), Some(&[10, 11][..]));
        assert_eq!(cache.find(&shard(1), &(50..150)), Some(bytes));
        assert!(cache.find(&shard(1), &(49..60)).is_none() && cache.find(&shard(1), &(149..151)).is_none());
    }

    #[test]
    fn lent_memory_is_taken_from_the_oldest_entries() {
        let cache = cache(100);
        read_often(&cache, 2, &(0..100));
        cache.lend(25 * (SIZE + OVERHEAD));
        assert_eq!((read(&cache, 25..100), cache.state.lock().kept.len()), (75, 75));
    }

    #[test]
    fn without_memory_nothing_is_kept() {
        assert_eq!([0; 3].map(|_| read(&cache(0), 0..9)), [0; 3]);
    }
}
