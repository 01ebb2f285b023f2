//! Converts MinIO's IAM export to Stonecrop identities.
//!
//! A user becomes a user with one access key of the same name. A service account becomes an additional key of its
//! parent. A service account that has its own policy, or belongs to the root user, becomes a separate user instead.
//! That user has the parent's policies, and the account's own policy as its permissions boundary.

use std::collections::{BTreeMap, BTreeSet};

use admin_wire::imports::Identity;
use s3_wire::timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::policy::{self, Translated};
use super::{Archive, Error, Result};

/// The name of the policy that represents the permissions of MinIO's root user.
const ROOT_POLICY: &str = "minio-root";

/// The result of translating a MinIO IAM export into Stonecrop identities.
#[derive(Default)]
pub(crate) struct Identities {
    /// The identities to create, with their names, in dependency order. An identity must not be created if one of its
    /// dependencies is missing.
    pub(crate) entries: Vec<(String, Identity)>,
    /// The identities and policies of the export that cannot be imported unchanged.
    pub(crate) remarks: Vec<Remark>,
}

/// A note about an identity or policy of a MinIO export that cannot be imported unchanged.
pub(crate) struct Remark {
    /// The identity or policy that cannot be imported unchanged, such as `policy readers`.
    pub(crate) subject: String,
    /// The part that the import omits, and the reason.
    pub(crate) text: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct User {
    secret_key: String,
    status: String,
}

#[derive(Deserialize)]
struct Group {
    status: String,
    members: Option<BTreeSet<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ServiceAccount {
    parent: String,
    secret_key: String,
    status: String,
    #[serde(default)]
    session_policy: Value,
    expiration: Option<String>,
}

#[derive(Deserialize)]
struct Mapping {
    /// A comma-separated list of policy names.
    policy: String,
}

/// The parsed files of a MinIO IAM export.
struct Export {
    policies: BTreeMap<String, Value>,
    users: BTreeMap<String, User>,
    groups: BTreeMap<String, Group>,
    of_users: BTreeMap<String, Mapping>,
    of_groups: BTreeMap<String, Mapping>,
}

impl Identities {
    /// Reads a MinIO IAM export. `caller` is an access key of the migration source. If it belongs to no user, it is
    /// assumed to be the root key.
    ///
    /// # Errors
    ///
    /// Returns [`Error::Missing`] or [`Error::Malformed`] if a file is absent or invalid.
    pub(crate) fn read(archive: &Archive, caller: Option<&str>) -> Result<Self> {
        let export = Export {
            policies: asset(archive, "policies")?,
            users: asset(archive, "users")?,
            groups: asset(archive, "groups")?,
            of_users: asset(archive, "user_mappings")?,
            of_groups: asset(archive, "group_mappings")?,
        };
        let mut own = Self::default();
        export.policies.iter().for_each(|(name, policy)| own.add_policy(name, policy));
        for name in export.groups.keys() {
            own.entries.push((name.clone(), Identity::Group { policies: export.policies_of_group(name) }));
        }
        for (name, User { secret_key, .. }) in &export.users {
            let (policies, groups) = (export.mapped(export.of_users.get(name)), export.groups_of(name));
            own.entries.push((name.clone(), Identity::User { policies, groups, boundary: None }));
            let (user, secret_key, active) = (name.clone(), secret_key.clone(), export.is_enabled(name));
            if let Some(group) = export.disabled_group_of(name) {
                own.remark("user", name, format!("its keys are inactive, because its group {group} is disabled"));
            }
            own.entries.push((name.clone(), Identity::Key { user, secret_key, active, expires: None }));
        }
        for (name, account) in asset(archive, "svcaccts")? {
            if let Err(text) = own.add_service_account(&export, &name, account, caller) {
                own.remark("key", &name, format!("skipped: {text}"));
            }
        }
        let foreign: Option<BTreeMap<String, Value>> = archive.json("iam-assets/stsuser_mappings.json")?;
        let mapped = BTreeSet::from_iter(foreign.iter().flat_map(BTreeMap::keys).chain(export.of_users.keys()));
        for name in mapped.into_iter().filter(|name| !export.users.contains_key(*name)) {
            own.remark("user", name, "skipped: the user belongs to another identity provider".to_owned());
        }
        for name in export.of_groups.keys().filter(|name| !export.groups.contains_key(*name)) {
            own.remark("group", name, "skipped: the group belongs to another identity provider".to_owned());
        }
        Ok(own)
    }

    fn remark(&mut self, kind: &str, name: &str, text: String) {
        self.remarks.push(Remark { subject: format!("{kind} {name}"), text });
    }

    fn add_policy(&mut self, name: &str, policy: &Value) {
        match policy::translate(policy) {
            Ok(Translated { document, left_out }) => {
                self.entries.push((name.to_owned(), Identity::Policy { document }));
                for unknown in left_out {
                    self.remark("policy", name, format!("allows less: {unknown} is not imported"));
                }
            }
            Err(reason) => self.remark("policy", name, format!("skipped: {reason}")),
        }
    }

