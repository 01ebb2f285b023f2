//! A policy of MinIO as one that allows no more here.
//!
//! What is not understood of an `Allow` is left out. What is not understood of a `Deny` cannot be: then the whole
//! policy is refused, and with it everybody who has it.

use std::collections::BTreeSet;

use iam::Action;
use iam::condition::ConditionKey;
use serde_json::{Map, Value, json};

/// Denying the first action in MinIO also denies requests that need the second action here. MinIO has no separate
/// actions for versions and ACLs, and its `s3:GetObjectVersion` implies `s3:GetObject`.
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

/// A policy in the words of this store.
#[derive(Clone, Debug)]
pub(crate) struct Translated {
    /// The same text for the same policy, though MinIO writes its sets in any order.
    pub(crate) document: String,
    /// What is unknown here, and is not allowed therefore.
    pub(crate) left_out: BTreeSet<String>,
}

/// The error says what keeps the policy from being taken over.
pub(crate) fn translate(policy: &Value) -> Result<Translated, String> {
    let (mut statements, mut left_out) = (Vec::new(), BTreeSet::new());
    for statement in list(&policy["Statement"]) {
        let statement = statement.as_object().ok_or("a statement is no object")?;
        let mut unknown = BTreeSet::new();
        statements.extend(translate_statement(statement.clone(), &mut unknown));
        if let Some(first) = unknown.first().filter(|_| !allows(statement)) {
            return Err(format!("it denies by {first}, which is unknown here"));
        }
        left_out.append(&mut unknown);
    }
    if statements.is_empty() {
        // A policy needs a statement. This one allows nothing.
        statements.push(json!({"Effect": "Allow", "Action": "admin:None", "Resource": "*"}));
    }
    // MinIO replaces variables whatever version a policy names.
    let document = sorted(json!({"Version": "2012-10-17", "Statement": statements})).to_string();
    Ok(Translated { document, left_out })
}

fn allows(statement: &Map<String, Value>) -> bool {
    statement.get("Effect").is_some_and(|effect| effect == "Allow")
}

/// What is left of a statement.
fn translate_statement(mut statement: Map<String, Value>, unknown: &mut BTreeSet<String>) -> Option<Value> {
    // Names of statements need not be unique there.
    statement.retain(|name, value| name != "Sid" && !list(value).is_empty());
    unknown.extend(unknown_keys(&statement));
    if statement.contains_key("NotAction") && allows(&statement) {
        // It would allow the actions that only this store has.
        unknown.insert("NotAction".to_owned());
    }
    if !unknown.is_empty() {
        return None;
    }
    if let Some(named) = statement.remove("Action") {
        let mut actions = actions(&named, unknown);
        if !allows(&statement) {
            actions.extend(also_denied(actions.clone()));
        }
        statement.insert("Action".to_owned(), json!(Some(actions).filter(|actions| !actions.is_empty())?));
    }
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

/// Returns the actions that a `Deny` of `patterns` must add in order to deny what it denies in MinIO.
fn also_denied<'a>(patterns: impl IntoIterator<Item = &'a str>) -> BTreeSet<&'static str> {
    let denied: Vec<_> = patterns.into_iter().flat_map(Action::matching).map(Action::name).collect();
    ALSO_DENIED.iter().filter(|(action, _)| denied.contains(action)).map(|(_, also)| *also).collect()
}

/// Returns a bucket policy whose `Deny` statements cover what they cover in MinIO; `None` if it needs no change.
pub fn complete_denials(document: &[u8]) -> Option<Vec<u8>> {
    let (mut policy, mut is_changed) = (serde_json::from_slice::<Value>(document).ok()?, false);
    let statements = match policy.get_mut("Statement")? {
        Value::Array(statements) => statements.as_mut_slice(),
        statement => std::slice::from_mut(statement),
    };
    for statement in statements.iter_mut().filter(|statement| statement["Effect"] == "Deny") {
        let named = Vec::from_iter(list(&statement["Action"]).iter().filter_map(Value::as_str));
        let covered: Vec<_> = named.iter().flat_map(|pattern| Action::matching(pattern)).map(Action::name).collect();
        let missing = also_denied(named.iter().copied()).into_iter().filter(|action| !covered.contains(action));
        let all = Vec::from_iter(named.iter().map(|action| json!(action)).chain(missing.map(|action| json!(action))));
        if named.len() < all.len() {
            (statement["Action"], is_changed) = (all.into(), true);
        }
    }
    is_changed.then(|| policy.to_string().into_bytes())
}

/// Returns whether a pattern such as `*-logs` matches buckets here. In MinIO it matches none, because of the slash.
fn matches_buckets_only_here(resource: &str) -> bool {
    resource.contains(['*', '?']) && !resource.contains('/') && !resource.ends_with('*')
}

/// MinIO matches a request for a bucket as `BUCKET/`, so `BUCKET/*` covers the bucket too. Returns the pattern for
/// those buckets here.
fn buckets_matched_by(resource: &str) -> Option<&str> {
    resource
        .trim_end_matches('*')
        .strip_suffix(['/', '?'])
        .filter(|buckets| !buckets.contains('/') && !buckets.ends_with(':'))
}

/// The actions of S3 among those `named`. Those of MinIO's own APIs are about nothing that exists here.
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

/// The keys of conditions and variables that have no value here, or another one.
fn unknown_keys(statement: &Map<String, Value>) -> Vec<String> {
    let operators = statement.get("Condition").and_then(Value::as_object).into_iter().flat_map(Map::values);
    let keys = operators.filter_map(Value::as_object).flat_map(Map::keys).map(String::as_str);
    let text = json!(statement).to_string();
    let variables = text.split("${").skip(1).filter_map(|rest| rest.split('}').next());
    let is_unknown = |key: &&str| matches!(ConditionKey::parse(key), ConditionKey::Other(_) | ConditionKey::UserId);
    keys.chain(variables).filter(is_unknown).map(|key| format!("the condition key {key}")).collect()
}

/// The elements of a list, or of one without brackets.
pub(crate) fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(elements) => elements,
        value => std::slice::from_ref(value),
    }
}

/// A part of a policy with all its sets in order.
pub fn sorted(value: Value) -> Value {
    match value {
        Value::Array(elements) => {
            let mut elements: Vec<_> = elements.into_iter().map(sorted).collect();
            elements.sort_by_cached_key(Value::to_string);
            elements.into()
        }
        Value::Object(mut members) => {
            members.sort_keys();
            members.into_iter().map(|(name, member)| (name, sorted(member))).collect()
        }
        value => value,
    }
}
