//! The memory budget for request and response bodies in flight.
//!
//! The holder of a [`Reservation`] waits only for disks, never for a client. Slow uploads are buffered in a separate
//! share ([`MemoryBudget::hold`]). Data that was read for a stalled download is dropped when other requests need the
//! memory ([`MemoryBudget::add_reclaimable`]). Small requests also have a separate share, so they never queue behind
//! large ones.
//!
//! An upload waits for memory only until a timeout, and then fails with `SlowDown`.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use env::Clock;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use crate::error::{Error, Result};

/// The semaphores count in KiB, since their permits are counted in 32 bits.
const GRAIN: usize = 1024;

/// Requests up to this size use the share of the small ones.
const SMALL_SIZE_MAX: usize = 256 * 1024;

/// Slow uploads that spill to the disks at once. Hundreds that began together reach that point together: they would
/// take all memory to work with, and fill the disks' queues ahead of everybody else.
const SPILLS_MAX: usize = 16;

/// How often whoever waits looks again for what others hold in vain.
const RECLAIM_PERIOD: Duration = Duration::from_millis(10);

/// How many times longer an upload in progress may wait than a new request. The queue is first in, first out, so an
/// overloaded server refuses the new requests first. The default of 40 seconds is below boto3's timeout of 60 seconds.
const IN_PROGRESS_PATIENCE_FACTOR: u32 = 2;

/// A bound on the bytes that all uploads and downloads buffer together.
#[derive(Clone)]
pub(crate) struct MemoryBudget {
    shares: Arc<Shares>,
    patience: Duration,
    clock: Arc<dyn Clock>,
}

struct Shares {
    /// What is worked with.
    large: Share,
    small: Share,
    /// What has arrived of bodies whose clients are slow.
    held: Share,
    /// What is on its way to clients, and cannot be taken back.
    sent: Share,
    spills: Semaphore,
    /// How many wait for some of `held`.
    wanting: AtomicUsize,
    reclaimables: Mutex<Vec<Weak<dyn Reclaimable>>>,
    /// Wakes the waiters when `reclaimables` gets its first entry.
    first_reclaimable: Notify,
    reclaimed_at_millis: AtomicU64,
}

struct Share {
    free: Arc<Semaphore>,
    grains: usize,
}

/// Memory that can be taken back from whoever has it while nobody uses it.
pub(crate) trait Reclaimable: Send + Sync {
    /// Gives it back, if it was not touched for a while.
    fn reclaim(&self, now: Duration);
}

/// A share of the budget, given back on drop.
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
        (self.grains - self.free.available_permits().min(self.grains)) * GRAIN
    }
}

impl MemoryBudget {
    /// Allows `bytes` in all, and at least `working_min` of them to work with. A request that waits for its share
    /// longer than `patience` is refused.
    pub(crate) fn new(bytes: usize, working_min: usize, patience: Duration, clock: Arc<dyn Clock>) -> Self {
        let shares = Shares {
            large: Share::new((bytes / 2).max(working_min)),
            small: Share::new(bytes / 16),
            held: Share::new(bytes / 4),
            sent: Share::new(bytes / 16 * 3),
            spills: Semaphore::new(SPILLS_MAX),
            wanting: AtomicUsize::new(0),
            reclaimables: Mutex::default(),
            first_reclaimable: Notify::new(),
            reclaimed_at_millis: AtomicU64::new(0),
        };
        Self { shares: Arc::new(shares), patience, clock }
    }