    fn add_service_account(
        &mut self,
        export: &Export,
        name: &str,
        account: ServiceAccount,
        root: Option<&str>,
    ) -> std::result::Result<(), &'static str> {
        let ServiceAccount { parent, secret_key, status, session_policy, expiration } = account;
        let owner = export.users.get(&parent);
        if owner.is_none() && root != Some(&parent) {
            return Err("its parent is neither a user in the export nor the root user who runs the import");
        }
        // In MinIO, an expiration in the year 1 or on 1970-01-01 means that the access key never expires.
        let expiration = expiration.filter(|date| !date.starts_with("0001-") && !date.starts_with("1970-01-01"));
        let expires =
            expiration.map(|date| timestamp::parse_rfc_3339(&date).ok_or("its expiration is not a valid date"));
        let expires = expires.transpose()?.map(|expires| expires.0);
        let is_limited = !policy::list(&session_policy["Statement"]).is_empty()
            || session_policy["Version"].as_str().is_some_and(|version| !version.is_empty());
        let is_parent_enabled = owner.is_none() || export.is_enabled(&parent);
        let user = if is_limited || owner.is_none() {
            self.add_deputy(export, name, &parent, is_limited.then_some(&session_policy))?;
            name.to_owned()
        } else {
            parent
        };
        let active = is_on(&status) && is_parent_enabled;
        self.entries.push((name.to_owned(), Identity::Key { user, secret_key, active, expires }));
        Ok(())
    }

    /// Adds a user that has the permissions of `parent`, with `limit` as its permissions boundary.
    fn add_deputy(
        &mut self,
        export: &Export,
        name: &str,
        parent: &str,
        limit: Option<&Value>,
    ) -> std::result::Result<(), &'static str> {
        let mut add = |name: String, policy: &Value| {
            if export.policies.contains_key(&name) {
                return Err("the name for its policy is already in use");
            }
            self.add_policy(&name, policy);
            Ok(name)
        };
        let mut policies = BTreeSet::new();
        if !export.users.contains_key(parent) {
            let all = json!({"Statement": {"Effect": "Allow", "Action": "s3:*", "Resource": "arn:aws:s3:::*"}});
            policies.insert(add(ROOT_POLICY.to_owned(), &all)?);
        }
        let of_groups = export.groups_of(parent).into_iter().flat_map(|group| export.policies_of_group(&group));
        for inherited in of_groups.chain(export.mapped(export.of_users.get(parent))) {
            let personal = for_user(&export.policies[&inherited], parent)?;
            let is_same = personal == export.policies[&inherited];
            policies.insert(if is_same { inherited } else { add(format!("{inherited}@{parent}"), &personal)? });
        }
        let boundary = limit.map(|limit| add(format!("boundary={name}"), &for_user(limit, parent)?)).transpose()?;
        self.entries.push((name.to_owned(), Identity::User { policies, groups: BTreeSet::new(), boundary }));
        Ok(())
    }
}

impl Export {
    /// Returns the names of the policies that MinIO has attached to a user or group, without those of removed policies.
    fn mapped(&self, mapping: Option<&Mapping>) -> BTreeSet<String> {
        let names = mapping.into_iter().flat_map(|mapping| mapping.policy.split(',')).map(str::trim);
        names.filter(|name| self.policies.contains_key(*name)).map(str::to_owned).collect()
    }

    fn policies_of_group(&self, group: &str) -> BTreeSet<String> {
        self.mapped(self.of_groups.get(group))
    }

    /// Returns whether a user is enabled. MinIO denies all requests of the members of a disabled group (`policyDBGet`
    /// in its `cmd/iam-store.go`).
    fn is_enabled(&self, user: &str) -> bool {
        is_on(&self.users[user].status) && self.disabled_group_of(user).is_none()
    }

    fn disabled_group_of(&self, user: &str) -> Option<String> {
        self.groups_of(user).into_iter().find(|group| !is_on(&self.groups[group].status))
    }

    fn groups_of(&self, user: &str) -> BTreeSet<String> {
        let has_user = |group: &Group| group.members.as_ref().is_some_and(|members| members.contains(user));
        self.groups.iter().filter(|(_, group)| has_user(group)).map(|(name, _)| name.clone()).collect()
    }
}

/// Substitutes `user` for `${aws:username}`, so that the policy has the same effect for a user with another name.
fn for_user(policy: &Value, user: &str) -> std::result::Result<Value, &'static str> {
    let mut text = policy.to_string();
    if !user.contains(['"', '\\', '*', '?', '$']) {
        text = text.replace("${aws:username}", user);
    }
    let personal = serde_json::from_str(&text).ok().filter(|_| !text.to_lowercase().contains("aws:username"));
    personal.ok_or("it has its own policy and a condition on its parent's name")
}

/// Reads one file of the IAM export. A missing file is an error, because it might contain denials.
fn asset<T: DeserializeOwned>(archive: &Archive, name: &str) -> Result<BTreeMap<String, T>> {
    let file = format!("iam-assets/{name}.json");
    let found: Option<Option<_>> = archive.json(&file)?;
    found.map(Option::unwrap_or_default).ok_or(Error::Missing { file })
}

fn is_on(status: &str) -> bool {
    matches!(status, "enabled" | "on")
}
