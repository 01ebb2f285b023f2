//! The properties of commands that consensus and apply depend on.

use super::{Command, QueueCommand, Received, ReplicaWrite, Transfer};
use crate::level::{self, Level};
use crate::record::{EventKind, WriteId};
use crate::view::BucketId;

/// How a bucket that is bound to a replication source treats a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundRule {
    /// The command may change versions.
    Allowed,
    /// The command is refused if it changes versions.
    Guarded,
    /// The command is refused, because it sets up later changes of versions.
    Refused,
}

impl Command {
    /// Whether it adds what a user stores. Such commands are refused while the space that is left is needed for the
    /// others: deletes, and what the node does on its own.
    pub fn adds(&self) -> bool {
        match self {
            Self::CreateBucket(_) | Self::PutObject(_) | Self::CreateUpload(_) | Self::PutPart(_) => true,
            Self::SetBucketConfiguration(command) => command.value.is_some(),
            Self::ChangeBucketConfiguration(command) => command.change.value.is_some(),
            Self::SetObjectDetail(_) | Self::StripeBody(_) | Self::AppendObject(_) | Self::RenameObject(_) => true,
            Self::PutAnnotation(_) | Self::PutAnnotated(_) | Self::TakeSnapshot(_) => true,
            Self::ForkBucket(_) | Self::CopyObject(_) | Self::CopyPart(_) => true,
            Self::ReceiveVersion(command) => matches!(command.received, Received::Object(_)),
            Self::SwapVersion(command) => matches!(command.version.received, Received::Object(_)),
            Self::CopyKey(command) => command.source.is_some(),
            Self::SetLifecycle(command) => command.lifecycle.is_some(),
            Self::PutReplica(command) => matches!(command.write, ReplicaWrite::Put(_)),
            Self::Queue(command) => matches!(command, QueueCommand::ExpandRestore { .. }),
            Self::Caused(caused) => caused.command.adds(),
            _ => false,
        }
    }

    /// Returns the feature level that introduced this command. A release that does not support that level cannot decode
    /// it.
    pub fn level(&self) -> Level {
        match self {
            // A node that decodes this command must be able to continue at the new level.
            Self::RaiseLevel(command) => command.to.max(2),
            Self::Queue(_) | Self::Caused(_) => level::EVENTS,
            Self::BindBucket(_) | Self::ReceiveVersion(_) => level::SITES,
            Self::PairBucket(_) | Self::SwapVersion(_) => level::PAIRS,
            Self::CopyPart(_) => level::SHARED_PARTS,
            Self::PutReplica(_) | Self::SetShadow(_) | Self::DrainShadow(_) => level::REPLICAS,
            Self::TakeSnapshot(_)
            | Self::DropSnapshot(_)
            | Self::GatherManifests(_)
            | Self::RetireUnnamed(_)
            | Self::EndWalk(_)
            | Self::SetSnapshot(_)
            | Self::RestoreBucket(_)
            | Self::ForkBucket(_)
            | Self::RemoveBucket(_)
            | Self::CopyObject(_)
            | Self::CopyKey(_) => level::OWN_MANIFESTS,
            Self::CreateBucket(_)
            | Self::DeleteBucket(_)
            | Self::PutObject(_)
            | Self::DeleteObject(_)
            | Self::CreateUpload(_)
            | Self::PutPart(_)
            | Self::CompleteUpload(_)
            | Self::AbortUpload(_)
            | Self::DrainUploads(_)
            | Self::PinWrite(_)
            | Self::UnpinWrite(_)
            | Self::AdvanceIntentEpoch(_)
            | Self::SetTable(_)
            | Self::SetDocument(_)
            | Self::ReportMissing(_)
            | Self::RepairDone(_)
            | Self::FreeRetired(_)
            | Self::SetBucketConfiguration(_)
            | Self::SetBucketVersioning(_)
            | Self::DeleteVersion(_)
            | Self::SetObjectDetail(_)
            | Self::SetDocuments(_)
            | Self::SetBucketLock(_)
            | Self::SetLifecycle(_)
            | Self::StepLifecycle(_)
            | Self::Expire(_)
            | Self::SetBucketQuota(_)
            | Self::StripeBody(_)
            | Self::AppendObject(_)
            | Self::RenameObject(_)
            | Self::ChangeBucketConfiguration(_)
            | Self::PutAnnotation(_)
            | Self::DeleteAnnotation(_)
            | Self::PutAnnotated(_) => 1,
        }
    }

    /// Returns whether the command changes a document or the placement table in a way that nodes must react to.
    pub fn sets_document(&self) -> bool {
        matches!(self, Self::SetTable(_) | Self::SetDocument(_))
    }

