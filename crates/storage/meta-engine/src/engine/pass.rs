//! [`Pass`]: moves the live frames of many packs in one traversal of the trees, by key ranges (decision 0014).
//!
//! A pass deletes nothing, so a flaw in it can only waste space.

use std::collections::VecDeque;

use prolly::PackId;
use prolly::collect::KeyRange;

use super::base::Base;
use super::fold::relocate_range;
use crate::error::Result;
use crate::packs::MirroredPacks;

/// For each byte that flushes have written since its last step, a pass covers this many live bytes. It thus ends before
/// the flushes have added a quarter of the live size, even if one runs between any two steps.
const PACE_FACTOR: u64 = 4;

/// The sizes that bound a [`Pass`], in bytes.
#[derive(Clone, Copy)]
pub(super) struct PassLimits {
    /// The bytes that the pass may write.
    pub(super) budget: u64,
    /// The live bytes in one key range.
    pub(super) range_bytes: u64,
}

/// A pass that is in progress.
pub(super) struct Pass {
    /// The packs to empty, sparsest first.
    victims: Vec<PackId>,
    is_partial: bool,
    /// The remaining bounds between the key ranges, in descending order, and their number at the start.
    bounds: VecDeque<Vec<u8>>,
    bound_count: usize,
    /// The last key of the next range. The first range has none.
    last_key: Option<Vec<u8>>,
    has_ended: bool,
    limits: PassLimits,
    written: u64,
    /// The size of all packs after the last step.
    stored_bytes: u64,
}

impl Pass {
    /// Plans a pass for the first of the `sparse` packs, each with its live bytes. Half of the budget is left for the
    /// ancestors of the moved frames, and for errors of the estimates.
    pub(super) fn new(base: &Base, sparse: &[(PackId, u64)], bounds: Vec<Vec<u8>>, limits: PassLimits) -> Self {
        let (mut victims, mut moved) = (Vec::new(), 0);
        for (pack, size) in sparse {
            moved += size;
            if limits.budget / 2 < moved && !victims.is_empty() {
                break;
            }
            victims.push(*pack);
        }
        Self {
            is_partial: victims.len() < sparse.len(),
            victims,
            bound_count: bounds.len(),
            bounds: bounds.into(),
            last_key: None,
            has_ended: false,
            limits,
            written: 0,
            stored_bytes: base.stored_bytes(),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Returns whether the budget has left sparse packs out.
    pub(super) fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Moves the victims' frames of the next key ranges. Returns the trees that replace `base`, if any frame has moved.
    pub(super) fn step(&mut self, base: &Base, storage: &MirroredPacks) -> Result<Option<Base>> {
        let flushed = base.stored_bytes().saturating_sub(self.stored_bytes);
        let skipped = usize::try_from(PACE_FACTOR * flushed / self.limits.range_bytes).unwrap_or(usize::MAX);
        self.bounds.drain(..skipped.min(self.bounds.len()));
        let after = self.bounds.pop_front();
        let range = KeyRange { after: after.as_deref(), last: self.last_key.as_deref() };
        let moved = relocate_range(base, &self.victims.iter().copied().collect(), range, storage)?;
        self.stored_bytes = moved.as_ref().unwrap_or(base).stored_bytes();
        let written = self.stored_bytes - base.stored_bytes();
        (self.has_ended, self.last_key) = (after.is_none(), after);
        if !self.has_ended {
            self.keep_budget(written, skipped as u64 + 1);
        }
        Ok(moved)
    }

    /// Accounts for a step that has `written` bytes in `range_count` ranges. Gives up the denser half of the victims if
    /// the pass writes too fast, so that the others are still emptied. Ends the pass if its budget is spent.
    fn keep_budget(&mut self, written: u64, range_count: u64) {
        self.written += written;
        let (half, done) = (self.limits.budget / 2, (self.bound_count - self.bounds.len()) as u64);
        let allowance = half / (self.bound_count as u64 + 1);
        let is_too_fast = half + allowance * done < self.written && allowance * range_count < written;
        if is_too_fast {
            self.victims.truncate(self.victims.len().div_ceil(2));
        }
        self.has_ended = self.limits.budget < self.written;
        self.is_partial |= is_too_fast || self.has_ended;
    }
}
