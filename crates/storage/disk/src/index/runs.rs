//! The set of a disk's sorted runs, queried as the oldest layer of the index.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::io;
use std::sync::Arc;

use crate::index::entry::{Key, Packed};
use crate::index::run::{Cursor, Run};

/// An immutable set of sorted runs. A change replaces the whole set.
#[derive(Clone, Default)]
pub(super) struct Runs {
    /// The young runs: sorted runs whose key ranges may overlap, newest first.
    pub(super) young: Vec<Arc<Run>>,
    /// The base runs: older sorted runs in key order, none of which overlaps another.
    pub(super) base: Vec<Arc<Run>>,
    pub(super) extents: LiveExtents,
}

/// The extents that run entries may validly reference. Entries that reference any other extent are stale and ignored.
#[derive(Clone, Default)]
pub(super) struct LiveExtents {
    /// The extents that existed when the disk was opened.
    pub(super) old: BTreeSet<u32>,
    /// The lowest number of the extents created since the disk was opened.
    pub(super) new_from: u32,
}

impl LiveExtents {
    /// Returns whether `packed` references a live extent. Returns `false` for a deletion marker.
    pub(super) fn has(&self, packed: Packed) -> bool {
        packed.entry().is_some_and(|entry| {
            let id = entry.position.extent;
            self.new_from <= id || self.old.contains(&id)
        })
    }
}

impl Runs {
    pub(super) fn is_empty(&self) -> bool {
        self.young.is_empty() && self.base.is_empty()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Run>> {
        self.young.iter().chain(&self.base)
    }

    /// Returns the newest entry for `key`, unless it is stale or a deletion marker.
    pub(super) fn find(&self, key: &Key) -> io::Result<Option<Packed>> {
        for run in self.young.iter().chain(self.part_of(key)) {
            if let Some(packed) = run.find(key)? {
                return Ok(Some(packed).filter(|packed| self.extents.has(*packed)));
            }
        }
        Ok(None)
    }

    /// Returns the base (non-overlapping) run whose key range may contain `key`.
    fn part_of(&self, key: &Key) -> Option<&Arc<Run>> {
        let after = self.base.partition_point(|part| part.run_index.first() <= *key);
        after.checked_sub(1).map(|number| &self.base[number])
    }

    /// Returns up to `limit` entries in key order, starting at `from`. Reads `window` blocks at a time.
    pub(super) fn page(&self, from: &Key, limit: usize, window: u32) -> io::Result<Vec<(Key, Packed)>> {
        let base = self.base.partition_point(|part| part.run_index.first() <= *from).saturating_sub(1);
        let young = self.young.iter().map(|run| vec![run.clone()]);
        let chains = young.chain([self.base[base..].to_vec()]);
        self.collect(chains.map(|parts| Chain::new(parts, *from, window)).collect(), limit, None)
    }

    /// Returns all entries of one write, whose keys range from `from` to `last`.
    pub(super) fn of_write(&self, from: &Key, last: &Key) -> io::Result<Vec<(Key, Packed)>> {
        let base = self.base.partition_point(|part| part.run_index.first() <= *from).saturating_sub(1);
        let parts = self.base[base..].iter().take_while(|part| part.run_index.first() <= *last);
        let sources = self.young.iter().chain(parts).filter(|run| run.run_index.filter.may_contain(from));
        let chains = sources.map(|run| Chain::new(vec![run.clone()], *from, 1));
        self.collect(chains.collect(), usize::MAX, Some(last))
    }

    fn collect(&self, chains: Vec<Chain>, limit: usize, last: Option<&Key>) -> io::Result<Vec<(Key, Packed)>> {
        let mut merge = Merge::new(chains)?;
        let mut entries = Vec::new();
        while entries.len() < limit
            && let Some((key, packed)) = merge.next()?
        {
            if last.is_some_and(|last| *last < key) {
                break;
            }
            if self.extents.has(packed) {
                entries.push((key, packed));
            }
        }
        Ok(entries)
    }
}

/// An iterator over consecutive, non-overlapping runs.
pub(super) struct Chain {
    parts: std::vec::IntoIter<Arc<Run>>,
    cursor: Option<Cursor>,
    from: Key,
    window: u32,
}

impl Chain {
    pub(super) fn new(parts: Vec<Arc<Run>>, from: Key, window: u32) -> Self {
        Self { parts: parts.into_iter(), cursor: None, from, window }
    }

    fn next(&mut self) -> io::Result<Option<(Key, Packed)>> {
        loop {
            if let Some(cursor) = &mut self.cursor
                && let Some(entry) = cursor.next()?
            {
                return Ok(Some(entry));
            }
            let Some(next) = self.parts.find(|run| !run.ends_before(&self.from)) else { return Ok(None) };
            self.cursor = Some(Cursor::new(next, &self.from, self.window)?);
        }
    }
}

/// A k-way merge, in key order, of chains of non-overlapping runs. For duplicate keys it yields the newest entry, which
/// is in the earliest chain.
pub(super) struct Merge {
    chains: Vec<Chain>,
    /// A min-heap of each chain's next entry, ordered by key and then by chain number.
    heads: BinaryHeap<Reverse<(Key, usize, Packed)>>,
}

impl Merge {
    pub(super) fn new(chains: Vec<Chain>) -> io::Result<Self> {
        let mut merge = Self { heads: BinaryHeap::with_capacity(chains.len()), chains };
        (0..merge.chains.len()).try_for_each(|chain| merge.advance(chain))?;
        Ok(merge)
    }

    fn advance(&mut self, chain: usize) -> io::Result<()> {
        self.heads.extend(self.chains[chain].next()?.map(|(key, packed)| Reverse((key, chain, packed))));
        Ok(())
    }

    pub(super) fn peek(&self) -> Option<Key> {
        self.heads.peek().map(|Reverse((key, ..))| *key)
    }

    pub(super) fn next(&mut self) -> io::Result<Option<(Key, Packed)>> {
        let Some(Reverse((key, chain, newest))) = self.heads.pop() else { return Ok(None) };
        self.advance(chain)?;
        while self.peek() == Some(key) {
            if let Some(Reverse((_, chain, _))) = self.heads.pop() {
                self.advance(chain)?;
            }
        }
        Ok(Some((key, newest)))
    }
}
