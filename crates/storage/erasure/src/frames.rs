//! Compressed stripes: independent LZ4 frames behind a table of their lengths, so that a range can be read by itself.
//!
//! The format is described in `docs/formats/shard-blocks.md`.

use std::ops::Range;

use lz4_flex::block;

use crate::{Error, Result};

/// Number of plain bytes in every frame of a compressed stripe but the last.
pub const FRAME_SIZE: usize = 64 * 1024;

/// Size of one entry of the frame table, in bytes.
const ENTRY_SIZE: usize = size_of::<u16>();

/// The table entry of a frame that is stored uncompressed.
const RAW: u16 = 0;

/// Returns the size of the buffer that [`compress_stripe`] needs for `plain_size` bytes.
pub fn compression_capacity(plain_size: usize) -> usize {
    stored_size_max(plain_size) + block::get_maximum_output_size(plain_size.min(FRAME_SIZE))
}

/// Returns the largest compressed size at which compression saves an eighth of a stripe.
fn stored_size_max(plain_size: usize) -> usize {
    plain_size - plain_size.div_ceil(8)
}

/// Compresses a stripe into the start of `target`, and returns the compressed size. Returns `None` if the stripe does
/// not shrink by an eighth. Such a stripe must be stored as it is.
///
/// # Panics
///
/// Panics if `target` is shorter than [`compression_capacity`].
pub fn compress_stripe(plain: &[u8], target: &mut [u8]) -> Option<usize> {
    assert!(compression_capacity(plain.len()) <= target.len(), "the caller has sized the buffer");
    // Every frame is compressed into the same scratch space, and raw frames are copied last. An incompressible stripe
    // thus touches little of the buffer.
    let (target, scratch) = target.split_at_mut(stored_size_max(plain.len()));
    let mut size = FrameTable::encoded_size(plain.len());
    let mut raw_frames = Vec::new();
    for (number, frame) in plain.chunks(FRAME_SIZE).enumerate() {
        let length = block::compress_into(frame, scratch).ok().filter(|length| *length < frame.len());
        let entry = length.and_then(|length| u16::try_from(length).ok()).unwrap_or(RAW);
        let stored = target.get_mut(size..size + stored_length(entry, frame.len()))?;
        if entry == RAW {
            raw_frames.push((size, frame));
        } else {
            stored.copy_from_slice(&scratch[..stored.len()]);
        }
        size += stored.len();
        target[number * ENTRY_SIZE..][..ENTRY_SIZE].copy_from_slice(&entry.to_be_bytes());
    }
    for (start, frame) in raw_frames {
        target[start..][..frame.len()].copy_from_slice(frame);
    }
    (!plain.is_empty()).then_some(size)
}

fn stored_length(entry: u16, plain_length: usize) -> usize {
    if entry == RAW { plain_length } else { usize::from(entry) }
}

/// The locations of the frames of a compressed stripe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameTable {
    /// Consecutive frames, in order. A table that [`FrameTable::narrow`] returns has only some of the stripe's frames.
    frames: Vec<Frame>,
}

/// The byte ranges of one frame in the plain stripe and in the compressed stripe. They are equally long if the frame is
/// raw.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Frame {
    plain: Range<usize>,
    stored: Range<usize>,
}

impl FrameTable {
    /// Returns the size of the table at the start of a compressed stripe of `plain_size` plain bytes.
    pub fn encoded_size(plain_size: usize) -> usize {
        plain_size.div_ceil(FRAME_SIZE) * ENTRY_SIZE
    }

    /// Decodes the table at the start of `bytes`. The manifest provides the stripe's two sizes.
    ///
    /// # Errors
    ///
    /// [`Error::FrameTable`] if the table is incomplete, or its lengths do not match the sizes.
    pub fn decode(bytes: &[u8], plain_size: usize, stored_size: usize) -> Result<Self> {
        let invalid = Error::FrameTable { plain_size, stored_size };
        let Some(table) = bytes.get(..Self::encoded_size(plain_size)) else { return Err(invalid) };
        let mut frames = Vec::with_capacity(table.len() / ENTRY_SIZE);
        let mut end = table.len();
        for (entry, start) in table.as_chunks::<ENTRY_SIZE>().0.iter().zip((0..plain_size).step_by(FRAME_SIZE)) {
            let (entry, plain_length) = (u16::from_be_bytes(*entry), FRAME_SIZE.min(plain_size - start));
            if plain_length <= usize::from(entry) {
                return Err(invalid);
            }
            let stored = end..end + stored_length(entry, plain_length);
            end = stored.end;
            frames.push(Frame { plain: start..start + plain_length, stored });
        }
        if end == stored_size { Ok(Self { frames }) } else { Err(invalid) }
    }

