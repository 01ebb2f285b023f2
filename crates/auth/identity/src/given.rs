//! [`Given`]: what the store remembers of a plan that the operator gives to every start.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::error::Result;
use crate::record;

/// The values that one entry of a plan was given so far, such as the policy of a bucket. Never a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Given {
    /// [`Given::digest`] of each, in the order in which they were given.
    pub values: Vec<String>,
    /// There as long as nobody knows whether the last one took effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun: Option<Begun>,
}

/// Who is about to give an entry its last value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Begun {
    /// The start of a node that does.
    pub by: String,
    /// What tells whether anything has happened to the entry since.
    pub stamp: String,
}

impl Given {
    /// The name of the document about `entry`.
    pub fn document_name(entry: &str) -> String {
        format!("provision/{}", Self::digest(entry))
    }

    /// What is remembered of `text`: 32 hexadecimal digits.
    pub fn digest(text: &str) -> String {
        Sha256::digest(text).iter().take(16).map(|byte| format!("{byte:02x}")).collect()
    }

    /// Explains why an entry that a plan gives the earlier value `wanted` again still has the value `found`.
    ///
    /// The earlier value is not applied, because it may come from a node with an outdated file. Returns `None` if the
    /// plan is current, or if the entry was changed by hand.
    pub fn why_not_reverted(&self, wanted: &str, found: Option<&str>) -> Option<&'static str> {
        let last = self.values.last().map(String::as_str);
        (last != Some(wanted) && last == found).then_some(
            "it keeps the value of a later plan, because plans never return to an earlier one: change it by hand",
        )
    }

    /// The document.
    pub fn encode(&self) -> Vec<u8> {
        record::encode(self)
    }

    /// The inverse of [`Given::encode`] for the document `name`.
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`](crate::Error::Damaged).
    pub fn decode(name: &str, bytes: &[u8]) -> Result<Self> {
        record::decode(name, bytes)
    }
}
