//! [`Pass`]: finds the unreferenced candidates of one range, in one view of the metadata.

use std::sync::Arc;

use meta::View;
use meta::query::{self, Reference, ReferenceScan};
use meta::record::Hlc;

use super::ScanError;
use super::runs::{Merge, Runs};

/// Maximum number of references in a batch, which one command retires.
const BATCH_LENGTH_MAX: usize = 1000;

/// Candidates that no record references.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The log clock of the state in which they are unreferenced.
    pub(crate) seen: Hlc,
    /// The candidates, in ascending order.
    pub(crate) references: Vec<Reference>,
}

/// One pass over all records. It marks by collecting their references, and sweeps by merging these with the candidates.
pub(super) struct Pass {
    /// The state whose references are read.
    view: Arc<dyn View>,
    /// The state whose candidates are read. It is the same state, unless a bug is injected.
    pub(super) candidates: Arc<dyn View>,
    seen: Hlc,
    /// The lowest candidate that has not been checked.
    next: Reference,
    phase: Phase,
}

#[expect(clippy::large_enum_variant, reason = "there is one pass at a time, and it is boxed")]
enum Phase {
    Marking { scan: ReferenceScan, runs: Runs },
    Sweeping { merge: Merge, unreferenced: Vec<Reference> },
}

/// The continuation after a step of a pass.
pub(super) enum Sequel {
    /// The pass has further steps.
    Step(Box<Pass>),
    /// The pass has narrowed its range. Another pass must start at this candidate.
    Rest(Reference),
    /// The pass has given up, because a mirror needs the space of its scratch file. It has checked no candidate.
    Yielded,
    /// All candidates have been checked.
    End,
}

impl Pass {
    /// Starts a pass for the candidates from `from` on. `runs` must start there too. Blocks.
    pub(super) fn begin(view: Arc<dyn View>, from: Reference, runs: Runs) -> Result<Self, ScanError> {
        let scan = ReferenceScan::begin(view.as_ref())?;
        Ok(Self { candidates: view.clone(), view, seen: scan.seen(), next: from, phase: Phase::Marking { scan, runs } })
    }

    /// Returns the log clock of the scanned state.
    pub(super) fn seen(&self) -> Hlc {
        self.seen
    }

    /// Reads up to `limit` records or candidates, and returns a batch that may be empty. Blocks. The scratch file is
    /// deleted unless the pass has further steps.
    pub(super) fn step(mut self, limit: usize) -> Result<(Batch, Sequel), ScanError> {
        let seen = self.seen;
        let batch = |references| Batch { seen, references };
        match self.phase {
            Phase::Marking { mut scan, mut runs } => {
                if runs.crowds_mirror() {
                    return Ok((batch(Vec::new()), Sequel::Yielded));
                }
                let mut found = Vec::new();
                let has_more = scan.step(self.view.as_ref(), limit, &mut found)?;
                found.into_iter().for_each(|reference| runs.insert(reference));
                self.phase = if has_more {
                    Phase::Marking { scan, runs }
                } else {
                    Phase::Sweeping { merge: runs.finish(), unreferenced: Vec::new() }
                };
                Ok((batch(Vec::new()), Sequel::Step(Box::new(self))))
            }
            Phase::Sweeping { ref mut merge, ref mut unreferenced } => {
                let Some(next) = sweep(self.candidates.as_ref(), self.next, limit, merge, unreferenced)? else {
                    return Ok((batch(std::mem::take(unreferenced)), Sequel::End));
                };
                if merge.until().is_some_and(|until| until <= next) {
                    return Ok((batch(std::mem::take(unreferenced)), Sequel::Rest(next)));
                }
                let is_full = unreferenced.len() == BATCH_LENGTH_MAX;
                let references = if is_full { std::mem::take(unreferenced) } else { Vec::new() };
                self.next = next;
                Ok((batch(references), Sequel::Step(Box::new(self))))
            }
        }
    }
}

/// Checks up to `limit` candidates from `from` on, and adds those that no run has to `unreferenced`. Stops at the end
/// of the merge's range, and when the batch is full. Returns the first candidate that was not checked.
fn sweep(
    view: &dyn View,
    from: Reference,
    limit: usize,
    merge: &mut Merge,
    unreferenced: &mut Vec<Reference>,
) -> Result<Option<Reference>, ScanError> {
    for (count, candidate) in query::candidates(view, from)?.enumerate() {
        let candidate = candidate?;
        let is_beyond = merge.until().is_some_and(|until| until <= candidate);
        if is_beyond || count == limit || unreferenced.len() == BATCH_LENGTH_MAX {
            return Ok(Some(candidate));
        }
        if !merge.contains(candidate)? {
            unreferenced.push(candidate);
        }
    }
    Ok(None)
}
