//! Translates the policy conditions whose keys have different values in MinIO (`getConditionValues` in its
//! `cmd/bucket-policy.go`).

use iam::condition::ConditionKey;
use serde_json::{Map, Value, json};

use super::policy::list;

/// One policy condition: its operator, its key and the expected values.
type Test<'a> = (String, &'a str, Value);

/// Returns the condition keys that a policy statement uses in its conditions and variables.
pub(super) fn keys(statement: &Map<String, Value>) -> Vec<String> {
    let operators = statement.get("Condition").and_then(Value::as_object).into_iter().flat_map(Map::values);
    let keys = operators.filter_map(Value::as_object).flat_map(Map::keys).map(String::as_str);
    let text = json!(statement).to_string();
    let variables = text.split("${").skip(1).filter_map(|rest| rest.split('}').next());
    keys.chain(variables).map(str::to_owned).collect()
}

/// Rewrites the conditions of a MinIO policy statement so that they hold for the same requests in Stonecrop. Returns
/// those that cannot be rewritten; the statement is then unchanged.
pub(super) fn translate(statement: &mut Map<String, Value>) -> Vec<String> {
    // MinIO also takes `s3:versionid` from the source of a copy and from each entry of DeleteObjects.
    let is_unknown = |key: &String| {
        matches!(ConditionKey::parse(key), ConditionKey::Other(_) | ConditionKey::UserId | ConditionKey::VersionId)
    };
    let mut unknown = Vec::from_iter(keys(statement).into_iter().filter(is_unknown));
    let mut translated = json!({});
    for (operator, tests) in statement.get("Condition").and_then(Value::as_object).into_iter().flatten() {
        for (key, expected) in tests.as_object().into_iter().flatten() {
            let Some(tests) = equivalents(operator, key, expected) else {
                unknown.push(format!("{key} with {operator}"));
                continue;
            };
            for (operator, key, expected) in tests {
                let former = std::mem::replace(&mut translated[&operator][key], expected.clone());
                unknown.extend((!former.is_null() && former != expected).then(|| format!("{key} with {operator}")));
            }
        }
    }
    if unknown.is_empty() && translated != json!({}) {
        statement.insert("Condition".to_owned(), translated);
    }
    unknown.iter().map(|key| format!("the condition key {key}")).collect()
}

/// Returns the policy conditions that together mean in Stonecrop what one condition means in MinIO.
fn equivalents<'a>(operator: &str, key: &'a str, expected: &Value) -> Option<Vec<Test<'a>>> {
    let unchanged = (operator.to_owned(), key, expected.clone());
    let texts = || list(expected).iter().map(Value::as_str).collect::<Option<Vec<_>>>();
    match ConditionKey::parse(key) {
        // In policy conditions, a missing header is an empty string in MinIO, and a missing key in Stonecrop.
        ConditionKey::Referer | ConditionKey::UserAgent => {
            let comparison = operator.strip_prefix("String").filter(|rest| !rest.ends_with("IfExists"))?;
            let is_blank =
                |text: &&str| text.is_empty() || comparison.ends_with("Like") && text.trim_matches('*').is_empty();
            Some(match (texts()?.iter().any(is_blank), comparison.starts_with("Not")) {
                (false, _) => vec![unchanged],
                (true, false) => vec![(format!("{operator}IfExists"), key, expected.clone())],
                (true, true) => vec![unchanged, ("Null".to_owned(), key, json!(["false"]))],
            })
        }
        // MinIO compares the copy source header as it was sent. In Stonecrop it is decoded, and has no leading slash
        // and no version.
        ConditionKey::CopySource if operator != "Null" => {
            let sources = Vec::from_iter(texts()?.into_iter().map(|text| text.strip_prefix('/').unwrap_or(text)));
            let needs_header = |source: &&str| {
                source.trim_start_matches('*').starts_with(['/', '?'])
                    || source.contains('%')
                    || source.contains("versionId")
            };
            (!sources.iter().any(needs_header)).then(|| vec![(operator.to_owned(), key, json!(sources))])
        }
        _ => Some(vec![unchanged]),
    }
}
