//! [`Grant`]: an entry of a provisioning plan that is revoked when a later plan drops it.

use std::fmt;

use serde_json::Value;

use crate::error::Result;
use crate::grants::{self, HolderKind};
use crate::name::fold;
use crate::provision_state::ProvisionState;
use crate::record::{GroupRecord, KeyOwner, UserRecord};
use crate::transaction::Transaction;
use crate::{access_key, arn, group, holder, managed, policy};

/// MinIO's built-in policies, and those that the Helm chart attached in their place before release 0.8.
const PREDECESSORS: [(&str, &str); 3] = [
    ("readwrite", "AmazonS3FullAccess"),
    ("readonly", "AmazonS3ReadOnlyAccess"),
    ("consoleAdmin", "AdministratorAccess"),
];

/// An access key, a membership or an attachment.
#[derive(Clone, Debug)]
pub(crate) enum Grant {
    Key(String),
    Member { user: String, group: String },
    Attached { holder: (HolderKind, String), policy: String },
}

impl Grant {
    /// Returns the name of the entry. The format must never change, because its digest names the record.
    pub(crate) fn entry(&self) -> String {
        match self {
            Self::Key(id) => format!("key {id}"),
            Self::Member { user, group } => format!("member {} {}", fold(user), fold(group)),
            Self::Attached { holder: (kind, name), policy } => {
                let kind = if *kind == HolderKind::Group { "group" } else { "user" };
                format!("attached {kind} {} {policy}", fold(name))
            }
        }
    }

    /// Parses the name of an entry. Returns `None` if the entry is not a grant.
    pub(crate) fn parse(entry: &str) -> Option<Self> {
        match Vec::from_iter(entry.splitn(4, ' '))[..] {
            ["key", id] => Some(Self::Key(id.to_owned())),
            ["member", user, group] => Some(Self::Member { user: user.to_owned(), group: group.to_owned() }),
            ["attached", kind, name, policy] => {
                let kind = if kind == "group" { HolderKind::Group } else { HolderKind::User };
                Some(Self::Attached { holder: (kind, name.to_owned()), policy: policy.to_owned() })
            }
            _ => None,
        }
    }

    /// Lists the current grants of a user, whatever their origin.
    pub(crate) fn of_user(user: UserRecord) -> Vec<Self> {
        let holder = (HolderKind::User, user.name);
        let keys = user.keys.into_iter().map(|key| Self::Key(key.id));
        let groups = user.groups.into_iter().map(|group| Self::Member { user: holder.1.clone(), group });
        let policies = user.grants.attached.into_iter().map(|policy| Self::Attached { holder: holder.clone(), policy });
        keys.chain(groups).chain(policies).collect()
    }

    /// Lists the current attachments of a group, whatever their origin.
    pub(crate) fn of_group(group: GroupRecord) -> Vec<Self> {
        let holder = (HolderKind::Group, group.name);
        group.grants.attached.into_iter().map(|policy| Self::Attached { holder: holder.clone(), policy }).collect()
    }

    /// Returns whether the grant exists, and subjects its holder to a Deny statement.
    pub(crate) fn denies(&self, transaction: &Transaction<'_>, account: &str) -> Result<bool> {
        let (mut documents, mut attached) = (Vec::new(), Vec::new());
        match self {
            Self::Key(_) => {}
            Self::Member { user, group } => {
                let group: Option<GroupRecord> = transaction.find(account, &fold(group))?;
                if let Some(group) = group.filter(|group| group.members.contains(&fold(user))) {
                    documents.extend(group.grants.inline.into_values());
                    attached.extend(group.grants.attached);
                }
            }
            Self::Attached { holder, policy } => {
                let policy = attached_arn(transaction, account, holder, policy)?;
                if grants::is_attached(transaction, account, holder, &policy)? == Some(true) {
                    attached.push(policy);
                }
            }
        }
        for arn in attached {
            documents.extend(policy::effective_document(transaction, account, &arn)?.map(|text| text.document));
        }
        Ok(documents.iter().any(|document| has_denial(document.as_bytes())))
    }

