//! Users of an OIDC provider or an LDAP directory. They have no stored document, and their sessions refer to managed
//! policies.

use std::collections::{BTreeMap, BTreeSet};

use meta::level::FeatureLevel;

use crate::error::{Error, Result};
use crate::name::{self, fold};
use crate::provision_grant::{has_denial, has_effect};
use crate::record::PolicyRecord;
use crate::session::Subject;
use crate::transaction::Transaction;
use crate::{managed, version};

/// The feature level required for session tokens of external users.
const LEVEL: FeatureLevel = 4;
/// Maximum number of policies per session of an external user. The session token must fit into an HTTP header.
const POLICIES_MAX: usize = 20;

/// Builds the session subject for the external user `name`. Names in `wanted` that match no policy are skipped, because
/// providers also list unrelated groups. The policies of an LDAP user must exist, because the operator has assigned
/// them. A name in `restrictions` permits no login, adds no permission, and loses no `Deny`.
pub(crate) fn subject(
    transaction: &Transaction<'_>,
    account: &str,
    name: String,
    wanted: &[String],
    restrictions: &[String],
) -> Result<Subject> {
    transaction.require_level(LEVEL)?;
    let has_level = transaction.require_level(version::EXTENDED_LEVEL).is_ok();
    let mut policies = BTreeMap::new();
    for policy in wanted.iter().filter(|policy| name::check("policy", policy, 128).is_ok()) {
        let is_selectable = |found: &Named| {
            managed::all().find(|builtin| builtin.id == found.id).is_none_or(|builtin| {
                let is_named = builtin.dialect.is_amazon() || builtin.name == policy;
                is_named && (has_level || !builtin.is_extended())
            })
        };
        let found = find(transaction, account, policy)?.filter(is_selectable);
        policies.extend(found.map(|found| (fold(policy), found.id)));
    }
    if let Some(missing) = wanted.iter().find(|it| name.starts_with("ldap:") && !policies.contains_key(&fold(it))) {
        return Err(Error::Validation(format!(
            "--ldap-group-policy gives the policy {missing} to one of the user's groups, but no policy has that name."
        )));
    }
    if policies.is_empty() {
        return Err(Error::no_such("policy", &wanted.join(", ")));
    }
    let mut unassigned = BTreeSet::new();
    for policy in restrictions.iter().filter(|policy| name::check("policy", policy, 128).is_ok()) {
        let own = transaction.find::<PolicyRecord>(account, &fold(policy))?;
        let Some(own) = own.filter(|_| !policies.contains_key(&fold(policy))) else { continue };
        let document = own.versions.get(&own.default).map_or("", |version| &version.text.document).as_bytes();
        if !has_denial(document) {
            continue;
        }
        if may_grant(document) {
            return Err(Error::Validation(format!(
                "The policy {policy} has a Deny statement and is named like one of the user's groups, but no \
                 --ldap-group-policy names that group."
            )));
        }
        policies.insert(fold(policy), own.id);
        unassigned.insert(fold(policy));
    }
    if POLICIES_MAX < policies.len() {
        return Err(Error::LimitExceeded { what: "PoliciesPerSession", limit: POLICIES_MAX });
    }
    Ok(Subject::External { name, policies, unassigned })
}

/// Returns whether a policy document has a statement other than a `Deny`, or is unreadable.
pub(crate) fn may_grant(document: &[u8]) -> bool {
    has_effect(document, |effect| effect != "Deny")
}

/// The ARN and unique ID of a managed policy.
pub(crate) struct Named {
    pub(crate) arn: String,
    pub(crate) id: String,
}

/// Looks up a managed policy by name. The account's own policy takes precedence over a built-in one.
pub(crate) fn find(transaction: &Transaction<'_>, account: &str, name: &str) -> Result<Option<Named>> {
    if let Some(own) = transaction.find::<PolicyRecord>(account, &fold(name))? {
        return Ok(Some(Named { arn: crate::arn::of(account, "policy", &own.path, &own.name), id: own.id }));
    }
    let builtin = managed::all().find(|builtin| builtin.name.eq_ignore_ascii_case(name));
    Ok(builtin.map(|builtin| Named { arn: managed::arn(builtin), id: builtin.id.to_owned() }))
}
