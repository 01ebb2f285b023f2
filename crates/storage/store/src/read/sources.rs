//! Divides a range of an object into reads (portions) of the layouts of its writes.

use std::ops::Range;
use std::sync::Arc;

use encryption::{CHUNK_SIZE, DataKey, Error, SegmentCipher};
use erasure::{BLOCK_SIZE, FRAME_SIZE};
use meta::record::{ObjectRecord, Segment, WriteId};

use crate::error::Result;
use crate::layout::Layout;
use crate::read::compressed::is_compressed;
use crate::read::decrypt::{Decryptor, segment_names};
use crate::tier;

const DAMAGED_MANIFEST: Error = Error::Damaged { what: "the manifest of an encrypted body" };

/// The writes of an object that overlap the requested range, in order.
pub(crate) struct Sources {
    wanted: Vec<Source>,
}

/// A write that overlaps the requested range.
struct Source {
    /// The id that the object's record has for the write.
    write_id: WriteId,
    /// The layout to read from.
    layout: Arc<Segment>,
    /// The write's plaintext range within the object.
    plain: Range<u64>,
    /// The cipher that decrypts the write; `None` if it is unencrypted.
    cipher: Option<Arc<SegmentCipher>>,
}

/// One read of a layout, within one stripe or from a tier. A portion is valid only for its layout.
pub(crate) struct Portion {
    /// The position of the write among the [`Sources`].
    pub(crate) position: usize,
    /// The id that the object's record has for the write.
    pub(crate) write_id: WriteId,
    pub(crate) layout: Arc<Segment>,
    /// The range to read, counted in the bytes of the write. These are ciphertext if the object is encrypted.
    pub(crate) stored: Range<u64>,
    /// The number of plaintext bytes that the read yields.
    pub(crate) size: u64,
    /// The decryptor for the data that is read; `None` if the data is unencrypted.
    pub(crate) decryptor: Option<Decryptor>,
}

impl Sources {
    /// Locates the bytes `range` of the object `record` in the layouts that it was committed with. `keys` are its data
    /// keys if it is encrypted.
    ///
    /// # Errors
    ///
    /// `Damaged` when the manifest is invalid for an encrypted body.
    pub(crate) fn new(record: &ObjectRecord, keys: Option<&[DataKey]>, range: &Range<u64>) -> Result<Self> {
        let mut wanted = Vec::new();
        let mut start = 0;
        for (segment, name) in record.segments().iter().zip(segment_names(record)?) {
            let cipher = keys.map(|keys| SegmentCipher::new(keys, name)).transpose()?;
            let size = match &cipher {
                Some(cipher) => plain_size(cipher, segment)?,
                None => segment.size,
            };
            let plain = start..start + size;
            start = plain.end;
            if !plain.is_empty() && plain.start < range.end && range.start < plain.end {
                let (layout, cipher) = (Arc::new(segment.clone()), cipher.map(Arc::new));
                wanted.push(Source { write_id: segment.write_id, layout, plain, cipher });
            }
        }
        Ok(Self { wanted })
    }

    /// Returns the ids of the writes, by position.
    pub(crate) fn writes(&self) -> Vec<WriteId> {
        self.wanted.iter().map(|source| source.write_id).collect()
    }

    /// Makes later portions of the write at `position` read from `layout`.
    ///
    /// # Errors
    ///
    /// `Damaged` when the layout has another size than the write, or its stripes cut encrypted chunks.
    pub(crate) fn set_layout(&mut self, position: usize, layout: Segment) -> Result<()> {
        let source = &mut self.wanted[position];
        if layout.size != source.layout.size {
            return Err(Error::Damaged { what: "the manifest of a rewritten body" }.into());
        }
        if let Some(cipher) = &source.cipher {
            plain_size(cipher, &layout)?;
        }
        source.layout = Arc::new(layout);
        Ok(())
    }

    /// Returns the layout that holds the byte at `offset` of the object.
    pub(crate) fn layout_at(&self, offset: u64) -> &Segment {
        &self.wanted[self.position_at(offset)].layout
    }

    /// Returns the next read for `range`, which is not much larger than `size_max`. It stays within one stripe, or
    /// within the size of one request to a tier.
    pub(crate) fn portion(&self, range: &Range<u64>, size_max: usize) -> Portion {
        let position = self.position_at(range.start);
        let Source { write_id, layout, plain, cipher } = &self.wanted[position];
        let size_max = if layout.is_at_tier() { size_max.min(tier::READ_SIZE_MAX) } else { size_max };
        let wanted = range.start - plain.start..range.end.min(plain.end) - plain.start;
        let limit = wanted.start.saturating_add(size_max as u64);
        let (stored, size, decryptor) = match cipher {
            None => {
                let stored = plain_read(layout, &wanted, limit);
                (stored.clone(), stored.end - stored.start, None)
            }
            Some(cipher) => {
                let (stored, yielded) = encrypted_read(layout, cipher, &wanted, limit);
                let size = yielded.end - yielded.start;
                (stored.clone(), size, Some(Decryptor::new(cipher.clone(), layout.size, stored, yielded)))
            }
        };
        Portion { position, write_id: *write_id, layout: layout.clone(), stored, size, decryptor }
    }

