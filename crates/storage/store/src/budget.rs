//! The memory budget for request and response bodies in flight.
//!
//! The holder of a [`Reservation`] waits only for disks, never for a client. Slow uploads are buffered in a separate
//! share ([`MemoryBudget::hold`]). Data that was read for a stalled download is dropped when other requests need the
//! memory ([`MemoryBudget::add_reclaimable`]). Small requests also have a separate share, so they never queue behind
//! large ones. So do reconstructions, whose readers already hold memory when they find that they need more.
//!
//! An upload waits for memory only until a timeout, and then fails with `SlowDown`.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::Clock;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::error::{Error, Result};
use crate::store::StoreConfig;

/// Shards are enlarged only if the share for large requests holds this many stripes. Each multiple of that size in the
/// whole budget allows one concurrent copy.
pub(crate) const STRIPES_MIN: usize = 8;

/// The window of one transfer is the share for large requests divided by this number.
const WINDOW_SHARE: usize = 4;

/// Maximum number of stripes in the window of one transfer.
const WINDOW_MAX: usize = 16;

/// Bytes per permit of the memory semaphores. They count KiB, because a request for permits is limited to 32 bits.
const GRAIN: usize = 1024;

/// Reservations up to this size, in bytes, use the share of the memory budget for small requests.
const SMALL_SIZE_MAX: usize = 256 * 1024;

/// Maximum number of uploads that spill their buffers to disk concurrently. Hundreds of slow uploads that start
/// together also spill together. Without a limit, they would take all working memory and fill the disk queues ahead of
/// other requests.
const SPILLS_MAX: usize = 16;

/// How often a waiting request tries to reclaim idle memory.
const RECLAIM_PERIOD: Duration = Duration::from_millis(10);

/// How many times longer an upload in progress may wait for memory than a new request. The queue is first in, first
/// out, so an overloaded server refuses the new requests first. The default of 40 seconds is below boto3's timeout of
/// 60 seconds.
const IN_PROGRESS_TIMEOUT_FACTOR: u32 = 2;

/// A bound on the bytes that all uploads and downloads buffer together.
#[derive(Clone)]
pub(crate) struct MemoryBudget {
    shares: Arc<Shares>,
    timeout: Duration,
    clock: Arc<dyn Clock>,
}

struct Shares {
    /// Working memory for large requests.
    large: Share,
    small: Share,
    /// Buffers for the received bytes of slow uploads.
    held: Share,
    /// Memory for data that was passed to client connections, which cannot be reclaimed.
    sent: Share,
    /// The further shards that reconstructions read and compute. It adds an eighth to the budget.
    decoding: Share,
    /// Limits concurrent copies. It has the size of the whole budget, and stands for no memory of its own.
    copies: Share,
    spills: Semaphore,
    /// The number of uploads that are waiting for buffer memory (the share `held`).
    wanting: AtomicUsize,
    /// Wakes the idle holders of buffer memory when an upload cannot get any.
    shortage: Notify,
    reclaimables: Mutex<Vec<Weak<dyn Reclaimable>>>,
    /// Wakes the requests that wait for memory when the first holder of reclaimable memory registers.
    first_reclaimable: Notify,
    reclaimed_at_millis: AtomicU64,
}

struct Share {
    free: Arc<Semaphore>,
    grains: usize,
}

/// A holder of memory that can be reclaimed while the holder is idle.
pub(crate) trait Reclaimable: Send + Sync {
    /// Releases the memory if it has not been used recently.
    fn reclaim(&self, now: Duration);
}

/// A reserved amount of memory, released on drop.
pub(crate) struct Reservation {
    _permit: OwnedSemaphorePermit,
}

impl Share {
    fn new(bytes: usize) -> Self {
        let grains = (bytes / GRAIN).clamp(1, Semaphore::MAX_PERMITS);
        Self { free: Arc::new(Semaphore::new(grains)), grains }
    }

    fn grains_of(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.div_ceil(GRAIN).min(self.grains)).unwrap_or(u32::MAX)
    }

    fn try_take(&self, bytes: usize) -> Option<Reservation> {
        let permit = self.free.clone().try_acquire_many_owned(self.grains_of(bytes)).ok()?;
        Some(Reservation { _permit: permit })
    }

    async fn take(&self, bytes: usize) -> Result<Reservation> {
        let permit = self.free.clone().acquire_many_owned(self.grains_of(bytes)).await.map_err(|_| Error::SlowDown)?;
        Ok(Reservation { _permit: permit })
    }

    fn used(&self) -> usize {
        self.grains.saturating_sub(self.free.available_permits()) * GRAIN
    }
}

