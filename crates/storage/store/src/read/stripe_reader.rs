//! Reads a range of one stripe, tolerating missing, corrupt and slow shards.
//!
//! The requested data shards are read first, and only the blocks in the range. When a read fails or exceeds the hedge
//! delay, the same range of further shards is read until `k` shards can reconstruct the data. These reads are hedged
//! too. A slow read is still used if it finishes first. The disk that reads a block verifies it against the shard's
//! identity (I15). Frequently read shards come from `shard_cache`.
//!
//! If a requested shard is on a disk that is known to be slow, the read reconstructs it without waiting for a hedge
//! (`shards/choice.rs`). The slow shard remains a spare.
//!
//! The caller reserves memory for the range. A reconstruction needs `k` + 1 times as much, and waits for the rest.
//!
//! Before a read fails, it retries the shards on unreachable nodes once ([`Effort::LastResort`]).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use env::{Buffer, Buffers, Bug, CoveragePoint};
use erasure::{BLOCK_SIZE, Codec};
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use crate::body_store::BodyStore;
use crate::budget::{MemoryBudget, Reservation};
use crate::error::{Error, Result};
use crate::latency::Ranking;
use crate::layout::{ShardRange, StripeRange};
use crate::read::shard_cache::ShardCache;
use crate::read::stored::CacheUse;
use crate::shards::{Effort, ShardFault, Shards, Stripe};

/// Up to this size in bytes, erasure decoding runs on the async reactor, where it takes less than 20 µs.
const INLINE_DECODE_SIZE_MAX: usize = 64 * 1024;

/// A read of at least this many bytes of a shard is a bulk read. Only shards for hard disks are that large.
const BULK_SIZE_MIN: usize = 1 << 20;

/// The time after which a bulk read is hedged although its disks keep up with the others.
const BULK_HEDGE_DELAY: Duration = Duration::from_secs(1);

/// Reads the bytes `range` of `stripe`, and returns them as consecutive pieces.
///
/// Missing or corrupt shards are reported for repair.
///
/// # Errors
///
/// `Unavailable` when fewer than `k` shards can be read in time.
pub(crate) async fn read_stripe(
    store: &BodyStore,
    stripe: &Stripe,
    range: &StripeRange,
    cache_use: CacheUse,
) -> Result<Vec<Bytes>> {
    let shards = &store.shards;
    let mut read = StripeRead::new(shards, stripe, range, cache_use);
    let uncached = read.take_from_cache();
    if uncached.is_empty() {
        return Ok(read.pieces());
    }
    let ranking = shards.rank_reads(stripe, uncached.len());
    read.begin(uncached, &ranking);
    let outcome = read.run(&ranking, &store.budget).await;
    shards.report_faults(stripe, &read.faults);
    outcome
}

type ReadShard = (u8, Range<usize>, std::result::Result<Bytes, ShardFault>);

struct StripeRead<'a> {
    shards: &'a Shards,
    stripe: &'a Stripe,
    wanted: Vec<ShardRange>,
    /// The range of each shard that decoding needs, regardless of which shard is missing.
    span: Range<usize>,
    /// The range to fetch for each of `wanted`.
    fetched: Vec<Range<usize>>,
    arrived: BTreeMap<u8, (Range<usize>, Bytes)>,
    pending: FuturesUnordered<BoxFuture<'a, ReadShard>>,
    running: BTreeMap<u8, Range<usize>>,
    faults: Vec<(u8, ShardFault)>,
    /// Shards whose reads exceeded a hedge delay. They no longer count toward the `k` shards that are expected.
    slow: BTreeSet<u8>,
    /// Whether the read has stopped waiting for a requested shard, because its disk is slow.
    is_bypassing: bool,
    effort: Effort,
    /// The memory for a reconstruction.
    memory: Option<Reservation>,
    /// The shard cache, unless the read bypasses it.
    cache: Option<&'a ShardCache>,
}