    fn position_at(&self, offset: u64) -> usize {
        self.wanted.partition_point(|source| source.plain.end <= offset)
    }
}

/// Returns the first read for the bytes `wanted` of an unencrypted write. The read ends at `limit` or before.
///
/// Blocks, frames and the chunks at a tier are read whole, so a partial one is left to the next read.
fn plain_read(layout: &Segment, wanted: &Range<u64>, limit: u64) -> Range<u64> {
    let read = wanted.start..wanted.end.min(stripe_end(layout, wanted.start));
    if read.end <= limit {
        return read;
    }
    let end = if layout.is_at_tier() {
        limit - limit % CHUNK_SIZE as u64
    } else {
        let mut range = Layout::of(layout).stripes(read.start..limit).next().expect("the range is not empty");
        if is_compressed(layout, range.number) {
            range.bytes.end -= range.bytes.end % FRAME_SIZE;
        } else {
            range.end_with_a_block(BLOCK_SIZE);
        }
        u64::from(range.number) * layout.stripe_size() + range.bytes.end as u64
    };
    read.start..if read.start < end { end } else { limit }
}

/// Returns the ciphertext range of the first read for the plaintext `wanted`, and the plaintext range that it yields.
fn encrypted_read(
    layout: &Segment,
    cipher: &SegmentCipher,
    wanted: &Range<u64>,
    limit: u64,
) -> (Range<u64>, Range<u64>) {
    let (format, chunk_size) = (cipher.format(), CHUNK_SIZE as u64);
    // Chunks are decrypted whole, so end at a chunk boundary and leave the partial chunk to the next read.
    let end = if limit < wanted.end { (limit / chunk_size * chunk_size).max(wanted.start + 1) } else { wanted.end };
    let size = format.plain_size(layout.size).expect("the size was checked with the layout");
    let mut stored = format.covering(&(wanted.start..end), size);
    stored.end = stored.end.min(stripe_end(layout, stored.start));
    let covered_end = if stored.end == layout.size { size } else { format.chunk_at(stored.end) * chunk_size };
    (stored, wanted.start..end.min(covered_end))
}

/// Returns the end of the stripe that contains the byte at `offset`. A layout at a tier has no stripes.
fn stripe_end(layout: &Segment, offset: u64) -> u64 {
    if layout.is_at_tier() { layout.size } else { (offset / layout.stripe_size() + 1) * layout.stripe_size() }
}

