//! Finds what nothing names any more because snapshots are gone, and has it deleted. The leader does, and whichever
//! node an operator asks: what one finds is true for all.
//!
//! Mostly whoever takes the last name of a write away knows that it is the last, and retires it. Where the bucket was
//! copied since, only a look at all names tells: [`NameWalk`] takes one, in a single state of the metadata. A mistake
//! here would delete what is there. So it gives up at the first record that it cannot read, and for good once the
//! metadata finds a name of what it calls unnamed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::Capacity;
use env::Bug;
use meta::command::{EndWalk, GatherManifests, RetireUnnamed};
use meta::query::{self, NameWalk};
use meta::record::{Hlc, WriteId};
use meta::{Command, Refusal, Reply};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::error::{Error, ProposeError, Result};
use crate::store::Store;

/// Entries of the index that are completed before requests have the machine to themselves.
const GATHER_SIZE: u32 = 64;

/// How much longer than it works this work rests.
const REST_FACTOR: u32 = 3;

/// How much longer than a walk took the pause behind it is: a hundredth of the time goes into walks, however large the
/// metadata are.
const PAUSE_FACTOR: u32 = 100;
const PAUSE_MAX: Duration = Duration::from_secs(24 * 3600);

/// How often the leader looks whether a walk is due, at least.
const LOOK_PERIOD_MAX: Duration = Duration::from_secs(5);
/// Space is short when less than one part in this many is free: then walks neither wait nor rest.
const SHORT_SHARE: u64 = 10;

/// How long whoever ordered a walk waits for its end.
const ORDER_PATIENCE: Duration = Duration::from_secs(20);

/// Writes retired in one command.
const RETIRED_MAX: usize = 1000;

/// What a walk keeps of a write in memory, in bytes; and the part of the memory for bodies that a walk may take.
const WRITE_SIZE: usize = 17;
const MEMORY_SHARE: usize = 4;

/// Retires writes that nothing names any more. Clones share everything.
#[derive(Clone)]
pub struct Reclaimer {
    pub(crate) store: Store,
    /// Each change orders a walk at once.
    pub(crate) orders: Arc<watch::Sender<u64>>,
    /// The newest order that was carried out, and how many writes that retired.
    finished: Arc<watch::Sender<(u64, u64)>>,
    /// When the next walk is due while there is space, on the monotonic clock.
    due: Arc<Mutex<Duration>>,
    is_faulty: Arc<AtomicBool>,
}

impl Reclaimer {
    pub(crate) fn new(store: Store) -> Self {
        Self {
            due: Arc::new(Mutex::new(store.env().clock.monotonic() + pause_min(&store))),
            store,
            orders: Arc::default(),
            finished: Arc::default(),
            is_faulty: Arc::default(),
        }
    }

    /// Has the background work of this node retire all writes without a name now, and waits for it for a while; returns
    /// how many there were, `None` if it goes on.
    pub async fn order(&self) -> Option<u64> {
        let mut finished = self.finished.subscribe();
        let mut number = 0;
        self.orders.send_modify(|orders| {
            *orders += 1;
            number = *orders;
        });
        tokio::select! {
            Ok(done) = finished.wait_for(|(order, _)| number <= *order) => Some(done.1),
            () = self.store.env().clock.sleep(ORDER_PATIENCE) => None,
        }
    }

    /// Carries out all orders up to this one.
    ///
    /// # Errors
    ///
    /// As [`Reclaimer::run`].
    pub(crate) async fn carry_out(&self, order: u64) -> Result<()> {
        let retired = self.run().await?;
        self.finished.send_replace((order, retired));
        Ok(())
    }

    /// How long to wait between two calls of [`Reclaimer::run_if_due`].
    pub(crate) fn period(&self) -> Duration {
        pause_min(&self.store).min(LOOK_PERIOD_MAX)
    }

    /// Whether a walk of this node has called something unnamed that has a name, so that it walks no more.
    pub fn is_faulty(&self) -> bool {
        self.is_faulty.load(Ordering::Relaxed)
    }

    /// As [`Reclaimer::run`], once the pause behind the last walk is over or space is short.
    pub(crate) async fn run_if_due(&self) -> Result<u64> {
        self.gather_manifests().await?;
        let has_paused = *self.due.lock() <= self.store.env().clock.monotonic();
        if self.may_find().await? && (has_paused || self.is_short_of_space().await) { self.run().await } else { Ok(0) }
    }

