//! Export and import of all identities as one JSON text, for site replication and backups (decision 0030).
//!
//! An import is one transaction. A document is replaced or deleted only if it has not changed since the same source
//! sent it. `merge` confines a conflict to the identities that it concerns.

use std::collections::{BTreeMap, BTreeSet};

use env::Entropy;
use meta::level;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::merge::{DocumentSet, Hashes, Merge, SUSPENSION, upgrade_base};
use crate::name_grants::{find_heirs, reserve_trusted};
use crate::record::{
    AccountRecord, GroupRecord, KeyOwner, KeyRecord, PolicyRecord, ProviderRecord, RoleRecord, UseRecord, UserRecord,
};
use crate::seal::Seals;
use crate::transaction::Transaction;
use crate::{access_key, version};

const KINDS: [&str; 7] = ["account", "group", "key", "policy", "provider", "role", "user"];
pub(crate) const KEY_PREFIX: &str = "iam/key/";
const RECEIPT_PREFIX: &str = "iam/received/";
/// The feature level from which an import with conflicts is merged, and from which a site reports its stamps.
const MERGE_LEVEL: level::FeatureLevel = 8;
/// The maximum number of documents or access keys that an error names.
const NAMED_MAX: usize = 5;
const OLDER: &str = "The identities are older than those previously received from the same source";
const ROLLED_BACK: &str = "The identities are older than those previously received from the same source, and would \
    restore revoked keys. Repeat the lost revocations, and then remove the site and add it again";
const CIRCULAR: &str = "The target sends its own identities to this cluster, and identities replicate in one \
    direction only. To reverse the direction, repeat `stonecrop site create` on the target without --identities";

/// An export of accounts, users, groups, roles, policies, providers and access keys. The secrets are in plaintext.
#[derive(Serialize, Deserialize)]
pub struct Identities {
    /// The version of the identities at their source. It increases with each change.
    stamp: u64,
    #[serde(alias = "extended_documents")]
    documents: BTreeMap<String, Value>,
    /// The cluster that sends these identities. Absent in backups and in exports from release 0.6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<Origin>,
}

/// Describes the sender of replicated identities.
#[derive(Serialize, Deserialize)]
struct Origin {
    /// The id of the cluster that sends the identities.
    cluster: String,
    /// The replication sources that the sending cluster has received identities from, directly or through others.
    upstream: BTreeSet<String>,
    /// The hash of the identities that the replication target had from this source before the export was read.
    seen: String,
    /// Whether the target has a later export than any that the sending cluster remembers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_rolled_back: bool,
}

/// The receipt for the identities that a replication source sent last: their version and their hashes.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Receipt {
    pub(crate) stamp: u64,
    pub(crate) hashes: BTreeMap<String, String>,
    /// As in [`Origin`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cluster: Option<String>,
    /// As in [`Origin`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) upstream: BTreeSet<String>,
    /// Whether the replication source has since sent an older state of its identities, which indicates a rollback.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_rolled_back: bool,
    /// The hash of the whole export. If it is present, `hashes` is the base of the next [`Merge`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sent: Option<String>,
}

impl Receipt {
    /// Returns the hash of the site's documents that this receipt lists. If they differ from the last export, the hash
    /// also covers its stamp, because an export with conflicts may change no document.
    fn state_hash(&self, present: &DocumentSet) -> String {
        let listed: BTreeMap<_, _> = present.iter().filter(|(name, _)| self.hashes.contains_key(*name)).collect();
        let state = hash(&listed);
        if self.sent.as_ref().is_none_or(|sent| *sent == state) { state } else { hash(&(state, self.stamp)) }
    }
}

impl Identities {
    /// Parses the output of [`Identities::text`].
    ///
    /// # Errors
    ///
    /// [`Error::Validation`].
    pub fn parse(text: &str) -> Result<Self> {
        let read = serde_json::from_str::<Self>(text).ok();
        let read = read.filter(|read| read.documents.iter().all(|(name, document)| is_valid(name, document)));
        read.ok_or_else(|| Error::Validation("The identities are corrupt, or come from a newer release".to_owned()))
    }