impl<'a> StripeRead<'a> {
    fn new(shards: &'a Shards, stripe: &'a Stripe, range: &StripeRange, cache_use: CacheUse) -> Self {
        // The cache holds whole blocks. Without it, exactly the range is fetched.
        let blocks = |bytes: &Range<usize>| {
            if cache_use == CacheUse::Bypass {
                return bytes.clone();
            }
            let start = bytes.start / BLOCK_SIZE * BLOCK_SIZE;
            start..(bytes.end.div_ceil(BLOCK_SIZE) * BLOCK_SIZE).min(range.shard_size)
        };
        let wanted: Vec<ShardRange> = range.shards().collect();
        let fetched: Vec<Range<usize>> = wanted.iter().map(|shard| blocks(&shard.bytes)).collect();
        let starts = fetched.iter().map(|bytes| bytes.start);
        let ends = fetched.iter().map(|bytes| bytes.end);
        let span = starts.min().unwrap_or(0)..ends.max().unwrap_or(0);
        Self {
            shards,
            stripe,
            wanted,
            span,
            fetched,
            arrived: BTreeMap::new(),
            pending: FuturesUnordered::new(),
            running: BTreeMap::new(),
            faults: Vec::new(),
            slow: BTreeSet::new(),
            is_bypassing: false,
            effort: Effort::Normal,
            memory: None,
            cache: (cache_use == CacheUse::Cached).then(|| shards.cache()),
        }
    }

    /// Takes the requested shards from the cache, and returns the reads for those that it lacks.
    fn take_from_cache(&mut self) -> Vec<(u8, Range<usize>)> {
        let mut uncached = Vec::new();
        for (shard, bytes) in self.wanted.iter().zip(std::mem::take(&mut self.fetched)) {
            match self.cache.and_then(|cache| cache.find(&self.stripe.identity(shard.index), &bytes)) {
                Some(payload) => drop(self.arrived.insert(shard.index, (bytes, payload))),
                None => uncached.push((shard.index, bytes)),
            }
        }
        uncached
    }

    /// Starts the reads `uncached`, except those from slow disks.
    fn begin(&mut self, uncached: Vec<(u8, Range<usize>)>, ranking: &Ranking) {
        self.shards.read_hedges().earn(uncached.len());
        self.is_bypassing = uncached.iter().any(|(index, _)| ranking.is_slow(*index));
        if self.is_bypassing {
            metrics::counter!("stonecrop_slow_disk_bypasses_total").increment(1);
        }
        for (index, bytes) in uncached.into_iter().filter(|(index, _)| !ranking.is_slow(*index)) {
            self.start(index, if self.is_bypassing { self.span.clone() } else { bytes });
        }
    }

    async fn run(&mut self, ranking: &Ranking, budget: &MemoryBudget) -> Result<Vec<Bytes>> {
        let mut hedge = self.shards.hedge_delay(ranking);
        let mut deadline = self.shards.stripe_deadline();
        let mut is_late = false;
        let mut reserving: Option<BoxFuture<'_, Result<Reservation>>> = None;
        let bulk_since = (BULK_SIZE_MIN <= self.span.len()).then(|| self.shards.env().clock.monotonic());
        loop {
            if self.wanted.iter().all(|shard| self.arrived.contains_key(&shard.index)) {
                return Ok(self.pieces());
            }
            let decoding = self.is_bypassing || !self.faults.is_empty() || self.effort == Effort::LastResort;
            if decoding && self.memory.is_none() && reserving.is_none() {
                let size = self.decoding_size();
                self.memory = budget.try_reserve_decoding(size);
                reserving = self.memory.is_none().then(|| budget.reserve_decoding(size).boxed());
            }
            let awaits_memory = reserving.is_some();
            if decoding && !awaits_memory {
                if self.geometry_data() <= self.covering() {
                    return self.decode().await;
                }
                self.start_spares();
            }
            tokio::select! {
                biased;
                arrival = self.pending.next(), if !awaits_memory || !self.running.is_empty() => match arrival {
                    Some(arrival) => self.arrive(arrival),
                    None if self.retry_unreachable() => {}
                    None => return Err(self.unavailable()),
                },
                Some(reservation) = OptionFuture::from(reserving.as_mut()) => {
                    self.memory = Some(reservation?);
                    reserving = None;
                    hedge = self.shards.hedge_delay(ranking);
                    deadline = self.shards.stripe_deadline();
                }
                () = &mut hedge, if !awaits_memory && self.stripe.indices().any(|index| self.is_spare(index)) => {
                    // If most disks are late, they are probably overloaded, so hedge only after a second delay.
                    let late_together = 1 < self.wanted.len() && self.arrived.len() * 2 < self.wanted.len();
                    let is_queued = bulk_since.is_some_and(|since| self.is_queued(since));
                    if (!late_together || is_late) && !is_queued && self.hedge() {
                        self.is_bypassing = true;
                    }
                    is_late = true;
                    hedge = self.shards.hedge_delay(ranking);
                }
                () = &mut deadline => return Err(self.unavailable()),
            }
        }
    }

