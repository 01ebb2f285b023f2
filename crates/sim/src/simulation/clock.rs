//! Virtual time.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use env::{Clock, UnixMillis};

/// The start time of every simulation, 2026-01-01T00:00:00Z, in milliseconds since 1970.
pub(super) const EPOCH_MILLIS: u64 = 1_767_225_600_000;

/// The clocks of one machine. The monotonic clock follows the simulation, and the wall clock adds the machine's skew.
#[derive(Default)]
pub(super) struct SimClock {
    skew_millis: AtomicI64,
    /// The last reading of the simulation time, in nanoseconds. It is returned to destructors that run when a machine
    /// crashes.
    last: AtomicU64,
    /// The boot id, which combines the machine number and its boot count.
    boot: AtomicU64,
    /// Whether the kernel reports the wall clock as synchronized, whatever its skew.
    has_time_service: AtomicBool,
}

impl SimClock {
    /// Creates the clock of machine `number`.
    pub(super) fn new(number: u64) -> Self {
        Self { boot: AtomicU64::new(number << 32), ..Self::default() }
    }

    /// Converts the wall clock time `time` to simulation time, using the current skew. Returns `None` if the result is
    /// before the start or in the future.
    pub(super) fn simulation_time(&self, time: UnixMillis) -> Option<Duration> {
        let shown = time.0.saturating_add_signed(-self.skew_millis.load(Ordering::Relaxed));
        let timestamp = shown.checked_sub(EPOCH_MILLIS).map(Duration::from_millis);
        timestamp.filter(|timestamp| *timestamp <= self.monotonic())
    }

    /// Sets how far the machine's wall clock is ahead of the simulation time.
    pub(super) fn set_skew(&self, millis: i64) {
        self.skew_millis.store(millis, Ordering::Relaxed);
    }

    /// Makes the kernel report the wall clock as synchronized.
    pub(super) fn start_time_service(&self) {
        self.has_time_service.store(true, Ordering::Relaxed);
    }

    /// Records a reboot by changing the boot id.
    pub(super) fn boot(&self) {
        self.boot.fetch_add(1, Ordering::Relaxed);
    }
}

impl Clock for SimClock {
    fn now(&self) -> UnixMillis {
        let elapsed = u64::try_from(self.monotonic().as_millis()).expect("simulations are short");
        UnixMillis((EPOCH_MILLIS + elapsed).saturating_add_signed(self.skew_millis.load(Ordering::Relaxed)))
    }

    fn monotonic(&self) -> Duration {
        if let Some(elapsed) = turmoil::sim_elapsed() {
            let nanos = u64::try_from(elapsed.as_nanos()).expect("simulations are short");
            self.last.store(nanos, Ordering::Relaxed);
        }
        Duration::from_nanos(self.last.load(Ordering::Relaxed))
    }

    fn boot_id(&self) -> Option<u128> {
        Some(self.boot.load(Ordering::Relaxed).into())
    }

    fn kernel_time(&self) -> Option<UnixMillis> {
        self.has_time_service.load(Ordering::Relaxed).then(|| self.now())
    }

    #[expect(clippy::disallowed_methods, reason = "tokio's time is simulated here")]
    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(tokio::time::sleep(span))
    }
}