    /// Revokes the grant, which has the record `state`. Returns whether it still existed.
    pub(crate) fn revoke(
        &self,
        transaction: &mut Transaction<'_>,
        account: &str,
        state: &ProvisionState,
    ) -> Result<bool> {
        let outcome = match self {
            Self::Key(id) => {
                // A user may have changed the secret, which must not save the key. Another user's key of that ID stays.
                let is_planned =
                    |user: &UserRecord| state.values.iter().any(|it| it.starts_with(&owner_prefix(&user.name)));
                let Some(mut user) = key_owner(transaction, account, id)?.filter(is_planned) else { return Ok(false) };
                user.keys.retain(|key| key.id != *id);
                holder::save(transaction, account, &user);
                access_key::erase(transaction, id);
                Ok(())
            }
            Self::Member { user, group } => group::remove(transaction, account, group, user),
            Self::Attached { holder, policy } => {
                let policy = attached_arn(transaction, account, holder, policy)?;
                grants::detach(transaction, account, holder, &policy)
            }
        };
        match outcome {
            Err(crate::Error::NoSuchEntity { .. }) => Ok(false),
            other => other.map(|()| true),
        }
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(id) => write!(formatter, "the access key {id}"),
            Self::Member { user, group } => write!(formatter, "the membership of {user} in the group {group}"),
            Self::Attached { holder: (_, name), policy } => write!(formatter, "the policy {policy} of {name}"),
        }
    }
}

/// Returns the current ARN of an attachment. A policy with the name of a built-in policy of MinIO takes over its
/// attachments (`put_policy`).
pub(crate) fn attached_arn(
    transaction: &Transaction<'_>,
    account: &str,
    holder: &(HolderKind, String),
    policy: &str,
) -> Result<String> {
    let is_attached = grants::is_attached(transaction, account, holder, policy)? == Some(true);
    let replaced = managed::find(policy).filter(|builtin| !is_attached && !builtin.dialect.is_amazon());
    Ok(replaced.map_or_else(|| policy.to_owned(), |builtin| arn::of(account, "policy", "/", builtin.name)))
}

/// Returns the ARN that the Helm chart attached in place of `policy` before release 0.8.
pub(crate) fn predecessor(policy: &str) -> Option<String> {
    let (_, earlier) = PREDECESSORS.iter().find(|(name, _)| policy.rsplit('/').next() == Some(name))?;
    managed::named(earlier).map(managed::arn)
}

/// Returns whether a policy document of either dialect has a Deny statement, or is unreadable.
pub fn has_denial(document: &[u8]) -> bool {
    has_effect(document, |effect| effect == "Deny")
}

/// Returns whether a policy document of either dialect has a statement with a sought effect, or is unreadable.
pub(crate) fn has_effect(document: &[u8], is_sought: fn(&Value) -> bool) -> bool {
    fn search(json: &Value, is_sought: fn(&Value) -> bool) -> bool {
        match json {
            Value::Array(items) => items.iter().any(|item| search(item, is_sought)),
            Value::Object(members) => members.iter().any(|(name, value)| {
                (name.eq_ignore_ascii_case("Effect") && is_sought(value)) || search(value, is_sought)
            }),
            _ => false,
        }
    }
    serde_json::from_slice(document).ok().is_none_or(|json| search(&json, is_sought))
}

/// Returns the start of the recorded values of a user's access keys.
pub(crate) fn owner_prefix(user: &str) -> String {
    ProvisionState::digest(&fold(user)) + "."
}

/// Returns the user of `account` who has the access key `id`.
pub(crate) fn key_owner(transaction: &Transaction<'_>, account: &str, id: &str) -> Result<Option<UserRecord>> {
    let owner: Option<KeyOwner> = transaction.read(&KeyOwner::document_name(id))?;
    let user = owner.filter(|owner| owner.account == account).and_then(|owner| owner.user);
    user.map_or(Ok(None), |user| transaction.find(account, &user))
}
