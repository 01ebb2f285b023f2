//! Queries for the lifecycle index: which versions and uploads expire, and when.

use env::UnixMillis;

use super::scan;
use crate::error::{Error, Result};
use crate::keys;
use crate::lifecycle::{LifecycleRules, Subject};
use crate::record::{Hlc, LIFECYCLE_RULES, LifecycleIndex, LifecycleIndexRecord};
use crate::view::{BucketId, TreeId, View, decode, read};

/// The lifecycle index of one generation of a bucket's rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LifecycleState {
    /// The bucket of the lifecycle index. It may have been deleted if the index is being removed.
    pub bucket: BucketId,
    /// The generation of the lifecycle index: the time at which the rules were set.
    pub generation: Hlc,
    /// Whether the lifecycle index is being built, complete or being removed.
    pub index: LifecycleIndex,
}

/// An entry of the lifecycle index: a version or an upload, and the time at which it expires.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueEntry {
    /// The due time.
    pub due: UnixMillis,
    /// The version or upload that expires.
    pub subject: Subject,
}

/// Returns all lifecycle indexes: one for each bucket with rules, and those that are being removed.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn lifecycles(view: &dyn View) -> Result<Vec<LifecycleState>> {
    scan(view, TreeId::Internal, &keys::lifecycles(), None, usize::MAX, |key, value| {
        let (bucket, generation) =
            keys::parse_lifecycle(key).ok_or(Error::Inconsistent("malformed key of a lifecycle index"))?;
        let LifecycleIndexRecord { index, .. } = decode(TreeId::Internal, key, value)?;
        Ok(LifecycleState { bucket, generation, index })
    })
}

/// Returns up to `limit` entries of a lifecycle index, earliest due time first.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn due(view: &dyn View, bucket: BucketId, generation: Hlc, limit: usize) -> Result<Vec<DueEntry>> {
    scan(view, TreeId::Internal, &keys::dues(bucket, generation), None, limit, |key, _| {
        let (due, subject) =
            keys::parse_due(key).ok_or(Error::Inconsistent("malformed key of a lifecycle due entry"))?;
        Ok(DueEntry { due, subject })
    })
}

/// Returns the lifecycle rules of a bucket, which must have some.
pub(crate) fn lifecycle_rules(view: &dyn View, bucket: BucketId) -> Result<LifecycleRules> {
    let rules = read(view, TreeId::Catalog, &keys::configuration(bucket, LIFECYCLE_RULES))?;
    rules.ok_or(Error::Inconsistent("a bucket's lifecycle rules are missing"))
}
