//! [`Identities`]: the objects below `.minio.sys/config/iam`, in the form of MinIO's IAM export.
//!
//! Invariant: no identity gains a permission through an omission. An unreadable object might contain a denial, so each
//! identity that it could restrict is omitted whole.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use crate::static_key::binary;
use crate::{Finding, FindingKind, Result, SYSTEM_DIRECTORY, Volume, configuration, revocations};

const FOLDER: &str = "config/iam/";

/// The policies, users, groups and service accounts of a volume.
pub struct Identities {
    /// The files of the export, such as `iam-assets/users.json`. They contain secret keys, but no times of changes.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The omitted identities, the sessions, and the omissions of the server's configuration.
    pub findings: Vec<Finding>,
}

/// The entries of one file of the export, by name. An unreadable entry is `None`.
type Table = BTreeMap<String, Option<Value>>;

impl Volume {
    /// Reads the identities, and checks the server's configuration.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Key`] if they are encrypted and the key is missing or wrong; the errors of [`Volume::keys`].
    pub fn identities(&self) -> Result<Identities> {
        let configuration = self.system_json("config/config.json")?;
        let mut findings = configuration.as_ref().map(configuration::findings).unwrap_or_default();
        let mut objects = BTreeMap::new();
        for key in self.system_keys(FOLDER) {
            let key = key?;
            let name = key.name.strip_prefix(FOLDER).unwrap_or(&key.name);
            if let Some(session) = name.strip_prefix("sts/") {
                let subject = format!("key {}", session.trim_end_matches("/identity.json"));
                findings.push(Finding::new(FindingKind::Session, subject, "temporary credentials are not converted"));
            } else if key.findings.iter().any(|finding| finding.kind.is_omission()) {
                objects.insert(name.to_owned(), Value::Null);
            } else if !key.versions.is_empty() {
                objects.extend(self.system_json(&key.name)?.map(|object| (name.to_owned(), object)));
            }
        }
        Ok(Identities::new(objects, findings))
    }
}

impl Identities {
    /// Reshapes `objects`, whose names are relative to [`FOLDER`].
    fn new(mut objects: BTreeMap<String, Value>, findings: Vec<Finding>) -> Self {
        revocations::apply(&mut objects);
        let mut table = |prefix, suffix, reshape: fn(&Value) -> Option<Value>| {
            let mut table = Table::new();
            objects.retain(|path, object| {
                let name = path.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
                table.extend(name.map(|name| (name.to_owned(), reshape(object))));
                name.is_none()
            });
            table
        };
        let mut policies = built_in_policies();
        policies.extend(table("policies/", "/policy.json", policy));
        let mut users = table("users/", "/identity.json", user);
        let mut groups = table("groups/", "/members.json", group);
        let mut accounts = table("service-accounts/", "/identity.json", service_account);
        let mut of_users = table("policydb/users/", ".json", mapping);
        let mut of_groups = table("policydb/groups/", ".json", mapping);
        let of_external = table("policydb/sts-users/", ".json", mapping);

        let mut own = Self { files: BTreeMap::new(), findings };
        for path in objects.keys().filter(|path| *path != "format.json") {
            own.report(format!("{SYSTEM_DIRECTORY}/{FOLDER}{path}"), "the kind of this identity record is unknown");
        }
        // The omitted groups that might deny something. Any user might belong to one whose record is unreadable.
        let mut restricting = Table::new();
        for (name, group) in &groups {
            let attached = attached(&policies, of_groups.get(name));
            if attached.is_none_or(|attached| group.is_none() && attached.into_iter().any(has_denial)) {
                restricting.insert(name.clone(), group.clone());
            }
        }
        let unknown_policies = |mappings: &Table, name: &str| {
            attached(&policies, mappings.get(name)).is_none().then(|| "its policies are unreadable".to_owned())
        };
        own.export("group", "groups", &mut groups, |name, _| unknown_policies(&of_groups, name));
        own.export("user", "users", &mut users, |name, _| {
            let has_user = |group: &Value| elements(&group["members"]).any(|member| member == name);
            let group = restricting.iter().find(|(_, group)| group.as_ref().is_none_or(has_user));
            let reason = group.map(|(group, _)| format!("the omitted group {group} might restrict it"));
            reason.or_else(|| unknown_policies(&of_users, name))
        });
        own.export("key", "svcaccts", &mut accounts, |_, account| {
            is_omitted(&users, account["parent"].as_str()?).then(|| "its user is omitted".to_owned())
        });
        of_users.retain(|name, _| !is_omitted(&users, name));
        of_groups.retain(|name, _| !is_omitted(&groups, name));
        for (kind, file, mut table) in [
            ("policy", "policies", policies),
            ("policies of user", "user_mappings", of_users),
            ("policies of group", "group_mappings", of_groups),
            ("policies of external user", "stsuser_mappings", of_external),
        ] {
            own.export(kind, file, &mut table, |_, _| None);
        }
        own
    }

