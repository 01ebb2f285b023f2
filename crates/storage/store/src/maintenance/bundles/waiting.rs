//! Packs the closed bundles whose members wait in the metadata. The leader does this as soon as a bundle is closed.

use std::time::Duration;

use env::Bug;
use futures_util::{FutureExt, StreamExt, stream};
use jobs::{Group, Pass, Schedule};
use meta::record::{BundleId, Bundling};
use meta::{View, query};

use super::Packer;
use super::pack::Outcome;
use crate::error::{Error, Result};

/// Bundles that are packed concurrently.
const BUNDLES_AT_ONCE: usize = 4;

/// Bundles that are listed in one step.
const PAGE_SIZE: usize = 64;

/// Interval between the leader's checks for closed bundles, while it finds some and at other times.
const BUSY_PERIOD: Duration = Duration::from_millis(20);
const IDLE_PERIOD: Duration = Duration::from_millis(200);

/// Interval between the checks of a node that has nothing to pack: bundling has not begun, or it is not the leader.
const WATCH_PERIOD: Duration = Duration::from_secs(1);

/// The pause after an attempt on full disks, as a multiple of that after other failures. Such an attempt writes and
/// deletes shards on the other disks.
const FULL_PAUSE_FACTOR: u32 = 6;

/// The time without packing after which a node returns the space of the packed bodies.
const QUIET_TIME: Duration = Duration::from_secs(2);

/// The space of packed bodies is returned if they have at least this many bytes, and the size of the metadata divided
/// by `RETURN_SHARE`. That takes a marking of all metadata.
const RETURN_SIZE_MIN: u64 = 1 << 20;
const RETURN_SHARE: u64 = 4;

impl Packer {
    /// Starts the job that begins bundling when it is due and then packs each bundle that is closed, on the leader.
    pub(super) fn start_packing(&self, group: &Group) {
        let topologies = self.store().cluster().subscribe();
        let schedule = Schedule::every(WATCH_PERIOD).starting_now().on_leader().woken_by_changes(topologies);
        group.periodic("bundle-packing", schedule, self.clone(), |packer, pass| Box::pin(packer.run_packing(pass)));
    }

    async fn run_packing(&self, pass: &mut Pass) -> Result<()> {
        let (stepped, retry) = (self.step().await, self.store().config().rewrite_pause_min);
        pass.next_in(match stepped {
            Ok(pause) => pause,
            Err(Error::DiskFull) => retry * FULL_PAUSE_FACTOR,
            Err(_) => retry,
        });
        // The health status reports missing and full disks. Members wait safely until they return.
        if matches!(stepped, Err(Error::DiskFull | Error::TooFewDisks { .. })) {
            pass.stand_by();
            return Ok(());
        }
        stepped.map(drop)
    }

    /// Does the leader's work that is due, and returns the pause before the next step.
    async fn step(&self) -> Result<Duration> {
        if self.bundling().await?.is_none() {
            self.begin_if_due().await?;
            return Ok(WATCH_PERIOD);
        }
        Ok(if self.pack_closed().await? == 0 { IDLE_PERIOD } else { BUSY_PERIOD })
    }

    /// Packs the closed bundles that have waiting members, and returns their number.
    ///
    /// # Errors
    ///
    /// `DiskFull`, `TooFewDisks` or `Unavailable` when a bundle cannot be stored now.
    pub async fn pack_closed(&self) -> Result<u64> {
        let _turn = self.shared.packing.lock().await;
        let Some(open) = self.bundling().await?.as_ref().map(Bundling::open_bundle) else { return Ok(0) };
        let end = if Bug::OpenBundlePacked.is_injected() { open.next() } else { open };
        let (mut first, mut packed) = (self.shared.state.lock().first_waiting, 0);
        while first < end {
            let list = move |view: &dyn View| query::waiting_bundles(view, first..end, PAGE_SIZE);
            let page = self.store().metadata().query_on(self.store().cluster().consensus().newest(), list).await?;
            packed += self.pack_all(&page).await?;
            first = page.last().filter(|_| page.len() == PAGE_SIZE).map_or(end, |last| last.next());
            self.shared.state.lock().first_waiting = first;
        }
        Ok(packed)
    }

    /// Packs `bundles` until one fails. The others in progress are finished, so that their shards are not left behind.
    async fn pack_all(&self, bundles: &[BundleId]) -> Result<u64> {
        let (mut rest, mut running) = (bundles.iter(), stream::FuturesUnordered::new());
        let (mut packed, mut failure) = (0, None);
        loop {
            let room = if failure.is_none() { BUNDLES_AT_ONCE - running.len() } else { 0 };
            running.extend(rest.by_ref().take(room).map(|bundle| self.pack(*bundle).boxed()));
            match running.next().await {
                Some(Ok(outcome)) => packed += u64::from(outcome == Outcome::Packed),
                Some(Err(error)) => failure = Some(error),
                None => return failure.map_or(Ok(packed), Err),
            }
        }
    }

    /// Makes the next [`Packer::pack_closed`] start at the first bundle, because members of any bundle can be restored.
    pub(super) async fn rewind(&self) {
        let _turn = self.shared.packing.lock().await;
        self.shared.state.lock().first_waiting = BundleId::default();
    }

    /// On every node, returns the metadata space of packed bodies once packing has paused. The metadata engine collects
    /// its garbage only after growth, so a packed backlog would stay on the mirrors of an idle store.
    pub(super) fn start_space_return(&self, group: &Group) {
        // The space of the bodies that were packed before this start may not have been returned.
        let state = (self.clone(), 0, 0);
        group.periodic("metadata-space", Schedule::every(QUIET_TIME), state, |(packer, seen, unreturned), _| {
            Box::pin(packer.return_space(seen, unreturned))
        });
    }

    async fn return_space(&self, seen: &mut u64, unreturned: &mut u64) -> Result<()> {
        let totals = self.report().await?;
        let packed = totals.packed_bytes.saturating_sub(std::mem::replace(seen, totals.packed_bytes));
        *unreturned += packed;
        let engine = self.store().cluster().engine();
        if packed == 0 && RETURN_SIZE_MIN.max(engine.space().stored_bytes / RETURN_SHARE) <= *unreturned {
            engine.reclaim_space();
            *unreturned = 0;
        }
        Ok(())
    }
}
