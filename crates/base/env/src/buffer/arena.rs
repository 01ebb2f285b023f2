//! [`Arena`]: an address-ordered first-fit allocator over a few large regions.
//!
//! First fit prefers low addresses. The arena therefore touches little more memory than its peak use, and hands out
//! recently used memory again.

use std::collections::BTreeMap;

use bytes::BytesMut;

use crate::system;

/// The size of a transparent huge page on machines with pages of 4 KiB, in bytes.
const HUGE_PAGE_SIZE: usize = 2 << 20;

/// The size by which the arena grows, in bytes. Memory becomes resident only when it is used.
const REGION_SIZE: usize = 32 << 20;

/// The number of regions that an idle arena keeps.
const REGIONS_KEPT: usize = 3;

/// The position of a piece of memory in the arena.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    region: usize,
    offset: usize,
}

impl Place {
    fn after(self, size: usize) -> Self {
        Self { offset: self.offset + size, ..self }
    }
}

/// Memory that is lent in pieces.
pub(super) struct Arena {
    /// The free pieces. No two of them are adjacent, and none is empty.
    free: BTreeMap<Place, BytesMut>,
    /// The highest region that has lent a piece since the last call of [`Arena::shrink`].
    region_used_max: usize,
    region_count: usize,
    region_count_max: usize,
}

impl Default for Arena {
    fn default() -> Self {
        Self { free: BTreeMap::new(), region_used_max: 0, region_count: 0, region_count_max: 1 }
    }
}

impl Arena {
    pub(super) fn raise_limit(&mut self, size: usize) {
        self.region_count_max = self.region_count_max.max(size / REGION_SIZE);
    }

    /// Lends `size` bytes, which must not be zero. Returns `None` if no free piece is large enough.
    pub(super) fn take(&mut self, size: usize) -> Option<(Place, BytesMut)> {
        let fitting = self.free.iter().find(|(_, piece)| size <= piece.len()).map(|(place, _)| *place);
        let (place, mut rest) = match fitting {
            Some(place) => self.free.remove_entry(&place)?,
            None if size <= REGION_SIZE && self.region_count < self.region_count_max => self.add_region(),
            None => return None,
        };
        let taken = rest.split_to(size);
        if !rest.is_empty() {
            self.free.insert(place.after(size), rest);
        }
        self.region_used_max = self.region_used_max.max(place.region);
        Some((place, taken))
    }

    /// Takes back a lent piece, and joins it with its free neighbours. Joining adjacent pieces copies nothing.
    pub(super) fn give_back(&mut self, place: Place, mut piece: BytesMut) {
        if let Some(next) = self.free.remove(&place.after(piece.len())) {
            piece.unsplit(next);
        }
        match self.free.range_mut(..place).next_back() {
            Some((start, previous)) if start.after(previous.len()) == place => previous.unsplit(piece),
            _ => drop(self.free.insert(place, piece)),
        }
    }

    /// Removes the last regions while they are free and have lent nothing since the last call, and returns them.
    pub(super) fn shrink(&mut self) -> Vec<BytesMut> {
        let mut regions = Vec::new();
        let kept_count = std::mem::take(&mut self.region_used_max).max(REGIONS_KEPT);
        while kept_count < self.region_count
            && let Some(last) = self.free.last_entry()
            && (last.key().region, last.get().len()) == (self.region_count, REGION_SIZE)
        {
            regions.push(last.remove());
            self.region_count -= 1;
        }
        regions
    }

    fn add_region(&mut self) -> (Place, BytesMut) {
        let mut region = aligned(REGION_SIZE, HUGE_PAGE_SIZE);
        system::current().request_huge_pages(&mut region);
        self.region_count += 1;
        (Place { region: self.region_count, offset: 0 }, region)
    }
}

/// Allocates `size` bytes at an address that is a multiple of `alignment`.
pub(super) fn aligned(size: usize, alignment: usize) -> BytesMut {
    let mut memory = BytesMut::zeroed(size + alignment);
    let start = memory.as_ptr().align_offset(alignment);
    memory.split_off(start).split_to(size)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn regions_are_released_when_the_load_has_ended() {
        let mut arena = Arena::default();
        arena.raise_limit(8 * REGION_SIZE);
        for _ in 0..2 {
            let lent: Vec<_> = std::iter::from_fn(|| arena.take(REGION_SIZE)).collect();
            lent.into_iter().for_each(|(place, piece)| arena.give_back(place, piece));
            assert!(arena.shrink().is_empty(), "the next burst may follow at once");
            assert_eq!(arena.shrink().len(), 8 - REGIONS_KEPT);
            assert_eq!(arena.free.len(), REGIONS_KEPT);
        }
    }

    proptest! {
        #[test]
        fn pieces_never_move_or_overlap_and_join_to_whole_regions(
            steps in prop::collection::vec((1usize..2000, any::<Option<prop::sample::Index>>()), 0..200),
        ) {
            let (mut arena, mut lent, mut starts) = (Arena::default(), Vec::new(), BTreeMap::new());
            arena.raise_limit(2 * REGION_SIZE);
            for (pages, returned) in steps {
                lent.extend(arena.take(pages * 4096));
                lent.sort_by_key(|(place, _)| *place);
                prop_assert!(lent.windows(2).all(|pair| pair[0].0.after(pair[0].1.len()) <= pair[1].0));
                for (place, piece) in &lent {
                    let start = piece.as_ptr().addr() - place.offset;
                    prop_assert_eq!(*starts.entry(place.region).or_insert(start), start);
                }
                if let Some(returned) = returned {
                    let (place, piece) = lent.remove(returned.index(lent.len()));
                    arena.give_back(place, piece);
                }
            }
            lent.into_iter().for_each(|(place, piece)| arena.give_back(place, piece));
            let free: Vec<_> = arena.free.values().map(|piece| (piece.as_ptr().addr(), piece.len())).collect();
            prop_assert!(free.len() <= 2);
            prop_assert_eq!(free, Vec::from_iter(starts.into_values().map(|start| (start, REGION_SIZE))));
        }
    }
}
