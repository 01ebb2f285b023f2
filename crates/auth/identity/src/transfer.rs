//! Export and import of all identities as one JSON text, for site replication and backups (decision 0030).
//!
//! An import is atomic, because a missing identity might contain a `Deny`. A document is replaced or deleted only if it
//! has not changed since the same source sent it.

use std::collections::{BTreeMap, BTreeSet};

use env::Entropy;
use meta::level;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::record::{
    AccountRecord, GroupRecord, KeyOwner, KeyRecord, PolicyRecord, ProviderRecord, RoleRecord, UseRecord, UserRecord,
};
use crate::seal::Seals;
use crate::transaction::Transaction;
use crate::{access_key, version};

const KINDS: [&str; 7] = ["account", "group", "key", "policy", "provider", "role", "user"];
const KEY_PREFIX: &str = "iam/key/";
const RECEIPT_PREFIX: &str = "iam/received/";
const OLDER: &str = "The identities are older than those previously received from the same source";
const ROLLED_BACK: &str = "The identities are older than those previously received from the same source, and would \
    restore revoked keys. To send them anyway, remove the site and add it again";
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

    /// Reads the current local state of the replicated identity documents that `receipt` lists.
    fn read_received(transaction: &Transaction<'_>, seals: &Seals, receipt: &Receipt) -> Result<Self> {
        let mut all = Self::read(transaction, seals)?;
        all.documents.retain(|name, _| receipt.hashes.contains_key(name));
        Ok(all)
    }

    fn receipt(&self) -> Receipt {
        Receipt {
            stamp: self.stamp,
            hashes: self.documents.iter().map(|(name, document)| (name.clone(), hash(document))).collect(),
            cluster: self.origin.as_ref().map(|origin| origin.cluster.clone()),
            upstream: self.origin.as_ref().map(|origin| origin.upstream.clone()).unwrap_or_default(),
            is_rolled_back: false,
        }
    }

    /// Returns the receipts for the identities that the sending cluster has sent before. That cluster has a separate
    /// source ID for each time it added this site.
    fn receipts_of_cluster(&self, transaction: &Transaction<'_>) -> Result<BTreeMap<String, Receipt>> {
        let Some(origin) = &self.origin else { return Ok(BTreeMap::new()) };
        let all = receipts(transaction)?.into_iter();
        Ok(all.filter(|(_, receipt)| receipt.cluster.as_ref() == Some(&origin.cluster)).collect())
    }

    /// Replaces the identities that `source` sent before by these, and returns the receipt that is now stored for it.
    fn replace(
        &self,
        transaction: &mut Transaction<'_>,
        seals: &Seals,
        entropy: &dyn Entropy,
        source: u128,
    ) -> Result<Receipt> {
        let stored: Option<Receipt> = transaction.read(&receipt_name(source))?;
        let mut of_cluster = self.receipts_of_cluster(transaction)?;
        let last = stored.clone().unwrap_or_else(|| {
            // A new source ID continues from the sending cluster's earlier receipts. Adding the site again is also how
            // the operator accepts a rollback of that cluster's identities.
            let former = of_cluster.values().next().cloned().unwrap_or_default();
            Receipt { stamp: if former.is_rolled_back { 0 } else { former.stamp }, is_rolled_back: false, ..former }
        });
        let mut receipt = self.receipt();
        if receipt.hashes == last.hashes || !last.is_rolled_back && last.stamp < self.stamp || last.stamp == 0 {
            self.write(transaction, seals, entropy, &last)?;
        } else {
            // If this site's identities have changed since the source read their hash, a newer request may have
            // overtaken this one. The older state is then rejected, but not recorded as a rollback.
            let had = Self::read_received(transaction, seals, &stored.clone().unwrap_or_default())?.hash();
            if !last.is_rolled_back && self.origin.as_ref().is_none_or(|origin| origin.seen != had) {
                return Err(Error::Validation(OLDER.to_owned()));
            }
            receipt = Receipt { is_rolled_back: true, cluster: receipt.cluster.or(last.cluster.clone()), ..last };
        }
        // An earlier source ID of the sending cluster keeps a receipt. That ID may still be in use for an alias of this
        // site, and must not be treated as new again.
        of_cluster.remove(&id_text(source));
        for (other, _) in of_cluster.into_iter().filter(|(_, other)| *other != receipt) {
            transaction.write(format!("{RECEIPT_PREFIX}{other}"), &receipt);
        }
        if stored.as_ref() != Some(&receipt) {
            transaction.write(receipt_name(source), &receipt);
        }
        Ok(receipt)
    }

    fn write(
        &self,
        transaction: &mut Transaction<'_>,
        seals: &Seals,
        entropy: &dyn Entropy,
        last: &Receipt,
    ) -> Result<()> {
        let present = Self::read(transaction, seals)?.documents;
        for name in self.documents.keys().chain(last.hashes.keys()).collect::<BTreeSet<_>>() {
            let (had, wanted) = (present.get(name), self.documents.get(name));
            if had == wanted {
                continue;
            }
            if had.is_some_and(|had| last.hashes.get(name) != Some(&hash(had))) {
                return Err(Error::Validation(format!(
                    "No identities were applied, because {name} differs on the target"
                )));
            }
            let Some(mut document) = wanted.cloned() else {
                transaction.erase(name.clone());
                name.strip_prefix(KEY_PREFIX)
                    .into_iter()
                    .for_each(|key| transaction.erase(UseRecord::document_name(key)));
                continue;
            };
            let seal = |key: &KeyRecord| Some(access_key::seal(seals, entropy, &key.id, &key.sealed, 0).sealed);
            convert_secrets(name, &mut document, seal)?;
            transaction.write(name.clone(), &document);
        }
        Ok(())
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
            let origin = Origin { cluster: id_text(cluster), upstream, seen: seen.clone() };
            Ok(Identities { origin: Some(origin), ..Identities::read(transaction, &seals)? })
        };
        self.documents.view(read).await
    }

    /// Returns the current state of the identities that were received from `source`.
    ///
    /// # Errors
    ///
    /// As [`Directory::export`].
    pub async fn received_from(&self, source: u128) -> Result<Identities> {
        let seals = self.documents.seals().await?;
        let read = move |transaction: &Transaction<'_>| {
            let receipt: Receipt = transaction.read(&receipt_name(source))?.unwrap_or_default();
            Identities::read_received(transaction, &seals, &receipt)
        };
        self.documents.view(read).await
    }

    /// Imports identities, replacing those that `source` sent before. Without a source, the import only adds.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`] if an identity conflicts with a local one, or if the export is older than the previous
    /// one. No identity is changed in that case.
    pub async fn receive(&self, source: Option<u128>, identities: Identities) -> Result<()> {
        if identities.documents.contains_key(&KeyOwner::document_name(self.root().credential.access_key.as_str())) {
            return Err(Error::Validation("One of the access keys is the root key of the target".to_owned()));
        }
        let (seals, entropy) = (self.documents.seals().await?, self.documents.env.entropy.clone());
        let change = move |transaction: &mut Transaction<'_>| {
            transaction.require_level(level::SITES)?;
            match source {
                Some(source) => Ok(identities.replace(transaction, &seals, entropy.as_ref(), source)?.is_rolled_back),
                None => identities.write(transaction, &seals, entropy.as_ref(), &Receipt::default()).map(|()| false),
            }
        };
        // The flag that records the source's rollback must be committed, so the error is returned outside the
        // transaction.
        let is_rolled_back = self.documents.change(change).await?;
        if is_rolled_back { Err(Error::Validation(ROLLED_BACK.to_owned())) } else { Ok(()) }
    }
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

fn hash(value: &impl Serialize) -> String {
    hex::encode(digest(&SHA256, &serde_json::to_vec(value).expect("documents have only string keys")))
}

fn keys_of(document: &mut Value) -> Option<&mut Vec<Value>> {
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
    match name.strip_prefix("iam/").and_then(|rest| rest.split_once('/')).filter(|_| document.is_object()) {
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
