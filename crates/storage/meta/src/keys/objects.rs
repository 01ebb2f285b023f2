//! Keys of the trees of objects: versions, their bodies and annotations.

use std::ops::Range;

use super::{TERMINATOR, escape, escaped, parse_stamp, push_stamp, unescape};
use crate::record::{Hlc, VersionId, VersionName};

/// Key prefix in an object tree: the current version of a key, unless it is a delete marker.
pub(super) const OBJECT: u8 = 0x10;
/// Key prefix in an object tree: noncurrent versions, and all delete markers.
pub(super) const VERSION: u8 = 0x11;
/// Key prefix in an object tree: the bodies of small objects.
const BODY: u8 = 0x12;
/// Key prefix in an object tree: the pointer to the null version of a key, while that is not current.
const NULL_VERSION: u8 = 0x13;
/// Key prefix in an object tree: the annotations of versions.
pub(super) const ANNOTATION: u8 = 0x14;
/// Key prefix in an object tree: the bodies of small annotations.
const ANNOTATION_BODY: u8 = 0x15;
/// The key prefixes whose records may reference writes. Garbage collection would delete shards that only records under
/// another prefix reference.
const NAMING: [u8; 3] = [OBJECT, VERSION, ANNOTATION];

/// Returns the tree key of an object key's current version. A prefix of object keys gives a prefix of tree keys.
pub(crate) fn object(key: &str) -> Vec<u8> {
    escaped(OBJECT, key.as_bytes())
}

/// Parses a tree key from [`object`] into the object key.
pub(crate) fn parse_object(key: &[u8]) -> Option<String> {
    let (component, rest) = unescape(key.strip_prefix(&[OBJECT])?)?;
    rest.is_none().then(|| String::from_utf8(component).ok())?
}

/// Returns the tree key of a small object's body, for the version with this id or for the null version.
pub(crate) fn body(key: &str, version: Option<VersionId>) -> Vec<u8> {
    let mut tree_key = escaped(BODY, key.as_bytes());
    if let Some(version) = version {
        tree_key.extend_from_slice(&TERMINATOR);
        push_stamp(version.committed, version.site, &mut tree_key);
    }
    tree_key
}

/// Returns the tree key range of the bodies of small objects.
pub(crate) fn bodies() -> Range<Vec<u8>> {
    vec![BODY]..vec![BODY + 1]
}

/// Returns whether a tree key belongs to a current object.
pub(crate) fn is_object(key: &[u8]) -> bool {
    key.first() == Some(&OBJECT)
}

/// Returns the tree key of the noncurrent version or delete marker at position `place`. Newer versions sort first.
pub(crate) fn version(key: &str, place: VersionId) -> Vec<u8> {
    let mut tree_key = versions_of(key);
    tree_key.extend_from_slice(&(!place.committed.bits()).to_be_bytes());
    tree_key.extend_from_slice(&place.site.to_be_bytes());
    tree_key
}

/// Returns the tree key prefix of all noncurrent versions and delete markers of an object key.
pub(crate) fn versions_of(key: &str) -> Vec<u8> {
    let mut tree_key = version_prefix(key);
    tree_key.extend_from_slice(&TERMINATOR);
    tree_key
}

/// Returns the tree key prefix of the noncurrent versions and delete markers of all keys that start with `prefix`.
pub(crate) fn version_prefix(prefix: &str) -> Vec<u8> {
    escaped(VERSION, prefix.as_bytes())
}

/// Parses a tree key from [`version`] into object key and position.
pub(crate) fn parse_version(tree_key: &[u8]) -> Option<(String, VersionId)> {
    let (key, rest) = unescape(tree_key.strip_prefix(&[VERSION])?)?;
    let (committed, site) = parse_stamp(rest?.try_into().ok()?);
    let committed = Hlc::from_bits(!committed.bits());
    Some((String::from_utf8(key).ok()?, VersionId { committed, site }))
}

/// Returns whether a tree key belongs to a noncurrent version or a delete marker.
pub(crate) fn is_version(key: &[u8]) -> bool {
    key.first() == Some(&VERSION)
}

/// Returns the tree key of the pointer to an object key's null version, which exists while that is not current.
pub(crate) fn null_version(key: &str) -> Vec<u8> {
    escaped(NULL_VERSION, key.as_bytes())
}

/// Returns the tree key of an annotation.
pub(crate) fn annotation(key: &str, version: VersionName, name: &str) -> Vec<u8> {
    let mut tree_key = annotations_of(key, version);
    escape(name.as_bytes(), &mut tree_key);
    tree_key
}

/// Returns the tree key prefix of all annotations of a version.
pub(super) fn annotations_of(key: &str, version: VersionName) -> Vec<u8> {
    let mut tree_key = annotation_prefix(key);
    tree_key.extend_from_slice(&TERMINATOR);
    match version {
        VersionName::Null => tree_key.push(0),
        VersionName::Id(id) => {
            tree_key.push(1);
            push_stamp(id.committed, id.site, &mut tree_key);
        }
    }
    tree_key
}

/// Returns the tree key prefix of the annotations of all object keys that start with `prefix`.
pub(crate) fn annotation_prefix(prefix: &str) -> Vec<u8> {
    escaped(ANNOTATION, prefix.as_bytes())
}

/// Parses a tree key from [`annotation`] into object key, version and annotation name.
pub(crate) fn parse_annotation(tree_key: &[u8]) -> Option<(String, VersionName, String)> {
    let (key, rest) = unescape(tree_key.strip_prefix(&[ANNOTATION])?)?;
    let (version, rest) = match rest?.split_first()? {
        (0, rest) => (VersionName::Null, rest),
        (1, rest) => {
            let (stamp, rest) = rest.split_first_chunk()?;
            let (committed, site) = parse_stamp(*stamp);
            (VersionName::Id(VersionId { committed, site }), rest)
        }
        _ => return None,
    };
    let (name, rest) = unescape(rest)?;
    let parsed = (String::from_utf8(key).ok()?, version, String::from_utf8(name).ok()?);
    rest.is_none().then_some(parsed)
}

/// Returns whether a tree key belongs to an annotation.
pub(crate) fn is_annotation(key: &[u8]) -> bool {
    key.first() == Some(&ANNOTATION)
}

/// Returns whether the record under a tree key may reference writes.
pub(crate) fn names_writes(key: &[u8]) -> bool {
    key.first().is_some_and(|kind| NAMING.contains(kind))
}

/// Returns the tree key ranges whose records may reference writes: those that [`names_writes`] accepts.
pub(crate) fn naming_ranges() -> [Range<Vec<u8>>; 3] {
    NAMING.map(|kind| vec![kind]..vec![kind + 1])
}

/// Returns the tree key of a small annotation's body. The timestamp and the name identify it uniquely.
pub(crate) fn annotation_body(put: Hlc, name: &str) -> Vec<u8> {
    let mut tree_key = vec![ANNOTATION_BODY];
    tree_key.extend_from_slice(&put.bits().to_be_bytes());
    escape(name.as_bytes(), &mut tree_key);
    tree_key
}

/// Returns a tree key that sorts before those of all objects.
pub(crate) fn objects_start() -> Vec<u8> {
    vec![OBJECT]
}
