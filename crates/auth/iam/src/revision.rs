//! Compares the revisions of a policy document, and carries the revocations of one over to an edited copy.

use serde_json::Value;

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

/// Returns the canonical text of each part of `policy`. A part is a statement with only one of its resources, because
/// `mc anonymous` joins statements that differ only in these.
pub fn part_texts(policy: &Value) -> Vec<String> {
    statements(policy).iter().flat_map(parts).map(|(_, text)| text).collect()
}

/// Returns the statements of the copy `own` after the revocations of its original, or `None` if they do not change.
///
/// `next` is the original's new revision. `was_copied` tells whether its last revision had one of the [`part_texts`].
/// The copy loses each `Allow` that the original has lost, and gains each `Deny` that it has gained. A part that was
/// added, edited or removed in the copy stays so. A copy that cannot gain a `Deny` loses each `Allow` of the original.
pub fn narrowed(own: &Value, next: &Value, was_copied: &dyn Fn(&str) -> bool) -> Option<Vec<Value>> {
    let (own_texts, next_texts) = (part_texts(own), part_texts(next));
    let is_denial = |statement: &Value| statement["Effect"] == "Deny";
    let without_revoked = |statement: &Value| {
        let is_revoked = |text: &String| !is_denial(statement) && was_copied(text) && !next_texts.contains(text);
        let (revoked, kept): (Vec<_>, Vec<_>) = parts(statement).into_iter().partition(|(_, text)| is_revoked(text));
        let mut statement = (!kept.is_empty()).then(|| statement.clone())?;
        if !revoked.is_empty() {
            statement["Resource"] = kept.into_iter().map(|(resource, _)| resource).collect();
        }
        Some(statement)
    };
    let is_new_denial = |statement: &&Value| {
        is_denial(statement) && parts(statement).iter().any(|(_, text)| !was_copied(text) && !own_texts.contains(text))
    };
    // A denial of MinIO's bucket policies applies to anonymous requests. In another dialect it would apply to all.
    if own["Dialect"] != next["Dialect"] && statements(next).iter().any(|it| is_new_denial(&it)) {
        return narrowed(own, &Value::Null, was_copied);
    }
    let added = statements(next).iter().filter(is_new_denial).cloned().map(|mut denial| {
        // The copy may already use the statement's ID.
        let is_taken = statements(own).iter().any(|other| other["Sid"] == denial["Sid"]);
        if let Some(fields) = denial.as_object_mut().filter(|_| is_taken) {
            fields.remove("Sid");
        }
        denial
    });
    let result = Vec::from_iter(statements(own).iter().filter_map(without_revoked).chain(added));
    (result != statements(own)).then_some(result)
}

fn statements(policy: &Value) -> &[Value] {
    match &policy["Statement"] {
        Value::Null => &[],
        Value::Array(statements) => statements,
        statement => std::slice::from_ref(statement),
    }
}

/// Returns the resource and the text of each part of `statement`.
fn parts(statement: &Value) -> Vec<(Value, String)> {
    let part = |resource: &Value| {
        let mut part = statement.clone();
        if let Some(fields) = part.as_object_mut() {
            // `mc anonymous` gives each statement an empty ID.
            fields.retain(|name, value| name != "Sid" || *value != "");
            fields.insert("Resource".to_owned(), resource.clone());
        }
        (resource.clone(), text_of(&part))
    };
    match &statement["Resource"] {
        Value::Array(resources) if !resources.is_empty() => resources.iter().map(part).collect(),
        resource => vec![part(resource)],
    }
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
}
