//! [`Collector`]: incremental garbage collection of packs. It marks the live pages, then copies them out of sparse
//! packs. Flushes run between its steps (decision 0014). If the live pages are too many to list, it estimates the live
//! size of each pack, and moves the pages in one [`Pass`] (decision 0014).
//!
//! A flush derives its trees from the previous ones, so a page that was dead when marking started stays dead. Packs
//! written during a collection are left to the next one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use env::{Bug, CoveragePoint};
use meta::level;
use meta::query::nearest_relatives;
use prolly::mark::{Live, MarkLimits, Marked};
use prolly::{Marking, PackId, RootRef};

use super::base::{Base, roots_of};
use super::core::Core;
use super::fold::{evacuate, forward, release};
use super::pass::{Pass, PassLimits};
use crate::error::Result;
use crate::roots::PackList;

/// A pack is sparse when less than this share of it is live, in percent.
const LIVE_PERCENT_MIN: u64 = 70;
/// The same share while a mirror or its disk is short of space. It applies only to exact sizes.
const LIVE_PERCENT_MIN_WHEN_SHORT: u64 = 95;
/// Garbage collection is due when the packs exceed their live size at the last collection by this percentage, or when
/// their number has grown by it.
const GROWTH_PERCENT: u64 = 50;
/// Packs below this size, in bytes, are treated as sparse so that they are merged.
const SMALL_PACK_SIZE: u64 = 1 << 20;
/// Maximum live bytes that one step of garbage collection moves, unless a single pack has more. Flushes wait during the
/// step.
const EVACUATED_BYTES_MAX: u64 = 64 << 20;
/// The forwarding tables, which locate moved pages, may use the page cache size divided by this number, in addition to
/// the cache.
const FORWARDS_SHARE: u64 = 2;
/// The live bytes that move before a pack is removed may take the free space divided by this number. The rest is for
/// their ancestors and for flushes.
const MOVED_SPACE_SHARE: u64 = 4;
/// A pass needs free space of at least the size of the packs divided by this number.
const PASS_SPACE_SHARE: u64 = 16;
/// A key range of a pass holds the maximum size of a pack divided by this number, for each [`RANGE_TREE_COUNT`] trees.
/// Each step reads one path of every tree, and that must remain a small part of its work.
const RANGE_SHARE: u64 = 4;
const RANGE_TREE_COUNT: usize = 1024;

/// The garbage collection of packs that is in progress, and the results of the last one.
#[derive(Default)]
pub(super) struct Collector {
    phase: Phase,
    live_bytes: u64,
    pack_count: usize,
    /// The trees that were marked last, with the changes that the collection itself has made to them.
    forest: Option<RootRef>,
    /// The size of the packs at the start of the collection, in bytes.
    start_bytes: u64,
    range_bytes: u64,
    /// Whether a collection was requested since the last one began.
    is_requested: bool,
    /// Whether the present collection was requested.
    is_wanted: bool,
    /// The live share in percent that replaces [`LIVE_PERCENT_MIN`] until the present collection ends.
    live_percent_min: Option<u64>,
    /// The garbage that the last marking has found in each pack, in bytes.
    dead: BTreeMap<PackId, u64>,
}

/// The next step of a collection.
#[derive(Default)]
enum Phase {
    #[default]
    Idle,
    Starting(Purpose),
    /// Marks one state, whose packs are listed.
    Marking(Box<Marking>, PackList, Purpose),
    /// Chooses the method for packs with estimated sizes. The unreached packs have been removed, so their space counts.
    Planning {
        packs: Vec<PackUse>,
        bounds: Vec<Vec<u8>>,
    },
    /// Empties and removes a few packs in each step. The packs have their live bytes, and the sparsest is first.
    Emptying {
        sparse: VecDeque<(PackId, u64)>,
        frames: Option<Live>,
    },
    Moving(Pass),
}

/// The reason for a marking.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// The marking begins a collection.
    First,
    /// The marking lists all live frames, because the disk is too full for a pass.
    Forwarding,
    /// The marking follows a pass that has covered all sparse packs.
    AfterPass,
    /// The marking follows a pass that lacked the space for all sparse packs.
    AfterPartialPass,
}

