//! Rewrites one write: copies its bytes into a new layout, verifies the copy, and proposes the switch.
//!
//! Ciphertext is copied as it is, so no key of an object is needed.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use cluster::Destination;
use env::{Bug, Mishap};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use meta::command::SwitchLayout;
use meta::query::{self, LiveWrite};
use meta::record::{DiskPool, Medium, PoolState, Segment, WriteId};
use meta::{Command, Refusal};
use parking_lot::Mutex;
use placement::PoolId;

use super::Rewriter;
use super::survey::Entry;
use crate::active::ActiveWrite;
use crate::body_store::Discarded;
use crate::error::{Error, ProposeError, Result};
use crate::gate::Gate;
use crate::maintenance::shard_work::Tally;
use crate::read::compressed::slice;
use crate::read::stored::{CacheUse, memory_size, read_range};
use crate::shards::WriteTicket;
use crate::tier::{self, Transfer};
use crate::write::complete::{CompleteStripe, complete_segment, footprint, hash, write_complete_stripe};

/// Stripes of one write that are copied concurrently, memory permitting.
const STRIPES_AT_ONCE: usize = 3;

/// Concurrent reads from a tier for one write. They leave half of the tiers' memory budget to downloads.
const TIER_READS_AT_ONCE: usize = 2;

/// Maximum number of copies of one write in a row, if the placement table changes during each of them.
const ATTEMPTS_MAX: usize = 3;

/// The reason why a write was not rewritten.
#[derive(Debug)]
pub(super) enum Failure {
    /// The write needs no rewriting any more: it was deleted or rewritten, or has another home.
    Obsolete,
    /// The old layout cannot be read.
    Unreadable(Error),
    /// The new layout cannot be written or committed now.
    Failed(Error),
}

/// The monotonic time at which a rewrite last stored a stripe or an object, or else the time of its start.
pub(super) type LastStep = Mutex<Duration>;

/// A stripe of the new layout, and the hash of the bytes that were read for it.
type HashedStripe = (CompleteStripe, u128);

/// The old layout and the destination of one copy to disks.
struct DiskCopy<'a> {
    rewriter: &'a Rewriter,
    old: &'a Segment,
    ticket: WriteTicket,
    disks: &'a DiskPool,
    shard_size: u32,
    last_step: &'a LastStep,
    transfer: Transfer<'a>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Failure {
    /// Classifies an error of reading the old layout. A tier that is down does not make its writes unreadable.
    fn of_source(error: Error) -> Self {
        match error {
            Error::Unavailable { .. } | Error::LostAtTier { .. } | Error::Undecodable { .. } => Self::Unreadable(error),
            _ => Self::Failed(error),
        }
    }

    /// Returns the duration of the work that the next pass will repeat, for a rewrite that ran during `attempt`.
    ///
    /// The wait for a tier that fails is left out, because it loads neither the disks nor the network.
    pub(super) fn wasted_time(&self, attempt: Range<Duration>, last_step: Duration) -> Duration {
        let end = match self {
            Self::Obsolete => attempt.start,
            Self::Failed(Error::TierUnavailable { .. }) => last_step,
            Self::Failed(_) | Self::Unreadable(_) => attempt.end,
        };
        end.saturating_sub(attempt.start)
    }
}