impl MemoryBudget {
    /// Creates a budget of `bytes`, whose share for large requests is at least `working_min`. `timeout` is the timeout
    /// of a new request.
    pub(crate) fn new(bytes: usize, working_min: usize, timeout: Duration, clock: Arc<dyn Clock>) -> Self {
        Self::with_shares(bytes, (bytes / 2).max(working_min), bytes / 4, timeout, clock)
    }

    /// Creates the budget for the bodies of clients.
    pub(crate) fn for_bodies(config: &StoreConfig, clock: Arc<dyn Clock>) -> Self {
        let bytes = config.memory_size_max;
        Self::with_shares(bytes, bytes / 2, bytes / 4 + config.slow_upload_size_extra, config.timeout, clock)
    }

    fn with_shares(bytes: usize, large: usize, held: usize, timeout: Duration, clock: Arc<dyn Clock>) -> Self {
        let shares = Shares {
            large: Share::new(large),
            small: Share::new(bytes / 16),
            held: Share::new(held),
            sent: Share::new(bytes / 16 * 3),
            decoding: Share::new(bytes / 8),
            copies: Share::new(bytes),
            spills: Semaphore::new(SPILLS_MAX),
            wanting: AtomicUsize::new(0),
            shortage: Notify::new(),
            reclaimables: Mutex::default(),
            first_reclaimable: Notify::new(),
            reclaimed_at_millis: AtomicU64::new(0),
        };
        Self { shares: Arc::new(shares), timeout, clock }
    }

    /// Returns the bytes that one transfer may have in flight while memory is plentiful.
    pub(crate) fn window_size(&self) -> usize {
        self.shares.large.grains * GRAIN / WINDOW_SHARE
    }

    /// Returns whether a transfer with `count` stripes of `size` bytes in flight may start another one for speed.
    pub(crate) fn allows_another(&self, count: usize, size: usize) -> bool {
        count < WINDOW_MAX && (count + 1) * size <= self.window_size() && self.is_plentiful()
    }