/// A pack with its length and its live size, in bytes.
#[derive(Clone, Copy)]
struct PackUse {
    id: PackId,
    length: u64,
    live_bytes: u64,
}

impl Collector {
    /// Returns whether a garbage collection of packs is in progress.
    pub(super) fn is_under_way(&self) -> bool {
        !matches!(self.phase, Phase::Idle)
    }

    /// Makes a collection due as soon as the trees differ from those that were marked last.
    pub(super) fn request(&mut self) {
        self.is_requested = true;
    }

    /// Begins a collection that empties the packs with a live share below `live_percent_min`.
    pub(super) fn begin(&mut self, live_percent_min: u64) {
        (self.phase, self.live_percent_min) = (Phase::Starting(Purpose::First), Some(live_percent_min));
    }

    /// Returns the known garbage in the packs of `base`, in bytes.
    pub(super) fn dead_bytes(&self, base: &Base) -> u64 {
        base.packs().keys().filter_map(|id| self.dead.get(id)).sum()
    }

    /// Cancels the garbage collection in progress. Call it after an error, and before installing trees that are not
    /// derived from the current ones.
    pub(super) fn abandon(&mut self) {
        (self.phase, self.forest) = (Phase::Idle, None);
    }

    /// Runs the next step of garbage collection, starting a collection if one is due. Returns the trees that replace
    /// `base` if the step has moved frames or removed packs.
    pub(super) fn step(&mut self, core: &Core, base: &Base) -> Result<Option<Base>> {
        if !self.is_under_way() {
            self.live_percent_min = None;
        }
        let collected = match std::mem::take(&mut self.phase) {
            Phase::Idle if self.is_due(core, base) => self.start(core, base, Purpose::First)?,
            Phase::Idle => None,
            Phase::Starting(purpose) => self.start(core, base, purpose)?,
            Phase::Marking(marking, packs, purpose) => self.mark(core, base, marking, packs, purpose)?,
            Phase::Planning { packs, bounds } => {
                self.phase = self.plan(core, base, &packs, bounds)?;
                None
            }
            Phase::Emptying { sparse, frames } => self.empty(core, base, sparse, frames)?,
            Phase::Moving(pass) => self.advance(core, base, pass)?,
        };
        if let Some(collected) = &collected {
            self.pack_count = collected.packs().len();
            if self.forest == Some(*base.forest().root()) {
                self.forest = Some(*collected.forest().root());
            }
        }
        Ok(collected)
    }

    /// Returns whether garbage collection is due: the packs have grown enough since the last collection, or space is
    /// wanted and a collection can find some. That is so after a flush, and after a collection that has gained space.
    pub(super) fn is_due(&self, core: &Core, base: &Base) -> bool {
        let grown_bytes = base.stored_bytes().saturating_sub(self.live_bytes + self.live_bytes * GROWTH_PERCENT / 100);
        let pack_count = self.pack_count as u64;
        let new_packs = (base.packs().len() as u64).saturating_sub(pack_count);
        let is_new = self.forest != Some(*base.forest().root()) || base.stored_bytes() < self.start_bytes;
        core.config.collect_bytes_min < grown_bytes
            || core.config.collect_packs_min.max(pack_count * GROWTH_PERCENT / 100) <= new_packs
            || (is_new && (self.is_requested || core.is_short_of_space()))
    }

    /// Begins to mark the state `base`.
    fn start(&mut self, core: &Core, base: &Base, purpose: Purpose) -> Result<Option<Base>> {
        let (forest, config) = (*base.forest().root(), &core.config);
        let roots: Vec<_> = roots_of(base.forest())?.into_iter().map(|(_, root)| root).chain([forest]).collect();
        (self.forest, self.pack_count) = (Some(forest), base.packs().len());
        if purpose == Purpose::First {
            (self.start_bytes, self.is_wanted) = (base.stored_bytes(), std::mem::take(&mut self.is_requested));
        }
        let range_bytes = u64::from(config.pack_bytes_max).div_ceil(RANGE_SHARE);
        self.range_bytes = range_bytes * roots.len().div_ceil(RANGE_TREE_COUNT) as u64;
        let fitting = config.collect_frames_max.min(config.page_cache_bytes / MarkLimits::FRAME_SIZE);
        let frames_max = if purpose == Purpose::Forwarding { usize::MAX } else { fitting };
        let marking = Marking::new(&roots, MarkLimits { frames_max, range_bytes: self.range_bytes });
        self.mark(core, base, Box::new(marking), base.packs().clone(), purpose)
    }