    /// Serializes the identities as JSON.
    pub fn text(&self) -> String {
        let text = serde_json::to_string(self).expect("documents have only string keys");
        if self.documents.values().all(|document| version::of(document) == version::BASIC) {
            return text;
        }
        // An older release would ignore the restrictions in these documents. It rejects an export without `documents`.
        // Only a number precedes that field, so the first match is its name.
        text.replacen("documents", "extended_documents", 1)
    }

    /// Returns a hash of the exported identity documents. Equal identities have the same hash in every cluster.
    pub fn hash(&self) -> String {
        hash(&self.documents)
    }

    /// Returns the version of the identities at their source.
    pub fn stamp(&self) -> u64 {
        self.stamp
    }

    /// Tells the site that this export does not descend from the one that it has, regardless of the stamps.
    pub fn mark_rolled_back(&mut self) {
        self.origin.iter_mut().for_each(|origin| origin.is_rolled_back = true);
    }

    /// Removes all access keys from the export.
    #[must_use]
    pub fn without_keys(mut self) -> Self {
        self.documents.retain(|name, _| !name.starts_with(KEY_PREFIX));
        self.documents.values_mut().filter_map(keys_of).for_each(Vec::clear);
        self
    }

    /// Detects a replication cycle: fails if the sender has received identities from one of this cluster's `sources`.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`].
    pub fn refuse_circle(&self, sources: &[u128]) -> Result<()> {
        let is_upstream = |origin: &Origin| sources.iter().any(|source| origin.upstream.contains(&id_text(*source)));
        if self.origin.as_ref().is_some_and(is_upstream) { Err(Error::Validation(CIRCULAR.to_owned())) } else { Ok(()) }
    }

    fn read(transaction: &Transaction<'_>, seals: &Seals) -> Result<Self> {
        let mut documents = BTreeMap::new();
        for prefix in KINDS.map(|kind| format!("iam/{kind}/")) {
            transaction.scan(&prefix, None, |name, document: Value| {
                documents.insert(format!("{prefix}{name}"), document);
                true
            })?;
        }
        for (name, document) in &mut documents {
            convert_secrets(name, document, |key| Some(access_key::open(seals, key)?.to_string()))?;
        }
        Ok(Self { stamp: transaction.stamp()?, documents, origin: None })
    }

    fn receipt(&self) -> Receipt {
        Receipt {
            stamp: self.stamp,
            hashes: self.documents.iter().map(|(name, document)| (name.clone(), hash(document))).collect(),
            cluster: self.origin.as_ref().map(|origin| origin.cluster.clone()),
            upstream: self.origin.as_ref().map(|origin| origin.upstream.clone()).unwrap_or_default(),
            is_rolled_back: false,
            sent: None,
        }
    }

    /// Returns the receipts for the identities that the sending cluster has sent before. That cluster has a separate
    /// source ID for each time it added this site.
    fn receipts_of_cluster(&self, transaction: &Transaction<'_>) -> Result<BTreeMap<String, Receipt>> {
        let Some(origin) = &self.origin else { return Ok(BTreeMap::new()) };
        let all = receipts(transaction)?.into_iter();
        Ok(all.filter(|(_, receipt)| receipt.cluster.as_ref() == Some(&origin.cluster)).collect())
    }

