//! Finds the statements that expose a prefix to anonymous users, in a bucket policy that any tool may have written.

use serde_json::Value;

use super::anonymous::{is_for_anybody, literal, statements, texts};

/// Returns a statement that may give anonymous users access to some key with this prefix.
pub fn find_grant<'a>(policy: &'a Value, bucket: &str, prefix: &str) -> Option<&'a Value> {
    statements(policy).find(|it| is_for_anybody(it) && overlaps(it, bucket, prefix) && !needs_identity(it))
}

/// Removes the anonymous grants of `policy` that lie entirely within `prefix`. Returns them.
pub fn remove_grants(policy: &mut Value, bucket: &str, prefix: &str) -> Vec<Value> {
    let Some(statements) = policy["Statement"].as_array_mut() else { return Vec::new() };
    let is_removed = |it: &mut Value| is_for_anybody(it) && is_unconditional(it) && is_within(it, bucket, prefix);
    statements.extract_if(.., is_removed).collect()
}

/// Returns whether a policy statement has no conditions other than `s3:prefix`, which limits the keys but not the
/// callers.
fn is_unconditional(statement: &Value) -> bool {
    conditions(statement).all(|(key, _)| key == "s3:prefix")
}

/// Returns whether a condition demands an identity, so that no anonymous request satisfies the statement.
fn needs_identity(statement: &Value) -> bool {
    const OPERATORS: [&str; 5] = ["StringEquals", "StringEqualsIgnoreCase", "StringLike", "ArnEquals", "ArnLike"];
    const KEYS: [&str; 5] =
        ["aws:PrincipalAccount", "aws:PrincipalArn", "aws:PrincipalOrgID", "aws:userid", "aws:username"];
    let is_identity = |value: &str| {
        let start = value.split(['*', '?', '$']).next().unwrap_or_default();
        !"anonymous".starts_with(&start.to_ascii_lowercase())
    };
    let mut tests = OPERATORS.iter().filter_map(|operator| statement["Condition"][operator].as_object()).flatten();
    tests.any(|(key, values)| {
        KEYS.iter().any(|known| known.eq_ignore_ascii_case(key)) && texts(values).into_iter().all(is_identity)
    })
}

fn conditions(statement: &Value) -> impl Iterator<Item = (&String, &Value)> {
    let operators = statement["Condition"].as_object().into_iter().flat_map(|operators| operators.values());
    operators.filter_map(Value::as_object).flatten()
}

/// Returns the patterns of the keys that a policy statement lets anybody use or list.
fn key_patterns(statement: &Value, bucket: &str) -> Vec<String> {
    let arn = format!("arn:aws:s3:::{bucket}");
    let mut patterns = Vec::from_iter(statement.get("NotResource").map(|_| "*".to_owned()));
    for resource in texts(&statement["Resource"]) {
        match resource.strip_prefix(&arn) {
            Some("") if texts(&statement["Action"]) == ["s3:GetBucketLocation"] => {}
            Some("") => {
                let like = |operator: &str| texts(&statement["Condition"][operator]["s3:prefix"]);
                let listed = [like("StringLike"), like("StringEquals")].concat();
                // Permission to list a prefix exposes every key that starts with it, and all keys if no prefix is
                // required.
                let listed = if listed.is_empty() { vec![""] } else { listed };
                patterns.extend(listed.into_iter().map(|prefix| format!("{prefix}*")));
            }
            rest => patterns.push(rest.and_then(|rest| rest.strip_prefix('/')).unwrap_or("*").to_owned()),
        }
    }
    patterns
}

fn is_within(statement: &Value, bucket: &str, prefix: &str) -> bool {
    let (patterns, prefix) = (key_patterns(statement, bucket), literal(prefix));
    prefix.is_empty() || !patterns.is_empty() && patterns.iter().all(|pattern| pattern.starts_with(&prefix))
}

fn overlaps(statement: &Value, bucket: &str, prefix: &str) -> bool {
    key_patterns(statement, bucket).iter().any(|pattern| {
        let start = pattern.split(['*', '?', '$']).next().unwrap_or_default();
        start.starts_with(prefix) || start != pattern && prefix.starts_with(start)
    })
}
