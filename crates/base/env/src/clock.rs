//! Wall clock, monotonic clock and timers.

use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use std::time::{Instant, SystemTime, UNIX_EPOCH};

use crate::system;
use crate::task::executor;

/// Milliseconds since 1970-01-01T00:00:00Z.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct UnixMillis(pub u64);

/// A source of time and timers.
pub trait Clock: Send + Sync + 'static {
    /// Returns the wall-clock time. It may jump in either direction; never use it to measure a duration.
    fn now(&self) -> UnixMillis;

    /// Returns the time since an arbitrary start. It never goes backwards.
    fn monotonic(&self) -> Duration;

    /// Resolves once `span` has passed on the monotonic clock. Cancel safe.
    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>>;

    /// Returns the time since boot, including suspension. Changes to the wall clock do not affect it.
    fn boot_time(&self) -> Duration {
        self.monotonic()
    }

    /// Returns the id of the current boot, or `None` if it is unknown.
    fn boot_id(&self) -> Option<u128> {
        None
    }

    /// Returns the wall-clock time if the kernel reports that a time service (such as NTP) keeps it synchronized.
    fn kernel_time(&self) -> Option<UnixMillis> {
        None
    }
}

/// Awaits `work` for at most `limit`. Returns `None` after that time, and drops `work`.
///
/// `work` is polled first, so a result that is ready wins against an expired timer. The timer is created only if `work`
/// has to wait.
pub async fn timeout<T>(clock: &dyn Clock, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        result = work => Some(result),
        () = async { clock.sleep(limit).await } => None,
    }
}

/// The system clocks. Tasks use tokio's timers, and workers use those of their own thread.
pub struct RealClock {
    started: Instant,
}

#[expect(clippy::disallowed_methods, reason = "only this module may read the real clocks")]
impl RealClock {
    /// Creates a system clock whose monotonic time starts at zero.
    pub fn new() -> Self {
        Self { started: Instant::now() }
    }
}

impl Default for RealClock {
    fn default() -> Self {
        Self::new()
    }
}

#[expect(clippy::disallowed_methods, reason = "only this module may read the real clocks")]
impl Clock for RealClock {
    fn now(&self) -> UnixMillis {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        UnixMillis(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
    }

    fn monotonic(&self) -> Duration {
        self.started.elapsed()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        match executor::sleep(span) {
            Some(sleep) => Box::pin(sleep),
            None => Box::pin(tokio::time::sleep(span)),
        }
    }

    fn boot_time(&self) -> Duration {
        system::current().boot_time()
    }

    fn boot_id(&self) -> Option<u128> {
        system::current().boot_id()
    }

    fn kernel_time(&self) -> Option<UnixMillis> {
        system::current().synchronized_time()
    }
}

/// A clock that tests advance manually. Its timers advance the clock by their duration and resolve immediately.
pub struct ManualClock {
    start_millis: u64,
    elapsed_millis: AtomicU64,
}

impl ManualClock {
    /// Starts the wall clock at `now` and the monotonic clock at zero.
    pub fn new(now: UnixMillis) -> Self {
        Self { start_millis: now.0, elapsed_millis: AtomicU64::new(0) }
    }

    /// Moves the wall clock and the monotonic clock forward by `span`, rounded down to milliseconds.
    pub fn advance(&self, span: Duration) {
        let millis = u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        self.elapsed_millis.fetch_add(millis, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> UnixMillis {
        UnixMillis(self.start_millis + self.elapsed_millis.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.elapsed_millis.load(Ordering::SeqCst))
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.advance(span);
        Box::pin(std::future::ready(()))
    }
}