    /// Replaces the identities that `source` sent before by these. Returns the reason if some or all are not applied.
    fn replace(
        &self,
        transaction: &mut Transaction<'_>,
        seals: &Seals,
        entropy: &dyn Entropy,
        source: u128,
    ) -> Result<Option<String>> {
        let stored: Option<Receipt> = transaction.read(&receipt_name(source))?;
        let mut of_cluster = self.receipts_of_cluster(transaction)?;
        let last = stored.clone().unwrap_or_else(|| {
            // A new source ID continues from the sending cluster's earlier receipts. Adding the site again is also how
            // the operator accepts a rollback of that cluster's identities.
            let former = of_cluster.values().next().cloned().unwrap_or_default();
            Receipt { stamp: if former.is_rolled_back { 0 } else { former.stamp }, is_rolled_back: false, ..former }
        });
        let mut receipt = self.receipt();
        let present = Self::read(transaction, seals)?.documents;
        let is_repeated = last.sent.as_ref().map_or(receipt.hashes == last.hashes, |sent| *sent == self.hash());
        let is_rolled_back = last.is_rolled_back || self.origin.as_ref().is_some_and(|origin| origin.is_rolled_back);
        let objection = if is_repeated || !is_rolled_back && last.stamp < self.stamp || last.stamp == 0 {
            let upgraded = last.sent.is_none().then(|| upgrade_base(&present, &self.documents, &last.hashes));
            let mut merge = Merge::new(&present, &self.documents, upgraded.as_ref().unwrap_or(&last.hashes));
            if transaction.require_level(MERGE_LEVEL).is_ok() {
                receipt = Receipt { hashes: merge.base.clone(), sent: Some(self.hash()), ..receipt };
            } else {
                self.refuse_conflicts(&present, &last.hashes)?;
            }
            let is_sent = |name: &str| self.documents.contains_key(name) || last.hashes.contains_key(name);
            let heirs = find_heirs(transaction, &present, &merge.documents, is_sent)?;
            heirs.keys().for_each(|name| merge.withhold(name, &self.documents));
            write(transaction, seals, entropy, &present, &merge.documents)?;
            let withheld = heirs.iter().take(NAMED_MAX).map(|(name, reason)| {
                format!("{name} was not applied, because at the target {reason}. Remove it from that policy")
            });
            withheld.chain(describe_conflicts(&merge)).reduce(|one, other| format!("{one}. {other}"))
        } else {
            // If this site's identities have changed since the source read their hash, a newer request may have
            // overtaken this one. The older state is then rejected, but not recorded as a rollback.
            let had = stored.clone().unwrap_or_default().state_hash(&present);
            if !last.is_rolled_back && self.origin.as_ref().is_none_or(|origin| origin.seen != had) {
                return Err(Error::Validation(OLDER.to_owned()));
            }
            receipt = Receipt { is_rolled_back: true, cluster: receipt.cluster.or(last.cluster.clone()), ..last };
            Some(self.describe_rollback(&present))
        };
        // An earlier source ID of the sending cluster keeps a receipt. That ID may still be in use for an alias of this
        // site, and must not be treated as new again.
        of_cluster.remove(&id_text(source));
        for (other, _) in of_cluster.into_iter().filter(|(_, other)| *other != receipt) {
            transaction.write(format!("{RECEIPT_PREFIX}{other}"), &receipt);
        }
        if stored.as_ref() != Some(&receipt) {
            transaction.write(receipt_name(source), &receipt);
        }
        Ok(objection)
    }

    /// Adds these identities, unless one exists with different content.
    fn add(&self, transaction: &mut Transaction<'_>, seals: &Seals, entropy: &dyn Entropy) -> Result<()> {
        let mut present = Self::read(transaction, seals)?.documents;
        present.retain(|name, _| self.documents.contains_key(name));
        self.refuse_conflicts(&present, &Hashes::new())?;
        write(transaction, seals, entropy, &present, &self.documents)
    }

    /// Fails if the import would replace or delete a document that does not have its hash in `last`.
    fn refuse_conflicts(&self, present: &DocumentSet, last: &Hashes) -> Result<()> {
        let differs = |name: &&String| {
            let replaced = present.get(*name).filter(|had| self.documents.get(*name) != Some(*had));
            replaced.is_some_and(|had| last.get(*name) != Some(&hash(had)))
        };
        let Some(name) = self.documents.keys().chain(last.keys()).find(differs) else { return Ok(()) };
        Err(Error::Validation(format!("No identities were applied, because {name} differs on the target")))
    }

    /// Explains the refusal of a rolled-back source, with the access keys that it would activate.
    fn describe_rollback(&self, present: &DocumentSet) -> String {
        let [wanted, active] = [&self.documents, present].map(|side| {
            let enabled = side.values().filter(|owner| owner.get("status").is_none());
            let keys =
                enabled.filter_map(|owner| owner["keys"].as_array()).flatten().filter(|key| key["active"] == true);
            keys.filter_map(|key| key["id"].as_str().zip(key["sealed"].as_str())).collect::<BTreeSet<_>>()
        });
        let revived: Vec<_> = wanted.difference(&active).map(|(id, _)| (*id).to_owned()).collect();
        if revived.is_empty() {
            return ROLLED_BACK.to_owned();
        }
        format!("{ROLLED_BACK}. These keys would become valid at the site: {}", abridged(&revived))
    }
}

impl Directory {
    /// Exports a consistent snapshot of all identities.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`], [`Error::Meta`].
    pub async fn export(&self) -> Result<Identities> {
        let seals = self.documents.seals().await?;
        self.documents.view(move |transaction| Identities::read(transaction, &seals)).await
    }

