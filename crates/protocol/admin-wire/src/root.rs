//! The rotation of the root secret.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The root secret to use from now on.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewRootSecret {
    /// 8 to 128 printable ASCII characters, without spaces.
    pub secret_key: String,
    /// The HMAC-SHA256 of `secret_key` under the current root secret, in hexadecimal.
    pub proof: String,
}

/// The result of a rotation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rotation {
    /// All nodes of the cluster.
    pub nodes: Vec<NodeRotation>,
}

/// The result of a rotation on one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct NodeRotation {
    /// Its number.
    pub node: u64,
    /// Whether it had another secret before.
    pub changed: bool,
    /// Whether its configuration names a root secret. That setting must be changed before the node starts again.
    pub configured: bool,
    /// Why the node has not confirmed the new secret. It may still accept the former one.
    pub error: Option<String>,
}
