//! Frees the space of deleted data at an operator's request: waits for pending deletions, then compacts all nodes.

use std::time::Duration;

use cluster::CompactionRun;
use meta::{View, query};

use crate::error::Result;
use crate::gate::HELD;
use crate::maintenance::{Maintenance, Reclaimed};

/// Interval between the checks for pending deletions.
const DELETION_PERIOD: Duration = Duration::from_millis(100);
/// The time without progress after which compaction begins although deletions are pending.
const DELETION_TIMEOUT: Duration = Duration::from_secs(15);

/// The stage of a requested compaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CompactionPhase {
    /// Garbage collection searches for unreferenced data, and rewrites bundles.
    #[default]
    Collecting,
    /// The shards of deleted objects are being deleted from the disks.
    Deleting,
    /// The nodes compact their extents and their metadata.
    Compacting,
}

/// The progress or the result of a requested compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CompactionReport {
    /// The stage that was reached last.
    pub phase: CompactionPhase,
    /// The bytes by which the live and the reclaimable data have shrunk.
    pub freed_bytes: u64,
    /// The reclaimable bytes that remain.
    pub reclaimable_bytes: u64,
    /// The reasons why some space was not freed.
    pub obstacles: Vec<String>,
}

impl Maintenance {
    /// Runs the garbage collection `collect`, and then compacts all nodes. Compaction also follows a failed
    /// collection, which may have lacked space, unless the metadata is in doubt.
    pub(super) async fn compact_after(
        &self,
        collect: impl Future<Output = Result<Reclaimed, String>>,
    ) -> Result<Reclaimed, String> {
        let store = &self.shared.store;
        let publish = |phase, run: &CompactionRun, earlier: &[String]| {
            *self.shared.reclaim_requests.compaction.lock() = CompactionReport {
                phase,
                freed_bytes: run.freed_bytes(),
                reclaimable_bytes: run.reclaimable_bytes(),
                obstacles: [earlier, run.obstacles()].concat(),
            };
        };
        let mut run = CompactionRun::prepare(store.cluster()).await;
        publish(CompactionPhase::Collecting, &run, &[]);
        let collected = collect.await;
        if store.gate().has_doubt().await.map_err(|error| error.to_string())? {
            return Err(HELD.to_owned());
        }
        publish(CompactionPhase::Deleting, &run, &[]);
        let pending = match collected {
            Ok(_) => self.wait_for_deletions().await.unwrap_or_else(|error| Some(error.to_string())),
            Err(_) => None,
        };
        loop {
            let continues = run.step().await;
            publish(CompactionPhase::Compacting, &run, pending.as_slice());
            if !continues {
                let freed = run.freed_bytes();
                tracing::info!(freed, obstacles = ?run.obstacles(), "requested compaction finished");
                return collected.map_err(|reason| format!("{reason}; compaction has freed {freed} bytes"));
            }
        }
    }

    /// Waits until the shards that were released before the call are deleted. Returns the reason if some remain.
    async fn wait_for_deletions(&self) -> Result<Option<String>> {
        let store = &self.shared.store;
        self.garbage_collector().collect_records().await?;
        let up_to = store.cluster().consensus().newest().index;
        let (mut seen, mut deadline) = (None, Duration::ZERO);
        loop {
            let pools: Vec<_> = store.cluster().topology().classes().disk_pools().map(|(pool, ..)| pool).collect();
            let oldest = move |view: &dyn View| {
                let mut writes =
                    Vec::from_iter(query::retired_segments(view, up_to, 1)?.first().map(|it| it.0.write_id));
                for pool in &pools {
                    writes.extend(query::deletions(view, *pool, up_to, None, 1)?.first().map(|(id, _)| id.layout));
                }
                Ok(writes)
            };
            let oldest = store.metadata().query(oldest).await?;
            let now = store.env().clock.monotonic();
            if oldest.is_empty() {
                return Ok(None);
            } else if seen.as_ref() != Some(&oldest) {
                (seen, deadline) = (Some(oldest), now + DELETION_TIMEOUT);
            } else if deadline <= now {
                let reason = "some deleted data is kept while an earlier download runs or a node does not respond";
                return Ok(Some(reason.to_owned()));
            }
            store.env().clock.sleep(DELETION_PERIOD).await;
        }
    }
}
