//! Keeps a new user or role from inheriting what policies grant to its name (decision 0025).
//!
//! Bucket policies and trust policies name their principals by ARN, and outlive them. The rule:
//!
//! 1. A policy *favours* an ARN if it has it in the `Principal` of an `Allow` or in the `NotPrincipal` of a `Deny`.
//! 2. When a user or role loses a favoured ARN, the transaction records the buckets and roles whose policies favour it.
//! 3. No other identity can get the ARN while a policy in one of those places, or of a related fork, still favours it.
//!    Any other policy anticipates the identity, so a program may save the policy first.
//! 4. Earlier releases keep no record. Until the upgrade is finished, each start therefore records every favoured ARN
//!    that has no holder.
//! 5. A site withholds such an identity of its source, unless the source has sent the policy too.
//! 6. A backup restores the identities together with their policies, so it is exempt.
//! 7. A policy from a backup, a site or an import lacks the records of its store. Each favoured ARN that has no holder
//!    when it arrives is *reserved*: while that policy favours it, only a backup or a site can bring its holder.
//!    Only the policies of the cluster's own account reserve the names of other accounts.
//!
//! A policy that is saved while the identity is deleted counts as saved afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use iam::{Account, Policy};
use meta::command::{DocumentState, SetDocument, SetDocuments};
use meta::level::FeatureLevel;
use meta::record::ConfigurationKind;
use meta::{Command, View, query};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::arn;
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::merge::DocumentSet;
use crate::name::fold;
use crate::provision_state::ProvisionState;
use crate::record::{self, RoleRecord};
use crate::transaction::Transaction;

/// The kind of configuration that stores a bucket policy (`docs/formats/metadata-keys.md`).
const POLICY: ConfigurationKind = ConfigurationKind::new(1).expect("the kind is not zero");
const ROLES: &str = "iam/role/";
const USERS: &str = "iam/user/";
/// The number of buckets or roles that are read at once.
const BATCH: usize = 256;
/// The feature level from which every node records the former holders of names.
const RECORDING_LEVEL: FeatureLevel = 9;

/// A stored policy that can name principals.
#[derive(Clone)]
enum Place {
    /// The policy of a bucket. Forks and recovered buckets have the `origin` of the bucket that they descend from.
    Bucket { name: String, origin: u64 },
    /// The trust policy of a role.
    Role { document: String, id: String },
}

impl Place {
    /// Returns the ID under which the place is recorded. A new bucket or role of the same name has another one.
    fn id(&self) -> String {
        match self {
            Self::Bucket { origin, .. } => origin.to_string(),
            Self::Role { id, .. } => id.clone(),
        }
    }
}

/// The policies that favour each ARN. The sessions of a role are listed under the common start of their ARNs.
#[derive(Default)]
pub(crate) struct NameGrants(BTreeMap<String, Vec<Place>>);

/// The last holder of a favoured ARN.
#[derive(Serialize, Deserialize)]
struct FormerHolder {
    /// The ID of the user or role. It is empty if an earlier release has deleted it.
    id: String,
    /// The [`Place::id`] of each policy that favoured the ARN.
    places: BTreeSet<String>,
}

impl FormerHolder {
    fn document_name(arn: &str) -> String {
        format!("iam/former/{}", ProvisionState::digest(arn))
    }
}

/// A user or role.
#[derive(PartialEq)]
pub(crate) struct NameHolder {
    pub(crate) id: String,
    pub(crate) arn: String,
}

impl NameHolder {
    /// Returns the user or role in the document `name`.
    fn of(name: &str, document: &Value) -> Option<Self> {
        let mut parts = name.split('/').skip(1);
        let (kind, account) = (parts.next().filter(|kind| matches!(*kind, "user" | "role"))?, parts.next()?);
        let arn = arn::of(account, kind, document["path"].as_str()?, document["name"].as_str()?);
        Some(Self { id: document["id"].as_str()?.to_owned(), arn })
    }

