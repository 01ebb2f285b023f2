//! Commits writes: proposes the command that references their shards, under the current placement table.

use meta::record::Segment;
use meta::{Command, Refusal, Reply};
use placement::Group;

use crate::active::ActiveWrite;
use crate::body_store::{BodyStore, Discarded};
use crate::error::ProposeError;
use crate::write::retarget::{WrittenTargets, retarget};

/// Maximum number of retries of a commit after placement changes.
const RETARGETS_MAX: usize = 4;

impl BodyStore {
    /// Commits a write that was stored on `targets`. If the commit is rejected, its shards are deleted in the
    /// background. If the outcome is unknown, they are left to orphan collection.
    pub(crate) async fn commit(
        &self,
        write: ActiveWrite,
        command: Command,
        targets: &WrittenTargets,
    ) -> Result<Reply, ProposeError> {
        self.commit_all(vec![write], command, targets).await
    }

    /// Commits several writes atomically.
    pub(crate) async fn commit_all(
        &self,
        writes: Vec<ActiveWrite>,
        command: Command,
        targets: &WrittenTargets,
    ) -> Result<Reply, ProposeError> {
        // Only a command with shards can need a retry after a placement change, so other commands are not cloned.
        let written = (!targets.is_empty()).then(|| command.clone());
        let mut committed = self.metadata.propose(command).await;
        let mut is_retargeted = false;
        for _ in 0..RETARGETS_MAX {
            let Err(ProposeError::Refused(Refusal::StaleGroup { group, epoch })) = committed else { break };
            // Start each retry from the original command, because `targets` lacks the placement group epochs of earlier
            // retries.
            let Some(mut command) = written.clone() else { break };
            is_retargeted = true;
            let moved_on = |row: &Group| epoch < row.epoch;
            self.shards.wait_for_topology(|topology| topology.group(group).is_some_and(moved_on)).await;
            let topology = self.shards.cluster().topology();
            for segment in command.segments_mut() {
                retarget(segment, targets, &topology);
                self.shards.relocate(segment, &topology, self.metadata.writes().epoch()).await;
            }
            committed = self.metadata.propose(command).await;
        }
        if matches!(committed, Err(ProposeError::Refused(_) | ProposeError::Full | ProposeError::UpgradeUnfinished)) {
            let mut sent = written;
            let layouts = sent.as_mut().map(Command::segments_mut).unwrap_or_default();
            for write_id in writes.iter().map(ActiveWrite::write_id) {
                // A retry may have moved shards to disks that the manifest does not name.
                let layout = layouts.iter().find(|layout| layout.write_id == write_id && !is_retargeted);
                self.queue_discard(Discarded { write_id, layout: layout.map(|layout| Segment::clone(layout)) });
            }
        }
        drop(writes);
        committed
    }
}
