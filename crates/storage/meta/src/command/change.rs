//! The command that changes several objects of a bucket atomically.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::record::{Etag, Hlc, IntentEpoch, ObjectRecord, WriteId};
use crate::view::BucketId;

/// Maximum number of keys that one [`ChangeObjects`] puts or deletes.
pub const CHANGE_KEYS_MAX: usize = 1000;
/// Maximum number of conditions of one [`ChangeObjects`].
pub const CHANGE_CONDITIONS_MAX: usize = 10_000;

/// Puts and deletes keys of one bucket if all conditions hold. Either all changes take effect, or none.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ChangeObjects {
    /// The bucket, which must not be bound, paired or shadowing.
    pub bucket: BucketId,
    /// The [epoch](crate::record::BucketRecord::epoch) that the bucket must have.
    pub epoch: u64,
    /// The conditions on the state before the command.
    pub conditions: Vec<Condition>,
    /// The new current object of each key. `None` deletes the current object, if there is one.
    pub objects: BTreeMap<String, Option<NewObject>>,
    /// Whether the command increments the bucket's epoch.
    pub ends_epoch: bool,
    /// Whether the command is accepted even if it exceeds the bucket's quota.
    pub ignores_quota: bool,
    /// The idempotency key, which deduplicates replays of this command.
    pub write_id: WriteId,
    /// The [result count](crate::query::result_count) before the first proposal. A replay is refused once the result of
    /// an earlier attempt may have been evicted, so the command takes effect at most once.
    pub result_count: u64,
}

/// An object that [`ChangeObjects`] puts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewObject {
    /// The object. Apply assigns its `modified` time and its version id.
    pub record: ObjectRecord,
    /// The write id, which a striped body also has in its segment.
    pub write_id: WriteId,
    /// The intent epoch in which the write started.
    pub intent_epoch: IntentEpoch,
}

/// A condition on the current objects or the configuration of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The key has no current object.
    Absent(String),
    /// The key has a current object.
    Present(String),
    /// The current object of the key has this ETag.
    Etag(String, Etag),
    /// No key with this prefix has a current object, except those that the command deletes.
    EmptyPrefix(String),
    /// The bucket's configurations were last changed at this time.
    Configured(Hlc),
}
