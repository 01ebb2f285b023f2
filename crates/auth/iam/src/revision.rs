//! Compares the revisions of a policy document, and carries the revocations of one over to an edited copy.

use serde_json::Value;

/// The lists by which `mc anonymous` joins statements that are otherwise equal, as JSON pointers.
const LISTS: [&str; 3] = ["/Resource", "/Action", "/Condition/StringEquals/s3:prefix"];

/// Returns a form of `json` in which formatting and order do not count. MinIO exports its sets in arbitrary order.
pub fn canonical(json: &Value) -> Value {
    match json {
        Value::Object(fields) => {
            let mut fields = fields.clone();
            fields.sort_keys();
            fields.into_iter().map(|(name, field)| (name, canonical(&field))).collect()
        }
        Value::Array(values) if let [only] = &values[..] => canonical(only),
        Value::Array(values) => {
            let mut values = Vec::from_iter(values.iter().map(canonical));
            values.sort_by_cached_key(Value::to_string);
            values.into()
        }
        value => value.clone(),
    }
}

/// Returns the canonical text of each statement of `policy`.
pub fn statement_texts(policy: &Value) -> Vec<String> {
    statements(policy).iter().map(text_of).collect()
}

/// Returns the canonical text of each part of `policy`. A part is a statement without its ID, and with only one of its
/// resources. If a bucket policy names the bucket itself, a part also has only one action and one listed prefix.
pub fn part_texts(policy: &Value) -> Vec<String> {
    statements(policy).iter().flat_map(|statement| parts(statement, &LISTS)).collect()
}

/// Returns the statements of the copy `own` after the revocations of its original, or `None` if they do not change.
///
/// `next` is the original's new revision. `was_copied` tells whether its last revision had one of the [`part_texts`].
/// The copy loses each `Allow` that the original has lost, and gains each `Deny` that it has gained. A part that was
/// added, edited or removed in the copy stays so. A copy that cannot gain a `Deny` loses each `Allow` of the original.
pub fn narrowed(own: &Value, next: &Value, was_copied: &dyn Fn(&str) -> bool) -> Option<Vec<Value>> {
    let (own_texts, next_texts) = (part_texts(own), part_texts(next));
    let is_denial = |statement: &Value| statement["Effect"] == "Deny";
    let is_revoked = |text: &String| was_copied(text) && !next_texts.contains(text);
    let without_revoked = |statement: &Value| {
        let rest = without(statement, &LISTS, &|text| !is_denial(statement) && is_revoked(text));
        // An ID must stay unique.
        rest.into_iter().enumerate().map(|(index, it)| if index == 0 { it } else { without_id(it) })
    };
    let is_new_denial = |statement: &&Value| {
        is_denial(statement) && parts(statement, &LISTS).iter().any(|it| !was_copied(it) && !own_texts.contains(it))
    };
    // A denial of MinIO's bucket policies applies to anonymous requests. In another dialect it would apply to all.
    if own["Dialect"] != next["Dialect"] && statements(next).iter().any(|it| is_new_denial(&it)) {
        return narrowed(own, &Value::Null, was_copied);
    }
    let added = statements(next).iter().filter(is_new_denial).cloned().map(|denial| {
        // The copy may already use the statement's ID.
        if statements(own).iter().any(|other| other["Sid"] == denial["Sid"]) { without_id(denial) } else { denial }
    });
    let result = Vec::from_iter(statements(own).iter().flat_map(without_revoked).chain(added));
    (result != statements(own)).then_some(result)
}

fn statements(policy: &Value) -> &[Value] {
    match &policy["Statement"] {
        Value::Null => &[],
        Value::Array(statements) => statements,
        statement => std::slice::from_ref(statement),
    }
}

/// Returns the text of each part of `statement`, after a split by each of `lists`.
fn parts(statement: &Value, lists: &[&str]) -> Vec<String> {
    let [list, lists @ ..] = lists else { return vec![text_of(&without_id(statement.clone()))] };
    split(statement, list).iter().flat_map(|piece| parts(piece, lists)).collect()
}