impl Rewriter {
    /// Rewrites the write of `entry` into its home pool. Safe to cancel: orphan collection finds the shards.
    pub(super) async fn rewrite(&self, entry: Entry, last_step: &LastStep) -> Result<(), Failure> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let old = self.layout_to_replace(entry).await?;
            let write = self.store().bodies().begin_write();
            let new = match self.copy(&write, &old, entry.position.home, last_step).await {
                Ok(new) => new,
                Err(failure) => {
                    self.discard_shards(write).await;
                    // A read also fails if the old layout has been replaced or retired, and deleted, in the meantime.
                    let is_same = self.layout_to_replace(entry).await?.write_id == old.write_id;
                    return Err(if is_same { failure } else { Failure::Obsolete });
                }
            };
            match self.switch(write, entry.write_id, old.write_id, new).await {
                Ok(()) => return Ok(()),
                Err(ProposeError::Refused(
                    refusal @ (Refusal::StaleGroup { .. } | Refusal::IntentEpochPassed { .. }),
                )) if attempts < ATTEMPTS_MAX => tracing::debug!(%refusal, "copying a write again"),
                Err(ProposeError::Refused(
                    Refusal::NoSuchWrite | Refusal::LayoutChanged | Refusal::NotHome | Refusal::PoolSealed,
                )) => return Err(Failure::Obsolete),
                Err(error) => return Err(Failure::Failed(error.into())),
            }
        }
    }

    /// Returns the present layout of the write, if it still has the pool and the home that `entry` states.
    async fn layout_to_replace(&self, entry: Entry) -> Result<Segment, Failure> {
        let metadata = self.store().metadata();
        let reading = metadata.read().await?;
        let write = metadata.query_small(reading, move |view| query::live_write(view, entry.write_id)).await?;
        let now = self.store().cluster().confirmed_time();
        let is_unchanged = |write: &LiveWrite| {
            Entry::of(write, &self.classes(), now).is_some_and(|found| found.position == entry.position)
        };
        write.filter(is_unchanged).map(|write| write.layout).ok_or(Failure::Obsolete)
    }

    /// Stores the bytes of `old` in the pool `home`, and returns the verified manifest.
    async fn copy(
        &self,
        write: &ActiveWrite,
        old: &Segment,
        home: PoolId,
        last_step: &LastStep,
    ) -> Result<Segment, Failure> {
        let classes = self.classes();
        let pool = classes.pool(home).ok_or(Failure::Obsolete)?;
        write.set_pool(home);
        let Medium::Disks(disks) = &pool.medium else {
            self.shared.pacer.wait_for_turn(old.size).await;
            let note_sent = |bytes| self.note_copied(bytes, last_step);
            return tier::upload(self.store().bodies(), write, home, old, note_sent).await.map_err(Failure::of_source);
        };
        let shards = self.store().shards();
        // Each stripe is charged when it is copied. The surcharge for seeks on hard disks is charged here.
        self.shared.pacer.wait_for_turn(shards.read_charge(old).saturating_sub(old.size)).await;
        let unit = self.store().bodies().shard_units.of(&shards.cluster().topology(), home);
        let shard_size = new_shard_size(old.shard_size, unit);
        let (ticket, transfer) = (shards.ticket(write, home)?, Transfer::new(&self.store().bodies().tiers));
        DiskCopy { rewriter: self, old, ticket, disks, shard_size, last_step, transfer }.run().await
    }

    /// Proposes the switch to `new`, and deletes `new` if the switch is refused. After an unknown outcome, the switch
    /// may still take effect, so the copy is left to orphan collection.
    async fn switch(
        &self,
        write: ActiveWrite,
        write_id: WriteId,
        old_layout: WriteId,
        new: Segment,
    ) -> Result<(), ProposeError> {
        let switch = SwitchLayout { write_id, old_layout, layout: new.clone(), intent_epoch: write.intent_epoch() };
        let switched = self.store().metadata().propose(Command::SwitchLayout(Box::new(switch))).await;
        match &switched {
            Err(ProposeError::Unknown(_)) if Bug::UnknownOutcomeDiscards.is_injected() => {
                self.shared.garbage_collector.delete_layouts(Gate::permit_for_uncommitted(), vec![new]).await;
            }
            Ok(_) | Err(ProposeError::Unknown(_)) => {}
            Err(_) if new.is_at_tier() => self.discard_upload(&new).await,
            Err(_) => self.discard_shards(write).await,
        }
        switched.map(drop)
    }

    /// Deletes the shards of a copy that will never be adopted. After a failure, orphan collection finds them.
    pub(crate) async fn discard_shards(&self, write: ActiveWrite) {
        let layout = write.write_id();
        drop(write);
        if let Err(error) =
            self.shared.garbage_collector.delete_discarded(Discarded { write_id: layout, layout: None }).await
        {
            tracing::debug!(%error, "cannot delete the shards of an unused copy");
        }
    }

    /// Deletes a refused copy from its tier. After a failure, its objects remain until the tier is swept.
    async fn discard_upload(&self, new: &Segment) {
        let layout = new.write_id;
        let discarding = async {
            // The refusal may be that of a repeated proposal whose first instance was adopted.
            let is_adopted = self.store().metadata().query(move |view| query::is_referenced(view, layout)).await?;
            if is_adopted {
                Ok(())
            } else {
                tier::delete(self.store().bodies(), &Gate::permit_for_uncommitted(), new).await
            }
        };
        if let Err(error) = discarding.await {
            tracing::warn!(%error, "cannot delete an unused copy from a tier");
        }
    }

    fn note_copied(&self, bytes: u64, last_step: &LastStep) {
        let now = self.monotonic();
        *last_step.lock() = now;
        self.shared.state.lock().meter.add(now, Tally { shards: 0, bytes });
    }
}

