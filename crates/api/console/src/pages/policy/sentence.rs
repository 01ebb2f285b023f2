//! Translates a policy statement into English. Elements without a translation are quoted, never omitted.

use serde_json::Value;

const ACTIONS: [(&str, &str); 26] = [
    ("*", "do everything"),
    ("s3:*", "do everything in S3"),
    ("iam:*", "manage all identities"),
    ("admin:*", "administer the cluster"),
    ("sts:AssumeRole", "assume the role"),
    ("sts:AssumeRoleWithWebIdentity", "assume the role with an OpenID Connect token"),
    ("s3:Get*", "read objects and settings"),
    ("s3:List*", "list buckets, objects and versions"),
    ("s3:Put*", "write objects and settings"),
    ("s3:GetObject", "download objects"),
    ("s3:GetObjectVersion", "download object versions"),
    ("s3:PutObject", "upload or overwrite objects"),
    ("s3:DeleteObject", "delete objects"),
    ("s3:DeleteObjectVersion", "permanently delete versions"),
    ("s3:GetObjectTagging", "read tags"),
    ("s3:PutObjectTagging", "set tags"),
    ("s3:PutObjectAcl", "set object ACLs"),
    ("s3:ListBucket", "list objects"),
    ("s3:ListBucketVersions", "list versions"),
    ("s3:ListAllMyBuckets", "list buckets"),
    ("s3:GetBucketLocation", "read the bucket region"),
    ("s3:CreateBucket", "create buckets"),
    ("s3:DeleteBucket", "delete buckets"),
    ("s3:AbortMultipartUpload", "abort multipart uploads"),
    ("s3:ListMultipartUploadParts", "list parts of uploads"),
    ("s3:ListBucketMultipartUploads", "list incomplete uploads"),
];

const OPERATORS: [(&str, &str); 9] = [
    ("Bool", "is"),
    ("StringEquals", "is"),
    ("StringNotEquals", "is not"),
    ("StringLike", "matches"),
    ("StringNotLike", "does not match"),
    ("IpAddress", "is in"),
    ("NotIpAddress", "is not in"),
    ("DateLessThan", "is before"),
    ("DateGreaterThan", "is after"),
];

/// Describes the principals, actions, resources and conditions of `statement`, which must be valid.
pub(super) fn of(statement: &Value) -> String {
    let denies = statement["Effect"] == "Deny";
    let is_trust = is_trust(statement);
    let who = match (principals(&statement["Principal"]), principals(&statement["NotPrincipal"])) {
        (named, _) if named.iter().any(|name| name == "*") => (if denies {
            "Nobody may"
        } else if is_trust {
            "Any identity of any account may"
        } else {
            "Anyone, including anonymous users, may"
        })
        .to_owned(),
        (named, spared) => {
            let who = match (&named[..], &spared[..]) {
                ([], []) => "An identity with this policy".to_owned(),
                ([], _) => format!("Everyone except the {}", join(&spared, "and")),
                _ => format!("The {}", join(&named, "and")),
            };
            format!("{who} {}", if denies { "may not" } else { "may" })
        }
    };
    let what = part(statement, "Action", action, ["do anything except", if denies { "or" } else { "and" }]);
    if is_trust {
        return format!("{who} {what}{}.", conditions(&statement["Condition"]));
    }
    let place = part(statement, "Resource", resource, ["everything except", "and"]);
    let place = if place.is_empty() { "the cluster" } else { &place };
    format!("{who} {what}. This applies to {place}{}.", conditions(&statement["Condition"]))
}

/// Returns whether `statement` belongs to a trust policy, which has principals and no resources.
pub(super) fn is_trust(statement: &Value) -> bool {
    let has = |name: &str| !statement[name].is_null() || !statement[format!("Not{name}")].is_null();
    has("Principal") && !has("Resource")
}

/// Returns the elements of an array, or a single value as a one-element slice.
pub(super) fn list(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(values) => values,
        one => std::slice::from_ref(one),
    }
}

