//! [`KeySample`]: a wrapped key that shows later whether a remote key service still has the key above it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;

/// A key that a remote key service has wrapped, with the context that unwrapping needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySample {
    pub(crate) wrapped: Vec<u8>,
    pub(crate) context: Vec<u8>,
}

/// The results of the requests to a remote key service in some period.
#[derive(Debug, Default)]
pub struct KeyActivity {
    /// A sample for each named key that has worked.
    pub samples: BTreeMap<String, KeySample>,
    /// The named keys for which the service has responded, but has not unwrapped a key.
    pub failed: BTreeSet<String>,
}

impl KeySample {
    /// Encodes the sample as `docs/formats/encryption.md` specifies.
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_vec(&(VERSION, self)).expect("plain values always encode")
    }

    /// Decodes a sample. Returns `None` for another version and for malformed bytes.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(&[VERSION])?).ok()
    }
}

impl KeyActivity {
    pub(crate) fn note(&mut self, name: &str, wrapped: &[u8], context: &[u8]) {
        if !self.samples.contains_key(name) {
            self.samples.insert(name.to_owned(), KeySample { wrapped: wrapped.to_vec(), context: context.to_vec() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_key_sample() {
        let sample = KeySample { wrapped: b"vault:v1:key".to_vec(), context: b"context".to_vec() };
        assert_eq!(KeySample::decode(&sample.encode()).as_ref(), Some(&sample));
        let mut samples = golden::Samples::new("document-key-sample");
        samples.add(8, "key-sample", sample.encode());
        samples.check();
    }
}