impl DiskCopy<'_> {
    async fn run(&self) -> Result<Segment, Failure> {
        self.check_memory()?;
        let count = u32::try_from(self.old.size.div_ceil(self.stripe_size())).unwrap_or(u32::MAX);
        // Providers charge for each request, so one read from a tier covers several stripes.
        let step = if self.old.is_at_tier() { (tier::READ_SIZE_MAX / in_memory(self.stripe_size())).max(1) } else { 1 };
        let numbers = move |first: u32| first..count.min(first.saturating_add(u32::try_from(step).unwrap_or(u32::MAX)));
        let copies = stream::iter((0..count).step_by(step)).map(|first| self.copy_stripes(numbers(first)).boxed());
        let at_once = if self.old.is_at_tier() { TIER_READS_AT_ONCE } else { STRIPES_AT_ONCE };
        let copied: Vec<HashedStripe> = copies.buffered(at_once).boxed().try_concat().await?;
        let (stripes, hashes): (Vec<CompleteStripe>, Vec<u128>) = copied.into_iter().unzip();
        let new = complete_segment(&self.ticket, self.old.size, self.shard_size, &stripes);
        if Bug::NoReadBack.is_injected() {
            return Ok(new);
        }
        let reads = stream::iter(0..count).map(|number| self.read_back(&new, number).boxed()).buffered(STRIPES_AT_ONCE);
        let found: Vec<u128> = reads.boxed().try_collect().await?;
        if found != hashes {
            tracing::error!(layout = %format_args!("{:032x}", new.write_id.0), "a copy differs from its source");
            return Err(Error::Unavailable { reason: "a copy differs from its source".to_owned() }.into());
        }
        Ok(new)
    }

    /// Refuses a stripe that is larger than all memory for bodies. Shards never shrink, so a wider code can make the
    /// stripes that a larger node wrote too large for this one.
    fn check_memory(&self) -> Result<()> {
        let needed = footprint(&self.ticket, in_memory(self.stripe_size().min(self.old.size)), self.disks);
        if needed <= self.rewriter.store().config().memory_size_max {
            return Ok(());
        }
        let mib = needed.div_ceil(1 << 20);
        Err(Error::Unavailable { reason: format!("a stripe needs {mib} MiB: raise --memory or --body-memory-mib") })
    }

    /// Reads the bytes of the stripes `numbers` of the new layout at once, and writes these stripes.
    async fn copy_stripes(&self, numbers: Range<u32>) -> Result<Vec<HashedStripe>, Failure> {
        let (shared, bodies) = (&self.rewriter.shared, self.rewriter.store().bodies());
        let range = self.range(numbers.clone());
        shared.pacer.wait_for_turn(range.end - range.start).await;
        if self.rewriter.classes().pool(self.ticket.pool).is_none_or(|pool| pool.state != PoolState::Open) {
            return Err(Failure::Obsolete);
        }
        let stripe_size = in_memory(self.stripe_size().min(range.end - range.start));
        let (read_size, written_size) =
            (memory_size(self.old, &range), footprint(&self.ticket, stripe_size, self.disks));
        // A tier can hang, so its reads use the memory budget of the tiers and not that of repair.
        let is_at_tier = self.old.is_at_tier();
        let (budget, size) =
            if is_at_tier { (&bodies.tiers.budget, read_size) } else { (&shared.budget, read_size + written_size) };
        let (old, wanted) = (self.old, &range);
        let read = move || async move {
            let memory = budget.reserve_without_timeout(size).await?;
            Ok::<_, Error>((memory, read_range(bodies, old, wanted.clone(), CacheUse::Bypass).await?))
        };
        let (_memory, pieces) = self.transfer.step(read).boxed().await.map_err(Failure::of_source)?;
        let _more = if is_at_tier { Some(shared.budget.reserve_without_timeout(written_size).await?) } else { None };
        let mut stripes = Vec::new();
        for number in numbers {
            let Range { start, end } = self.range(number..number + 1);
            let data = slice(&pieces, in_memory(start - range.start)..in_memory(end - range.start));
            stripes.push(self.write_stripe(number, data).await?);
            self.rewriter.note_copied(end - start, self.last_step);
        }
        shared.pacer.note_step_end();
        Ok(stripes)
    }

    async fn write_stripe(&self, number: u32, mut data: Vec<Bytes>) -> Result<HashedStripe> {
        let hash = hash(self.rewriter.store().env(), data.clone()).await;
        if Mishap::CopyCorrupted.strikes(self.ticket.write_id.0) {
            flip_first_bit(&mut data);
        }
        let shards = self.rewriter.store().shards();
        Ok((write_complete_stripe(shards, &self.ticket, number, data, (self.disks, Destination::Slot)).await?, hash))
    }

    /// Reads stripe `number` of the new layout from its disks, and returns the hash of its bytes.
    async fn read_back(&self, new: &Segment, number: u32) -> Result<u128> {
        let (shared, range) = (&self.rewriter.shared, self.range(number..number + 1));
        shared.pacer.wait_for_turn(0).await;
        let _memory = shared.budget.reserve_without_timeout(memory_size(new, &range)).await?;
        let pieces = read_range(shared.store.bodies(), new, range, CacheUse::Bypass).await?;
        shared.pacer.note_step_end();
        Ok(hash(shared.store.env(), pieces).await)
    }

    fn stripe_size(&self) -> u64 {
        self.ticket.geometry.data_count() as u64 * u64::from(self.shard_size)
    }

    /// Returns the bytes of the write that the stripes `numbers` of the new layout hold.
    fn range(&self, numbers: Range<u32>) -> Range<u64> {
        u64::from(numbers.start) * self.stripe_size()..self.old.size.min(u64::from(numbers.end) * self.stripe_size())
    }
}

