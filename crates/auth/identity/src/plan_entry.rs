//! [`Entry`]: an identity that an applied plan can claim and prune (decision 0086).

use std::collections::BTreeSet;

use crate::error::Result;
use crate::grants::{self, HolderKind};
use crate::name::fold;
use crate::provision_grant::{Grant, attached_arn, key_owner, owner_prefix};
use crate::provision_state::ProvisionState;
use crate::record::{GroupRecord, KeyRecord, PolicyRecord, UserRecord};
use crate::transaction::Transaction;
use crate::{managed, policy};

/// An identity or a grant. Names are case-folded.
pub(crate) enum Entry {
    Grant(Grant),
    User(String),
    Group(String),
    Policy(String),
}

impl Entry {
    /// Parses the name of an entry. Returns `None` for buckets and limits.
    pub(crate) fn parse(entry: &str) -> Option<Self> {
        match entry.split_once(' ')? {
            ("user", name) => Some(Self::User(name.to_owned())),
            ("group", name) => Some(Self::Group(name.to_owned())),
            ("policy", name) => Some(Self::Policy(name.to_owned())),
            _ => Grant::parse(entry).map(Self::Grant),
        }
    }

    /// Returns the position in the order of deletion. A group loses its members before its policies.
    pub(crate) fn rank(&self) -> u8 {
        match self {
            Self::Grant(Grant::Key(_) | Grant::Member { .. }) => 0,
            Self::Grant(Grant::Attached { .. }) => 1,
            Self::User(_) | Self::Group(_) => 2,
            Self::Policy(_) => 3,
        }
    }

    /// Identifies the current incarnation of the entry. Returns `None` if the entry does not exist.
    pub(crate) fn mark(&self, transaction: &Transaction<'_>, account: &str) -> Result<Option<String>> {
        Ok(match self {
            Self::User(name) => transaction.find::<UserRecord>(account, name)?.map(|user| user.id),
            Self::Group(name) => transaction.find::<GroupRecord>(account, name)?.map(|group| group.id),
            Self::Policy(name) => transaction.find::<PolicyRecord>(account, name)?.map(|policy| policy.id),
            // A user may be able to change the secret, which must not save the key.
            Self::Grant(Grant::Key(id)) => key(transaction, account, id)?.map(|key| key.created.to_string()),
            Self::Grant(Grant::Member { user, group }) => {
                let user = transaction.find::<UserRecord>(account, user)?.filter(|user| user.groups.contains(group));
                let group = Self::Group(group.clone()).mark(transaction, account)?;
                user.zip(group).map(|(user, group)| format!("{}.{group}", user.id))
            }
            Self::Grant(Grant::Attached { holder, policy }) => {
                let arn = attached_arn(transaction, account, holder, policy)?;
                if grants::is_attached(transaction, account, holder, &arn)? != Some(true) {
                    return Ok(None);
                }
                let own = Self::Policy(fold(&policy::name_of(policy))).mark(transaction, account)?;
                let own = own.filter(|_| managed::find(policy).is_none()).unwrap_or_default();
                let (kind, name) = holder.clone();
                let holder = if kind == HolderKind::Group { Self::Group(name) } else { Self::User(name) };
                holder.mark(transaction, account)?.map(|holder| format!("{holder}.{own}"))
            }
        })
    }

    pub(crate) fn is_disabled(&self, transaction: &Transaction<'_>, account: &str, now: u64) -> Result<bool> {
        let is_enabled = match self {
            Self::User(name) => transaction.find::<UserRecord>(account, name)?.map(|it| it.status.is_enabled()),
            Self::Group(name) => transaction.find::<GroupRecord>(account, name)?.map(|it| it.status.is_enabled()),
            Self::Grant(Grant::Key(id)) => {
                key(transaction, account, id)?.map(|key| key.active && key.expires.is_none_or(|end| now < end))
            }
            Self::Grant(_) | Self::Policy(_) => None,
        };
        Ok(is_enabled == Some(false))
    }

    /// Returns whether the deletion would free a holder from a Deny statement, although the holder stays in the store
    /// and is not `listed`.
    pub(crate) fn lifts_denial(
        &self,
        transaction: &Transaction<'_>,
        account: &str,
        listed: &BTreeSet<String>,
        leaving: &BTreeSet<String>,
    ) -> Result<bool> {
        let Self::Grant(grant) = self else { return Ok(false) };
        let (name, holder) = match grant {
            Grant::Key(_) => return Ok(false),
            Grant::Attached { holder: (HolderKind::Group, name), .. } => {
                (format!("group {name}"), Self::Group(name.clone()))
            }
            Grant::Attached { holder: (_, user), .. } | Grant::Member { user, .. } => {
                (format!("user {user}"), Self::User(user.clone()))
            }
        };
        if listed.contains(&name) || !grant.denies(transaction, account)? {
            return Ok(false);
        }
        Ok(!leaving.contains(&name) || holder.obstacle(transaction, account, leaving)?.is_some())
    }

    /// Returns why the entry cannot be deleted, even after the grants in `leaving`.
    pub(crate) fn obstacle(
        &self,
        transaction: &Transaction<'_>,
        account: &str,
        leaving: &BTreeSet<String>,
    ) -> Result<Option<String>> {
        let staying =
            |grants: Vec<Grant>| grants.iter().find(|grant| !leaving.contains(&grant.entry())).map(ToString::to_string);
        let inline = |name: &String| format!("the inline policy {name}");
        let dependent = match self {
            Self::Grant(_) => None,
            Self::User(name) => transaction.find::<UserRecord>(account, name)?.and_then(|user| {
                let boundary = user.boundary.as_ref().map(|_| "a permissions boundary".to_owned());
                let own = user.grants.inline.keys().next().map(inline).or(boundary);
                own.or_else(|| staying(Grant::of_user(user)))
            }),
            Self::Group(name) => transaction.find::<GroupRecord>(account, name)?.and_then(|group| {
                let member = group.members.first().map(|user| format!("the member {user}"));
                let own = group.grants.inline.keys().next().map(inline).or(member);
                own.or_else(|| staying(Grant::of_group(group)))
            }),
            Self::Policy(name) => transaction
                .find::<PolicyRecord>(account, name)?
                .filter(|policy| 0 < policy.attachments + policy.boundaries)
                .map(|_| "an attachment or a permissions boundary".to_owned()),
        };
        Ok(dependent.map(|dependent| format!("it cannot be deleted while {dependent} depends on it")))
    }

    /// Deletes an entry that has no [`Self::obstacle`].
    pub(crate) fn delete(&self, transaction: &mut Transaction<'_>, account: &str) -> Result<()> {
        match self {
            Self::User(name) => transaction.remove::<UserRecord>(account, name),
            Self::Group(name) => transaction.remove::<GroupRecord>(account, name),
            Self::Policy(name) => transaction.remove::<PolicyRecord>(account, name),
            Self::Grant(grant) => {
                // The mark has identified a key, so its current user is the planned one.
                let owner = if let Grant::Key(id) = grant { key_owner(transaction, account, id)? } else { None };
                let values = Vec::from_iter(owner.map(|user| owner_prefix(&user.name)));
                grant.revoke(transaction, account, &ProvisionState { values, ..ProvisionState::default() })?;
            }
        }
        Ok(())
    }
}

fn key(transaction: &Transaction<'_>, account: &str, id: &str) -> Result<Option<KeyRecord>> {
    Ok(key_owner(transaction, account, id)?.and_then(|user| user.keys.into_iter().find(|key| key.id == id)))
}
