//! Times a future without the time for which its caller neglects it.
//!
//! A download polls its reads only while its client receives data, and a loaded machine polls every task late. Neither
//! delay is the disk's, so the time between each wakeup and the next poll does not count.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use env::Clock;
use futures_util::task::AtomicWaker;

use super::window::micros;

/// The value of `woken_at` between a poll and the next wakeup.
const NOT_WOKEN: u64 = u64::MAX;

/// A waker that notes the time of the first wakeup, and passes it on.
struct Stamp {
    clock: Arc<dyn Clock>,
    caller: AtomicWaker,
    /// Microseconds on the monotonic clock.
    woken_at: AtomicU64,
}

impl Wake for Stamp {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.woken_at.fetch_min(micros(self.clock.monotonic()), Ordering::Relaxed);
        self.caller.wake();
    }
}

/// Awaits `call`. Returns its result and the time for which it had to wait.
pub(super) async fn time<T>(clock: &Arc<dyn Clock>, call: impl Future<Output = T>) -> (T, Duration) {
    let stamp = Arc::new(Stamp { clock: clock.clone(), caller: AtomicWaker::new(), woken_at: NOT_WOKEN.into() });
    let waker = Waker::from(stamp.clone());
    let mut call = pin!(call);
    let mut polled_at = None;
    let mut waited = 0;
    let result = std::future::poll_fn(|context| {
        stamp.caller.register(context.waker());
        let now = micros(clock.monotonic());
        let woken_at = stamp.woken_at.swap(NOT_WOKEN, Ordering::Relaxed).min(now);
        waited += polled_at.replace(now).map_or(0, |before| woken_at.saturating_sub(before));
        call.as_mut().poll(&mut Context::from_waker(&waker))
    })
    .await;
    (result, Duration::from_micros(waited))
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, UnixMillis};
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn a_stalled_caller_does_not_count() {
        let manual = Arc::new(ManualClock::new(UnixMillis(0)));
        let clock: Arc<dyn Clock> = manual.clone();
        let (respond, response) = tokio::sync::oneshot::channel();
        let mut timed = pin!(time(&clock, response));
        assert!(timed.as_mut().now_or_never().is_none());
        manual.advance(Duration::from_millis(7));
        respond.send(()).unwrap();
        manual.advance(Duration::from_secs(60));
        assert_eq!(timed.now_or_never(), Some((Ok(()), Duration::from_millis(7))));
    }
}
