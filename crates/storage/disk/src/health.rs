//! The service state and the counters of a disk.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use env::Watch;
use parking_lot::{Mutex, MutexGuard};

use crate::report::DiskState;
use crate::{Error, Result};

/// Number of consecutive failed write batches that takes the disk out of service.
const STRIKES_IN_ROW_MAX: u32 = 3;
/// Total number of failed write batches, consecutive or not, that takes the disk out of service.
const STRIKES_MAX: u32 = 16;

/// The service state of the disk. Any worker that encounters a failure updates it.
pub(crate) struct Health {
    path: PathBuf,
    /// The deadline of the disk's calls. The disk has failed once it is missed.
    pub(crate) watch: Watch,
    state: Mutex<Condition>,
}

struct Condition {
    state: DiskState,
    strikes_in_row: u32,
    strikes: u32,
}

impl Health {
    pub(crate) fn new(path: PathBuf, watch: Watch) -> Self {
        let condition = Condition { state: DiskState::InService, strikes_in_row: 0, strikes: 0 };
        Self { path, watch, state: Mutex::new(condition) }
    }

    fn condition(&self) -> MutexGuard<'_, Condition> {
        let mut condition = self.state.lock();
        if self.watch.is_missed() {
            condition.fail(&self.path, &self.watch.error().to_string());
        }
        condition
    }

    pub(crate) fn state(&self) -> DiskState {
        self.condition().state.clone()
    }

    /// Returns an error if the disk has failed or is closed.
    pub(crate) fn require_service(&self) -> Result<()> {
        match &self.condition().state {
            DiskState::InService | DiskState::Suspect { .. } => Ok(()),
            DiskState::Failed { reason } => Err(Error::Failed { path: self.path.clone(), reason: reason.clone() }),
            DiskState::Closed => Err(Error::Closed),
        }
    }

    /// Records a failed write batch. The disk becomes suspect, or fails if a limit is reached.
    pub(crate) fn strike(&self, reason: &str) {
        let mut condition = self.condition();
        condition.strikes_in_row += 1;
        condition.strikes += 1;
        let is_hopeless = STRIKES_IN_ROW_MAX <= condition.strikes_in_row || STRIKES_MAX <= condition.strikes;
        if is_hopeless {
            condition.fail(&self.path, reason);
        } else if condition.state == DiskState::InService {
            tracing::warn!(disk = %self.path.display(), reason, "disk is suspect");
            condition.state = DiskState::Suspect { reason: reason.to_owned() };
        }
    }

    /// Records a successful batch, which returns a suspect disk to normal service.
    pub(crate) fn clear(&self) {
        let mut condition = self.condition();
        condition.strikes_in_row = 0;
        if matches!(condition.state, DiskState::Suspect { .. }) {
            tracing::info!(disk = %self.path.display(), "disk is in service again");
            condition.state = DiskState::InService;
        }
    }

    /// Takes the disk out of service until it is reopened, and returns the corresponding error.
    pub(crate) fn fail(&self, reason: &str) -> Error {
        self.condition().fail(&self.path, reason);
        Error::Failed { path: self.path.clone(), reason: reason.to_owned() }
    }

    pub(crate) fn close(&self) {
        let mut condition = self.condition();
        if !matches!(condition.state, DiskState::Failed { .. }) {
            condition.state = DiskState::Closed;
        }
    }
}

impl Condition {
    fn fail(&mut self, path: &Path, reason: &str) {
        if matches!(self.state, DiskState::InService | DiskState::Suspect { .. }) {
            tracing::error!(disk = %path.display(), reason, "disk is out of service");
            self.state = DiskState::Failed { reason: reason.to_owned() };
        }
    }
}

/// The activity and error counters of a disk; see `Stats` for their meaning.
#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) appends: Counter,
    pub(crate) appended_bytes: Counter,
    /// Records written, including tombstones and compaction copies.
    pub(crate) records: Counter,
    pub(crate) deletes: Counter,
    pub(crate) syncs: Counter,
    pub(crate) reads: Counter,
    pub(crate) read_bytes: Counter,
    pub(crate) corrupt_blocks: Counter,
    pub(crate) io_errors: Counter,
    pub(crate) compacted_extents: Counter,
    pub(crate) copied_bytes: Counter,
    pub(crate) scrubbed_bytes: Counter,
}

/// A monotonically increasing counter.
#[derive(Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    pub(crate) fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
