//! Finds the versions that differ between two states of a bucket, ordered by key and version id.

use std::collections::BTreeMap;

use super::{decode_version, locate_version};
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{VersionId, VersionName, VersionRecord};
use crate::view::{BucketId, Difference, TreeId, View};

/// Maximum size of the records in a page of version changes, in bytes, unless a single version is larger.
const PAGE_SIZE_MAX: usize = 2 << 20;

/// A key, and one of its versions.
pub type VersionKey = (String, VersionName);

/// A version and its position among the versions of its key.
#[derive(Clone, Debug, PartialEq)]
pub struct PlacedVersion {
    /// The version.
    pub record: VersionRecord,
    /// The version's id, or the position of a null version; `None` means newest.
    pub place: Option<VersionId>,
}

/// One page of versions whose record or annotations differ.
#[derive(Debug, Default)]
pub struct VersionChanges {
    /// Each differing version as it is in the two compared states of the bucket.
    pub changes: BTreeMap<VersionKey, [Option<PlacedVersion>; 2]>,
    /// The first differing version after this page.
    pub rest: Option<VersionKey>,
    sizes: BTreeMap<VersionKey, usize>,
    size: usize,
}

impl PlacedVersion {
    /// Derives the position of the version that was found under `tree_key`.
    pub(crate) fn at(tree_key: &[u8], record: VersionRecord) -> Self {
        let place = match &record {
            VersionRecord::Object(object) if keys::is_object(tree_key) => {
                object.version.or(object.noncurrent_since.map(VersionId::at))
            }
            _ => keys::parse_version(tree_key).map(|(_, place)| place),
        };
        Self { record, place }
    }
}

/// Returns a version and its position among the versions of its key, without its body.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn placed_version(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    name: VersionName,
) -> Result<Option<PlacedVersion>> {
    Ok(locate_version(view, bucket, key, name)?.map(|(tree_key, record)| PlacedVersion::at(&tree_key, record)))
}

/// Returns up to `limit` versions that differ between two buckets, after `after` and up to `until`. A bucket that does
/// not exist is treated as empty.
///
/// Versions are stored in three ranges of the tree, each sorted by key but not by version id. Each page therefore reads
/// all differences of its first and its last key.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn changed_versions(
    view: &dyn View,
    sides: [BucketId; 2],
    [after, until]: [Option<&VersionKey>; 2],
    limit: usize,
) -> Result<VersionChanges> {
    let (trees, mut page) = (sides.map(TreeId::Objects), VersionChanges::default());
    let is_inside = |name: &VersionKey| after < Some(name) && until.is_none_or(|until| name <= until);
    for range_of in [keys::object, keys::version_prefix, keys::annotation_prefix] {
        let end = keys::prefix_end(range_of("")).expect("the kind bytes of objects are below 0xff");
        for found in view.diff(trees[0], trees[1], range_of(after.map_or("", |(key, _)| key))..end)? {
            let Difference { key: tree_key, before, after } = found?;
            let (key, annotated) = parse(&tree_key).ok_or(Error::Inconsistent("malformed key of a version"))?;
            if page.rest.as_ref().or(until).is_some_and(|(last, _)| *last < key) {
                break;
            }
            for (side, value) in [before, after].into_iter().enumerate().filter_map(|(side, it)| Some((side, it?))) {
                let record = decode_version(trees[side], &tree_key, &value)?;
                let name = (key.clone(), annotated.unwrap_or(record.name()));
                if is_inside(&name) && page.rest.as_ref().is_none_or(|rest| name < *rest) {
                    let version = annotated.is_none().then(|| PlacedVersion::at(&tree_key, record));
                    page.insert(name, (side, version), tree_key.len() + value.len(), limit);
                }
            }
        }
    }
    // The versions that differ only in their annotations have not had their records read yet, so read them now.
    for ((key, name), found) in page.changes.iter_mut().filter(|(_, found)| matches!(found, [None, None])) {
        *found = [placed_version(view, sides[0], key, *name)?, placed_version(view, sides[1], key, *name)?];
    }
    Ok(page)
}

/// Returns whether two buckets differ in any version of the keys after `after` and up to `until`.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn versions_differ(view: &dyn View, sides: [BucketId; 2], after: &str, until: Option<&str>) -> Result<bool> {
    for range_of in [keys::object, keys::version_prefix] {
        let above = |key: &str| range_of(&format!("{key}\0"));
        let end = until.map(above).or(keys::prefix_end(range_of("")));
        let range = above(after)..end.expect("the kind bytes of objects are below 0xff");
        if view.diff(TreeId::Objects(sides[0]), TreeId::Objects(sides[1]), range)?.next().transpose()?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl VersionChanges {
    /// Records a changed version as one of the two compared buckets has it, and drops the last changes if the page is
    /// then too full.
    fn insert(&mut self, name: VersionKey, (side, version): (usize, Option<PlacedVersion>), size: usize, limit: usize) {
        *self.sizes.entry(name.clone()).or_default() += size;
        self.size += size;
        let sides = self.changes.entry(name).or_default();
        if version.is_some() {
            sides[side] = version;
        }
        while 1 < self.sizes.len()
            && (limit < self.sizes.len() || PAGE_SIZE_MAX < self.size)
            && let Some((last, size)) = self.sizes.pop_last()
        {
            self.changes.pop_last();
            self.size -= size;
            self.rest = Some(last);
        }
    }
}

/// Returns the object key in a tree key, and the version if it is the key of an annotation.
fn parse(tree_key: &[u8]) -> Option<(String, Option<VersionName>)> {
    match keys::parse_annotation(tree_key) {
        Some((key, name, _)) => Some((key, Some(name))),
        None => Some((keys::parse_object(tree_key).or_else(|| Some(keys::parse_version(tree_key)?.0))?, None)),
    }
}
