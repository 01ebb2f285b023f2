//! [`Activity`]: detects that an incoming connection is idle.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use env::Clock;

/// How long the RPC server keeps an idle connection, whose client uses other connections or has vanished. Clients close
/// idle connections earlier (`peers.rs`).
const IDLE_TIME_MAX: Duration = Duration::from_secs(300);

/// Counts the calls that have started and ended on one connection.
#[derive(Clone, Default)]
pub(super) struct Activity {
    begun: Arc<AtomicU64>,
    ended: Arc<AtomicU64>,
}

/// A guard that counts a call as in flight until it is dropped.
pub(super) struct CallUnderWay(Activity);

impl Activity {
    pub(super) fn begin(&self) -> CallUnderWay {
        self.begun.fetch_add(1, Ordering::Relaxed);
        CallUnderWay(self.clone())
    }

    /// Resolves once the connection has been idle for [`IDLE_TIME_MAX`].
    pub(super) async fn cease(&self, clock: &dyn Clock) {
        loop {
            let before = self.begun.load(Ordering::Relaxed);
            clock.sleep(IDLE_TIME_MAX).await;
            let (begun, ended) = (self.begun.load(Ordering::Relaxed), self.ended.load(Ordering::Relaxed));
            if begun == before && ended == begun {
                return;
            }
        }
    }
}

impl Drop for CallUnderWay {
    fn drop(&mut self) {
        self.0.ended.fetch_add(1, Ordering::Relaxed);
    }
}
