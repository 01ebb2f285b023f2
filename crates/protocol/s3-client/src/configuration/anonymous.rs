//! The bucket policy statements that open a prefix to anonymous users. `stonecrop public` and the console write them.

use serde_json::{Value, json};

use crate::hex_md5;

/// The `Sid` prefix of the policy statements that the `public` command writes. It distinguishes them from other
/// statements.
const OWN: &str = "StonecropPublic";

/// The S3 actions that `mc anonymous` grants for write access.
pub const WRITES: [&str; 4] =
    ["s3:AbortMultipartUpload", "s3:DeleteObject", "s3:ListMultipartUploadParts", "s3:PutObject"];

/// The access that anonymous users have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Openness {
    /// No access.
    Private,
    /// Anonymous users may read objects, but not list them.
    Download,
    /// Anonymous users may write and overwrite objects.
    Upload,
    /// Anonymous users may list, read and write objects.
    Public,
    /// Anonymous users may list and read objects, as with `download` of `mc anonymous`.
    ReadOnly,
    /// Anonymous users may write and delete objects, as with `upload` of `mc anonymous`.
    WriteOnly,
    /// Anonymous users may list, read, write and delete objects, as with `public` of `mc anonymous`.
    ReadWrite,
}

/// Returns a bucket policy with an array of statements, which is empty without a `document`. Returns `None` if the
/// document is not a policy.
pub fn parse(document: Option<&[u8]>) -> Option<Value> {
    let Some(document) = document else { return Some(json!({ "Version": "2012-10-17", "Statement": [] })) };
    let mut policy: Value = serde_json::from_slice(document).ok()?;
    // A policy with a single statement may omit the array, so wrap the statement in one.
    if policy["Statement"].is_object() {
        policy["Statement"] = Value::Array(vec![policy["Statement"].take()]);
    }
    policy["Statement"].is_array().then_some(policy)
}

/// Returns the prefixes that [`change`] has opened, each with the actions that are allowed on its objects.
pub fn opened(policy: &Value) -> Vec<(String, Vec<&str>)> {
    let found = statements(policy).filter_map(|statement| {
        let pattern = texts(&statement["Resource"]).first()?.split_once('/')?.1.strip_suffix('*')?;
        let prefix = pattern.replace("${*}", "*").replace("${?}", "?").replace("${$}", "$");
        let is_own = statement["Sid"].as_str()?.starts_with(&statement_name(&prefix));
        is_own.then(|| (prefix, texts(&statement["Action"])))
    });
    found.collect()
}

fn statement_name(prefix: &str) -> String {
    format!("{OWN}{}", hex_md5(prefix.as_bytes()))
}

/// Replaces the policy statements that the `public` command has written for `prefix`.
pub fn change(policy: &mut Value, bucket: &str, prefix: &str, openness: Openness) {
    let name = statement_name(prefix);
    let own = |statement: &Value| statement["Sid"].as_str().is_some_and(|sid| sid.starts_with(&name));
    let Some(statements) = policy["Statement"].as_array_mut() else { return };
    statements.retain(|statement| !own(statement));
    let prefix = literal(prefix);
    let mut allow = |kind: &str, actions: &[&str], resource: String, condition: Option<Value>| {
        let mut statement = json!({
            "Sid": format!("{name}{kind}"),
            "Effect": "Allow",
            "Principal": { "AWS": ["*"] },
            "Action": actions,
            "Resource": [resource],
        });
        if let Some(condition) = condition {
            statement["Condition"] = condition;
        }
        statements.push(statement);
    };
    let actions: &[&str] = match openness {
        Openness::Private => return,
        Openness::Download | Openness::ReadOnly => &["s3:GetObject"],
        Openness::Upload => &["s3:PutObject"],
        Openness::Public => &["s3:GetObject", "s3:PutObject"],
        Openness::WriteOnly => &WRITES,
        Openness::ReadWrite => &[&["s3:GetObject"], &WRITES[..]].concat(),
    };
    allow("Objects", actions, format!("arn:aws:s3:::{bucket}/{prefix}*"), None);
    if matches!(openness, Openness::ReadOnly | Openness::WriteOnly | Openness::ReadWrite) {
        allow("Location", &["s3:GetBucketLocation"], format!("arn:aws:s3:::{bucket}"), None);
    }
    if matches!(openness, Openness::WriteOnly | Openness::ReadWrite) && prefix.is_empty() {
        allow("Uploads", &["s3:ListBucketMultipartUploads"], format!("arn:aws:s3:::{bucket}"), None);
    }
    if matches!(openness, Openness::Public | Openness::ReadOnly | Openness::ReadWrite) {
        let condition = (!prefix.is_empty()).then(|| json!({ "StringLike": { "s3:prefix": [format!("{prefix}*")] } }));
        allow("List", &["s3:ListBucket"], format!("arn:aws:s3:::{bucket}"), condition);
    }
}

/// Escapes the wildcards and `$` in a prefix, so that a policy matches it literally.
pub fn literal(prefix: &str) -> String {
    let mut text = String::new();
    for letter in prefix.chars() {
        match letter {
            '*' | '?' | '$' => text.push_str(&format!("${{{letter}}}")),
            _ => text.push(letter),
        }
    }
    text
}

/// Returns the statements of a policy that [`parse`] has returned.
pub fn statements(policy: &Value) -> impl Iterator<Item = &Value> {
    policy["Statement"].as_array().into_iter().flatten()
}

/// Returns whether a statement allows something to every principal.
pub fn is_for_anybody(statement: &Value) -> bool {
    let principal = &statement["Principal"];
    statement["Effect"] == "Allow"
        && texts(principal).into_iter().chain(texts(&principal["AWS"])).any(|name| name == "*")
}

/// Returns the strings of a value that is a string or an array.
pub fn texts(value: &Value) -> Vec<&str> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(list) => list.iter().filter_map(Value::as_str).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_statements_of_the_same_prefix_change() {
        let others =
            json!({ "Sid": "theirs", "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "x" });
        let mut policy = json!({ "Version": "2012-10-17", "Statement": [others] });
        change(&mut policy, "photos", "a/", Openness::Public);
        change(&mut policy, "photos", "", Openness::Download);
        assert_eq!(statements(&policy).count(), 4);
        assert!(statements(&policy).all(is_for_anybody));
        change(&mut policy, "photos", "a/", Openness::Private);
        change(&mut policy, "photos", "", Openness::Upload);
        let actions: Vec<_> = statements(&policy).map(|statement| texts(&statement["Action"])).collect();
        assert_eq!(actions, [["s3:GetObject"], ["s3:PutObject"]]);
    }

    #[test]
    fn a_prefix_never_means_more_than_itself() {
        let mut policy = json!({ "Statement": [] });
        change(&mut policy, "photos", "a*$?", Openness::Download);
        assert_eq!(policy["Statement"][0]["Resource"][0], "arn:aws:s3:::photos/a${*}${$}${?}*");
        assert_eq!(opened(&policy), [("a*$?".to_owned(), vec!["s3:GetObject"])]);
    }
}
