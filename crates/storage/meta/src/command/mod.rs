//! Commands: all changes to the metadata, in the form in which the log carries them.
//!
//! The proposer decides nothing. Conditions are evaluated, and timestamps and ids assigned, when the command is
//! applied.

mod annotation;
mod bucket;
mod copy;
mod event;
mod internal;
mod object;
mod receive;
mod replica;
mod snapshot;
mod upload;

use env::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::level::{self, Level};

pub use self::annotation::{
    ANNOTATION_COUNT_MAX, ANNOTATION_NAME_SIZE_MAX, ANNOTATION_SIZE_MAX, DeleteAnnotation, NewAnnotation, PutAnnotated,
    PutAnnotation,
};
pub use self::bucket::{
    CONFIGURATION_SIZE_MAX, ChangeBucketConfiguration, CreateBucket, DeleteBucket, Expire, Lifecycle,
    SetBucketConfiguration, SetBucketLock, SetBucketQuota, SetBucketVersioning, SetLifecycle, StepLifecycle,
};
pub use self::copy::{CopyDetails, CopyKey, CopyObject, CopyPart};
pub use self::event::{Cause, Caused, EVENT_STEP_MAX, QueueCommand, Transfer};
pub use self::internal::{
    AdvanceIntentEpoch, DocumentState, FreeRetired, PinWrite, RaiseLevel, RepairDone, RepairedStripe, ReportMissing,
    SetDocument, SetDocuments, SetTable, UnpinWrite,
};
pub use self::object::{
    AppendObject, DeleteObject, DeleteVersion, EtagCondition, ObjectBase, ObjectDetail, Precondition, PutObject,
    RenameCondition, RenameObject, SetObjectDetail, StripeBody,
};
pub use self::receive::{
    BindBucket, PairBucket, PairVersioning, ReceiveVersion, Received, ReceivedObject, SwapVersion,
};
pub use self::replica::{DrainShadow, Fill, PutReplica, Replica, ReplicaWrite, SetShadow};
pub use self::snapshot::{
    DropReason, DropSnapshot, EndWalk, FORK_BASE, ForkBucket, GatherManifests, RestoreBucket, RetireUnnamed,
    SNAPSHOT_COUNT_MAX, SNAPSHOT_SEPARATOR, SNAPSHOT_TOTAL_MAX, SetSnapshot, SnapshotTerm, TakeSnapshot,
};
pub use self::upload::{AbortUpload, CompleteUpload, CompletedPart, CreateUpload, DrainUploads, PutPart};

