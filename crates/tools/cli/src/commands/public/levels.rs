//! The access levels of `mc anonymous`, in a bucket policy that any tool may have written.

use std::collections::BTreeSet;

use iam::{Action, ActionResource};
use s3_client::Scope;
use serde_json::Value;

use super::{Openness, WRITES, is_for_anybody, literal, policy_of, statements, texts};
use crate::Result;
use crate::services::place::Remote;

const ARN: &str = "arn:aws:s3:::";
const LIST: &str = "s3:ListBucket";
const READ: &str = "s3:GetObject";

/// Returns the level that `policy` sets for exactly the prefix of `target`.
pub(crate) fn level_of(policy: &Value, target: &Remote) -> Openness {
    level(policy, &target.bucket, &format!("{}*", literal(&target.key)))
}

/// Returns the key patterns below `target` for which `policy` has anonymous grants, with their levels.
pub(crate) fn levels(policy: &Value, target: &Remote) -> Vec<(String, Openness)> {
    let prefix = literal(&target.key);
    let below = key_patterns(policy, &target.bucket).into_iter().filter(|pattern| pattern.starts_with(&prefix));
    below.map(|pattern| (pattern.to_owned(), level(policy, &target.bucket, pattern))).collect()
}

/// Calls `report` for each object and folder in `scope` that is below a prefix with anonymous read access.
pub(crate) async fn for_each_link(
    bucket: &Remote,
    scope: Scope<'_>,
    report: &dyn Fn(&Remote) -> Result<()>,
) -> Result<()> {
    for prefix in readable_prefixes(&policy_of(bucket).await?, &bucket.bucket, scope.prefix) {
        let mut next = None;
        loop {
            let page = bucket.service.list(&bucket.bucket, Scope { prefix, ..scope }, next.as_ref()).await;
            let page = page.map_err(bucket.error())?;
            for key in page.objects.iter().map(|object| &object.key).chain(&page.folders) {
                report(&bucket.at(key))?;
            }
            next = page.next;
            if next.is_none() {
                break;
            }
        }
    }
    Ok(())
}

/// Removes the anonymous grants for exactly the prefix of `target`, so that a new level replaces the old one. MinIO's
/// tools merge the grants of several prefixes into one statement.
pub(super) fn withdraw(policy: &mut Value, target: &Remote) {
    let (bucket, pattern) = (format!("{ARN}{}", target.bucket), format!("{}*", literal(&target.key)));
    let objects = format!("{bucket}/{pattern}");
    let Some(statements) = policy["Statement"].as_array_mut() else { return };
    statements.retain_mut(|statement| {
        if !is_for_anybody(statement) {
            return true;
        }
        let is_unconditional = statement.get("Condition").is_none();
        let had_objects = texts(&statement["Resource"]).contains(&objects.as_str());
        if is_unconditional && !remove(statement, "/Resource", &[&objects]) {
            return false;
        }
        if texts(&statement["Resource"]) != [&bucket] {
            true
        } else if had_objects {
            !target.key.is_empty() && remove_object_actions(statement)
        } else if is_unconditional {
            !target.key.is_empty() || remove(statement, "/Action", &[LIST, "s3:ListBucketMultipartUploads"])
        } else {
            remove(statement, "/Condition/StringEquals/s3:prefix", &[&target.key])
                && remove(statement, "/Condition/StringLike/s3:prefix", &[&pattern])
        }
    });
}

/// Removes the actions that are invalid without an object resource. Returns `false` if no action remains.
fn remove_object_actions(statement: &mut Value) -> bool {
    let actions = statement["Action"].clone();
    let mut invalid = texts(&actions);
    invalid.retain(|name| Action::matching(name).iter().all(|action| action.resource() == ActionResource::Object));
    remove(statement, "/Action", &invalid)
}

/// Removes `values` from the list at `pointer`. Returns `false` if that leaves the list empty.
fn remove(statement: &mut Value, pointer: &str, values: &[&str]) -> bool {
    let Some(list) = statement.pointer_mut(pointer) else { return true };
    let (removed, kept): (Vec<_>, Vec<_>) = texts(list).into_iter().partition(|text| values.contains(text));
    if removed.is_empty() {
        return true;
    }
    let has_values = !kept.is_empty();
    *list = kept.into();
    has_values
}

fn level(policy: &Value, bucket: &str, pattern: &str) -> Openness {
    let objects = format!("{bucket}/{pattern}");
    let lists_prefix = |statement: &Value| {
        let prefixes = |operator| texts(&statement["Condition"][operator]["s3:prefix"]);
        prefixes("StringLike").contains(&pattern) || prefixes("StringEquals").contains(&pattern.trim_end_matches('*'))
    };
    let lists = allows(policy, LIST, bucket) || grants(policy, LIST, bucket).any(lists_prefix);
    let writes = WRITES.iter().filter(|action| allows(policy, action, &objects)).count();
    match (allows(policy, READ, &objects), lists) {
        (true, true) if writes == WRITES.len() => Openness::ReadWrite,
        (true, true) if writes == 0 => Openness::ReadOnly,
        (false, _) if writes == WRITES.len() => Openness::WriteOnly,
        _ => Openness::Private,
    }
}

/// Returns disjoint prefixes that cover the readable keys that start with `within`.
fn readable_prefixes<'a>(policy: &'a Value, bucket: &str, within: &'a str) -> Vec<&'a str> {
    let readable =
        key_patterns(policy, bucket).into_iter().filter(|it| allows(policy, READ, &format!("{bucket}/{it}")));
    let prefixes = readable.filter_map(|pattern| pattern.strip_suffix('*'));
    let narrowed = prefixes.map(|prefix| if within.starts_with(prefix) { within } else { prefix });
    let mut prefixes = Vec::from_iter(narrowed.filter(|prefix| prefix.starts_with(within)));
    prefixes.sort_unstable();
    prefixes.dedup_by(|longer, shorter| longer.starts_with(*shorter));
    prefixes
}

fn key_patterns<'a>(policy: &'a Value, bucket: &str) -> BTreeSet<&'a str> {
    let start = format!("{ARN}{bucket}/");
    let resources = statements(policy).filter(|it| is_for_anybody(it)).flat_map(|it| texts(&it["Resource"]));
    resources.filter_map(|resource| resource.strip_prefix(&start)).collect()
}

fn allows(policy: &Value, action: &str, resource: &str) -> bool {
    grants(policy, action, resource).any(|statement| statement.get("Condition").is_none())
}

/// Returns the statements that grant `action` on exactly `resource` to anonymous users.
fn grants<'a>(policy: &'a Value, action: &str, resource: &str) -> impl Iterator<Item = &'a Value> {
    let covers = move |it: &&str| it.strip_suffix('*').map_or(*it == action, |start| action.starts_with(start));
    statements(policy).filter(move |statement| {
        is_for_anybody(statement)
            && texts(&statement["Action"]).iter().any(covers)
            && texts(&statement["Resource"]).iter().any(|arn| arn.strip_prefix(ARN) == Some(resource))
    })
}