    /// Waits for a turn to copy an object whose stripes have up to `stripe_size` bytes. A copy holds memory for reading
    /// while it waits for more for writing. The limit on concurrent copies leaves half of the memory to their writes,
    /// which prevents deadlock.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn turn_to_copy(&self, stripe_size: usize) -> Result<Reservation> {
        self.within(self.timeout, self.shares.copies.take(STRIPES_MIN * stripe_size)).await
    }

    /// Reserves `bytes` of memory, waiting in FIFO order. A request that is larger than its share of the budget gets
    /// the whole share.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<Reservation> {
        self.within(self.timeout, self.reserve_without_timeout(bytes)).await
    }

    /// Waits for `bytes` of memory for an upload in progress, which has a longer timeout than a new request.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn reserve_more(&self, bytes: usize) -> Result<Reservation> {
        self.within(self.in_progress_timeout(), self.reserve_without_timeout(bytes)).await
    }

    /// Waits for `bytes` of memory for work that cannot fail with `SlowDown`: a repair, or a download whose status has
    /// been sent.
    ///
    /// # Errors
    ///
    /// None at present; the semaphores are never closed.
    pub(crate) async fn reserve_without_timeout(&self, bytes: usize) -> Result<Reservation> {
        if let Some(reservation) = self.try_reserve(bytes) {
            return Ok(reservation);
        }
        self.take_reclaiming(self.share_for(bytes), bytes).await
    }

    /// Waits for `bytes` of `share`, and reclaims the memory of stalled downloads meanwhile.
    async fn take_reclaiming(&self, share: &Share, bytes: usize) -> Result<Reservation> {
        let mut turn = std::pin::pin!(share.take(bytes));
        loop {
            self.reclaim();
            // Subscribe before the check, so that a holder of reclaimable memory that registers after the check is not
            // missed.
            let first_reclaimable = self.shares.first_reclaimable.notified();
            let has_reclaimables = !self.shares.reclaimables.lock().is_empty();
            tokio::select! {
                biased;
                reservation = &mut turn => return reservation,
                () = self.clock.sleep(RECLAIM_PERIOD), if has_reclaimables => tokio::task::yield_now().await,
                () = first_reclaimable => {}
            }
        }
    }

    /// Waits for `bytes` of the share for large requests, so that callers of all sizes keep their order.
    ///
    /// # Errors
    ///
    /// None at present; the semaphores are never closed.
    pub(crate) async fn reserve_in_order(&self, bytes: usize) -> Result<Reservation> {
        self.shares.large.take(bytes).await
    }

    /// Reserves `bytes` for a reconstruction if they are available now. It borrows as small requests do.
    pub(crate) fn try_reserve_decoding(&self, bytes: usize) -> Option<Reservation> {
        let taken = self.shares.decoding.try_take(bytes);
        taken.or_else(|| if self.is_short() { None } else { self.shares.large.try_take(bytes) })
    }

    /// Waits for `bytes` for a reconstruction. The holders of this share wait for no other memory, so the caller may
    /// hold some.
    ///
    /// # Errors
    ///
    /// None at present; the semaphores are never closed.
    pub(crate) async fn reserve_decoding(&self, bytes: usize) -> Result<Reservation> {
        self.take_reclaiming(&self.shares.decoding, bytes).await
    }

    /// Runs an upload's consecutive waits for memory under one timeout. `stalled` is the time for which the upload has
    /// already waited since it last read from its client.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the waits take too long together; otherwise the error of `waits`.
    pub(crate) async fn limit_stall<T>(&self, stalled: Duration, waits: impl Future<Output = Result<T>>) -> Result<T> {
        self.within(self.in_progress_timeout().saturating_sub(stalled), waits).await
    }

    /// Runs `wait`, and fails with `SlowDown` after `timeout`. The timer starts only if `wait` is not ready at once.
    async fn within<T>(&self, timeout: Duration, wait: impl Future<Output = Result<T>>) -> Result<T> {
        env::timeout(self.clock.as_ref(), timeout, wait).await.unwrap_or(Err(Error::SlowDown))
    }

    fn in_progress_timeout(&self) -> Duration {
        self.timeout.saturating_mul(IN_PROGRESS_TIMEOUT_FACTOR)
    }

    /// Reserves `bytes` of memory if they are available now.
    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        if self.is_short() {
            self.reclaim();
        }
        let taken = self.share_for(bytes).try_take(bytes);
        // Small requests can borrow from the memory share for large requests while at least a quarter of it is free.
        taken.or_else(|| if self.is_short() { None } else { self.shares.large.try_take(bytes) })
    }

    /// Returns whether less than a quarter of the memory share for large requests is free. Callers should then use less
    /// memory.
    pub(crate) fn is_short(&self) -> bool {
        let large = &self.shares.large;
        large.free.available_permits() < large.grains / 4
    }

    /// Returns whether more than half of the memory share for large requests is free. Callers may then use more memory
    /// for speed.
    pub(crate) fn is_plentiful(&self) -> bool {
        let large = &self.shares.large;
        large.grains / 2 < large.free.available_permits()
    }

    /// Reserves `bytes` for buffering a slow upload, if they are available now.
    pub(crate) fn try_hold(&self, bytes: usize) -> Option<Reservation> {
        let held = self.shares.held.try_take(bytes);
        if held.is_none() {
            self.shares.shortage.notify_waiters();
        }
        held
    }

    /// Like [`MemoryBudget::try_hold`], but waits. To avoid deadlock, the caller must hold no buffer memory or limit
    /// its wait.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn hold(&self, bytes: usize) -> Result<Reservation> {
        let _wanting = Wanting::new(&self.shares.wanting);
        match self.try_hold(bytes) {
            Some(held) => Ok(held),
            None => self.within(self.in_progress_timeout(), self.shares.held.take(bytes)).await,
        }
    }

    /// Waits until fewer than [`SPILLS_MAX`] uploads are spilling. The caller must hold no working memory.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn turn_to_spill(&self) -> Result<SemaphorePermit<'_>> {
        let turn = async { self.shares.spills.acquire().await.map_err(|_| Error::SlowDown) };
        self.within(self.in_progress_timeout(), turn).await
    }

    /// Returns whether any upload is waiting for buffer memory.
    pub(crate) fn is_wanted(&self) -> bool {
        0 < self.shares.wanting.load(Ordering::Relaxed)
    }

    /// Waits until an upload is waiting for buffer memory, or has failed to get some.
    pub(crate) async fn shortage(&self) {
        let shortage = self.shares.shortage.notified();
        if !self.is_wanted() {
            shortage.await;
        }
    }

    /// Reserves `bytes` for data that is being sent to a client, if they are available now.
    pub(crate) fn try_send(&self, bytes: usize) -> Option<Reservation> {
        // Unlike other reservations, one that exceeds the whole memory share for sent data is refused.
        (bytes <= self.shares.sent.grains * GRAIN).then(|| self.shares.sent.try_take(bytes))?
    }

    /// Registers a holder whose idle memory can be reclaimed.
    pub(crate) fn add_reclaimable(&self, reclaimable: Weak<dyn Reclaimable>) {
        let mut reclaimables = self.shares.reclaimables.lock();
        let is_first = reclaimables.is_empty();
        if reclaimables.len() == reclaimables.capacity() {
            reclaimables.retain(|reclaimable| 0 < reclaimable.strong_count());
        }
        reclaimables.push(reclaimable);
        drop(reclaimables);
        if is_first {
            self.shares.first_reclaimable.notify_waiters();
        }
    }

    /// Reclaims idle memory. It is called often, but runs at most once per `RECLAIM_PERIOD`.
    fn reclaim(&self) {
        let now = self.clock.monotonic();
        let millis = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let last = self.shares.reclaimed_at_millis.load(Ordering::Relaxed);
        let due = last == 0 || last + u64::try_from(RECLAIM_PERIOD.as_millis()).unwrap_or(0) <= millis;
        let store =
            |old| self.shares.reclaimed_at_millis.compare_exchange(old, millis, Ordering::Relaxed, Ordering::Relaxed);
        if !due || store(last).is_err() {
            return;
        }
        let reclaimables: Vec<_> = {
            let mut reclaimables = self.shares.reclaimables.lock();
            reclaimables.retain(|reclaimable| 0 < reclaimable.strong_count());
            reclaimables.iter().filter_map(Weak::upgrade).collect()
        };
        reclaimables.iter().for_each(|reclaimable| reclaimable.reclaim(now));
    }

    fn share_for(&self, bytes: usize) -> &Share {
        if bytes <= SMALL_SIZE_MAX { &self.shares.small } else { &self.shares.large }
    }

    /// Returns the bytes of the memory budget that are reserved.
    pub(crate) fn used(&self) -> usize {
        let Shares { large, small, held, sent, decoding, .. } = &*self.shares;
        [large, small, held, sent, decoding].map(Share::used).iter().sum()
    }
}

