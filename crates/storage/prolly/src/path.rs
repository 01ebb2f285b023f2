//! A path from the root to one page of a given level. Moves to nearby pages are cheap (finger search).

use std::sync::Arc;

use crate::error::{Error, Result};
use crate::page::{Link, Page};
use crate::root::RootRef;
use crate::store::PageStore;
use crate::summary::Summary;

/// An existing page, with the link and summary that its parent holds for it.
#[derive(Clone)]
pub(crate) struct OldPage {
    pub(crate) page: Arc<Page>,
    pub(crate) link: Link,
    pub(crate) summary: Summary,
}

/// A position at one page of a level of a non-empty tree.
#[derive(Clone)]
pub(crate) struct Path {
    pages: Arc<dyn PageStore>,
    root: RootRef,
    level: u8,
    /// The pages on the path from the root to `level`. An inner step's index is that of the child in the next step.
    steps: Vec<Step>,
}

#[derive(Clone)]
struct Step {
    page: Arc<Page>,
    index: usize,
}

/// Reads the page that `link` references, and checks that it is at `level`.
pub(crate) fn read_page(pages: &dyn PageStore, link: &Link, level: u8) -> Result<Arc<Page>> {
    at_level(pages.page(&link.hash, link.location)?, level)
}

/// Fails unless `page` is at the `level` that its parent implies.
pub(crate) fn at_level(page: Arc<Page>, level: u8) -> Result<Arc<Page>> {
    if page.level() != level {
        return Err(Error::Malformed { what: "page", reason: "its parent is not one level above" });
    }
    Ok(page)
}

/// Returns the child of record `index` of `parent`, reading it if it is not in memory.
pub(crate) fn read_child(pages: &dyn PageStore, parent: &Page, index: usize) -> Result<Arc<Page>> {
    if let Some(child) = parent.resident_child(index) {
        return Ok(child);
    }
    let child = read_page(pages, &parent.child(index), parent.level() - 1)?;
    parent.note_child(index, &child);
    Ok(child)
}

impl Path {
    /// Creates a path for `level`, which must not be above the root. It holds only the root until the first seek.
    pub(crate) fn new(pages: Arc<dyn PageStore>, root: &RootRef, level: u8) -> Result<Self> {
        assert!(!root.is_empty() && level <= root.level, "the tree has that level");
        let link = Link { hash: root.hash, location: root.location, spills: root.spills };
        let page = read_page(&*pages, &link, root.level)?;
        let mut path = Path { pages, root: *root, level, steps: Vec::with_capacity(usize::from(root.level) + 1) };
        path.steps.push(Step { page, index: 0 });
        Ok(path)
    }

    /// Moves to the page that would hold `key`: the first whose last key is not below it, or the level's last page.
    pub(crate) fn seek(&mut self, key: &[u8]) -> Result<()> {
        while !self.lowest_covers(key) {
            self.steps.pop();
        }
        while !self.is_complete() {
            let step = self.lowest_mut();
            step.index = step.page.search(key).0.min(step.page.count() - 1);
            self.descend()?;
        }
        Ok(())
    }

    /// Returns whether the subtree of the lowest page on the path is known to cover `key`.
    fn lowest_covers(&self, key: &[u8]) -> bool {
        if self.steps.len() == 1 {
            return true;
        }
        let page = &self.lowest().page;
        let (index, found) = page.search(key);
        found || (0 < index && index < page.count())
    }

    fn is_complete(&self) -> bool {
        self.steps.len() == usize::from(self.root.level - self.level) + 1
    }

    fn lowest(&self) -> &Step {
        self.steps.last().expect("the root is always on the path")
    }

    fn lowest_mut(&mut self) -> &mut Step {
        self.steps.last_mut().expect("the root is always on the path")
    }

    /// Extends the path by one level, to the child that the index of its lowest step selects.
    fn descend(&mut self) -> Result<()> {
        let Step { page, index } = self.lowest();
        let page = read_child(&*self.pages, page, *index)?;
        self.steps.push(Step { page, index: 0 });
        Ok(())
    }

    /// Moves to the level's first page.
    pub(crate) fn seek_first(&mut self) -> Result<()> {
        self.steps.truncate(1);
        self.lowest_mut().index = 0;
        while !self.is_complete() {
            self.descend()?;
        }
        Ok(())
    }

    /// Moves to the level's last page.
    pub(crate) fn seek_last(&mut self) -> Result<()> {
        self.steps.truncate(1);
        while !self.is_complete() {
            let step = self.lowest_mut();
            step.index = step.page.count() - 1;
            self.descend()?;
        }
        Ok(())
    }

    /// Moves to the next page of the level. At the last page, stays there and returns `false`.
    pub(crate) fn advance(&mut self) -> Result<bool> {
        assert!(self.is_complete(), "the path leads to a page");
        let above = self.steps.len() - 1;
        let Some(turn) = self.steps[..above].iter().rposition(|step| step.index + 1 < step.page.count()) else {
            return Ok(false);
        };
        self.steps.truncate(turn + 1);
        self.lowest_mut().index += 1;
        while !self.is_complete() {
            self.descend()?;
        }
        Ok(true)
    }

    /// Returns the current page.
    pub(crate) fn page(&self) -> &Arc<Page> {
        assert!(self.is_complete(), "the path leads to a page");
        &self.lowest().page
    }

    /// Returns the current page with its link and summary.
    pub(crate) fn old_page(&self) -> OldPage {
        let page = Arc::clone(self.page());
        match self.steps.len().checked_sub(2).map(|parent| &self.steps[parent]) {
            None => {
                let RootRef { hash, location, spills, summary, .. } = self.root;
                OldPage { page, link: Link { hash, location, spills }, summary }
            }
            Some(Step { page: parent, index }) => {
                OldPage { page, link: parent.child(*index), summary: parent.child_summary(*index) }
            }
        }
    }

    /// Returns the last key of the previous page of the level, if there is one.
    pub(crate) fn separator_before(&self) -> Option<Vec<u8>> {
        let above = &self.steps[..self.steps.len() - 1];
        above.iter().rev().find(|step| 0 < step.index).map(|step| step.page.key(step.index - 1))
    }

    /// Returns whether the current page is the last of its level.
    pub(crate) fn is_last(&self) -> bool {
        self.steps[..self.steps.len() - 1].iter().all(|step| step.index + 1 == step.page.count())
    }

    /// Returns whether `key`, which is past the current page, may be in the next page. There are no false negatives.
    pub(crate) fn next_may_hold(&self, key: &[u8]) -> bool {
        let above = &self.steps[..self.steps.len() - 1];
        let turn = above.iter().rev().find(|step| step.index + 1 < step.page.count());
        turn.is_some_and(|step| step.page.search(key).0 <= step.index + 1)
    }
}
