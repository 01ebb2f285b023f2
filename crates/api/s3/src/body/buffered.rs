//! Buffering of whole request bodies (XML documents, forms and archives) within a shared memory budget.
//!
//! A body is charged for the bytes that have arrived, not for its declared size. Its first few kilobytes are free, so
//! small requests never wait for large ones. When the budget is exhausted, slow senders are rejected. One body at a
//! time may exceed the budget, which prevents a deadlock between partially received bodies.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use env::Clock;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{ErrorCode, Result};

/// The number of bytes that each request body may buffer without reserving memory from the budget. The connection limit
/// bounds the total.
const FREE_SIZE: usize = 16 * 1024;

/// The minimum rate at which a buffered body must arrive, in bytes per second. A slower body is rejected if other
/// requests are waiting for memory.
const PACE_MIN: u64 = 64 * 1024;

/// The memory budget that all buffered bodies share.
pub(crate) struct BufferedBodies {
    free: Arc<Semaphore>,
    /// A single permit that lets one request at a time exceed the memory budget for buffered bodies.
    beyond: Arc<Semaphore>,
    waiting: AtomicUsize,
    /// The number of waiting bodies that no bandwidth limit has delayed.
    waiting_unpaced: AtomicUsize,
    timeout: Duration,
    clock: Arc<dyn Clock>,
}

/// A fully or partially buffered body. It releases its memory on drop.
pub(crate) struct BufferedBody<'a> {
    bytes: Vec<u8>,
    home: &'a BufferedBodies,
    begun: Duration,
    /// Whether a bandwidth limit has delayed the body. It then yields its memory to bodies that are not paced.
    pub(super) is_paced: bool,
    memory: Option<OwnedSemaphorePermit>,
    beyond: Option<OwnedSemaphorePermit>,
}

impl BufferedBodies {
    /// Creates a memory budget of `size_max` bytes for buffered bodies. `timeout` applies to each reservation.
    pub(crate) fn new(size_max: usize, timeout: Duration, clock: Arc<dyn Clock>) -> Self {
        let free = Arc::new(Semaphore::new(size_max.min(Semaphore::MAX_PERMITS)));
        let (waiting, waiting_unpaced) = Default::default();
        Self { free, beyond: Arc::new(Semaphore::new(1)), waiting, waiting_unpaced, timeout, clock }
    }

    /// Creates an empty buffer for one request body.
    pub(super) fn begin(&self) -> BufferedBody<'_> {
        let begun = self.clock.monotonic();
        BufferedBody { bytes: Vec::new(), home: self, begun, is_paced: false, memory: None, beyond: None }
    }

    /// Waits for `size` bytes of the memory budget, or for the permit to exceed it.
    async fn reserve(&self, size: usize) -> Result<Reserved> {
        let size = u32::try_from(size).unwrap_or(u32::MAX);
        if let Ok(memory) = self.free.clone().try_acquire_many_owned(size) {
            return Ok(Reserved::Memory(memory));
        }
        let _waiting = Waiting::new(&self.waiting);
        tokio::select! {
            biased;
            Ok(memory) = self.free.clone().acquire_many_owned(size) => Ok(Reserved::Memory(memory)),
            Ok(beyond) = self.beyond.clone().acquire_owned() => Ok(Reserved::Beyond(beyond)),
            () = self.clock.sleep(self.timeout) => Err(ErrorCode::SlowDown.into()),
        }
    }
}

enum Reserved {
    Memory(OwnedSemaphorePermit),
    Beyond(OwnedSemaphorePermit),
}

