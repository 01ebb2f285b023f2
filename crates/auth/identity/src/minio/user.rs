//! Users, each with its primary key.

use std::collections::BTreeMap;

use env::UnixMillis;
use iam::{AccessKey, SecretKey};

use super::{Identities, all, key, original_names, policy, policy_names, require};
use crate::access_key::{self, AccessKeyEntry, KeyHolder};
use crate::error::{Error, Result};
use crate::holder::Status;
use crate::name::{self, fold};
use crate::record::{GroupRecord, UserRecord};
use crate::{grants, holder, key_change, user};

/// A user with its attachments, memberships and service accounts.
#[derive(Clone, Debug)]
pub struct User {
    /// The user's name.
    pub name: String,
    /// The status. A user with a primary key and only inactive keys counts as disabled.
    pub status: Status,
    /// The names of the attached policies.
    pub policies: Vec<String>,
    /// The names of the user's groups.
    pub groups: Vec<String>,
    /// The user's access keys other than the primary key.
    pub service_accounts: Vec<AccessKeyEntry>,
    /// The creation time.
    pub created: UnixMillis,
}

impl User {
    fn of(record: UserRecord, groups: Vec<String>) -> Self {
        let has_primary = record.keys.iter().any(|key| key.id == record.name);
        let is_locked_out = has_primary && record.keys.iter().all(|key| !key.active);
        Self {
            status: if is_locked_out { Status::Disabled } else { record.status },
            policies: policy_names(&record.grants),
            groups,
            service_accounts: key::service_accounts(&record.keys, Some(&record.name)),
            created: UnixMillis(record.created),
            name: record.name,
        }
    }
}

impl Identities<'_> {
    /// Creates a user with a primary key, or sets the secret and the status of an existing user.
    ///
    /// # Errors
    ///
    /// [`Error::EntityAlreadyExists`] if the key has another owner, or if a user's name differs only in letter case;
    /// [`Error::Validation`], [`Error::LimitExceeded`].
    pub async fn put_user(self, name: AccessKey, secret: SecretKey, status: Status) -> Result<()> {
        name::check("userName", name.as_str(), user::NAME_LENGTH_MAX)?;
        let key = self.documents.seal_key(name.as_str(), secret.expose()).await?;
        let new = UserRecord::new(name.to_string(), self.documents.random_id("AIDA"), key.created);
        let root_key = self.documents.root_key.clone();
        self.change(move |transaction, account| {
            let mut user = match require(transaction, account, &new.name) {
                Err(Error::NoSuchEntity { .. }) => holder::add(transaction, account, &new).map(|()| new.clone())?,
                found => found?,
            };
            user.status = status;
            if let Some(primary) = user.keys.iter_mut().find(|own| own.id == key.id) {
                (primary.sealed, primary.active) = (key.sealed.clone(), true);
                holder::save(transaction, account, &user);
                return Ok(());
            }
            holder::save(transaction, account, &user);
            key_change::check_free(transaction, &root_key, &key.id)?;
            let owner = KeyHolder { account: account.to_owned(), user: Some(user.name) };
            access_key::add(transaction, &owner, &key).map(drop)
        })
        .await
    }

    /// Looks up a user.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn user(self, name: String) -> Result<User> {
        self.view(move |transaction, account| {
            let user: UserRecord = require(transaction, account, &name)?;
            let groups = original_names::<GroupRecord>(transaction, account, &user.groups)?;
            Ok(User::of(user, groups))
        })
        .await
    }

    /// Lists all users.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn users(self) -> Result<Vec<User>> {
        self.view(|transaction, account| {
            let groups = all::<GroupRecord>(transaction, account)?.into_iter();
            let names: BTreeMap<String, String> = groups.map(|group| (fold(&group.name), group.name)).collect();
            let describe = |user: UserRecord| {
                let groups = user.groups.iter().filter_map(|group| names.get(group).cloned()).collect();
                User::of(user, groups)
            };
            Ok(all(transaction, account)?.into_iter().map(describe).collect())
        })
        .await
    }

    /// Disables a user, or enables the user and its primary key.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn set_user_status(self, name: String, status: Status) -> Result<()> {
        self.change(move |transaction, account| {
            let mut user: UserRecord = require(transaction, account, &name)?;
            user.status = status;
            if let Some(primary) = user.keys.iter_mut().find(|key| key.id == name) {
                primary.active |= status.is_enabled();
            }
            holder::save(transaction, account, &user);
            Ok(())
        })
        .await
    }

    /// Deletes a user with its keys, memberships and attachments.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn delete_user(self, name: String) -> Result<()> {
        self.change(move |transaction, account| {
            let mut user: UserRecord = require(transaction, account, &name)?;
            for group in &user.groups {
                let mut group: GroupRecord = holder::require(transaction, account, group)?;
                group.members.remove(&fold(&name));
                holder::save(transaction, account, &group);
            }
            user.keys.iter().for_each(|key| access_key::erase(transaction, &key.id));
            policy::release(transaction, account, &user.grants)?;
            grants::set_boundary(transaction, account, &mut user.boundary, None)?;
            transaction.remove::<UserRecord>(account, &fold(&name));
            Ok(())
        })
        .await
    }
}
