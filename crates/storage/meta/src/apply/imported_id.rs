//! Stores and removes the imported id of a version, in the same command as the version itself.

use super::draft::Draft;
use super::version::Key;
use crate::error::Result;
use crate::record::{EventObject, ImportedIdRecord, VersionName};
use crate::view::BucketId;
use crate::{keys, query};

/// Gives the version `name` the command's imported id, if there is one. An existing imported id never changes.
pub(super) fn enter(draft: &mut Draft<'_>, key: &Key<'_>, name: VersionName) -> Result<()> {
    let Some((imported, version)) = draft.imported_id.filter(|id| !id.is_null()).zip(name.id()) else { return Ok(()) };
    if query::imported_id(draft.view(), key.bucket, key.name, name)?.is_none() {
        let record = ImportedIdRecord { version, imported: imported.clone() };
        draft.put(key.tree(), keys::imported_id(key.name, version), &record);
        draft.put(key.tree(), keys::imported_version(key.name, imported, version), &record);
    }
    Ok(())
}

/// Removes the imported id of a version that is removed from its key.
pub(super) fn leave(draft: &mut Draft<'_>, key: &Key<'_>, name: VersionName) -> Result<()> {
    if let Some((imported, version)) = query::imported_id(draft.view(), key.bucket, key.name, name)?.zip(name.id()) {
        draft.remove(key.tree(), keys::imported_id(key.name, version));
        draft.remove(key.tree(), keys::imported_version(key.name, &imported, version));
    }
    Ok(())
}

/// Adds the imported id to the description of a version that existed before the command, or that the command writes.
pub(super) fn describe(draft: &Draft<'_>, bucket: BucketId, key: &str, object: &mut EventObject) -> Result<()> {
    let Some(name @ VersionName::Id(_)) = object.version else { return Ok(()) };
    let written = draft.imported_id.filter(|id| !id.is_null()).cloned();
    if let Some(id) = query::imported_id(draft.view(), bucket, key, name)?.or(written)
        && query::imported_version(draft.view(), bucket, key, &id)?.is_none_or(|oldest| oldest == name)
    {
        object.imported_id = Some(id.as_str().to_owned());
    }
    Ok(())
}