/// Returns statements that have the parts of `statement`, except those that are revoked.
fn without(statement: &Value, lists: &[&str], is_revoked: &dyn Fn(&String) -> bool) -> Vec<Value> {
    if !parts(statement, lists).iter().any(is_revoked) {
        return vec![statement.clone()];
    }
    let [list, lists @ ..] = lists else { return Vec::new() };
    let (affected, intact): (Vec<_>, Vec<_>) =
        split(statement, list).into_iter().partition(|piece| parts(piece, lists).iter().any(is_revoked));
    let values = intact.iter().filter_map(|piece| piece.pointer(list).cloned());
    let joined = (!intact.is_empty()).then(|| with(statement, list, values.collect()));
    joined.into_iter().chain(affected.iter().flat_map(|piece| without(piece, lists, is_revoked))).collect()
}

/// Returns a copy of `statement` for each value of `list`, if its parts differ in that list.
fn split(statement: &Value, list: &str) -> Vec<Value> {
    let names_bucket = statement["Resource"].as_str().is_some_and(|resource| !resource.contains('/'));
    let is_split = list == LISTS[0] || names_bucket && !statement["Principal"].is_null();
    match statement.pointer(list) {
        Some(Value::Array(values)) if is_split && !values.is_empty() => {
            values.iter().map(|value| with(statement, list, value.clone())).collect()
        }
        _ => vec![statement.clone()],
    }
}

fn with(statement: &Value, list: &str, value: Value) -> Value {
    let mut statement = statement.clone();
    if let Some(field) = statement.pointer_mut(list) {
        *field = value;
    }
    statement
}

fn without_id(mut statement: Value) -> Value {
    if let Some(fields) = statement.as_object_mut() {
        fields.remove("Sid");
    }
    statement
}

fn text_of(statement: &Value) -> String {
    canonical(statement).to_string()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn policy(statements: &str) -> Value {
        let statement = |word: &str| {
            let (sign, action) = word.split_at(1);
            json!({"Effect": if sign == "+" { "Allow" } else { "Deny" }, "Action": [action]})
        };
        json!({"Statement": Vec::from_iter(statements.split_whitespace().map(statement))})
    }

    #[test]
    fn a_copy_receives_only_the_revocations_of_its_original() {
        for (base, own, next, expected) in [
            ("+a +b", "+a +b +own", "+b +new", Some("+b +own")),
            ("+a", "+a -own", "+a -new", Some("+a -own -new")),
            ("+a -b", "+a", "+a -b +new", None),
            ("+a -b", "+edited -b", "", None),
            ("+a +b", "+a", "+b", Some("")),
        ] {
            let copied = part_texts(&policy(base));
            let found = narrowed(&policy(own), &policy(next), &|text| copied.iter().any(|known| known == text));
            assert_eq!(found.map(Value::from), expected.map(|words| policy(words)["Statement"].take()), "{own}");
        }
    }

    #[test]
    fn a_revoked_resource_leaves_a_statement_that_mc_has_joined() {
        let copied = part_texts(&json!({"Statement": {"Effect": "Allow", "Resource": "a"}}));
        let own = json!({"Statement": [{"Sid": "", "Effect": "Allow", "Resource": ["a", "own"]}]});
        let found = narrowed(&own, &Value::Null, &|text| copied.iter().any(|known| known == text));
        assert_eq!(found, Some(vec![json!({"Sid": "", "Effect": "Allow", "Resource": ["own"]})]));
    }

    #[test]
    fn a_revoked_action_or_prefix_leaves_a_statement_that_mc_has_joined() {
        let grant = |actions: Value, prefixes: Value| {
            let condition = json!({"StringEquals": {"s3:prefix": prefixes}});
            json!({"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": "b", "Condition": condition})
        };
        let copied = part_texts(&json!({"Statement": grant(json!("list"), json!("a"))}));
        let mut own = json!({"Statement": grant(json!(["list", "other"]), json!(["a", "own"]))});
        let mut rest = vec![grant(json!(["other"]), json!(["a", "own"])), grant(json!("list"), json!(["own"]))];
        own["Statement"]["Sid"] = "id".into();
        rest[0]["Sid"] = "id".into();
        assert_eq!(narrowed(&own, &Value::Null, &|text| copied.iter().any(|known| known == text)), Some(rest));
    }
}
