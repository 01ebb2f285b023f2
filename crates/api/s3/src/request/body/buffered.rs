//! Buffering of whole request bodies (XML documents, forms and archives) within a shared memory budget.
//!
//! A body is charged for the bytes that have arrived, not for its declared size. Its first few kilobytes are free, so
//! small requests never wait for large ones. When the budget is exhausted, slow senders are rejected. Two bodies of
//! different accounts may exceed the budget, which prevents a deadlock between partially received bodies.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use admission::{Share, Shares};
use bytes::Bytes;
use env::Clock;

use crate::error::{ErrorCode, Result};

/// The number of bytes that each request body may buffer without reserving memory from the budget. The connection limit
/// bounds the total.
pub(super) const FREE_SIZE: usize = 16 * 1024;

/// The minimum rate at which a buffered body must arrive, in bytes per second. A slower body is rejected if other
/// requests are waiting for memory, unless their account already holds more.
const PACE_MIN: u64 = 64 * 1024;

/// The memory budget that all buffered bodies share.
pub(crate) struct BufferedBodies {
    memory: Shares,
    /// The permits to exceed the memory budget. An account gets at most one.
    beyond: Shares,
    /// Under a fixed memory limit, the source of the bytes that exceed the budget.
    working_memory: Option<Shares>,
    /// The number of waiting bodies that no bandwidth limit has delayed.
    waiting_unpaced: AtomicUsize,
    timeout: Duration,
    clock: Arc<dyn Clock>,
}

/// A fully or partially buffered body. It releases its memory on drop.
pub(crate) struct BufferedBody<'a> {
    bytes: Vec<u8>,
    home: &'a BufferedBodies,
    account: String,
    size_max: usize,
    begun: Duration,
    /// Whether a bandwidth limit has delayed the body. It then yields its memory to bodies that are not paced.
    pub(super) is_paced: bool,
    memory: Vec<Share>,
    beyond: Option<Share>,
}

impl BufferedBodies {
    /// Creates a memory budget of `size_max` bytes for buffered bodies. `timeout` applies to each reservation.
    pub(crate) fn new(size_max: usize, timeout: Duration, clock: Arc<dyn Clock>) -> Self {
        let waiting_unpaced = AtomicUsize::new(0);
        Self {
            memory: Shares::new(size_max),
            beyond: Shares::with_reserve(1),
            working_memory: None,
            waiting_unpaced,
            timeout,
            clock,
        }
    }

    /// Charges the bytes that exceed the budget to `working_memory`, if the server has any.
    pub(crate) fn within(self, working_memory: Option<Shares>) -> Self {
        Self { working_memory, ..self }
    }

