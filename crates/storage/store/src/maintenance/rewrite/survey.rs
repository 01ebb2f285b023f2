//! [`Survey`]: the result of one scan of the write index, which counts the live writes by class and pool.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use env::{Bug, UnixMillis};
use meta::View;
use meta::query::{self, Classes, LiveWrite};
use meta::record::{PoolState, StorageClass, WriteId};
use placement::PoolId;
use serde::{Deserialize, Serialize};

use super::{Rewriter, current_classes};
use crate::error::Result;
use crate::layout::Layout;
use crate::store::Store;

/// Entries of the write index that are read at a time.
const PAGE_SIZE: usize = 512;

/// The class of a write, the pool that holds it, and the pool in which it belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Position {
    pub(super) class: StorageClass,
    pub(super) pool: PoolId,
    pub(super) home: PoolId,
}

/// A number of writes and their size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Amount {
    pub(super) writes: u64,
    pub(super) bytes: u64,
    /// The size of the shards, including parity.
    pub(super) stored_bytes: u64,
}

/// A live write, without its manifest.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) write_id: WriteId,
    pub(super) position: Position,
    pub(super) amount: Amount,
}

/// The open pool of each defined class. Every command that changes the home of a class yields a new value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Homes {
    pub(super) next_pool: PoolId,
    pub(super) open_pools: BTreeMap<StorageClass, PoolId>,
}

/// The writes that one node rewrites: those whose id leaves the remainder `position` when divided by `node_count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Share {
    pub(super) position: usize,
    pub(super) node_count: usize,
}

/// The live writes that one scan of the write index has found.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Survey {
    /// The log index at which the scan began.
    pub(super) index: u64,
    /// The time at which the scan ended, in milliseconds since 1970.
    pub(super) ended: u64,
    /// The duration of the scan, without the wait for a quorum before it. Other nodes do not receive this field.
    #[serde(skip)]
    pub(super) took: Duration,
    pub(super) homes: Homes,
    /// The pools that were sealed before the scan began.
    pub(super) sealed: BTreeSet<PoolId>,
    pub(super) amounts: BTreeMap<Position, Amount>,
    /// The bytes of the misplaced writes in this node's share, less those that it has rewritten since the scan.
    pub(super) own_bytes_left: BTreeMap<Position, u64>,
}

/// The live writes of one class in one pool that have the same home pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Holding {
    pub(crate) class: StorageClass,
    pub(crate) pool: PoolId,
    pub(crate) home: PoolId,
    pub(crate) writes: u64,
    pub(crate) bytes: u64,
    /// The size of the shards, including parity.
    pub(crate) stored_bytes: u64,
}

/// A scan of the write index. Each page is read from the newest view, so that no view is held for long.
pub(super) struct Scan<'a> {
    store: &'a Store,
    classes: Arc<Classes>,
    /// The oldest log index whose view may be read.
    index: u64,
    after: Option<WriteId>,
    has_ended: bool,
}

impl Position {
    pub(super) fn is_misplaced(self) -> bool {
        self.pool != self.home
    }
}

impl Amount {
    pub(super) fn add(&mut self, other: Self) {
        self.writes += other.writes;
        self.bytes += other.bytes;
        self.stored_bytes += other.stored_bytes;
    }
}

impl Entry {
    /// Summarizes `write`. Returns `None` for an empty write, which is in no pool.
    pub(super) fn of(write: &LiveWrite, classes: &Classes, now: UnixMillis) -> Option<Self> {
        let home = classes.home(write.class, write.restored_until, now);
        Some(Self {
            write_id: write.write_id,
            position: Position { class: write.class, pool: write.layout.pool()?, home },
            amount: Amount { writes: 1, bytes: write.layout.size, stored_bytes: Layout::stored_bytes(&write.layout) },
        })
    }
}

impl Homes {
    pub(super) fn of(classes: &Classes) -> Self {
        let open_pools = classes.classes.iter().map(|(class, record)| (*class, record.pool)).collect();
        Self { next_pool: classes.next_pool, open_pools }
    }
}

impl Default for Share {
    fn default() -> Self {
        Self { position: 0, node_count: 1 }
    }
}

impl Share {
    /// Returns whether the write falls to this node. The low bits of a write id are random, so they serve as a hash.
    pub(super) fn contains(self, write_id: WriteId) -> bool {
        write_id.0 % self.node_count as u128 == self.position as u128
    }
}

