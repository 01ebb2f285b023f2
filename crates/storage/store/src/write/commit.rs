//! Commits writes: proposes the command that references their shards, under the current placement table.

use meta::command::{Received, ReplicaWrite};
use meta::record::{Body, ObjectRecord, Segment};
use meta::{Command, Refusal, Reply};
use placement::Group;

use crate::active::ActiveWrite;
use crate::body_store::BodyStore;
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
        // Only a command with shards can need a retry, so others are not cloned.
        let written = (!targets.is_empty()).then(|| command.clone());
        let mut committed = self.metadata.propose(command).await;
        for _ in 0..RETARGETS_MAX {
            let Err(ProposeError::Refused(Refusal::StaleGroup { group, epoch })) = committed else { break };
            // Start from the original command, because `targets` lacks the epochs of earlier retries.
            let Some(mut command) = written.clone() else { break };
            let moved_on = |row: &Group| epoch < row.epoch;
            self.shards.wait_for_topology(|topology| topology.table().group(group).is_some_and(moved_on)).await;
            let topology = self.shards.cluster().topology();
            for segment in segments_mut(&mut command) {
                retarget(segment, targets, &topology);
                self.shards.relocate(segment, &topology, self.metadata.writes().epoch()).await;
            }
            committed = self.metadata.propose(command).await;
        }
        if matches!(committed, Err(ProposeError::Refused(_) | ProposeError::Full | ProposeError::UpgradeUnfinished)) {
            writes.iter().for_each(|write| self.discard(write.write_id()));
        }
        drop(writes);
        committed
    }
}

/// Returns the manifests that a command commits.
fn segments_mut(command: &mut Command) -> Vec<&mut Segment> {
    match command.uncaused_mut() {
        Command::PutObject(put) => segments_of(&mut put.object),
        Command::PutReplica(put) => match &mut put.write {
            ReplicaWrite::Put(put) => segments_of(&mut put.object),
            ReplicaWrite::Complete(_) | ReplicaWrite::Delete(_) => Vec::new(),
        },
        Command::ReceiveVersion(version) => received_segments(&mut version.received),
        Command::SwapVersion(swap) => received_segments(&mut swap.version.received),
        Command::PutPart(put) => vec![&mut put.part.segment],
        Command::StripeBody(striped) => vec![&mut striped.body.segment],
        Command::AppendObject(append) => vec![&mut append.part.segment],
        Command::PutAnnotation(put) => segments_of(&mut put.annotation.record),
        Command::PutAnnotated(put) => {
            let annotations = put.annotations.values_mut().map(|annotation| &mut annotation.record);
            std::iter::once(&mut put.put.object).chain(annotations).flat_map(segments_of).collect()
        }
        _ => Vec::new(),
    }
}

fn received_segments(received: &mut Received) -> Vec<&mut Segment> {
    let Received::Object(object) = received else { return Vec::new() };
    let annotations = object.annotations.values_mut().flatten().map(|annotation| &mut annotation.record);
    std::iter::once(&mut object.record).chain(annotations).flat_map(segments_of).collect()
}

fn segments_of(record: &mut ObjectRecord) -> Vec<&mut Segment> {
    match &mut record.body {
        Body::Striped(segments) => segments.iter_mut().collect(),
        Body::Inline(_) | Body::Apart => Vec::new(),
    }
}
