//! The shard audit: compares the manifests with the disk indexes, without reading shard data.
//!
//! Each node audits the shards that belong on its disks. The sum over all nodes covers the whole cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::Topology;
use futures_util::FutureExt;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use meta::query::LayoutState;
use meta::record::{Segment, WriteId};

use crate::error::Result;
use crate::maintenance::manifest_scan::ManifestScan;
use crate::maintenance::repair::Repairer;
use crate::maintenance::scheduler::{Rank, StripeTask};
use crate::maintenance::work_progress::WorkProgress;
use crate::presence::Presence;
use crate::shards::Stripe;
use crate::store::Store;

/// Stripes that are looked up at a time.
const PAGE_STRIPES: usize = 256;

/// Maximum number of concurrent proposals that report the missing shards found in one page of manifests.
const REPORTS_AT_ONCE: usize = 64;

/// Maximum number of stripes whose handoff shards an audit moves concurrently.
const MOVES_AT_ONCE: usize = 8;

/// Minimum interval before an audit is repeated without a known change: an absolute time, and a multiple of the
/// duration of the last audit.
const RECOUNT_INTERVAL_MIN: Duration = Duration::from_secs(60);
const RECOUNT_INTERVAL_FACTOR: u32 = 10;

/// The result of a shard audit. It counts the shards that belong on this node's disks, and the stripes whose first
/// shard does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardAudit {
    /// Stripes that the manifests reference.
    pub stripes: u64,
    /// Shards that should exist according to the manifests.
    pub shards: u64,
    /// Shards that are missing from reachable disks.
    pub lost: u64,
    /// Shards on unreachable disks.
    pub unknown: u64,
    /// Shards that were stored on a handoff disk although their slot's disk is writable.
    pub astray: u64,
}

/// The conditions at the start of an audit. While they are unchanged, another audit would give the same result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AuditBasis {
    /// Number of corrupt blocks that the local disks had detected.
    damage_noticed: u64,
    /// Number of shards that this node had repaired, rebuilt or moved when the audit started.
    placed_shards: u64,
    /// Sum of the versions of all placement tables.
    table_versions: u64,
    /// Whether this node was the leader, which also audits the shards of unreachable disks.
    leads: bool,
}

/// The last completed audit. Times are on the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastAudit {
    pub(crate) audit: ShardAudit,
    basis: AuditBasis,
    ended: Duration,
    took: Duration,
}

impl ShardAudit {
    fn add(&mut self, other: Self) {
        self.stripes += other.stripes;
        self.shards += other.shards;
        self.lost += other.lost;
        self.unknown += other.unknown;
        self.astray += other.astray;
    }
}

/// Audits the shards that belong on this node's disks, and reports lost ones for repair. Clones share their state.
#[derive(Clone)]
pub struct ShardAuditor {
    pub(crate) store: Store,
    pub(crate) progress: Arc<WorkProgress>,
    pub(crate) repairer: Repairer,
}