    /// Returns the ARN and, for a role, the common start of the ARNs of its sessions, which omit its path.
    fn arns(&self) -> impl Iterator<Item = String> {
        let role = arn::parse(&self.arn, "role");
        let sessions = role.map(|(account, name)| format!("arn:aws:sts::{account}:assumed-role/{name}"));
        sessions.into_iter().chain([self.arn.clone()])
    }
}

impl NameGrants {
    /// Reads the policies of all buckets and roles. One that cannot be parsed grants nothing.
    pub(crate) fn read(view: &dyn View) -> Result<Self> {
        let (mut grants, mut after) = (Self::default(), Some(String::new()));
        while let Some(last) = after {
            let page = query::list_buckets(view, "", &last, BATCH)?;
            for query::Bucket { id, record } in &page.buckets {
                let Some(text) = query::bucket_configuration(view, *id, POLICY)? else { continue };
                if let Ok(policy) = Policy::of_bucket(&String::from_utf8_lossy(&text), &record.name) {
                    let origin = record.origin.unwrap_or(*id).0;
                    grants.add(&policy, &Place::Bucket { name: record.name.clone(), origin });
                }
            }
            after = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
        }
        let mut after = None;
        loop {
            let roles = query::documents(view, ROLES, after.as_deref(), BATCH)?;
            for (name, document) in &roles {
                let Ok(role) = record::decode::<RoleRecord>(name, &document.value) else { continue };
                if let Ok(policy) = Policy::of_role(&role.trust) {
                    grants.add(&policy, &Place::Role { document: name.clone(), id: role.id });
                }
            }
            after = roles.last().filter(|_| roles.len() == BATCH).map(|(name, _)| name.clone());
            if after.is_none() {
                return Ok(grants);
            }
        }
    }

    fn add(&mut self, policy: &Policy, place: &Place) {
        for arn in favoured(policy) {
            self.0.entry(arn).or_default().push(place.clone());
        }
    }

    fn places(&self, arn: &str) -> &[Place] {
        self.0.get(arn).map(Vec::as_slice).unwrap_or_default()
    }
}

/// Returns the ARNs that `policy` favours, in the form of [`NameHolder::arns`].
fn favoured(policy: &Policy) -> BTreeSet<String> {
    let shorten = |arn: &str| {
        let of_session = arn.rsplit_once('/').filter(|_| arn.starts_with("arn:aws:sts:"));
        of_session.map_or(arn, |(role, _)| role).to_owned()
    };
    policy.favoured_arns().into_iter().map(shorten).collect()
}

/// Returns whether `arn` is that of a user or role, and has no holder.
fn is_unheld(transaction: &Transaction<'_>, arn: &str) -> Result<bool> {
    let sessions = arn.strip_prefix("arn:aws:sts::").and_then(|rest| rest.split_once(":assumed-role/"));
    let role = arn::parse(arn, "role").or(sessions).map(|named| (ROLES, named));
    let Some((prefix, (account, name))) = role.or(arn::parse(arn, "user").map(|named| (USERS, named))) else {
        return Ok(false);
    };
    let name = format!("{prefix}{account}/{}", fold(name));
    let holder = transaction.read::<Value>(&name)?.and_then(|document| NameHolder::of(&name, &document));
    Ok(holder.is_none_or(|holder| holder.arns().all(|own| own != arn)))
}

/// Returns the common start of the names of the documents that reserve `arn`. Each ends with a [`Place::id`].
fn reservation_prefix(arn: &str) -> String {
    format!("iam/reserved/{}/", ProvisionState::digest(arn))
}

/// Returns the IDs of the places that have reserved `arn`.
fn reservations(transaction: &Transaction<'_>, arn: &str) -> Result<BTreeSet<String>> {
    let mut places = BTreeSet::new();
    transaction.scan(&reservation_prefix(arn), None, |place, _: Value| {
        places.insert(place.to_owned());
        true
    })?;
    Ok(places)
}

