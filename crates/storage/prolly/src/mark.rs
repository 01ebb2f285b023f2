//! The mark phase of garbage collection: finds the pages and blobs that are reachable from a set of roots.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::location::{FrameRef, Location, PackId};
use crate::page::Link;
use crate::path::at_level;
use crate::root::RootRef;
use crate::store::PageStore;

/// Number of slots in the direct-mapped cache of the pages and blobs that garbage collection has recently marked as
/// live.
const RECENT_COUNT: usize = 1 << 14;

/// The reachable pages and blobs in ascending order, grouped by the pack that holds them. Other packs hold nothing
/// live.
pub type Live = BTreeMap<PackId, Vec<FrameRef>>;

/// An incremental search for the pages and blobs (frames) that are reachable from a set of roots. It reads each inner
/// page once, and only those leaves that reference blobs. It uses 16 to 32 bytes per live frame, and as much again per
/// inner page.
///
/// Trees derived from these roots during the search reach no additional frames in the packs that existed at its start.
pub struct Marking {
    /// The pages that the mark phase has yet to visit, with their levels.
    pending: Vec<(Link, u8)>,
    /// The pages that the mark phase has read. All their descendants are marked or pending.
    entered: BTreeSet<Location>,
    /// The pages and blobs that are marked as live, grouped by the pack in their address.
    frames: BTreeMap<PackId, Frames>,
    /// Recently marked pages and blobs, indexed by hash. They filter out repeats, because inner pages of snapshots
    /// reference nearly the same children.
    recent: Vec<Option<FrameRef>>,
}

/// The live pages and blobs found in one pack. The first `distinct` are deduplicated; the rest may contain duplicates.
#[derive(Default)]
struct Frames {
    found: Vec<FrameRef>,
    distinct: usize,
}

impl Marking {
    /// Starts a search for the pages and blobs that are reachable from `roots`.
    pub fn new(roots: &[RootRef]) -> Self {
        let pending = roots.iter().filter(|root| !root.is_empty()).map(|root| (root_link(root), root.level)).collect();
        Self { pending, entered: BTreeSet::new(), frames: BTreeMap::new(), recent: vec![None; RECENT_COUNT] }
    }

    /// Reads at most `limit` more pages. Returns the live pages and blobs once the search is complete.
    ///
    /// # Errors
    ///
    /// Any error from the page store. The marking must then be dropped.
    pub fn step(&mut self, pages: &dyn PageStore, limit: usize) -> Result<Option<Live>> {
        let end = self.entered.len().saturating_add(limit);
        while self.entered.len() < end {
            let Some((link, level)) = self.pending.pop() else { return Ok(Some(self.finish(pages))) };
            let is_plain_leaf = level == 0 && !link.spills;
            self.add(FrameRef::new(&link.hash, link.location));
            if is_plain_leaf || !self.entered.insert(link.location) {
                continue;
            }
            let page = at_level(pages.page_once(&link.hash, link.location)?, level)?;
            for index in (0..page.count()).rev() {
                match level {
                    0 => page
                        .place(index)
                        .into_iter()
                        .for_each(|place| self.add(FrameRef::new(&page.named_hash(index), place.location))),
                    _ => self.pending.push((page.child(index), level - 1)),
                }
            }
        }
        Ok(None)
    }

    fn add(&mut self, frame: FrameRef) {
        let slot = u32::from_le_bytes(frame.hash_start) as usize % RECENT_COUNT;
        if self.recent[slot].replace(frame) == Some(frame) {
            return;
        }
        let frames = self.frames.entry(frame.address.pack).or_default();
        frames.found.push(frame);
        // Deduplicating the list of live frames whenever it doubles keeps it within twice the live count, at a small
        // amortized cost.
        if 64 + 2 * frames.distinct < frames.found.len() {
            frames.deduplicate();
        }
    }

    fn finish(&mut self, pages: &dyn PageStore) -> Live {
        let mut live = Live::new();
        for mut frames in std::mem::take(&mut self.frames).into_values() {
            frames.deduplicate();
            for frame in frames.found {
                live.entry(pages.holder(frame.address)).or_default().push(frame);
            }
        }
        live
    }
}

impl Frames {
    fn deduplicate(&mut self) {
        self.found.sort_unstable();
        self.found.dedup();
        self.distinct = self.found.len();
    }
}

pub(crate) fn root_link(root: &RootRef) -> Link {
    Link { hash: root.hash, location: root.location, spills: root.spills }
}
