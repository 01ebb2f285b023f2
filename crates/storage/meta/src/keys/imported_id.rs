//! Keys of the imported version ids, which are in the trees of objects.

use super::{TERMINATOR, escape, escaped, push_stamp};
use crate::record::{ImportedId, VersionId};

/// Key prefix in an object tree: imported ids, by version.
const BY_VERSION: u8 = 0x16;
/// Key prefix in an object tree: versions, by imported id.
const BY_IMPORTED_ID: u8 = 0x17;

/// Returns the tree key of a version's imported id.
pub(crate) fn imported_id(key: &str, version: VersionId) -> Vec<u8> {
    let mut tree_key = escaped(BY_VERSION, key.as_bytes());
    tree_key.extend_from_slice(&TERMINATOR);
    push_stamp(version.committed, version.site, &mut tree_key);
    tree_key
}

/// Returns the tree key prefix of all imported ids of the keys that start with `prefix`.
pub(crate) fn imported_ids(prefix: &str) -> Vec<u8> {
    escaped(BY_VERSION, prefix.as_bytes())
}

/// Returns the tree key under which an imported id finds `version`. Older versions sort first.
pub(crate) fn imported_version(key: &str, imported: &ImportedId, version: VersionId) -> Vec<u8> {
    let mut tree_key = imported_versions(key, imported);
    push_stamp(version.committed, version.site, &mut tree_key);
    tree_key
}

/// Returns the tree key prefix of the versions of `key` that have an imported id.
pub(crate) fn imported_versions(key: &str, imported: &ImportedId) -> Vec<u8> {
    let mut tree_key = escaped(BY_IMPORTED_ID, key.as_bytes());
    tree_key.extend_from_slice(&TERMINATOR);
    escape(imported.as_str().as_bytes(), &mut tree_key);
    tree_key.extend_from_slice(&TERMINATOR);
    tree_key
}