impl ShardAuditor {
    /// Compares all manifests with the disk indexes, and reports every lost shard for repair.
    ///
    /// Lost shards of slots that are being rebuilt are only counted, because the rebuild finds them itself. Shards on
    /// handoff disks are moved to their slot's disk if it is writable.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub async fn run(&self) -> Result<ShardAudit> {
        let mut audit = ShardAudit::default();
        let (basis, begun) = (self.basis(), self.store.env().clock.monotonic());
        let mut scan = ManifestScan::default();
        while let groups = self.store.shards().own_groups()
            && !groups.is_empty()
            && let Some(page) = scan.next_page(&self.store, &groups, PAGE_STRIPES).await?
        {
            let counts = self.count_page(&page).await;
            let doubtful = page.iter().zip(&counts).filter(|(_, counted)| counted.is_doubtful());
            let live = self.live_among(doubtful.map(|(segment, _)| segment.write_id).collect()).await?;
            let (mut reports, mut astray) = (Vec::new(), Vec::new());
            for (segment, counted) in page.into_iter().zip(counts) {
                // A layout that is no longer live was freed or replaced during the audit, so its shards are not lost.
                if !counted.is_doubtful() || live.contains(&segment.write_id) {
                    audit.add(counted.audit);
                    if !counted.lost.is_empty() {
                        reports.push(self.repairer.report_missing(segment.write_id, counted.lost));
                    }
                }
                if !counted.astray.is_empty() {
                    astray.push((Arc::new(segment), counted.astray));
                }
            }
            // Concurrent proposals are batched into few log entries.
            stream::iter(reports).buffer_unordered(REPORTS_AT_ONCE).try_collect::<()>().await?;
            self.bring_home(astray).await;
        }
        let ended = self.store.env().clock.monotonic();
        let took = ended.saturating_sub(begun);
        self.progress.end_audit(self.store.env().clock.now(), LastAudit { audit, basis, ended, took });
        Ok(audit)
    }

    /// Moves shards from handoff disks to the disks of their slots, within the rate limit of repair. The handoff index
    /// may lack them. They are left to the next audit while stripes with missing shards wait.
    async fn bring_home(&self, astray: Vec<(Arc<Segment>, StripeShards)>) {
        let (limit, clock) = (&self.repairer.rate_limit, &self.store.env().clock);
        let mut moves = Vec::new();
        for (segment, stripes) in astray {
            for (number, indices) in stripes {
                let task = StripeTask::repair(segment.clone(), number, indices, Rank::Handoff);
                let moving = async move {
                    if self.store.cluster().paused_work().rebalance || limit.has_backlog() {
                        return;
                    }
                    let wait = limit.paid_at().saturating_sub(clock.monotonic());
                    let expected = self.repairer.expected_charge(&task);
                    limit.charge(expected);
                    if !wait.is_zero() {
                        clock.sleep(wait).await;
                    }
                    limit.correct(expected, self.repairer.perform(&task).await.charge);
                };
                moves.push(moving.boxed());
            }
        }
        stream::iter(moves).buffer_unordered(MOVES_AT_ONCE).collect::<()>().await;
    }

    /// Returns those of `writes` that still exist and are not retired.
    async fn live_among(&self, writes: Vec<WriteId>) -> Result<BTreeSet<WriteId>> {
        let mut layouts = self.store.metadata().layouts(&writes).await?;
        layouts.retain(|_, state| matches!(state, LayoutState::Live(_)));
        Ok(layouts.into_keys().collect())
    }

    /// Returns whether the audit should be repeated: a disk has detected corruption since the last one (whether or not
    /// that was reported), or its lost or misplaced shards may have been repaired.
    pub(crate) fn is_outdated(&self) -> bool {
        let Some(last) = self.progress.last_audit() else { return false };
        let basis = self.basis();
        if basis.damage_noticed != last.basis.damage_noticed {
            return true;
        }
        let age = self.store.env().clock.monotonic().saturating_sub(last.ended);
        let is_old = RECOUNT_INTERVAL_MIN.max(last.took * RECOUNT_INTERVAL_FACTOR) <= age;
        // An old audit may be outdated: objects with lost shards may have been deleted, and misplaced shards may have
        // left their disks.
        let may_differ = basis != last.basis || is_old;
        let is_recounted = 0 < last.audit.lost && self.progress.waiting_stripes() == 0;
        let has_strays = 0 < last.audit.astray && !self.store.cluster().topology().emptied().is_empty();
        (is_recounted && may_differ) || (has_strays && is_old)
    }

    /// Returns the current conditions that determine an audit's result.
    fn basis(&self) -> AuditBasis {
        AuditBasis {
            damage_noticed: self.store.local_disks().iter().map(|disk| disk.stats().corrupt_blocks).sum(),
            placed_shards: self.progress.placed_shards(),
            table_versions: self.store.cluster().topology().tables().map(|table| u64::from(table.version().0)).sum(),
            leads: self.store.cluster().is_leader(),
        }
    }

    /// Counts the shards in a page of manifests that this node is responsible for.
    async fn count_page(&self, page: &[Segment]) -> Vec<Counted> {
        let topology = self.store.cluster().topology();
        let stripes: Vec<(usize, Stripe)> = page
            .iter()
            .enumerate()
            .flat_map(|(position, segment)| {
                (0..segment.stripe_count()).map(move |number| (position, Stripe::of(segment, number)))
            })
            .collect();
        let mut counts: Vec<Counted> = Vec::new();
        counts.resize_with(page.len(), Counted::default);
        let mut asked = Vec::new();
        let mut positions = Vec::new();
        for (position, stripe) in &stripes {
            for index in stripe.indices() {
                let target = stripe.target(&topology, index);
                if self.store.shards().cares_for(&topology, target) {
                    counts[*position].audit.stripes += u64::from(index == 0);
                    asked.push((stripe, index));
                    positions.push(*position);
                }
            }
        }
        let presences = self.store.shards().presences(&topology, &asked).await;
        for (((stripe, index), presence), position) in asked.into_iter().zip(presences).zip(positions) {
            counts[position].add(&topology, stripe, index, presence);
            if stripe.is_elsewhere(index) && self.store.shards().can_write_at_slot(stripe, index) {
                counts[position].audit.astray += 1;
                counts[position].astray.entry(stripe.number).or_default().insert(index);
            }
        }
        counts
    }
}

/// Shards of one manifest, by stripe.
type StripeShards = BTreeMap<u32, BTreeSet<u8>>;

/// The audit result for one manifest.
#[derive(Default)]
struct Counted {
    audit: ShardAudit,
    /// Lost shards that are neither in the repair index nor in a slot that is being rebuilt.
    lost: StripeShards,
    /// Shards on handoff disks that can be moved to their slots.
    astray: StripeShards,
}

impl Counted {
    /// Returns whether any shard was not found.
    fn is_doubtful(&self) -> bool {
        0 < self.audit.lost + self.audit.unknown
    }

    fn add(&mut self, topology: &Topology, stripe: &Stripe, index: u8, presence: Presence) {
        self.audit.shards += 1;
        match presence {
            Presence::Present => {}
            Presence::Unknown => self.audit.unknown += 1,
            Presence::Lost => {
                self.audit.lost += 1;
                if !stripe.is_missing(index) && !stripe.is_being_rebuilt(topology, index) {
                    self.lost.entry(stripe.number).or_default().insert(index);
                }
            }
        }
    }
}
