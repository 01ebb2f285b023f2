//! [`HANDLING`]: how a restore and a replica treat each kind of bucket setting (decision 0028).

use bucket_access::Lineage;
use bucket_config::inventory::Inventories;
use bucket_config::{
    Abac, Acceleration, BucketEncryption, BucketPolicy, Cors, DefaultStorageClass, Document, Lifecycle, LoggingStatus,
    Notifications, Payer, Tags, Website,
};
use iam::acl::Acl;
use iam::{Action, ObjectOwnership, PublicAccessBlock};
use replication_wire::settings::{KINDS, METADATA_TABLES, ORIGINS, QUOTA, RETENTION, TABLE_MAINTENANCE};
use store::snapshot::{Origins, Schedule};

use super::services;
use crate::error::{ErrorCode, Result};

/// The treatment of one kind of setting.
#[derive(Clone, Copy)]
pub(super) struct Handling {
    pub(super) kind: u8,
    pub(super) stage: Stage,
    /// Validates a document of this kind for a bucket name.
    pub(super) check: fn(&str, &str) -> Result<()>,
    /// The IAM actions that set and remove it. Without any, only the operator may.
    pub(super) actions: &'static [Action],
}

/// The step of a restore that stores a setting.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Before the first object, because the setting controls access.
    Protect,
    /// After the last object. That includes the default encryption, whose key may have been lost with the cluster.
    Finish,
    /// After the last object, by a command of its own.
    Separate,
}

/// One row for each of the [`KINDS`], in their order.
pub(super) const HANDLING: [Handling; KINDS.len()] = [
    document::<PublicAccessBlock>(Stage::Protect, &[Action::PutBucketPublicAccessBlock]),
    document::<ObjectOwnership>(Stage::Protect, &[Action::PutBucketOwnershipControls]),
    document::<Tags>(Stage::Protect, &[Action::PutBucketTagging]),
    document::<Abac>(Stage::Protect, &[Action::PutBucketAbac]),
    document::<Payer>(Stage::Protect, &[Action::PutBucketRequestPayment]),
    Handling {
        kind: ORIGINS,
        stage: Stage::Protect,
        check: |text, _| parse_origins(text).map(drop),
        actions: &[Action::PutBucketPolicy, Action::DeleteBucketPolicy],
    },
    document::<BucketPolicy>(Stage::Protect, &[Action::PutBucketPolicy, Action::DeleteBucketPolicy]),
    document::<Acl>(Stage::Protect, &[Action::PutBucketAcl]),
    document::<BucketEncryption>(Stage::Finish, &[Action::PutEncryptionConfiguration]),
    field(RETENTION, &[Action::PutBucketObjectLockConfiguration]),
    field(QUOTA, &[]),
    document::<Cors>(Stage::Finish, &[Action::PutBucketCors]),
    document::<LoggingStatus>(Stage::Finish, &[Action::PutBucketLogging]),
    document::<Website>(Stage::Finish, &[Action::PutBucketWebsite, Action::DeleteBucketWebsite]),
    document::<Acceleration>(Stage::Finish, &[Action::PutAccelerateConfiguration]),
    document::<DefaultStorageClass>(Stage::Finish, &[Action::PutBucketDefaultStorageClass]),
    Handling {
        kind: Schedule::KIND.0.get(),
        stage: Stage::Finish,
        check: |text, _| if text == Schedule::OFF { Ok(()) } else { Ok(Schedule::parse(text).map(drop)?) },
        actions: &[Action::PutSnapshotSchedule],
    },
    document::<Lifecycle>(Stage::Separate, &[Action::PutLifecycleConfiguration]),
    document::<Notifications>(Stage::Separate, &[Action::PutBucketNotification]),
    document::<Inventories>(Stage::Separate, &[Action::PutInventoryConfiguration]),
    Handling {
        kind: TABLE_MAINTENANCE,
        stage: Stage::Separate,
        check: |text, _| services::parse_maintenance(text).map(drop),
        actions: &[],
    },
    Handling {
        kind: METADATA_TABLES,
        stage: Stage::Separate,
        check: |text, _| services::check_metadata_tables(text),
        actions: &[],
    },
];

const _: () = {
    let mut row = 0;
    while row < KINDS.len() {
        assert!(HANDLING[row].kind == KINDS[row].0, "the two lists must have the same kinds in the same order");
        row += 1;
    }
};

const fn document<D: Document>(stage: Stage, actions: &'static [Action]) -> Handling {
    Handling { kind: D::KIND, stage, check: |text, bucket| Ok(D::parse(text.as_bytes(), bucket).map(drop)?), actions }
}

/// Describes a setting that is a field of the bucket's record, and has no document.
const fn field(kind: u8, actions: &'static [Action]) -> Handling {
    Handling { kind, stage: Stage::Separate, check: |_, _| Err(ErrorCode::InvalidRequest.into()), actions }
}

/// Parses the origins that a backup or a replication source has sent. They cannot be buckets of this cluster.
pub(super) fn parse_origins(text: &str) -> Result<(Origins, Lineage)> {
    let origins = Origins::parse(text.as_bytes()).filter(|_| text.len() <= Origins::SIZE_MAX);
    let origins = origins.filter(|origins| origins.all().iter().all(|origin| origin.bucket.is_none()));
    let origins = origins.ok_or(ErrorCode::InvalidRequest)?;
    let lineage = Lineage::of(&origins)?;
    Ok((origins, lineage))
}

/// Validates a configuration for the bucket with this name.
pub(super) fn check(kind: u8, text: &str, bucket: &str) -> Result<()> {
    let handling = HANDLING.into_iter().find(|known| known.kind == kind).ok_or(ErrorCode::NotImplemented)?;
    (handling.check)(text, bucket)
}
