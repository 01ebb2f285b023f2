//! The format version of an identity document.
//!
//! A reader ignores unknown fields. A release that ignored a key's policy or a user's status would grant too much, so
//! a document with such a field has version 2, which those releases reject.

use meta::level::FeatureLevel;
use serde_json::Value;

use crate::managed;

/// The version of documents that every release reads.
pub(crate) const BASIC: u8 = 1;

/// The version of documents with key attributes, a disabled status, MinIO's dialect, or newer built-in policies.
pub(crate) const EXTENDED: u8 = 2;

/// The feature level from which documents of version [`EXTENDED`] are written.
pub(crate) const EXTENDED_LEVEL: FeatureLevel = 7;

/// Returns the lowest version that can hold `document`.
pub(crate) fn of(document: &Value) -> u8 {
    let has_attributes = |key: &Value| ["policy", "name", "description"].iter().any(|field| key.get(field).is_some());
    let has_extended_id = |key: &Value| key["id"].as_str().is_some_and(|id| id.contains('+'));
    let is_extended_builtin =
        |arn: &Value| arn.as_str().and_then(managed::find).is_some_and(managed::Builtin::is_extended);
    let attached = document["grants"]["attached"].as_array().into_iter().flatten();
    let is_extended = document.get("status").is_some()
        || document["keys"].as_array().into_iter().flatten().any(|key| has_attributes(key) || has_extended_id(key))
        || document["versions"].as_object().into_iter().flatten().any(|(_, version)| version.get("dialect").is_some())
        || attached.chain([&document["boundary"]]).any(is_extended_builtin);
    if is_extended { EXTENDED } else { BASIC }
}