    /// Exports all identities for replication from the cluster `cluster` to a site that has just returned the hash
    /// `seen`.
    ///
    /// # Errors
    ///
    /// As [`Directory::export`].
    pub async fn export_to_site(&self, cluster: u128, seen: String) -> Result<Identities> {
        let seals = self.documents.seals().await?;
        let read = move |transaction: &Transaction<'_>| {
            let all = receipts(transaction)?.into_iter();
            let upstream = all.flat_map(|(source, receipt)| receipt.upstream.into_iter().chain([source])).collect();
            let origin = Origin { cluster: id_text(cluster), upstream, seen: seen.clone(), is_rolled_back: false };
            Ok(Identities { origin: Some(origin), ..Identities::read(transaction, &seals)? })
        };
        self.documents.view(read).await
    }

    /// Returns a hash of the identities from `source`. It equals [`Identities::hash`] of an export that the site has.
    ///
    /// # Errors
    ///
    /// As [`Directory::export`].
    pub async fn received_hash(&self, source: u128) -> Result<String> {
        let seals = self.documents.seals().await?;
        let read = move |transaction: &Transaction<'_>| {
            let receipt: Receipt = transaction.read(&receipt_name(source))?.unwrap_or_default();
            Ok(receipt.state_hash(&Identities::read(transaction, &seals)?.documents))
        };
        self.documents.view(read).await
    }

    /// Returns the stamps of the received identities, by the ID of their source and by that of its cluster. A recorded
    /// rollback has no stamp. Returns `None` during an upgrade, in which only some nodes could answer.
    ///
    /// # Errors
    ///
    /// As [`Directory::export`].
    pub async fn received_stamps(&self) -> Result<Option<BTreeMap<u128, u64>>> {
        let read = |transaction: &Transaction<'_>| {
            let mut stamps = BTreeMap::new();
            for (source, receipt) in receipts(transaction)?.into_iter().filter(|(_, it)| !it.is_rolled_back) {
                let ids = receipt.cluster.iter().chain([&source]).filter_map(|id| u128::from_str_radix(id, 16).ok());
                stamps.extend(ids.map(|id| (id, receipt.stamp)));
            }
            Ok(transaction.require_level(MERGE_LEVEL).is_ok().then_some(stamps))
        };
        self.documents.view(read).await
    }

    /// Imports identities, replacing those that `source` sent before. Without a source, the import only adds.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`] if an identity conflicts with a local one, or if the export is older than the previous
    /// one. With a source, the identities that a conflict does not concern are applied nevertheless.
    pub async fn receive(&self, source: Option<u128>, identities: Identities) -> Result<()> {
        if identities.documents.contains_key(&KeyOwner::document_name(self.root().credential.access_key.as_str())) {
            return Err(Error::Validation("One of the access keys is the root key of the target".to_owned()));
        }
        let (seals, entropy) = (self.documents.seals().await?, self.documents.env.entropy.clone());
        let change = move |transaction: &mut Transaction<'_>| {
            transaction.require_level(level::SITES)?;
            match source {
                Some(source) => identities.replace(transaction, &seals, entropy.as_ref(), source),
                None => identities.add(transaction, &seals, entropy.as_ref()).map(|()| None),
            }
        };
        // A merge with conflicts and the flag that records a rollback must be committed, so the error is returned
        // outside the transaction.
        self.documents.change(change).await?.map_or(Ok(()), |objection| Err(Error::Validation(objection)))
    }
}

/// Replaces the documents `present` by `wanted`. Both have their secrets in plaintext.
fn write(
    transaction: &mut Transaction<'_>,
    seals: &Seals,
    entropy: &dyn Entropy,
    present: &DocumentSet,
    wanted: &DocumentSet,
) -> Result<()> {
    for name in present.keys().filter(|name| !wanted.contains_key(*name)) {
        transaction.erase(name.clone());
        name.strip_prefix(KEY_PREFIX).into_iter().for_each(|key| transaction.erase(UseRecord::document_name(key)));
    }
    for (name, document) in wanted.iter().filter(|(name, document)| present.get(*name) != Some(*document)) {
        let mut document = document.clone();
        let seal = |key: &KeyRecord| Some(access_key::seal(seals, entropy, &key.id, &key.sealed, 0).sealed);
        convert_secrets(name, &mut document, seal)?;
        transaction.write(name.clone(), &document);
    }
    reserve_trusted(transaction)
}

