//! The outcomes of commands.

use placement::{Epoch, GroupId};
use serde::{Deserialize, Serialize};

use crate::command::{RestoreOutcome, TransitionOutcome};
use crate::record::{BucketRecord, Checksum, Etag, Hlc, IntentEpoch, UploadId, VersionName, WriteId};
use crate::view::BucketId;

/// The outcome of a command: its reply, or the reason for its refusal. A refused command changes nothing.
pub type Outcome = Result<Reply, Refusal>;

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    /// The command succeeded and returns no data.
    Done,
    /// The new bucket.
    BucketCreated(BucketId),
    /// The command stored an object, which is now the current version of its key.
    ObjectPut(ObjectPut),
    /// The command deleted the key, or a version of it.
    ObjectDeleted(ObjectDeleted),
    /// The new upload.
    UploadCreated(UploadId),
    /// The command stored a part of a multipart upload.
    PartPut {
        /// The commit timestamp.
        modified: Hlc,
    },
    /// The command performed one step of work that takes several commands, such as retiring a deleted bucket's uploads.
    Drained {
        /// Whether no further step is needed.
        finished: bool,
    },
    /// The intent epoch that new writes carry now.
    IntentEpoch(IntentEpoch),
    /// The document's version after the command; 0 if the command removed it.
    Version(u64),
    /// A lifecycle transition was performed or skipped.
    Transitioned(TransitionOutcome),
    /// The restore of an object from its tier was started or extended.
    Restored(RestoreOutcome),
}

/// The object that a PUT or a completed upload made current.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ObjectPut {
    /// The commit timestamp.
    pub modified: Hlc,
    /// The ETag.
    pub etag: Etag,
    /// Its checksum.
    pub checksum: Option<Checksum>,
    /// Its size.
    pub size: u64,
    /// The version id; `None` in an unversioned bucket.
    pub version: Option<VersionName>,
}

/// The result of a deletion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectDeleted {
    /// Whether the requested version existed, or a current version if none was specified.
    pub existed: bool,
    /// The new delete marker or the requested version; `None` for a deletion in an unversioned bucket.
    pub version: Option<VersionName>,
    /// Whether the created or deleted version is a delete marker.
    pub is_marker: bool,
}

