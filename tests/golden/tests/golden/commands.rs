//! Golden samples of every command.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use env::UnixMillis;
use golden::{Samples, variants};
use meta::command::*;
use meta::lifecycle::{Expiration, Filter, LifecycleRule, LifecycleRules, Noncurrent, Subject};
use meta::record::SnapshotKind;
use meta::record::{
    Body, BucketLock, Checksum, ChecksumAlgorithm, ChecksumKind, ConfigurationKind, DefaultRetention, Etag, Governance,
    GroupFence, IntentEpoch, LegalHold, MemberId, ObjectRecord, Quota, Record, Retention, RetentionMode,
    RetentionPeriod, RetiredId, UnknownFields, UploadRecord, VersionLock, VersionName, Versioning,
};
use meta::{BucketId, Command};
use placement::{DiskId, Epoch, GroupId};

use crate::class_commands::POOL;
use crate::event_commands::cause;
use crate::snapshot_commands::{copy_key, copy_object, copy_part, drop, fork, restore, set, take};
use crate::values::*;
use crate::{class_commands, handoff_commands, replica_commands, table_commands};

const BUCKET: BucketId = BucketId(300);
const EPOCH: IntentEpoch = IntentEpoch(7);
const NULL: VersionName = VersionName::Null;

fn key() -> String {
    "key".to_owned()
}

fn precondition() -> Precondition {
    Precondition {
        if_match: Some(EtagCondition::OneOf(vec![Etag::Md5([1; 16]), Etag::parse("opaque").unwrap()])),
        if_none_match: Some(EtagCondition::Any),
        if_modified_at_seconds: Some(1_700_000_000),
        if_size: Some(300),
    }
}

pub(crate) fn new_annotation() -> NewAnnotation {
    NewAnnotation { record: small_object(), write_id: WRITE, intent_epoch: EPOCH }
}

fn put() -> PutObject {
    let object = object();
    PutObject { bucket: BUCKET, key: key(), object, precondition: precondition(), write_id: WRITE, intent_epoch: EPOCH }
}

fn base() -> ObjectBase {
    ObjectBase::of(&object())
}

fn upload() -> UploadRecord {
    UploadRecord {
        storage_class: Some("GLACIER".to_owned()),
        checksum: Some((ChecksumAlgorithm::Sha256, ChecksumKind::Composite)),
        headers: texts([("content-type", "text/plain")]),
        user_metadata: texts([("colour", "blue")]),
        tags: texts([("tag", "value")]),
        acl: Some("acl".to_owned()),
        encryption: object().encryption,
        lock: VersionLock { retention: None, hold: Some(LegalHold::Off) },
        is_of_shadow: false,
        unknown: UnknownFields::default(),
    }
}

fn configuration(value: Option<&str>) -> SetBucketConfiguration {
    let kind = ConfigurationKind::new(5).unwrap();
    SetBucketConfiguration { bucket: BUCKET, kind, value: value.map(|value| value.as_bytes().to_vec()) }
}

fn lifecycle() -> Lifecycle {
    let filter = Filter {
        prefix: "logs/".to_owned(),
        tags: texts([("tag", "value")]),
        size_above: Some(300),
        size_below: Some(400),
    };
    let noncurrent = Some(Noncurrent { days: 3, keep: 4 });
    let rule = |expiration| LifecycleRule {
        filter: filter.clone(),
        expiration,
        noncurrent,
        abort_days: Some(5),
        ..LifecycleRule::default()
    };
    let expirations =
        [Expiration::Days(300), Expiration::Date(UnixMillis(1_700_000_000_000)), Expiration::Markers].map(Some);
    let rules = expirations.into_iter().chain([None]).map(rule).collect();
    let rules = LifecycleRules { day_millis: 10_000, rules, unknown: UnknownFields::default() };
    Lifecycle { document: b"document".to_vec(), rules }
}