    /// Creates an empty buffer for a body of at most `size_max` bytes, which is charged to `account`.
    pub(super) fn begin(&self, account: &str, size_max: usize) -> BufferedBody<'_> {
        BufferedBody {
            bytes: Vec::new(),
            home: self,
            account: account.to_owned(),
            size_max,
            begun: self.clock.monotonic(),
            is_paced: false,
            memory: Vec::new(),
            beyond: None,
        }
    }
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
            let capacity = (2 * self.bytes.capacity()).max(FREE_SIZE.min(2 * needed)).min(self.size_max).max(needed);
            let reserved = FREE_SIZE + self.memory.iter().map(Share::size).sum::<usize>();
            if reserved < capacity {
                self.grow(capacity - reserved).await?;
            }
            self.bytes.reserve_exact(capacity - self.bytes.len());
        }
        self.bytes.extend_from_slice(chunk);
        let holds = !self.memory.is_empty() || self.beyond.is_some();
        let yields = self.is_slow() || self.is_paced && 0 < self.home.waiting_unpaced.load(Ordering::Relaxed);
        let blocks_permit = || self.beyond.is_some() && self.home.beyond.is_wanted_by_newcomer();
        if holds && yields && (self.home.memory.is_wanted_from(&self.account) || blocks_permit()) {
            return Err(ErrorCode::SlowDown.into());
        }
        Ok(())
    }

    /// Converts the body into shared bytes. Their memory stays reserved until the last of them is dropped.
    pub(crate) fn into_bytes(self) -> Bytes {
        struct Reservation(
            Vec<u8>,
            #[expect(dead_code, reason = "dropping releases them")] (Vec<Share>, Option<Share>),
        );
        impl AsRef<[u8]> for Reservation {
            fn as_ref(&self) -> &[u8] {
                &self.0
            }
        }
        Bytes::from_owner(Reservation(self.bytes, (self.memory, self.beyond)))
    }

    /// Waits for `size` bytes of the memory budget, or for a permit to exceed it.
    async fn grow(&mut self, size: usize) -> Result<()> {
        let _waiting = (!self.is_paced).then(|| Waiting::new(&self.home.waiting_unpaced));
        let BufferedBodies { memory, beyond, working_memory, clock, timeout, .. } = self.home;
        let is_within = self.beyond.is_none();
        let exceed = async {
            if self.beyond.is_none() {
                self.beyond = Some(beyond.take(&self.account, 1).await);
            }
            Some(working_memory.as_ref()?.take(&self.account, size).await)
        };
        tokio::select! {
            biased;
            more = memory.take(&self.account, size), if is_within => self.memory.push(more),
            more = exceed => self.memory.extend(more),
            () = async { clock.sleep(*timeout).await } => return Err(ErrorCode::SlowDown.into()),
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
    use futures_util::FutureExt;

    use super::*;

    fn run<T>(work: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
    }

    #[test]
    fn memory_is_taken_for_what_has_arrived() {
        let home = BufferedBodies::new(1 << 20, Duration::from_secs(9), Arc::new(RealClock::new()));
        run(async {
            let mut many: Vec<_> = (0..1000).map(|_| home.begin("a", usize::MAX)).collect();
            for body in &mut many {
                body.push(&[b' '; 8000]).await.unwrap();
            }
            assert_eq!(home.memory.used(), 0, "small ones cost nothing");
            let mut large = home.begin("a", 500_000);
            for _ in 0..10 {
                large.push(&[b'x'; 50_000]).await.unwrap();
            }
            assert!(500_000 - FREE_SIZE <= home.memory.used());
            assert_eq!(large.len(), 500_000);
            drop(large);
            assert_eq!(home.memory.used(), 0);
        });
    }

    #[test]
    fn a_body_beyond_the_budget_takes_working_memory() {
        let working = Shares::with_reserve(300_000);
        let clock = Arc::new(ManualClock::new(UnixMillis(0)));
        let home = BufferedBodies::new(1000, Duration::from_secs(60), clock).within(Some(working.clone()));
        let mut body = home.begin("a", usize::MAX);
        for size in [100_000, 200_000] {
            body.push(&[b'x'; 100_000]).now_or_never().unwrap().unwrap();
            assert_eq!(working.used(), size - FREE_SIZE);
        }
        assert!(body.push(b"x").now_or_never().unwrap().is_err(), "the wait times out");
        drop(body);
        assert_eq!((working.used(), home.beyond.used()), (0, 0));
    }

    #[test]
    fn bodies_that_each_hold_a_part_do_not_wait_for_each_other() {
        let home = BufferedBodies::new(200_000, Duration::from_secs(60), Arc::new(RealClock::new()));
        let fill = async || {
            let mut body = home.begin("a", usize::MAX);
            for _ in 0..20 {
                body.push(&[b'x'; 10_000]).await.unwrap();
                tokio::task::yield_now().await;
            }
            body.len()
        };
        let sizes = run(async { tokio::join!(fill(), fill(), fill(), fill()) });
        assert_eq!(sizes, (200_000, 200_000, 200_000, 200_000));
        assert_eq!((home.memory.used(), home.beyond.used()), (0, 0));
    }

    #[test]
    fn paused_bodies_of_one_account_do_not_delay_another() {
        let home = BufferedBodies::new(1 << 20, Duration::from_secs(60), Arc::new(ManualClock::new(UnixMillis(0))));
        let receive = |account, size| {
            let mut body = home.begin(account, size);
            let pushed = body.push(&vec![0; size]).now_or_never();
            pushed?.ok().map(|()| body)
        };
        let _paused = Vec::from_iter(std::iter::from_fn(|| receive("a", 50_000)));
        assert!([2 << 20, 100_000, 100_000].map(|size| receive("b", size)).iter().all(Option::is_some));
    }

    #[test]
    fn a_slow_sender_makes_space_for_those_that_wait() {
        let clock = Arc::new(ManualClock::new(UnixMillis(0)));
        let home = BufferedBodies::new(100_000, Duration::from_secs(60), clock.clone());
        run(async {
            let mut slow = home.begin("a", usize::MAX);
            slow.push(&[b' '; 50_000]).await.unwrap();
            let mut modest = home.begin("b", usize::MAX);
            modest.push(&[b' '; 20_000]).await.unwrap();
            clock.advance(Duration::from_secs(50));
            slow.push(b" ").await.expect("nobody needs the memory");
            let mut waiter = Box::pin(home.memory.take("a", 70_000));
            assert!(waiter.as_mut().now_or_never().is_none());
            modest.push(b" ").await.expect("the waiting account holds more");
            let mut fast = home.begin("a", usize::MAX);
            fast.push(&[b' '; 20_000]).await.expect("it came at once");
            assert_eq!(slow.push(b" ").await.unwrap_err().code(), ErrorCode::SlowDown);
        });
    }
}
