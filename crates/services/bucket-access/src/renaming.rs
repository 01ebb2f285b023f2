//! Rewrites a policy for a bucket of another name. Wildcards in the bucket names of its resources are removed first.

use std::collections::BTreeSet;

use serde_json::Value as Json;
use store::bucket::SNAPSHOT_SEPARATOR;

const ARN_PREFIX: &str = "arn:aws:s3:::";

/// Rewrites the policy of the bucket `source`, so that it has the same meaning for the bucket `target`.
pub fn renamed_policy(text: &str, source: &str, target: &str) -> String {
    let arn = |name: &str, end: &str| format!("arn:aws:s3:::{name}{end}");
    let ends = ["\"", "/", "\\/", SNAPSHOT_SEPARATOR];
    let rename = |text: String, end| text.replace(&arn(source, end), &arn(target, end));
    let expanded = if source == target { None } else { expand(text, source) };
    ends.into_iter().fold(expanded.unwrap_or_else(|| text.to_owned()), rename)
}

/// Returns an equivalent policy of `bucket` whose resources all begin with its name, or `None` if they already do.
fn expand(text: &str, bucket: &str) -> Option<String> {
    let (mut policy, mut is_changed) = (serde_json::from_str::<Json>(text).ok()?, false);
    let mut statements = take_list(policy.get_mut("Statement")?);
    let fields = statements.iter_mut().filter_map(Json::as_object_mut).flatten();
    for (_, slot) in fields.filter(|(name, _)| matches!(name.as_str(), "Resource" | "NotResource")) {
        let mut resources = Vec::new();
        for resource in take_list(slot) {
            let pattern = resource.as_str()?.strip_prefix(ARN_PREFIX)?;
            let is_literal = pattern.split('/').next() == Some(bucket);
            let names = if is_literal { vec![pattern.to_owned()] } else { in_bucket(pattern, bucket) };
            resources.extend(names.iter().map(|name| format!("{ARN_PREFIX}{name}")));
            is_changed |= !is_literal;
        }
        *slot = resources.into();
    }
    policy["Statement"] = statements.into();
    is_changed.then(|| policy.to_string())
}

/// Takes a policy field that is either one value or a list, and returns it as a list.
fn take_list(slot: &mut Json) -> Vec<Json> {
    match slot.take() {
        Json::Array(all) => all,
        one => vec![one],
    }
}

/// Returns patterns that start with `bucket` and together match the same resources of that bucket as `pattern`.
fn in_bucket(pattern: &str, bucket: &str) -> Vec<String> {
    let itself = remainders(pattern, bucket).contains("").then(|| bucket.to_owned());
    let keys = remainders(pattern, &format!("{bucket}/"));
    // Drop redundant key patterns: `*rest` already matches what `rest` matches, and an empty pattern matches no key.
    let needed = keys.iter().filter(|rest| !rest.is_empty() && !keys.contains(format!("*{rest}").as_str()));
    itself.into_iter().chain(needed.map(|rest| format!("{bucket}/{rest}"))).collect()
}

/// Returns each suffix of `pattern` that can remain after it has matched `text`. A `*` also matches slashes.
fn remainders<'a>(pattern: &'a str, text: &str) -> BTreeSet<&'a str> {
    let with_empty_stars = |rest: &'a str| [rest, rest.trim_start_matches('*')];
    let mut rests = BTreeSet::from(with_empty_stars(pattern));
    for character in text.chars() {
        let step = |rest: &'a str| if rest.starts_with('*') { Some(rest) } else { rest.strip_prefix(['?', character]) };
        rests = rests.into_iter().filter_map(step).flat_map(with_empty_stars).collect();
    }
    rests
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_keep_their_reach_into_the_keys() {
        for (pattern, expected) in [
            ("pay*", &["payroll", "payroll/*"][..]),
            ("*", &["payroll", "payroll/*"]),
            ("payrol?", &["payroll"]),
            ("p?yroll/a/*", &["payroll/a/*"]),
            ("pay*/secret", &["payroll/*/secret", "payroll/secret"]),
            ("*roll", &["payroll", "payroll/*roll"]),
        ] {
            assert_eq!(in_bucket(pattern, "payroll"), expected, "{pattern}");
        }
    }
}
