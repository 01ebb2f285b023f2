//! The work that nobody waits for: it finds what is lost, damaged or left over, and puts it right.
//!
//! [`Maintenance`] leads to all of it; requests reach it by [`queues`] alone. In reading order:
//!
//! * [`background`] has the tasks, and says when each piece of work is done.
//! * [`repair`] makes missing shards anew from the others of their stripe, [`rebuild`] all shards of a slot on its new
//!   disk.
//! * [`census`] finds what is missing by comparing the manifests with the disks' indexes, [`scrub`] what is damaged by
//!   rereading the disks. [`throttle`] leaves the disks to the requests meanwhile.
//! * [`garbage`] deletes the shards that nobody can need any more; [`intent_epochs`] says which writes may still be
//!   committed. [`reclaim`] finds what nothing names any more. [`expiration`] deletes objects as the lifecycle rules of
//!   their buckets say. [`snapshots`] takes and deletes snapshots when their time has come.
//! * [`fsck`] checks everything against everything, for a store that serves nobody.
//! * [`loss`] decides whether objects that cannot be read are lost, and [`lost_versions`] lists them.
//! * [`work_progress`] notes how far all this is, measured in [`shard_work`]; [`status`] tells it to this process,
//!   [`work_report`] to other nodes, and [`cluster_status`] sums up what all nodes say. [`backups`] finds the last
//!   backup of each bucket.
//!
//! Every node works on what belongs on its own disks; only the leader does what is done once for all.

mod background;
mod queues;

mod rebuild;
mod repair;

mod census;
mod scrub;

mod expiration;
mod garbage;
mod intent_epochs;
mod reclaim;
mod snapshots;

mod fsck;
mod loss;
mod lost_versions;

mod backups;
mod cluster_status;
mod shard_work;
mod status;
mod work_progress;
mod work_report;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::watch;

use crate::budget::MemoryBudget;
use crate::error::Result;
use crate::store::Store;
use census::CensusTaker;
use expiration::Expirer;
use fsck::Fsck;
use garbage::{GarbageCollector, StrayDeletion};
use intent_epochs::IntentEpochs;
use rebuild::Rebuilder;
use reclaim::Reclaimer;
use repair::Repairer;
use scrub::Scrubber;
use work_progress::WorkProgress;

pub use background::Background;
pub use backups::BackupAges;
pub use census::Census;
pub use cluster_status::{HealReport, NodeWork, RebalanceReport, Waiting};
pub use fsck::{FsckReport, Problem};
pub use lost_versions::{LostVersion, VersionCursor};
pub use queues::Queues;
pub use repair::RepairProgress;
pub use scrub::ScrubProgress;
pub use shard_work::{ShardWork, Tally};
pub use status::Status;
pub use work_report::{CensusReport, ScrubReport, WorkReport};

/// Repairs hold at most this part of the memory for bodies, beside it; a stripe that needs more is repaired alone.
const REPAIR_MEMORY_SHARE: usize = 8;

/// The background work of a node on its [`Store`]: who does each kind of it, and how all of it stands. Does nothing by
/// itself: [`Background`] calls it, or whoever wants a piece of it done now. Clones share everything.
#[derive(Clone)]
pub struct Maintenance {
    shared: Arc<Shared>,
}

struct Shared {
    store: Store,
    progress: Arc<WorkProgress>,
    /// Each change orders the background work to look for what is missing.
    heal_orders: watch::Sender<u64>,
    repairer: Repairer,
    rebuilder: Rebuilder,
    census_taker: CensusTaker,
    scrubber: Scrubber,
    garbage_collector: GarbageCollector,
    intent_epochs: IntentEpochs,
    expirer: Expirer,
    reclaimer: Reclaimer,
}

impl Maintenance {
    /// For a store whose bodies in flight may use `memory_size` bytes. There is one for each store.
    pub(crate) fn new(store: Store, memory_size: usize) -> Self {
        let (clock, repair_size) = (store.env().clock.clone(), memory_size / REPAIR_MEMORY_SHARE);
        let budget = MemoryBudget::new(repair_size, repair_size, store.config().patience, clock);
        let (progress, stray_deletion) = (Arc::<WorkProgress>::default(), StrayDeletion::default());
        let intent_epochs = IntentEpochs::new(store.clone());
        let repairer = Repairer {
            store: store.clone(),
            progress: progress.clone(),
            budget,
            stray_deletion: stray_deletion.clone(),
        };
        let shared = Shared {
            rebuilder: Rebuilder {
                store: store.clone(),
                progress: progress.clone(),
                repairer: repairer.clone(),
                stray_deletion: stray_deletion.clone(),
            },
            census_taker: CensusTaker { store: store.clone(), progress: progress.clone(), repairer: repairer.clone() },
            scrubber: Scrubber {
                store: store.clone(),
                progress: progress.clone(),
                repairer: repairer.clone(),
                orders: Arc::default(),
            },
            garbage_collector: GarbageCollector {
                store: store.clone(),
                intent_epochs: intent_epochs.clone(),
                stray_deletion,
            },
            expirer: Expirer { store: store.clone() },
            reclaimer: Reclaimer::new(store.clone()),
            heal_orders: watch::Sender::default(),
            store,
            progress,
            repairer,
            intent_epochs,
        };
        Self { shared: Arc::new(shared) }
    }

    /// Repairs stripes that lack shards.
    pub fn repairer(&self) -> &Repairer {
        &self.shared.repairer
    }

    /// Fills slots whose disk does not have all their shards.
    pub fn rebuilder(&self) -> &Rebuilder {
        &self.shared.rebuilder
    }

    /// Compares the manifests with what the disks hold.
    pub fn census_taker(&self) -> &CensusTaker {
        &self.shared.census_taker
    }

    /// Rereads the disks.
    pub fn scrubber(&self) -> &Scrubber {
        &self.shared.scrubber
    }

    /// Deletes what nobody needs.
    pub fn garbage_collector(&self) -> &GarbageCollector {
        &self.shared.garbage_collector
    }

    /// Says which writes may still be committed.
    pub fn intent_epochs(&self) -> &IntentEpochs {
        &self.shared.intent_epochs
    }

    /// Follows the lifecycle rules of buckets.
    pub fn expirer(&self) -> &Expirer {
        &self.shared.expirer
    }

    /// Finds what nothing names any more.
    pub fn reclaimer(&self) -> &Reclaimer {
        &self.shared.reclaimer
    }

    /// Checks everything against everything, in a store that serves nobody meanwhile.
    ///
    /// # Errors
    ///
    /// `Unavailable` when the metadata cannot be read.
    pub fn fsck(&self) -> BoxFuture<'static, Result<FsckReport>> {
        let fsck = Fsck::new(self.shared.store.clone());
        Box::pin(async move { fsck.run().await })
    }
}
