//! Background maintenance: detects and repairs missing or corrupt shards, and deletes garbage.
//!
//! [`Maintenance`] is the entry point. Client requests pass work to it only through [`queues`]. In reading order:
//!
//! * [`background`] starts the jobs. [`epoch_schedule`] advances the intent epoch, also across restarts.
//! * [`repair`] reconstructs missing shards from the rest of their stripe. [`rebuild`] fills a slot on its new disk.
//!   [`handoffs`] returns shards from handoff disks to their slots. [`scheduler`] orders this work by risk.
//! * [`shard_audit`] is the shard audit, which finds missing shards by comparing the manifests with the disk indexes.
//!   [`scrub`] finds corruption by rereading the disks.
//! * [`garbage`] deletes the shards that can no longer be needed. [`orphans`] searches the disks for them, and
//!   [`orphan_passes`] schedules the full searches. [`intent_epochs`] determines which writes can still be committed.
//!   [`spared`] ends the quarantine of orphans on a disk that fills up. [`reclaim`] retires the writes that
//!   [`unreferenced`] finds. [`warnings`] reports why the [`crate::gate`] stops deletions.
//! * [`compaction`] frees the space of deleted data on all nodes, at an operator's request.
//! * [`moved_shards`] deletes the old copies of moved slots at once. [`upload_expiry`] aborts old uploads.
//! * [`expiration`] enforces lifecycle rules. [`snapshots`] takes and deletes snapshots on schedule.
//! * [`rewrite`] copies writes to the pool of their storage class, and removes the pools that become empty.
//! * [`bundles`] packs small bodies into bundles, and rewrites the bundles that have dead members.
//! * [`slow_disks`] warns about disks that are persistently slow.
//! * [`fsck`] is the full consistency check of an idle store.
//! * [`loss`] determines whether unreadable objects are lost, and [`lost_versions`] lists them.
//! * [`work_progress`] tracks progress, in the units of [`shard_work`]. [`status`] reports it to this process,
//!   [`work_report`] reports it to other nodes, and [`cluster_status`] aggregates the reports of all nodes. [`backups`]
//!   finds the last backup of each bucket.
//!
//! Each node maintains the shards that belong on its own disks. Cluster-wide work runs only on the leader.

mod background;
mod queues;

mod handoffs;
mod rebuild;
mod repair;
mod scheduler;

mod scrub;
mod shard_audit;

mod compaction;
mod epoch_schedule;
mod expiration;
mod garbage;
mod intent_epochs;
mod manifest_scan;
mod moved_shards;
mod orphan_passes;
mod orphans;
mod reclaim;
mod reclaim_requests;
mod snapshots;
mod spared;
pub(crate) mod unreferenced;
mod upload_expiry;

mod bundles;
pub(crate) mod rewrite;

mod fsck;
mod inventories;
mod loss;
mod lost_versions;

mod backups;
mod cluster_status;
mod shard_work;
mod slow_disks;
mod status;
pub(crate) mod undecodable;
mod warnings;
mod work_progress;
mod work_report;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::{Semaphore, watch};

use crate::budget::MemoryBudget;
use crate::error::Result;
use crate::store::Store;
use expiration::Expirer;
use fsck::Fsck;
use garbage::GarbageCollector;
use handoffs::Handoffs;
use intent_epochs::IntentEpochs;
use orphans::{OrphanSearch, StrayDeletion};
use rebuild::Rebuilder;
use reclaim::Reclaimer;
use reclaim_requests::ReclaimRequests;
use repair::Repairer;
use scheduler::RateLimit;
use scrub::Scrubber;
use shard_audit::ShardAuditor;
use work_progress::WorkProgress;

pub use background::Background;
pub use backups::BackupAges;
pub use bundles::{
    BundleConfig, BundleReport, BundleSelection, Conversion, ConversionCursor, Packer, Rewritten, Unbundled,
};
pub use cluster_status::{HealReport, NodeWork, RebalanceReport, Waiting};
pub use compaction::{CompactionPhase, CompactionReport};
pub use fsck::{FsckReport, Problem};
pub use lost_versions::{LostVersion, LostVersions, VersionCursor};
pub use queues::Queues;
pub use reclaim::Retired;
pub use reclaim_requests::Reclaimed;
pub use repair::RepairProgress;
pub(crate) use rewrite::RewriteHints;
pub use rewrite::{ClassReport, Freshness, PoolReport, RewriteReport, Rewriter, UnreadableWrite};
pub use scrub::ScrubProgress;
pub use shard_audit::ShardAudit;
pub use shard_work::{ShardWork, Tally};
pub use status::Status;
pub(crate) use unreferenced::remove_scratch_files;
pub use work_report::{ScrubReport, ShardAuditReport, WorkReport};

/// The memory budget for bodies, divided by this number, gives the separate budget for repair and rewriting. A stripe
/// that exceeds it is handled alone. The repaired shards that wait for a hard disk may take as much again.
const REPAIR_MEMORY_SHARE: usize = 8;

