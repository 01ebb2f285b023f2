//! Identities that come from another store.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::words::words;

/// One identity to make in the cluster's own account, whole or not at all.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct IdentityImport {
    /// Its name; of a key, the access key.
    pub name: String,
    /// What it is.
    pub identity: Identity,
    /// Only tell whether it is there.
    #[serde(default)]
    pub dry_run: bool,
}

/// An identity. Policies and groups are given by name, and must be there.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Identity {
    /// A managed policy.
    Policy {
        /// Its JSON text.
        document: String,
    },
    /// A group.
    Group {
        /// Its policies.
        policies: BTreeSet<String>,
    },
    /// A user.
    User {
        /// Its policies.
        policies: BTreeSet<String>,
        /// Its groups.
        groups: BTreeSet<String>,
        /// The policy that is its permissions boundary.
        boundary: Option<String>,
    },
    /// An access key.
    Key {
        /// Whose it is.
        user: String,
        /// Its secret, which is sealed and never told.
        secret_key: String,
        /// Whether it counts.
        active: bool,
        /// When it ends, in milliseconds since 1970.
        expires: Option<u64>,
    },
}

/// What came of an import.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Imported {
    /// What there was under its name.
    pub found: Presence,
}

words! {
    /// What there was under the name of an identity.
    Presence {
        /// Nothing: it is made now, unless this was a dry run.
        Missing = "missing",
        /// The same.
        Same = "same",
        /// Something else, which stays as it is.
        Different = "different",
    }
}
