//! [`WarmestClasses`]: finds the writes that are warmer than all their records (decision 0018).
//!
//! A pass sorts pairs of a write id and a class. The first pair of each write then has its warmest class.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use meta::View;
use meta::command::TransitionWrites;
use meta::query::{self, ClassScan};
use meta::record::{Hlc, StorageClass, WriteId};

use super::runs::{Merge, Runs};
use super::scratch::Encoded;
use super::{ScanError, scratch_directories, sorting_space};
use crate::store::Store;

/// Maximum number of writes in one command.
const BATCH_LENGTH_MAX: usize = 1000;

/// A scan for the warmest class of each write, which its owner drives step by step.
pub(crate) struct WarmestClasses {
    store: Store,
    /// The directories that may get a scratch file.
    directories: Vec<PathBuf>,
    /// The lowest write that has not been checked; `None` at the end.
    next: Option<WriteId>,
    pass: Option<Box<Pass>>,
}

/// One pass over all records of one view.
struct Pass {
    view: Arc<dyn View>,
    seen: Hlc,
    phase: Phase,
}

#[expect(clippy::large_enum_variant, reason = "there is one pass at a time, and it is boxed")]
enum Phase {
    Collecting { scan: ClassScan, runs: Runs },
    Comparing(Merge),
}

/// The result of a step of a pass.
struct Step {
    classes: BTreeMap<WriteId, StorageClass>,
    next: Option<WriteId>,
    /// The pass, if it has further steps.
    pass: Option<Box<Pass>>,
    /// Whether the pass has given up, because a mirror needs the space of its scratch file.
    has_yielded: bool,
}

impl WarmestClasses {
    /// Creates a scan that writes no scratch file into the directories `avoided`.
    pub(crate) fn new(store: Store, avoided: &[PathBuf]) -> Self {
        Self { directories: scratch_directories(&store, avoided), store, next: Some(WriteId(0)), pass: None }
    }

    /// Does a bounded amount of work, and returns a command that may have no writes. Returns `None` at the end.
    pub(crate) async fn step(&mut self) -> Result<Option<TransitionWrites>, ScanError> {
        let Some(from) = self.next else { return Ok(None) };
        let pass = match self.pass.take() {
            Some(pass) => pass,
            None => self.begin_pass(from).await?,
        };
        let (seen, limit) = (pass.seen, self.store.config().scan_step_size.max(1));
        let step = self.store.env().blocking(move || pass.step(from, limit)).await?;
        if step.has_yielded {
            self.directories.clear();
        }
        (self.next, self.pass) = (step.next, step.pass);
        Ok(Some(TransitionWrites { seen, classes: step.classes }))
    }

    async fn begin_pass(&mut self, from: WriteId) -> Result<Box<Pass>, ScanError> {
        let (run_size, space) = sorting_space(&self.store, self.directories.clone());
        let now = self.store.cluster().confirmed_time();
        let view = self.store.metadata().read().await.map_err(ScanError::Unavailable)?.view;
        let begin = move || -> Result<Box<Pass>, ScanError> {
            let scan = ClassScan::begin(view.as_ref(), now)?;
            let runs = Runs::of_encoded(encode(from, StorageClass::Standard), run_size, space);
            Ok(Box::new(Pass { view, seen: scan.seen(), phase: Phase::Collecting { scan, runs } }))
        };
        self.store.env().blocking(begin).await
    }
}

impl Pass {
    /// Reads up to `limit` records, or checks up to `limit` writes from `from` on. Blocks.
    fn step(mut self, from: WriteId, limit: usize) -> Result<Step, ScanError> {
        let mut step = Step { classes: BTreeMap::new(), next: Some(from), pass: None, has_yielded: false };
        match self.phase {
            Phase::Collecting { mut scan, mut runs } => {
                if runs.crowds_mirror() {
                    return Ok(Step { has_yielded: true, ..step });
                }
                let mut found = Vec::new();
                let has_more = scan.step(self.view.as_ref(), limit, &mut found)?;
                found.into_iter().for_each(|(write_id, class)| runs.insert_encoded(encode(write_id, class)));
                self.phase = if has_more { Phase::Collecting { scan, runs } } else { Phase::Comparing(runs.finish()) };
            }
            Phase::Comparing(ref mut merge) => {
                for _ in 0..limit.min(BATCH_LENGTH_MAX) {
                    let Some(next) = step.next else { return Ok(step) };
                    let Some([id @ .., number]) = merge.first_from(encode(next, StorageClass::Standard))? else {
                        return Ok(Step { next: step.next.filter(|_| merge.is_narrowed()), ..step });
                    };
                    let write_id = WriteId(u128::from_be_bytes(id));
                    let warmest = StorageClass::from_number(number).unwrap_or_default();
                    if warmest != StorageClass::Standard
                        && query::write_entry(self.view.as_ref(), write_id)?.is_some_and(|it| it.class < warmest)
                    {
                        step.classes.insert(write_id, warmest);
                    }
                    step.next = write_id.0.checked_add(1).map(WriteId);
                }
            }
        }
        Ok(Step { pass: Some(Box::new(self)), ..step })
    }
}

/// Returns an encoding that is ordered by write, and then from warm to cold.
fn encode(write_id: WriteId, class: StorageClass) -> Encoded {
    let mut encoded = [class.number(); size_of::<Encoded>()];
    encoded[..size_of::<u128>()].copy_from_slice(&write_id.0.to_be_bytes());
    encoded
}
