//! The schedule of injected faults.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

/// The way in which a call to the simulated file system fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The device reports an error (`EIO`).
    Io,
    /// The device is full (`ENOSPC`). Calls that need no space still succeed.
    NoSpace,
    /// The simulated machine stops at this file system call. The call and every later one fail without effect, until
    /// the test simulates the power failure.
    Crash,
}

impl From<Failure> for io::Error {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Io | Failure::Crash => Errno::IO.into(),
            Failure::NoSpace => Errno::NOSPC.into(),
        }
    }
}

#[derive(Default)]
pub(super) struct Faults {
    calls: u64,
    planned: BTreeMap<u64, Failure>,
    failing: BTreeMap<PathBuf, Failure>,
    hanging: BTreeSet<PathBuf>,
    capacities: BTreeMap<PathBuf, u64>,
    /// The roots of the simulated file systems that do not support `fallocate`.
    unreserving: BTreeSet<PathBuf>,
    /// Whether files open for direct I/O, and then fail each read and write.
    pub(super) refuses_direct_io: bool,
    fails_syncs: bool,
    crashed: bool,
}

impl Faults {
    pub(super) fn calls(&self) -> u64 {
        self.calls
    }

    /// Counts a file system call on `path`, and returns the failure to inject, if any.
    pub(super) fn count_call(&mut self, path: &Path) -> Option<Failure> {
        let planned = self.planned.remove(&self.calls);
        self.calls += 1;
        self.crashed |= planned == Some(Failure::Crash);
        if self.crashed {
            return Some(Failure::Crash);
        }
        planned
            .or_else(|| self.failing.iter().find(|(prefix, _)| path.starts_with(prefix)).map(|(_, failure)| *failure))
    }

    pub(super) fn has_crashed(&self) -> bool {
        self.crashed
    }

    pub(super) fn plan(&mut self, call: u64, failure: Failure) {
        self.planned.insert(call, failure);
    }

    pub(super) fn cancel(&mut self) {
        self.planned.clear();
    }

    pub(super) fn fail_path(&mut self, prefix: &Path, failure: Failure) {
        self.failing.insert(prefix.to_path_buf(), failure);
    }

    pub(super) fn fail_syncs(&mut self) {
        self.fails_syncs = true;
    }

    /// Returns the failure to inject into a file sync that would otherwise succeed.
    pub(super) fn of_sync(&self) -> Option<Failure> {
        self.fails_syncs.then_some(Failure::Io)
    }

    pub(super) fn heal_path(&mut self, prefix: &Path) {
        self.failing.remove(prefix);
    }

    pub(super) fn hang(&mut self, prefix: &Path) {
        self.hanging.insert(prefix.to_path_buf());
    }

    pub(super) fn release(&mut self, prefix: &Path) {
        self.hanging.remove(prefix);
    }

    pub(super) fn hangs(&self, path: &Path) -> bool {
        self.hanging.iter().any(|prefix| path.starts_with(prefix))
    }

    pub(super) fn set_capacity(&mut self, prefix: &Path, bytes: u64) {
        self.capacities.insert(prefix.to_path_buf(), bytes);
    }

    pub(super) fn reserve_nothing(&mut self, prefix: &Path) {
        self.unreserving.insert(prefix.to_path_buf());
    }

    pub(super) fn reserves_nothing(&self, path: &Path) -> bool {
        self.unreserving.iter().any(|prefix| path.starts_with(prefix))
    }

    /// Returns the root and capacity of the innermost size-limited device that holds `path`.
    pub(super) fn capacity(&self, path: &Path) -> Option<(&Path, u64)> {
        let holders = self.capacities.iter().filter(|(prefix, _)| path.starts_with(prefix));
        let nearest = holders.max_by_key(|(prefix, _)| prefix.components().count());
        nearest.map(|(prefix, bytes)| (prefix.as_path(), *bytes))
    }

    /// Clears the injected faults that end with the process. Failed paths and capacity limits are device properties and
    /// persist.
    pub(super) fn restart(&mut self) {
        self.cancel();
        self.hanging.clear();
        self.fails_syncs = false;
        self.crashed = false;
    }
}
