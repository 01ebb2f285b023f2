//! [`ProvisionState`]: the provisioning state, which records the values that provisioning plans have already applied.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::error::Result;
use crate::record;

/// The history of one provisioned entry, such as the policy of a bucket. It never contains a secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProvisionState {
    /// The [`ProvisionState::digest`] of each provisioned value, oldest first.
    pub values: Vec<String>,
    /// The provisioning write that has started. It is present while it is unknown whether that write took effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun: Option<Begun>,
}

/// An intent record, written before provisioning applies the latest value of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Begun {
    /// Identifies the run of the server process that applies the provisioned value.
    pub by: String,
    /// A marker of the provisioned entry's state, used to detect later changes to that entry.
    pub stamp: String,
}

impl ProvisionState {
    /// Returns the name of the document that stores the provisioning state of `entry`.
    pub fn document_name(entry: &str) -> String {
        format!("provision/{}", Self::digest(entry))
    }

    /// Returns the first 32 hexadecimal digits of the SHA-256 of `text`.
    pub fn digest(text: &str) -> String {
        Sha256::digest(text).iter().take(16).map(|byte| format!("{byte:02x}")).collect()
    }

    /// Explains why a provisioned entry keeps the value `found` although the plan requests the earlier value `wanted`
    /// again.
    ///
    /// The earlier value is not applied, because it may come from a node with an outdated file. Returns `None` if the
    /// plan is current, or if the entry was changed by hand.
    pub fn why_not_reverted(&self, wanted: &str, found: Option<&str>) -> Option<&'static str> {
        let last = self.values.last().map(String::as_str);
        (last != Some(wanted) && last == found).then_some(
            "it keeps the value from a later plan, because provisioning never reverts to an earlier value: change \
             it manually",
        )
    }

    /// Serializes the provisioning state as a metadata document.
    pub fn encode(&self) -> Vec<u8> {
        record::encode(self)
    }

    /// Parses the provisioning state in the document `name`, as written by [`ProvisionState::encode`].
    ///
    /// # Errors
    ///
    /// [`Error::Damaged`](crate::Error::Damaged).
    pub fn decode(name: &str, bytes: &[u8]) -> Result<Self> {
        record::decode(name, bytes)
    }
}