fn describe_conflicts(Merge { conflicts, suspended_count, .. }: &Merge) -> Option<String> {
    let (first, others) = conflicts.split_first()?;
    let mut text = format!("{first} differs on the target");
    if !others.is_empty() {
        text += &format!(" (also: {})", abridged(others));
    }
    if 0 < *suspended_count {
        text += &format!(". Users and roles that the inline policy {SUSPENSION} suspends there: {suspended_count}");
    }
    Some(text + ". All other identities were applied. Undo the change at the target, or delete the identity there")
}

fn abridged(names: &[String]) -> String {
    let (named, rest) = names.split_at(names.len().min(NAMED_MAX));
    if rest.is_empty() { named.join(", ") } else { format!("{} and {} more", named.join(", "), rest.len()) }
}

/// Lets each replication source overwrite the identity documents in `names` that it has sent, although `transaction`
/// has changed them locally.
pub(crate) fn allow_overwriting(transaction: &mut Transaction<'_>, seals: &Seals, names: &[String]) -> Result<()> {
    for (source, mut receipt) in receipts(transaction)? {
        for name in names {
            if let Some((sent, mut document)) = receipt.hashes.get_mut(name).zip(transaction.read::<Value>(name)?) {
                convert_secrets(name, &mut document, |key| Some(access_key::open(seals, key)?.to_string()))?;
                *sent = hash(&document);
            }
        }
        // Lowering the recorded version by one lets the source resend its last identities. Older ones are still
        // rejected.
        receipt.stamp = receipt.stamp.saturating_sub(1);
        transaction.write(format!("{RECEIPT_PREFIX}{source}"), &receipt);
    }
    Ok(())
}

/// Returns the receipts for the identities received from all sources, each with its source ID in the format of
/// [`id_text`].
fn receipts(transaction: &Transaction<'_>) -> Result<Vec<(String, Receipt)>> {
    let mut all = Vec::new();
    transaction.scan(RECEIPT_PREFIX, None, |source, receipt| {
        all.push((source.to_owned(), receipt));
        true
    })?;
    Ok(all)
}

fn receipt_name(source: u128) -> String {
    format!("{RECEIPT_PREFIX}{}", id_text(source))
}

fn id_text(id: u128) -> String {
    format!("{id:032x}")
}

pub(crate) fn hash(value: &impl Serialize) -> String {
    hex::encode(digest(&SHA256, &serde_json::to_vec(value).expect("documents have only string keys")))
}

pub(crate) fn keys_of(document: &mut Value) -> Option<&mut Vec<Value>> {
    document.get_mut("keys")?.as_array_mut()
}

/// Replaces the secret (the field `sealed`) of each access key in an identity document with the result of `convert`.
fn convert_secrets(name: &str, document: &mut Value, convert: impl Fn(&KeyRecord) -> Option<String>) -> Result<()> {
    for key in keys_of(document).into_iter().flatten() {
        let secret = KeyRecord::deserialize(&*key).ok().and_then(|key| convert(&key));
        let (member, secret) =
            key.get_mut("sealed").zip(secret).ok_or_else(|| Error::Damaged { name: name.to_owned() })?;
        *member = secret.into();
    }
    Ok(())
}

fn is_valid(name: &str, document: &Value) -> bool {
    // Serde also reads a struct from an array, into which a merge could not insert a policy.
    let is_object = document.is_object() && document.get("grants").is_none_or(Value::is_object);
    match name.strip_prefix("iam/").and_then(|rest| rest.split_once('/')).filter(|_| is_object) {
        Some(("account", _)) => AccountRecord::deserialize(document).is_ok(),
        Some(("group", _)) => GroupRecord::deserialize(document).is_ok(),
        Some(("key", _)) => KeyOwner::deserialize(document).is_ok(),
        Some(("policy", _)) => PolicyRecord::deserialize(document).is_ok(),
        Some(("provider", _)) => ProviderRecord::deserialize(document).is_ok(),
        Some(("role", _)) => RoleRecord::deserialize(document).is_ok(),
        Some(("user", _)) => UserRecord::deserialize(document).is_ok(),
        _ => false,
    }
}
