//! Managed policies and their versions.

use std::collections::BTreeMap;

use env::UnixMillis;

use crate::dialect::{Dialect, PolicyText};
use crate::documents::Documents;
use crate::error::{Error, Result};
use crate::holder::check_bare;
use crate::managed::{self, Builtin};
use crate::name::{self, Listing, fold};
use crate::policy_use::{self, PolicyUse, Uses};
use crate::record::{PolicyRecord, VersionRecord};
use crate::transaction::{Page, Transaction, check_limit};
use crate::{arn, tags};

const WHAT: &str = "policy";
pub(crate) const NAME_LENGTH_MAX: usize = 128;
pub(crate) const POLICIES_MAX: usize = 1500;
const VERSIONS_MAX: usize = 5;

/// A managed policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManagedPolicy {
    /// The policy's name, in its original letter case.
    pub name: String,
    /// The policy's IAM path, which starts and ends with a slash.
    pub path: String,
    /// The policy's unique ID (`ANPA...`), which is never reused.
    pub id: String,
    /// The ARN.
    pub arn: String,
    /// The creation time.
    pub created: UnixMillis,
    /// The time at which the policy's default version last changed.
    pub updated: UnixMillis,
    /// A free-text description.
    pub description: Option<String>,
    /// The number of the policy's default version, which is the one in effect.
    pub default_version: u32,
    /// The number of users, groups and roles that the policy is attached to.
    pub attachments: u32,
    /// The number of users and roles that use the policy as their permissions boundary.
    pub boundaries: u32,
    /// The tags.
    pub tags: BTreeMap<String, String>,
}

/// One version of a managed policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyVersion {
    /// The version number.
    pub number: u32,
    /// Whether this is the policy's default version, which is the one in effect.
    pub is_default: bool,
    /// The creation time.
    pub created: UnixMillis,
    /// The policy document.
    pub document: String,
    /// The dialect of the document.
    pub dialect: Dialect,
}

/// Selects the managed policies of a listing by their owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyScope {
    /// Lists both built-in policies and the account's own.
    All,
    /// Only built-in policies.
    Server,
    /// Lists only the account's own policies.
    Account,
}

/// The filter for a listing of managed policies.
#[derive(Clone, Copy, Debug)]
pub struct PolicyFilter {
    /// Selects built-in policies, the account's own, or both.
    pub scope: PolicyScope,
    /// Whether to list only policies that are attached to a user, group or role.
    pub only_attached: bool,
    /// If set, only policies that are used in this way (attached, or as a permissions boundary) are listed.
    pub how: Option<PolicyUse>,
}

impl PolicyFilter {
    fn accepts(&self, policy: &ManagedPolicy) -> bool {
        let attached = 0 < policy.attachments;
        (attached || !self.only_attached)
            && match self.how {
                None => true,
                Some(PolicyUse::Attached) => attached,
                Some(PolicyUse::Boundary) => 0 < policy.boundaries,
            }
    }
}

impl ManagedPolicy {
    fn of(account: &str, record: PolicyRecord) -> Self {
        let arn = arn::of(account, WHAT, &record.path, &record.name);
        let PolicyRecord { name, path, id, created, updated, description, tags, .. } = record;
        Self {
            name,
            path,
            id,
            arn,
            created: UnixMillis(created),
            updated: UnixMillis(updated),
            description,
            default_version: record.default,
            attachments: record.attachments,
            boundaries: record.boundaries,
            tags,
        }
    }

    /// Describes a built-in policy, with one account's usage counts.
    fn of_builtin(builtin: &Builtin, uses: Uses) -> Self {
        Self {
            name: builtin.name.to_owned(),
            path: "/".to_owned(),
            id: builtin.id.to_owned(),
            arn: managed::arn(builtin),
            created: UnixMillis(managed::CREATED),
            updated: UnixMillis(managed::CREATED),
            description: Some(builtin.description.to_owned()),
            default_version: 1,
            attachments: uses.attachments,
            boundaries: uses.boundaries,
            tags: BTreeMap::new(),
        }
    }
}

/// Returns the name at the end of an ARN.
pub(crate) fn name_of(arn: &str) -> String {
    arn.rsplit('/').next().unwrap_or_default().to_owned()
}

