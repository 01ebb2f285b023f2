//! [`Merge`]: the three-way merge of a source's identity documents into those of a site (decision 0030).
//!
//! The base is the set of hashes in the site's receipt. A document that the site has changed stays. If the source has
//! changed it too, it is *contested*: that change may be a revocation, so the source's users and roles that depend
//! on it are *suspended* by an inline policy, which the site can delete. All other documents follow the source.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::name::fold;
use crate::transfer::{KEY_PREFIX, hash, keys_of};
use crate::{arn, managed};

/// Identity documents by name.
pub(crate) type DocumentSet = BTreeMap<String, Value>;

/// The hashes of identity documents by name.
pub(crate) type Hashes = BTreeMap<String, String>;

/// The fields of policies and groups that only mirror the references in other documents.
const DERIVED: [&str; 3] = ["attachments", "boundaries", "members"];

/// The name of the inline policy that suspends a user or role. Like a derived field, it does not count as a change.
pub(crate) const SUSPENSION: &str = "StonecropSiteConflict";
const DENY_ALL: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"*","Resource":"*"}]}"#;

/// The result of a merge.
pub(crate) struct Merge {
    /// All documents that the site has afterwards.
    pub(crate) documents: DocumentSet,
    /// The base of the next merge.
    pub(crate) base: Hashes,
    /// The documents that still differ from the source because of a change at the site.
    pub(crate) conflicts: Vec<String>,
    /// The number of users and roles that are suspended until the conflicts are resolved.
    pub(crate) suspended_count: usize,
}

impl Merge {
    /// Merges the source's documents `wanted` into the site's documents `present`.
    pub(crate) fn new(present: &DocumentSet, wanted: &DocumentSet, last: &Hashes) -> Self {
        // A namesake is the site's own identity or key, which only shares its name with one of the source.
        let is_namesake = |name: &str| {
            !last.contains_key(name) && creation(present, name).is_some_and(|it| Some(it) != creation(wanted, name))
        };
        let is_kept = |name: &str| {
            // The source alone decides whether its key exists, and who owns it.
            if name.starts_with(KEY_PREFIX) {
                return is_namesake(name);
            }
            let differs = |had| !is_base(present, name, last) && Some(own_hash(had)) != wanted.get(name).map(own_hash);
            present.get(name).is_some_and(differs)
        };
        let names: BTreeSet<&str> = wanted.keys().chain(last.keys()).map(String::as_str).collect();
        let kept: BTreeSet<&str> = names.iter().copied().filter(|name| is_kept(name)).collect();
        let contested: BTreeSet<&str> = kept.iter().copied().filter(|name| !is_base(wanted, name, last)).collect();
        let affected = with_dependents(wanted, contested.clone());

        let mut documents = present.clone();
        let mut base = last.clone();
        let mut suspended_count = 0;
        for name in names.iter().copied().filter(|name| !is_namesake(name)) {
            let sent = wanted.get(name);
            // A contested document without a base gets the empty hash, so that its deletion is noticed.
            let known = base.entry(name.to_owned()).or_default();
            if let Some(sent) = sent.filter(|_| !contested.contains(name)) {
                *known = own_hash(sent);
            }
            let chosen = if kept.contains(name) { present.get(name) } else { sent };
            let Some(mut document) = chosen.cloned() else {
                documents.remove(name);
                continue;
            };
            if affected.contains(name) && (name.starts_with("iam/user/") || name.starts_with("iam/role/")) {
                suspend(&mut document, DENY_ALL.into());
                suspended_count += 1;
            } else if let Some(inherited) = sent.and_then(|it| it["grants"]["inline"].get(SUSPENSION)) {
                suspend(&mut document, inherited.clone());
            } else {
                lift_suspension(&mut document);
            }
            documents.insert(name.to_owned(), document);
        }
        deactivate_stale_keys(&mut documents, wanted, &contested);
        keep_referenced(&mut documents, present);
        derive_fields(&mut documents, wanted);
        base.retain(|name, _| documents.contains_key(name));

        let differs = |name: &&str| documents.get(*name).is_some_and(|it| wanted.get(*name) != Some(it));
        let mut conflicts: Vec<String> = names.into_iter().filter(differs).map(str::to_owned).collect();
        // The others differ only because of references, so the causes come first.
        conflicts.sort_by_key(|name| !kept.contains(name.as_str()));
        Self { documents, base, conflicts, suspended_count }
    }

