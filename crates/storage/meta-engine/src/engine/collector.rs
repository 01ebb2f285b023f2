//! [`Collector`]: incremental garbage collection of packs. It marks the live pages, then copies them out of sparse
//! packs. Flushes run between its steps (decision 0020).
//!
//! A flush derives its trees from the previous ones, so a page that was dead when marking started stays dead. Packs
//! written during a collection are left to the next one.

use std::collections::VecDeque;

use meta::level;
use meta::query::nearest_relatives;
use prolly::mark::Live;
use prolly::{FrameRef, Marking, PackId, RootRef};

use super::base::{Base, roots_of};
use super::core::Core;
use super::fold::{evacuate, forward};
use crate::error::Result;
use crate::roots::PackList;

/// A pack is sparse when less than this share of it is live, in percent.
const LIVE_PERCENT_MIN: u64 = 70;
/// Garbage collection is due when the packs exceed their live size at the last collection by this percentage.
const GROWTH_PERCENT: u64 = 50;
/// Garbage collection is due when the number of packs has grown by this much, regardless of their size. Restarts leave
/// small packs.
const GROWTH_PACKS_MIN: usize = 64;
/// Packs below this size, in bytes, are treated as sparse so that they are merged.
const SMALL_PACK_SIZE: u64 = 1 << 20;
/// Maximum live bytes that one step of garbage collection moves, unless a single pack has more. Flushes wait during the
/// step.
const EVACUATED_BYTES_MAX: u64 = 64 << 20;
/// The forwarding tables, which locate moved pages, may use the page cache size divided by this number, in addition to
/// the cache.
const FORWARDS_SHARE: u64 = 2;

/// The garbage collection of packs that is in progress, and the results of the last one.
#[derive(Default)]
pub(super) struct Collector {
    /// The mark phase of the running garbage collection, and the packs that existed when it started.
    marking: Option<(Marking, PackList)>,
    /// Packs to empty, sparsest first, each with its live frames.
    sparse: VecDeque<(PackId, Vec<FrameRef>)>,
    live_bytes: u64,
    pack_count: usize,
    forest: Option<RootRef>,
}

impl Collector {
    /// Returns whether a garbage collection of packs is in progress.
    pub(super) fn is_under_way(&self) -> bool {
        self.marking.is_some() || !self.sparse.is_empty()
    }

    /// Cancels the garbage collection in progress. Call it after an error, and before installing trees that are not
    /// derived from the current ones.
    pub(super) fn abandon(&mut self) {
        self.marking = None;
        self.sparse.clear();
    }

    /// Runs the next step of garbage collection, starting a collection if one is due. Returns the trees that replace
    /// `base` if the step emptied any packs.
    pub(super) fn step(&mut self, core: &Core, base: &Base) -> Result<Option<Base>> {
        if !self.is_under_way() && self.is_due(core, base) {
            let forest = *base.forest().root();
            let roots: Vec<_> = roots_of(base.forest())?.into_iter().map(|(_, root)| root).chain([forest]).collect();
            self.marking = Some((Marking::new(&roots), base.packs().clone()));
            (self.forest, self.pack_count) = (Some(forest), base.packs().len());
        }
        if let Some((marking, packs)) = &mut self.marking
            && let Some(live) = marking.step(base.ground().packs.as_ref(), core.config.collect_step_pages)?
        {
            self.live_bytes = live.values().map(|frames| size(frames)).sum();
            self.sparse = sparse_packs(packs, live);
            self.marking = None;
        }
        let emptied = self.next_batch(if core.is_short_of_space() { SMALL_PACK_SIZE } else { EVACUATED_BYTES_MAX });
        if emptied.is_empty() {
            return Ok(None);
        }
        let empty = if forwards(core, base)? { forward } else { evacuate };
        let collected = empty(base, &emptied, &core.storage)?;
        self.pack_count = collected.packs().len();
        Ok(Some(collected))
    }

    /// Returns whether garbage collection is due: the packs have grown enough since the last collection, or the trees
    /// have changed and disk space is low.
    fn is_due(&self, core: &Core, base: &Base) -> bool {
        let tolerated = self.live_bytes + self.live_bytes * GROWTH_PERCENT / 100 + core.config.collect_bytes_min;
        let is_new = self.forest != Some(*base.forest().root());
        tolerated < base.stored_bytes()
            || self.pack_count + GROWTH_PACKS_MIN <= base.packs().len()
            || (is_new && core.is_short_of_space())
    }

    /// Returns the next packs to empty: one sparse pack, and further packs while their combined live size is at most
    /// `bytes_max`. On a full disk, the space freed by one pack is needed to empty the next.
    fn next_batch(&mut self, bytes_max: u64) -> Live {
        let (mut batch, mut moved) = (Live::new(), 0);
        while self.sparse.front().is_some_and(|(_, frames)| batch.is_empty() || moved + size(frames) <= bytes_max)
            && let Some((pack, frames)) = self.sparse.pop_front()
        {
            moved += size(&frames);
            batch.insert(pack, frames);
        }
        batch
    }
}

/// Returns whether moved pages should keep their addresses through forwarding. Forwarding costs memory, and is
/// worthwhile only if trees share pages.
fn forwards(core: &Core, base: &Base) -> Result<bool> {
    let has_room = size(base.ground().packs.forward_lists()) < core.config.page_cache_bytes as u64 / FORWARDS_SHARE;
    Ok(has_room && level::LASTING_ADDRESSES <= base.level()? && !nearest_relatives(core.current().as_ref())?.is_empty())
}

fn size(frames: &[FrameRef]) -> u64 {
    frames.iter().map(|frame| u64::from(frame.address.length)).sum()
}

/// Returns the packs to empty: sparse packs by ascending live share, then small packs.
fn sparse_packs(packs: &PackList, mut live: Live) -> VecDeque<(PackId, Vec<FrameRef>)> {
    let (mut sparse, mut small) = (Vec::new(), Vec::new());
    for (id, pack) in packs {
        let percent = live.get(id).map_or(0, |frames| size(frames)) * 100 / pack.length.max(1);
        if percent < LIVE_PERCENT_MIN {
            sparse.push((percent, *id));
        } else if pack.length < SMALL_PACK_SIZE {
            small.push(*id);
        }
    }
    // One small pack cannot be merged with anything.
    if small.len() < 2 {
        small.clear();
    }
    sparse.sort_unstable();
    sparse.into_iter().map(|(_, id)| id).chain(small).map(|id| (id, live.remove(&id).unwrap_or_default())).collect()
}
