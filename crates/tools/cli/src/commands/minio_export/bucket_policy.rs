//! Prepares the bucket policies of a migration source for Stonecrop.

use std::collections::BTreeSet;

use iam::Action;
use serde_json::{Map, Value, json};

/// Pairs of actions: denying the first in MinIO also denies requests that need the second in Stonecrop. MinIO has no
/// separate actions for versions and ACLs, and its `s3:GetObjectVersion` implies `s3:GetObject`.
const ALSO_DENIED: [(&str, &str); 13] = [
    ("s3:GetObjectVersion", "s3:GetObject"),
    ("s3:GetBucketPolicy", "s3:GetBucketAcl"),
    ("s3:GetBucketPolicy", "s3:GetObjectAcl"),
    ("s3:GetBucketPolicy", "s3:GetObjectVersionAcl"),
    ("s3:PutBucketPolicy", "s3:PutBucketAcl"),
    ("s3:PutBucketPolicy", "s3:PutObjectAcl"),
    ("s3:PutBucketPolicy", "s3:PutObjectVersionAcl"),
    ("s3:GetObject", "s3:GetObjectVersion"),
    ("s3:DeleteObject", "s3:DeleteObjectVersion"),
    ("s3:GetObjectTagging", "s3:GetObjectVersionTagging"),
    ("s3:PutObjectTagging", "s3:PutObjectVersionTagging"),
    ("s3:DeleteObjectTagging", "s3:DeleteObjectVersionTagging"),
    ("s3:GetObjectAttributes", "s3:GetObjectVersionAttributes"),
];

/// The actions that can put ACLs into effect. An imported `Deny` of `s3:PutBucketPolicy` is extended by those that it
/// does not cover yet. Adding covered ones would make the policy differ from the one that an earlier release has
/// imported.
const ENABLING_ACLS: [&str; 2] = ["s3:PutBucketOwnershipControls", "s3:PutBucketPublicAccessBlock"];

/// Marks a bucket policy as one in MinIO's dialect. Returns `None` if the document is not a JSON object.
pub(crate) fn with_minio_dialect(document: &[u8]) -> Option<Vec<u8>> {
    let mut policy: Map<String, Value> = serde_json::from_slice(document).ok()?;
    policy.insert("Dialect".to_owned(), "MinIO".into());
    Some(Value::Object(policy).to_string().into_bytes())
}

/// Returns a bucket policy whose `Deny` statements cover what they cover in MinIO; `None` if it needs no change.
/// This is for a source that is not known to be MinIO, because a proxy may hide that it is.
pub(crate) fn complete_denials(document: &[u8]) -> Option<Vec<u8>> {
    let (mut policy, mut is_changed) = (serde_json::from_slice::<Value>(document).ok()?, false);
    if policy.get("Dialect").is_some() {
        return None;
    }
    let statements = match policy.get_mut("Statement")? {
        Value::Array(statements) => statements.as_mut_slice(),
        statement => std::slice::from_mut(statement),
    };
    for statement in statements.iter_mut().filter(|statement| statement["Effect"] == "Deny") {
        let named = BTreeSet::from_iter(list(&statement["Action"]).iter().filter_map(Value::as_str));
        let covered: Vec<_> = named.iter().flat_map(|pattern| Action::matching(pattern)).map(Action::name).collect();
        let missing = also_denied(&named).into_iter().filter(|action| !covered.contains(action));
        let all = Vec::from_iter(named.iter().map(|action| json!(action)).chain(missing.map(|action| json!(action))));
        if named.len() < all.len() {
            (statement["Action"], is_changed) = (all.into(), true);
        }
    }
    is_changed.then(|| policy.to_string().into_bytes())
}

/// Returns the actions that a `Deny` of `patterns` must add in order to deny what it denies in MinIO.
fn also_denied(patterns: &BTreeSet<&str>) -> BTreeSet<&'static str> {
    let denied = Vec::from_iter(patterns.iter().copied().flat_map(Action::matching).map(Action::name));
    let is_lacking = |action: &&str| denied.contains(&"s3:PutBucketPolicy") && !denied.contains(action);
    let implied = ALSO_DENIED.iter().filter(|(action, _)| denied.contains(action)).map(|(_, also)| *also);
    implied.chain(ENABLING_ACLS.into_iter().filter(is_lacking)).collect()
}

/// Returns the elements of a JSON array. A single value is treated as an array of one.
fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(elements) => elements,
        value => std::slice::from_ref(value),
    }
}
