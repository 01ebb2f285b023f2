//! The inline policies and attached managed policies of users, groups and roles.

use iam::{Policy, PolicyError, PolicyLimit};

use crate::error::{Error, Result};
use crate::holder::{Holder, require, save};
use crate::name::{self, Listing};
use crate::policy;
use crate::policy::Policies;
use crate::policy_use::PolicyUse;
use crate::record::{Grants, GroupRecord, RoleRecord, UserRecord};
use crate::transaction::{Page, Transaction, check_limit};

const POLICY_NAME_LENGTH_MAX: usize = 128;
const ATTACHED_MAX: usize = 10;

/// The kind of entity that has policies: a user, group or role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HolderKind {
    /// A user.
    User,
    /// A group.
    Group,
    /// A role.
    Role,
}

/// A managed policy that is attached to a user, group or role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attached {
    /// The policy name.
    pub name: String,
    /// The policy ARN.
    pub arn: String,
}

impl HolderKind {
    fn limit(self) -> PolicyLimit {
        match self {
            Self::User => PolicyLimit::InUser,
            Self::Group => PolicyLimit::InGroup,
            Self::Role => PolicyLimit::InRole,
        }
    }
}

/// The record of a user, group or role, where the kind is known only at run time.
enum AnyHolder {
    User(UserRecord),
    Group(GroupRecord),
    Role(RoleRecord),
}

impl AnyHolder {
    fn load(transaction: &Transaction<'_>, account: &str, kind: HolderKind, name: &str) -> Result<Self> {
        Ok(match kind {
            HolderKind::User => Self::User(require(transaction, account, name)?),
            HolderKind::Group => Self::Group(require(transaction, account, name)?),
            HolderKind::Role => Self::Role(require(transaction, account, name)?),
        })
    }

    fn grants(&mut self) -> &mut Grants {
        match self {
            Self::User(record) => record.grants(),
            Self::Group(record) => record.grants(),
            Self::Role(record) => record.grants(),
        }
    }

    fn save(&self, transaction: &mut Transaction<'_>, account: &str) {
        match self {
            Self::User(record) => save(transaction, account, record),
            Self::Group(record) => save(transaction, account, record),
            Self::Role(record) => save(transaction, account, record),
        }
    }
}

/// Checks the limit on the combined length of an entity's inline policies. Whitespace is not counted.
fn check_whole_length(grants: &Grants, limit: PolicyLimit) -> Result<()> {
    let length = |text: &String| text.chars().filter(|character| !character.is_whitespace()).count();
    let whole: usize = grants.inline.values().map(length).sum();
    if whole <= limit.length_max() { Ok(()) } else { Err(PolicyError::TooLong.into()) }
}

/// Attaches a managed policy. Does nothing if it is already attached.
///
/// # Errors
///
/// [`Error::NoSuchEntity`], [`Error::LimitExceeded`].
pub(crate) fn attach(
    transaction: &mut Transaction<'_>,
    account: &str,
    (kind, name): &(HolderKind, String),
    policy: &str,
) -> Result<()> {
    let mut holder = AnyHolder::load(transaction, account, *kind, name)?;
    if holder.grants().attached.contains(policy) {
        return Ok(());
    }
    check_limit(holder.grants().attached.len(), transaction.quotas.scale(ATTACHED_MAX), "PoliciesAttached")?;
    policy::count_use(transaction, account, policy, PolicyUse::Attached, 1)?;
    holder.grants().attached.insert(policy.to_owned());
    holder.save(transaction, account);
    Ok(())
}

/// Detaches a managed policy.
///
/// # Errors
///
/// [`Error::NoSuchEntity`], also if the policy is not attached.
pub(crate) fn detach(
    transaction: &mut Transaction<'_>,
    account: &str,
    (kind, name): &(HolderKind, String),
    policy: &str,
) -> Result<()> {
    let mut holder = AnyHolder::load(transaction, account, *kind, name)?;
    if !holder.grants().attached.remove(policy) {
        return Err(Error::no_such("attached policy", policy));
    }
    policy::count_use(transaction, account, policy, PolicyUse::Attached, -1)?;
    holder.save(transaction, account);
    Ok(())
}

