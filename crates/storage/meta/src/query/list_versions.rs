//! Listing all versions of the keys of a bucket.
//!
//! Current objects and all other versions are stored in two ranges of one tree, each sorted by key. A listing merges
//! them.

use bytes::Bytes;

use super::common_prefix;
use super::version::{newest_versions, null_version_place};
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{Hlc, MarkerRecord, ObjectHead, VersionName, is_marker};
use crate::view::{BucketId, Cursor, TreeId, View, decode};

/// The parameters of a version listing. An empty string means no restriction.
#[derive(Clone, Debug, Default)]
pub struct ListVersions<'a> {
    /// Lists only keys that start with this prefix.
    pub prefix: &'a str,
    /// The delimiter, which groups keys into common prefixes that end at its first occurrence after the prefix. May be
    /// any string.
    pub delimiter: &'a str,
    /// Lists only keys and common prefixes that sort after this one.
    pub key_marker: &'a str,
    /// Also lists the versions of the key in `key_marker` that are older than this version, unless a common prefix
    /// covers them.
    pub version_marker: Option<VersionName>,
    /// Maximum number of entries in a page of the listing, including common prefixes.
    pub limit: usize,
}

/// One entry of a version listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VersionEntry {
    /// A version of a key.
    Version {
        /// The key.
        key: String,
        /// The version id.
        name: VersionName,
        /// Whether the listed version is the newest of its key.
        is_latest: bool,
        /// The object or delete marker.
        version: ListedVersion,
    },
    /// A common prefix, including the delimiter. It stands for all keys that start with it.
    CommonPrefix(String),
}

/// The fields of a version that a listing shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListedVersion {
    /// An object.
    Object(ObjectHead),
    /// A delete marker.
    Marker {
        /// The commit timestamp.
        modified: Hlc,
    },
}

impl VersionEntry {
    /// Returns the key marker and version marker with which a listing continues after this entry.
    pub fn marker(&self) -> (String, Option<VersionName>) {
        match self {
            Self::Version { key, name, .. } => (key.clone(), Some(*name)),
            Self::CommonPrefix(prefix) => (prefix.clone(), None),
        }
    }
}

/// One page of a version listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VersionPage {
    /// The listed versions and common prefixes, ordered by key and then newest first.
    pub entries: Vec<VersionEntry>,
    /// The key marker and version marker of the next page; `None` on the last page. A common prefix has no version
    /// marker.
    pub next: Option<(String, Option<VersionName>)>,
}

/// Lists versions and delete markers. Costs O(entries × log n), however many versions a key has, and however many keys
/// the common prefixes stand for.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn list_versions(view: &dyn View, bucket: BucketId, request: &ListVersions<'_>) -> Result<VersionPage> {
    let mut page = VersionPage::default();
    if request.limit == 0 {
        return Ok(page);
    }
    let mut merge = Merge::start(view, bucket, request)?;
    while let Some((key, found)) = merge.next()? {
        if page.entries.len() == request.limit {
            page.next = page.entries.last().map(VersionEntry::marker);
            break;
        }
        page.entries.push(match common_prefix(&key, request.prefix, request.delimiter) {
            Some(common) => {
                let common = common.to_owned();
                merge.skip(&common)?;
                VersionEntry::CommonPrefix(common)
            }
            None => merge.entry(key, &found)?,
        });
    }
    Ok(page)
}

/// Merges two ranges of a bucket's tree for a version listing: the current versions, and all other versions.
struct Merge<'a> {
    tree: TreeId,
    current: Range<'a>,
    others: Range<'a>,
    /// The last key whose newest version the listing has passed. Its further versions are not the latest.
    begun: Option<String>,
}

/// A version record that the listing found, still encoded.
struct Found {
    tree_key: Bytes,
    value: Bytes,
}

/// A cursor over one range of a bucket's tree: either the current versions or all other versions.
struct Range<'a> {
    cursor: Box<dyn Cursor + 'a>,
    prefix: Vec<u8>,
    parse: fn(&[u8]) -> Option<String>,
    head: Option<(String, Found)>,
}

impl<'a> Range<'a> {
    fn start(
        view: &'a dyn View,
        tree: TreeId,
        prefix: Vec<u8>,
        start: Vec<u8>,
        parse: fn(&[u8]) -> Option<String>,
    ) -> Result<Self> {
        let mut range = Self { cursor: view.cursor(tree)?, prefix, parse, head: None };
        let start = start.max(range.prefix.clone());
        range.seek(&start)?;
        Ok(range)
    }

    fn seek(&mut self, tree_key: &[u8]) -> Result<()> {
        self.cursor.seek(tree_key)?;
        self.advance()
    }

    /// Reads the next record into `head`.
    fn advance(&mut self) -> Result<()> {
        let next = self.cursor.next()?.filter(|(tree_key, _)| tree_key.starts_with(&self.prefix));
        self.head = match next {
            Some((tree_key, value)) => {
                let key = (self.parse)(&tree_key).ok_or(Error::Inconsistent("malformed key of a version"))?;
                Some((key, Found { tree_key, value }))
            }
            None => None,
        };
        Ok(())
    }

    /// Seeks to `behind`, the smallest tree key after those of all keys that start with `common`, unless the cursor is
    /// already past them.
    fn pass(&mut self, common: &str, behind: Vec<u8>) -> Result<()> {
        if self.head.as_ref().is_some_and(|(key, _)| key.starts_with(common)) {
            self.seek(&behind)?;
        }
        Ok(())
    }

