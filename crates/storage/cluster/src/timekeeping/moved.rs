//! The corrected clock that a node uses for client requests.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use env::{Clock, UnixMillis};
use parking_lot::Mutex;

use crate::raft::RaftConsensus;

/// The local clock, clamped to the range that the majority of nodes allows. The validity of a signature, key or session
/// must not depend on which node checks it.
pub(crate) struct MovedClock {
    clock: Arc<dyn Clock>,
    consensus: Arc<RaftConsensus>,
    /// Caches the last value of `clock` and its corrected value. A correction makes a system call under a lock, and
    /// each request reads the time several times.
    last: Mutex<Option<(UnixMillis, UnixMillis)>>,
}

impl MovedClock {
    pub(crate) fn new(clock: Arc<dyn Clock>, consensus: Arc<RaftConsensus>) -> Self {
        Self { clock, consensus, last: Mutex::default() }
    }
}

impl Clock for MovedClock {
    fn now(&self) -> UnixMillis {
        let own = self.clock.now();
        if let Some((_, moved)) = self.last.lock().filter(|(last, _)| *last == own) {
            return moved;
        }
        let moved = self.consensus.times().nearest(own);
        *self.last.lock() = Some((own, moved));
        moved
    }

    fn monotonic(&self) -> Duration {
        self.clock.monotonic()
    }

    fn sleep(&self, span: Duration) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        self.clock.sleep(span)
    }

    fn boot_time(&self) -> Duration {
        self.clock.boot_time()
    }

    fn boot_id(&self) -> Option<u128> {
        self.clock.boot_id()
    }

    fn kernel_time(&self) -> Option<UnixMillis> {
        self.clock.kernel_time()
    }
}