    /// Waits for `bytes`; a request larger than the whole share gets all of it. First come, first served.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<Reservation> {
        self.within(self.patience, self.reserve_without_timeout(bytes)).await
    }

    /// Waits for `bytes` for an upload in progress, which has a longer timeout than a new request.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn reserve_more(&self, bytes: usize) -> Result<Reservation> {
        self.within(self.in_progress_patience(), self.reserve_without_timeout(bytes)).await
    }

    /// Waits for `bytes` for work that cannot answer `SlowDown`: a repair, or a download whose status has been sent.
    ///
    /// # Errors
    ///
    /// None at present; the semaphores are never closed.
    pub(crate) async fn reserve_without_timeout(&self, bytes: usize) -> Result<Reservation> {
        if let Some(reservation) = self.try_reserve(bytes) {
            return Ok(reservation);
        }
        let mut turn = std::pin::pin!(self.share_for(bytes).take(bytes));
        loop {
            self.reclaim();
            // Created before the check, so that an entry that is added after the check is not missed.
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

    /// Runs consecutive waits of an upload under one timeout. `stalled` is the time for which the upload has already
    /// waited since it last read from its client.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the waits take too long together; otherwise the error of `waits`.
    pub(crate) async fn limit_stall<T>(&self, stalled: Duration, waits: impl Future<Output = Result<T>>) -> Result<T> {
        self.within(self.in_progress_patience().saturating_sub(stalled), waits).await
    }

    /// Runs `wait`, and fails with `SlowDown` after `timeout`. The timer starts only if `wait` is not ready at once.
    async fn within<T>(&self, timeout: Duration, wait: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            biased;
            outcome = wait => outcome,
            () = async { self.clock.sleep(timeout).await } => Err(Error::SlowDown),
        }
    }

    fn in_progress_patience(&self) -> Duration {
        self.patience.saturating_mul(IN_PROGRESS_PATIENCE_FACTOR)
    }

    /// Takes `bytes` if they are there.
    pub(crate) fn try_reserve(&self, bytes: usize) -> Option<Reservation> {
        if self.is_short() {
            self.reclaim();
        }
        let taken = self.share_for(bytes).try_take(bytes);
        // Small ones may use what the large ones leave.
        taken.or_else(|| if self.is_short() { None } else { self.shares.large.try_take(bytes) })
    }

    /// Whether most of the memory is in use: whoever can do with less takes less.
    pub(crate) fn is_short(&self) -> bool {
        let large = &self.shares.large;
        large.free.available_permits() < large.grains / 4
    }

    /// Whether most of the memory is free: whoever is faster with more may take more.
    pub(crate) fn is_plentiful(&self) -> bool {
        let large = &self.shares.large;
        large.grains / 2 < large.free.available_permits()
    }

    /// Takes `bytes` for what has arrived of a body, if they are there.
    pub(crate) fn try_hold(&self, bytes: usize) -> Option<Reservation> {
        self.shares.held.try_take(bytes)
    }

    /// As [`MemoryBudget::try_hold`], but waits for them. The caller holds nothing then.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn hold(&self, bytes: usize) -> Result<Reservation> {
        let _wanting = Wanting::new(&self.shares.wanting);
        self.within(self.in_progress_patience(), self.shares.held.take(bytes)).await
    }

    /// Waits until fewer than [`SPILLS_MAX`] uploads spill. The caller has no memory to work with then.
    ///
    /// # Errors
    ///
    /// `SlowDown` when the wait takes too long.
    pub(crate) async fn turn_to_spill(&self) -> Result<SemaphorePermit<'_>> {
        let turn = async { self.shares.spills.acquire().await.map_err(|_| Error::SlowDown) };
        self.within(self.in_progress_patience(), turn).await
    }

    /// Whether others wait to hold what has arrived.
    pub(crate) fn is_wanted(&self) -> bool {
        0 < self.shares.wanting.load(Ordering::Relaxed)
    }

    /// Takes `bytes` for what a client is being sent, if they are there.
    pub(crate) fn try_send(&self, bytes: usize) -> Option<Reservation> {
        // More than the share is never lent.
        (bytes <= self.shares.sent.grains * GRAIN).then(|| self.shares.sent.try_take(bytes))?
    }

    /// Notes that `reclaimable` can be taken back.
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

    /// Takes back what is lent and not used. Often asked for, seldom done.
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

    /// Bytes in use.
    pub(crate) fn used(&self) -> usize {
        let Shares { large, small, held, sent, .. } = &*self.shares;
        [large, small, held, sent].map(Share::used).iter().sum()
    }
}

/// Counts whoever waits, until they do no more.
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
    fn impatient_budget(bytes: usize) -> MemoryBudget {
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
        let budget = impatient_budget(16 << 20);
        let idle: Arc<dyn Reclaimable> = Arc::new(Idle(Mutex::new(budget.try_reserve(8 << 20))));
        let mut waiter = std::pin::pin!(budget.reserve_without_timeout(4 << 20));
        assert!(futures_util::poll!(&mut waiter).is_pending());
        budget.add_reclaimable(Arc::downgrade(&idle));
        assert!(matches!(waiter.now_or_never(), Some(Ok(_))));
    }

    #[tokio::test]
    async fn consecutive_waits_share_one_timeout() {
        let budget = impatient_budget(16 << 20);
        let started = budget.clock.monotonic();
        let outcome = budget.limit_stall(Duration::from_secs(100), std::future::pending::<Result<()>>()).await;
        assert!(matches!(outcome, Err(Error::SlowDown)));
        assert_eq!(budget.clock.monotonic() - started, Duration::from_secs(20));
    }

    #[tokio::test]
    async fn every_wait_of_an_upload_ends_in_slow_down() {
        let budget = impatient_budget(16 << 20);
        let _memory = (budget.try_reserve(8 << 20).unwrap(), budget.try_hold(4 << 20).unwrap());
        let _turns = futures_util::future::try_join_all((0..SPILLS_MAX).map(|_| budget.turn_to_spill())).await.unwrap();
        assert!(matches!(budget.reserve(1 << 20).now_or_never(), Some(Err(Error::SlowDown))));
        assert!(matches!(budget.reserve_more(1 << 20).now_or_never(), Some(Err(Error::SlowDown))));
        assert!(matches!(budget.hold(1 << 20).now_or_never(), Some(Err(Error::SlowDown))));
        assert!(matches!(budget.turn_to_spill().now_or_never(), Some(Err(Error::SlowDown))));
    }
}