/// Returns the ARNs that a `policy` of the account with the ID `owner` may reserve. A tenant could otherwise block any
/// name. Its grant to another account has no effect without that account's permission.
fn reservable(policy: &Policy, owner: &str) -> BTreeSet<String> {
    let is_tenant = owner != Account::root().account_id();
    let mut arns = favoured(policy);
    arns.retain(|arn| !is_tenant || arn.split(':').nth(4) == Some(owner));
    arns
}

/// Returns the names of the documents that reserve the unheld ones of `arns` for a place.
fn new_reservations(transaction: &Transaction<'_>, arns: &BTreeSet<String>, place: &str) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for arn in arns {
        names.extend(is_unheld(transaction, arn)?.then(|| reservation_prefix(arn) + place));
    }
    Ok(names)
}

impl Directory {
    /// Reserves the names of the missing users and roles that `policy` favours. Call it before a bucket gets that
    /// policy from another store. `origin` is the ID of the bucket, or of the first origin of a fork. `owner` is the
    /// canonical ID of the bucket's account.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`], [`Error::Meta`].
    pub async fn reserve_names(&self, policy: &Policy, origin: u64, owner: &str) -> Result<()> {
        let arns = reservable(policy, Account::nameless(owner).account_id());
        let read = move |transaction: &Transaction<'_>| new_reservations(transaction, &arns, &origin.to_string());
        let value = Some(record::encode(&serde_json::Map::new()));
        let set = |name| SetDocument { name, expected: DocumentState::Any, value: value.clone() };
        let documents = Vec::from_iter(self.documents.view(read).await?.into_iter().map(set));
        if documents.is_empty() {
            return Ok(());
        }
        // The stamp stays, because a restore concludes from it that the identities have never changed.
        let outcome = self.documents.consensus.propose(Command::SetDocuments(SetDocuments { documents })).await?;
        outcome.map(drop).map_err(|_| Error::Meta(meta::Error::Inconsistent("a name cannot be reserved")))
    }
}

/// Reserves the names of the missing users and roles that the roles written by `transaction` trust.
pub(crate) fn reserve_trusted(transaction: &mut Transaction<'_>) -> Result<()> {
    let mut names = Vec::new();
    for name in transaction.changed_names().filter(|name| name.starts_with(ROLES)) {
        let Some(role) = transaction.read::<RoleRecord>(name)? else { continue };
        let Ok(policy) = Policy::of_role(&role.trust) else { continue };
        let owner = name.split('/').nth(2).unwrap_or_default();
        names.extend(new_reservations(transaction, &reservable(&policy, owner), &role.id)?);
    }
    for name in names {
        transaction.write(name, &serde_json::Map::new());
    }
    Ok(())
}

/// Returns the policies that `holder` would inherit from a recorded predecessor.
fn inherited(transaction: &Transaction<'_>, holder: &NameHolder) -> Result<Vec<Place>> {
    let mut places = Vec::new();
    for arn in holder.arns() {
        let former: Option<FormerHolder> = transaction.read(&FormerHolder::document_name(&arn))?;
        let Some(former) = former.filter(|former| former.id != holder.id) else { continue };
        let favouring = transaction.name_grants()?.places(&arn).iter();
        places.extend(favouring.filter(|place| former.places.contains(&place.id())).cloned());
    }
    Ok(places)
}

/// Checks that a user or role inherits nothing through the ARN that it is about to get.
///
/// # Errors
///
/// [`Error::InvalidInput`].
pub(crate) fn check_no_heir(transaction: &Transaction<'_>, holder: &NameHolder) -> Result<()> {
    let mut places = inherited(transaction, holder)?;
    for arn in holder.arns() {
        let reserved = reservations(transaction, &arn)?;
        if !reserved.is_empty() {
            let favouring = transaction.name_grants()?.places(&arn).iter();
            places.extend(favouring.filter(|place| reserved.contains(&place.id())).cloned());
        }
    }
    let Some(place) = places.pop() else { return Ok(()) };
    Err(Error::InvalidInput(format!(
        "The name is not available, because {place} grants access to an earlier holder of {}. Remove it from that \
         policy first, or choose another name or path.",
        holder.arn
    )))
}