/// Why the metadata state machine refuses a command.
#[derive(Clone, Debug, PartialEq, thiserror::Error, Serialize, Deserialize)]
pub enum Refusal {
    /// The bucket does not exist.
    #[error("no such bucket")]
    NoSuchBucket,
    /// The bucket name is in use. The S3 error code depends on whether the requester owns the existing bucket.
    #[error("bucket {:?} already exists", .0.name)]
    BucketExists(Box<BucketRecord>),
    /// The bucket still holds objects.
    #[error("bucket is not empty")]
    BucketNotEmpty,
    /// A bucket name or object key is empty or too long.
    #[error("name or key is empty or too long")]
    InvalidName,
    /// The key does not exist, but the command requires it, as with `If-Match`.
    #[error("no such key")]
    NoSuchKey,
    /// The current version does not satisfy the precondition.
    #[error("precondition failed")]
    PreconditionFailed,
    /// The multipart upload was completed or aborted, or never existed.
    #[error("no such upload")]
    NoSuchUpload,
    /// The part number is outside 1 to 10,000.
    #[error("invalid part number {0}")]
    InvalidPartNumber(u16),
    /// The request to complete a multipart upload lists no part.
    #[error("completion lists no parts")]
    NoParts,
    /// The request to complete a multipart upload does not list the parts in ascending order.
    #[error("parts are not in ascending order at part {0}")]
    InvalidPartOrder(u16),
    /// A part that the completion of an upload lists does not exist, or its ETag or checksum differs.
    #[error("part {0} does not exist as listed")]
    InvalidPart(u16),
    /// A part other than the last is smaller than 5 MiB.
    #[error("part {number} has only {size} bytes")]
    PartTooSmall {
        /// The part.
        number: u16,
        /// Its size.
        size: u64,
    },
    /// The write took too long, and its shards may have been garbage collected. Write again.
    #[error("write started in an intent epoch before {minimum:?}")]
    IntentEpochPassed {
        /// The oldest intent epoch whose writes may still commit.
        minimum: IntentEpoch,
    },
    /// Another write with this id has been committed. Write again under a new id.
    #[error("write id was already used")]
    WriteIdUsed,
    /// The manifest is inconsistent, which is a bug in the proposer.
    #[error("invalid manifest: {0}")]
    InvalidManifest(InvalidManifest),
    /// The placement group no longer accepts the write's epoch. Reload the table and write the stripe again.
    #[error("placement group {group} does not accept commits at epoch {epoch:?}")]
    StaleGroup {
        /// The group.
        group: GroupId,
        /// The placement group's epoch as the refused manifest states it.
        epoch: Epoch,
    },
    /// A stripe has fewer durable shards than the write quorum.
    #[error("stripe {stripe} is not durable on enough disks")]
    TooFewShards {
        /// The stripe.
        stripe: u32,
    },
    /// The write is unknown or retired.
    #[error("write is unknown or no longer referenced")]
    NoSuchWrite,
    /// The write has no such stripe or shard.
    #[error("write has no such shard in stripe {stripe}")]
    NoSuchShard {
        /// The stripe.
        stripe: u32,
    },
    /// The document, the placement table or the bucket's configurations changed concurrently. Reload and retry.
    #[error("document changed concurrently and now has version {version}")]
    VersionChanged {
        /// The present version of the document or table, or the `configured` timestamp of the bucket; 0 if there is
        /// none.
        version: u64,
    },
    /// A bucket's configuration is too large.
    #[error("a configuration of {size} bytes exceeds the limit of {} bytes", crate::command::CONFIGURATION_SIZE_MAX)]
    ConfigurationTooLarge {
        /// Its size.
        size: u64,
    },
    /// A retention or a legal hold protects the version.
    #[error("the version is locked")]
    Locked,
    /// The bucket does not have object lock enabled.
    #[error("object lock is not enabled for the bucket")]
    NoObjectLock,
    /// Object lock needs versioning, and this bucket's is not enabled.
    #[error("versioning is not enabled for the bucket")]
    NotVersioned,
    /// Versioning cannot be suspended in a bucket with object lock.
    #[error("versioning cannot be suspended in a bucket with object lock")]
    VersioningLocked,
    /// The expiry or deletion is not due yet.
    #[error("the expiry or deletion is not due yet")]
    NotDue,
    /// The write would exceed the bucket's quota.
    #[error("the bucket quota is exceeded")]
    QuotaExceeded,
    /// The object was replaced or deleted since the proposer read it.
    #[error("the object changed concurrently; its size is now {size:?}")]
    BaseChanged {
        /// The size of the current object; `None` if there is none.
        size: Option<u64>,
    },
    /// The command would modify an object in place, which a versioned bucket does not allow.
    #[error("the bucket is versioned")]
    Versioned,
    /// The object would have more than 10,000 parts.
    #[error("the object has the maximum number of parts")]
    TooManyParts,
    /// The idempotency key was already used for a different rename.
    #[error("the idempotency token was already used for a different rename")]
    TokenReused,
    /// The version would have more than [`ANNOTATION_COUNT_MAX`](crate::command::ANNOTATION_COUNT_MAX) annotations.
    #[error("the object has the maximum number of annotations")]
    TooManyAnnotations,
    /// The command would change a snapshot, which is read-only.
    #[error("snapshots are read-only")]
    IsSnapshot,
    /// The bucket already has a snapshot of this name.
    #[error("a snapshot with this name already exists")]
    SnapshotExists,
    /// The bucket has snapshots, and at this feature level they cannot outlive it.
    #[error("the bucket has snapshots")]
    HasSnapshots,
    /// The bucket would exceed [`SNAPSHOT_COUNT_MAX`](crate::command::SNAPSHOT_COUNT_MAX) snapshots, or its owner
    /// its share of [`SNAPSHOT_CLUSTER_MAX`](crate::command::SNAPSHOT_CLUSTER_MAX).
    #[error("the maximum number of snapshots is reached")]
    TooManySnapshots,
    /// After an upgrade, some manifests have not been copied into the write index yet.
    #[error("the metadata is being prepared for snapshots")]
    Preparing,
    /// A write that was reported as unreferenced is still referenced. The garbage collection scan is faulty and must
    /// stop.
    #[error("write {:032x} is still referenced", .0.0)]
    StillNamed(WriteId),
    /// The snapshot's lock has not ended according to confirmed time.
    #[error("the snapshot is locked")]
    SnapshotLocked,
    /// The buckets have different origins, or the snapshot belongs to another bucket.
    #[error("the buckets are not related")]
    Unrelated,
    /// The bucket still shadows a migration source, so it does not have all its objects yet.
    #[error("the bucket still shadows a migration source")]
    Shadowing,
    /// A copy from the migration source is obsolete: a client has written the key, a concurrent copy finished first, or
    /// the shadow has ended.
    #[error("the copy from the migration source is no longer needed")]
    Superseded,
    /// The bucket is a replica that only its source may change.
    #[error("the bucket is a replica")]
    Bound,
    /// The command's binding (fencing token) does not match the bucket's.
    #[error("the bucket has a different replication source, or none")]
    OtherSource,
    /// The bucket would be bound to a replication source and have lifecycle rules, which would change its versions.
    #[error("the bucket has lifecycle rules")]
    HasLifecycle,
    /// The change is not allowed in a paired bucket, or the bucket's versioning does not match its partner's.
    #[error("the bucket is paired with a bucket at another site")]
    Paired,
    /// The storage class or the next pool id is not the one that the proposer read. Reload and retry.
    #[error("the storage classes changed concurrently")]
    ClassChanged,
    /// The change would remove `STANDARD` or make it a tier, would exceed
    /// [`POOLS_MAX`](crate::record::POOLS_MAX), or is malformed. Also the refusal of transition rules for a fork.
    #[error("the change of the storage class is not possible")]
    InvalidClass,
    /// The pool was dropped or never existed, or is a tier where a placement table is needed.
    #[error("the pool does not exist")]
    NoSuchPool,
    /// The pool is not at the stage from which it can be sealed or dropped, or its deletion list is not empty.
    #[error("the pool is still in use")]
    PoolInUse,
    /// The write began in a pool that has since been sealed or dropped.
    #[error("the pool accepts no more writes")]
    PoolSealed,
    /// The layout that was copied is no longer the present layout of its write.
    #[error("the write was rewritten concurrently")]
    LayoutChanged,
    /// The new layout is not in the home pool of its write. An empty write has no home pool.
    #[error("the new layout is not in the home pool of its write")]
    NotHome,
    /// A shard of the new layout is missing or is on a handoff disk.
    #[error("the new layout is incomplete")]
    Incomplete,
    /// The object's storage class is not a tier, so there is nothing to restore.
    #[error("the object is not stored at a tier")]
    NotArchived,
    /// The bundle is still open, has no live member, or has another write than the one that the packer read.
    #[error("the bundle changed concurrently")]
    BundleChanged,
    /// The command needs bundles, and bundling has not begun.
    #[error("bundling has not begun")]
    NotBundling,
    /// A bucket with a table catalog cannot be paired.
    #[error("the bucket has a table catalog")]
    HasCatalog,
    /// Deleting the version would make an older version of a catalog record current.
    #[error("an older version of a catalog record would become current")]
    UncoversRecord,
    /// The key belongs to a table, and cannot be restored or merged on its own.
    #[error("the key belongs to a table")]
    TableKey,
    /// So many results were remembered since the command's first proposal that its own may have been forgotten.
    #[error("the result of an earlier attempt may have been forgotten")]
    ResultForgotten,
    /// A record differs from what the proposer of a guarded command has read.
    #[error("the command was decided on outdated records")]
    GuardFailed,
}

