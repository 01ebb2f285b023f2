//! Copying garbage collection: empties sparse packs by moving their live pages to new addresses.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::hash::Hash;
use crate::location::{Location, PackId};
use crate::mark::root_link;
use crate::page::{Link, Place};
use crate::path::read_page;
use crate::root::RootRef;
use crate::store::{PageSink, PageStore};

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
    let mut copying = Copying { pages, victims, sink, moved: BTreeMap::new() };
    let move_root = |root: &RootRef| match root.is_empty() {
        true => Ok(*root),
        false => Ok(RootRef { location: copying.copy(root_link(root), root.level)?, ..*root }),
    };
    roots.iter().map(move_root).collect()
}

struct Copying<'a> {
    pages: &'a dyn PageStore,
    victims: &'a BTreeSet<PackId>,
    sink: &'a mut dyn PageSink,
    /// The resulting location of each visited page or blob, moved or not. Shared subtrees are therefore copied once.
    moved: BTreeMap<Location, Location>,
}

impl Copying<'_> {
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
        let page = read_page(self.pages, &link, level)?;
        let mut places = Vec::new();
        for index in 0..page.count() {
            let Some(Place { location, spills }) = page.place(index) else { continue };
            let location = match level {
                0 => self.copy_blob(&page.named_hash(index), location)?,
                _ => self.copy(page.child(index), level - 1)?,
            };
            places.push(Place { location, spills });
        }
        let location = match page.relocated(&places) {
            Some(page) => self.sink.put_page(&page)?,
            None if is_victim => self.sink.put_page(&page)?,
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
        let value = self.pages.blob(hash, location)?;
        let copy = self.sink.put_blob(hash, &value)?;
        self.moved.insert(location, copy);
        Ok(copy)
    }
}