    /// Returns the record in `head`, and reads the next one.
    fn take(&mut self) -> Result<Option<(String, Found)>> {
        let taken = self.head.take();
        if taken.is_some() {
            self.advance()?;
        }
        Ok(taken)
    }
}

impl<'a> Merge<'a> {
    fn start(view: &'a dyn View, bucket: BucketId, request: &ListVersions<'_>) -> Result<Self> {
        let ListVersions { prefix, delimiter, key_marker, .. } = *request;
        let tree = TreeId::Objects(bucket);
        let start = match (common_prefix(key_marker, prefix, delimiter), request.version_marker) {
            (Some(common), _) => Start::behind_prefix(common),
            (None, _) if key_marker.is_empty() => Start::default(),
            (None, None) => Start::behind_key(key_marker),
            (None, Some(marker)) => Start::behind_version(view, bucket, key_marker, marker)?,
        };
        let parse_version = |tree_key: &[u8]| keys::parse_version(tree_key).map(|(key, _)| key);
        Ok(Self {
            tree,
            current: Range::start(view, tree, keys::object(prefix), start.current, keys::parse_object)?,
            others: Range::start(view, tree, keys::version_prefix(prefix), start.others, parse_version)?,
            begun: start.is_within.then(|| key_marker.to_owned()),
        })
    }

    /// Returns the next version and its key, ordered by key and then newest first.
    fn next(&mut self) -> Result<Option<(String, Found)>> {
        let current_first = match (&self.current.head, &self.others.head) {
            (Some((current, _)), Some((other, _))) => current <= other,
            (current, _) => current.is_some(),
        };
        if current_first { self.current.take() } else { self.others.take() }
    }

    /// Skips all keys that start with `common`.
    fn skip(&mut self, common: &str) -> Result<()> {
        self.current.pass(common, behind(keys::object(common)))?;
        self.others.pass(common, behind(keys::version_prefix(common)))
    }

    /// Decodes a version into a listing entry.
    fn entry(&mut self, key: String, found: &Found) -> Result<VersionEntry> {
        let unreadable = |source| Error::Record { tree: self.tree, key: found.tree_key.to_vec(), source };
        let (id, version) = if is_marker(&found.value) {
            let MarkerRecord { modified, version, .. } = decode(self.tree, &found.tree_key, &found.value)?;
            (version, ListedVersion::Marker { modified })
        } else {
            let (head, version) = ObjectHead::decode_version(&found.value).map_err(unreadable)?;
            (version, ListedVersion::Object(head))
        };
        let is_latest = self.begun.as_ref() != Some(&key);
        self.begun = Some(key.clone());
        Ok(VersionEntry::Version { key, name: id.into(), is_latest, version })
    }
}

/// The tree keys at which a version listing starts, among the current versions and among all other versions.
#[derive(Default)]
struct Start {
    current: Vec<u8>,
    others: Vec<u8>,
    /// Whether newer versions of the key in `key_marker` precede the start of the listing.
    is_within: bool,
}

impl Start {
    fn behind_prefix(common: &str) -> Self {
        let (current, others) = (behind(keys::object(common)), behind(keys::version_prefix(common)));
        Self { current, others, is_within: false }
    }

    fn behind_key(key: &str) -> Self {
        let (current, others) = (keys::just_above(keys::object(key)), behind(keys::versions_of(key)));
        Self { current, others, is_within: false }
    }

    /// Starts a listing after a version that existed when the previous page was read, but may have been deleted since.
    fn behind_version(view: &dyn View, bucket: BucketId, key: &str, marker: VersionName) -> Result<Self> {
        let tree = TreeId::Objects(bucket);
        let mut start = Self { current: keys::object(key), others: keys::versions_of(key), is_within: false };
        let current = view.get(tree, &start.current)?;
        let current = current.map(|value| current_name(tree, &start.current, &value)).transpose()?;
        if marker == VersionName::Null && current == Some(marker) {
            let current = keys::just_above(start.current);
            return Ok(Self { current, others: start.others, is_within: true });
        }
        let place = match marker {
            VersionName::Id(id) => Some(id),
            VersionName::Null => null_version_place(view, bucket, key)?,
        };
        // The position of a deleted null version is unknown. Listing the whole key again is safer than skipping a
        // version.
        let Some(place) = place else { return Ok(start) };
        let tree_key = keys::version(key, place);
        let is_passed = match current {
            None => false,
            Some(VersionName::Id(current)) => keys::version(key, current) <= tree_key,
            // A current null version is newer than all existing versions, but perhaps not newer than the version at
            // which the listing resumes, if that was deleted.
            Some(VersionName::Null) => view.get(tree, &tree_key)?.is_some(),
        };
        start.others = keys::just_above(tree_key);
        start.is_within = match (is_passed, &current) {
            (true, _) => true,
            (false, Some(_)) => false,
            (false, None) => {
                newest_versions(view, bucket, key, 1)?.pop().is_some_and(|(newest, _)| newest < start.others)
            }
        };
        if is_passed {
            start.current = keys::just_above(start.current);
        }
        Ok(start)
    }
}

/// Decodes the version id of a current version.
fn current_name(tree: TreeId, tree_key: &[u8], value: &[u8]) -> Result<VersionName> {
    let decoded = ObjectHead::decode_version(value);
    let (_, version) = decoded.map_err(|source| Error::Record { tree, key: tree_key.to_owned(), source })?;
    Ok(version.into())
}

/// Returns the smallest tree key after those that start with `tree_prefix`.
fn behind(tree_prefix: Vec<u8>) -> Vec<u8> {
    keys::prefix_end(tree_prefix).expect("the kind bytes of versions are below 0xff")
}