impl Survey {
    async fn take(store: &Store, share: Share) -> Result<Self> {
        let (classes, index) = current_classes(store).await?;
        let sealed = classes.pools.iter().filter(|(_, pool)| pool.state == PoolState::Sealed).map(|(id, _)| *id);
        let mut survey = Self { index, homes: Homes::of(&classes), sealed: sealed.collect(), ..Self::default() };
        let (mut scan, started) = (Scan::new(store, classes, index), store.env().clock.monotonic());
        while let Some(page) = scan.next_page().await? {
            for Entry { write_id, position, amount } in page {
                survey.amounts.entry(position).or_default().add(amount);
                if position.is_misplaced() && share.contains(write_id) {
                    *survey.own_bytes_left.entry(position).or_default() += amount.bytes;
                }
            }
        }
        survey.took = store.env().clock.monotonic().saturating_sub(started);
        survey.ended = store.env().clock.now().0;
        Ok(survey)
    }

    /// Returns the number of writes that were not in their home pool.
    pub(super) fn misplaced_writes(&self) -> u64 {
        self.amounts.iter().filter(|(position, _)| position.is_misplaced()).map(|(_, amount)| amount.writes).sum()
    }

    /// Returns whether `pool` has no live layout and can never get one. A scan can miss a write that is committed
    /// behind its position, so the pool must have been sealed before the scan began.
    pub(super) fn proves_empty(&self, pool: PoolId) -> bool {
        let was_sealed = self.sealed.contains(&pool) || Bug::PassBeforeSeal.is_injected();
        was_sealed && self.amounts.keys().all(|position| position.pool != pool)
    }
}

impl<'a> Scan<'a> {
    /// Starts a scan that reads views from the log index `index` on, and computes home pools from `classes`.
    pub(super) fn new(store: &'a Store, classes: Arc<Classes>, index: u64) -> Self {
        Self { store, classes, index, after: None, has_ended: false }
    }

    /// Returns the next live writes, or `None` after the last page. A page can be empty.
    pub(super) async fn next_page(&mut self) -> Result<Option<Vec<Entry>>> {
        if self.has_ended {
            return Ok(None);
        }
        let (classes, after, now) = (self.classes.clone(), self.after, self.store.cluster().confirmed_time());
        let read = move |view: &dyn View| {
            let (writes, next) = query::live_writes(view, after, PAGE_SIZE)?;
            let entries: Vec<Entry> = writes.iter().filter_map(|write| Entry::of(write, &classes, now)).collect();
            Ok((entries, next))
        };
        let reading = self.store.metadata().read_since(self.index).await?;
        let (entries, next) = self.store.metadata().query_on(reading, read).await?;
        (self.after, self.has_ended) = (next, next.is_none());
        Ok(Some(entries))
    }
}

impl Rewriter {
    /// Scans the write index, and keeps the result for reports.
    pub(super) async fn survey(&self) -> Result<Survey> {
        let _turn = self.shared.surveying.lock().await;
        let share = self.shared.state.lock().share;
        let survey = Survey::take(self.store(), share).await?;
        self.shared.state.lock().survey = Some(survey.clone());
        Ok(survey)
    }
}

/// Scans the write index now, and returns the live writes by class, pool and home pool.
///
/// # Errors
///
/// `Unavailable` when the metadata cannot be read.
pub(crate) async fn count(store: &Store) -> Result<Vec<Holding>> {
    let amounts = Survey::take(store, Share::default()).await?.amounts;
    let holding = |(Position { class, pool, home }, Amount { writes, bytes, stored_bytes })| Holding {
        class,
        pool,
        home,
        writes,
        bytes,
        stored_bytes,
    };
    Ok(amounts.into_iter().map(holding).collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn every_write_falls_to_exactly_one_node(write_id: u128, node_count in 1_usize..50) {
            let shares = (0..node_count).map(|position| Share { position, node_count });
            prop_assert_eq!(shares.filter(|share| share.contains(WriteId(write_id))).count(), 1);
        }
    }

    #[test]
    fn only_a_scan_that_began_after_the_sealing_proves_a_pool_empty() {
        let position = Position { class: StorageClass::Standard, pool: PoolId(1), home: PoolId(4) };
        let amounts = [(position, Amount { writes: 1, bytes: 5, stored_bytes: 5 })].into();
        let survey = Survey { sealed: [PoolId(1), PoolId(2)].into(), amounts, ..Survey::default() };
        assert_eq!([1, 2, 3].map(|pool| survey.proves_empty(PoolId(pool))), [false, true, false]);
    }
}
