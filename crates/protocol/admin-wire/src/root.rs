//! Root secret rotation.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to replace the root secret.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRootSecret {
    /// The new root secret: 8 to 128 printable ASCII characters, without spaces.
    pub secret_key: String,
    /// The proof that the sender knows the current root secret: the HMAC-SHA256 of `secret_key` under that secret, in
    /// hexadecimal.
    pub proof: String,
    /// Whether to end the sessions of all users first, even if the secret is not new or the rotation then fails. This
    /// requires feature level 8.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub end_sessions: bool,
}

/// The result of a rotation of the root secret.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rotation {
    /// The result of the root secret's rotation on each node of the cluster.
    pub nodes: Vec<NodeRotation>,
    /// Whether the rotation has replaced the key that encrypts stored secrets. If a node has not confirmed the secret,
    /// or an upgrade is unfinished, the nodes replace it later.
    #[serde(default)]
    pub sealing_key_replaced: bool,
    /// Whether the sessions and catalog tokens of all users have ended.
    #[serde(default)]
    pub sessions_ended: bool,
}

/// The result of a rotation of the root secret on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct NodeRotation {
    /// The node number.
    pub node: u64,
    /// Whether the node had a different root secret before the rotation.
    pub changed: bool,
    /// Whether the node's configuration sets a root secret. That setting must be changed before the node restarts.
    pub configured: bool,
    /// The reason why the node has not confirmed the new root secret. The node may still accept the previous secret.
    pub error: Option<String>,
}