fn rename() -> RenameObject {
    let condition = RenameCondition {
        tags: precondition(),
        modified_since_seconds: Some(1_600_000_000),
        unmodified_since_seconds: Some(1_800_000_000),
    };
    RenameObject {
        bucket: BUCKET,
        source: key(),
        source_condition: condition,
        target: "target".to_owned(),
        target_condition: RenameCondition::default(),
        write_id: WRITE,
        fingerprint: 9,
    }
}

fn document(expected: DocumentState, value: Option<&str>) -> SetDocument {
    SetDocument { name: "document".to_owned(), expected, value: value.map(|value| value.as_bytes().to_vec()) }
}

fn detail(detail: ObjectDetail) -> Command {
    Command::SetObjectDetail(SetObjectDetail { bucket: BUCKET, key: key(), version: Some(NULL), detail })
}

pub(crate) fn commands() -> Vec<(String, Command)> {
    let (bucket, key, write_id, intent_epoch) = (BUCKET, key(), WRITE, EPOCH);
    let default = DefaultRetention { mode: RetentionMode::Governance, period: RetentionPeriod::Days(30) };
    let completed = |checksum| CompletedPart { number: 300, etag: Etag::Md5([1; 16]), checksum };
    let mut samples = variants!(Command {
        CreateBucket: [Command::CreateBucket(CreateBucket {
            name: "bucket".to_owned(),
            owner: "owner".to_owned(),
            region: Some("eu-west-1".to_owned()),
            has_lock: true,
            configurations: BTreeMap::from([(ConfigurationKind::new(2).unwrap(), b"value".to_vec())]),
        })],
        DeleteBucket: [Command::DeleteBucket(DeleteBucket { bucket })],
        PutObject: [
            Command::PutObject(Box::new(put())),
            Command::PutObject(Box::new(PutObject {
                object: small_object(),
                precondition: Precondition::default(),
                ..put()
            })),
        ],
        DeleteObject: [Command::DeleteObject(DeleteObject {
            bucket,
            key: key.clone(),
            precondition: precondition(),
            write_id
        })],
        CreateUpload: [Command::CreateUpload(Box::new(CreateUpload { bucket, key: key.clone(), upload: upload() }))],
        PutPart: [Command::PutPart(Box::new(PutPart {
            bucket,
            key: key.clone(),
            upload: UPLOAD,
            number: 300,
            part: part(),
            intent_epoch,
        }))],
        CompleteUpload: [Command::CompleteUpload(Box::new(CompleteUpload {
            bucket,
            key: key.clone(),
            upload: UPLOAD,
            parts: vec![completed(None), completed(Some(checksum()))],
            etag: Etag::Multipart { md5: [7; 16], part_count: 2 },
            checksum: Some(checksum()),
            precondition: Precondition::absent(),
        }))],
        AbortUpload: [Command::AbortUpload(AbortUpload { bucket, key: key.clone(), upload: UPLOAD })],
        DrainUploads: [Command::DrainUploads(DrainUploads { bucket, limit: 1000 })],
        PinWrite: [Command::PinWrite(PinWrite { write_id, intent_epoch, holder: 5 })],
        UnpinWrite: [Command::UnpinWrite(UnpinWrite { write_id })],
        AdvanceIntentEpoch: [Command::AdvanceIntentEpoch(AdvanceIntentEpoch { from: intent_epoch })],
        SetTable: [Command::SetTable(SetTable {
            based_on: 2,
            table: b"table".to_vec(),
            fences: vec![GroupFence { group: GroupId(300), epoch: Epoch(5), accepted_from: Epoch(4) }],
        })],
        SetDocument: [Command::SetDocument(document(DocumentState::Any, Some("value")))],
        ReportMissing: [Command::ReportMissing(ReportMissing { write_id, stripes: [(300, [1, 200].into())].into() })],
        RepairDone: [Command::RepairDone(RepairDone {
            write_id,
            stripes: [(300, RepairedStripe { at_slot: [1].into(), elsewhere: [(2, DiskId(9))].into() })].into(),
        })],
        FreeRetired: [Command::FreeRetired(FreeRetired { retired: vec![RetiredId { index: 300, write_id }] })],
        SetBucketConfiguration: [
            Command::SetBucketConfiguration(configuration(Some("value"))),
            Command::SetBucketConfiguration(configuration(None)),
        ],
        SetBucketVersioning: [
            Command::SetBucketVersioning(SetBucketVersioning { bucket, versioning: Versioning::Enabled }),
            Command::SetBucketVersioning(SetBucketVersioning { bucket, versioning: Versioning::Suspended }),
        ],
        DeleteVersion: [Command::DeleteVersion(DeleteVersion {
            bucket,
            key: key.clone(),
            version: VersionName::Id(VERSION),
            precondition: precondition(),
            governance: Governance::Bypassed,
            write_id,
        })],
        SetObjectDetail: [Command::SetObjectDetail(SetObjectDetail {
            bucket,
            key: key.clone(),
            version: None,
            detail: ObjectDetail::Acl(None)
        }),],
        SetDocuments: [Command::SetDocuments(SetDocuments {
            documents: vec![
                document(DocumentState::Absent, Some("value")),
                document(DocumentState::Version(300), None)
            ],
        })],
        SetBucketLock: [
            Command::SetBucketLock(SetBucketLock { bucket, lock: BucketLock { default: Some(default) } }),
            Command::SetBucketLock(SetBucketLock { bucket, lock: BucketLock::default() }),
        ],
        SetLifecycle: [
            Command::SetLifecycle(Box::new(SetLifecycle { bucket, lifecycle: Some(lifecycle()) })),
            Command::SetLifecycle(Box::new(SetLifecycle { bucket, lifecycle: None })),
        ],
        StepLifecycle: [Command::StepLifecycle(StepLifecycle { bucket, generation: TIME, limit: 300 })],
        Expire: [Command::Expire(Expire {
            bucket,
            generation: TIME,
            due_millis: 1_700_000_000_000,
            subject: Subject::Version(key.clone(), NULL),
        })],
        SetBucketQuota: [
            Command::SetBucketQuota(SetBucketQuota { bucket, quota: Some(Quota { bytes: Some(300), objects: None }) }),
            Command::SetBucketQuota(SetBucketQuota { bucket, quota: None }),
        ],
        StripeBody: [Command::StripeBody(Box::new(StripeBody {
            bucket,
            key: key.clone(),
            base: base(),
            body: part(),
            intent_epoch,
        }))],
        AppendObject: [Command::AppendObject(Box::new(AppendObject {
            bucket,
            key: key.clone(),
            base: base(),
            part: part(),
            number: 300,
            etag: Etag::Md5([3; 16]),
            checksum: Some(checksum()),
            precondition: precondition(),
            intent_epoch,
        }))],
        RenameObject: [Command::RenameObject(Box::new(rename()))],
        ChangeBucketConfiguration: [Command::ChangeBucketConfiguration(ChangeBucketConfiguration {
            change: configuration(Some("value")),
            configured: TIME,
        })],
        PutAnnotation: [Command::PutAnnotation(Box::new(PutAnnotation {
            bucket,
            key: key.clone(),
            version: VersionName::Id(VERSION),
            base: TIME,
            name: "name".to_owned(),
            annotation: new_annotation(),
            precondition: precondition(),
        }))],
        DeleteAnnotation: [Command::DeleteAnnotation(DeleteAnnotation {
            bucket,
            key: key.clone(),
            version: None,
            name: "name".to_owned(),
            precondition: Precondition::default(),
            governance: Governance::Observed,
            write_id,
        })],
        PutAnnotated: [Command::PutAnnotated(Box::new(PutAnnotated {
            put: put(),
            annotations: [("name".to_owned(), new_annotation())].into(),
        }))],
        RaiseLevel: [Command::RaiseLevel(RaiseLevel { to: 2 }), Command::RaiseLevel(RaiseLevel { to: 300 })],
        TakeSnapshot: [
            take(SnapshotKind::Manual),
            take(SnapshotKind::Scheduled),
            take(SnapshotKind::Undo),
            take(SnapshotKind::ForkBase)
        ],
        DropSnapshot: [
            drop(DropReason::Requested),
            drop(DropReason::Expired),
            drop(DropReason::Unscheduled { configured: TIME })
        ],
        GatherManifests: [Command::GatherManifests(GatherManifests { limit: 300 })],
        RetireUnnamed: [Command::RetireUnnamed(RetireUnnamed { seen: TIME, writes: vec![write_id] })],
        EndWalk: [Command::EndWalk(EndWalk { seen: TIME })],
        SetSnapshot: [set(SnapshotTerm::Lock(300)), set(SnapshotTerm::Expiry(Some(300)))],
        RestoreBucket: [restore()],
        ForkBucket: [fork()],
        RemoveBucket: [Command::RemoveBucket(DeleteBucket { bucket })],
        CopyObject: [copy_object()],
        CopyPart: [copy_part()],
        CopyKey: [copy_key()],
        BindBucket: [replica_commands::bind()],
        ReceiveVersion: [
            replica_commands::receive(Received::Nothing),
            replica_commands::receive(Received::Marker(TIME)),
            replica_commands::receive_object(),
        ],
        PairBucket: [
            replica_commands::pair(PairVersioning::Never),
            replica_commands::pair(PairVersioning::Enabled),
            replica_commands::pair(PairVersioning::Locked),
        ],
        SwapVersion: [replica_commands::swap()],
        PutReplica: [replica_commands::put(), replica_commands::complete(), replica_commands::delete()],
        SetShadow: [replica_commands::set_shadow()],
        DrainShadow: [Command::DrainShadow(DrainShadow { bucket, shadow: TIME, limit: 300 })],
        Queue: [Command::Queue(QueueCommand::OpenFeed(bucket))],
        Caused: [
            replica_commands::delete().caused_by(Some(&cause(Transfer::Form))),
            table_commands::change(false).caused_by(Some(&cause(Transfer::Body))),
        ],
        SetClass: [class_commands::set_class()],
        SetPoolTable: [Command::SetPoolTable(SetPoolTable { pool: POOL, table: class_commands::table() })],
        SealPool: [Command::SealPool(SealPool { pool: POOL })],
        DropPool: [Command::DropPool(DropPool { pool: POOL })],
        SwitchLayout: [class_commands::switch()],
        FreeLayouts: [class_commands::free()],
        Transition: [class_commands::transition()],
        RestoreObject: [class_commands::restore()],
        BeginBundling: [crate::bundle_commands::begin()],
        PackBundle: [crate::bundle_commands::pack()],
        RetireMembers: [crate::bundle_commands::retire()],
        BundleBodies: [crate::bundle_commands::convert()],
        RestoreMember: [crate::bundle_commands::restore()],
        Imported: [
            replica_commands::imported(replica_commands::put()),
            replica_commands::imported(replica_commands::receive(Received::Marker(TIME))),
            replica_commands::imported(replica_commands::swap()),
        ],
        ChangeObjects: [table_commands::change(false), table_commands::change(true)],
        PromoteBucket: [table_commands::promote()],
        CopySnapshot: [table_commands::copy_snapshot()],
        IndexHandoffs: [Command::IndexHandoffs(IndexHandoffs { limit: 300 })],
        Counted: [handoff_commands::counted_deletion()],
        Guarded: [handoff_commands::guarded_deletion()],
        TransitionWrites: [class_commands::transition_writes()],
    });
    let retention = Retention { mode: RetentionMode::Governance, until: UnixMillis(1_700_000_000_000) };
    let details = variants!(ObjectDetail {
        Tags: [ObjectDetail::Tags(texts([("tag", "value")]))],
        Acl: [ObjectDetail::Acl(Some("acl".to_owned()))],
        Retention: [
            ObjectDetail::Retention { retention: Some(retention), governance: Governance::Observed },
            ObjectDetail::Retention { retention: None, governance: Governance::Bypassed },
        ],
        LegalHold: [ObjectDetail::LegalHold(LegalHold::On), ObjectDetail::LegalHold(LegalHold::Off)],
        Envelope: [ObjectDetail::Envelope { from: b"from".to_vec(), to: b"to".to_vec() }],
    });
    samples.extend(details.into_iter().map(|(name, value)| (name, detail(value))));
    samples
}

