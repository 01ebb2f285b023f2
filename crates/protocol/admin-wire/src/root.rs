//! Root secret rotation.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A request to replace the root secret.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRootSecret {
    /// The new secret: 8 to 128 printable ASCII characters, without spaces.
    pub secret_key: String,
    /// The HMAC-SHA256 of `secret_key` under the current root secret, in hexadecimal.
    pub proof: String,
}

/// The result of a rotation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rotation {
    /// The result for each node of the cluster.
    pub nodes: Vec<NodeRotation>,
}

/// The result of a rotation on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct NodeRotation {
    /// The node number.
    pub node: u64,
    /// Whether the node had a different secret before.
    pub changed: bool,
    /// Whether the node's configuration sets a root secret. That setting must be changed before the node restarts.
    pub configured: bool,
    /// The reason why the node has not confirmed the new secret. The node may still accept the previous secret.
    pub error: Option<String>,
}