/// Returns the plaintext size of an encrypted write, whose stripes must hold whole chunks.
fn plain_size(cipher: &SegmentCipher, layout: &Segment) -> Result<u64> {
    let format = cipher.format();
    let is_whole = layout.is_at_tier() || layout.stripe_size().is_multiple_of(format.encrypted_chunk_size() as u64);
    Ok(format.plain_size(layout.size).filter(|_| is_whole).ok_or(DAMAGED_MANIFEST)?)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use encryption::{Ending, SegmentName};
    use env::Buffers;
    use meta::record::{Body, Coding, Etag, IntentEpoch, ObjectPart, StripeSlot, TierLayout};
    use placement::{Epoch, GroupId, PoolId};
    use proptest::prelude::*;

    use super::*;

    const WRITE: WriteId = WriteId(7);

    pub(crate) fn plain_layout(write_id: WriteId, size: usize, data: u8, shard_size: usize) -> Segment {
        let slot = StripeSlot { group: GroupId(0), epoch: Epoch(1) };
        Segment {
            write_id,
            size: size as u64,
            coding: Coding::Plain,
            data,
            parity: 1,
            shard_size: shard_size.try_into().unwrap(),
            slots: vec![slot; size.div_ceil(usize::from(data) * shard_size)],
            exceptions: BTreeMap::new(),
        }
    }

    pub(crate) fn compressed(layout: Segment) -> Segment {
        let sizes = (0..layout.stripe_count()).map(|number| Layout::of(&layout).stripe_size(number).div_ceil(2));
        let stored_sizes = sizes.map(|size| size.try_into().unwrap()).collect();
        Segment { coding: Coding::Compressed { stored_sizes }, ..layout }
    }

    fn at_tier(layout: Segment) -> Segment {
        let tier = TierLayout { pool: PoolId(1), intent_epoch: IntentEpoch(0), wrapped_key: Vec::new() };
        Segment { coding: Coding::Tier(tier), data: 1, parity: 0, slots: Vec::new(), ..layout }
    }

    /// Returns an object of `size` plaintext bytes whose only part was committed with `layout`.
    fn object(size: usize, layout: Segment) -> ObjectRecord {
        let size = size as u64;
        let record = ObjectRecord::plain(size, Etag::Md5([0; 16]), Body::Striped(vec![layout]));
        ObjectRecord { parts: vec![ObjectPart { number: 1, size, checksum: None }], ..record }
    }

    fn keys() -> [DataKey; 1] {
        [DataKey::from_bytes(&[1; DataKey::SIZE]).unwrap()]
    }

    /// Returns the ciphertext of the object's part, and the size of a full encrypted chunk.
    fn encrypt(plain: &[u8]) -> (Bytes, usize) {
        let cipher = SegmentCipher::new(&keys(), SegmentName::Part { number: 1, write_id: WRITE.0 }).unwrap();
        let mut encrypted = vec![0; cipher.format().encrypted_size(plain.len() as u64).try_into().unwrap()];
        cipher.encrypt(0, plain, Ending::Final, &mut encrypted);
        (encrypted.into(), cipher.format().encrypted_chunk_size())
    }

    /// Returns the plaintext that `portion` yields from a write with the bytes `stored`.
    fn read(portion: &Portion, stored: &Bytes) -> Bytes {
        let Portion { layout, stored: range, .. } = portion;
        assert!(layout.is_at_tier() || Layout::of(layout).stripes(range.clone()).count() == 1);
        let piece = stored.slice(usize::try_from(range.start).unwrap()..usize::try_from(range.end).unwrap());
        let plain = match &portion.decryptor {
            Some(decryptor) => decryptor.decrypt(&Buffers::default(), &[piece]).unwrap(),
            None => piece,
        };
        assert!(0 < portion.size && plain.len() as u64 == portion.size);
        plain
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        #[test]
        fn portions_yield_the_range_although_the_layout_changes_after_each(
            size in 1usize..700_000,
            bounds in (any::<prop::sample::Index>(), any::<prop::sample::Index>()),
            is_encrypted in any::<bool>(),
            steps in prop::collection::vec((1u8..5, 1usize..3, 0..3, 10_000usize..300_000), 1..8),
        ) {
            let plain: Bytes = (0..size).map(|offset| (offset % 251).to_le_bytes()[0]).collect();
            let (stored, unit) = if is_encrypted { encrypt(&plain) } else { (plain.clone(), 50_000) };
            let (one, other) = (bounds.0.index(size), bounds.1.index(size));
            let wanted = one.min(other)..one.max(other) + 1;
            let mut left = wanted.start as u64..wanted.end as u64;
            let (record, keys) = (object(size, plain_layout(WRITE, stored.len(), 2, unit)), keys());
            let mut sources = Sources::new(&record, is_encrypted.then_some(&keys[..]), &left).unwrap();
            let mut received = Vec::new();
            for (&(data, factor, coding, size_max), id) in steps.iter().cycle().zip(100..) {
                if left.is_empty() {
                    break;
                }
                let portion = sources.portion(&left, size_max);
                prop_assert!(portion.write_id == WRITE && portion.size <= size_max as u64);
                received.extend_from_slice(&read(&portion, &stored));
                left.start += portion.size;
                let layout = plain_layout(WriteId(id), stored.len(), data, factor * unit);
                let layout = match coding { 0 => layout, 1 => compressed(layout), _ => at_tier(layout) };
                sources.set_layout(portion.position, layout).unwrap();
            }
            prop_assert!(received == plain[wanted]);
        }
    }

    #[test]
    fn a_read_from_a_tier_is_limited_by_its_own_maximum_and_not_by_the_shard_size() {
        let (size, range) = (20 << 20, 1000..20 << 20);
        let layout = plain_layout(WRITE, size, 1, CHUNK_SIZE);
        let mut sources = Sources::new(&object(size, layout.clone()), None, &range).unwrap();
        sources.set_layout(0, at_tier(layout)).unwrap();
        assert_eq!(sources.portion(&(1000..8 << 20), usize::MAX).stored, 1000..8 << 20);
        assert_eq!(sources.portion(&range, usize::MAX).stored, 1000..tier::READ_SIZE_MAX as u64);
    }

    #[test]
    fn a_layout_of_another_size_or_with_cut_chunks_is_refused() {
        let (stored, unit) = encrypt(&vec![0; 300_000]);
        let record = object(300_000, plain_layout(WRITE, stored.len(), 2, unit));
        let mut sources = Sources::new(&record, Some(&keys()), &(0..300_000)).unwrap();
        assert!(sources.set_layout(0, plain_layout(WriteId(8), stored.len() + 1, 2, unit)).is_err());
        assert!(sources.set_layout(0, plain_layout(WriteId(8), stored.len(), 2, CHUNK_SIZE)).is_err());
        assert_eq!(sources.layout_at(0).write_id, WRITE);
    }
}
