//! Roles: identities that other principals assume temporarily.

use std::collections::BTreeMap;

use env::UnixMillis;
use iam::Policy;

use crate::documents::Documents;
use crate::error::{Error, Result};
use crate::grants::set_boundary;
use crate::holder::{self, Holder, require};
use crate::name::{self, Listing, fold};
use crate::record::RoleRecord;
use crate::transaction::Page;
use crate::{arn, tags};

const NAME_LENGTH_MAX: usize = 64;

/// The default for a role's maximum session duration.
const SESSION_SECONDS: u32 = 3600;

/// A role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    /// The role's name, in its original letter case.
    pub name: String,
    /// The role's IAM path, which starts and ends with a slash.
    pub path: String,
    /// The role's unique ID (`AROA...`), which is never reused.
    pub id: String,
    /// The ARN.
    pub arn: String,
    /// The creation time.
    pub created: UnixMillis,
    /// The trust policy, which determines the principals that may assume the role.
    pub trust: String,
    /// A free-text description.
    pub description: Option<String>,
    /// The maximum duration of a session of the role.
    pub session_seconds_max: u32,
    /// The tags.
    pub tags: BTreeMap<String, String>,
    /// The ARN of the permissions boundary.
    pub boundary: Option<String>,
}

/// The parameters for creating a role.
#[derive(Clone, Debug, Default)]
pub struct NewRole {
    /// The entity name.
    pub name: String,
    /// The role's IAM path, which starts and ends with a slash.
    pub path: String,
    /// The trust policy, which determines the principals that may assume the role.
    pub trust: String,
    /// A free-text description.
    pub description: Option<String>,
    /// The maximum duration of a session of the role. Defaults to one hour.
    pub session_seconds_max: Option<u32>,
    /// The tags.
    pub tags: BTreeMap<String, String>,
    /// The ARN of the permissions boundary.
    pub boundary: Option<String>,
}

/// An update of a role. Fields that are `None` stay unchanged.
#[derive(Clone, Debug, Default)]
pub struct RoleChange {
    /// The trust policy, which determines the principals that may assume the role.
    pub trust: Option<String>,
    /// A free-text description.
    pub description: Option<String>,
    /// The new maximum duration of a session of the role.
    pub session_seconds_max: Option<u32>,
}

impl Role {
    fn of(account: &str, record: RoleRecord) -> Self {
        let arn = arn::of(account, RoleRecord::WHAT, &record.path, &record.name);
        let RoleRecord { name, path, id, created, trust, description, session_seconds_max, tags, boundary, .. } =
            record;
        let created = UnixMillis(created);
        Self { name, path, id, arn, created, trust, description, session_seconds_max, tags, boundary }
    }
}

fn check_session(seconds: u32) -> Result<()> {
    if (3600..=43_200).contains(&seconds) {
        return Ok(());
    }
    Err(Error::Validation("The specified value for maxSessionDuration must be between 3600 and 43200".to_owned()))
}

/// Creates, looks up, changes and deletes roles.
#[derive(Clone, Copy)]
pub struct Roles<'a> {
    pub(crate) documents: &'a Documents,
}

impl Roles<'_> {
    /// Creates a role.
    ///
    /// # Errors
    ///
    /// [`Error::EntityAlreadyExists`], [`Error::Validation`], [`Error::MalformedPolicy`], [`Error::LimitExceeded`].
    pub async fn create(self, account: String, role: NewRole) -> Result<Role> {
        name::check("roleName", &role.name, NAME_LENGTH_MAX)?;
        name::check_path(&role.path)?;
        role.description.as_deref().map(name::check_description).transpose()?;
        role.session_seconds_max.map(check_session).transpose()?;
        tags::check(&role.tags)?;
        Policy::of_role(&role.trust)?;
        let (id, created) = (self.documents.random_id("AROA"), self.documents.now());
        self.documents
            .change(move |transaction| {
                let NewRole { name, path, trust, description, session_seconds_max, tags, boundary } = role.clone();
                let mut record = RoleRecord {
                    name,
                    path,
                    id: id.clone(),
                    created,
                    trust,
                    description,
                    session_seconds_max: session_seconds_max.unwrap_or(SESSION_SECONDS),
                    tags,
                    grants: Default::default(),
                    boundary: None,
                };
                set_boundary(transaction, &account, &mut record.boundary, boundary.as_deref())?;
                holder::add(transaction, &account, &record)?;
                Ok(Role::of(&account, record))
            })
            .await
    }

    /// Looks up a role by name.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn find(self, account: String, name: String) -> Result<Role> {
        self.documents.view(move |transaction| Ok(Role::of(&account, require(transaction, &account, &name)?))).await
    }

    /// Changes a role.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::Validation`], [`Error::MalformedPolicy`].
    pub async fn update(self, account: String, name: String, change: RoleChange) -> Result<Role> {
        change.description.as_deref().map(name::check_description).transpose()?;
        change.session_seconds_max.map(check_session).transpose()?;
        change.trust.as_deref().map(Policy::of_role).transpose()?;
        self.documents
            .change(move |transaction| {
                let mut role: RoleRecord = require(transaction, &account, &name)?;
                let RoleChange { trust, description, session_seconds_max } = change.clone();
                role.trust = trust.unwrap_or(role.trust);
                // An empty description removes the existing one.
                role.description = description.or(role.description).filter(|text| !text.is_empty());
                role.session_seconds_max = session_seconds_max.unwrap_or(role.session_seconds_max);
                holder::save(transaction, &account, &role);
                Ok(Role::of(&account, role))
            })
            .await
    }

    /// Deletes a role, which must have no policies. Its sessions become invalid.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::DeleteConflict`].
    pub async fn delete(self, account: String, name: String) -> Result<()> {
        self.documents
            .change(move |transaction| {
                let mut role: RoleRecord = require(transaction, &account, &name)?;
                holder::check_bare(holder::policies_left(&role.grants))?;
                set_boundary(transaction, &account, &mut role.boundary, None)?;
                transaction.remove::<RoleRecord>(&account, &fold(&name));
                Ok(())
            })
            .await
    }

    /// Returns one page of an account's roles, sorted by name.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn list(self, account: String, listing: Listing) -> Result<Page<Role>> {
        self.documents
            .view(move |transaction| {
                let inside = |role: &RoleRecord| role.path.starts_with(&listing.path_prefix);
                Ok(transaction.page(&account, &listing, inside)?.map(|role| Role::of(&account, role)))
            })
            .await
    }

    /// Removes the role's tags with the keys in `gone`, then sets the tags in `more`.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], or a tag validation error.
    pub async fn tag(
        self,
        account: String,
        name: String,
        more: BTreeMap<String, String>,
        gone: Vec<String>,
    ) -> Result<()> {
        holder::tag::<RoleRecord>(self.documents, account, name, more, gone).await
    }

    /// Sets the permissions boundary of a role, or removes it if `boundary` is `None`.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn set_boundary(self, account: String, name: String, boundary: Option<String>) -> Result<()> {
        holder::bound::<RoleRecord>(self.documents, account, name, boundary).await
    }
}
