//! Canonical records: the values of the trees. `docs/formats/metadata-records.md` specifies their bytes.
//!
//! The same record has the same bytes on every replica and in every version of the software. Fields that this version
//! does not know are kept and written back unchanged.

mod binding;
mod bucket;
mod bundle;
mod checksum;
mod class;
mod coding;
mod encryption;
mod etag;
mod event;
mod handoff;
mod hlc;
mod imported_id;
mod internal;
mod lifecycle;
mod lock;
mod object;
mod queue;
mod quota;
mod result;
#[cfg(test)]
pub(crate) mod samples;
mod segment;
mod shadow;
mod snapshot;

#[cfg(test)]
mod tests;
mod text_map;
mod upload;
mod version;
mod wire;

pub use binding::FencingToken;
pub(crate) use binding::ReceiptRecord;
pub(crate) use bucket::LIFECYCLE_RULES;
pub(crate) use bucket::{BucketNameRecord, ConfigurationRecord};
pub use bucket::{BucketRecord, ConfigurationKind, EXPIRED_BACKUP, FORK_ORIGINS, LIFECYCLE_DOCUMENT, Versioning};
pub use bundle::{
    BUNDLE_WIDTH, BundleId, BundleRecord, Bundling, MEMBER_CHECKSUM_SIZE, MemberId, PackedMember, UNBUNDLED_SIZE_MAX,
};
pub use checksum::{Checksum, ChecksumAlgorithm, ChecksumKind};
pub use class::{ClassRecord, DeletionId, DiskPool, Medium, POOLS_MAX, PoolRecord, PoolState, StorageClass, TierPool};
pub use coding::{Coding, TierLayout};
pub use encryption::EncryptionRecord;
pub use etag::{Etag, OpaqueEtag};
pub use event::{Current, Event, EventKind, EventObject, EventSource, Requester};
pub use handoff::HandoffRecord;
pub use hlc::Hlc;
pub use imported_id::ImportedId;
pub(crate) use imported_id::ImportedIdRecord;
pub use internal::{
    DocumentRecord, GroupFence, IntentEpoch, PinnedWrite, RepairRecord, RetiredId, RetiredRecord, StateRecord,
    WriteRecord,
};
pub(crate) use internal::{DrainingRecord, FenceRecord};
pub use lifecycle::LifecycleIndex;
pub(crate) use lifecycle::{DueRecord, LifecycleIndexRecord};
pub use lock::{
    BucketLock, DefaultRetention, Governance, LegalHold, Retention, RetentionMode, RetentionPeriod, VersionLock,
};
pub(crate) use object::BodyRecord;
pub use object::{Body, ObjectHead, ObjectPart, ObjectRecord};
pub(crate) use queue::{CONSUMERS, Consumers, PendingRestore};
pub use queue::{NOTIFICATION_DOCUMENT, NotificationRule, Position, Queue, QueueHead};
pub use quota::Quota;
pub(crate) use quota::UsageRecord;
pub(crate) use result::{RememberedReply, ResultRecord, ResultSlotRecord};
pub use segment::{Segment, StripeException, StripeSlot, WriteId};
pub use shadow::{HistoryPosition, SHADOW_PROGRESS, SHADOW_SOURCE, ShadowMark};
pub(crate) use snapshot::{ForkRecord, SnapshotCounts};
pub use snapshot::{SnapshotKind, SnapshotRecord};
pub use upload::{PART_NUMBER_MAX, PART_SIZE_MIN, PartRecord, UploadId, UploadRecord};
pub use version::{MarkerRecord, VersionId, VersionName, VersionRecord};
pub(crate) use version::{NullVersionRecord, is_marker};

pub use crate::codec::{Record, UnknownFields};
