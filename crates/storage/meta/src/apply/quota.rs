//! Bucket quotas.
//!
//! A bucket with a quota has a usage counter that every command updates atomically. Summing a tree with many recent
//! changes would be too slow for each commit, so that is done only once, when the quota is set. A write that would
//! exceed the quota is refused. Commands that add nothing are accepted even above the quota, and so is a deletion that
//! makes an older version current again.
//!
//! A part must fit beside the objects and the parts of all incomplete uploads, which have a counter of their own.

use super::draft::{Decision, Draft};
use crate::command::{Command, SetBucketQuota};
use crate::error::Error;
use crate::keys;
use crate::level::FeatureLevel;
use crate::outcome::{Refusal, Reply};
use crate::query;
use crate::record::{BucketRecord, Quota, UnknownFields, UploadId, UsageRecord};
use crate::view::{BucketId, TreeId};

/// The feature level from which the commit of a part checks the quota.
const PARTS_LIMITED: FeatureLevel = 9;

/// The change that a command makes to the usage of a bucket with a quota.
pub(super) struct Growth {
    pub(super) bucket: BucketId,
    pub(super) quota: Quota,
    pub(super) bytes: i64,
    pub(super) objects: i64,
    part_bytes: i64,
}

impl Growth {
    pub(super) fn none(bucket: BucketId, quota: Quota) -> Self {
        Self { bucket, quota, bytes: 0, objects: 0, part_bytes: 0 }
    }
}

/// Converts a size to a signed number, for use as a difference.
pub(super) fn signed(size: u64) -> i64 {
    i64::try_from(size).expect("sizes have fewer than 63 bits")
}

/// Counts a part of `size` bytes that replaces one of `replaced` bytes, and refuses it if the quota has no room.
pub(super) fn admit_part(
    draft: &mut Draft<'_>,
    bucket: BucketId,
    (key, upload, number): (&str, UploadId, u16),
    size: u64,
    replaced: u64,
) -> Decision<()> {
    if PARTS_LIMITED <= draft.view().level() && query::part_size_max(draft.view(), bucket, key, upload, number)? < size
    {
        return Err(Refusal::QuotaExceeded.into());
    }
    count_parts(draft, bucket, signed(size) - signed(replaced))
}

/// Records a change in the size of the parts in `bucket`, if it has a quota.
pub(super) fn count_parts(draft: &mut Draft<'_>, bucket: BucketId, bytes: i64) -> Decision<()> {
    if draft.view().level() < PARTS_LIMITED {
        return Ok(());
    }
    let record: Option<BucketRecord> = draft.read(TreeId::Catalog, &keys::bucket(bucket))?;
    if let Some(quota) = record.and_then(|record| record.quota) {
        let growth = draft.growth.get_or_insert(Growth::none(bucket, quota));
        assert_eq!(growth.bucket, bucket, "a command changes one bucket");
        growth.part_bytes += bytes;
    }
    Ok(())
}

/// Adds the changes of `command` to the bucket's usage counters, and refuses the command if the quota forbids them.
pub(super) fn settle(draft: &mut Draft<'_>, command: &Command) -> Decision<()> {
    let Some(Growth { bucket, quota, bytes, objects, part_bytes }) = draft.growth.take() else { return Ok(()) };
    let key = keys::usage(bucket);
    let usage: Option<UsageRecord> = draft.read(TreeId::Internal, &key)?;
    let usage = usage.ok_or(Error::Inconsistent("a bucket with a quota has no usage record"))?;
    let after = usage.bytes.checked_add_signed(bytes).zip(usage.objects.checked_add_signed(objects));
    let (bytes_after, objects_after) =
        after.ok_or(Error::Inconsistent("the usage counters of a bucket are out of range"))?;
    let exceeds = |added: i64, after: u64, limit: Option<u64>| 0 < added && limit.is_some_and(|limit| limit < after);
    let puts = command.is_limited_by_quota();
    if puts && (exceeds(bytes, bytes_after, quota.bytes) || exceeds(objects, objects_after, quota.objects)) {
        return Err(Refusal::QuotaExceeded.into());
    }
    if (bytes, objects, part_bytes) != (0, 0, 0) {
        let part_bytes = match part_bytes {
            0 => usage.part_bytes,
            change => usage.part_bytes_in(draft.view(), bucket)?.checked_add_signed(change),
        };
        let usage = UsageRecord { bytes: bytes_after, objects: objects_after, part_bytes, ..usage };
        draft.put(TreeId::Internal, key, &usage);
    }
    Ok(())
}

pub(super) fn set(draft: &mut Draft<'_>, command: &SetBucketQuota) -> Decision<Reply> {
    let record = draft.require_bucket(command.bucket)?;
    let key = keys::usage(command.bucket);
    match (&record.quota, &command.quota) {
        (None, Some(_)) => count_as(draft, command.bucket, command.bucket)?,
        (Some(_), None) => draft.remove(TreeId::Internal, key),
        (Some(_), Some(_)) | (None, None) => {}
    }
    if record.quota != command.quota {
        let record = BucketRecord { quota: command.quota, ..record };
        draft.put(TreeId::Catalog, keys::bucket(command.bucket), &record);
    }
    Ok(Reply::Done)
}

/// Initializes the usage counter of `bucket` from the contents of `source`.
pub(super) fn count_as(draft: &mut Draft<'_>, bucket: BucketId, source: BucketId) -> Decision<()> {
    let held = query::bucket_usage(draft.view(), source)?;
    let usage =
        UsageRecord { bytes: held.bytes, objects: held.objects, part_bytes: None, unknown: UnknownFields::default() };
    draft.put(TreeId::Internal, keys::usage(bucket), &usage);
    Ok(())
}