/// Returns whether a managed policy is attached, or `None` if the user, group or role does not exist.
///
/// # Errors
///
/// [`Error::Damaged`], [`Error::Meta`].
pub(crate) fn is_attached(
    transaction: &Transaction<'_>,
    account: &str,
    (kind, name): &(HolderKind, String),
    policy: &str,
) -> Result<Option<bool>> {
    match AnyHolder::load(transaction, account, *kind, name) {
        Ok(mut holder) => Ok(Some(holder.grants().attached.contains(policy))),
        Err(Error::NoSuchEntity { .. }) => Ok(None),
        Err(other) => Err(other),
    }
}

impl Policies<'_> {
    /// Creates or replaces an inline policy.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::MalformedPolicy`], [`Error::Validation`].
    pub async fn put_inline(
        self,
        account: String,
        holder: (HolderKind, String),
        policy: String,
        document: String,
    ) -> Result<()> {
        name::check("policyName", &policy, POLICY_NAME_LENGTH_MAX)?;
        let (kind, name) = holder;
        Policy::of_identity(&document, kind.limit())?;
        self.documents
            .change(move |transaction| {
                let mut holder = AnyHolder::load(transaction, &account, kind, &name)?;
                holder.grants().inline.insert(policy.clone(), document.clone());
                check_whole_length(holder.grants(), kind.limit())?;
                holder.save(transaction, &account);
                Ok(())
            })
            .await
    }

    /// Returns the document of an inline policy.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn find_inline(self, account: String, holder: (HolderKind, String), policy: String) -> Result<String> {
        let (kind, name) = holder;
        self.documents
            .view(move |transaction| {
                let mut holder = AnyHolder::load(transaction, &account, kind, &name)?;
                holder.grants().inline.remove(&policy).ok_or_else(|| Error::no_such("policy", &policy))
            })
            .await
    }

    /// Removes an inline policy.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn delete_inline(self, account: String, holder: (HolderKind, String), policy: String) -> Result<()> {
        let (kind, name) = holder;
        self.documents
            .change(move |transaction| {
                let mut holder = AnyHolder::load(transaction, &account, kind, &name)?;
                holder.grants().inline.remove(&policy).ok_or_else(|| Error::no_such("policy", &policy))?;
                holder.save(transaction, &account);
                Ok(())
            })
            .await
    }

    /// Returns one page of the names of inline policies.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn list_inline(
        self,
        account: String,
        holder: (HolderKind, String),
        listing: Listing,
    ) -> Result<Page<String>> {
        let (kind, name) = holder;
        self.documents
            .view(move |transaction| {
                let mut holder = AnyHolder::load(transaction, &account, kind, &name)?;
                let names = holder.grants().inline.keys().map(|name| (name.clone(), name.clone()));
                Ok(Page::of(names, &listing))
            })
            .await
    }

    /// Attaches a managed policy. Does nothing if it is already attached.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::LimitExceeded`].
    pub async fn attach(self, account: String, holder: (HolderKind, String), policy: String) -> Result<()> {
        self.documents.change(move |transaction| attach(transaction, &account, &holder, &policy)).await
    }

    /// Detaches a managed policy.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], also if the policy is not attached.
    pub async fn detach(self, account: String, holder: (HolderKind, String), policy: String) -> Result<()> {
        self.documents.change(move |transaction| detach(transaction, &account, &holder, &policy)).await
    }

    /// Returns one page of the attached managed policies.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn list_attached(
        self,
        account: String,
        holder: (HolderKind, String),
        listing: Listing,
    ) -> Result<Page<Attached>> {
        let (kind, name) = holder;
        self.documents
            .view(move |transaction| {
                let mut holder = AnyHolder::load(transaction, &account, kind, &name)?;
                let grants = holder.grants();
                let inside =
                    grants.attached.iter().filter(|arn| policy::path_of(arn).starts_with(&listing.path_prefix));
                let entries =
                    inside.map(|arn| (arn.clone(), Attached { name: policy::name_of(arn), arn: arn.clone() }));
                Ok(Page::of(entries, &listing))
            })
            .await
    }
}

/// Replaces or removes a permissions boundary, and updates the usage counts of the old and the new policy.
///
/// # Errors
///
/// [`Error::NoSuchEntity`].
pub(crate) fn set_boundary(
    transaction: &mut Transaction<'_>,
    account: &str,
    boundary: &mut Option<String>,
    new: Option<&str>,
) -> Result<()> {
    if let Some(arn) = boundary.take() {
        policy::count_use(transaction, account, &arn, PolicyUse::Boundary, -1)?;
    }
    if let Some(arn) = new {
        policy::count_use(transaction, account, arn, PolicyUse::Boundary, 1)?;
        *boundary = Some(arn.to_owned());
    }
    Ok(())
}
