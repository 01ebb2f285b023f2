//! Finding the pages and blobs that some trees reach.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::location::{FrameRef, Location, PackId};
use crate::page::Link;
use crate::path::at_level;
use crate::root::RootRef;
use crate::store::PageStore;

/// Frames that a marking recognises without searching.
const RECENT_COUNT: usize = 1 << 14;

/// What is reachable, ascending, by the pack that holds it. Other packs hold nothing live.
pub type Live = BTreeMap<PackId, Vec<FrameRef>>;

/// A search for what some roots reach, in steps. Reads each inner page once, and of the leaves only those with spilled
/// values. Takes 16 to 32 bytes of memory a live frame, and as much again an inner page.
///
/// Trees that are made of these meanwhile reach nothing else in the packs that there were.
pub struct Marking {
    /// Pages to look at, with their levels.
    pending: Vec<(Link, u8)>,
    /// Pages that were read: everything below them is marked or pending.
    entered: BTreeSet<Location>,
    /// By the pack in their address.
    frames: BTreeMap<PackId, Frames>,
    /// Some of them, by their hash: the inner pages of snapshots name nearly the same children.
    recent: Vec<Option<FrameRef>>,
}

/// Live frames, with duplicates behind the first `distinct`.
#[derive(Default)]
struct Frames {
    found: Vec<FrameRef>,
    distinct: usize,
}

impl Marking {
    /// Begins at `roots`.
    pub fn new(roots: &[RootRef]) -> Self {
        let pending = roots.iter().filter(|root| !root.is_empty()).map(|root| (root_link(root), root.level)).collect();
        Self { pending, entered: BTreeSet::new(), frames: BTreeMap::new(), recent: vec![None; RECENT_COUNT] }
    }

    /// Reads at most `limit` more pages; returns what is live once all are read.
    ///
    /// # Errors
    ///
    /// What the page store reports. The marking must be dropped then.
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
        // Sorting each time the list has doubled keeps it within twice what is live, at a constant cost an entry.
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