/// One change of the metadata.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Returns [`Reply::BucketCreated`](crate::Reply::BucketCreated).
    CreateBucket(CreateBucket),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    DeleteBucket(DeleteBucket),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    PutObject(Box<PutObject>),
    /// Returns [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted).
    DeleteObject(DeleteObject),
    /// Returns [`Reply::UploadCreated`](crate::Reply::UploadCreated).
    CreateUpload(Box<CreateUpload>),
    /// Returns [`Reply::PartPut`](crate::Reply::PartPut).
    PutPart(Box<PutPart>),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    CompleteUpload(Box<CompleteUpload>),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    AbortUpload(AbortUpload),
    /// Returns [`Reply::Drained`](crate::Reply::Drained).
    DrainUploads(DrainUploads),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    PinWrite(PinWrite),
    /// Returns [`Reply::Done`](crate::Reply::Done), also when the write is not pinned.
    UnpinWrite(UnpinWrite),
    /// Returns [`Reply::IntentEpoch`](crate::Reply::IntentEpoch).
    AdvanceIntentEpoch(AdvanceIntentEpoch),
    /// Returns [`Reply::Version`](crate::Reply::Version).
    SetTable(SetTable),
    /// Returns [`Reply::Version`](crate::Reply::Version).
    SetDocument(SetDocument),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    ReportMissing(ReportMissing),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    RepairDone(RepairDone),
    /// Returns [`Reply::Done`](crate::Reply::Done), also for ids that are gone already.
    FreeRetired(FreeRetired),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetBucketConfiguration(SetBucketConfiguration),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetBucketVersioning(SetBucketVersioning),
    /// Returns [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted).
    DeleteVersion(DeleteVersion),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetObjectDetail(SetObjectDetail),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetDocuments(SetDocuments),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetBucketLock(SetBucketLock),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetLifecycle(Box<SetLifecycle>),
    /// Returns [`Reply::Drained`](crate::Reply::Drained).
    StepLifecycle(StepLifecycle),
    /// Returns [`Reply::Done`](crate::Reply::Done), also when nothing is left to expire.
    Expire(Expire),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetBucketQuota(SetBucketQuota),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    StripeBody(Box<StripeBody>),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    AppendObject(Box<AppendObject>),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    RenameObject(Box<RenameObject>),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    ChangeBucketConfiguration(ChangeBucketConfiguration),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut). Its version is the object's, and its other fields
    /// describe the annotation.
    PutAnnotation(Box<PutAnnotation>),
    /// Returns [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted), with the version of the object.
    DeleteAnnotation(DeleteAnnotation),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    PutAnnotated(Box<PutAnnotated>),
    /// Returns [`Reply::Done`](crate::Reply::Done), also if the feature level is already that high.
    RaiseLevel(RaiseLevel),
    /// Returns [`Reply::BucketCreated`](crate::Reply::BucketCreated).
    TakeSnapshot(TakeSnapshot),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    DropSnapshot(DropSnapshot),
    /// Returns [`Reply::Drained`](crate::Reply::Drained), which is finished once all manifests are in the write index.
    GatherManifests(GatherManifests),
    /// Returns [`Reply::Done`](crate::Reply::Done), also for writes that are retired or gone already.
    RetireUnnamed(RetireUnnamed),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    EndWalk(EndWalk),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetSnapshot(SetSnapshot),
    /// Returns [`Reply::BucketCreated`](crate::Reply::BucketCreated) with the id of the undo snapshot.
    RestoreBucket(Box<RestoreBucket>),
    /// Returns [`Reply::BucketCreated`](crate::Reply::BucketCreated).
    ForkBucket(ForkBucket),
    /// Deletes a bucket with all its objects. Returns [`Reply::Done`](crate::Reply::Done).
    RemoveBucket(DeleteBucket),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    CopyObject(Box<CopyObject>),
    /// Returns [`Reply::ObjectPut`](crate::Reply::ObjectPut) or [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted).
    CopyKey(Box<CopyKey>),
    /// Returns [`Reply::PartPut`](crate::Reply::PartPut).
    CopyPart(Box<CopyPart>),
    /// Returns the reply of the wrapped command.
    PutReplica(Box<PutReplica>),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    SetShadow(Box<SetShadow>),
    /// Returns [`Reply::Drained`](crate::Reply::Drained).
    DrainShadow(DrainShadow),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    Queue(QueueCommand),
    /// Returns the reply of the wrapped command.
    Caused(Box<Caused>),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    BindBucket(BindBucket),
    /// Returns an empty [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted), which can be remembered.
    ReceiveVersion(Box<ReceiveVersion>),
    /// Returns [`Reply::Done`](crate::Reply::Done).
    PairBucket(PairBucket),
    /// Returns the same reply as [`Command::ReceiveVersion`].
    SwapVersion(Box<SwapVersion>),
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
}

/// The log position and times with which a command is applied. Identical on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogStamp {
    /// Index of the log entry that carries the command; several commands may share it.
    pub index: u64,
    /// The proposer's wall-clock time. The log clock, which orders versions, never goes backwards even if this does.
    pub time: UnixMillis,
    /// The confirmed time, which has certainly passed. Expiry and the end of locks wait for it. Present in entries from
    /// feature level 2 on. In older entries the log clock serves as both the confirmed time and the present.
    pub proven: Option<UnixMillis>,
}
