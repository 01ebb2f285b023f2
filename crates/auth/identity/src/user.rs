//! IAM users: creation, lookup, renaming, tagging and deletion.

use std::collections::BTreeMap;

use env::UnixMillis;

use crate::documents::Documents;
use crate::error::Result;
use crate::grants::set_boundary;
use crate::holder::{self, Holder, Status, require};
use crate::name::{self, Listing, fold};
use crate::name_grants::check_no_heir;
use crate::record::{GroupRecord, KeyOwner, UserRecord};
use crate::transaction::{Page, Transaction};
use crate::{arn, tags};

pub(crate) const NAME_LENGTH_MAX: usize = 64;

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The user's name, in its original letter case.
    pub name: String,
    /// The user's IAM path, which starts and ends with a slash.
    pub path: String,
    /// The user's unique ID (`AIDA...`), which is never reused.
    pub id: String,
    /// The ARN.
    pub arn: String,
    /// The creation time.
    pub created: UnixMillis,
    /// The tags.
    pub tags: BTreeMap<String, String>,
    /// The ARN of the permissions boundary.
    pub boundary: Option<String>,
    /// The status.
    pub status: Status,
}

impl User {
    pub(crate) fn of(account: &str, record: UserRecord) -> Self {
        let arn = arn::of(account, UserRecord::WHAT, &record.path, &record.name);
        let UserRecord { name, path, id, created, tags, boundary, status, .. } = record;
        Self { name, path, id, arn, created: UnixMillis(created), tags, boundary, status }
    }
}

/// Creates, looks up, changes and deletes users, groups (`group`) and access keys (`access_key`).
#[derive(Clone, Copy)]
pub struct Users<'a> {
    pub(crate) documents: &'a Documents,
}

impl Users<'_> {
    /// Creates a user.
    ///
    /// # Errors
    ///
    /// [`crate::Error::EntityAlreadyExists`], [`crate::Error::Validation`], [`crate::Error::LimitExceeded`],
    /// [`crate::Error::NoSuchEntity`] for its boundary.
    pub async fn create(
        self,
        account: String,
        name: String,
        path: String,
        tags: BTreeMap<String, String>,
        boundary: Option<String>,
    ) -> Result<User> {
        name::check("userName", &name, NAME_LENGTH_MAX)?;
        name::check_path(&path)?;
        tags::check(&tags)?;
        let (id, created) = (self.documents.random_id("AIDA"), self.documents.now());
        let record = UserRecord { path, tags, ..UserRecord::new(name, id, created) };
        self.documents
            .change(move |transaction| {
                let mut record = record.clone();
                set_boundary(transaction, &account, &mut record.boundary, boundary.as_deref())?;
                holder::add(transaction, &account, &record)?;
                Ok(User::of(&account, record))
            })
            .await
    }

    /// Looks up a user by name.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NoSuchEntity`].
    pub async fn find(self, account: String, name: String) -> Result<User> {
        self.documents.view(move |transaction| Ok(User::of(&account, require(transaction, &account, &name)?))).await
    }

    /// Changes the name or path of a user. Its ID, keys, groups and policies are preserved.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NoSuchEntity`], [`crate::Error::EntityAlreadyExists`], [`crate::Error::Validation`].
    pub async fn update(
        self,
        account: String,
        name: String,
        new_name: Option<String>,
        new_path: Option<String>,
    ) -> Result<()> {
        new_name.as_deref().map(|name| name::check("newUserName", name, NAME_LENGTH_MAX)).transpose()?;
        new_path.as_deref().map(name::check_path).transpose()?;
        self.documents
            .change(move |transaction| {
                let mut user: UserRecord = require(transaction, &account, &name)?;
                let (before, former) = (fold(&name), user.name_holder(&account));
                user.path = new_path.clone().unwrap_or(user.path);
                user.name = new_name.clone().unwrap_or(user.name);
                let after = fold(&user.name);
                if after != before {
                    holder::check_free::<UserRecord>(transaction, &account, &user.name)?;
                    rename(transaction, &account, &user, &before, &after)?;
                }
                if user.name_holder(&account) != former {
                    check_no_heir(transaction, &user.name_holder(&account))?;
                }
                holder::save(transaction, &account, &user);
                Ok(())
            })
            .await
    }

    /// Enables or disables a user.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NoSuchEntity`].
    pub async fn set_status(self, account: String, name: String, status: Status) -> Result<()> {
        self.documents
            .change(move |transaction| {
                let user = UserRecord { status, ..require(transaction, &account, &name)? };
                holder::save(transaction, &account, &user);
                Ok(())
            })
            .await
    }

    /// Deletes a user, which must have no access keys, policies or group memberships.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NoSuchEntity`], [`crate::Error::DeleteConflict`].
    pub async fn delete(self, account: String, name: String) -> Result<()> {
        self.documents
            .change(move |transaction| {
                let mut user: UserRecord = require(transaction, &account, &name)?;
                let [inline, attached] = holder::policies_left(&user.grants);
                let keys = (!user.keys.is_empty(), "delete access keys");
                holder::check_bare([keys, inline, attached, (!user.groups.is_empty(), "remove users from group")])?;
                set_boundary(transaction, &account, &mut user.boundary, None)?;
                transaction.remove::<UserRecord>(&account, &fold(&name));
                Ok(())
            })
            .await
    }

    /// Returns one page of an account's users, sorted by name.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Meta`], [`crate::Error::Damaged`].
    pub async fn list(self, account: String, listing: Listing) -> Result<Page<User>> {
        self.documents
            .view(move |transaction| {
                let inside = |user: &UserRecord| user.path.starts_with(&listing.path_prefix);
                Ok(transaction.page(&account, &listing, inside)?.map(|user| User::of(&account, user)))
            })
            .await
    }

    /// Removes the user's tags with the keys in `gone`, then sets the tags in `more`.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NoSuchEntity`], or a tag validation error.
    pub async fn tag(
        self,
        account: String,
        name: String,
        more: BTreeMap<String, String>,
        gone: Vec<String>,
    ) -> Result<()> {
        holder::tag::<UserRecord>(self.documents, account, name, more, gone).await
    }

    /// Sets the permissions boundary of a user, or removes it if `boundary` is `None`.
    ///
    /// # Errors
    ///
    /// [`crate::Error::NoSuchEntity`].
    pub async fn set_boundary(self, account: String, name: String, boundary: Option<String>) -> Result<()> {
        holder::bound::<UserRecord>(self.documents, account, name, boundary).await
    }
}

/// Updates the group and access key documents that refer to a renamed user, and deletes the old user record.
fn rename(
    transaction: &mut Transaction<'_>,
    account: &str,
    user: &UserRecord,
    before: &str,
    after: &str,
) -> Result<()> {
    for group in &user.groups {
        if let Some(mut record) = transaction.find::<GroupRecord>(account, group)? {
            record.members.remove(before);
            record.members.insert(after.to_owned());
            transaction.put(account, group, &record);
        }
    }
    for key in &user.keys {
        let owner = |user: &str| KeyOwner { account: account.to_owned(), user: Some(user.to_owned()) };
        let name = KeyOwner::document_name(&key.id);
        // At a site, a user can still list a key that the source has deleted or given to another user.
        if transaction.read(&name)? == Some(owner(before)) {
            transaction.write(name, &owner(after));
        }
    }
    transaction.remove::<UserRecord>(account, before);
    Ok(())
}