    /// Leaves out the user or role in the document `name`, with its access keys.
    pub(crate) fn withhold(&mut self, name: &str, wanted: &DocumentSet) {
        let is_own = |key: &&String| find_key(&self.documents, key).is_some_and(|(owner, _)| owner == name);
        let keys: Vec<String> = self.documents.keys().filter(is_own).cloned().collect();
        self.documents.retain(|other, _| other != name && !keys.contains(other));
        derive_fields(&mut self.documents, wanted);
    }
}

/// Converts the hashes of a receipt from before feature level 8, which cover the derived fields, into a base.
///
/// The former values of these fields are recomputed from the documents that are unchanged on either side.
pub(crate) fn upgrade_base(present: &DocumentSet, wanted: &DocumentSet, last: &Hashes) -> Hashes {
    let mut base = last.clone();
    // The first two passes recognize the groups, on which the counts of the policies depend.
    for guess in [present, wanted, present, wanted] {
        let former = |name: &String| {
            let side = [present, wanted].into_iter().find(|side| is_base(side, name, &base)).unwrap_or(guess);
            Some((name.clone(), side.get(name)?.clone()))
        };
        let mut documents: DocumentSet = last.keys().filter_map(former).collect();
        let mut recognize = |documents: &DocumentSet| {
            let found = documents.iter().filter(|(name, document)| last[*name] == hash(document));
            base.extend(found.map(|(name, document)| (name.clone(), own_hash(document))));
        };
        recognize(&documents);
        derive_fields(&mut documents, &DocumentSet::new());
        recognize(&documents);
    }
    base
}

/// Returns whether a side has left a document unchanged. A receipt can also have the hash of the whole document.
fn is_base(side: &DocumentSet, name: &str, base: &Hashes) -> bool {
    side.get(name).zip(base.get(name)).is_some_and(|(it, sent)| *sent == own_hash(it) || *sent == hash(it))
}

/// Returns the hash of a document without its derived fields and its suspension.
fn own_hash(document: &Value) -> String {
    let mut own = document.as_object().cloned().unwrap_or_default();
    own.retain(|field, _| !DERIVED.contains(&field.as_str()));
    let mut own = Value::Object(own);
    lift_suspension(&mut own);
    hash(&own)
}

fn suspend(document: &mut Value, policy: Value) {
    document["grants"]["inline"][SUSPENSION] = policy;
}

fn lift_suspension(document: &mut Value) {
    if let Some(inline) = document.pointer_mut("/grants/inline").and_then(Value::as_object_mut) {
        inline.remove(SUSPENSION);
    }
}

/// Returns the ID and the creation time of an identity or access key. No change affects them.
fn creation<'a>(side: &'a DocumentSet, name: &str) -> Option<[&'a Value; 2]> {
    let record = if name.starts_with(KEY_PREFIX) { find_key(side, name)?.1 } else { side.get(name)? };
    Some([&record["id"], &record["created"]])
}

/// Deactivates the copies of the source's keys that could miss a restriction: those of another owner, as after a
/// rename, and those of a contested owner that differ from the source's.
fn deactivate_stale_keys(documents: &mut DocumentSet, wanted: &DocumentSet, contested: &BTreeSet<&str>) {
    for (holder, document) in documents.iter_mut().filter(|(name, document)| wanted.get(*name) != Some(&**document)) {
        for key in keys_of(document).into_iter().flatten().filter(|key| key.is_object()) {
            let name = format!("{KEY_PREFIX}{}", key["id"].as_str().unwrap_or_default());
            // Only a namesake is a contested key.
            let Some((owner, sent)) = find_key(wanted, &name).filter(|_| !contested.contains(name.as_str())) else {
                continue;
            };
            if owner != *holder || contested.contains(holder.as_str()) && *sent != *key {
                key["active"] = false.into();
            }
        }
    }
}