fn phrases(value: &Value, phrase: fn(&str) -> String) -> Vec<String> {
    list(value).iter().map(|value| value.as_str().map_or_else(|| value.to_string(), phrase)).collect()
}

fn join(phrases: &[String], conjunction: &str) -> String {
    match phrases {
        [most @ .., last] if !most.is_empty() => format!("{} {conjunction} {last}", most.join(", ")),
        _ => phrases.concat(),
    }
}

/// Describes the field `name` of a policy statement in English. Its `Not` form is preceded by the words in `except`.
fn part(statement: &Value, name: &str, phrase: fn(&str) -> String, [except, conjunction]: [&str; 2]) -> String {
    match &statement[format!("Not{name}")] {
        Value::Null => join(&phrases(&statement[name], phrase), conjunction),
        spared => format!("{except} {}", join(&phrases(spared, phrase), "and")),
    }
}

fn principals(value: &Value) -> Vec<String> {
    match value {
        Value::Object(kinds) => kinds.values().flat_map(principals).collect(),
        names => phrases(names, principal),
    }
}

fn principal(name: &str) -> String {
    match name.splitn(6, ':').collect::<Vec<_>>()[..] {
        ["*"] => name.to_owned(),
        ["arn", _, _, _, account, "root"] => format!("account {account}"),
        ["arn", _, _, _, account, rest] => format!("{} of account {account}", rest.replacen('/', " ", 1)),
        _ => format!("principal {name}"),
    }
}

fn action(name: &str) -> String {
    let known = ACTIONS.iter().find(|(own, _)| own.eq_ignore_ascii_case(name));
    known.map_or_else(|| format!("call {name}"), |(_, words)| (*words).to_owned())
}

fn resource(arn: &str) -> String {
    let Some(path) = arn.strip_prefix("arn:aws:s3:::") else {
        return if arn == "*" { "everything" } else { arn }.to_owned();
    };
    match path.split_once('/') {
        None if path == "*" => "all buckets and objects".to_owned(),
        None if path.contains(['*', '?']) => format!("buckets and objects that match “{path}”"),
        None => format!("the bucket {path}"),
        Some((bucket, "*")) => format!("all objects in {bucket}"),
        Some((bucket, keys)) => format!("objects in {bucket} that match “{keys}”"),
    }
}

fn conditions(block: &Value) -> String {
    let mut all = Vec::new();
    for (operator, keys) in block.as_object().into_iter().flatten() {
        let verb = OPERATORS.iter().find(|(own, _)| own == operator).map_or(operator.as_str(), |(_, verb)| verb);
        for (key, values) in keys.as_object().into_iter().flatten() {
            all.push(format!("{key} {verb} {}", join(&phrases(values, |value| format!("“{value}”")), "or")));
        }
    }
    if all.is_empty() { String::new() } else { format!(", but only if {}", join(&all, "and")) }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn negations_and_conditions_are_said() {
        let statement = json!({
            "Effect": "Deny", "NotPrincipal": { "AWS": "arn:aws:iam::1:user/ann" },
            "NotAction": ["s3:getobject", "s3:PutBucketCors"], "NotResource": "arn:aws:s3:::b/tmp/*",
            "Condition": { "NumericLessThan": { "s3:max-keys": 5 } },
        });
        assert_eq!(
            of(&statement),
            "Everyone except the user ann of account 1 may not do anything except download objects and call \
             s3:PutBucketCors. This applies to everything except objects in b that match “tmp/*”, but only if \
             s3:max-keys NumericLessThan 5."
        );
    }

    #[test]
    fn a_star_among_principals_is_anybody() {
        let statement =
            json!({ "Effect": "Allow", "Principal": { "AWS": ["1", "*"] }, "Action": "*", "Resource": "*" });
        assert_eq!(of(&statement), "Anyone, including anonymous users, may do everything. This applies to everything.");
    }
}
