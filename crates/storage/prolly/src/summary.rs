//! Summaries: the aggregates (a monoid) stored for every subtree, and the caller's rule for summarizing a record.

use crate::varint;

/// Aggregates over a set of records. [`Summary::plus`] combines the summaries of disjoint sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// Number of records. The tree counts them itself, and ignores the value that [`Summarize`] returns here.
    pub records: u64,
    /// Live objects.
    pub objects: u64,
    /// Bytes of live objects.
    pub bytes: u64,
    /// Bytes that are stored but not live, such as noncurrent versions.
    pub other_bytes: u64,
    /// Oldest modification time of the summarized records, in seconds since 1970; `u32::MAX` when there is none.
    pub oldest: u32,
    /// Newest hybrid logical clock timestamp of the summarized records; 0 when there is none.
    pub newest: u64,
}

/// The caller's rule for summarizing one record. It must be a pure function of its arguments.
pub trait Summarize: Send + Sync {
    /// Returns the version of the summary rule. It is part of the parameters hash, because the root hash covers
    /// summaries.
    fn version(&self) -> u32;

    /// Returns the summary of one record. `value` is the whole value, even if it is spilled.
    fn summarize(&self, key: &[u8], value: &[u8]) -> Summary;
}

impl Summary {
    /// Summary of no records: the neutral element.
    pub const EMPTY: Summary =
        Summary { records: 0, objects: 0, bytes: 0, other_bytes: 0, oldest: u32::MAX, newest: 0 };

    /// Maximum size of an encoded summary in bytes: four varints, then 4 and 8 bytes.
    pub(crate) const SIZE_MAX: usize = 4 * 10 + 12;

    /// Returns the summary of two sets of records together. Sums wrap, which keeps the operation associative for any
    /// input.
    #[must_use]
    pub fn plus(&self, other: &Summary) -> Summary {
        Summary {
            records: self.records.wrapping_add(other.records),
            objects: self.objects.wrapping_add(other.objects),
            bytes: self.bytes.wrapping_add(other.bytes),
            other_bytes: self.other_bytes.wrapping_add(other.other_bytes),
            oldest: self.oldest.min(other.oldest),
            newest: self.newest.max(other.newest),
        }
    }

    /// Appends the canonical encoding of the summary to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        for sum in [self.records, self.objects, self.bytes, self.other_bytes] {
            varint::encode(sum, out);
        }
        out.extend_from_slice(&self.oldest.to_le_bytes());
        out.extend_from_slice(&self.newest.to_le_bytes());
    }

    /// Decodes a summary from the start of `bytes`, and advances past it. Returns `None` if it is not canonical.
    pub fn decode(bytes: &mut &[u8]) -> Option<Summary> {
        let mut next = || varint::decode(bytes).ok();
        let [records, objects, byte_sum, other_bytes] = [next()?, next()?, next()?, next()?];
        let (oldest, rest) = bytes.split_first_chunk()?;
        let (newest, rest) = rest.split_first_chunk()?;
        *bytes = rest;
        let oldest = u32::from_le_bytes(*oldest);
        let newest = u64::from_le_bytes(*newest);
        Some(Summary { records, objects, bytes: byte_sum, other_bytes, oldest, newest })
    }
}