    /// Returns the part of the table that is needed to read the plain bytes `range`: the compressed frames that overlap
    /// the range, and the overlapping bytes of raw frames.
    #[must_use]
    pub fn narrow(&self, range: &Range<usize>) -> Self {
        Self { frames: self.frames.iter().filter_map(|frame| frame.narrow(range)).collect() }
    }

    /// Returns the range of the compressed stripe that holds the table's frames.
    pub fn stored(&self) -> Range<usize> {
        self.ends().map_or(0..0, |(first, last)| first.stored.start..last.stored.end)
    }

    /// Returns the range of the plain stripe that the table's frames decompress to.
    pub fn plain(&self) -> Range<usize> {
        self.ends().map_or(0..0, |(first, last)| first.plain.start..last.plain.end)
    }

    fn ends(&self) -> Option<(&Frame, &Frame)> {
        self.frames.first().zip(self.frames.last())
    }

    /// Decompresses the bytes [`FrameTable::stored`] of the stripe from `source`, and fills `target` with the bytes
    /// [`FrameTable::plain`].
    ///
    /// # Errors
    ///
    /// [`Error::Frame`] if a frame is incomplete, is not valid LZ4, or does not have its plain size.
    ///
    /// # Panics
    ///
    /// Panics if `target` is shorter than [`FrameTable::plain`].
    pub fn decompress(&self, source: &[u8], target: &mut [u8]) -> Result<()> {
        let (stored_start, plain_start) = (self.stored().start, self.plain().start);
        for Frame { plain, stored } in &self.frames {
            let invalid = || Error::Frame { number: plain.start / FRAME_SIZE };
            let source = source.get(stored.start - stored_start..stored.end - stored_start).ok_or_else(invalid)?;
            let target = &mut target[plain.start - plain_start..plain.end - plain_start];
            if source.len() == target.len() {
                target.copy_from_slice(source);
            } else if block::decompress_into(source, target).ok() != Some(plain.len()) {
                return Err(invalid());
            }
        }
        Ok(())
    }
}

