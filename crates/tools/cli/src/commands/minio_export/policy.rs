//! Translates a MinIO policy, so that it grants no additional access in Stonecrop.
//!
//! Unsupported parts of an `Allow` are omitted. Omitting part of a `Deny` would widen access, so the whole policy is
//! rejected in that case, together with every identity that has it.

use std::collections::BTreeSet;

use iam::Action;
use serde_json::{Map, Value, json};

use super::condition;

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

/// Pairs of actions: the first is sufficient for a request in Stonecrop, but in MinIO it allows nothing without the
/// second.
const PREREQUISITES: [(&str, &str); 4] = [
    ("s3:DeleteObjectVersion", "s3:DeleteObject"),
    ("s3:GetObjectVersionTagging", "s3:GetObjectTagging"),
    ("s3:PutObjectVersionTagging", "s3:PutObjectTagging"),
    ("s3:DeleteObjectVersionTagging", "s3:DeleteObjectTagging"),
];

/// A MinIO policy that was translated for Stonecrop.
#[derive(Clone, Debug)]
pub(super) struct Translated {
    /// The policy in canonical form. MinIO writes its sets in arbitrary order.
    pub(super) document: String,
    /// The policy elements that Stonecrop does not support, and that the translated policy therefore does not allow.
    pub(super) left_out: BTreeSet<String>,
}

/// Translates a MinIO policy for Stonecrop. The error explains why it cannot be imported.
pub(super) fn translate(policy: &Value) -> Result<Translated, String> {
    let (mut statements, mut left_out) = (Vec::new(), BTreeSet::new());
    let all = list(&policy["Statement"]);
    for statement in all {
        let statement = statement.as_object().ok_or("a statement is not a JSON object")?;
        let mut unknown = BTreeSet::new();
        statements.extend(translate_statement(statement.clone(), &actions_beside(statement, all), &mut unknown));
        if let Some(first) = unknown.first().filter(|_| !allows(statement)) {
            return Err(format!("a Deny statement uses {first}, which is not supported"));
        }
        left_out.append(&mut unknown);
    }
    if statements.is_empty() {
        // A policy needs at least one statement, so add one that allows nothing.
        statements.push(json!({"Effect": "Allow", "Action": "admin:None", "Resource": "*"}));
    }
    // Always name the policy version that supports variables, because MinIO replaces them whatever version a policy
    // names.
    let document = sorted(json!({"Version": "2012-10-17", "Statement": statements})).to_string();
    Ok(Translated { document, left_out })
}

pub(super) fn allows(statement: &Map<String, Value>) -> bool {
    statement.get("Effect").is_some_and(|effect| effect == "Allow")
}

/// Returns the actions of the statements in `all` that differ from `statement` only in their actions and names.
pub(super) fn actions_beside(statement: &Map<String, Value>, all: &[Value]) -> Vec<&'static str> {
    let scope = |statement: &Map<String, Value>| {
        let elements = statement.clone().into_iter().filter(|(name, _)| name != "Sid" && name != "Action");
        sorted(elements.collect())
    };
    let own = scope(statement);
    let alike = all.iter().filter(|other| other.as_object().is_some_and(|other| scope(other) == own));
    covered_by(alike.flat_map(|other| list(&other["Action"])).filter_map(Value::as_str))
}

/// Translates a MinIO policy statement for Stonecrop. Returns `None` if nothing remains of it.
fn translate_statement(
    mut statement: Map<String, Value>,
    beside: &[&str],
    unknown: &mut BTreeSet<String>,
) -> Option<Value> {
    // Drop the statement's `Sid`, because statement IDs need not be unique in MinIO.
    statement.retain(|name, value| name != "Sid" && !list(value).is_empty());
    translate_requests(&mut statement, beside, unknown)?;
    if allows(&statement) && statement.contains_key("Resource") {
        let resources = list(&statement["Resource"]).iter().filter_map(Value::as_str);
        let (wider, kept): (Vec<_>, Vec<_>) = resources.partition(|resource| matches_buckets_only_here(resource));
        unknown.extend(wider.iter().map(|resource| format!("the resource {resource}")));
        if !wider.is_empty() {
            let kept = json!(Some(kept).filter(|kept| !kept.is_empty())?);
            statement.insert("Resource".to_owned(), kept);
        }
    }
    let restricting = if allows(&statement) { "NotResource" } else { "Resource" };
    if let Some(resources) = statement.get_mut(restricting) {
        let mut all = BTreeSet::from_iter(list(resources).iter().filter_map(Value::as_str));
        all.extend(all.clone().into_iter().filter_map(buckets_matched_by));
        if list(resources).len() < all.len() {
            *resources = json!(all);
        }
    }
    Some(statement.into())
}

