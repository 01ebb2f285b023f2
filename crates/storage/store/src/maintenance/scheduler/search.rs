//! [`Search`]: one pass over a source of work, a page at a time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::Topology;
use meta::query::{self, HandoffEntry, RepairEntry};
use meta::record::{Segment, WriteId};
use placement::DiskId;

use super::step::Load;
use crate::error::Result;
use crate::layout::Layout;
use crate::maintenance::rebuild::SlotScan;
use crate::maintenance::repair::Repairer;
use crate::maintenance::shard_work::Reason;
use crate::maintenance::{Packer, handoffs};
use crate::shards::Stripe;

/// The urgency of the work on a stripe. The most urgent rank sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rank {
    /// The work restores a shard of a stripe that can lose this many more.
    Spare(u8),
    /// The work returns a handoff shard, which restores the spread of the stripe over nodes.
    Handoff,
    /// The work copies an intact shard to another disk.
    Move,
}

impl Rank {
    /// The rank of stripes that cannot lose another shard. The rate limit does not apply to them.
    pub(crate) const URGENT: Self = Self::Spare(0);

    pub(crate) fn of_spare(spare_shards: i16) -> Self {
        Self::Spare(u8::try_from(spare_shards.max(0)).unwrap_or(u8::MAX))
    }
}

/// A source of work. Within a rank, the sources are served in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    /// The stripes that reads found damaged.
    Reads,
    /// The repair index.
    Index,
    /// The manifests, for the shards that open slots lack.
    Slots,
    /// The handoff index.
    Handoffs,
    /// The bundles with an unreadable stripe, whose readable members need protection.
    Bundles,
    /// The manifests, only to find the open slots that have become complete.
    Settling,
}

impl Source {
    /// Returns the rank of the first pass over the source. That pass finds out which other ranks have work.
    pub(super) fn first_rank(self) -> Rank {
        if self == Self::Handoffs { Rank::Handoff } else { Rank::URGENT }
    }
}

/// The work on one stripe.
pub(crate) struct StripeTask {
    pub(crate) segment: Arc<Segment>,
    pub(crate) number: u32,
    /// The indices of the shards to place, each with its reason.
    pub(crate) shards: BTreeMap<u8, Reason>,
    pub(crate) rank: Rank,
}

impl StripeTask {
    /// Returns the task that places the shards `indices` as a repair.
    pub(crate) fn repair(segment: Arc<Segment>, number: u32, indices: BTreeSet<u8>, rank: Rank) -> Self {
        Self { segment, number, shards: indices.into_iter().map(|index| (index, Reason::Repair)).collect(), rank }
    }

    pub(super) fn load(&self) -> Load {
        Load { stripes: 1, size: self.shards.len() * Layout::of(&self.segment).shard_size(self.number) }
    }

    /// Returns the disks that receive the shards.
    pub(super) fn targets(&self, topology: &Topology) -> impl Iterator<Item = DiskId> {
        let stripe = Stripe::of(&self.segment, self.number);
        self.shards.keys().filter_map(move |index| stripe.target(topology, *index))
    }

    pub(super) fn stripe(&self) -> (WriteId, u32) {
        (self.segment.write_id, self.number)
    }
}

/// The result of searching one page.
#[derive(Default)]
pub(crate) struct Found {
    /// The stripes of the rank that was searched for, or of a more urgent one.
    pub(crate) tasks: Vec<StripeTask>,
    /// The less urgent ranks for which the source has work.
    pub(crate) later: BTreeSet<Rank>,
    /// Queued stripes whose manifest no longer exists.
    pub(crate) gone_stripes: u64,
    /// Whether a stripe lacks more shards than its parity.
    pub(crate) has_unreadable: bool,
    /// Whether the search has ended early, because an operator has paused its work.
    pub(crate) is_paused: bool,
    /// Whether the search may continue only after all its stripes have ended.
    pub(crate) awaits_tasks: bool,
    /// Whether another page may follow.
    pub(crate) has_more: bool,
}

/// The position of a pass.
pub(super) enum Search {
    Index(Option<RepairEntry>),
    Handoffs(Option<HandoffEntry>),
    Slots(SlotScan),
    Bundles(Packer, Option<RepairEntry>),
}

impl Search {
    /// Searches the next page for work of `rank`. After an error the position is unchanged.
    pub(super) async fn next_page(&mut self, repairer: &Repairer, rank: Rank) -> Result<Found> {
        let is_paused = repairer.store.cluster().paused_work().repair;
        match self {
            Self::Slots(scan) => scan.next_page(repairer, rank).await,
            _ if is_paused => Ok(Found { is_paused, ..Found::default() }),
            Self::Index(after) => repairer.search_index(after, rank).await,
            Self::Handoffs(after) => handoffs::search(&repairer.store, after).await,
            Self::Bundles(..) if !repairer.store.cluster().role().stores_metadata() => Ok(Found::default()),
            Self::Bundles(packer, after) => {
                Ok(Found { has_more: packer.salvage_page(after).await?, ..Found::default() })
            }
        }
    }

    /// Returns whether this node's own state shows that the pass is unnecessary. That needs no call to the leader.
    pub(super) async fn is_needless(&self, repairer: &Repairer) -> Result<bool> {
        let (metadata, newest) = (repairer.store.metadata(), || repairer.store.cluster().consensus().newest());
        match self {
            Self::Slots(scan) => Ok(scan.is_paused_and_counted(repairer)),
            _ if !repairer.store.cluster().role().stores_metadata() => Ok(false),
            Self::Index(None) => {
                metadata.query_small(newest(), |view| Ok(query::repair_queue(view, None, 1)?.is_empty())).await
            }
            Self::Handoffs(None) => {
                metadata.query_small(newest(), |view| Ok(query::handoffs(view, None, 1)?.is_empty())).await
            }
            Self::Index(_) | Self::Handoffs(_) | Self::Bundles(..) => Ok(false),
        }
    }
}