/// Adds the documents that depend on one of `names`, directly or through others.
fn with_dependents<'a>(documents: &'a DocumentSet, mut names: BTreeSet<&'a str>) -> BTreeSet<&'a str> {
    // A trust policy must not admit the site's user, role or provider in place of the source's.
    let is_principal = |name: &&&str| ["iam/user/", "iam/role/", "iam/provider/"].iter().any(|it| name.starts_with(it));
    let principals: Vec<_> = names.iter().filter(is_principal).map(|name| split(name)).collect();
    let trusts_one = |trust: String| {
        let has = |(account, name): &(&str, &str), arn: &str| {
            arn.contains(account) && arn.ends_with(&format!("/{}", fold(name)))
        };
        trust.split('"').any(|arn| principals.iter().any(|principal| has(principal, arn)))
    };
    let mut count = 0;
    while count < names.len() {
        count = names.len();
        for (name, document) in documents {
            if references(name, document).iter().any(|(to, _)| names.contains(to.as_str()))
                || document["trust"].as_str().map(fold).is_some_and(trusts_one)
            {
                names.insert(name);
            }
        }
    }
    names
}

/// Puts back the groups and policies that a remaining document refers to, because they may contain a `Deny`.
fn keep_referenced(documents: &mut DocumentSet, present: &DocumentSet) {
    let mut needed: Vec<_> = documents.iter().flat_map(|(name, document)| references(name, document)).collect();
    while let Some((name, _)) = needed.pop() {
        if let Some(document) = present.get(&name).filter(|_| !documents.contains_key(&name)) {
            needed.extend(references(&name, document));
            documents.insert(name, document.clone());
        }
    }
}

/// Recomputes the derived fields, except in a document of the source that has the same references to it there.
fn derive_fields(documents: &mut DocumentSet, wanted: &DocumentSet) {
    let [here, there] = [&*documents, wanted].map(|side| {
        let mut referrers = BTreeMap::<_, Vec<String>>::new();
        for (name, document) in side {
            for reference in references(name, document) {
                referrers.entry(reference).or_default().push(split(name).1.to_owned());
            }
        }
        referrers
    });
    for (name, document) in documents {
        let is_of_source = wanted.get(name) == Some(&*document);
        for field in DERIVED {
            let Some(value) = document.get_mut(field) else { continue };
            let reference = (name.clone(), field);
            if !is_of_source || here.get(&reference) != there.get(&reference) {
                let referrers = here.get(&reference).cloned().unwrap_or_default();
                *value = if value.is_array() { referrers.into() } else { referrers.len().into() };
            }
        }
    }
}

/// Returns the groups and policies that a document refers to, each with its derived field that mirrors the reference.
fn references(name: &str, document: &Value) -> Vec<(String, &'static str)> {
    let [attachments, boundaries, members] = DERIVED;
    let policy = |value: &Value| {
        let (account, policy) = arn::parse(value.as_str().filter(|it| managed::find(it).is_none())?, "policy")?;
        Some(format!("iam/policy/{account}/{}", fold(policy)))
    };
    let group = |value: &Value| Some(format!("iam/group/{}/{}", split(name).0, value.as_str()?));
    let attached = document["grants"]["attached"].as_array().into_iter().flatten().filter_map(policy);
    let groups = document["groups"].as_array().into_iter().flatten().filter_map(group);
    let boundary = policy(&document["boundary"]).map(|to| (to, boundaries));
    attached.map(|to| (to, attachments)).chain(groups.map(|to| (to, members))).chain(boundary).collect()
}

/// Follows the document of an access key. Returns the name of the owner's document, and the key's record in it.
fn find_key<'a>(side: &'a DocumentSet, name: &str) -> Option<(String, &'a Value)> {
    let id = name.strip_prefix(KEY_PREFIX)?;
    let document = side.get(name)?;
    let account = document["account"].as_str()?;
    let owner = match document["user"].as_str() {
        Some(user) => format!("iam/user/{account}/{user}"),
        None => format!("iam/account/{account}"),
    };
    let record = side.get(&owner)?["keys"].as_array()?.iter().find(|key| key["id"] == id)?;
    Some((owner, record))
}

/// Returns the account and the name from `iam/KIND/ACCOUNT/NAME`.
fn split(name: &str) -> (&str, &str) {
    name.splitn(3, '/').nth(2).and_then(|rest| rest.split_once('/')).unwrap_or_default()
}

#[cfg(test)]
mod tests;