fn in_memory(size: u64) -> usize {
    usize::try_from(size).expect("a few stripes fit into memory")
}

/// Simulates a memory error in a copy.
fn flip_first_bit(pieces: &mut [Bytes]) {
    if let Some(piece) = pieces.iter_mut().find(|piece| !piece.is_empty()) {
        let mut bytes = piece.to_vec();
        bytes[0] ^= 1;
        *piece = bytes.into();
    }
}

/// Returns the multiple of `old` that is nearest to the pool's shard size `unit`. The shards of an encrypted write hold
/// whole chunks, and a multiple preserves that.
fn new_shard_size(old: u32, unit: usize) -> u32 {
    let (old, unit) = (old.max(1), u32::try_from(unit).unwrap_or(u32::MAX / 2));
    if Bug::ShardSizeNotKept.is_injected() {
        return unit;
    }
    old * (unit.saturating_add(old / 2) / old).max(1)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_work_before_a_tier_fails_is_wasted_and_the_wait_for_it_is_not() {
        let seconds = Duration::from_secs;
        let wasted = |failure: Failure| failure.wasted_time(seconds(100)..seconds(160), seconds(140)).as_secs();
        assert_eq!(wasted(Failure::of_source(Error::TierUnavailable { reason: String::new() })), 40);
        assert_eq!(wasted(Failure::of_source(Error::LostAtTier { reason: String::new() })), 60);
        assert_eq!(wasted(Failure::Failed(Error::DiskFull)), 60);
        assert_eq!(wasted(Failure::Obsolete), 0);
    }

    proptest! {
        #[test]
        fn the_new_shard_size_is_the_nearest_multiple_of_the_old(old in 1_u32..8 << 20, unit in 1_u32..8 << 20) {
            let new = new_shard_size(old, unit as usize);
            prop_assert!(old <= new && new.is_multiple_of(old));
            prop_assert!(new.abs_diff(unit) <= (new + old).abs_diff(unit));
            prop_assert!(new == old || new.abs_diff(unit) <= (new - old).abs_diff(unit));
            prop_assert_eq!(new_shard_size(new, unit as usize), new, "repeated rewriting does not grow the shards");
        }
    }
}
