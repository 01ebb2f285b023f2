//! Translates the bucket policies of a migration source, so that they grant no additional access in Stonecrop.

use std::collections::BTreeSet;

use iam::Action;
use iam::condition::ConditionKey;
use serde_json::{Map, Value, json};

use super::condition;
use super::policy::{actions_beside, allows, also_denied, list, translate_requests};

/// A MinIO bucket policy, translated for Stonecrop.
pub(crate) struct BucketPolicy {
    /// The translated policy, or `None` if no statement remains.
    pub(crate) document: Option<Vec<u8>>,
    /// The reasons for which statements or actions are left out of the translated policy.
    pub(crate) left_out: BTreeSet<String>,
    /// Whether the policy has a `Deny`, which in Stonecrop also applies to signed requests.
    pub(crate) denies: bool,
}

impl BucketPolicy {
    /// Translates a MinIO bucket policy for Stonecrop. Returns `None` if the document is not a policy.
    ///
    /// MinIO applies a bucket policy only to anonymous requests, and this store applies it to all. An `Allow` that
    /// depends on the caller is therefore left out. If a `Deny` cannot be translated, every `Allow` is left out.
    pub(crate) fn translate(document: &[u8]) -> Option<Self> {
        let mut policy: Value = serde_json::from_slice(document).ok()?;
        let (mut statements, mut left_out, mut keeps_allows) = (Vec::new(), BTreeSet::new(), true);
        let all = list(policy.get("Statement")?);
        for original in all {
            let original = original.as_object()?;
            let (mut statement, mut unknown) = (original.clone(), dependence_on_caller(original));
            if translate_requests(&mut statement, &actions_beside(original, all), &mut unknown).is_some() {
                statements.push(statement);
            } else if !allows(original) {
                statements.push(original.clone());
            }
            if allows(original) {
                left_out.append(&mut unknown);
            } else if let Some(first) = unknown.first() {
                left_out.insert(format!("every Allow that accompanies a Deny with {first}"));
                keeps_allows = false;
            }
        }
        statements.retain(|statement| keeps_allows || !allows(statement));
        policy["Statement"] = json!(statements);
        let document = (!statements.is_empty()).then(|| policy.to_string().into_bytes());
        Some(Self { document, left_out, denies: !statements.iter().all(allows) })
    }
}

/// Returns the elements of a statement that distinguish a signed request from an anonymous one.
fn dependence_on_caller(statement: &Map<String, Value>) -> BTreeSet<String> {
    use ConditionKey as Key;
    let is_of_caller = |key: &String| {
        let key = Key::parse(key);
        matches!(key, Key::Username | Key::PrincipalType | Key::AuthType | Key::SignatureVersion | Key::SignatureAge)
    };
    let keys = condition::keys(statement).into_iter().filter(is_of_caller);
    let principal = statement.get("Principal").map(|principal| principal.get("AWS").unwrap_or(principal));
    let is_for_all = principal.is_some_and(|principal| list(principal).contains(&json!("*")));
    let named = (allows(statement) && !is_for_all).then(|| "a named principal".to_owned());
    keys.map(|key| format!("the condition key {key}")).chain(named).collect()
}

/// Returns a bucket policy whose `Deny` statements cover what they cover in MinIO; `None` if it needs no change.
pub(crate) fn complete_denials(document: &[u8]) -> Option<Vec<u8>> {
    let (mut policy, mut is_changed) = (serde_json::from_slice::<Value>(document).ok()?, false);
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
