//! Paginated listings of keys and object versions.

use s3_client::{Listed, Object};
use s3_wire::timestamp::iso_8601;

use super::Parameters;
use super::call::pairs;
use crate::failure::Result;
use crate::page_request::PageRequest;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Folder,
    Object,
    DeleteMarker,
}

/// One entry of a bucket listing: an object, a version or a folder.
pub(crate) struct Entry {
    pub(crate) kind: Kind,
    pub(crate) key: String,
    pub(crate) size: u64,
    pub(crate) modified: String,
    /// The version id. Empty in key listings.
    pub(crate) version: String,
    pub(crate) is_latest: bool,
    /// The tags as a query string, if the listing asked for metadata.
    pub(crate) tags: String,
}

/// One page of a listing of the requested bucket.
#[derive(Default)]
pub(crate) struct Listing {
    /// The listed entries, including folders, sorted by key. The versions of a key are sorted newest first.
    pub(crate) entries: Vec<Entry>,
    pub(crate) has_more: bool,
}

impl Listing {
    /// Calls ListObjects. Its `marker` may be any entry, so an oversized page can be cut at any point.
    pub(crate) async fn keys(request: &PageRequest, parameters: Parameters<'_>) -> Result<Self> {
        Self::read(request, Listed::Objects, parameters).await
    }

    /// Calls ListObjectVersions.
    pub(crate) async fn versions(request: &PageRequest, parameters: Parameters<'_>) -> Result<Self> {
        Self::read(request, Listed::Versions, parameters).await
    }

    /// Returns at most `count` versions of `key` that are older than the version `after`, which may be empty.
    pub(crate) async fn history(request: &PageRequest, key: &str, after: &str, count: usize) -> Result<Self> {
        let (marker, count) = (if after.is_empty() { "" } else { key }, count.to_string());
        let parameters = [("prefix", key), ("key-marker", marker), ("version-id-marker", after), ("max-keys", &count)];
        let mut page = Self::versions(request, &parameters).await?;
        page.has_more &= page.entries.iter().all(|entry| entry.key == key);
        page.entries.retain(|entry| entry.key == key);
        Ok(page)
    }

    pub(crate) fn last_key(&self) -> Option<String> {
        self.entries.last().map(|entry| entry.key.clone())
    }

    async fn read(request: &PageRequest, listed: Listed, parameters: Parameters<'_>) -> Result<Self> {
        let query = Vec::from_iter(pairs(parameters)).join("&");
        let page = request.api().service().list_page(request.required("bucket")?, listed, &query).await?;
        let folders = page.folders.into_iter().map(|key| Entry::new(Kind::Folder, Object { key, ..Object::default() }));
        let kind = |object: &Object| if object.is_marker() { Kind::DeleteMarker } else { Kind::Object };
        let mut entries =
            Vec::from_iter(page.objects.into_iter().map(|object| Entry::new(kind(&object), object)).chain(folders));
        entries.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(Self { entries, has_more: page.next.is_some() })
    }
}

impl Entry {
    fn new(kind: Kind, Object { key, size, modified, tags, version, .. }: Object) -> Self {
        let (version, is_latest) = version.map_or((String::new(), true), |version| (version.id, version.is_latest));
        let modified = if kind == Kind::Folder { String::new() } else { iso_8601(modified) };
        Self { kind, key, size, modified, version, is_latest, tags }
    }
}
