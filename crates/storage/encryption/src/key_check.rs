//! [`KeyCheck`]: determines which keys an envelope needs, and whether this server can use them.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use crate::envelope::{Envelope, WrappedKey, Wrapping};
use crate::envelopes::{Envelopes, context};
use crate::error::{Error, Result};

/// The placeholder for the master key in lists of key names. It is not a valid name for any other key.
pub const MASTER_KEY_NAME: &str = "(master)";

/// Checks that the keys of encryption envelopes are usable, and caches the results. A remote key service is queried
/// once per wrapped key, and once per missing or refused named key.
///
/// One success proves nothing about other wrapped keys. A key that was deleted and recreated under the same name
/// unwraps only the newer ones.
#[derive(Default)]
pub struct KeyCheck {
    /// Cached results: whether the remote service could unwrap each key.
    remote: Mutex<BTreeMap<CacheKey, bool>>,
    /// The only keys that are tried at a remote service. `None` tries all.
    suspects: Option<BTreeSet<String>>,
}

/// A cache key: a key name, with a wrapped key and its context. With `None`, the entry applies to everything wrapped
/// under that name.
type CacheKey = (String, Option<(Vec<u8>, Vec<u8>)>);

impl KeyCheck {
    /// Creates a check that assumes all remote keys to work, except for `suspects`.
    pub fn of_suspects(suspects: BTreeSet<String>) -> Self {
        Self { suspects: Some(suspects), ..Self::default() }
    }

    /// Returns the keys that an envelope of `bucket` needs, each with whether unwrapping succeeds. SSE-C keys are not
    /// included.
    ///
    /// # Errors
    ///
    /// `ServiceUnavailable`.
    pub async fn check(&self, envelopes: &Envelopes, envelope: &Envelope, bucket: u64) -> Result<Vec<(String, bool)>> {
        let mut keys = Vec::new();
        for (key, layer) in envelope.keys.iter().zip(0..) {
            let Some(name) = key.name() else { continue };
            let (under, wrapped) = match &key.under {
                Wrapping::Bucket { name, key } => (Wrapping::Named(name.clone()), key),
                under => (under.clone(), &key.bytes),
            };
            let is_usable = self.unwraps(envelopes, &under, wrapped, context(&envelope.method, layer, bucket)).await?;
            keys.push((name.to_owned(), is_usable));
        }
        Ok(keys)
    }

    /// Tries to unwrap a key at the key service. Bypasses the cache of unwrapped keys, which would hide a recent
    /// deletion.
    async fn unwraps(&self, envelopes: &Envelopes, under: &Wrapping, wrapped: &[u8], context: Vec<u8>) -> Result<bool> {
        let Ok((service, name)) = envelopes.service_of(under) else { return Ok(false) };
        if !service.is_remote() {
            return Ok(service.unwrap(&name, wrapped, &context).await.is_ok());
        }
        if self.suspects.as_ref().is_some_and(|suspects| !suspects.contains(name.as_str())) {
            return Ok(true);
        }
        let (all, own) = ((name.to_string(), None), (name.to_string(), Some((wrapped.to_vec(), context.clone()))));
        let known = [&all, &own].into_iter().find_map(|cache_key| self.remote.lock().get(cache_key).copied());
        if let Some(is_usable) = known {
            return Ok(is_usable);
        }
        let (cache_key, is_usable) = match service.unwrap(&name, wrapped, &context).await {
            Err(error @ Error::ServiceUnavailable { .. }) => return Err(error),
            Err(Error::NoSuchKey { .. } | Error::KeyRefused { .. }) => (all, false),
            unwrapped => (own, unwrapped.is_ok()),
        };
        self.remote.lock().insert(cache_key, is_usable);
        Ok(is_usable)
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
            Wrapping::Customer | Wrapping::CustomerCopy { .. } => None,
        }
    }
}
