//! Applies the deletion records of Silo, a fork of MinIO, to the objects below `.minio.sys/config/iam`.
//!
//! Silo replaces a deleted object with one that has `deleted`. A user or group that was ever deleted has the time of
//! that in `revokedBefore`. Memberships, policy mappings and service accounts from before that time can remain on the
//! drives, and grant nothing.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::identities::claims;

/// Go's zero time, which stands for an absent one.
const NEVER: &str = "0001-01-01T00:00:00";

/// A time as its seconds in UTC, and their fraction without trailing zeros. Both sort as text.
type Time = (String, String);

/// The past of a user or a group.
enum Past {
    Deleted,
    /// It was deleted at this time, and created again.
    Revoked(Time),
    Unreadable,
}

/// Removes what Silo treats as deleted. An object whose state cannot be determined becomes null, which is unreadable.
pub(crate) fn apply(objects: &mut BTreeMap<String, Value>) {
    let pasts = BTreeMap::from_iter(objects.iter().filter_map(|(path, it)| Some((path.clone(), Past::of(it)?))));
    let of_user = |name: &str| pasts.get(&format!("users/{name}/identity.json"));
    objects.retain(|path, object| {
        let mapped = |folder: &str| path.strip_prefix(folder)?.strip_suffix(".json");
        let is_kept = if object["deleted"] == true {
            Some(false)
        } else if object.is_null() {
            None
        } else if let Some(user) = mapped("policydb/users/").or(mapped("policydb/sts-users/")) {
            survives(of_user(user), &object["updatedAt"], Time::lt)
        } else if let Some(group) = mapped("policydb/groups/") {
            survives(pasts.get(&format!("groups/{group}/members.json")), &object["updatedAt"], Time::lt)
        } else if path.starts_with("service-accounts/") {
            // The token has the parent's `revokedBefore` from the time when it was issued.
            let parent = object["credentials"]["parentUser"].as_str().and_then(of_user);
            survives(parent, &claims(object).unwrap_or_default()["siloParentRevocation"], Time::le)
        } else if path.starts_with("groups/") {
            remove_members(object, |user| [of_user(user), pasts.get(path)]).map(|()| true)
        } else {
            Some(true)
        };
        if is_kept.is_none() {
            *object = Value::Null;
        }
        is_kept != Some(false)
    });
}

/// Removes each member whose grant is not newer than both `pasts`.
fn remove_members<'a>(group: &mut Value, pasts: impl Fn(&str) -> [Option<&'a Past>; 2]) -> Option<()> {
    let Some(members) = group["members"].as_array() else { return Some(()) };
    let mut kept = Vec::new();
    for member in members {
        let name = member.as_str()?;
        let [of_user, of_group] = pasts(name).map(|past| survives(past, &group["memberGrants"][name], Time::lt));
        if of_user? && of_group? {
            kept.push(member.clone());
        }
    }
    group["members"] = kept.into();
    Some(())
}

/// Returns whether a grant from the time `granted` applies, or `None` if a time is unreadable.
fn survives(past: Option<&Past>, granted: &Value, precedes: fn(&Time, &Time) -> bool) -> Option<bool> {
    match past {
        None => Some(true),
        Some(Past::Deleted) => Some(false),
        Some(Past::Revoked(revoked)) => Some(precedes(revoked, &time(granted)?)),
        Some(Past::Unreadable) => None,
    }
}

impl Past {
    /// Returns `None` if the object was never deleted.
    fn of(object: &Value) -> Option<Self> {
        if object["deleted"] == true {
            return Some(Self::Deleted);
        }
        match time(&object["revokedBefore"]) {
            Some(revoked) => (revoked.0 != NEVER).then_some(Self::Revoked(revoked)),
            None => Some(Self::Unreadable),
        }
    }
}

/// Parses a time in RFC 3339. Silo writes all of them in UTC.
fn time(value: &Value) -> Option<Time> {
    let text = if value.is_null() { NEVER } else { value.as_str()?.strip_suffix('Z')? };
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    (seconds.len() == NEVER.len()).then(|| (seconds.to_owned(), fraction.trim_end_matches('0').to_owned()))
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use serde_json::json;

    use super::*;

    const BEFORE: &str = "2026-11-01T10:00:00Z";
    const REVOKED: &str = "2026-11-01T10:00:00.5Z";
    const AFTER: &str = "2026-11-01T10:00:00.51Z";

    fn applied(objects: Value) -> BTreeMap<String, Value> {
        let mut objects = serde_json::from_value(objects).unwrap();
        apply(&mut objects);
        objects
    }

    fn account(parent: &str, issued: Option<&str>) -> Value {
        let claims = URL_SAFE_NO_PAD.encode(json!({"siloParentRevocation": issued}).to_string());
        json!({"credentials": {"parentUser": parent, "sessionToken": format!("e30.{claims}.")}})
    }

    #[test]
    fn only_grants_from_after_a_deletion_remain() {
        let grants = json!({"gone": AFTER, "again": REVOKED, "joined": AFTER, "steady": BEFORE});
        let members = json!(["gone", "again", "joined", "steady", "legacy"]);
        let objects = applied(json!({
            "users/gone/identity.json": {"deleted": true, "revokedBefore": REVOKED},
            "users/again/identity.json": {"revokedBefore": REVOKED},
            "users/joined/identity.json": {"revokedBefore": REVOKED},
            "users/steady/identity.json": {"revokedBefore": "0001-01-01T00:00:00Z"},
            "groups/old/members.json": {"members": members, "memberGrants": grants},
            "groups/new/members.json": {"members": members, "memberGrants": grants, "revokedBefore": REVOKED},
            "policies/gone/policy.json": {"deleted": true, "Policy": {}},
            "policydb/groups/new.json": {"updatedAt": BEFORE},
            "policydb/users/again.json": {"updatedAt": REVOKED},
            "policydb/users/gone.json": {"updatedAt": AFTER},
            "policydb/users/joined.json": {"updatedAt": AFTER},
            "policydb/users/steady.json": {"deleted": true, "policy": "readwrite"},
            "service-accounts/new/identity.json": account("again", Some(REVOKED)),
            "service-accounts/old/identity.json": account("again", None),
            "service-accounts/orphan/identity.json": account("gone", Some(REVOKED)),
        }));
        let others = objects.keys().filter(|path| !path.starts_with("groups/") && !path.starts_with("users/"));
        assert_eq!(Vec::from_iter(others), ["policydb/users/joined.json", "service-accounts/new/identity.json"]);
        assert!(!objects.contains_key("users/gone/identity.json"));
        assert_eq!(objects["groups/old/members.json"]["members"], json!(["joined", "steady", "legacy"]));
        assert_eq!(objects["groups/new/members.json"]["members"], json!(["joined"]));
    }

    #[test]
    fn an_unreadable_time_makes_a_grant_unreadable() {
        let objects = applied(json!({
            "users/ann/identity.json": {"revokedBefore": "yesterday"},
            "groups/staff/members.json": {"members": ["ann"]},
            "policydb/users/ann.json": {"updatedAt": AFTER},
        }));
        assert!(objects["groups/staff/members.json"].is_null() && objects["policydb/users/ann.json"].is_null());
    }
}