/// Translates the conditions and actions of a MinIO policy statement. Returns `None` if nothing is left of it. `beside`
/// is the result of [`actions_beside`].
pub(super) fn translate_requests(
    statement: &mut Map<String, Value>,
    beside: &[&str],
    unknown: &mut BTreeSet<String>,
) -> Option<()> {
    unknown.extend(condition::translate(statement));
    if statement.contains_key("NotAction") && allows(statement) {
        // An `Allow` with `NotAction` is not imported, because it would also allow the actions that only Stonecrop has.
        unknown.insert("NotAction".to_owned());
    }
    if !unknown.is_empty() {
        return None;
    }
    if let Some(named) = statement.remove("Action") {
        let mut actions = actions(&named, unknown);
        if allows(statement) {
            remove_ineffective(&mut actions, beside, unknown);
        } else {
            actions.extend(also_denied(&actions));
        }
        statement.insert("Action".to_owned(), json!(Some(actions).filter(|actions| !actions.is_empty())?));
    }
    Some(())
}

fn covered_by<'a>(patterns: impl IntoIterator<Item = &'a str>) -> Vec<&'static str> {
    patterns.into_iter().flat_map(Action::matching).map(Action::name).collect()
}

/// Returns the actions that a `Deny` of `patterns` must add in order to deny what it denies in MinIO.
pub(super) fn also_denied(patterns: &BTreeSet<&str>) -> BTreeSet<&'static str> {
    let denied = covered_by(patterns.iter().copied());
    let is_lacking = |action: &&str| denied.contains(&"s3:PutBucketPolicy") && !denied.contains(action);
    let implied = ALSO_DENIED.iter().filter(|(action, _)| denied.contains(action)).map(|(_, also)| *also);
    implied.chain(ENABLING_ACLS.into_iter().filter(is_lacking)).collect()
}

/// Removes the action patterns of an `Allow` that cover an action whose prerequisite in MinIO is not among the allowed
/// actions `beside`.
fn remove_ineffective(patterns: &mut BTreeSet<&str>, beside: &[&str], unknown: &mut BTreeSet<String>) {
    let allowed = covered_by(patterns.iter().copied());
    for (action, needed) in PREREQUISITES {
        if allowed.contains(&action) && !beside.contains(&needed) {
            patterns.retain(|pattern| !covered_by([*pattern]).contains(&action));
            unknown.insert(format!("{action} without {needed}"));
        }
    }
}

/// Returns whether a resource pattern such as `*-logs` matches buckets in Stonecrop. In MinIO it matches none, because
/// MinIO appends a slash to the bucket name.
fn matches_buckets_only_here(resource: &str) -> bool {
    resource.contains(['*', '?']) && !resource.contains('/') && !resource.ends_with('*')
}

/// Returns the Stonecrop resource pattern for the buckets that `resource` matches in MinIO. MinIO matches a request for
/// a bucket as `BUCKET/`, so `BUCKET/*` covers the bucket too.
fn buckets_matched_by(resource: &str) -> Option<&str> {
    resource
        .trim_end_matches('*')
        .strip_suffix(['/', '?'])
        .filter(|buckets| !buckets.contains('/') && !buckets.ends_with(':'))
}

/// Returns the S3 actions among `named`. MinIO's `admin:` and `kms:` actions do not apply to Stonecrop and are dropped.
fn actions<'a>(named: &'a Value, unknown: &mut BTreeSet<String>) -> BTreeSet<&'a str> {
    let mut known = BTreeSet::new();
    for action in list(named).iter().map(|action| action.as_str().unwrap_or_default()) {
        let action = if action == "*" { "s3:*" } else { action };
        if action.starts_with("s3:") && !Action::matching(action).is_empty() {
            known.insert(action);
        } else if !action.starts_with("admin:") && !action.starts_with("kms:") {
            unknown.insert(format!("the action {action}"));
        }
    }
    known
}

/// Returns the elements of a JSON array. A single value is treated as an array of one.
pub(super) fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(elements) => elements,
        value => std::slice::from_ref(value),
    }
}

/// Returns a policy element with all its arrays and objects sorted.
pub(crate) fn sorted(value: Value) -> Value {
    match value {
        Value::Array(elements) => {
            let mut elements: Vec<_> = elements.into_iter().map(sorted).collect();
            elements.sort_by_cached_key(Value::to_string);
            elements.into()
        }
        Value::Object(mut fields) => {
            fields.sort_keys();
            fields.into_iter().map(|(name, field)| (name, sorted(field))).collect()
        }
        value => value,
    }
}