/// Returns the path within an ARN.
pub(crate) fn path_of(arn: &str) -> &str {
    let start = arn.find('/').unwrap_or(0);
    let end = arn.rfind('/').map_or(0, |slash| slash + 1);
    arn.get(start..end).unwrap_or_default()
}

/// Looks up one of the account's own policies by ARN. Returns its case-folded name and its record.
fn find(transaction: &Transaction<'_>, account: &str, wanted: &str) -> Result<Option<(String, PolicyRecord)>> {
    let Some((own, name)) = arn::parse(wanted, WHAT).filter(|(own, _)| *own == account) else { return Ok(None) };
    let folded = fold(name);
    let found: Option<PolicyRecord> = transaction.find(own, &folded)?;
    let found = found.filter(|record| arn::of(account, WHAT, &record.path, &record.name) == wanted);
    Ok(found.map(|record| (folded, record)))
}

/// Looks up a policy like [`find`], but fails if it is missing or built in.
fn require(transaction: &Transaction<'_>, account: &str, wanted: &str) -> Result<(String, PolicyRecord)> {
    if managed::find(wanted).is_some() {
        return Err(Error::Unmodifiable(wanted.to_owned()));
    }
    find(transaction, account, wanted)?.ok_or_else(|| Error::no_such(WHAT, wanted))
}

/// Checks that `wanted` is the ARN of a built-in policy or of one of the account's own.
///
/// # Errors
///
/// [`Error::NoSuchEntity`].
pub(crate) fn check_exists(transaction: &Transaction<'_>, account: &str, wanted: &str) -> Result<()> {
    if managed::find(wanted).is_some() { Ok(()) } else { require(transaction, account, wanted).map(drop) }
}

/// Returns the document of the default version of the policy with the ARN `wanted`.
pub(crate) fn effective_document(
    transaction: &Transaction<'_>,
    account: &str,
    wanted: &str,
) -> Result<Option<PolicyText>> {
    if let Some(builtin) = managed::find(wanted) {
        return Ok(Some(builtin.text()));
    }
    let found = find(transaction, account, wanted)?;
    Ok(found.and_then(|(_, mut record)| record.versions.remove(&record.default)).map(|version| version.text))
}

/// Adds `difference` to a usage count of a policy. Built-in policies have no stored counts.
///
/// # Errors
///
/// [`Error::NoSuchEntity`].
pub(crate) fn count_use(
    transaction: &mut Transaction<'_>,
    account: &str,
    wanted: &str,
    how: PolicyUse,
    difference: i32,
) -> Result<()> {
    if managed::find(wanted).is_some() {
        return Ok(());
    }
    let (folded, mut record) = require(transaction, account, wanted)?;
    let counter = if how == PolicyUse::Attached { &mut record.attachments } else { &mut record.boundaries };
    *counter = counter.saturating_add_signed(difference);
    transaction.put(account, &folded, &record);
    Ok(())
}

/// Creates a managed policy or adds a new default version to it. At the limit on versions, deletes the oldest
/// non-default version.
///
/// # Errors
///
/// [`Error::LimitExceeded`].
pub(crate) fn set_document(
    transaction: &mut Transaction<'_>,
    account: &str,
    name: &str,
    id: String,
    version: VersionRecord,
) -> Result<()> {
    let (folded, created) = (fold(name), version.created);
    let mut record = match transaction.find(account, &folded)? {
        Some(record) => record,
        None => {
            let limit = transaction.quotas.scale(POLICIES_MAX);
            check_limit(transaction.count::<PolicyRecord>(account)?, limit, "PoliciesPerAccount")?;
            let (name, path, description, tags) = (name.to_owned(), "/".to_owned(), None, BTreeMap::new());
            let (versions, updated, default, newest) = (BTreeMap::new(), created, 0, 0);
            let (attachments, boundaries) = (0, 0);
            PolicyRecord {
                name,
                path,
                id,
                created,
                updated,
                description,
                tags,
                versions,
                default,
                newest,
                attachments,
                boundaries,
            }
        }
    };
    if record.versions.len() == VERSIONS_MAX {
        let oldest = record.versions.keys().copied().find(|number| *number != record.default);
        oldest.map(|number| record.versions.remove(&number));
    }
    record.newest += 1;
    (record.default, record.updated) = (record.newest, created);
    record.versions.insert(record.newest, version);
    transaction.put(account, &folded, &record);
    Ok(())
}

