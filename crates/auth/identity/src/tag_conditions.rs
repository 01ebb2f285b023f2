//! Finds the object tags on which the policies of an account's identities depend.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::directory::Directory;
use crate::error::Result;
use crate::transaction::Transaction;

/// The start of the condition keys for the tags of a stored object, in lower case.
const KEY_PREFIX: &str = "s3:existingobjecttag/";

impl Directory {
    /// Returns the names, in lower case, of the object tags in the conditions of all identity policies of `account`.
    /// Statements that cannot concern the objects of one of `buckets` are ignored.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn deciding_object_tags(&self, account: String, buckets: Vec<String>) -> Result<BTreeSet<String>> {
        let read = move |transaction: &Transaction<'_>| {
            let mut names = BTreeSet::new();
            // The document of an account has the policies of its root user's keys.
            for kind in ["account", "group", "policy", "role", "user"] {
                transaction.scan(&format!("iam/{kind}/{account}"), None, |_, document: Value| {
                    collect(&document, &buckets, &mut names);
                    true
                })?;
            }
            Ok(names)
        };
        self.documents.view(read).await
    }
}

/// Adds the tags in the condition keys of `json` to `names`. Identity documents contain their policies as strings.
fn collect(json: &Value, buckets: &[String], names: &mut BTreeSet<String>) {
    match json {
        Value::Object(members) if members.get("Resource").is_some_and(|resource| !may_cover(resource, buckets)) => {}
        Value::Object(members) => {
            for (key, value) in members {
                names.extend(key.to_lowercase().strip_prefix(KEY_PREFIX).map(str::to_owned));
                collect(value, buckets, names);
            }
        }
        Value::Array(values) => values.iter().for_each(|value| collect(value, buckets, names)),
        Value::String(text) => collect(&serde_json::from_str(text).unwrap_or_default(), buckets, names),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Returns whether the `Resource` of a statement may match an object of one of `buckets`.
fn may_cover(resource: &Value, buckets: &[String]) -> bool {
    if let Value::Array(patterns) = resource {
        return patterns.iter().any(|pattern| may_cover(pattern, buckets));
    }
    let Some((_, path)) = resource.as_str().and_then(|pattern| pattern.split_once(":::")) else { return true };
    let start = path.split(['*', '?', '$']).next().unwrap_or_default();
    buckets.iter().map(|bucket| format!("{bucket}/")).any(|own| own.starts_with(start) || start.starts_with(&own))
}
