//! Import of identities from another object store.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// A request to create one identity atomically in the cluster's own account.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IdentityImport {
    /// The name of the identity to import. For an access key, this is the access key id.
    pub name: String,
    /// The type and definition of the identity.
    pub identity: Identity,
    /// Whether to only compare the identity with the existing one, without creating it.
    #[serde(default)]
    pub dry_run: bool,
    /// Whether to create an identity that was deleted after an earlier import. Otherwise the request is refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restore: bool,
    /// The ID of the migration source. An identity that was imported from it receives the changes made there since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// Whether a policy, group or user that the identity needs is absent or different. The identity is then not
    /// created, and gains no policy or group.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_dependency: bool,
}

/// All users and access keys that a migration source still has.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SourceIdentities {
    /// The ID of the migration source.
    pub source: String,
    /// The names of its users.
    pub users: BTreeSet<String>,
    /// The IDs of its access keys.
    pub keys: BTreeSet<String>,
}

/// The imported identities that a request has disabled, because their migration source has deleted them.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Revoked {
    /// The names of the users.
    pub users: Vec<String>,
    /// The IDs of the access keys.
    pub keys: Vec<String>,
}

/// An identity to import. Policies and groups are referenced by name and must already exist.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Identity {
    /// A managed policy.
    Policy {
        /// The policy document, as JSON text.
        document: String,
        /// Whether the document is in MinIO's dialect.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        minio: bool,
    },
    /// A group.
    Group {
        /// The policies attached to the group.
        policies: BTreeSet<String>,
        /// Whether the group is disabled.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        disabled: bool,
    },
    /// A user.
    User {
        /// The policies attached to the user.
        policies: BTreeSet<String>,
        /// The groups that the user belongs to.
        groups: BTreeSet<String>,
        /// The policy that is the user's permissions boundary.
        boundary: Option<String>,
        /// Whether the user is disabled.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        disabled: bool,
    },
    /// An access key.
    Key {
        /// The user that owns the access key, or null for the root user.
        user: Option<String>,
        /// The secret of the imported access key. It is stored encrypted and never returned.
        secret_key: String,
        /// Whether the access key is active.
        active: bool,
        /// The expiry time of the access key, in milliseconds since the Unix epoch.
        expires: Option<u64>,
        /// The key's own policy in MinIO's dialect, as JSON text. A key of the root user must have one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        policy: Option<String>,
        /// A short name for display.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        /// A free-text description.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        description: Option<String>,
    },
}

/// The result of importing one identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Imported {
    /// The result of the comparison with an existing identity of the same name.
    pub found: Presence,
    /// Whether the source has changed the identity since its last import. `found` describes the state afterwards.
    #[serde(default)]
    pub changed: bool,
}

words! {
    /// The result of comparing an imported identity with an existing identity of the same name.
    Presence {
        /// The identity did not exist. It has been created, unless this was a dry run.
        Missing = "missing",
        /// An identity that is identical to the imported one already exists.
        Same = "same",
        /// A different identity with the same name exists.
        Different = "different",
    }
}
