//! The in-memory index of a run: fence pointers that locate a key's block, and a Bloom filter over write IDs.

use crate::frame::crc;
use crate::index::block::BLOCK_ENTRIES;
use crate::index::entry::Key;
use crate::index::filter::Filter;

/// The fence pointers and the Bloom filter of a run.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RunIndex {
    fences: Fences,
    pub(super) filter: Filter,
    /// Number of keys added to the run index.
    pub(super) entries: u32,
    last: Option<Key>,
}

/// Fence pointers: for each block, the shortest prefix of its first key that sorts after all earlier keys. The fence of
/// the first block is the whole key.
#[derive(Debug, Default, PartialEq, Eq)]
struct Fences {
    bytes: Vec<u8>,
    /// End offset of each fence pointer in `bytes`.
    ends: Vec<u32>,
}

/// The parameters needed to decode a run index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sizes {
    pub(super) fences: u32,
    pub(super) filter: u32,
    pub(super) probes: u8,
    /// CRC of all bytes of the encoded run index.
    pub(super) crc: u32,
}

impl RunIndex {
    /// Creates an empty run index. `entries` is an upper bound on the number of keys to be added.
    pub(super) fn new(entries: usize, bits_per_entry: usize) -> Self {
        let filter = Filter::new(entries, bits_per_entry);
        Self { fences: Fences::default(), filter, entries: 0, last: None }
    }

    /// Adds the next key of the sorted run to its fence pointers and Bloom filter.
    pub(super) fn add(&mut self, key: &Key) {
        if (self.entries as usize).is_multiple_of(BLOCK_ENTRIES) {
            self.fences.add(self.last.as_ref(), key);
        }
        self.filter.insert(key);
        self.last = Some(*key);
        self.entries += 1;
    }

    /// Returns the first key of the run.
    pub(super) fn first(&self) -> Key {
        *self.fences.get(0).first_chunk().expect("runs have entries, and the first fence is a whole key")
    }

    /// Returns the only block that can contain `key`, or `None` if `key` sorts before the first block.
    pub(super) fn block_of(&self, key: &Key) -> Option<u32> {
        let (mut low, mut high) = (0, self.fences.ends.len());
        while low < high {
            let middle = low.midpoint(high);
            if self.fences.get(middle) <= &key[..] { low = middle + 1 } else { high = middle }
        }
        u32::try_from(low).expect("blocks are counted in 32 bits").checked_sub(1)
    }

    /// Returns an upper bound on the number of entries from `from` (inclusive) to `end` (exclusive).
    pub(super) fn entries_between(&self, from: &Key, end: Option<&Key>) -> usize {
        let first = self.block_of(from).unwrap_or(0) as usize;
        let behind = end.map_or(self.fences.ends.len(), |end| self.block_of(end).map_or(0, |last| last as usize + 1));
        (behind.saturating_sub(first) * BLOCK_ENTRIES).min(self.entries as usize)
    }

    /// Encodes the run index for storage in the run's file.
    pub(super) fn encode(&self) -> (Vec<u8>, Sizes) {
        let mut bytes = Vec::new();
        for fence in (0..self.fences.ends.len()).map(|block| self.fences.get(block)) {
            bytes.push(u8::try_from(fence.len()).expect("no longer than a key"));
            bytes.extend_from_slice(fence);
        }
        let fences = bytes.len();
        bytes.extend(self.filter.bytes());
        let size = |size: usize| u32::try_from(size).expect("runs are limited so that run indexes stay below 4 GiB");
        let sizes = Sizes {
            fences: size(fences),
            filter: size(bytes.len() - fences),
            probes: self.filter.probes(),
            crc: crc(&bytes),
        };
        (bytes, sizes)
    }

    /// Decodes the output of `encode` for a run with `entries` entries. Returns `None` if the bytes are damaged.
    pub(super) fn decode(bytes: &[u8], sizes: Sizes, entries: u32) -> Option<Self> {
        if crc(bytes) != sizes.crc {
            return None;
        }
        let (mut rest, filter) = bytes.split_at_checked(sizes.fences as usize)?;
        let mut fences = Fences::default();
        while let [length, after @ ..] = rest {
            let fence;
            (fence, rest) = after.split_at_checked(usize::from(*length))?;
            fences.push(fence);
        }
        Some(Self { fences, filter: Filter::from_bytes(filter, sizes.probes), entries, last: None })
    }
}

impl Sizes {
    pub(super) fn total(&self) -> usize {
        self.fences as usize + self.filter as usize
    }
}

impl Fences {
    fn add(&mut self, last: Option<&Key>, first: &Key) {
        let length = match last {
            None => first.len(),
            Some(last) => last.iter().zip(first).take_while(|(last, first)| last == first).count() + 1,
        };
        self.push(&first[..length]);
    }

    fn push(&mut self, fence: &[u8]) {
        self.bytes.extend_from_slice(fence);
        self.ends.push(u32::try_from(self.bytes.len()).expect("runs are limited so that fences stay below 4 GiB"));
    }

    fn get(&self, block: usize) -> &[u8] {
        let start = if block == 0 { 0 } else { self.ends[block - 1] as usize };
        &self.bytes[start..self.ends[block] as usize]
    }
}

#[cfg(test)]
mod tests {
    use erasure::ShardIdentity;

    use super::*;

    /// Returns keys for many writes with one shard each, and for one write with many shards.
    fn keys() -> Vec<Key> {
        let shard = |write_id: u128, stripe| ShardIdentity { write_id, stripe, index: 0 }.encode();
        let mut keys: Vec<Key> = (1..1000).map(|number| shard(number << 115, 3)).collect();
        keys.extend((0..1000).map(|stripe| shard(77 << 115 | 5, stripe)));
        keys.sort_unstable();
        keys
    }

    #[test]
    fn each_key_is_in_the_block_that_is_named() {
        let keys = keys();
        let mut run_index = RunIndex::new(keys.len(), 10);
        keys.iter().for_each(|key| run_index.add(key));
        let (bytes, sizes) = run_index.encode();
        let read = RunIndex::decode(&bytes, sizes, run_index.entries).unwrap();
        assert_eq!((read.first(), bytes.len()), (keys[0], sizes.total()));
        for (number, key) in keys.iter().enumerate() {
            assert_eq!(read.block_of(key), Some(u32::try_from(number / BLOCK_ENTRIES).unwrap()));
        }
        assert_eq!(read.block_of(&[0; 21]), None);
        assert_eq!(read.block_of(&[255; 21]), Some(u32::try_from(keys.len() / BLOCK_ENTRIES).unwrap()));
        assert!(sizes.total() < keys.len() * 10 / 8 + 23 * 13, "fences are short");
        let mut damaged = bytes;
        damaged[9] ^= 1;
        assert_eq!(RunIndex::decode(&damaged, sizes, run_index.entries), None);
    }
}
