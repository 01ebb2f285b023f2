//! Commands about annotations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Precondition, PutObject};
use crate::record::{Governance, Hlc, IntentEpoch, ObjectRecord, VersionName, WriteId};
use crate::view::BucketId;

/// Maximum number of annotations on one version.
pub const ANNOTATION_COUNT_MAX: u64 = 1000;

/// Maximum length of an annotation name, in bytes.
pub const ANNOTATION_NAME_SIZE_MAX: usize = 512;

/// Maximum plaintext size of an annotation, in bytes. The minimum is 1.
pub const ANNOTATION_SIZE_MAX: u64 = 1 << 20;

/// An annotation to be written.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewAnnotation {
    /// The annotation's body and attributes, as the record of a single-part object. Apply assigns the same fields as
    /// for an object.
    pub record: ObjectRecord,
    /// The write that the annotation's shards, if it has any, belong to.
    pub write_id: WriteId,
    /// The intent epoch in which the write started. Its shards carry this epoch.
    pub intent_epoch: IntentEpoch,
}

/// Attaches an annotation to a version, replacing any with the same name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutAnnotation {
    /// The bucket.
    pub bucket: BucketId,
    /// The key of the object.
    pub key: String,
    /// Its version.
    pub version: VersionName,
    /// The expected commit timestamp of the annotated version. The command is refused if it differs, because the
    /// annotation is encrypted in the same way as its object.
    pub base: Hlc,
    /// Name of the annotation.
    pub name: String,
    /// The annotation to attach. Its write id deduplicates replays of this command.
    pub annotation: NewAnnotation,
    /// The precondition on the object.
    pub precondition: Precondition,
}

/// Removes an annotation from a version. Succeeds if the annotation does not exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DeleteAnnotation {
    /// The bucket.
    pub bucket: BucketId,
    /// The key of the object.
    pub key: String,
    /// The version to remove the annotation from; `None` is the current one.
    pub version: Option<VersionName>,
    /// Name of the annotation.
    pub name: String,
    /// The precondition on the object.
    pub precondition: Precondition,
    /// Whether to bypass the object's governance-mode retention, which also protects its annotations. The S3 frontend
    /// has checked the permission.
    pub governance: Governance,
    /// The idempotency key, which deduplicates replays of this command.
    pub write_id: WriteId,
}

/// Writes an object and its annotations atomically. Used for copies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutAnnotated {
    /// The object.
    pub put: PutObject,
    /// The object's annotations, by name.
    pub annotations: BTreeMap<String, NewAnnotation>,
}
