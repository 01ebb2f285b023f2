//! [`ReadMeter`]: tells reads that waited for a disk from those that the kernel's cache served.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::Clock;

thread_local! {
    /// All threads read through the same trees, so only the thread identifies whose read was slow.
    static OF_THREAD: Cell<ThreadReads> = const { Cell::new(ThreadReads { bytes: 0, slow_count: 0 }) };
}

/// The reads of packs that one thread has made since it started.
#[derive(Clone, Copy)]
pub(crate) struct ThreadReads {
    pub(crate) bytes: u64,
    pub(crate) slow_count: u64,
}

impl ThreadReads {
    /// Returns the totals of the calling thread.
    pub(crate) fn current() -> Self {
        OF_THREAD.get()
    }
}

/// Times the reads of packs.
pub(crate) struct ReadMeter {
    clock: Arc<dyn Clock>,
    slow_min: Duration,
    slow_count: AtomicU64,
}

impl ReadMeter {
    /// Creates a meter for which a read is slow if it takes at least `slow_min`.
    pub(crate) fn new(clock: Arc<dyn Clock>, slow_min: Duration) -> Self {
        Self { clock, slow_min, slow_count: AtomicU64::new(0) }
    }

    /// Runs `read`, which reads `size` bytes, and adds it to the totals of the calling thread.
    pub(crate) fn measure<T>(&self, size: usize, read: impl FnOnce() -> T) -> T {
        let started = self.clock.monotonic();
        let result = read();
        let is_slow = self.slow_min <= self.clock.monotonic().saturating_sub(started);
        if is_slow {
            self.slow_count.fetch_add(1, Ordering::Relaxed);
        }
        let ThreadReads { bytes, slow_count } = ThreadReads::current();
        OF_THREAD.set(ThreadReads { bytes: bytes + size as u64, slow_count: slow_count + u64::from(is_slow) });
        result
    }

    /// Returns the number of slow reads of all threads.
    pub(crate) fn slow_count(&self) -> u64 {
        self.slow_count.load(Ordering::Relaxed)
    }
}
