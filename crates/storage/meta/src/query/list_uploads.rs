//! Listing the unfinished uploads of a bucket.

use super::common_prefix;
use crate::error::{Error, Result};
use crate::keys;
use crate::record::{UploadId, UploadRecord};
use crate::view::{BucketId, TreeId, View, decode};

/// The parameters of a listing of multipart uploads. An empty string means no restriction.
#[derive(Clone, Debug, Default)]
pub struct ListUploads<'a> {
    /// Lists only keys that start with this prefix.
    pub prefix: &'a str,
    /// The delimiter, which groups keys into common prefixes that end at its first occurrence after the prefix. May be
    /// any string.
    pub delimiter: &'a str,
    /// Lists only keys and common prefixes that sort after this one.
    pub key_marker: &'a str,
    /// Also lists the uploads of the key in `key_marker` that were created after this upload, unless a common prefix
    /// covers them.
    pub upload_marker: Option<UploadId>,
    /// Maximum number of entries in a page of the listing, including common prefixes.
    pub limit: usize,
}

/// One entry of a listing of multipart uploads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UploadEntry {
    /// An upload.
    Upload {
        /// Key of the object that the upload will create.
        key: String,
        /// The upload id, which contains the creation time.
        id: UploadId,
        /// Its record.
        record: Box<UploadRecord>,
    },
    /// A common prefix, including the delimiter. It stands for all keys that start with it.
    CommonPrefix(String),
}

impl UploadEntry {
    /// Returns the key marker and upload marker with which a listing continues after this entry.
    pub fn marker(&self) -> (String, Option<UploadId>) {
        match self {
            Self::Upload { key, id, .. } => (key.clone(), Some(*id)),
            Self::CommonPrefix(prefix) => (prefix.clone(), None),
        }
    }
}

/// One page of a listing of multipart uploads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UploadPage {
    /// The listed uploads and common prefixes, ordered by key and then by creation time.
    pub entries: Vec<UploadEntry>,
    /// The key marker and upload marker of the next page; `None` on the last page. A common prefix has no upload
    /// marker.
    pub next: Option<(String, Option<UploadId>)>,
}

/// Lists unfinished uploads.
///
/// # Errors
///
/// [`crate::Error`] when the state cannot be read.
pub fn list_uploads(view: &dyn View, bucket: BucketId, request: &ListUploads<'_>) -> Result<UploadPage> {
    let mut page = UploadPage::default();
    if request.limit == 0 {
        return Ok(page);
    }
    let tree = TreeId::Uploads(bucket);
    let tree_prefix = keys::upload_prefix(request.prefix);
    let mut cursor = view.cursor(tree)?;
    cursor.seek(&start(request).max(tree_prefix.clone()))?;
    while let Some((tree_key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&tree_prefix)) {
        if page.entries.len() == request.limit {
            page.next = page.entries.last().map(UploadEntry::marker);
            break;
        }
        let (key, id) = keys::parse_upload(&tree_key).ok_or(Error::Inconsistent("malformed key of an upload"))?;
        page.entries.push(match common_prefix(&key, request.prefix, request.delimiter) {
            Some(common) => {
                cursor.seek(&behind(common))?;
                UploadEntry::CommonPrefix(common.to_owned())
            }
            None => UploadEntry::Upload { key, id, record: Box::new(decode(tree, &tree_key, &value)?) },
        });
    }
    Ok(page)
}

/// Returns the first tree key that may follow the listing's key marker and upload marker.
fn start(request: &ListUploads<'_>) -> Vec<u8> {
    let marker = request.key_marker;
    match (common_prefix(marker, request.prefix, request.delimiter), request.upload_marker) {
        (Some(common), _) => behind(common),
        (None, _) if marker.is_empty() => Vec::new(),
        (None, Some(id)) => keys::just_above(keys::upload(marker, id)),
        (None, None) => keys::prefix_end(keys::uploads_of(marker)).expect("the kind byte of uploads is below 0xff"),
    }
}

/// Returns the smallest tree key after those of all uploads whose keys start with `common`.
fn behind(common: &str) -> Vec<u8> {
    keys::prefix_end(keys::upload_prefix(common)).expect("the kind byte of uploads is below 0xff")
}