/// Creates, looks up, changes and deletes managed policies. Also lists their users (`policy_use`) and assigns policies
/// to users, groups and roles (`grants`).
#[derive(Clone, Copy)]
pub struct Policies<'a> {
    pub(crate) documents: &'a Documents,
}

impl Policies<'_> {
    /// Creates a managed policy with its first version.
    ///
    /// # Errors
    ///
    /// [`Error::EntityAlreadyExists`], [`Error::Validation`], [`Error::MalformedPolicy`], [`Error::LimitExceeded`].
    pub async fn create(
        self,
        account: String,
        (name, path): (String, String),
        text: PolicyText,
        description: Option<String>,
        tags: BTreeMap<String, String>,
    ) -> Result<ManagedPolicy> {
        name::check("policyName", &name, NAME_LENGTH_MAX)?;
        name::check_path(&path)?;
        description.as_deref().map(name::check_description).transpose()?;
        tags::check(&tags)?;
        text.compile()?;
        let created = self.documents.now();
        let record = PolicyRecord {
            name,
            path,
            id: self.documents.random_id("ANPA"),
            created,
            updated: created,
            description,
            tags,
            versions: BTreeMap::from([(1, VersionRecord { created, text })]),
            default: 1,
            newest: 1,
            attachments: 0,
            boundaries: 0,
        };
        self.documents
            .change(move |transaction| {
                let folded = fold(&record.name);
                if transaction.find::<PolicyRecord>(&account, &folded)?.is_some() {
                    return Err(Error::exists("Policy", &record.name));
                }
                check_limit(transaction.count::<PolicyRecord>(&account)?, POLICIES_MAX, "PoliciesPerAccount")?;
                transaction.put(&account, &folded, &record);
                Ok(ManagedPolicy::of(&account, record.clone()))
            })
            .await
    }

    /// Looks up a managed policy by ARN.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn find(self, account: String, wanted: String) -> Result<ManagedPolicy> {
        self.documents
            .view(move |transaction| match managed::find(&wanted) {
                Some(builtin) => {
                    let uses = policy_use::count(transaction, &account)?;
                    Ok(ManagedPolicy::of_builtin(builtin, uses.get(&wanted).copied().unwrap_or_default()))
                }
                None => Ok(ManagedPolicy::of(&account, require(transaction, &account, &wanted)?.1)),
            })
            .await
    }

    /// Deletes a managed policy, which must be unused and have only one version.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::DeleteConflict`], [`Error::Unmodifiable`].
    pub async fn delete(self, account: String, wanted: String) -> Result<()> {
        self.documents
            .change(move |transaction| {
                let (folded, record) = require(transaction, &account, &wanted)?;
                check_bare([
                    (0 < record.attachments + record.boundaries, "detach the policy from all users, groups and roles"),
                    (1 < record.versions.len(), "delete all versions of the policy except the default version"),
                ])?;
                transaction.remove::<PolicyRecord>(&account, &folded);
                Ok(())
            })
            .await
    }

    /// Returns one page of managed policies, with the built-in policies first.
    ///
    /// # Errors
    ///
    /// [`Error::Meta`], [`Error::Damaged`].
    pub async fn list(self, account: String, filter: PolicyFilter, listing: Listing) -> Result<Page<ManagedPolicy>> {
        self.documents
            .view(move |transaction| {
                // Pagination markers get the prefix `a` or `b`, so that built-in policies sort before the account's
                // own.
                let mut all: Vec<(String, ManagedPolicy)> = Vec::new();
                if filter.scope != PolicyScope::Account {
                    let uses = policy_use::count(transaction, &account)?;
                    let uses = |own| uses.get(&managed::arn(own)).copied().unwrap_or_default();
                    let own = managed::all().map(|own| ManagedPolicy::of_builtin(own, uses(own)));
                    all.extend(own.map(|policy| (format!("a{}", policy.name), policy)));
                }
                if filter.scope != PolicyScope::Server {
                    let whole = Listing { limit: usize::MAX, ..Listing::default() };
                    let own = transaction.page(&account, &whole, |_: &PolicyRecord| true)?;
                    let own = own.entries.into_iter().map(|record| ManagedPolicy::of(&account, record));
                    all.extend(own.map(|policy| (format!("b{}", fold(&policy.name)), policy)));
                }
                all.retain(|(_, policy)| policy.path.starts_with(&listing.path_prefix) && filter.accepts(policy));
                Ok(Page::of(all, &listing))
            })
            .await
    }

    /// Adds a version to a managed policy. It becomes the default version if `becomes_default` is set.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::MalformedPolicy`], [`Error::LimitExceeded`], [`Error::Unmodifiable`].
    pub async fn create_version(
        self,
        account: String,
        wanted: String,
        text: PolicyText,
        becomes_default: bool,
    ) -> Result<PolicyVersion> {
        text.compile()?;
        let created = self.documents.now();
        self.documents
            .change(move |transaction| {
                let (folded, mut record) = require(transaction, &account, &wanted)?;
                check_limit(record.versions.len(), VERSIONS_MAX, "VersionsPerPolicy")?;
                record.newest += 1;
                let number = record.newest;
                record.versions.insert(number, VersionRecord { created, text: text.clone() });
                if becomes_default {
                    record.default = number;
                    record.updated = created;
                }
                transaction.put(&account, &folded, &record);
                let (created, PolicyText { document, dialect }) = (UnixMillis(created), text.clone());
                Ok(PolicyVersion { number, is_default: becomes_default, created, document, dialect })
            })
            .await
    }

    /// Lists all versions of a managed policy, newest first.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`].
    pub async fn list_versions(self, account: String, wanted: String) -> Result<Vec<PolicyVersion>> {
        if let Some(builtin) = managed::find(&wanted) {
            let document = builtin.document.to_owned();
            return Ok(vec![PolicyVersion {
                number: 1,
                is_default: true,
                created: UnixMillis(managed::CREATED),
                document,
                dialect: builtin.dialect,
            }]);
        }
        self.documents
            .view(move |transaction| {
                let (_, record) = require(transaction, &account, &wanted)?;
                let default = record.default;
                let version = |(number, version): (u32, VersionRecord)| PolicyVersion {
                    number,
                    is_default: number == default,
                    created: UnixMillis(version.created),
                    document: version.text.document,
                    dialect: version.text.dialect,
                };
                Ok(record.versions.into_iter().rev().map(version).collect())
            })
            .await
    }

    /// Sets the default version of a managed policy.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::Unmodifiable`].
    pub async fn set_default_version(self, account: String, wanted: String, number: u32) -> Result<()> {
        let now = self.documents.now();
        self.documents
            .change(move |transaction| {
                let (folded, mut record) = require(transaction, &account, &wanted)?;
                check_version(&record, number)?;
                record.default = number;
                record.updated = now;
                transaction.put(&account, &folded, &record);
                Ok(())
            })
            .await
    }

    /// Deletes a version of a managed policy other than the default version.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`], [`Error::DeleteConflict`], [`Error::Unmodifiable`].
    pub async fn delete_version(self, account: String, wanted: String, number: u32) -> Result<()> {
        self.documents
            .change(move |transaction| {
                let (folded, mut record) = require(transaction, &account, &wanted)?;
                check_version(&record, number)?;
                if record.default == number {
                    return Err(Error::DeleteConflict("set another version of the policy as the default"));
                }
                record.versions.remove(&number);
                transaction.put(&account, &folded, &record);
                Ok(())
            })
            .await
    }
}

fn check_version(record: &PolicyRecord, number: u32) -> Result<()> {
    if record.versions.contains_key(&number) {
        return Ok(());
    }
    Err(Error::no_such("policy version", &format!("v{number}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_names_are_found_in_arns() {
        let arn = "arn:aws:iam::123456789012:policy/a/b/Read";
        assert_eq!((path_of(arn), name_of(arn).as_str()), ("/a/b/", "Read"));
        let arn = "arn:aws:iam::aws:policy/Read";
        assert_eq!((path_of(arn), name_of(arn).as_str()), ("/", "Read"));
        assert_eq!(path_of("nonsense"), "");
    }
}