    /// Adds `table` as a file. Omits and reports each entry that is unreadable, or for which `check` has a reason.
    fn export(&mut self, kind: &str, file: &str, table: &mut Table, check: impl Fn(&str, &Value) -> Option<String>) {
        for (name, entry) in &mut *table {
            let unreadable = || Some("its record is unreadable".to_owned());
            if let Some(reason) = entry.as_ref().map_or_else(unreadable, |entry| check(name, entry)) {
                self.report(format!("{kind} {name}"), &reason);
                *entry = None;
            }
        }
        let kept = Value::from_iter(table.iter().filter_map(|(name, entry)| Some((name, entry.clone()?))));
        self.files.insert(format!("iam-assets/{file}.json"), kept.to_string().into_bytes());
    }

    fn report(&mut self, subject: String, reason: &str) {
        self.findings.push(Finding::new(FindingKind::Identity, subject, reason));
    }
}

fn is_omitted(table: &Table, name: &str) -> bool {
    table.get(name).is_some_and(Option::is_none)
}

/// Returns the existing policies that `mapping` names, or `None` if it or one of them is unreadable.
fn attached<'a>(policies: &'a Table, mapping: Option<&Option<Value>>) -> Option<Vec<&'a Value>> {
    let Some(mapping) = mapping else { return Some(Vec::new()) };
    let names = mapping.as_ref()?["policy"].as_str()?.split(',');
    names.filter_map(|name| policies.get(name.trim())).map(Option::as_ref).collect()
}

