//! Copying garbage collection: empties sparse packs by moving their live pages to new addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::error::{Error, Result};
use crate::hash::Hash;
use crate::location::{Location, PackId};
use crate::mark::root_link;
use crate::page::{Link, Page, Place};
use crate::path::read_page;
use crate::root::RootRef;
use crate::store::{PageSink, PageStore};

/// The keys above `after`, up to and including `last`. A bound that is `None` does not limit the range.
#[derive(Clone, Copy, Debug)]
pub struct KeyRange<'a> {
    /// The exclusive lower bound.
    pub after: Option<&'a [u8]>,
    /// The inclusive upper bound.
    pub last: Option<&'a [u8]>,
}

/// Copies all pages and blobs in the packs `victims` that are reachable from `roots` into `sink`, in key order, and
/// rewrites their ancestors. Returns the roots with their new locations; hashes do not change. The victims may be
/// removed once the new roots are durable and no reader uses an older root.
///
/// # Errors
///
/// Any error from the page store or the sink.
pub fn collect(
    pages: &dyn PageStore,
    roots: &[RootRef],
    victims: &BTreeSet<PackId>,
    sink: &mut dyn PageSink,
) -> Result<Vec<RootRef>> {
    Copying { pages, victims, range: None, sink, moved: BTreeMap::new() }.copy_trees(roots)
}

/// Works like [`collect`], but copies only the frames in `range`. A page has the position of its last key, and a blob
/// that of its record. Neither depends on the tree, so the trees share the same pages as before.
///
/// A corrupt leaf or blob keeps its location. Only a later marking shows which of the victims may be removed.
///
/// # Errors
///
/// Any other error from the page store, and any error from the sink.
pub fn collect_range(
    pages: &dyn PageStore,
    roots: &[RootRef],
    victims: &BTreeSet<PackId>,
    range: KeyRange<'_>,
    sink: &mut dyn PageSink,
) -> Result<Vec<RootRef>> {
    Copying { pages, victims, range: Some(range), sink, moved: BTreeMap::new() }.copy_trees(roots)
}

impl KeyRange<'_> {
    /// Returns the indices of the records of `page` whose keys are in the range.
    fn records_of(self, page: &Page) -> Range<usize> {
        let count_up_to = |key: &[u8]| {
            let (index, is_equal) = page.search(key);
            index + usize::from(is_equal)
        };
        self.after.map_or(0, count_up_to)..self.last.map_or(page.count(), count_up_to)
    }
}

struct Copying<'a> {
    pages: &'a dyn PageStore,
    victims: &'a BTreeSet<PackId>,
    /// The range of a partial copy. Without one, every frame of the victims must be copied.
    range: Option<KeyRange<'a>>,
    sink: &'a mut dyn PageSink,
    /// The resulting location of each visited page or blob, moved or not. Shared subtrees are therefore copied once.
    moved: BTreeMap<Location, Location>,
}

impl Copying<'_> {
    fn copy_trees(mut self, roots: &[RootRef]) -> Result<Vec<RootRef>> {
        let move_root = |root: &RootRef| match root.is_empty() {
            true => Ok(*root),
            false => Ok(RootRef { location: self.copy(root_link(root), root.level)?, ..*root }),
        };
        roots.iter().map(move_root).collect()
    }

    /// Processes the subtree of a page, and returns the page's location. The page is rewritten if it is in a pack that
    /// is being emptied, or references a page or blob that moved.
    fn copy(&mut self, link: Link, level: u8) -> Result<Location> {
        let is_victim = self.victims.contains(&self.pages.holder(link.location));
        let is_plain_leaf = level == 0 && !link.spills;
        if is_plain_leaf && !is_victim {
            return Ok(link.location);
        }
        if let Some(location) = self.moved.get(&link.location) {
            return Ok(*location);
        }
        let page = match read_page(self.pages, &link, level) {
            Err(Error::Corrupt { .. }) if level == 0 && self.range.is_some() => return Ok(link.location),
            page => page?,
        };
        let inside = self.range.map_or(0..page.count(), |range| range.records_of(&page));
        let mut places = Vec::new();
        for index in 0..page.count() {
            let Some(Place { location, spills }) = page.place(index) else { continue };
            let location = match level {
                0 if inside.contains(&index) => self.copy_blob(&page.named_hash(index), location)?,
                // The child that ends just above the range can begin inside it.
                1.. if (inside.start..=inside.end).contains(&index) => self.copy(page.child(index), level - 1)?,
                _ => location,
            };
            places.push(Place { location, spills });
        }
        let location = match page.relocated(&places) {
            Some(page) => self.sink.put_page(&page)?,
            None if is_victim && inside.contains(&(page.count() - 1)) => self.sink.put_page(&page)?,
            None => link.location,
        };
        self.moved.insert(link.location, location);
        Ok(location)
    }

    fn copy_blob(&mut self, hash: &Hash, location: Location) -> Result<Location> {
        if !self.victims.contains(&self.pages.holder(location)) {
            return Ok(location);
        }
        if let Some(location) = self.moved.get(&location) {
            return Ok(*location);
        }
        let value = match self.pages.blob(hash, location) {
            Err(Error::Corrupt { .. }) if self.range.is_some() => return Ok(location),
            value => value?,
        };
        let copy = self.sink.put_blob(hash, &value)?;
        self.moved.insert(location, copy);
        Ok(copy)
    }
}