    /// Returns whether the command is idempotent: proposing it twice has the same effect and reply as proposing it
    /// once. Either its result is remembered, or its effect can happen only once. Other commands must not be retried
    /// while their outcome is unknown.
    pub fn is_replayable(&self) -> bool {
        match self {
            Self::PutObject(_)
            | Self::DeleteObject(_)
            | Self::DeleteVersion(_)
            | Self::CompleteUpload(_)
            | Self::DrainUploads(_)
            | Self::PinWrite(_)
            | Self::UnpinWrite(_)
            | Self::AdvanceIntentEpoch(_)
            | Self::ReportMissing(_)
            | Self::RepairDone(_)
            | Self::FreeRetired(_)
            | Self::StepLifecycle(_)
            | Self::Expire(_)
            | Self::AppendObject(_)
            | Self::RenameObject(_)
            | Self::PutAnnotation(_)
            | Self::DeleteAnnotation(_)
            | Self::PutAnnotated(_)
            | Self::ReceiveVersion(_)
            | Self::SwapVersion(_)
            | Self::PutReplica(_)
            | Self::DrainShadow(_)
            | Self::RaiseLevel(_)
            | Self::GatherManifests(_)
            | Self::RetireUnnamed(_)
            | Self::CopyObject(_)
            | Self::CopyKey(_)
            | Self::EndWalk(_) => true,
            Self::Queue(command) => !matches!(command, QueueCommand::SetRules { .. } | QueueCommand::SetError { .. }),
            Self::Caused(caused) => caused.command.is_replayable(),
            // A replay must not restore a part or body that was replaced and freed since, and no result is remembered.
            Self::PutPart(_)
            | Self::CopyPart(_)
            | Self::StripeBody(_)
            | Self::CreateBucket(_)
            | Self::DeleteBucket(_)
            | Self::CreateUpload(_)
            | Self::AbortUpload(_)
            | Self::SetTable(_)
            | Self::SetDocument(_)
            | Self::SetDocuments(_)
            // A replay would undo changes that others have made in the meantime.
            | Self::SetBucketConfiguration(_)
            | Self::ChangeBucketConfiguration(_)
            | Self::SetBucketVersioning(_)
            | Self::SetObjectDetail(_)
            | Self::SetBucketLock(_)
            | Self::SetLifecycle(_)
            | Self::SetShadow(_)
            | Self::BindBucket(_)
            | Self::PairBucket(_)
            | Self::SetBucketQuota(_)
            | Self::SetSnapshot(_)
            // Another snapshot or bucket may have taken the name in the meantime.
            | Self::TakeSnapshot(_)
            | Self::RestoreBucket(_)
            | Self::ForkBucket(_)
            | Self::RemoveBucket(_)
            | Self::DropSnapshot(_) => false,
        }
    }

    /// Returns whether the command is refused if it increases a bucket's usage beyond the quota.
    pub fn is_limited_by_quota(&self) -> bool {
        matches!(
            self,
            Self::PutObject(_)
                | Self::CompleteUpload(_)
                | Self::PutReplica(_)
                | Self::ReceiveVersion(_)
                | Self::SwapVersion(_)
                | Self::AppendObject(_)
                | Self::PutAnnotation(_)
                | Self::PutAnnotated(_)
                | Self::CopyObject(_)
                | Self::CopyKey(_)
        )
    }

    /// Returns how a bucket that is bound to a replication source treats the command.
    pub fn bound_rule(&self) -> BoundRule {
        match self {
            Self::ReceiveVersion(_) => BoundRule::Allowed,
            Self::CreateUpload(_) | Self::SetShadow(_) => BoundRule::Refused,
            Self::SetLifecycle(command) if command.lifecycle.is_some() => BoundRule::Refused,
            Self::SetLifecycle(_) => BoundRule::Allowed,
            _ => BoundRule::Guarded,
        }
    }

    /// Returns the buckets whose complete contents the command needs. It is refused if one is a shadow bucket.
    pub fn needed_complete(&self) -> Vec<BucketId> {
        match self {
            Self::DeleteBucket(command) | Self::RemoveBucket(command) => vec![command.bucket],
            Self::TakeSnapshot(command) => vec![command.bucket],
            Self::BindBucket(command) => vec![command.bucket],
            Self::PairBucket(command) => vec![command.bucket],
            Self::RestoreBucket(command) => vec![command.bucket],
            Self::ForkBucket(command) => vec![command.from],
            Self::CopyKey(command) => vec![command.from, command.bucket],
            _ => Vec::new(),
        }
    }

    /// Returns the keys whose versions a client changes with this command.
    pub fn written_keys(&self) -> Vec<&str> {
        match self {
            Self::PutObject(command) => vec![&command.key],
            Self::PutAnnotated(command) => vec![&command.put.key],
            Self::CompleteUpload(command) => vec![&command.key],
            Self::AppendObject(command) => vec![&command.key],
            Self::CopyObject(command) => vec![&command.key],
            Self::DeleteObject(command) => vec![&command.key],
            Self::DeleteVersion(command) => vec![&command.key],
            Self::RenameObject(command) => vec![&command.source, &command.target],
            Self::PutReplica(command) if command.replica.fill.is_none() => vec![command.write.target().1],
            _ => Vec::new(),
        }
    }

    /// Returns the idempotency key of a command that deletes a key.
    pub fn deletion(&self) -> Option<WriteId> {
        match self {
            Self::DeleteObject(delete) => Some(delete.write_id),
            Self::PutReplica(put) => match &put.write {
                ReplicaWrite::Delete(delete) => Some(delete.write_id),
                ReplicaWrite::Put(_) | ReplicaWrite::Complete(_) => None,
            },
            _ => None,
        }
    }

    /// Returns the kind to report for an event that was recorded as `noted` while the command was applied.
    pub fn exact_kind(&self, noted: EventKind, transfer: Transfer) -> EventKind {
        use {Command as C, EventKind as K};
        match (noted, self, transfer) {
            (K::Delete, C::Expire(_), _) => K::Expire,
            (K::Marker, C::Expire(_), _) => K::ExpireMarker,
            (K::Put, C::CompleteUpload(_), _) => K::Complete,
            (K::Put, C::PutReplica(put), _) if matches!(put.write, ReplicaWrite::Complete(_)) => K::Complete,
            (K::Put, C::CopyObject(_) | C::CopyKey(_) | C::RenameObject(_), _) | (K::Put, _, Transfer::Copy) => K::Copy,
            (K::Put, _, Transfer::Form) => K::Post,
            (K::PutPart, C::CopyPart(_), _) | (K::PutPart, _, Transfer::Copy) => K::CopyPart,
            _ => noted,
        }
    }
}
