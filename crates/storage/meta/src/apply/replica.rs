//! Replicas: versions that were first written in another store.

use std::collections::BTreeMap;

use super::draft::{Decision, Draft, ResultKey};
use super::{object, shadow, upload};
use crate::command::{PutReplica, ReplicaWrite};
use crate::outcome::Reply;
use crate::record::{BucketLock, BucketRecord, ImportedId, VersionName, Versioning};
use crate::{keys, query};

pub(super) fn put(draft: &mut Draft<'_>, PutReplica { write, replica }: &PutReplica) -> Decision<Reply> {
    // Replays are detected before the key's shadow mark is checked. Otherwise a replay would be refused by its own
    // mark, and the proposer would discard committed shards.
    if let Some(reply) = draft.remembered(&result_key(write))? {
        return Ok(reply);
    }
    if let Some(fill) = &replica.fill {
        shadow::mark_copied(draft, write.target(), fill)?;
    }
    if draft.imported_id.is_some_and(ImportedId::is_null) && is_null_unused(draft, write)? {
        draft.replica_versioning = Versioning::Suspended;
    }
    draft.replica = Some(replica.clone());
    match write {
        ReplicaWrite::Put(put) => object::put(draft, put, &BTreeMap::new()),
        ReplicaWrite::Complete(complete) => upload::complete(draft, complete),
        ReplicaWrite::Delete(delete) => object::delete(draft, delete),
    }
}

/// Returns whether a null version can be written without replacing one. The other bucket of a pair may have one.
fn is_null_unused(draft: &Draft<'_>, write: &ReplicaWrite) -> Decision<bool> {
    let (bucket, key) = write.target();
    let is_paired = draft.require_bucket(bucket)?.site.is_some();
    Ok(!is_paired && query::locate_version(draft.view(), bucket, key, VersionName::Null)?.is_none())
}

/// Returns the bucket's record as it applies to a replica: without default retention, and with `versioning` if it is
/// versioned. The other store has already decided which versions are kept, and for how long.
pub(super) fn without_defaults(bucket: BucketRecord, versioning: Versioning) -> BucketRecord {
    let versioning = bucket.versioning.and(Some(versioning));
    BucketRecord { versioning, lock: bucket.lock.map(|_| BucketLock::default()), ..bucket }
}

fn result_key(write: &ReplicaWrite) -> ResultKey {
    match write {
        ReplicaWrite::Put(put) => ResultKey::Write(keys::write_result(put.write_id)),
        ReplicaWrite::Complete(complete) => ResultKey::Upload(keys::upload_result(complete.bucket, complete.upload)),
        ReplicaWrite::Delete(delete) => ResultKey::Write(keys::write_result(delete.write_id)),
    }
}
