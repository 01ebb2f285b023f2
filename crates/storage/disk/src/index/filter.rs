//! A Bloom filter over write IDs, which lets most lookups skip a run that has no shard of the write.
//!
//! The filter is keyed by write instead of by shard, so that it also serves queries for all shards of a write. Write
//! IDs are random numbers.

use crate::index::Key;

/// Maximum bits per entry in a Bloom filter. More bits bring no practical benefit.
const BITS_PER_ENTRY_MAX: usize = 16;

/// A Bloom filter over write IDs (Burton H. Bloom, Space/time trade-offs in hash coding with allowable errors, CACM
/// 1970). Probes by two hashes: Kirsch and Mitzenmacher, Less hashing, same performance, ESA 2006.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Filter {
    words: Vec<u64>,
    probes: u8,
}

impl Filter {
    /// Creates a Bloom filter for `entries` entries. A filter with zero bits matches every key.
    pub(super) fn new(entries: usize, bits_per_entry: usize) -> Self {
        let bits_per_entry = bits_per_entry.min(BITS_PER_ENTRY_MAX);
        // The optimal number of probes is ln 2 times the bits per entry.
        let probes = u8::try_from((bits_per_entry * 69).div_ceil(100)).expect("at most a dozen");
        Self { words: vec![0; (entries * bits_per_entry).div_ceil(64)], probes }
    }

    /// Decodes a Bloom filter from the output of `bytes`.
    pub(super) fn from_bytes(bytes: &[u8], probes: u8) -> Self {
        let words = bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes);
        Self { words: words.collect(), probes }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        self.words.iter().flat_map(|word| word.to_le_bytes()).collect()
    }

    pub(super) fn probes(&self) -> u8 {
        self.probes
    }

    pub(super) fn insert(&mut self, key: &Key) {
        for (word, bit) in self.places(key) {
            self.words[word] |= bit;
        }
    }

    /// Returns whether a shard of the same write as `key` may have been inserted into the Bloom filter.
    pub(super) fn may_contain(&self, key: &Key) -> bool {
        self.places(key).all(|(word, bit)| self.words[word] & bit != 0)
    }

    fn places(&self, key: &Key) -> impl Iterator<Item = (usize, u64)> + use<> {
        let bits = self.words.len() as u64 * 64;
        let [first, second] = [0, 8].map(|start| u64::from_be_bytes(*key[start..].first_chunk().expect("a write id")));
        let hash = mix(first ^ mix(second));
        let step = mix(hash) | 1;
        let probes = if bits == 0 { 0 } else { u64::from(self.probes) };
        (0..probes).map(move |probe| {
            let hash = hash.wrapping_add(step.wrapping_mul(probe));
            // Multiply-shift range reduction: the upper half of the product is below `bits`, with no division.
            let place = u64::try_from((u128::from(hash) * u128::from(bits)) >> 64).expect("the upper half");
            (usize::try_from(place / 64).expect("inside the words"), 1 << (place % 64))
        })
    }
}

/// The finalizer of SplitMix64 (Steele et al., OOPSLA 2014).
fn mix(mut hash: u64) -> u64 {
    hash = (hash ^ hash >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ hash >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ hash >> 31
}

#[cfg(test)]
mod tests {
    use erasure::ShardIdentity;

    use super::*;

    fn key(number: u128, stripe: u32) -> Key {
        ShardIdentity { write_id: number, stripe, index: 1 }.encode()
    }

    /// Returns the false positive rate of a filter.
    fn false_positives(bits_per_entry: usize, shift: u32) -> f64 {
        let mut filter = Filter::new(20_000, bits_per_entry);
        (0..20_000).for_each(|number| filter.insert(&key(number << shift, 0)));
        assert!((0..20_000).all(|number| filter.may_contain(&key(number << shift, 9))));
        assert_eq!(Filter::from_bytes(&filter.bytes(), filter.probes()), filter);
        let wrong = (20_000..120_000).filter(|number| filter.may_contain(&key(number << shift, 0))).count();
        f64::from(u32::try_from(wrong).unwrap()) / 100_000.0
    }

    #[test]
    fn what_was_inserted_is_found_and_little_else() {
        for shift in [0, 64, 100] {
            assert!(false_positives(16, shift) < 0.001);
            assert!(false_positives(8, shift) < 0.03);
            assert!(false_positives(4, shift) < 0.17);
        }
    }

    #[test]
    fn without_bits_everything_is_possible() {
        assert!(Filter::new(100, 0).may_contain(&key(1, 0)));
    }
}
