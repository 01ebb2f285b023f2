//! [`KeyHistory`]: the list of a store's master keys, in which each key opens the earlier ones (decision 0007).

use std::collections::BTreeMap;

use env::{Entropy, UnixMillis};
use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::local::MasterKey;
use crate::wrap::{unwrap, wrap};

/// The format version, which is the first byte of the encoding.
const VERSION: u8 = 1;

/// The purpose string for deriving the subkey that wraps former master keys.
const PURPOSE: &str = "history";

/// Master keys by their fingerprints.
pub type KeySet = BTreeMap<String, MasterKey>;

/// All master keys that a store has had. The history reveals no key without that key or a later one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyHistory {
    /// The keys, oldest first. The list is never empty, and only grows.
    entries: Vec<Entry>,
    /// The position of the key that wraps new data keys.
    active: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    fingerprint: String,
    /// When the key was appended, in milliseconds since 1970. The first key has no time.
    added: Option<u64>,
    /// Earlier keys by fingerprint, wrapped under this key. Unless a key was lost, this is only the preceding one.
    formers: BTreeMap<String, Vec<u8>>,
}

impl KeyHistory {
    /// Returns the history of a store whose master key was never rotated.
    pub fn new(fingerprint: String) -> Self {
        Self { entries: vec![Entry { fingerprint, added: None, formers: BTreeMap::new() }], active: 0 }
    }

    /// Returns the fingerprint of each key and the time of its addition, oldest first.
    pub fn entries(&self) -> impl Iterator<Item = (&str, Option<UnixMillis>)> {
        self.entries.iter().map(|entry| (entry.fingerprint.as_str(), entry.added.map(UnixMillis)))
    }

    /// Returns the position of a key, where 0 is the store's first key.
    pub fn position(&self, fingerprint: &str) -> Option<usize> {
        self.entries.iter().position(|entry| entry.fingerprint == fingerprint)
    }

    /// Returns the fingerprint of the key that was appended last.
    pub fn newest(&self) -> &str {
        &self.entries[self.entries.len() - 1].fingerprint
    }

    /// Returns the fingerprint of the key that wraps new data keys.
    pub fn active(&self) -> &str {
        &self.entries[self.active].fingerprint
    }

    /// Appends `key`, which then opens all listed keys among `known`.
    ///
    /// # Panics
    ///
    /// Panics if the key is already listed.
    pub fn append(
        &mut self,
        (fingerprint, key): (&str, &MasterKey),
        known: &KeySet,
        now: UnixMillis,
        entropy: &dyn Entropy,
    ) {
        assert_eq!(self.position(fingerprint), None, "a former key never returns");
        let wrapping = key.derive(PURPOSE);
        let wrap_former = |(name, former): (String, MasterKey)| {
            let wrapped = wrap(&wrapping, &former.0, name.as_bytes(), entropy);
            (name, wrapped)
        };
        let formers = self.essential(known).into_iter().map(wrap_former).collect();
        self.entries.push(Entry { fingerprint: fingerprint.to_owned(), added: Some(now.0), formers });
    }

    /// Makes the newest key the active one.
    pub fn activate(&mut self) {
        self.active = self.entries.len() - 1;
    }

    /// Returns the listed keys among `known`, and all keys that they open.
    pub fn open(&self, known: &KeySet) -> KeySet {
        let mut opened = KeySet::new();
        for Entry { fingerprint, formers, .. } in self.entries.iter().rev() {
            let Some(key) = known.get(fingerprint).or(opened.get(fingerprint)).cloned() else { continue };
            let wrapping = key.derive(PURPOSE);
            for (name, wrapped) in formers {
                opened.extend(unwrap(&wrapping, wrapped, name.as_bytes()).map(|it| (name.clone(), MasterKey(it))));
            }
            opened.insert(fingerprint.clone(), key);
        }
        opened
    }

    /// Returns the listed keys among `known` that no later one opens: the newest, and lost keys that were found again.
    pub fn essential(&self, known: &KeySet) -> KeySet {
        let (mut essential, mut opened) = (KeySet::new(), KeySet::new());
        for Entry { fingerprint, .. } in self.entries.iter().rev() {
            if let Some(key) = known.get(fingerprint).filter(|_| !opened.contains_key(fingerprint)) {
                essential.insert(fingerprint.clone(), key.clone());
                opened = self.open(&essential);
            }
        }
        essential
    }

    /// Returns the active key, and then the others from the newest to the oldest. Returns `None` unless `known` opens
    /// both the active and the newest key.
    pub fn in_order_of_use(&self, known: &KeySet) -> Option<Vec<MasterKey>> {
        let mut opened = self.open(known);
        opened.get(self.newest())?;
        let mut keys = vec![opened.remove(self.active())?];
        keys.extend(self.entries.iter().rev().filter_map(|entry| opened.remove(&entry.fingerprint)));
        Some(keys)
    }

    /// Encodes the history for storage in the metadata.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(&(VERSION, self)).expect("a history can always be encoded")
    }

    /// Decodes the output of [`KeyHistory::encode`].
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`] if the bytes are malformed or have an unknown version.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        const DAMAGED: Error = Error::Damaged { what: "the history of the master key" };
        let rest = bytes.strip_prefix(&[VERSION]).ok_or(DAMAGED)?;
        let (history, rest): (Self, _) = postcard::take_from_bytes(rest).map_err(|_| DAMAGED)?;
        if rest.is_empty() && history.active < history.entries.len() { Ok(history) } else { Err(DAMAGED) }
    }
}

#[cfg(test)]
mod tests;
