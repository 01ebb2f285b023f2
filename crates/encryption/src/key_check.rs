//! [`KeyCheck`]: finds out which keys an envelope needs, and whether this server can use them.

use std::collections::BTreeMap;

use crate::envelope::{Envelope, WrappedKey, Wrapping};
use crate::envelopes::{Envelopes, context};
use crate::error::{Error, Result};

/// Stands for the master key among the names of keys. No named key can have this name.
pub const MASTER_KEY_NAME: &str = "(master)";

/// Checks many envelopes. A remote service is asked once for each version of a key.
#[derive(Default)]
pub struct KeyCheck {
    /// Whether a remote key is usable, by its name and version.
    remote: BTreeMap<(String, Vec<u8>), bool>,
}

impl KeyCheck {
    /// Returns the keys that an envelope of `bucket` needs, and for each whether it unwraps its data key. Keys of
    /// customers are not included.
    ///
    /// # Errors
    ///
    /// `ServiceUnavailable`.
    pub async fn check(
        &mut self,
        envelopes: &Envelopes,
        envelope: &Envelope,
        bucket: u64,
    ) -> Result<Vec<(String, bool)>> {
        let mut keys = Vec::new();
        for (key, layer) in envelope.keys.iter().zip(0..) {
            let Some(name) = key.name() else { continue };
            let (under, wrapped) = match &key.under {
                Wrapping::Bucket { name, key } => (Wrapping::Named(name.clone()), key),
                under => (under.clone(), &key.bytes),
            };
            let is_remote = envelopes.service_of(&under).is_ok_and(|(service, _)| service.is_remote());
            let entry = is_remote.then(|| (name.to_owned(), key_version(wrapped).to_vec()));
            let is_usable = match entry.as_ref().and_then(|entry| self.remote.get(entry).copied()) {
                Some(is_usable) => is_usable,
                None => {
                    match envelopes.unwrap_under(&under, wrapped, &context(&envelope.method, layer, bucket)).await {
                        Err(error @ Error::ServiceUnavailable { .. }) => return Err(error),
                        unwrapped => unwrapped.is_ok(),
                    }
                }
            };
            self.remote.extend(entry.map(|entry| (entry, is_usable)));
            keys.push((name.to_owned(), is_usable));
        }
        Ok(keys)
    }
}

impl Envelope {
    /// Returns the names of the keys that this server needs to open the envelope.
    pub fn key_names(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().filter_map(WrappedKey::name)
    }
}

impl WrappedKey {
    fn name(&self) -> Option<&str> {
        match &self.under {
            Wrapping::Master(_) => Some(MASTER_KEY_NAME),
            Wrapping::Named(name) | Wrapping::Bucket { name, .. } => Some(name),
            Wrapping::Customer => None,
        }
    }
}

/// Returns the prefix of a ciphertext of Vault, such as `vault:v3`. Vault can retire single versions of a key.
fn key_version(wrapped: &[u8]) -> &[u8] {
    &wrapped[..wrapped.iter().rposition(|byte| *byte == b':').unwrap_or(0)]
}