impl Frame {
    /// Returns the part of the frame that is needed to read the plain bytes `range`, or `None` if none is.
    fn narrow(&self, range: &Range<usize>) -> Option<Self> {
        let plain = self.plain.start.max(range.start)..self.plain.end.min(range.end);
        if plain.is_empty() {
            return None;
        }
        if self.stored.len() < self.plain.len() {
            return Some(self.clone());
        }
        let start = self.stored.start + (plain.start - self.plain.start);
        Some(Self { stored: start..start + plain.len(), plain })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::fuzzing::{self, compress, read};

    fn noise(size: usize) -> Vec<u8> {
        let mut bytes = vec![0; size];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        bytes
    }

    fn text(size: usize) -> Vec<u8> {
        (0_u64..).flat_map(|line| format!("GET /photos/{} 200\n", line * line % 977).into_bytes()).take(size).collect()
    }

    /// Returns stripes of runs of text and noise, so that some frames are compressed and others are raw.
    fn stripes() -> impl Strategy<Value = Vec<u8>> {
        let size = || prop_oneof![0..100_usize, 0..3 * FRAME_SIZE, Just(FRAME_SIZE)];
        let run = prop_oneof![size().prop_map(text), size().prop_map(noise)];
        prop::collection::vec(run, 1..4).prop_map(|runs| runs.concat())
    }

    proptest! {
        #[test]
        fn every_range_of_a_compressed_stripe_has_the_plain_bytes(plain in stripes(), ends in any::<[usize; 2]>()) {
            let Some(stored) = compress(&plain) else { return Ok(()) };
            prop_assert!(stored.len() * 8 <= plain.len() * 7);
            let [first, second] = ends.map(|end| end % (plain.len() + 1));
            for range in [0..plain.len(), first.min(second)..first.max(second)] {
                prop_assert!(read(&stored, plain.len(), &range).unwrap() == plain[range.clone()], "{range:?}");
            }
        }

        #[test]
        fn a_damaged_stripe_is_refused_or_has_the_plain_size(
            size in 100..2 * FRAME_SIZE, changes in prop::collection::vec(any::<(usize, u8)>(), 1..4),
        ) {
            let Some(mut stored) = compress(&text(size)) else { return Ok(()) };
            for (position, byte) in changes {
                let position = position % stored.len();
                stored[position] = byte;
            }
            prop_assert!(read(&stored, size, &(0..size)).ok().is_none_or(|plain| plain.len() == size));
        }

        #[test]
        fn the_fuzz_target_holds_for_arbitrary_bytes(input in prop::collection::vec(0..4_u8, 0..200)) {
            fuzzing::frames(&input);
        }
    }

    #[test]
    fn a_stripe_that_does_not_shrink_by_an_eighth_is_not_compressed() {
        let mixed = |zero_count: usize| [vec![0; zero_count], noise(16 * FRAME_SIZE - zero_count)].concat();
        assert_eq!(compress(&mixed(2 * FRAME_SIZE)), None);
        assert!(compress(&mixed(2 * FRAME_SIZE + 4096)).is_some());
        for size in [0, 1, 2, 3, 17, FRAME_SIZE, FRAME_SIZE + 1] {
            assert_eq!(compress(&noise(size)), None, "{size} bytes");
        }
    }

    #[test]
    fn a_range_needs_whole_compressed_frames_but_only_its_own_bytes_of_raw_frames() {
        let plain = [text(FRAME_SIZE), noise(FRAME_SIZE), text(FRAME_SIZE)].concat();
        let stored = compress(&plain).unwrap();
        let table = FrameTable::decode(&stored, plain.len(), stored.len()).unwrap();
        assert_eq!((table.stored(), table.plain()), (6..stored.len(), 0..plain.len()));
        assert_eq!(table.narrow(&(10..20)).plain(), 0..FRAME_SIZE);
        assert_eq!(table.narrow(&(FRAME_SIZE - 5..FRAME_SIZE + 5)).plain(), 0..FRAME_SIZE + 5);
        let raw = FRAME_SIZE + 100..FRAME_SIZE + 4196;
        assert_eq!(stored[table.narrow(&raw).stored()], plain[raw]);
    }

    #[test]
    fn a_table_that_does_not_match_the_sizes_is_refused() {
        let cases: [(&[u8], usize, usize); 5] = [
            (&[0], 100, 12),
            (&[0, 10], 100, 13),
            (&[0, 100], 100, 102),
            (&[0, 0], 100, 12),
            (&[0, 10], usize::MAX, 12),
        ];
        for (table, plain_size, stored_size) in cases {
            let refused = Err(Error::FrameTable { plain_size, stored_size });
            assert_eq!(FrameTable::decode(table, plain_size, stored_size), refused);
        }
    }

    #[test]
    fn a_frame_of_another_size_is_refused() {
        let stored = compress(&[7; 100]).unwrap();
        for plain_size in [99, 101] {
            assert_eq!(read(&stored, plain_size, &(0..10)), Err(Error::Frame { number: 0 }));
        }
    }

    #[test]
    fn golden_compressed_stripe() {
        let stored = b"\x00\x0d\x2fab\x02\x00\x0d\x60ababab";
        assert_eq!(read(stored, 40, &(0..40)).unwrap(), b"ab".repeat(20), "the test vector of shard-blocks.md");
    }

    /// Repair from a replica compresses a stripe again, and succeeds only if it gets the bytes that were stored.
    #[test]
    fn golden_output_of_the_compressor() {
        let stored = compress(&[text(2 * FRAME_SIZE), noise(FRAME_SIZE), text(5000)].concat()).unwrap();
        assert_eq!(&blake3::hash(&stored).to_hex()[..32], "955ac5b22c5cdec8f055ec5560151567");
    }
}
