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
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn deciding_object_tags(&self, account: String) -> Result<BTreeSet<String>> {
        let read = move |transaction: &Transaction<'_>| {
            let mut names = BTreeSet::new();
            for kind in ["group", "policy", "role", "user"] {
                transaction.scan(&format!("iam/{kind}/{account}/"), None, |_, document: Value| {
                    collect(&document, &mut names);
                    true
                })?;
            }
            Ok(names)
        };
        self.documents.view(read).await
    }
}

/// Adds the tags in the condition keys of `json` to `names`. Identity documents contain their policies as strings.
fn collect(json: &Value, names: &mut BTreeSet<String>) {
    match json {
        Value::Object(members) => {
            for (key, value) in members {
                names.extend(key.to_lowercase().strip_prefix(KEY_PREFIX).map(str::to_owned));
                collect(value, names);
            }
        }
        Value::Array(values) => values.iter().for_each(|value| collect(value, names)),
        Value::String(text) => collect(&serde_json::from_str(text).unwrap_or_default(), names),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
