//! Doubts about the metadata, and their confirmation.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A list of doubts about the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Doubts {
    /// The doubts, ordered by id.
    pub doubts: Vec<Doubt>,
}

/// A sign that the metadata may lack acknowledged changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Doubt {
    /// The id of the doubt, in hexadecimal.
    pub id: String,
    /// The observation behind the doubt, as a human-readable phrase.
    pub reason: String,
    /// Whether garbage collection, rewriting and sweeps of tiers wait for the confirmation of the doubt.
    pub holds_collection: bool,
}

/// A request to accept the metadata as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MetadataConfirmation {
    /// The ids of the doubts to confirm. Other doubts stay open.
    pub ids: Vec<String>,
}

/// The result of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Claimed {
    /// Whether the store was marked as a copy before.
    pub was_copy: bool,
}
