//! The master key and its rotation.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to rotate the master key.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMasterKey {
    /// The new master key: 32 random bytes in Base64.
    pub master_key: String,
}

/// The master keys of the store, and their use on each node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct MasterKeyStatus {
    /// All keys, oldest first. A backup needs the last one.
    pub keys: Vec<ListedMasterKey>,
    /// The fingerprint of the key for new data. It is that of the last key, unless a rotation is unfinished.
    pub active: String,
    /// The nodes. Below feature level 8, only the responding node is listed.
    pub nodes: Vec<NodeMasterKey>,
}

/// One current or former master key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ListedMasterKey {
    /// 16 hexadecimal digits that identify the key.
    pub fingerprint: String,
    /// When the key was added, in milliseconds since 1970. The store's first key has no time.
    pub added: Option<u64>,
    /// Whether the responding node lacks the key.
    pub is_missing: bool,
    /// Whether this is a former key that no later key opens, because it was lost at the last rotation and has returned.
    #[serde(default)]
    pub needs_own_backup: bool,
}

/// The master keys that one node uses.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct NodeMasterKey {
    /// The node number.
    pub node: u64,
    /// The fingerprint of the key with which the node encrypts.
    pub active: Option<String>,
    /// The fingerprint of the newest key with which the node can decrypt.
    pub newest: Option<String>,
    /// The named key that the node uses for new objects instead of the master key (`--sse-s3-key`).
    pub sse_s3_key: Option<String>,
    /// The reason why the node's keys are unknown.
    pub error: Option<String>,
}
