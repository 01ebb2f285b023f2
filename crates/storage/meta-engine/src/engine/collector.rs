//! [`Collector`]: finds sparse packs and empties them, in steps between which flushes go on (decision 0020).
//!
//! A flush makes its trees of those before, so a page that was dead when the marking began stays dead. Packs that are
//! written meanwhile are left to the next collection.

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
/// Packs are examined once they have grown by this share of what was live at the last look, in percent.
const GROWTH_PERCENT: u64 = 50;
/// Or once their number has grown by this: restarts leave small packs.
const GROWTH_PACKS_MIN: usize = 64;
/// Packs below this size count as sparse, so that they are merged.
const SMALL_PACK_SIZE: u64 = 1 << 20;
/// Live bytes that are moved in one step: flushes wait meanwhile.
const EVACUATED_BYTES_MAX: u64 = 64 << 20;
/// Forwarded addresses may take one part in this many of the memory for pages, beside it.
const FORWARDS_SHARE: u64 = 2;

/// The collection that is under way, and what the last one found.
#[derive(Default)]
pub(super) struct Collector {
    /// The search for what is live, and the packs that there were at its beginning.
    marking: Option<(Marking, PackList)>,
    /// Packs to empty, the sparsest first, with what is live in them.
    sparse: VecDeque<(PackId, Vec<FrameRef>)>,
    live_bytes: u64,
    pack_count: usize,
    forest: Option<RootRef>,
}

impl Collector {
    /// Whether there are further steps to take.
    pub(super) fn is_under_way(&self) -> bool {
        self.marking.is_some() || !self.sparse.is_empty()
    }

    /// Forgets what is under way: after an error, and before trees are used that were not made of the present ones.
    pub(super) fn abandon(&mut self) {
        self.marking = None;
        self.sparse.clear();
    }

    /// Takes the next step, or the first if a collection is due. Returns trees to be put in the place of `base` if it
    /// has emptied packs.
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

    /// Whether the packs have grown enough since the last look, or space is short.
    fn is_due(&self, core: &Core, base: &Base) -> bool {
        let tolerated = self.live_bytes + self.live_bytes * GROWTH_PERCENT / 100 + core.config.collect_bytes_min;
        let is_new = self.forest != Some(*base.forest().root());
        tolerated < base.stored_bytes()
            || self.pack_count + GROWTH_PACKS_MIN <= base.packs().len()
            || (is_new && core.is_short_of_space())
    }

    /// The next sparse pack, and those behind it of which no more than `bytes_max` are live together. On a full disk
    /// the space of one is needed to empty the next.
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

/// Whether moved pages keep their addresses. That takes memory, and pays only where trees share pages.
fn forwards(core: &Core, base: &Base) -> Result<bool> {
    let has_room = size(base.ground().packs.forward_lists()) < core.config.page_cache_bytes as u64 / FORWARDS_SHARE;
    Ok(has_room && level::LASTING_ADDRESSES <= base.level()? && !nearest_relatives(core.current().as_ref())?.is_empty())
}

fn size(frames: &[FrameRef]) -> u64 {
    frames.iter().map(|frame| u64::from(frame.address.length)).sum()
}

/// The packs that are worth emptying, by ascending live share.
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
