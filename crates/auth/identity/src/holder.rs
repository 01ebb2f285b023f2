//! Operations shared by users, groups and roles. All have names and policies. Users and roles also have tags and a
//! permissions boundary.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::documents::Documents;
use crate::error::{Error, Result};
use crate::grants::set_boundary;
use crate::name::fold;
use crate::name_grants::{NameHolder, check_no_heir};
use crate::record::{Grants, GroupRecord, Record, RoleRecord, UserRecord};
use crate::transaction::{Transaction, check_limit};
use crate::{arn, tags};

/// The status of a user or group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The entity is in effect.
    #[default]
    Enabled,
    /// The keys and sessions of a disabled user are rejected. The members of a disabled group have no permissions.
    Disabled,
}

impl Status {
    /// Returns whether the status is [`Status::Enabled`].
    pub fn is_enabled(&self) -> bool {
        *self == Self::Enabled
    }
}

/// The record of an entity that has policies: a user, group or role.
pub(crate) trait Holder: Record + 'static {
    /// The entity type in lower case, for ARNs and error messages.
    const WHAT: &'static str;

    /// The capitalized entity type, for the start of an error message.
    const TITLE: &'static str;

    /// The maximum number of entities of this type per account, and the name of that quota.
    const QUOTA: (usize, &'static str);

    /// Returns the entity's name in its original letter case.
    fn name(&self) -> &str;

    /// Returns the entity's ID, and its ARN in `account`.
    fn name_holder(&self, account: &str) -> NameHolder;

    /// Returns the inline and attached policies.
    fn grants(&mut self) -> &mut Grants;
}

/// The record of an entity that can be a principal: a user or role.
pub(crate) trait Actor: Holder {
    /// The description of the permissions boundary in a `NoSuchEntity` error.
    const BOUNDARY: &'static str;

    /// Returns the tags.
    fn tags(&mut self) -> &mut BTreeMap<String, String>;

    /// Returns the ARN of the permissions boundary.
    fn boundary(&mut self) -> &mut Option<String>;
}

macro_rules! holders {
    ($($record:ident $what:literal $title:literal $quota:expr;)*) => {
        $(impl Holder for $record {
            const WHAT: &'static str = $what;
            const TITLE: &'static str = $title;
            const QUOTA: (usize, &'static str) = $quota;

            fn name(&self) -> &str {
                &self.name
            }

            fn name_holder(&self, account: &str) -> NameHolder {
                NameHolder { id: self.id.clone(), arn: arn::of(account, $what, &self.path, &self.name) }
            }

            fn grants(&mut self) -> &mut Grants {
                &mut self.grants
            }
        })*
    };
}

macro_rules! actors {
    ($($record:ident $what:literal;)*) => {
        $(impl Actor for $record {
            const BOUNDARY: &'static str = concat!("permissions boundary of ", $what);

            fn tags(&mut self) -> &mut BTreeMap<String, String> {
                &mut self.tags
            }

            fn boundary(&mut self) -> &mut Option<String> {
                &mut self.boundary
            }
        })*
    };
}

holders! {
    UserRecord "user" "User" (5000, "UsersPerAccount");
    GroupRecord "group" "Group" (300, "GroupsPerAccount");
    RoleRecord "role" "Role" (1000, "RolesPerAccount");
}

actors! {
    UserRecord "user";
    RoleRecord "role";
}

/// Loads the record of the user, group or role `name`, which must exist.
///
/// # Errors
///
/// [`Error::NoSuchEntity`].
pub(crate) fn require<H: Holder>(transaction: &Transaction<'_>, account: &str, name: &str) -> Result<H> {
    transaction.find(account, &fold(name))?.ok_or_else(|| Error::no_such(H::WHAT, name))
}

/// Checks that no entity of this type (user, group or role) in the account is named `name`.
///
/// # Errors
///
/// [`Error::EntityAlreadyExists`].
pub(crate) fn check_free<H: Holder>(transaction: &Transaction<'_>, account: &str, name: &str) -> Result<()> {
    let taken = transaction.find::<H>(account, &fold(name))?.is_some();
    if taken { Err(Error::exists(H::TITLE, name)) } else { Ok(()) }
}

/// Adds a user, group or role, after checking that its name is unused, also by policies, and that the quota allows it.
///
/// # Errors
///
/// [`Error::EntityAlreadyExists`], [`Error::InvalidInput`], [`Error::LimitExceeded`].
pub(crate) fn add<H: Holder>(transaction: &mut Transaction<'_>, account: &str, record: &H) -> Result<()> {
    check_free::<H>(transaction, account, record.name())?;
    check_no_heir(transaction, &record.name_holder(account))?;
    let (limit, what) = H::QUOTA;
    check_limit(transaction.count::<H>(account)?, transaction.quotas.scale(limit), what)?;
    save(transaction, account, record);
    Ok(())
}

/// Writes the record of a user, group or role under its case-folded name.
pub(crate) fn save<H: Holder>(transaction: &mut Transaction<'_>, account: &str, record: &H) {
    transaction.put(account, &fold(record.name()), record);
}

/// Returns the ways in which remaining policies can block the deletion of an entity, each as whether it applies and the
/// required remedy.
pub(crate) fn policies_left(grants: &Grants) -> [(bool, &'static str); 2] {
    [(!grants.inline.is_empty(), "delete policies"), (!grants.attached.is_empty(), "detach all policies")]
}

/// Fails with the first of the `conflicts` that applies and so blocks the deletion of an entity.
///
/// # Errors
///
/// [`Error::DeleteConflict`].
pub(crate) fn check_bare(conflicts: impl IntoIterator<Item = (bool, &'static str)>) -> Result<()> {
    match conflicts.into_iter().find(|(conflict, _)| *conflict) {
        Some((_, first)) => Err(Error::DeleteConflict(first)),
        None => Ok(()),
    }
}

/// Removes a user's or role's tags with the keys in `gone`, then sets the tags in `more`.
///
/// # Errors
///
/// [`Error::NoSuchEntity`], or a tag validation error.
pub(crate) async fn tag<A: Actor>(
    documents: &Documents,
    account: String,
    name: String,
    more: BTreeMap<String, String>,
    gone: Vec<String>,
) -> Result<()> {
    documents
        .change(move |transaction| {
            let mut actor: A = require(transaction, &account, &name)?;
            tags::remove(actor.tags(), &gone);
            tags::merge(actor.tags(), &more)?;
            save(transaction, &account, &actor);
            Ok(())
        })
        .await
}

/// Sets the permissions boundary of a user or role, or removes it if `boundary` is `None`.
///
/// # Errors
///
/// [`Error::NoSuchEntity`].
pub(crate) async fn bound<A: Actor>(
    documents: &Documents,
    account: String,
    name: String,
    boundary: Option<String>,
) -> Result<()> {
    documents
        .change(move |transaction| {
            let mut actor: A = require(transaction, &account, &name)?;
            if boundary.is_none() && actor.boundary().is_none() {
                return Err(Error::no_such(A::BOUNDARY, &name));
            }
            set_boundary(transaction, &account, actor.boundary(), boundary.as_deref())?;
            save(transaction, &account, &actor);
            Ok(())
        })
        .await
}
