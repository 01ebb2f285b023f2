//! The cache of members: keeps small bodies that were read from bundles.
//!
//! The bytes of a member never change, so entries are never stale. The first read fills the cache, because a miss costs
//! a disk read and usually a call to another node. The shard cache is of no use here: it keeps one range of a shard, so
//! the members of a bundle would evict each other.

use bytes::Bytes;
use lru::LruCache;
use meta::record::MemberId;
use parking_lot::Mutex;

/// The members may use the memory of the read cache divided by this number.
const MEMORY_SHARE: usize = 4;

/// The memory of an entry in addition to its body, in bytes.
const OVERHEAD: usize = 128;

/// An LRU cache of verified members.
pub(crate) struct MemberCache {
    size_max: usize,
    state: Mutex<State>,
}

struct State {
    kept: LruCache<MemberId, Bytes>,
    /// The memory of all entries, in bytes.
    size: usize,
}

impl MemberCache {
    /// Creates a cache within a read cache of `cache_size` bytes.
    pub(crate) fn new(cache_size: usize) -> Self {
        Self { size_max: cache_size / MEMORY_SHARE, state: Mutex::new(State { kept: LruCache::unbounded(), size: 0 }) }
    }

    /// Returns the bytes of a member if they are cached.
    pub(crate) fn find(&self, member: MemberId) -> Option<Bytes> {
        self.state.lock().kept.get(&member).cloned()
    }

    /// Caches a member, and returns the memory that the cache uses now. `body` must not be part of a larger buffer.
    pub(crate) fn keep(&self, member: MemberId, body: Bytes) -> usize {
        let mut state = self.state.lock();
        let added = body.len() + OVERHEAD;
        if state.kept.put(member, body).is_none() {
            state.size += added;
        }
        while self.size_max < state.size
            && let Some((_, evicted)) = state.kept.pop_lru()
        {
            state.size -= evicted.len() + OVERHEAD;
        }
        state.size
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_recently_read_members_are_evicted() {
        let (cache, body) = (MemberCache::new(MEMORY_SHARE * 3 * (1000 + OVERHEAD)), Bytes::from(vec![7; 1000]));
        for number in [1, 2, 2, 3] {
            cache.keep(MemberId(number), body.clone());
        }
        assert_eq!(cache.find(MemberId(1)), Some(body.clone()));
        assert_eq!(cache.keep(MemberId(4), body), cache.size_max);
        assert_eq!([1, 2, 3, 4].map(|number| cache.find(MemberId(number)).is_some()), [true, false, true, true]);
    }

    #[test]
    fn without_memory_nothing_is_kept() {
        let cache = MemberCache::new(0);
        assert_eq!(cache.keep(MemberId(1), Bytes::from_static(b"body")), 0);
        assert_eq!(cache.find(MemberId(1)), None);
    }
}