/// Records the favoured ARNs that users and roles lose in `transaction`, and forgets those that get a holder.
pub(crate) fn record_changes(transaction: &mut Transaction<'_>) -> Result<()> {
    let (mut left, mut arrived) = (Vec::new(), Vec::new());
    for name in transaction.changed_names().filter(|name| name.starts_with(USERS) || name.starts_with(ROLES)) {
        // A damaged document has no holder, and can still be replaced.
        let stored = query::document(transaction.view(), name)?;
        let before: Option<Value> = stored.and_then(|document| record::decode(name, &document.value).ok());
        let [before, after] = [before, transaction.read(name)?].map(|document| NameHolder::of(name, &document?));
        if before != after {
            left.extend(before);
            arrived.extend(after);
        }
    }
    for holder in left {
        holder.arns().try_for_each(|arn| record_former(transaction, &arn, &holder.id))?;
    }
    for arn in arrived.iter().flat_map(NameHolder::arns) {
        for place in reservations(transaction, &arn)? {
            transaction.erase(reservation_prefix(&arn) + &place);
        }
        let name = FormerHolder::document_name(&arn);
        if transaction.read::<FormerHolder>(&name)?.is_some() {
            transaction.erase(name);
        }
    }
    Ok(())
}

/// Records the favoured ARNs without a holder, unless the upgrade from the releases that keep no record is finished.
pub(crate) fn record_unheld(transaction: &mut Transaction<'_>) -> Result<()> {
    if transaction.require_level(RECORDING_LEVEL).is_ok() {
        return Ok(());
    }
    for arn in Vec::from_iter(transaction.name_grants()?.0.keys().cloned()) {
        if is_unheld(transaction, &arn)? {
            record_former(transaction, &arn, "")?;
        }
    }
    Ok(())
}

/// Records `id` as the last holder of `arn`, if a policy favours it that the record does not have yet.
fn record_former(transaction: &mut Transaction<'_>, arn: &str, id: &str) -> Result<()> {
    let name = FormerHolder::document_name(arn);
    let places: BTreeSet<String> = transaction.name_grants()?.places(arn).iter().map(Place::id).collect();
    let recorded: Option<FormerHolder> = transaction.read(&name)?;
    let is_known = id.is_empty() && recorded.is_some_and(|former| places.is_subset(&former.places));
    if !places.is_empty() && !is_known {
        transaction.write(name, &FormerHolder { id: id.to_owned(), places });
    }
    Ok(())
}

/// Returns the documents in `merged` that this site must not accept, each with the reason. `is_sent` tells whether a
/// document comes from the source.
pub(crate) fn find_heirs(
    transaction: &Transaction<'_>,
    present: &DocumentSet,
    merged: &DocumentSet,
    is_sent: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, String>> {
    let mut heirs = BTreeMap::new();
    for (name, document) in merged {
        let before = present.get(name).and_then(|document| NameHolder::of(name, document));
        let Some(after) = NameHolder::of(name, document).filter(|after| Some(after) != before.as_ref()) else {
            continue;
        };
        let mut places = inherited(transaction, &after)?;
        // A predecessor that leaves in this merge is not recorded yet.
        if let Some(before) = before {
            for arn in after.arns().filter(|arn| before.arns().any(|former| former == *arn)) {
                places.extend_from_slice(transaction.name_grants()?.places(&arn));
            }
        }
        let is_local = |place: &&Place| !matches!(place, Place::Role { document, .. } if is_sent(document));
        if let Some(place) = places.iter().find(is_local) {
            heirs.insert(name.clone(), format!("{place} grants access to an earlier holder of the name"));
        }
    }
    Ok(heirs)
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bucket { name, .. } => write!(formatter, "the policy of the bucket {name}"),
            Self::Role { document, .. } => {
                write!(formatter, "the trust policy of the role {}", document.rsplit('/').next().unwrap_or_default())
            }
        }
    }
}
