//! Commands: everything that changes metadata, as it travels through the log.
//!
//! Nothing here is decided by the proposer: conditions, times and ids are settled when the command is applied.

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
    /// Answers [`Reply::BucketCreated`](crate::Reply::BucketCreated).
    CreateBucket(CreateBucket),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    DeleteBucket(DeleteBucket),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    PutObject(Box<PutObject>),
    /// Answers [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted).
    DeleteObject(DeleteObject),
    /// Answers [`Reply::UploadCreated`](crate::Reply::UploadCreated).
    CreateUpload(Box<CreateUpload>),
    /// Answers [`Reply::PartPut`](crate::Reply::PartPut).
    PutPart(Box<PutPart>),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    CompleteUpload(Box<CompleteUpload>),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    AbortUpload(AbortUpload),
    /// Answers [`Reply::Drained`](crate::Reply::Drained).
    DrainUploads(DrainUploads),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    PinWrite(PinWrite),
    /// Answers [`Reply::Done`](crate::Reply::Done), also when the write is not pinned.
    UnpinWrite(UnpinWrite),
    /// Answers [`Reply::IntentEpoch`](crate::Reply::IntentEpoch).
    AdvanceIntentEpoch(AdvanceIntentEpoch),
    /// Answers [`Reply::Version`](crate::Reply::Version).
    SetTable(SetTable),
    /// Answers [`Reply::Version`](crate::Reply::Version).
    SetDocument(SetDocument),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    ReportMissing(ReportMissing),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    RepairDone(RepairDone),
    /// Answers [`Reply::Done`](crate::Reply::Done), also for ids that are gone already.
    FreeRetired(FreeRetired),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetBucketConfiguration(SetBucketConfiguration),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetBucketVersioning(SetBucketVersioning),
    /// Answers [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted).
    DeleteVersion(DeleteVersion),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetObjectDetail(SetObjectDetail),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetDocuments(SetDocuments),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetBucketLock(SetBucketLock),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetLifecycle(Box<SetLifecycle>),
    /// Answers [`Reply::Drained`](crate::Reply::Drained).
    StepLifecycle(StepLifecycle),
    /// Answers [`Reply::Done`](crate::Reply::Done), also when nothing is left to expire.
    Expire(Expire),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetBucketQuota(SetBucketQuota),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    StripeBody(Box<StripeBody>),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    AppendObject(Box<AppendObject>),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    RenameObject(Box<RenameObject>),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    ChangeBucketConfiguration(ChangeBucketConfiguration),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut): about the annotation, but for the version, which is the
    /// object's.
    PutAnnotation(Box<PutAnnotation>),
    /// Answers [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted), with the version of the object.
    DeleteAnnotation(DeleteAnnotation),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    PutAnnotated(Box<PutAnnotated>),
    /// Answers [`Reply::Done`](crate::Reply::Done), also when the level is as high already.
    RaiseLevel(RaiseLevel),
    /// Answers [`Reply::BucketCreated`](crate::Reply::BucketCreated).
    TakeSnapshot(TakeSnapshot),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    DropSnapshot(DropSnapshot),
    /// Answers [`Reply::Drained`](crate::Reply::Drained): finished once all manifests are in the index.
    GatherManifests(GatherManifests),
    /// Answers [`Reply::Done`](crate::Reply::Done), also for writes that are retired or gone already.
    RetireUnnamed(RetireUnnamed),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    EndWalk(EndWalk),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetSnapshot(SetSnapshot),
    /// Answers [`Reply::BucketCreated`](crate::Reply::BucketCreated) with the snapshot of the state before.
    RestoreBucket(Box<RestoreBucket>),
    /// Answers [`Reply::BucketCreated`](crate::Reply::BucketCreated).
    ForkBucket(ForkBucket),
    /// Deletes a bucket with all its objects. Answers [`Reply::Done`](crate::Reply::Done).
    RemoveBucket(DeleteBucket),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut).
    CopyObject(Box<CopyObject>),
    /// Answers [`Reply::ObjectPut`](crate::Reply::ObjectPut) or [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted).
    CopyKey(Box<CopyKey>),
    /// Answers [`Reply::PartPut`](crate::Reply::PartPut).
    CopyPart(Box<CopyPart>),
    /// Answers as the command within it does.
    PutReplica(Box<PutReplica>),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    SetShadow(Box<SetShadow>),
    /// Answers [`Reply::Drained`](crate::Reply::Drained).
    DrainShadow(DrainShadow),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    Queue(QueueCommand),
    /// Answers as the command within it does.
    Caused(Box<Caused>),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    BindBucket(BindBucket),
    /// Answers an empty [`Reply::ObjectDeleted`](crate::Reply::ObjectDeleted), which can be remembered.
    ReceiveVersion(Box<ReceiveVersion>),
    /// Answers [`Reply::Done`](crate::Reply::Done).
    PairBucket(PairBucket),
    /// Answers as [`Command::ReceiveVersion`] does.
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

    /// The level from which on there is this command: a program that does not reach it cannot read it.
    pub fn level(&self) -> Level {
        match self {
            // Whoever reads it must be able to go on at the new level.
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

    /// Whether it changes a document or the placement table, on which nodes act.
    pub fn sets_document(&self) -> bool {
        matches!(self, Self::SetTable(_) | Self::SetDocument(_))
    }

    /// Whether proposing it twice has the effect and the answer of proposing it once: its write or upload is
    /// remembered, or what it does is done only once. Others must not be proposed again while it is unknown what became
    /// of them.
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
            // A part, or a body, that was replaced and freed since must not come back: nothing remembers it.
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
            // They would undo what somebody else has set meanwhile.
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
            // Another snapshot or bucket may have the name meanwhile.
            | Self::TakeSnapshot(_)
            | Self::RestoreBucket(_)
            | Self::ForkBucket(_)
            | Self::RemoveBucket(_)
            | Self::DropSnapshot(_) => false,
        }
    }
}

/// When a command is applied. The same on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogStamp {
    /// Index of the log entry that carries the command; several commands may share it.
    pub index: u64,
    /// The present, as far as the proposer knows. The log's clock, which orders versions, never goes back.
    pub time: UnixMillis,
    /// What has certainly passed, in entries of level 2 and above: whatever expires or unlocks waits for it. In older
    /// ones the log's clock stands for it, and for the present too.
    pub proven: Option<UnixMillis>,
}