    async fn may_find(&self) -> Result<bool> {
        Ok(!self.is_faulty() && self.store.metadata().query(|view| query::unnamed_since(view)).await?.is_some())
    }

    async fn is_short_of_space(&self) -> bool {
        let Capacity { used, available } = self.store.cluster().shard_capacity().await;
        available <= used.saturating_add(available) / SHORT_SHARE
    }

    /// Retires all writes without a name, if there may be any; returns how many there were.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read or changed.
    pub async fn run(&self) -> Result<u64> {
        self.gather_manifests().await?;
        if !self.may_find().await? {
            return Ok(0);
        }
        let begun = self.store.env().clock.monotonic();
        let (mut after, mut seen, mut retired) = (None, None, 0);
        loop {
            let walk = self.walk(after).await?;
            seen.get_or_insert(walk.seen());
            after = walk.last();
            let unnamed: Vec<WriteId> = walk.unnamed().filter(|_| !Bug::NeverWalked.is_planted()).collect();
            retired += unnamed.len() as u64;
            for writes in unnamed.chunks(RETIRED_MAX) {
                self.retire(walk.seen(), writes).await?;
            }
            if after.is_none() {
                break;
            }
        }
        if let Some(seen) = seen {
            self.store.metadata().propose(Command::EndWalk(EndWalk { seen })).await?;
        }
        let ended = self.store.env().clock.monotonic();
        let pause = (ended.saturating_sub(begun) * PAUSE_FACTOR).min(PAUSE_MAX).max(pause_min(&self.store));
        *self.due.lock() = ended + pause;
        metrics::counter!("stonecrop_unnamed_writes_retired_total").increment(retired);
        tracing::info!(retired, "looked for what nothing names any more");
        Ok(retired)
    }

    /// Takes manifests into the index by write that are from before an upgrade.
    async fn gather_manifests(&self) -> Result<()> {
        while !self.store.metadata().query(|view| query::are_manifests_gathered(view)).await? {
            let begun = self.store.env().clock.monotonic();
            let step = Command::GatherManifests(GatherManifests { limit: GATHER_SIZE });
            if self.store.metadata().propose(step).await? == (Reply::Drained { finished: true }) {
                tracing::info!("all manifests are in the index by write: buckets can have snapshots");
            }
            self.rest_after(begun, REST_FACTOR).await;
        }
        Ok(())
    }

    /// Walks over all names for the writes above `after`, as many as fit into memory.
    async fn walk(&self, after: Option<WriteId>) -> Result<NameWalk> {
        let step_size = self.store.config().walk_step_size;
        let limit = (self.store.config().memory_size_max / MEMORY_SHARE / WRITE_SIZE).max(step_size);
        let view = self.store.metadata().read().await?.view;
        let rest_factor = if self.is_short_of_space().await { 0 } else { REST_FACTOR };
        let of_begin =
            if Bug::WalkOfTwoMoments.is_planted() { self.store.metadata().read().await?.view } else { view.clone() };
        let begin = move || NameWalk::begin(of_begin.as_ref(), after, limit);
        let mut walk = self.store.env().blocking(begin).await?;
        loop {
            let begun = self.store.env().clock.monotonic();
            let view = view.clone();
            let step = move || walk.step(view.as_ref(), step_size).map(|goes_on| (walk, goes_on));
            let goes_on;
            (walk, goes_on) = self.store.env().blocking(step).await?;
            if !goes_on {
                return Ok(walk);
            }
            self.rest_after(begun, rest_factor).await;
        }
    }

    async fn retire(&self, seen: Hlc, writes: &[WriteId]) -> Result<()> {
        let command = Command::RetireUnnamed(RetireUnnamed { seen, writes: writes.to_vec() });
        match self.store.metadata().propose(command).await {
            Err(ProposeError::Refused(refusal @ Refusal::StillNamed(_))) => {
                tracing::error!(%refusal, "nothing more is deleted that snapshots had: please report this");
                self.is_faulty.store(true, Ordering::Relaxed);
                Err(Error::from(refusal))
            }
            retired => Ok(retired.map(drop)?),
        }
    }

    /// Leaves the metadata to the requests for a while.
    async fn rest_after(&self, begun: Duration, factor: u32) {
        let worked = self.store.env().clock.monotonic().saturating_sub(begun);
        self.store.env().clock.sleep((worked * factor).max(self.store.config().walk_rest_min)).await;
    }
}

/// The shortest pause between two walks while there is space.
fn pause_min(store: &Store) -> Duration {
    store.config().epoch_period / 10
}