    /// Continues a marking. At its end, removes the unreached ones of the marked state's `packs`.
    fn mark(
        &mut self,
        core: &Core,
        base: &Base,
        mut marking: Box<Marking>,
        packs: PackList,
        purpose: Purpose,
    ) -> Result<Option<Base>> {
        if !marking.step(base.ground().packs.as_ref(), core.config.collect_step_pages)? {
            self.phase = Phase::Marking(marking, packs, purpose);
            return Ok(None);
        }
        let Marked { mut sizes, frames, bounds } = marking.finish();
        self.live_bytes = sizes.values().sum();
        let dead = |pack: PackUse| (pack.id, pack.length.saturating_sub(pack.live_bytes));
        self.dead = pack_uses(&packs, &sizes).into_iter().map(dead).collect();
        if frames.is_some() {
            let is_short = self.is_wanted || core.is_short_of_space();
            let live_min = if is_short { LIVE_PERCENT_MIN_WHEN_SHORT } else { LIVE_PERCENT_MIN };
            let live_min = live_min.max(self.live_percent_min.unwrap_or(0));
            return self.empty(core, base, sparse_packs(&pack_uses(&packs, &sizes), live_min, 1).into(), frames);
        }
        if Bug::PackDeletedByEstimate.is_injected() {
            sizes.retain(|_, size| 0 < *size);
        }
        let (reached, unreached): (PackList, PackList) = packs.into_iter().partition(|(id, _)| sizes.contains_key(id));
        let released = if unreached.is_empty() { None } else { Some(release(base, &unreached.into_keys().collect())?) };
        let has_shrunk = released.as_ref().is_some_and(|released| released.stored_bytes() < self.start_bytes);
        self.phase = match purpose {
            Purpose::First => Phase::Planning { packs: pack_uses(&reached, &sizes), bounds },
            // Each collection of such a series must gain space, so the series ends.
            Purpose::AfterPartialPass if has_shrunk => Phase::Starting(Purpose::First),
            Purpose::AfterPass | Purpose::AfterPartialPass | Purpose::Forwarding => Phase::Idle,
        };
        Ok(released)
    }

    /// Returns the phase that empties the sparse ones of `packs`, whose live sizes are estimates.
    fn plan(&self, core: &Core, base: &Base, packs: &[PackUse], bounds: Vec<Vec<u8>>) -> Result<Phase> {
        let space = core.mirrors.measure_least_space();
        let live_min = self.live_percent_min.unwrap_or(LIVE_PERCENT_MIN);
        let largest = packs.iter().map(|pack| pack.length).fold(self.range_bytes, u64::max);
        if space < base.stored_bytes() / PASS_SPACE_SHARE || space / MOVED_SPACE_SHARE < largest {
            // These methods are slow, but remove packs in each step. New addresses for shared pages could take more
            // space than that frees, so forwarding is preferred, whatever memory its lists need.
            return Ok(match forwards(core, base)? {
                true => Phase::Starting(Purpose::Forwarding),
                false => Phase::Emptying { sparse: sparse_packs(packs, live_min, 1).into(), frames: None },
            });
        }
        // Each step of a pass can write two small packs.
        let sparse = sparse_packs(packs, live_min, 2 * (bounds.len() + 1));
        if sparse.is_empty() {
            return Ok(Phase::Idle);
        }
        let limits = PassLimits { budget: space / 2, range_bytes: self.range_bytes };
        Ok(Phase::Moving(Pass::new(base, &sparse, bounds, limits)))
    }

    /// Runs the next step of `pass`. The pass is cut short if the disk has filled up for another reason.
    fn advance(&mut self, core: &Core, base: &Base, mut pass: Pass) -> Result<Option<Base>> {
        if core.mirrors.measure_least_space() < base.stored_bytes() / (4 * PASS_SPACE_SHARE) {
            self.phase = Phase::Starting(Purpose::First);
            return Ok(None);
        }
        let moved = pass.step(base, &core.storage)?;
        if moved.is_some() {
            CoveragePoint::PackRangeMoved.note();
        }
        self.phase = match (pass.has_ended(), pass.is_partial()) {
            (false, _) => Phase::Moving(pass),
            (true, false) => Phase::Starting(Purpose::AfterPass),
            (true, true) => Phase::Starting(Purpose::AfterPartialPass),
        };
        Ok(moved)
    }

