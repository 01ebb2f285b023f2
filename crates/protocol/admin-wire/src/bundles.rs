//! Small objects: the bundles that hold them, and the conversion of those that are stored in the metadata.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The bodies of small objects. Sizes count each body once, without parity and mirrors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SmallObjects {
    /// Whether bundling has begun. Until then, all bodies are `unbundled`.
    pub bundling: bool,
    /// The live bytes in erasure-coded bundles.
    pub packed_bytes: u64,
    /// The bytes that wait in the metadata to be packed.
    pub waiting_bytes: u64,
    /// The bytes of deleted objects that bundles still hold.
    pub dead_bytes: u64,
    /// The bodies that were stored before bundling began, without those of snapshots. Null while they are being
    /// counted.
    pub unbundled: Option<Bodies>,
}

/// A number of small bodies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Bodies {
    /// The number of object versions.
    pub objects: u64,
    /// Their total size, in bytes.
    pub bytes: u64,
}

/// The result of one part of a conversion into bundles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Conversion {
    /// The bodies that this request converted.
    pub converted: Bodies,
    /// The value of `after` for the next request. Null when all buckets are done.
    pub next: Option<String>,
}
