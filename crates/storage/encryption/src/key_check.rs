//! [`KeyCheck`]: finds out which keys an envelope needs, and whether this server can use them.

use std::collections::BTreeMap;

use parking_lot::Mutex;

use crate::envelope::{Envelope, WrappedKey, Wrapping};
use crate::envelopes::{Envelopes, context};
use crate::error::{Error, Result};

/// Stands for the master key among the names of keys. No named key can have this name.
pub const MASTER_KEY_NAME: &str = "(master)";

/// Checks many envelopes. A remote service is asked once about each wrapped key, and once about a key that it lacks.
///
/// One success proves nothing about other wrapped keys: a key that was deleted and created again under its name unwraps
/// only the newer ones.
#[derive(Default)]
pub struct KeyCheck {
    /// Whether the remote service has unwrapped a key.
    remote: Mutex<BTreeMap<Question, bool>>,
}

/// The name of a key, a wrapped key and its context. Without the last two, it stands for all that the key has wrapped.
type Question = (String, Option<(Vec<u8>, Vec<u8>)>);

impl KeyCheck {
    /// Returns the keys that an envelope of `bucket` needs, and for each whether it unwraps its data key. Keys of
    /// customers are not included.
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

    /// Asks the service itself. The cache of unwrapped keys would hide a recent deletion.
    async fn unwraps(&self, envelopes: &Envelopes, under: &Wrapping, wrapped: &[u8], context: Vec<u8>) -> Result<bool> {
        let Ok((service, name)) = envelopes.service_of(under) else { return Ok(false) };
        if !service.is_remote() {
            return Ok(service.unwrap(&name, wrapped, &context).await.is_ok());
        }
        let (all, own) = ((name.to_string(), None), (name.to_string(), Some((wrapped.to_vec(), context.clone()))));
        let known = [&all, &own].into_iter().find_map(|question| self.remote.lock().get(question).copied());
        if let Some(is_usable) = known {
            return Ok(is_usable);
        }
        let (question, is_usable) = match service.unwrap(&name, wrapped, &context).await {
            Err(error @ Error::ServiceUnavailable { .. }) => return Err(error),
            Err(Error::NoSuchKey { .. } | Error::KeyRefused { .. }) => (all, false),
            unwrapped => (own, unwrapped.is_ok()),
        };
        self.remote.lock().insert(question, is_usable);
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
            Wrapping::Customer => None,
        }
    }
}