    /// Empties and removes the first of the `sparse` packs. Forwarding needs the live `frames`.
    fn empty(
        &mut self,
        core: &Core,
        base: &Base,
        mut sparse: VecDeque<(PackId, u64)>,
        mut frames: Option<Live>,
    ) -> Result<Option<Base>> {
        if sparse.is_empty() {
            return Ok(None);
        }
        let room = core.mirrors.measure_least_space() / MOVED_SPACE_SHARE;
        // A copy that fills one mirror but fits on another would retire the first. An eighth is for ancestors.
        let available = core.mirrors.least_available();
        while sparse.pop_front_if(|(_, live_bytes)| available < *live_bytes + *live_bytes / 8).is_some() {}
        // Any two small packs must fit into one step, or they would be copied again and again without being merged.
        let bytes_max = if core.is_short_of_space() { 2 * SMALL_PACK_SIZE } else { EVACUATED_BYTES_MAX.min(room) };
        let batch = next_batch(&mut sparse, bytes_max.min(available / 2));
        if batch.is_empty() {
            return Ok(None);
        }
        let take = |frames: &mut Live| -> Live {
            batch.iter().map(|pack| (*pack, frames.remove(pack).unwrap_or_default())).collect()
        };
        let collected = match frames.as_mut().map(take) {
            Some(emptied) if forwards(core, base)? => forward(base, &emptied, &core.storage)?,
            Some(_) | None => evacuate(base, &batch, &core.storage)?,
        };
        if !sparse.is_empty() {
            self.phase = Phase::Emptying { sparse, frames };
        }
        Ok(Some(collected))
    }
}

/// Takes the next packs to empty: one sparse pack, and further packs while their combined live size is at most
/// `bytes_max`. On a full disk, the space freed by one pack is needed to empty the next.
fn next_batch(sparse: &mut VecDeque<(PackId, u64)>, bytes_max: u64) -> BTreeSet<PackId> {
    let (mut batch, mut moved) = (BTreeSet::new(), 0);
    while let Some((pack, size)) = sparse.pop_front_if(|(_, size)| batch.is_empty() || moved + *size <= bytes_max) {
        moved += size;
        batch.insert(pack);
    }
    batch
}

/// Returns whether moved pages should keep their addresses through forwarding. Forwarding costs memory, and is
/// worthwhile only if trees share pages.
fn forwards(core: &Core, base: &Base) -> Result<bool> {
    let size: u64 = base.ground().packs.forward_lists().iter().map(|list| u64::from(list.address.length)).sum();
    let has_room = size < core.config.page_cache_bytes as u64 / FORWARDS_SHARE;
    Ok(has_room && level::LASTING_ADDRESSES <= base.level()? && !nearest_relatives(core.current().as_ref())?.is_empty())
}

fn pack_uses(packs: &PackList, sizes: &BTreeMap<PackId, u64>) -> Vec<PackUse> {
    let live_bytes = |id| sizes.get(id).copied().unwrap_or(0);
    packs.iter().map(|(id, pack)| PackUse { id: *id, length: pack.length, live_bytes: live_bytes(id) }).collect()
}

/// Returns the packs to empty, with their live bytes: sparse packs by ascending live share, then small packs. Merging
/// can leave `small_count` small packs, so it is omitted unless there are more.
fn sparse_packs(packs: &[PackUse], live_percent_min: u64, small_count: usize) -> Vec<(PackId, u64)> {
    let percent = |pack: &PackUse| pack.live_bytes * 100 / pack.length.max(1);
    let (mut sparse, mut small): (Vec<PackUse>, Vec<PackUse>) =
        packs.iter().partition(|pack| percent(pack) < live_percent_min);
    small.retain(|pack| pack.length < SMALL_PACK_SIZE);
    if small.len() <= small_count {
        small.clear();
    }
    sparse.sort_unstable_by_key(|pack| (percent(pack), pack.id));
    sparse.into_iter().chain(small).map(|pack| (pack.id, pack.live_bytes)).collect()
}
