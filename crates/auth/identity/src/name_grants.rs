//! Keeps a new user or role from inheriting what policies grant to its name (decision 0025).
//!
//! Bucket policies and trust policies name their principals by ARN, and outlive them. The rule:
//!
//! 1. A policy *favours* an ARN if it has it in the `Principal` of an `Allow` or in the `NotPrincipal` of a `Deny`.
//! 2. A user or role cannot be created under, or renamed to, an ARN that a stored policy favours. A policy therefore
//!    grants only to the identity that had the ARN when it was saved, whichever release saved it.
//! 3. A site cannot know whether its policies anticipate an identity of its source. It withholds that identity only if
//!    it has seen another one under the name, and a policy that the source has not sent favours the ARN.
//! 4. A backup restores the identities together with their policies, so it is exempt.
//!
//! A policy that is saved while the identity is created counts as saved afterwards.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use iam::Policy;
use meta::record::ConfigurationKind;
use meta::{View, query};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::arn;
use crate::error::{Error, Result};
use crate::merge::DocumentSet;
use crate::record::{self, RoleRecord};
use crate::transaction::Transaction;

/// The kind of configuration that stores a bucket policy (`docs/formats/metadata-keys.md`).
const POLICY: ConfigurationKind = ConfigurationKind::new(1).expect("the kind is not zero");
const ROLES: &str = "iam/role/";
/// The number of buckets or roles that are read at once.
const BATCH: usize = 256;

/// A stored policy that can name principals.
#[derive(Clone)]
enum Place {
    /// The policy of the bucket with this name.
    Bucket(String),
    /// The trust policy of the role in this document.
    Role(String),
}

/// The policies that favour each ARN. The sessions of a role are listed under the [`sessions_of`] that role.
#[derive(Default)]
pub(crate) struct NameGrants(BTreeMap<String, Vec<Place>>);

/// The last holder of a favoured name, after a source has deleted it at this site.
#[derive(Serialize, Deserialize)]
struct FormerHolder {
    id: String,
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
                    grants.add(&policy, &Place::Bucket(record.name.clone()));
                }
            }
            after = page.buckets.last().filter(|_| page.truncated).map(|last| last.record.name.clone());
        }
        let mut after = None;
        loop {
            let roles = query::documents(view, ROLES, after.as_deref(), BATCH)?;
            for (name, document) in &roles {
                if let Ok(policy) = Policy::of_role(&record::decode::<RoleRecord>(name, &document.value)?.trust) {
                    grants.add(&policy, &Place::Role(name.clone()));
                }
            }
            after = roles.last().filter(|_| roles.len() == BATCH).map(|(name, _)| name.clone());
            if after.is_none() {
                return Ok(grants);
            }
        }
    }

    fn add(&mut self, policy: &Policy, place: &Place) {
        for arn in policy.favoured_arns() {
            let of_session = arn.rsplit_once('/').filter(|_| arn.starts_with("arn:aws:sts:"));
            let arn = of_session.map_or(arn, |(role, _)| role);
            self.0.entry(arn.to_owned()).or_default().push(place.clone());
        }
    }

    fn places(&self, arn: &str) -> impl Iterator<Item = &Place> {
        let of_sessions = sessions_of(arn).and_then(|sessions| self.0.get(&sessions));
        self.0.get(arn).into_iter().chain(of_sessions).flatten()
    }
}

/// Returns the common start of the ARNs of a role's sessions, which omit its path.
fn sessions_of(role: &str) -> Option<String> {
    arn::parse(role, "role").map(|(account, name)| format!("arn:aws:sts::{account}:assumed-role/{name}"))
}

/// Checks that no policy favours `arn`, which a user or role is about to get.
///
/// # Errors
///
/// [`Error::InvalidInput`].
pub(crate) fn check_unfavoured(transaction: &Transaction<'_>, arn: &str) -> Result<()> {
    let Some(place) = transaction.name_grants()?.places(arn).next() else { return Ok(()) };
    Err(Error::InvalidInput(format!(
        "The name is not available, because {place} grants access to {arn}, which may mean an earlier holder of the \
         name. Remove it from that policy first, or choose another name or path."
    )))
}

/// Returns the documents in `merged` that this site must not accept, each with the reason, and records the holders of
/// the favoured names that it loses. `is_sent` tells whether a document comes from the source.
pub(crate) fn find_heirs(
    transaction: &mut Transaction<'_>,
    present: &DocumentSet,
    merged: &DocumentSet,
    is_sent: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, String>> {
    let mut heirs = BTreeMap::new();
    for name in present.keys().chain(merged.keys()).collect::<BTreeSet<_>>() {
        let [before, after] = [present, merged].map(|side| side.get(name).and_then(|it| holder(name, it)));
        if before.as_ref().map(|(id, _)| id) == after.as_ref().map(|(id, _)| id) {
            continue;
        }
        let grants = transaction.name_grants()?;
        let is_local = |place: &&Place| !matches!(place, Place::Role(role) if is_sent(role));
        let find = |arn: &str| grants.places(arn).find(is_local).map(Place::to_string);
        let lost = before.filter(|(_, arn)| find(arn).is_some()).map(|(id, _)| FormerHolder { id });
        let favoured = after.as_ref().and_then(|(id, arn)| Some((id, find(arn)?)));
        let note = name.replacen("iam/", "iam/former/", 1);
        let former = lost.or(transaction.read(&note)?);
        match (former, favoured) {
            (Some(former), Some((id, place))) if former.id != *id => {
                heirs.insert(name.clone(), format!("{place} grants access to an earlier holder of the name"));
                if present.contains_key(name) {
                    transaction.write(note, &former);
                }
            }
            (Some(_), _) if after.is_some() => transaction.erase(note),
            (Some(former), _) => transaction.write(note, &former),
            (None, _) => {}
        }
    }
    Ok(heirs)
}

/// Returns the ID and the ARN of the user or role in the document `name`.
fn holder(name: &str, document: &Value) -> Option<(String, String)> {
    let mut parts = name.split('/').skip(1);
    let (kind, account) = (parts.next().filter(|kind| matches!(*kind, "user" | "role"))?, parts.next()?);
    let arn = arn::of(account, kind, document["path"].as_str()?, document["name"].as_str()?);
    Some((document["id"].as_str()?.to_owned(), arn))
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bucket(name) => write!(formatter, "the policy of the bucket {name}"),
            Self::Role(document) => {
                write!(formatter, "the trust policy of the role {}", document.rsplit('/').next().unwrap_or_default())
            }
        }
    }
}
