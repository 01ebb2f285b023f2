//! Groups and their members.

use std::collections::BTreeMap;

use env::UnixMillis;

use super::{Identities, all, original_names, policy, policy_names, require};
use crate::error::{Error, Result};
use crate::holder::Status;
use crate::name::{self, fold};
use crate::record::{GroupRecord, UserRecord};
use crate::{group, holder};

/// A group with its members and attachments.
#[derive(Clone, Debug)]
pub struct Group {
    /// The status.
    pub status: Status,
    /// The names of the members.
    pub members: Vec<String>,
    /// The names of the attached policies.
    pub policies: Vec<String>,
    /// The creation time.
    pub created: UnixMillis,
}

impl Identities<'_> {
    /// Adds users to a group, and creates the group if it does not exist. Sets the status if one is given.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::EntityAlreadyExists`], [`Error::Validation`], [`Error::LimitExceeded`].
    pub async fn add_members(self, name: String, members: Vec<String>, status: Option<Status>) -> Result<()> {
        name::check("groupName", &name, group::NAME_LENGTH_MAX)?;
        let new = GroupRecord::new(name, self.documents.random_id("AGPA"), self.documents.now());
        self.change(move |transaction, account| {
            let mut group = match require(transaction, account, &new.name) {
                Err(Error::NoSuchEntity { .. }) => holder::add(transaction, account, &new).map(|()| new.clone())?,
                found => found?,
            };
            for member in &members {
                let mut user = require(transaction, account, member)?;
                group::join(transaction.quotas, &mut group, &mut user)?;
                holder::save(transaction, account, &user);
            }
            group.status = status.unwrap_or(group.status);
            holder::save(transaction, account, &group);
            Ok(())
        })
        .await
    }

    /// Removes users from a group. A user who is no member is skipped.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn remove_members(self, name: String, members: Vec<String>) -> Result<()> {
        self.change(move |transaction, account| {
            let mut group: GroupRecord = require(transaction, account, &name)?;
            for member in &members {
                let mut user: UserRecord = require(transaction, account, member)?;
                user.groups.remove(&fold(&name));
                group.members.remove(&fold(member));
                holder::save(transaction, account, &user);
            }
            holder::save(transaction, account, &group);
            Ok(())
        })
        .await
    }

    /// Deletes an empty group with its attachments.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`]; [`Error::DeleteConflict`] if the group has members.
    pub async fn delete_group(self, name: String) -> Result<()> {
        self.change(move |transaction, account| {
            let group: GroupRecord = require(transaction, account, &name)?;
            holder::check_bare([(!group.members.is_empty(), "remove users from group")])?;
            policy::release(transaction, account, &group.grants)?;
            transaction.remove::<GroupRecord>(account, &fold(&name));
            Ok(())
        })
        .await
    }

    /// Enables or disables a group.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn set_group_status(self, name: String, status: Status) -> Result<()> {
        self.change(move |transaction, account| {
            let group = GroupRecord { status, ..require(transaction, account, &name)? };
            holder::save(transaction, account, &group);
            Ok(())
        })
        .await
    }

    /// Looks up a group.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn group(self, name: String) -> Result<Group> {
        self.view(move |transaction, account| {
            let GroupRecord { status, members, grants, created, .. } = require(transaction, account, &name)?;
            let members = original_names::<UserRecord>(transaction, account, &members)?;
            Ok(Group { status, members, policies: policy_names(&grants), created: UnixMillis(created) })
        })
        .await
    }

    /// Returns the names of all groups, each with the names of its attached policies.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn groups(self) -> Result<BTreeMap<String, Vec<String>>> {
        self.view(|transaction, account| {
            let groups = all::<GroupRecord>(transaction, account)?.into_iter();
            Ok(groups.map(|group| (group.name, policy_names(&group.grants))).collect())
        })
        .await
    }
}
