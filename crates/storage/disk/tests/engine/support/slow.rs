//! An environment in which every sync and read seems to take as long as on a hard disk.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use env::{Clock, Env, ManualClock, Pace, SimFiles, SimSpawn, UnixMillis};

pub(crate) struct Immediate;

impl Pace for Immediate {
    fn delay(&self, _: &str) -> Option<Duration> {
        None
    }
}

/// A clock that advances by 10 ms whenever it is read. Its timers expire after the other tasks have run.
struct Hasty(ManualClock);

impl Clock for Hasty {
    fn now(&self) -> UnixMillis {
        self.0.now()
    }

    fn monotonic(&self) -> Duration {
        self.0.advance(Duration::from_millis(10));
        self.0.monotonic()
    }

    fn sleep(&self, _: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(yield_times(8))
    }
}

/// Returns the environment. Its workers run on the test's thread.
pub(crate) fn env(files: &SimFiles) -> Env {
    let clock = Arc::new(Hasty(ManualClock::new(UnixMillis(0))));
    Env { spawn: Arc::new(SimSpawn::new(clock.clone(), Arc::new(Immediate))), clock, ..super::env(files) }
}

pub(crate) async fn yield_times(count: u64) {
    for _ in 0..count {
        tokio::task::yield_now().await;
    }
}
