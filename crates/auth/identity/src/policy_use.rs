//! Finds the users, groups and roles that use a managed policy.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::grants::HolderKind;
use crate::name::{Listing, fold};
use crate::policy;
use crate::policy::Policies;
use crate::record::{Grants, GroupRecord, Record, RoleRecord, UserRecord};
use crate::transaction::{Page, Transaction};

/// How a managed policy is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PolicyUse {
    /// The policy is attached as a permissions policy.
    Attached,
    /// The policy is a permissions boundary.
    Boundary,
}

/// A user, group or role that uses a managed policy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyUser {
    /// The kind of entity that uses the policy: a user, group or role.
    pub kind: HolderKind,
    /// The entity name.
    pub name: String,
    /// The entity's unique ID.
    pub id: String,
}

/// The usage counts of a policy within one account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Uses {
    pub(crate) attachments: u32,
    pub(crate) boundaries: u32,
}

/// The fields of a user, group or role record that describe its use of policies.
struct Holder<'a> {
    kind: HolderKind,
    name: &'a str,
    id: &'a str,
    path: &'a str,
    grants: &'a Grants,
    boundary: Option<&'a str>,
}

impl Holder<'_> {
    fn uses(&self, wanted: &str, how: Option<PolicyUse>) -> bool {
        let attached = how != Some(PolicyUse::Boundary) && self.grants.attached.contains(wanted);
        attached || how != Some(PolicyUse::Attached) && self.boundary == Some(wanted)
    }
}

/// Calls `each` for all groups, then all roles, then all users of an account, each kind sorted by name.
fn visit(transaction: &Transaction<'_>, account: &str, mut each: impl FnMut(&Holder<'_>)) -> Result<()> {
    visit_kind(transaction, account, |record: &GroupRecord| {
        let GroupRecord { name, id, path, grants, .. } = record;
        each(&Holder { kind: HolderKind::Group, name, id, path, grants, boundary: None });
    })?;
    visit_kind(transaction, account, |record: &RoleRecord| {
        let RoleRecord { name, id, path, grants, boundary, .. } = record;
        each(&Holder { kind: HolderKind::Role, name, id, path, grants, boundary: boundary.as_deref() });
    })?;
    visit_kind(transaction, account, |record: &UserRecord| {
        let UserRecord { name, id, path, grants, boundary, .. } = record;
        each(&Holder { kind: HolderKind::User, name, id, path, grants, boundary: boundary.as_deref() });
    })
}

fn visit_kind<R: Record>(transaction: &Transaction<'_>, account: &str, mut each: impl FnMut(&R)) -> Result<()> {
    let whole = Listing { limit: usize::MAX, ..Listing::default() };
    transaction.page(account, &whole, |_: &R| true)?.entries.iter().for_each(&mut each);
    Ok(())
}

/// Counts an account's uses of each policy, by ARN.
pub(crate) fn count(transaction: &Transaction<'_>, account: &str) -> Result<BTreeMap<String, Uses>> {
    let mut counted: BTreeMap<String, Uses> = BTreeMap::new();
    visit(transaction, account, |holder| {
        for arn in &holder.grants.attached {
            counted.entry(arn.clone()).or_default().attachments += 1;
        }
        if let Some(arn) = holder.boundary {
            counted.entry(arn.to_owned()).or_default().boundaries += 1;
        }
    })?;
    Ok(counted)
}

impl Policies<'_> {
    /// Returns one page of the entities that use a managed policy, optionally filtered by entity kind and kind of use.
    ///
    /// # Errors
    ///
    /// [`Error::NoSuchEntity`](crate::Error::NoSuchEntity).
    pub async fn list_users(
        self,
        account: String,
        wanted: String,
        (kind, how): (Option<HolderKind>, Option<PolicyUse>),
        listing: Listing,
    ) -> Result<Page<PolicyUser>> {
        self.documents
            .view(move |transaction| {
                policy::check_exists(transaction, &account, &wanted)?;
                let mut users = Vec::new();
                visit(transaction, &account, |holder| {
                    let fits =
                        kind.is_none_or(|kind| kind == holder.kind) && holder.path.starts_with(&listing.path_prefix);
                    if fits && holder.uses(&wanted, how) {
                        // The pagination markers sort in the order in which the entities are visited: groups, roles,
                        // users.
                        let marker = match holder.kind {
                            HolderKind::Group => "group",
                            HolderKind::Role => "role",
                            HolderKind::User => "user",
                        };
                        let (name, id) = (holder.name.to_owned(), holder.id.to_owned());
                        users.push((format!("{marker}/{}", fold(&name)), PolicyUser { kind: holder.kind, name, id }));
                    }
                })?;
                Ok(Page::of(users, &listing))
            })
            .await
    }
}