fn has_denial(policy: &Value) -> bool {
    policy["Statement"].as_array().is_none_or(|statements| statements.iter().any(|it| it["Effect"] != "Allow"))
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Early releases store the bare document.
fn policy(object: &Value) -> Option<Value> {
    let bare = object["Statement"].is_array().then_some(object);
    object.get("Policy").filter(|policy| policy.is_object()).or(bare).cloned()
}

fn mapping(object: &Value) -> Option<Value> {
    Some(json!({"policy": object["policy"].as_str()?}))
}

fn group(object: &Value) -> Option<Value> {
    let members: Option<BTreeSet<String>> = serde_json::from_value(object["members"].clone()).ok()?;
    Some(json!({"members": members, "status": object["status"].as_str()?}))
}

fn user(object: &Value) -> Option<Value> {
    let credentials = &object["credentials"];
    let status = match credentials["status"].as_str()? {
        "on" | "enabled" => "enabled",
        "off" | "disabled" => "disabled",
        _ => return None,
    };
    Some(json!({"secretKey": credentials["secretKey"].as_str()?, "status": status}))
}

/// Returns the claims of a service account's session token, which is a JWT.
pub(crate) fn claims(account: &Value) -> Option<Value> {
    let token = account["credentials"]["sessionToken"].as_str()?;
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

/// Reshapes a service account. Its policy is only in its claims.
fn service_account(object: &Value) -> Option<Value> {
    let text = |name: &str| object["credentials"][name].as_str();
    let claims = claims(object)?;
    let policy = match claims["sa-policy"].as_str()? {
        "inherited-policy" => Value::Null,
        "embedded-policy" => Value::Object(serde_json::from_slice(&binary::<Vec<u8>>(&claims["sessionPolicy"])?).ok()?),
        _ => return None,
    };
    Some(json!({
        "description": text("description").unwrap_or_default(),
        "expiration": text("expiration")?,
        "name": text("name").unwrap_or_default(),
        "parent": text("parentUser").filter(|parent| claims["parent"] == *parent)?,
        "secretKey": text("secretKey")?,
        "sessionPolicy": policy,
        "status": text("status")?,
    }))
}

/// Returns the policies that MinIO exports although they have no object. An object of the same name replaces one.
fn built_in_policies() -> Table {
    let allow = |actions: &[&str]| json!({"Action": actions, "Effect": "Allow", "Resource": ["arn:aws:s3:::*"]});
    let allow_service = |action| json!({"Action": [action], "Effect": "Allow"});
    let diagnostics = [
        "admin:BandwidthMonitor",
        "admin:ConsoleLog",
        "admin:OBDInfo",
        "admin:Profiling",
        "admin:Prometheus",
        "admin:ServerInfo",
        "admin:ServerTrace",
        "admin:TopLocksInfo",
    ];
    let statements = [
        ("consoleAdmin", vec![allow_service("admin:*"), allow_service("kms:*"), allow(&["s3:*"])]),
        ("diagnostics", vec![allow(&diagnostics)]),
        ("readonly", vec![allow(&["s3:GetBucketLocation", "s3:GetObject"])]),
        ("readwrite", vec![allow(&["s3:*"])]),
        ("writeonly", vec![allow(&["s3:PutObject"])]),
    ];
    statements.map(|(name, list)| (name.to_owned(), Some(json!({"Statement": list, "Version": "2012-10-17"})))).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(claims: &Value) -> Value {
        let token = format!("e30.{}.", URL_SAFE_NO_PAD.encode(claims.to_string()));
        json!({"credentials": {
            "secretKey": "secret", "status": "on", "parentUser": "bob", "sessionToken": token,
            "expiration": "1970-01-01T00:00:00Z",
        }})
    }

    /// Replaces one object. Returns the subjects of the omissions, after checking that the export lacks exactly those.
    fn omitted(path: &str, object: Value) -> String {
        let user = json!({"credentials": {"secretKey": "secret", "status": "on"}});
        let mut objects = json!({
            "users/alice/identity.json": user,
            "users/bob/identity.json": user,
            "groups/interns/members.json": {"status": "enabled", "members": ["bob"]},
            "groups/staff/members.json": {"status": "enabled", "members": ["alice", "bob"]},
            "policies/deny/policy.json": {"Policy": {"Statement": [{"Effect": "Deny"}]}},
            "policydb/groups/interns.json": {"policy": "removed, deny"},
            "policydb/groups/staff.json": {"policy": "readwrite"},
            "policydb/users/alice.json": {"policy": "readonly"},
            "service-accounts/job/identity.json": account(&json!({"parent": "bob", "sa-policy": "inherited-policy"})),
        });
        objects[path] = object;
        let Identities { files, findings } = Identities::new(serde_json::from_value(objects).unwrap(), Vec::new());
        let subjects = Vec::from_iter(findings.into_iter().map(|finding| finding.subject)).join(", ");
        for (file, name) in [("users", "alice"), ("users", "bob"), ("groups", "interns"), ("svcaccts", "job")] {
            let exported: Value = serde_json::from_slice(&files[&format!("iam-assets/{file}.json")]).unwrap();
            assert_eq!(exported.get(name).is_none(), subjects.contains(name), "{name} after a change of {path}");
        }
        subjects
    }

    #[test]
    fn an_unreadable_object_omits_each_identity_that_it_could_restrict() {
        for (path, expected) in [
            ("format.json", ""),
            ("users/bob/identity.json", "user bob, key job"),
            ("policydb/users/alice.json", "user alice"),
            ("policies/readonly/policy.json", "user alice, policy readonly"),
            ("policies/deny/policy.json", "group interns, user bob, key job, policy deny"),
            ("policydb/groups/interns.json", "group interns, user bob, key job"),
            ("groups/interns/members.json", "group interns, user alice, user bob, key job"),
            ("groups/staff/members.json", "group staff"),
            ("roles/new.json", ".minio.sys/config/iam/roles/new.json"),
        ] {
            assert_eq!(omitted(path, Value::Null), expected, "{path}");
        }
    }

    #[test]
    fn a_service_account_with_an_unclear_token_does_not_inherit() {
        for claims in [
            json!({"parent": "bob"}),
            json!({"parent": "bob", "sa-policy": "embedded-policy"}),
            json!({"parent": "bob", "sa-policy": "embedded-policy", "sessionPolicy": "bnVsbA=="}),
            json!({"parent": "alice", "sa-policy": "inherited-policy"}),
        ] {
            assert_eq!(omitted("service-accounts/job/identity.json", account(&claims)), "key job", "{claims}");
        }
    }
}