/// Returns the number of command variants at feature level `level`.
pub(crate) fn variant_count(level: u16) -> usize {
    let known = commands().into_iter().filter(|(_, command)| command.level() <= level);
    known.map(|(_, command)| postcard::to_vec(&command).unwrap()[0]).collect::<BTreeSet<_>>().len()
}

#[test]
fn commands_are_written_as_ever() {
    let mut samples = Samples::new("commands");
    for (name, command) in commands() {
        let since = if matches!(command, Command::RaiseLevel(_)) { 2 } else { command.level() };
        samples.add_postcard(since, &name, &command);
    }
    samples.check();
}

/// Covers the enums that are nested in commands and replies.
#[test]
fn enums_are_written_as_ever() {
    let mut samples = Samples::new("enums");
    let states = variants!(DocumentState {
        Any: [DocumentState::Any],
        Absent: [DocumentState::Absent],
        Version: [DocumentState::Version(300)],
    });
    states.iter().for_each(|(name, state)| samples.add_postcard(1, name, state));
    let tags = variants!(EtagCondition { Any: [EtagCondition::Any], OneOf: [EtagCondition::OneOf(Vec::new())] });
    tags.iter().for_each(|(name, condition)| samples.add_postcard(1, name, condition));
    let subjects = variants!(Subject {
        Version: [Subject::Version(key(), VersionName::Id(VERSION))],
        Upload: [Subject::Upload(key(), UPLOAD)],
        Transition: [Subject::Transition(key(), NULL)],
    });
    let since = |subject: &Subject| if matches!(subject, Subject::Transition(..)) { 7 } else { 1 };
    subjects.iter().for_each(|(name, subject)| samples.add_postcard(since(subject), name, subject));
    let names = variants!(VersionName { Null: [VersionName::Null], Id: [VersionName::Id(VERSION)] });
    names.iter().for_each(|(name, version)| samples.add_postcard(1, name, version));
    let etags = variants!(Etag {
        Md5: [Etag::Md5([1; 16])],
        Multipart: [Etag::Multipart { md5: [1; 16], part_count: 300 }],
        Opaque: [Etag::parse("opaque").unwrap()],
    });
    etags
        .into_iter()
        .for_each(|(name, etag)| samples.add_postcard(1, &name, &ObjectBase { modified: TIME, etag, size: 1 }));
    let bodies = variants!(Body {
        Inline: [Body::Inline(Bytes::from_static(b"body"))],
        Apart: [Body::Apart],
        Striped: [Body::Striped(vec![segment()])],
        Member: [Body::Member(MemberId(300))],
    });
    for (name, body) in bodies {
        let since = if matches!(body, Body::Member(_)) { 7 } else { 1 };
        samples.add(since, &name, ObjectRecord::plain(4, Etag::Md5([1; 16]), body).encode());
    }
    for algorithm in ChecksumAlgorithm::ALL {
        for kind in [ChecksumKind::FullObject, ChecksumKind::Composite] {
            let value = Bytes::from(vec![1; algorithm.value_size()]);
            let checksum = Checksum::new(algorithm, kind, value);
            let object = ObjectRecord { checksum, ..small_object() };
            samples.add(1, &format!("{algorithm:?}-{kind:?}"), object.encode());
        }
    }
    samples.check();
}
