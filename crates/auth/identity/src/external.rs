//! Users of an OIDC provider or an LDAP directory. They have no stored document, and their sessions refer to managed
//! policies.

use std::collections::BTreeMap;

use meta::level::FeatureLevel;

use crate::error::{Error, Result};
use crate::name::{self, fold};
use crate::record::PolicyRecord;
use crate::session::Subject;
use crate::transaction::Transaction;
use crate::{managed, version};

/// The feature level required for session tokens of external users.
const LEVEL: FeatureLevel = 4;
/// Maximum number of policies per session of an external user. The session token must fit into an HTTP header.
const POLICIES_MAX: usize = 20;

/// Builds the session subject for the external user `name`. Names in `wanted` that match no policy are skipped, because
/// providers also list unrelated groups.
pub(crate) fn subject(
    transaction: &Transaction<'_>,
    account: &str,
    name: String,
    wanted: &[String],
) -> Result<Subject> {
    transaction.require_level(LEVEL)?;
    let has_level = transaction.require_level(version::EXTENDED_LEVEL).is_ok();
    // The creator of an LDAP group chooses its name, so that name selects no built-in policy.
    let selects_builtins = !name.starts_with("ldap:");
    let mut policies = BTreeMap::new();
    for policy in wanted.iter().filter(|policy| name::check("policy", policy, 128).is_ok()) {
        let is_selectable = |found: &Named| {
            managed::all().find(|builtin| builtin.id == found.id).is_none_or(|builtin| {
                let is_named = builtin.dialect.is_amazon() || builtin.name == policy;
                selects_builtins && is_named && (has_level || !builtin.is_extended())
            })
        };
        let found = find(transaction, account, policy)?.filter(is_selectable);
        policies.extend(found.map(|found| (fold(policy), found.id)));
    }
    match policies.len() {
        0 => Err(Error::no_such("policy", &wanted.join(", "))),
        1..=POLICIES_MAX => Ok(Subject::External { name, policies }),
        _ => Err(Error::LimitExceeded { what: "PoliciesPerSession", limit: POLICIES_MAX }),
    }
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
