//! All runs of a disk, as one older layer of its index.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::io;
use std::sync::Arc;

use crate::index::entry::{Key, Packed};
use crate::index::run::{Cursor, Run};

/// The runs. A set of them never changes: it is replaced.
#[derive(Clone, Default)]
pub(super) struct Runs {
    /// Runs that may overlap, newest first.
    pub(super) young: Vec<Arc<Run>>,
    /// Older runs, in order, none of which overlaps another.
    pub(super) base: Vec<Arc<Run>>,
    pub(super) extents: LiveExtents,
}

/// Extents that entries of runs may point to. Those of others are left from an extent that is gone: they do not count.
#[derive(Clone, Default)]
pub(super) struct LiveExtents {
    /// The ones that stood when the disk was opened.
    pub(super) old: BTreeSet<u32>,
    /// Lowest number of those that came after.
    pub(super) new_from: u32,
}

impl LiveExtents {
    /// Whether `packed` is an entry that counts.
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

    /// The entry of `key`.
    pub(super) fn find(&self, key: &Key) -> io::Result<Option<Packed>> {
        for run in self.young.iter().chain(self.part_of(key)) {
            if let Some(packed) = run.find(key)? {
                return Ok(Some(packed).filter(|packed| self.extents.has(*packed)));
            }
        }
        Ok(None)
    }

    /// The run of the base that may hold `key`.
    fn part_of(&self, key: &Key) -> Option<&Arc<Run>> {
        let after = self.base.partition_point(|part| part.run_index.first() <= *key);
        after.checked_sub(1).map(|number| &self.base[number])
    }

    /// Up to `limit` entries from `from` on, in order, reading `window` blocks at once.
    pub(super) fn page(&self, from: &Key, limit: usize, window: u32) -> io::Result<Vec<(Key, Packed)>> {
        let base = self.base.partition_point(|part| part.run_index.first() <= *from).saturating_sub(1);
        let young = self.young.iter().map(|run| vec![run.clone()]);
        let chains = young.chain([self.base[base..].to_vec()]);
        self.collect(chains.map(|parts| Chain::new(parts, *from, window)).collect(), limit, None)
    }

    /// All entries of the write that `from`, its lowest key, belongs to.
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

/// Runs that follow each other, read as one.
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
            let Some(next) = self.parts.next() else { return Ok(None) };
            self.cursor = Some(Cursor::new(next, &self.from, self.window)?);
        }
    }
}

/// Entries of several chains in the order of their keys. Of each key the newest entry, which is that of the first
/// chain.
pub(super) struct Merge {
    chains: Vec<Chain>,
    /// The next entry of each chain, with its number. The lowest key comes first, and of equal ones the first chain.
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
