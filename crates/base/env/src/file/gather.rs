//! [`Gather`]: turns arbitrary byte slices into the aligned slices that a direct write needs, with few copies.
//!
//! The whole sectors of a long source are written in place if its address is congruent to its file offset. All other
//! bytes are copied into a staging buffer.

use std::collections::VecDeque;
use std::io::IoSlice;
use std::ops::Range;

use crate::buffer::{Buffer, Buffers, DIRECT_ALIGNMENT};

/// Maximum bytes that are copied for one write call. A staging buffer of this size fits in a core's cache together with
/// its source.
const STAGING_SIZE_MAX: usize = 1024 * 1024;

/// Minimum number of bytes that are written in place. Fewer are cheaper to copy than to pass as a separate segment.
const IN_PLACE_SIZE_MIN: usize = 64 * 1024;

/// The bytes of one direct write that remain to be written.
pub(super) struct Gather<'a> {
    /// The pieces in file order. None is empty.
    pieces: VecDeque<Piece<'a>>,
    staging: Buffer,
}

/// A part of a source.
enum Piece<'a> {
    InPlace(&'a [u8]),
    Copied(&'a [u8]),
}

/// A part of one write call.
enum Part<'a> {
    InPlace(&'a [u8]),
    Staged(Range<usize>),
}

impl<'a> Gather<'a> {
    /// Prepares the write of `sources` at an aligned offset. Their total size must be aligned too.
    pub(super) fn new(buffers: &Buffers, sources: &[&'a [u8]]) -> Self {
        let (mut pieces, mut position, mut copied_size) = (VecDeque::new(), 0_usize, 0);
        for source in sources {
            let head_size = position.next_multiple_of(DIRECT_ALIGNMENT) - position;
            let (head, rest) = source.split_at(head_size.min(source.len()));
            let (sectors, tail) = rest.split_at(rest.len() - rest.len() % DIRECT_ALIGNMENT);
            if IN_PLACE_SIZE_MIN <= sectors.len() && sectors.as_ptr().addr().is_multiple_of(DIRECT_ALIGNMENT) {
                pieces.extend([Piece::Copied(head), Piece::InPlace(sectors), Piece::Copied(tail)]);
                copied_size += head.len() + tail.len();
            } else {
                pieces.push_back(Piece::Copied(source));
                copied_size += source.len();
            }
            position += source.len();
        }
        pieces.retain(|piece| !matches!(piece, Piece::Copied([])));
        Self { pieces, staging: buffers.take(copied_size.min(STAGING_SIZE_MAX)) }
    }

    /// Returns the slices of the next write call, or `None` at the end. Their addresses and sizes are aligned.
    pub(super) fn next_write(&mut self) -> Option<Vec<IoSlice<'_>>> {
        let (mut parts, mut filled) = (Vec::new(), 0);
        while let Some(piece) = self.pieces.pop_front() {
            let source = match piece {
                Piece::Copied(source) => source,
                Piece::InPlace(sectors) => {
                    parts.push(Part::InPlace(sectors));
                    continue;
                }
            };
            let free = &mut self.staging.as_mut()[filled..];
            let (now, later) = source.split_at(source.len().min(free.len()));
            free[..now.len()].copy_from_slice(now);
            match parts.last_mut() {
                Some(Part::Staged(range)) => range.end += now.len(),
                _ if now.is_empty() => {}
                _ => parts.push(Part::Staged(filled..filled + now.len())),
            }
            filled += now.len();
            if !later.is_empty() {
                self.pieces.push_front(Piece::Copied(later));
                break;
            }
        }
        let slice = |part| match part {
            Part::InPlace(sectors) => IoSlice::new(sectors),
            Part::Staged(range) => IoSlice::new(&self.staging.as_ref()[range]),
        };
        (!parts.is_empty()).then(|| parts.into_iter().map(slice).collect())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Gathers sources of the given sizes, each congruent to its offset or not, and checks the result. Returns the
    /// number of bytes that were written in place.
    fn check(sizes: &[(usize, bool)]) -> usize {
        let total: usize = sizes.iter().map(|(size, _)| size).sum();
        let padding = (total.next_multiple_of(DIRECT_ALIGNMENT) - total, false);
        let expected: Vec<u8> = (0..251).cycle().take(total + padding.0).collect();
        let (buffers, mut sources, mut position) = (Buffers::default(), Vec::new(), 0);
        for &(size, is_congruent) in sizes.iter().chain([&padding]) {
            let mut source = buffers.take_at(position + usize::from(!is_congruent), size);
            source.as_mut().copy_from_slice(&expected[position..position + size]);
            sources.push(source);
            position += size;
        }
        let sources: Vec<&[u8]> = sources.iter().map(AsRef::as_ref).collect();
        let (mut gather, mut written, mut in_place_size) = (Gather::new(&buffers, &sources), Vec::new(), 0);
        while let Some(slices) = gather.next_write() {
            for slice in slices {
                assert!(!slice.is_empty() && (slice.as_ptr().addr() | slice.len()).is_multiple_of(DIRECT_ALIGNMENT));
                let is_in_place = sources.iter().any(|source| source.as_ptr_range().contains(&slice.as_ptr()));
                in_place_size += if is_in_place { slice.len() } else { 0 };
                written.extend_from_slice(&slice);
            }
        }
        assert!(written == expected);
        in_place_size
    }

    #[test]
    fn only_the_whole_sectors_of_long_congruent_sources_are_written_in_place() {
        assert_eq!(check(&[]), 0);
        assert_eq!(check(&[(1 << 20, true)]), 1 << 20);
        assert_eq!(check(&[(208, false), (512 << 10, true), (24, false)]), 508 << 10);
        assert_eq!(check(&[(208, false), (512 << 10, false), (60 << 10, true)]), 0);
        assert_eq!(check(&[(STAGING_SIZE_MAX, false), (1 << 17, true), (STAGING_SIZE_MAX + 1, false)]), 1 << 17);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn any_sources_become_aligned_slices_with_the_same_bytes(
            sizes in prop::collection::vec(
                (prop_oneof![0..5000_usize, (0..200_usize).prop_map(|count| count * 4096), 0..700_000_usize], any::<bool>()),
                0..10,
            ),
        ) {
            check(&sizes);
        }
    }
}
