//! All identities as one text, for another site or a backup (decision 0030).
//!
//! They are taken in one transaction or not at all, as the one that is missing might deny. A document is replaced or
//! removed only if it is still as the same source has sent it.

use std::collections::{BTreeMap, BTreeSet};

use env::Entropy;
use meta::level;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::access_key;
use crate::directory::Directory;
use crate::error::{Error, Result};
use crate::record::{
    AccountRecord, GroupRecord, KeyOwner, KeyRecord, PolicyRecord, ProviderRecord, RoleRecord, UseRecord, UserRecord,
};
use crate::seal::Seals;
use crate::transaction::Transaction;

const KINDS: [&str; 7] = ["account", "group", "key", "policy", "provider", "role", "user"];
const KEY_PREFIX: &str = "iam/key/";

/// Accounts, users, groups, roles, policies, providers and access keys. The secrets are not sealed.
#[derive(Serialize, Deserialize)]
pub struct Identities {
    /// Rises with each change at their source.
    stamp: u64,
    documents: BTreeMap<String, Value>,
}

/// What a source has sent last.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Receipt {
    stamp: u64,
    hashes: BTreeMap<String, String>,
}

impl Identities {
    /// Reads what [`Identities::text`] has written.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`].
    pub fn parse(text: &str) -> Result<Self> {
        let read = serde_json::from_str::<Self>(text).ok();
        let read = read.filter(|read| read.documents.iter().all(|(name, document)| is_valid(name, document)));
        read.ok_or_else(|| Error::Validation("The identities are damaged, or of a newer release".to_owned()))
    }

    /// As JSON.
    pub fn text(&self) -> String {
        serde_json::to_string(self).expect("documents have text for keys")
    }

    /// Is the same for equal identities, in whichever cluster.
    pub fn hash(&self) -> String {
        hash(&self.documents)
    }

    /// The same without access keys.
    #[must_use]
    pub fn without_keys(mut self) -> Self {
        self.documents.retain(|name, _| !name.starts_with(KEY_PREFIX));
        self.documents.values_mut().filter_map(keys_of).for_each(Vec::clear);
        self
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
        Ok(Self { stamp: transaction.stamp()?, documents })
    }

    fn write(
        &self,
        transaction: &mut Transaction<'_>,
        seals: &Seals,
        entropy: &dyn Entropy,
        last: &Receipt,
    ) -> Result<()> {
        if self.stamp < last.stamp {
            return Err(Error::Validation(
                "The identities are older than those that their source sent before".to_owned(),
            ));
        }
        let present = Self::read(transaction, seals)?.documents;
        for name in self.documents.keys().chain(last.hashes.keys()).collect::<BTreeSet<_>>() {
            let (had, wanted) = (present.get(name), self.documents.get(name));
            if had == wanted {
                continue;
            }
            if had.is_some_and(|had| last.hashes.get(name) != Some(&hash(had))) {
                return Err(Error::Validation(format!("No identity was taken, as {name} is different at the target")));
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
    /// All identities at one moment.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`], [`Error::Meta`].
    pub async fn export(&self) -> Result<Identities> {
        let seals = self.documents.seals().await?;
        self.documents.view(move |transaction| Identities::read(transaction, &seals)).await
    }

    /// The identities that `source` has sent, as they are now.
    ///
    /// # Errors
    ///
    /// As [`Directory::export`].
    pub async fn received_from(&self, source: u128) -> Result<Identities> {
        let seals = self.documents.seals().await?;
        let read = move |transaction: &Transaction<'_>| {
            let receipt: Receipt = transaction.read(&receipt_name(source))?.unwrap_or_default();
            let mut all = Identities::read(transaction, &seals)?;
            all.documents.retain(|name, _| receipt.hashes.contains_key(name));
            Ok(all)
        };
        self.documents.view(read).await
    }

    /// Takes identities in place of those that `source` sent before. Without a source, only adds.
    ///
    /// # Errors
    ///
    /// [`Error::Validation`] if one of them is different here; nothing is changed then.
    pub async fn receive(&self, source: Option<u128>, identities: Identities) -> Result<()> {
        if identities.documents.contains_key(&KeyOwner::document_name(self.root().credential.access_key.as_str())) {
            return Err(Error::Validation("One of the access keys is the root key of the target".to_owned()));
        }
        let (seals, entropy) = (self.documents.seals().await?, self.documents.env.entropy.clone());
        let change = move |transaction: &mut Transaction<'_>| {
            transaction.require_level(level::SITES)?;
            let name = source.map(receipt_name);
            let last = name.as_ref().map(|name| transaction.read(name)).transpose()?.flatten().unwrap_or_default();
            identities.write(transaction, &seals, entropy.as_ref(), &last)?;
            let hashes = identities.documents.iter().map(|(name, document)| (name.clone(), hash(document))).collect();
            let receipt = Receipt { stamp: identities.stamp, hashes };
            if let Some(name) = name.filter(|_| receipt != last) {
                transaction.write(name, &receipt);
            }
            Ok(())
        };
        self.documents.change(change).await
    }
}

fn receipt_name(source: u128) -> String {
    format!("iam/received/{source:032x}")
}

fn hash(value: &impl Serialize) -> String {
    hex::encode(digest(&SHA256, &serde_json::to_vec(value).expect("documents have text for keys")))
}

fn keys_of(document: &mut Value) -> Option<&mut Vec<Value>> {
    document.get_mut("keys")?.as_array_mut()
}

/// Replaces the member `sealed` of each access key in a document.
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
