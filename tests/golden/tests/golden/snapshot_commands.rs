//! Samples of the commands that copy trees and records.

use env::UnixMillis;
use meta::BucketId;
use meta::command::*;
use meta::lifecycle::LifecycleRules;
use meta::record::{Etag, LegalHold, Retention, RetentionMode, SnapshotKind, UnknownFields, VersionName};

use crate::values::{TIME, VERSION, WRITE};

const BUCKET: BucketId = BucketId(300);
const SNAPSHOT: BucketId = BucketId(301);

pub(crate) fn take(kind: SnapshotKind) -> Command {
    Command::TakeSnapshot(TakeSnapshot {
        bucket: BUCKET,
        name: "name".to_owned(),
        kind,
        expiry_millis: Some(400),
        lock_millis: Some(500),
    })
}

pub(crate) fn drop(reason: DropReason) -> Command {
    Command::DropSnapshot(DropSnapshot { snapshot: SNAPSHOT, reason })
}

pub(crate) fn set(term: SnapshotTerm) -> Command {
    Command::SetSnapshot(SetSnapshot { snapshot: SNAPSHOT, term })
}

pub(crate) fn no_rules() -> Lifecycle {
    let rules = LifecycleRules { day_millis: 300, rules: Vec::new(), unknown: UnknownFields::default() };
    Lifecycle { document: b"document".to_vec(), rules }
}

pub(crate) fn restore() -> Command {
    let lifecycle = Some((no_rules(), TIME));
    Command::RestoreBucket(Box::new(RestoreBucket {
        bucket: BUCKET,
        from: SNAPSHOT,
        undo: "undo".to_owned(),
        lifecycle,
    }))
}

pub(crate) fn new_bucket(name: String) -> CreateBucket {
    CreateBucket { name, owner: "owner".to_owned(), region: None, has_lock: false, configurations: [].into() }
}

pub(crate) fn fork() -> Command {
    Command::ForkBucket(ForkBucket { from: SNAPSHOT, fork: new_bucket("fork".to_owned()) })
}

fn base(size: u64) -> ObjectBase {
    ObjectBase { modified: TIME, etag: Etag::Md5([1; 16]), size }
}

pub(crate) fn copy_object() -> Command {
    let map = |name: &str| [(name.to_owned(), "value".to_owned())].into();
    let details = CopyDetails {
        headers: map("header"),
        user_metadata: map("metadata"),
        tags: map("tag"),
        storage_class: Some("class".to_owned()),
        acl: Some("acl".to_owned()),
        retention: Some(Retention { mode: RetentionMode::Compliance, until: UnixMillis(300) }),
        hold: Some(LegalHold::On),
    };
    Command::CopyObject(Box::new(CopyObject {
        from: SNAPSHOT,
        source_key: "source".to_owned(),
        source_version: Some(VersionName::Id(VERSION)),
        source: base(400),
        bucket: BUCKET,
        key: "key".to_owned(),
        details,
        precondition: Precondition::absent(),
        write_id: WRITE,
    }))
}

pub(crate) fn copy_key() -> Command {
    let (source, target) = (Some(base(400)), Some(base(500)));
    Command::CopyKey(Box::new(CopyKey {
        from: SNAPSHOT,
        bucket: BUCKET,
        key: "key".to_owned(),
        source,
        target,
        write_id: WRITE,
    }))
}

pub(crate) fn copy_part() -> Command {
    Command::CopyPart(Box::new(CopyPart {
        from: SNAPSHOT,
        source_key: "source".to_owned(),
        source_version: Some(VersionName::Id(VERSION)),
        source: base(400),
        bucket: BUCKET,
        key: "key".to_owned(),
        upload: crate::values::UPLOAD,
        number: 300,
    }))
}
