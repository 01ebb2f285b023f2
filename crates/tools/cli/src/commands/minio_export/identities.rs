//! Converts MinIO's IAM export to Stonecrop identities.
//!
//! A user becomes a user with one access key of the same name. A service account becomes an additional key of its
//! parent, with its own policy.

use std::collections::{BTreeMap, BTreeSet};

use admin_wire::imports::Identity;
use s3_wire::timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Archive, Error, Result};

/// The policy of a service account that inherits the permissions of MinIO's root user.
const ROOT_POLICY: &str = concat!(
    r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["admin:*"]},"#,
    r#"{"Effect":"Allow","Action":["s3:*"],"Resource":["arn:aws:s3:::*"]}]}"#,
);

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
    name: Option<String>,
    description: Option<String>,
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
        for (name, policy) in &export.policies {
            own.entries.push((name.clone(), Identity::Policy { document: policy.to_string(), minio: true }));
        }
        for (name, Group { status, .. }) in &export.groups {
            let policies = export.mapped(export.of_groups.get(name));
            own.entries.push((name.clone(), Identity::Group { policies, disabled: !is_on(status) }));
        }
        export.users.iter().for_each(|(name, user)| own.add_user(&export, name, user));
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

    fn add_user(&mut self, export: &Export, id: &str, user: &User) {
        let (policies, groups) = (export.mapped(export.of_users.get(id)), export.groups_of(id));
        let disabled = !is_on(&user.status);
        self.entries.push((id.to_owned(), Identity::User { policies, groups, boundary: None, disabled }));
        let (user, secret_key) = (Some(id.to_owned()), user.secret_key.clone());
        let (expires, policy, name, description) = Default::default();
        let key = Identity::Key { user, secret_key, active: true, expires, policy, name, description };
        self.entries.push((id.to_owned(), key));
    }

    fn add_service_account(
        &mut self,
        export: &Export,
        id: &str,
        account: ServiceAccount,
        root: Option<&str>,
    ) -> std::result::Result<(), &'static str> {
        let ServiceAccount { parent, secret_key, status, session_policy, expiration, name, description } = account;
        let owner = export.users.get(&parent);
        if owner.is_none() && root != Some(&parent) {
            return Err(
                "its parent is neither a user in the export nor the root user who runs the import (the keys of \
                 MinIO's root need the same MINIO_ROOT_USER)",
            );
        }
        // In MinIO, an expiration in the year 1 or on 1970-01-01 means that the access key never expires.
        let expiration = expiration.filter(|date| !date.starts_with("0001-") && !date.starts_with("1970-01-01"));
        let expires =
            expiration.map(|date| timestamp::parse_rfc_3339(&date).ok_or("its expiration is not a valid date"));
        let expires = expires.transpose()?.map(|expires| expires.0);
        // MinIO exports an inherited policy as null, or as a document whose elements are all empty.
        let is_empty = |value: &Value| value.is_null() || value == "";
        let inherits = session_policy.as_object().map_or(session_policy.is_null(), |it| it.values().all(is_empty));
        let policy =
            if inherits { owner.is_none().then(|| ROOT_POLICY.to_owned()) } else { Some(session_policy.to_string()) };
        let [name, description] = [name, description].map(|text| text.filter(|text| !text.is_empty()));
        let (user, active) = (owner.map(|_| parent), is_on(&status));
        let key = Identity::Key { user, secret_key, active, expires, policy, name, description };
        self.entries.push((id.to_owned(), key));
        Ok(())
    }
}

impl Export {
    /// Returns the names of the policies that MinIO has attached to a user or group, without those of removed policies.
    fn mapped(&self, mapping: Option<&Mapping>) -> BTreeSet<String> {
        let names = mapping.into_iter().flat_map(|mapping| mapping.policy.split(',')).map(str::trim);
        names.filter(|name| self.policies.contains_key(*name)).map(str::to_owned).collect()
    }

    fn groups_of(&self, user: &str) -> BTreeSet<String> {
        let has_user = |group: &Group| group.members.as_ref().is_some_and(|members| members.contains(user));
        self.groups.iter().filter(|(_, group)| has_user(group)).map(|(name, _)| name.clone()).collect()
    }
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
