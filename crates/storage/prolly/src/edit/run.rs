//! A run: consecutive natural chunks of one level, with edits merged in, that is recut as a whole.
//!
//! The outer boundaries of a run must "stand", that is, remain boundaries after the edits. A boundary excludes all
//! others within the width. If both ends stand, the run's pages therefore depend only on its own records.

use std::sync::Arc;

use super::output::{Child, Output};
use super::records::{Cut, Records};
use crate::boundary;
use crate::error::Result;
use crate::page::{Natural, Page};
use crate::params::Schema;
use crate::path::{OldPage, Path};
use crate::root::RootRef;
use crate::store::PageStore;

/// Number of buffered records at which a run of edited records emits its finished pages. The value does not affect the
/// resulting pages. Tests use a small one, so that short histories exercise this path.
const SETTLE_AT: usize = if cfg!(test) { 64 } else { 2048 };

/// One level of an existing tree.
#[derive(Clone, Copy)]
pub(super) struct OldLevel<'a> {
    pub(super) pages: &'a Arc<dyn PageStore>,
    pub(super) root: &'a RootRef,
    pub(super) level: u8,
}

impl OldLevel<'_> {
    pub(super) fn path(&self) -> Result<Path> {
        Path::new(Arc::clone(self.pages), self.root, self.level)
    }
}

/// A run under construction: consecutive records of one tree level, with edits merged in, to be divided into pages
/// again.
pub(super) struct Run<'a> {
    pub(super) schema: &'a Schema,
    pub(super) records: Records,
    /// The last key of the tree level before this run of records, or `None` if the run starts the level.
    pub(super) left: Option<Vec<u8>>,
    /// Whether the tree level has more records after this run of records.
    pub(super) is_open: bool,
    /// Whether the last record pushed is a natural page boundary of the old tree, which ends the last old chunk.
    pub(super) has_last_boundary: bool,
}

/// The result of dividing a run of records into pages again: the old pages and the pages that replace them, both in
/// order.
pub(super) struct Recut {
    pub(super) old: Vec<OldPage>,
    pub(super) cuts: Vec<Cut>,
}

impl<'a> Run<'a> {
    pub(super) fn new(schema: &'a Schema, level: u8) -> Self {
        Run { schema, records: Records::new(level), left: None, is_open: false, has_last_boundary: false }
    }

    /// Empties the run of records and restarts it after the key `left`.
    pub(super) fn restart(&mut self, left: Option<Vec<u8>>) {
        self.records.clear();
        self.left = left;
        self.has_last_boundary = false;
    }

    fn width(&self) -> usize {
        self.schema.width(self.records.level())
    }

    /// Returns the width of the boundary rule for checking old page boundaries. It differs from the schema's only under
    /// an injected bug.
    fn believed_width(&self) -> usize {
        #[cfg(test)]
        if self.schema.mutation == Some(crate::testing::Mutation::WidthOffByOne) {
            return self.width() - 1;
        }
        self.width()
    }

    /// Returns which ends of an old page are natural boundaries, that is, local maxima of the key hashes.
    pub(super) fn natural(&self, old: &Page) -> Natural {
        #[cfg(test)]
        if self.schema.mutation == Some(crate::testing::Mutation::DropNaturalEnd) {
            return Natural { start: true, end: true };
        }
        old.natural()
    }

    /// Returns whether the run's last record is still a page boundary, judging by the run's own records. The records
    /// after it are unchanged, or the caller pulls them in first.
    pub(super) fn last_stands(&self) -> bool {
        if !self.is_open {
            return true;
        }
        let (count, width) = (self.records.len(), self.believed_width());
        if count == 0 || !self.has_last_boundary {
            return false;
        }
        let last = count - 1;
        if width <= last {
            return boundary::exceeds_left(|i| self.records.hash(i), last, width);
        }
        // Records further left need no comparison: the record before the run is a page boundary, so its hash exceeds
        // theirs.
        let exceeds_own = boundary::exceeds_left(|i| self.records.hash(i), last, last);
        exceeds_own && self.left_hash().is_some_and(|left| left <= self.records.hash(last))
    }

    /// Returns whether the record before the run is still a page boundary. Call it only once [`Run::last_stands`] is
    /// true.
    pub(super) fn left_stands(&self) -> bool {
        let Some(left) = self.left_hash() else { return true };
        let (count, width) = (self.records.len(), self.believed_width());
        boundary::exceeds_right(left, |i| self.records.hash(i), 0, width, count)
    }

    fn left_hash(&self) -> Option<u64> {
        self.left.as_ref().map(|key| self.schema.boundary_hash(self.records.level(), key))
    }

    /// Extends the run of records to the left, up to the previous natural page boundary. `path` is any path on the
    /// level.
    pub(super) fn pull_left(&mut self, path: &mut Path) -> Result<()> {
        let mut chunk = Vec::new();
        while let Some(left) = &self.left {
            path.seek(left)?;
            let page = path.old_page();
            self.left = path.separator_before();
            let begins = self.natural(&page.page).start;
            chunk.push(page);
            if begins {
                break;
            }
        }
        chunk.reverse();
        self.records.prepend(self.schema, chunk);
        Ok(())
    }

    /// Extends the run by the unchanged records after `path`, up to the next natural page boundary. `path` must be at
    /// the run's last old page.
    pub(super) fn pull_right(&mut self, path: &mut Path) -> Result<()> {
        while path.advance()? {
            let page = path.old_page();
            let (count, ends) = (page.page.count(), self.natural(&page.page).end);
            self.records.push_page(page);
            (0..count).for_each(|index| self.records.push_old(self.schema, index));
            self.has_last_boundary = true;
            if ends {
                break;
            }
        }
        self.is_open = !path.is_last();
        Ok(())
    }

    /// Returns whether enough records are buffered to emit the finished pages.
    pub(super) fn is_long(&self) -> bool {
        SETTLE_AT <= self.records.len()
    }

    /// Emits the pages up to the last page boundary that no further record can change. The run of records continues
    /// after it.
    pub(super) fn settle(&mut self, output: &mut Output<'_>) -> Result<Recut> {
        let ends = boundary::natural_ends(|i| self.records.hash(i), self.records.len(), self.width());
        let Some(&last) = ends.last() else { return Ok(Recut { old: Vec::new(), cuts: Vec::new() }) };
        let boundary_key = self.records.key(last).to_vec();
        let old_count = self.records.pages().iter().take_while(|old| old.page.last_key() <= boundary_key).count();
        let cuts = self.records.cut(last + 1, &ends, output)?;
        let old = self.records.pages()[..old_count].to_vec();
        self.records.drop_front(last + 1, old_count);
        self.left = Some(boundary_key);
        Ok(Recut { old, cuts })
    }

    /// Cuts all remaining records of the run into pages and emits them. The run must then be restarted.
    pub(super) fn finish(&mut self, output: &mut Output<'_>) -> Result<Recut> {
        let count = self.records.len();
        let ends = boundary::natural_ends(|i| self.records.hash(i), count, self.width());
        let cuts = self.records.cut(count, &ends, output)?;
        Ok(Recut { old: self.records.take_pages(), cuts })
    }

    /// Returns whether the run of records covers its whole tree level.
    pub(super) fn is_whole_level(&self) -> bool {
        self.left.is_none() && !self.is_open
    }

    /// Returns the root page of the tree, if the run covers a whole inner level that has a single child.
    pub(super) fn only_child(&self) -> Option<Child> {
        let is_inner = 0 < self.records.level();
        (is_inner && self.is_whole_level() && self.records.len() == 1).then(|| self.records.only_child())
    }
}
