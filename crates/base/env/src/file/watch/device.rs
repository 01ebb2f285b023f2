//! The calls in progress on one disk, and the [`Watch`] through which its users see a missed deadline.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The age in ticks from which a call is late. Such a call has taken at least one whole tick.
const LATE_TICKS: u64 = 2;

/// A file or a lock, which is closed by dropping it.
pub(super) type Handle = Box<dyn Send>;

/// One watched directory.
pub(super) struct Device {
    directory: PathBuf,
    deadline_ticks: u64,
    /// Increases when the disk misses its deadline, and again when its last call returns. It is odd in between, while
    /// the disk is *hung*. It changes only under the lock of `state`.
    generation: AtomicU64,
    state: Mutex<State>,
    /// Notified at each tick at which the disk is late, up to the missed deadline.
    changed: Notify,
}

struct State {
    tick: u64,
    /// The number of calls in progress, by the tick at which they began.
    calls: BTreeMap<u64, usize>,
    /// The handles that are closed when the disk is no longer late.
    retained: Vec<Handle>,
}

/// The deadline of one disk, from the creation of this value on. Once it is missed, it stays missed.
///
/// The default value belongs to no disk, and is never late.
#[derive(Clone, Default)]
pub struct Watch {
    device: Option<Arc<Device>>,
    generation: u64,
}

/// A call in progress. It ends when this value is dropped.
pub struct Call {
    device: Option<Arc<Device>>,
    tick: u64,
}

impl State {
    fn age(&self) -> u64 {
        self.calls.first_key_value().map_or(0, |(tick, _)| self.tick - tick)
    }

    fn enter(&mut self, tick: u64) {
        *self.calls.entry(tick).or_default() += 1;
    }

    fn leave(&mut self, tick: u64) {
        let count = self.calls.get_mut(&tick).expect("the call has entered");
        *count -= 1;
        if *count == 0 {
            self.calls.remove(&tick);
        }
    }
}

impl Device {
    pub(super) fn new(directory: &Path, deadline_ticks: u64, tick: u64) -> Self {
        assert!(LATE_TICKS <= deadline_ticks, "a call is late before it misses its deadline");
        Self {
            directory: directory.to_path_buf(),
            deadline_ticks,
            generation: AtomicU64::new(0),
            state: Mutex::new(State { tick, calls: BTreeMap::new(), retained: Vec::new() }),
            changed: Notify::new(),
        }
    }

    pub(super) fn watch(self: &Arc<Self>) -> Watch {
        Watch { device: Some(self.clone()), generation: self.generation.load(Ordering::Acquire) }
    }

    /// Sets the time to `tick`. A missed deadline is added to `miss_count` before any user can see it.
    pub(super) fn advance(&self, tick: u64, miss_count: &AtomicU64) {
        let mut state = self.state.lock();
        state.tick = state.tick.max(tick);
        if self.is_hung() || state.age() < LATE_TICKS {
            return;
        }
        if self.deadline_ticks < state.age() {
            miss_count.fetch_add(1, Ordering::AcqRel);
            self.generation.fetch_add(1, Ordering::AcqRel);
        }
        drop(state);
        self.changed.notify_waiters();
    }

    /// Begins the call that closes `file`. A hung disk keeps the file instead.
    pub(super) fn close_file(self: &Arc<Self>, file: Handle) -> Option<(Call, Handle)> {
        self.close(file, |_| self.is_hung())
    }

    /// Begins the call that releases `lock`. A late disk keeps the lock instead, so that no other process can use the
    /// disk while a write may still arrive.
    pub(super) fn close_lock(self: &Arc<Self>, lock: Handle) -> Option<(Call, Handle)> {
        self.close(lock, |state| self.is_late(state))
    }

    fn close(self: &Arc<Self>, handle: Handle, must_wait: impl Fn(&State) -> bool) -> Option<(Call, Handle)> {
        let mut state = self.state.lock();
        if must_wait(&state) {
            state.retained.push(handle);
            return None;
        }
        Some((self.enter(&mut state), handle))
    }

    fn enter(self: &Arc<Self>, state: &mut State) -> Call {
        state.enter(state.tick);
        Call { device: Some(self.clone()), tick: state.tick }
    }

    fn is_hung(&self) -> bool {
        !self.generation.load(Ordering::Acquire).is_multiple_of(2)
    }

    fn is_late(&self, state: &State) -> bool {
        LATE_TICKS <= state.age() || (self.is_hung() && !state.calls.is_empty())
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let Some(device) = &self.device else { return };
        let mut state = device.state.lock();
        state.leave(self.tick);
        while !state.retained.is_empty() && !device.is_late(&state) {
            // Closing can hang too, so it counts as a part of this call.
            state.enter(self.tick);
            let retained = std::mem::take(&mut state.retained);
            drop(state);
            drop(retained);
            state = device.state.lock();
            state.leave(self.tick);
        }
        if device.is_hung() && state.calls.is_empty() {
            device.generation.fetch_add(1, Ordering::AcqRel);
        }
    }
}

impl Watch {
    /// Returns whether the disk has missed a deadline since this value was created, or was hung at that time.
    pub fn is_missed(&self) -> bool {
        let has_changed = |device: &Arc<Device>| device.generation.load(Ordering::Acquire) != self.generation;
        !self.generation.is_multiple_of(2) || self.device.as_ref().is_some_and(has_changed)
    }

    /// Returns whether the deadline is missed, or a call has been in progress for more than a second.
    pub fn is_late(&self) -> bool {
        self.is_missed() || self.device.as_ref().is_some_and(|device| device.is_late(&device.state.lock()))
    }

    /// Returns the error of the calls that a missed deadline fails.
    pub fn error(&self) -> io::Error {
        let describe = |device: &Arc<Device>| {
            format!("{:?} has not responded for {} seconds", device.directory, device.deadline_ticks)
        };
        io::Error::new(io::ErrorKind::TimedOut, self.device.as_ref().map(describe).unwrap_or_default())
    }

    /// Begins a call to the disk.
    ///
    /// # Errors
    ///
    /// `TimedOut` if the deadline is missed.
    pub fn begin(&self) -> io::Result<Call> {
        let Some(device) = &self.device else { return Ok(Call { device: None, tick: 0 }) };
        let mut state = device.state.lock();
        if self.is_missed() { Err(self.error()) } else { Ok(device.enter(&mut state)) }
    }

    /// Awaits `work`. Returns `None` and drops it once the deadline is missed.
    pub async fn unless_missed<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.unless(Self::is_missed, work).await
    }

    /// Awaits `work`. Returns `None` and drops it once the disk is late.
    pub async fn unless_late<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.unless(Self::is_late, work).await
    }

    async fn unless<T>(&self, holds: fn(&Self) -> bool, work: impl Future<Output = T>) -> Option<T> {
        let Some(device) = &self.device else { return Some(work.await) };
        let mut work = std::pin::pin!(work);
        loop {
            // The future receives all notifications from its creation on, so none after the check is lost.
            let changed = device.changed.notified();
            if holds(self) {
                return None;
            }
            tokio::select! {
                biased;
                result = &mut work => return Some(result),
                () = changed => {}
            }
        }
    }
}