/// The maintenance workers of a node's [`Store`], and their progress. This type starts no task: [`Background`] calls
/// the workers on a schedule, and other callers can run them directly. Clones share their state.
#[derive(Clone)]
pub struct Maintenance {
    shared: Arc<Shared>,
}

struct Shared {
    store: Store,
    progress: Arc<WorkProgress>,
    /// Counts heal requests. Each change of the count triggers a shard audit and a repair pass.
    heal_requests: watch::Sender<u64>,
    repairer: Repairer,
    rebuilder: Rebuilder,
    shard_auditor: ShardAuditor,
    scrubber: Scrubber,
    garbage_collector: GarbageCollector,
    intent_epochs: IntentEpochs,
    expirer: Expirer,
    reclaimer: Reclaimer,
    reclaim_requests: ReclaimRequests,
    rewriter: Rewriter,
    packer: Packer,
    slow_disks: Arc<slow_disks::SlowDisks>,
}

impl Maintenance {
    /// Creates the only maintenance instance of a store whose bodies in flight may use `memory_size` bytes.
    pub(crate) fn new(store: Store, memory_size: usize) -> Self {
        let (clock, repair_size) = (store.env().clock.clone(), memory_size / REPAIR_MEMORY_SHARE);
        let budget = MemoryBudget::new(repair_size, repair_size, store.config().timeout, clock);
        let (progress, stray_deletion) = (Arc::<WorkProgress>::default(), StrayDeletion::default());
        let intent_epochs = IntentEpochs::new(store.clone());
        let garbage_collector = GarbageCollector {
            store: store.clone(),
            intent_epochs: intent_epochs.clone(),
            orphans: OrphanSearch { store: store.clone(), stray_deletion: stray_deletion.clone() },
        };
        let rewriter = Rewriter::new(store.clone(), progress.clone(), budget.clone(), garbage_collector.clone());
        let packer = Packer::new(store.clone(), rewriter.clone());
        let repairer = Repairer {
            store: store.clone(),
            progress: progress.clone(),
            budget,
            steps_size_max: repair_size,
            waiting_bytes: Arc::new(Semaphore::new(repair_size)),
            decoders: Arc::new(Semaphore::new(store.config().core_count.max(1))),
            stray_deletion,
            rate_limit: RateLimit::new(store.clone()),
        };
        let shared = Shared {
            rebuilder: Rebuilder { repairer: repairer.clone() },
            shard_auditor: ShardAuditor {
                store: store.clone(),
                progress: progress.clone(),
                repairer: repairer.clone(),
            },
            scrubber: Scrubber {
                store: store.clone(),
                progress: progress.clone(),
                repairer: repairer.clone(),
                requests: Arc::default(),
            },
            slow_disks: Arc::default(),
            expirer: Expirer { store: store.clone(), uploads: Default::default() },
            reclaimer: Reclaimer::new(store.clone()),
            reclaim_requests: ReclaimRequests::default(),
            heal_requests: watch::Sender::default(),
            store,
            progress,
            repairer,
            garbage_collector,
            intent_epochs,
            rewriter,
            packer,
        };
        Self { shared: Arc::new(shared) }
    }

    /// Returns the worker that repairs stripes with missing shards.
    pub fn repairer(&self) -> &Repairer {
        &self.shared.repairer
    }

    /// Returns the worker that fills slots that are being rebuilt or moved.
    pub fn rebuilder(&self) -> &Rebuilder {
        &self.shared.rebuilder
    }

    /// Returns the worker that returns shards from handoff disks to their slots.
    pub fn handoffs(&self) -> Handoffs {
        Handoffs { store: self.shared.store.clone(), repairer: self.shared.repairer.clone() }
    }

    /// Returns the worker that runs shard audits.
    pub fn shard_auditor(&self) -> &ShardAuditor {
        &self.shared.shard_auditor
    }

    /// Returns the worker that rereads the disks to detect corruption.
    pub fn scrubber(&self) -> &Scrubber {
        &self.shared.scrubber
    }

    /// Returns the worker that deletes unneeded shards.
    pub fn garbage_collector(&self) -> &GarbageCollector {
        &self.shared.garbage_collector
    }

    /// Returns the worker that advances and follows the intent epoch.
    pub fn intent_epochs(&self) -> &IntentEpochs {
        &self.shared.intent_epochs
    }

    /// Returns the worker that enforces lifecycle rules.
    pub fn expirer(&self) -> &Expirer {
        &self.shared.expirer
    }

    /// Returns the worker that finds and retires unreferenced writes.
    pub fn reclaimer(&self) -> &Reclaimer {
        &self.shared.reclaimer
    }

    /// Returns the worker that copies writes to their home pool.
    pub fn rewriter(&self) -> &Rewriter {
        &self.shared.rewriter
    }

    /// Returns the worker that packs small bodies into bundles.
    pub fn packer(&self) -> &Packer {
        &self.shared.packer
    }

    /// Runs the full consistency check. The store should be idle.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub fn fsck(&self) -> BoxFuture<'static, Result<FsckReport>> {
        let fsck = Fsck::new(self.shared.store.clone());
        Box::pin(async move { fsck.run().await })
    }
}
