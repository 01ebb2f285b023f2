//! Deadlines for the calls to storage directories (`docs/decisions/0045-full-and-slow-disks.md`).
//!
//! A system call cannot be cancelled, so a thread that waits for a hung disk is given up. The [`Watchdog`] counts the
//! age of the oldest call on each disk (`device`). By default, a call runs on a helper thread (`helper`), and its
//! caller gets an error when the disk misses the deadline. A worker that serves only one disk makes its calls itself
//! ([`Files::dedicate`]), and its owner stops waiting for it ([`Watch`]).
//!
//! Invariant: after a missed deadline, no call reaches the disk and no lock on it is released until all calls in
//! progress have returned.

mod device;
mod files;
mod helper;

pub use device::{Call, Watch};

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::RwLock;

use self::device::Device;
use self::files::WatchedFiles;
use super::Files;

/// The owner of the deadlines of all disks. Clones share their state.
///
/// It measures time in ticks. A pause of the whole process is therefore one tick, however long it lasts.
#[derive(Clone)]
pub struct Watchdog(Arc<Disks>);

struct Disks {
    deadline_ticks: u64,
    has_helpers: bool,
    /// The disks by their absolute paths. A disk can have several.
    by_path: RwLock<BTreeMap<PathBuf, Arc<Device>>>,
    tick: AtomicU64,
    miss_count: AtomicU64,
}

impl Watchdog {
    /// The interval at which [`Watchdog::tick`] is to be called.
    pub const TICK: Duration = Duration::from_secs(1);
    /// The time that a server allows for one call. It exceeds the time in which a hard disk spins up.
    pub const DEADLINE: Duration = Duration::from_secs(30);

    /// Creates a watchdog that allows each call the whole seconds of `deadline`.
    pub fn new(deadline: Duration) -> Self {
        Self(Arc::new(Disks { has_helpers: true, ..Disks::new(deadline) }))
    }

    /// Creates a watchdog that starts no threads. The calls must not block, and [`Watch::begin`] simulates those that
    /// do.
    pub fn simulated(deadline: Duration) -> Self {
        Self(Arc::new(Disks::new(deadline)))
    }

    /// Returns `lower` with deadlines for the directories that are passed to [`Files::watch`].
    pub fn files(&self, lower: Arc<dyn Files>) -> Arc<dyn Files> {
        Arc::new(WatchedFiles::new(self.0.clone(), lower))
    }

    /// Makes all calls in progress one tick older.
    pub fn tick(&self) {
        let tick = self.0.tick.fetch_add(1, Ordering::Relaxed) + 1;
        self.0.by_path.read().values().for_each(|device| device.advance(tick, &self.0.miss_count));
    }
}

impl Disks {
    fn new(deadline: Duration) -> Self {
        Self {
            deadline_ticks: deadline.as_secs(),
            has_helpers: false,
            by_path: RwLock::default(),
            tick: AtomicU64::new(0),
            miss_count: AtomicU64::new(0),
        }
    }

    /// Returns the disk in `directory`, which is watched from now on.
    fn add(&self, directory: &Path) -> Arc<Device> {
        let new = || Arc::new(Device::new(directory, self.deadline_ticks, self.tick.load(Ordering::Relaxed)));
        self.by_path.write().entry(absolute(directory).into_owned()).or_insert_with(new).clone()
    }

    /// Records that `other` is a further path of the disk in `directory`, if there is one.
    fn add_alias(&self, directory: &Path, other: &Path) {
        let mut by_path = self.by_path.write();
        if let Some(device) = by_path.get(absolute(directory).as_ref()).cloned() {
            by_path.entry(other.to_path_buf()).or_insert(device);
        }
    }

    /// Returns the innermost disk that holds `path`.
    fn find(&self, path: &Path) -> Option<Arc<Device>> {
        let (path, by_path) = (absolute(path), self.by_path.read());
        path.ancestors().find_map(|ancestor| by_path.get(ancestor)).cloned()
    }
}

/// Makes `path` absolute without access to a disk.
fn absolute(path: &Path) -> Cow<'_, Path> {
    if path.is_absolute() { path.into() } else { std::path::absolute(path).map_or(path.into(), Cow::Owned) }
}