/// A guard that counts one upload as waiting for buffer memory until it is dropped.
struct Wanting<'a>(&'a AtomicUsize);

impl<'a> Wanting<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Wanting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use env::{ManualClock, RealClock, UnixMillis};
    use futures_util::FutureExt;

    use super::*;

    fn budget(bytes: usize) -> MemoryBudget {
        MemoryBudget::new(bytes, 0, Duration::from_secs(60), Arc::new(RealClock::new()))
    }

    /// Returns a budget whose timers expire at once.
    fn budget_without_delays(bytes: usize) -> MemoryBudget {
        MemoryBudget::new(bytes, 0, Duration::from_secs(60), Arc::new(ManualClock::new(UnixMillis(0))))
    }

    struct Idle(Mutex<Option<Reservation>>);

    impl Reclaimable for Idle {
        fn reclaim(&self, _: Duration) {
            self.0.lock().take();
        }
    }

    #[tokio::test]
    async fn small_requests_do_not_stand_behind_large_ones() {
        let budget = budget(16 << 20);
        let all = budget.reserve(8 << 20).await.unwrap();
        let mut large = std::pin::pin!(budget.reserve_more(2 << 20));
        assert!(futures_util::poll!(&mut large).is_pending());
        drop(budget.reserve(100_000).await.unwrap());
        drop(all);
        large.await.unwrap();
        assert_eq!(budget.used(), 0);
    }

    #[tokio::test]
    async fn what_is_lent_is_taken_back_when_others_need_it() {
        let budget = budget(16 << 20);
        let idle = Arc::new(Idle(Mutex::new(Some(budget.reserve(8 << 20).await.unwrap()))));
        let reclaimable: Weak<dyn Reclaimable> = Arc::downgrade(&(idle.clone() as Arc<dyn Reclaimable>));
        budget.add_reclaimable(reclaimable);
        budget.reserve(4 << 20).await.unwrap();
        assert!(idle.0.lock().is_none());
    }

    #[tokio::test]
    async fn a_waiter_reclaims_from_a_download_that_registers_later() {
        let budget = budget_without_delays(16 << 20);
        let idle: Arc<dyn Reclaimable> = Arc::new(Idle(Mutex::new(budget.try_reserve(8 << 20))));
        let mut waiter = std::pin::pin!(budget.reserve_without_timeout(4 << 20));
        assert!(futures_util::poll!(&mut waiter).is_pending());
        budget.add_reclaimable(Arc::downgrade(&idle));
        assert!(matches!(waiter.now_or_never(), Some(Ok(_))));
    }

    #[test]
    fn the_window_of_a_transfer_follows_the_budget_and_closes_under_load() {
        let window = |budget: &MemoryBudget| (0..100).take_while(|it| budget.allows_another(*it, 2 << 20)).count();
        assert_eq!([32 << 20, 128 << 20, 1 << 30].map(|size| window(&budget(size))), [2, 8, WINDOW_MAX]);
        let budget = budget(128 << 20);
        let _others = budget.try_reserve(32 << 20).unwrap();
        assert_eq!(window(&budget), 0);
    }

    #[tokio::test]
    async fn wide_stripes_do_not_enlarge_the_budget() {
        let config = StoreConfig { memory_size_max: 32 << 20, slow_upload_size_extra: 5 << 20, ..Default::default() };
        let budget = MemoryBudget::for_bodies(&config, Arc::new(RealClock::new()));
        let _turn = budget.turn_to_copy(24 << 20).await.unwrap();
        let any = || budget.try_reserve(GRAIN << 10).or_else(|| budget.try_reserve(GRAIN));
        let any = || any().or_else(|| budget.try_hold(1 << 20)).or_else(|| budget.try_send(1 << 20));
        let _all: Vec<_> = std::iter::from_fn(any).collect();
        assert_eq!(budget.used(), 37 << 20);
    }

    #[tokio::test]
    async fn wider_stripes_allow_fewer_copies_but_always_one() {
        let budget = budget_without_delays(64 << 20);
        let count = |stripe_size| {
            let turns = std::iter::from_fn(|| budget.turn_to_copy(stripe_size).now_or_never().unwrap().ok());
            turns.collect::<Vec<_>>().len()
        };
        assert_eq!([1 << 20, 3 << 20, 24 << 20].map(count), [8, 2, 1]);
    }

    #[tokio::test]
    async fn consecutive_waits_share_one_timeout() {
        let budget = budget_without_delays(16 << 20);
        let started = budget.clock.monotonic();
        let outcome = budget.limit_stall(Duration::from_secs(100), std::future::pending::<Result<()>>()).await;
        assert!(matches!(outcome, Err(Error::SlowDown)));
        assert_eq!(budget.clock.monotonic() - started, Duration::from_secs(20));
    }

    #[tokio::test]
    async fn every_wait_of_an_upload_ends_in_slow_down() {
        let budget = budget_without_delays(16 << 20);
        let _memory = (budget.try_reserve(8 << 20).unwrap(), budget.try_hold(4 << 20).unwrap());
        let _turns = futures_util::future::try_join_all((0..SPILLS_MAX).map(|_| budget.turn_to_spill())).await.unwrap();
        assert!(matches!(budget.reserve(1 << 20).now_or_never(), Some(Err(Error::SlowDown))));
        assert!(matches!(budget.reserve_more(1 << 20).now_or_never(), Some(Err(Error::SlowDown))));
        assert!(matches!(budget.hold(1 << 20).now_or_never(), Some(Err(Error::SlowDown))));
        assert!(matches!(budget.turn_to_spill().now_or_never(), Some(Err(Error::SlowDown))));
    }
}