impl Refusal {
    /// Returns whether the same command may succeed later, because the cause of the refusal can go away. The other
    /// refusals are permanent, because ids are never reused and epochs only increase.
    pub fn may_be_lifted(&self) -> bool {
        match self {
            Self::BucketExists(_)
            | Self::BucketNotEmpty
            | Self::NoSuchKey
            | Self::PreconditionFailed
            | Self::InvalidPart(_)
            | Self::PartTooSmall { .. }
            | Self::NoSuchWrite
            | Self::VersionChanged { .. }
            | Self::Locked
            | Self::NoObjectLock
            | Self::NotVersioned
            | Self::NotDue
            | Self::Shadowing
            | Self::Bound
            | Self::OtherSource
            | Self::HasLifecycle
            | Self::Paired
            | Self::BaseChanged { .. }
            | Self::TooManyParts
            | Self::TokenReused
            | Self::TooManyAnnotations
            | Self::SnapshotExists
            | Self::HasSnapshots
            | Self::TooManySnapshots
            | Self::Preparing
            | Self::SnapshotLocked
            | Self::ClassChanged
            | Self::InvalidClass
            | Self::NoSuchPool
            | Self::PoolInUse
            | Self::NotHome
            | Self::NotArchived
            | Self::BundleChanged
            | Self::NotBundling
            | Self::HasCatalog
            | Self::UncoversRecord
            | Self::TableKey
            | Self::ResultForgotten
            | Self::GuardFailed
            | Self::QuotaExceeded => true,
            Self::NoSuchBucket
            | Self::InvalidName
            | Self::NoSuchUpload
            | Self::InvalidPartNumber(_)
            | Self::NoParts
            | Self::InvalidPartOrder(_)
            | Self::IntentEpochPassed { .. }
            | Self::WriteIdUsed
            | Self::InvalidManifest(_)
            | Self::StaleGroup { .. }
            | Self::TooFewShards { .. }
            | Self::NoSuchShard { .. }
            | Self::Superseded
            | Self::VersioningLocked
            | Self::Versioned
            | Self::IsSnapshot
            | Self::Unrelated
            | Self::StillNamed(_)
            | Self::PoolSealed
            | Self::LayoutChanged
            | Self::Incomplete
            | Self::ConfigurationTooLarge { .. } => false,
        }
    }
}

/// The ways in which a manifest can be inconsistent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum InvalidManifest {
    /// The manifest has impossible shard counts or an impossible shard size.
    #[error("invalid erasure geometry")]
    Geometry,
    /// The sizes of the body, the parts and the segments do not agree.
    #[error("inconsistent sizes")]
    Size,
    /// The segment's number of stripes does not agree with its size.
    #[error("wrong number of stripes")]
    StripeCount,
    /// An entry for missing or relocated shards is empty, or refers to a stripe or shard that does not exist.
    #[error("a stripe exception refers to no existing shard")]
    Exception,
    /// The segment's write id differs from the command's, or two segments have the same write id.
    #[error("wrong write id")]
    WriteId,
}
