//! Users of an identity provider or a directory, who have no document here: their sessions name managed policies.

use std::collections::BTreeMap;

use meta::level::Level;

use crate::error::{Error, Result};
use crate::managed;
use crate::name::{self, fold};
use crate::record::PolicyRecord;
use crate::session::Subject;
use crate::transaction::Transaction;

/// From which level on a token may be of such a user.
const LEVEL: Level = 4;
/// Most policies of one session: the token has to fit into a header.
const POLICIES_MAX: usize = 20;

/// The user called `name` with those of the `wanted` policies that exist: providers list groups of all kinds.
pub(crate) fn subject(
    transaction: &Transaction<'_>,
    account: &str,
    name: String,
    wanted: &[String],
) -> Result<Subject> {
    transaction.require_level(LEVEL)?;
    let mut policies = BTreeMap::new();
    for policy in wanted.iter().filter(|policy| name::check("policy", policy, 128).is_ok()) {
        policies.extend(find(transaction, account, policy)?.map(|found| (fold(policy), found.id)));
    }
    match policies.len() {
        0 => Err(Error::no_such("policy", &wanted.join(", "))),
        1..=POLICIES_MAX => Ok(Subject::External { name, policies }),
        _ => Err(Error::LimitExceeded { what: "PoliciesPerSession", limit: POLICIES_MAX }),
    }
}

/// A managed policy that was found by its name.
pub(crate) struct Named {
    pub(crate) arn: String,
    pub(crate) id: String,
}

/// The account's own policy of this name, or else the built-in one.
pub(crate) fn find(transaction: &Transaction<'_>, account: &str, name: &str) -> Result<Option<Named>> {
    if let Some(own) = transaction.find::<PolicyRecord>(account, &fold(name))? {
        return Ok(Some(Named { arn: crate::arn::of(account, "policy", &own.path, &own.name), id: own.id }));
    }
    let builtin = managed::ALL.iter().find(|builtin| builtin.name.eq_ignore_ascii_case(name));
    Ok(builtin.map(|builtin| Named { arn: managed::arn(builtin), id: builtin.id.to_owned() }))
}