/// A guard that counts a request as waiting for memory until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl BufferedBody<'_> {
    /// Appends a received chunk to the buffered body.
    ///
    /// # Errors
    ///
    /// `SlowDown` if the reservation times out, or if the body is slow or paced while others wait for memory.
    pub(super) async fn push(&mut self, chunk: &[u8]) -> Result<()> {
        let needed = self.bytes.len() + chunk.len();
        if self.bytes.capacity() < needed {
            let capacity = needed.max(2 * self.bytes.capacity()).max(FREE_SIZE.min(2 * needed));
            let reserved = self.memory.as_ref().map_or(FREE_SIZE, |memory| FREE_SIZE + memory.num_permits());
            if reserved < capacity && self.beyond.is_none() {
                self.grow(capacity - reserved).await?;
            }
            self.bytes.reserve_exact(capacity - self.bytes.len());
        }
        self.bytes.extend_from_slice(chunk);
        let holds = self.memory.is_some() || self.beyond.is_some();
        let must_yield = 0 < self.home.waiting.load(Ordering::Relaxed)
            && (self.is_slow() || self.is_paced && 0 < self.home.waiting_unpaced.load(Ordering::Relaxed));
        if holds && must_yield {
            return Err(ErrorCode::SlowDown.into());
        }
        Ok(())
    }

    /// Converts the body into shared bytes. Their memory stays reserved until the last of them is dropped.
    pub(crate) fn into_bytes(self) -> Bytes {
        struct Reservation(
            Vec<u8>,
            #[expect(dead_code, reason = "dropping releases them")] [Option<OwnedSemaphorePermit>; 2],
        );
        impl AsRef<[u8]> for Reservation {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        Bytes::from_owner(Reservation(self.bytes, [self.memory, self.beyond]))
    }

    async fn grow(&mut self, size: usize) -> Result<()> {
        let _waiting = (!self.is_paced).then(|| Waiting::new(&self.home.waiting_unpaced));
        match self.home.reserve(size).await? {
            Reserved::Beyond(beyond) => self.beyond = Some(beyond),
            Reserved::Memory(more) => match &mut self.memory {
                Some(memory) => memory.merge(more),
                None => self.memory = Some(more),
            },
        }
        Ok(())
    }

    fn is_slow(&self) -> bool {
        let elapsed = self.home.clock.monotonic().saturating_sub(self.begun);
        let expected = elapsed.as_millis() * u128::from(PACE_MIN) / 1000;
        (self.bytes.len() as u128) < expected
    }
}

impl Deref for BufferedBody<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, RealClock, UnixMillis};

    use super::*;

    fn run<T>(work: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
    }

    #[test]
    fn memory_is_taken_for_what_has_arrived() {
        let home = BufferedBodies::new(1 << 20, Duration::from_secs(9), Arc::new(RealClock::new()));
        run(async {
            let mut many: Vec<_> = (0..1000).map(|_| home.begin()).collect();
            for body in &mut many {
                body.push(&[b' '; 8000]).await.unwrap();
            }
            assert_eq!(home.free.available_permits(), 1 << 20, "small ones cost nothing");
            let mut large = home.begin();
            for _ in 0..10 {
                large.push(&[b'x'; 50_000]).await.unwrap();
            }
            assert!(home.free.available_permits() <= (1 << 20) - 500_000 + FREE_SIZE);
            assert_eq!(large.len(), 500_000);
            drop(large);
            assert_eq!(home.free.available_permits(), 1 << 20);
        });
    }

    #[test]
    fn bodies_that_each_hold_a_part_do_not_wait_for_each_other() {
        let home = BufferedBodies::new(200_000, Duration::from_secs(60), Arc::new(RealClock::new()));
        let fill = async || {
            let mut body = home.begin();
            for _ in 0..20 {
                body.push(&[b'x'; 10_000]).await.unwrap();
                tokio::task::yield_now().await;
            }
            body.len()
        };
        let sizes = run(async { tokio::join!(fill(), fill(), fill(), fill()) });
        assert_eq!(sizes, (200_000, 200_000, 200_000, 200_000));
        assert_eq!((home.free.available_permits(), home.beyond.available_permits()), (200_000, 1));
    }

    #[test]
    fn a_slow_sender_makes_space_for_those_that_wait() {
        let clock = Arc::new(ManualClock::new(UnixMillis(0)));
        let home = BufferedBodies::new(100_000, Duration::from_secs(60), clock.clone());
        run(async {
            let mut slow = home.begin();
            slow.push(&[b' '; 50_000]).await.unwrap();
            clock.advance(Duration::from_secs(50));
            slow.push(b" ").await.expect("nobody needs the memory");
            let _waiting = Waiting::new(&home.waiting);
            let mut fast = home.begin();
            fast.push(&[b' '; 20_000]).await.expect("it came at once");
            assert_eq!(slow.push(b" ").await.unwrap_err().code(), ErrorCode::SlowDown);
        });
    }
}