    /// Returns the bytes that a reconstruction holds beyond the requested ones: its `k` sources and its results.
    fn decoding_size(&self) -> usize {
        let is_expected = |index| {
            self.arrived.contains_key(index) || (self.running.contains_key(index) && !self.slow.contains(index))
        };
        let missing = self.wanted.iter().filter(|shard| !is_expected(&shard.index)).count().max(1);
        let requested: usize = self.wanted.iter().map(|shard| shard.bytes.len()).sum();
        ((self.geometry_data() + missing) * self.span.len()).saturating_sub(requested)
    }

    /// Returns whether a bulk read that began at `since` just waits for its turn at working disks. The hedge delay
    /// reflects earlier reads of any size, and a needless hedge would cost other disks as much as the read itself.
    fn is_queued(&self, since: Duration) -> bool {
        let ranking = self.shards.rank_reads(self.stripe, self.wanted.len());
        let is_recent = self.shards.env().clock.monotonic() < since + BULK_HEDGE_DELAY;
        is_recent && !self.running.keys().any(|index| ranking.is_slow(*index))
    }

    /// Marks the running reads as slow if the hedge budget allows replacement reads. Returns whether it does.
    fn hedge(&mut self) -> bool {
        let slow_before = std::mem::replace(&mut self.slow, self.running.keys().copied().collect());
        let paid = self.shards.read_hedges().spend(self.lacking());
        if paid {
            CoveragePoint::ReadHedged.note();
            metrics::counter!("stonecrop_hedged_reads_total").increment(1);
        } else {
            metrics::counter!("stonecrop_hedges_denied_total").increment(1);
            self.slow = slow_before;
        }
        paid
    }

    /// Retries the reads of unreachable shards as the last resort. Returns whether a read was started.
    fn retry_unreachable(&mut self) -> bool {
        if std::mem::replace(&mut self.effort, Effort::LastResort) == Effort::LastResort {
            return false;
        }
        let topology = self.shards.cluster().topology();
        for (index, fault) in std::mem::take(&mut self.faults) {
            let disks = self.stripe.locations(&topology, index);
            if fault == ShardFault::Unreachable && disks.into_iter().any(|disk| topology.last_resort(disk).is_some()) {
                self.start(index, self.span.clone());
            } else {
                self.faults.push((index, fault));
            }
        }
        !self.running.is_empty()
    }

    fn start(&mut self, index: u8, bytes: Range<usize>) {
        let (shards, stripe, effort) = (self.shards, self.stripe, self.effort);
        self.running.insert(index, bytes.clone());
        self.pending.push(Box::pin(async move {
            let result = shards.read_with(stripe, index, bytes.clone(), effort).await;
            (index, bytes, result)
        }));
    }

    fn arrive(&mut self, (index, bytes, result): ReadShard) {
        self.running.remove(&index);
        self.slow.remove(&index);
        match result {
            Ok(payload) => {
                // Parity is not cached. It is read only for reconstruction, whose result is cached instead.
                if usize::from(index) < self.geometry_data() {
                    self.offer_to_cache(index, bytes.start, &payload);
                }
                self.arrived.insert(index, (bytes, payload));
            }
            Err(fault) => self.faults.push((index, fault)),
        }
    }

    fn offer_to_cache(&self, index: u8, start: usize, payload: &Bytes) {
        if let Some(cache) = self.cache {
            cache.learn(self.stripe.identity(index), start, payload, self.shards.env().clock.monotonic());
        }
    }

    /// Starts as many additional reads as decoding needs.
    fn start_spares(&mut self) {
        let lacking = self.lacking();
        if lacking == 0 {
            return;
        }
        let mut spares: Vec<u8> = self.stripe.indices().filter(|index| self.is_spare(*index)).collect();
        self.shards.sort_sources(self.stripe, &mut spares, &self.span);
        for index in spares.into_iter().take(lacking) {
            self.start(index, self.span.clone());
        }
    }

