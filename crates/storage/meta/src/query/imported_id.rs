//! Translates between versions and their imported ids (decision 0022). No query depends on the number of versions.

use super::scan;
use crate::error::Result;
use crate::record::{ImportedId, ImportedIdRecord, VersionName};
use crate::view::{BucketId, TreeId, View, decode, read};
use crate::{keys, level};

/// Returns the imported id with which a version was written.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn imported_id(view: &dyn View, bucket: BucketId, key: &str, name: VersionName) -> Result<Option<ImportedId>> {
    let Some(version) = name.id().filter(|_| level::IMPORTED_IDS <= view.level()) else { return Ok(None) };
    let record: Option<ImportedIdRecord> = read(view, TreeId::Objects(bucket), &keys::imported_id(key, version))?;
    Ok(record.map(|record| record.imported))
}

/// Returns the oldest version of `key` that was written with the imported id `id`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn imported_version(view: &dyn View, bucket: BucketId, key: &str, id: &ImportedId) -> Result<Option<VersionName>> {
    let (tree, prefix) = (TreeId::Objects(bucket), keys::imported_versions(key, id));
    let oldest: Vec<ImportedIdRecord> = scan(view, tree, &prefix, None, 1, |at, value| decode(tree, at, value))?;
    Ok(oldest.first().map(|record| VersionName::Id(record.version)))
}

/// Returns the id that clients see for a version: its imported id if that selects it, and otherwise its own.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn public_id(view: &dyn View, bucket: BucketId, key: &str, name: VersionName) -> Result<String> {
    Ok(match imported_id(view, bucket, key, name)? {
        Some(id) if imported_version(view, bucket, key, &id)? == Some(name) => id.as_str().to_owned(),
        _ => name.to_string(),
    })
}

/// Returns whether any key that starts with `prefix` has a version with an imported id.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn has_imported_ids(view: &dyn View, bucket: BucketId, prefix: &str) -> Result<bool> {
    Ok(!scan(view, TreeId::Objects(bucket), &keys::imported_ids(prefix), None, 1, |_, _| Ok(()))?.is_empty())
}
