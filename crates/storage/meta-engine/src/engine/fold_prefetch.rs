//! [`FoldPrefetch`]: prefetches the pages that a flush is about to rewrite.
//!
//! A flush rewrites more pages than the cache holds, and some that apply has never read, such as the leaves of bodies.

use std::sync::Arc;

use bytes::Bytes;
use meta::TreeId;
use prolly::Progress;

use super::base::Base;
use crate::error::Error;
use crate::overlay::Overlay;
use crate::prefetch::{Lookahead, Prefetcher, Priority, Work};

/// The number of consecutive keys in one job. Neighbouring keys often share their pages.
const JOB_KEYS: usize = 4;

/// The lookaheads of one flush. Trees are identified by their number in the order of [`Overlay::trees`].
pub(super) struct FoldPrefetch<'a> {
    base: &'a Arc<Base>,
    overlay: &'a Overlay,
    trees: Vec<TreeId>,
    /// The jobs for the first keys of the next trees. They matter if many buckets have a few changes each.
    across: Lookahead<usize>,
    /// The jobs within the current tree. A position consists of the tree, the level, and the last edit of the job.
    within: Lookahead<(usize, u8, usize)>,
}

impl<'a> FoldPrefetch<'a> {
    pub(super) fn new(prefetcher: &Arc<Prefetcher>, base: &'a Arc<Base>, overlay: &'a Overlay) -> Self {
        Self {
            base,
            overlay,
            trees: overlay.trees().map(|(id, _)| *id).collect(),
            across: Lookahead::new(prefetcher.clone(), Priority::Flush),
            within: Lookahead::new(prefetcher.clone(), Priority::Flush),
        }
    }

    /// Records that the flush begins with tree `number`.
    pub(super) fn reach_tree(&mut self, number: usize) {
        self.across.reach(number, |last| {
            self.trees.iter().enumerate().skip(last + 1).find_map(|(next, id)| {
                let changes = self.overlay.tree(*id)?;
                let keys = changes.changes.iter().take(JOB_KEYS).map(|(key, _)| key.clone()).collect();
                Some((next, job(self.base, changes.underlay.of(*id)?, 0, keys)))
            })
        });
    }

    /// Records the `progress` of the flush in tree `number`, whose old pages are those of the durable tree `below`.
    pub(super) fn reach_edit(&mut self, number: usize, below: TreeId, progress: &Progress<'_>) {
        let Progress { level, merged_count, key } = *progress;
        self.within.reach((number, level, merged_count), |(_, _, last)| {
            let keys: Vec<Bytes> = (last + 1..).take(JOB_KEYS).map_while(key).map(Bytes::copy_from_slice).collect();
            let position = (number, level, last + keys.len());
            (!keys.is_empty()).then(|| (position, job(self.base, below, level, keys)))
        });
    }
}

/// Returns a job that reads the pages of `tree` that would hold `keys`, from the root down to `level`.
fn job(base: &Arc<Base>, tree: TreeId, level: u8, keys: Vec<Bytes>) -> Work {
    let base = base.clone();
    Box::new(move |budget| {
        keys.iter().try_for_each(|key| {
            budget.charge()?;
            Ok(base.tree(tree)?.load_path(key, level).map_err(Error::from)?)
        })
    })
}