    /// Returns how many shards decoding needs beyond those that have arrived or are running on time.
    fn lacking(&self) -> usize {
        let timely = self.running.iter().filter(|(index, bytes)| **bytes == self.span && !self.slow.contains(index));
        self.geometry_data().saturating_sub(self.covering() + timely.count())
    }

    /// Returns whether a shard can still be tried.
    fn is_spare(&self, index: u8) -> bool {
        let has_failed = self.faults.iter().any(|(faulty, _)| *faulty == index);
        let covers = self.arrived.get(&index).is_some_and(|(bytes, _)| *bytes == self.span);
        !has_failed && !covers && !self.running.contains_key(&index)
    }

    /// Returns the number of shards that have arrived with the whole byte range that decoding needs.
    fn covering(&self) -> usize {
        self.arrived.values().filter(|(bytes, _)| *bytes == self.span).count()
    }

    fn geometry_data(&self) -> usize {
        self.stripe.geometry.data_count()
    }

    /// Slices the requested bytes out of the shards that have arrived.
    fn pieces(&self) -> Vec<Bytes> {
        self.wanted
            .iter()
            .map(|shard| {
                let (bytes, payload) = &self.arrived[&shard.index];
                payload.slice(shard.bytes.start - bytes.start..shard.bytes.end - bytes.start)
            })
            .collect()
    }

    /// Reconstructs the requested shards that did not arrive, and returns the requested bytes.
    async fn decode(&mut self) -> Result<Vec<Bytes>> {
        let present: Vec<(u8, Bytes)> = self
            .arrived
            .iter()
            .filter(|(_, (bytes, _))| *bytes == self.span)
            .map(|(index, (_, payload))| (*index, payload.clone()))
            .collect();
        let missing = self.wanted.iter().map(|shard| shard.index).filter(|index| !self.arrived.contains_key(index));
        let missing: Vec<u8> = missing.collect();
        let codec = self.shards.codec(self.stripe.geometry);
        let buffers = self.shards.env().buffers.clone();
        let size = self.span.len();
        let decoded = if size * missing.len() <= INLINE_DECODE_SIZE_MAX {
            reconstruct(&codec, &buffers, &present, &missing, size)
        } else {
            self.shards.env().blocking(move || reconstruct(&codec, &buffers, &present, &missing, size)).await
        };
        for (index, payload) in decoded? {
            self.offer_to_cache(index, self.span.start, &payload);
            self.arrived.insert(index, (self.span.clone(), payload));
        }
        metrics::counter!("stonecrop_degraded_reads_total").increment(1);
        Ok(self.pieces())
    }

    fn unavailable(&self) -> Error {
        let stripe = self.stripe;
        let reason = format!(
            "{} of {} shards of stripe {:032x}/{} are readable, but reading requires {}",
            self.covering(),
            stripe.geometry.shard_count(),
            stripe.write_id.0,
            stripe.number,
            stripe.geometry.data_count(),
        );
        Error::Unavailable { reason }
    }
}

/// Reconstructs the shards `missing` from `present`. All shards have `size` bytes.
pub(crate) fn reconstruct(
    codec: &Codec,
    buffers: &Buffers,
    present: &[(u8, Bytes)],
    missing: &[u8],
    size: usize,
) -> Result<Vec<(u8, Bytes)>> {
    let mut computed: Vec<(u8, Buffer)> = missing.iter().map(|&index| (index, buffers.take(size))).collect();
    let present: Vec<(u8, &[u8])> = present.iter().map(|(index, bytes)| (*index, bytes.as_ref())).collect();
    let mut wanted: Vec<(u8, &mut [u8])> = computed.iter_mut().map(|(index, bytes)| (*index, bytes.as_mut())).collect();
    CoveragePoint::Reconstructed.note();
    if !Bug::ReconstructsNothing.is_injected() {
        codec.reconstruct(&present, &mut wanted).map_err(|error| Error::Unavailable { reason: error.to_string() })?;
    }
    Ok(computed.into_iter().map(|(index, bytes)| (index, bytes.into_bytes(0..size))).collect())
}
