//! The mark phase of garbage collection: finds the pages and blobs that are reachable from a set of roots.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::location::{FrameRef, Location, PackId};
use crate::page::Link;
use crate::path::at_level;
use crate::root::RootRef;
use crate::sample::Sample;
use crate::store::PageStore;

/// Number of slots in the direct-mapped cache of the pages and blobs that garbage collection has recently marked as
/// live.
const RECENT_COUNT: usize = 1 << 14;

/// The reachable pages and blobs in ascending order, grouped by the pack that holds them. Other packs hold nothing
/// live.
pub type Live = BTreeMap<PackId, Vec<FrameRef>>;

/// The limits of a [`Marking`].
#[derive(Clone, Copy, Debug)]
pub struct MarkLimits {
    /// Maximum number of live frames that are listed. Each takes up to [`MarkLimits::FRAME_SIZE`] bytes of memory.
    pub frames_max: usize,
    /// The live bytes between two of [`Marked::bounds`].
    pub range_bytes: u64,
}

/// The result of a [`Marking`].
#[derive(Debug, PartialEq, Eq)]
pub struct Marked {
    /// The live bytes of exactly those packs that hold a live frame. Without `frames`, the bytes are estimates, and can
    /// be zero.
    pub sizes: BTreeMap<PackId, u64>,
    /// The live frames, unless they are too many.
    pub frames: Option<Live>,
    /// Keys in descending order that divide the live bytes into ranges of similar size.
    pub bounds: Vec<Vec<u8>>,
}

/// An incremental search for the pages and blobs (frames) that are reachable from a set of roots. It reads each inner
/// page once, and only those leaves that reference blobs.
///
/// The pages of all trees are visited in descending order of their last keys, and of their levels among equal keys. All
/// parents of a page are therefore read before the page, and no record of the visited pages is needed.
///
/// Trees derived from these roots during the search reach no additional frames in the packs that existed at its start.
pub struct Marking {
    /// The roots that have not been read. They come first, because a root's last key is unknown.
    roots: Vec<RootRef>,
    /// The pages that wait for their visit, by last key, level and address. Each tree has at most the children of one
    /// page of each level here.
    pending: BTreeMap<(Vec<u8>, u8, Location), Link>,
    sample: Sample,
    /// Recently marked pages and blobs, indexed by hash. They filter out repeats, because inner pages of snapshots
    /// reference nearly the same children.
    recent: Vec<Option<FrameRef>>,
    bounds: Vec<Vec<u8>>,
    range_bytes: u64,
    /// The bytes that were marked since the last of `bounds`.
    marked_bytes: u64,
}

impl MarkLimits {
    /// The memory of one listed frame in bytes, with the spare capacity of its list.
    pub const FRAME_SIZE: usize = 2 * size_of::<FrameRef>();
}

impl Marking {
    /// Starts a search for the pages and blobs that are reachable from `roots`.
    pub fn new(roots: &[RootRef], limits: MarkLimits) -> Self {
        let mut roots: Vec<RootRef> = roots.iter().filter(|root| !root.is_empty()).copied().collect();
        roots.sort_unstable_by_key(|root| root.location);
        roots.dedup();
        Self {
            roots,
            pending: BTreeMap::new(),
            sample: Sample::new(limits.frames_max),
            recent: vec![None; RECENT_COUNT],
            bounds: Vec::new(),
            range_bytes: limits.range_bytes,
            marked_bytes: 0,
        }
    }

    /// Visits at most `limit` more pages, and returns whether the search is complete. The holders of the frames in
    /// `pages` must not change between steps.
    ///
    /// # Errors
    ///
    /// Any error from the page store. The marking must then be dropped.
    pub fn step(&mut self, pages: &dyn PageStore, limit: usize) -> Result<bool> {
        for _ in 0..limit {
            if let Some(root) = self.roots.pop() {
                if self.mark_page(pages, root_link(&root), root.level) {
                    self.visit(pages, root_link(&root), root.level)?;
                }
            } else if let Some(((key, level, _), link)) = self.pending.pop_last() {
                if self.range_bytes <= self.marked_bytes && self.bounds.last() != Some(&key) {
                    self.bounds.push(key);
                    self.marked_bytes = 0;
                }
                self.visit(pages, link, level)?;
            } else {
                break;
            }
        }
        Ok(self.is_complete())
    }

    /// Returns the result of the search.
    ///
    /// # Panics
    ///
    /// If the search is not complete.
    pub fn finish(self) -> Marked {
        assert!(self.is_complete(), "an incomplete marking would report live packs as garbage");
        let (sizes, frames) = self.sample.finish();
        Marked { sizes, frames, bounds: self.bounds }
    }

    fn is_complete(&self) -> bool {
        self.roots.is_empty() && self.pending.is_empty()
    }

    /// Reads a page, and marks its children or its blobs.
    fn visit(&mut self, pages: &dyn PageStore, link: Link, level: u8) -> Result<()> {
        let page = at_level(pages.page_once(&link.hash, link.location)?, level)?;
        for index in 0..page.count() {
            if 0 < level {
                let child = page.child(index);
                if self.mark_page(pages, child, level - 1) {
                    self.pending.insert((page.key(index), level - 1, child.location), child);
                }
            } else if let Some(place) = page.place(index) {
                self.mark(pages, FrameRef::new(&page.named_hash(index), place.location));
            }
        }
        Ok(())
    }

    /// Marks a page, and returns whether it needs a visit. A page that was marked before has had one or awaits it.
    fn mark_page(&mut self, pages: &dyn PageStore, link: Link, level: u8) -> bool {
        self.mark(pages, FrameRef::new(&link.hash, link.location)) && (0 < level || link.spills)
    }

    /// Marks a frame. Returns `false` if it is known to have been marked before.
    fn mark(&mut self, pages: &dyn PageStore, frame: FrameRef) -> bool {
        let slot = u32::from_le_bytes(frame.hash_start) as usize % RECENT_COUNT;
        if self.recent[slot].replace(frame) == Some(frame) {
            return false;
        }
        self.sample.add(pages.holder(frame.address), frame);
        self.marked_bytes += u64::from(frame.address.length);
        true
    }

    /// Returns the number of pages that wait for their visit.
    #[cfg(test)]
    pub(crate) fn pending_count(&self) -> usize {
        self.pending.len()
    }
}

pub(crate) fn root_link(root: &RootRef) -> Link {
    Link { hash: root.hash, location: root.location, spills: root.spills }
}
