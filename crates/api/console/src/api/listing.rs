//! Paginated listings of keys and object versions.

use http::Method;
use s3_wire::uri::decode;

use super::{Call, Parameters, Xml};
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
        Self::read(request.api().bucket(Method::GET, request.required("bucket")?).with(parameters), "ListBucketResult")
            .await
    }

    /// Calls ListObjectVersions.
    pub(crate) async fn versions(request: &PageRequest, parameters: Parameters<'_>) -> Result<Self> {
        Self::read(request.bucket(Method::GET, "versions")?.with(parameters), "ListVersionsResult").await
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

    async fn read(call: Call<'_>, root: &str) -> Result<Self> {
        let page = call.with(&[("encoding-type", "url")]).xml(root).await?;
        let mut entries = Vec::new();
        for entry in page.all_children() {
            let (kind, key) = match entry.name() {
                "CommonPrefixes" => (Kind::Folder, entry.at("Prefix")),
                "Contents" | "Version" => (Kind::Object, entry.at("Key")),
                "DeleteMarker" => (Kind::DeleteMarker, entry.at("Key")),
                _ => continue,
            };
            entries.push(Entry {
                kind,
                key: decode_key(key)?,
                size: entry.at("Size").parse().unwrap_or_default(),
                modified: entry.at("LastModified").to_owned(),
                version: entry.at("VersionId").to_owned(),
                is_latest: entry.at("IsLatest") != "false",
                tags: entry.at("UserTags").to_owned(),
            });
        }
        entries.sort_by(|one, other| one.key.cmp(&other.key));
        Ok(Self { entries, has_more: page.at("IsTruncated") == "true" })
    }
}

/// Decodes a key of a listing with `encoding-type=url`.
pub(crate) fn decode_key(key: &str) -> Result<String> {
    Ok(decode(&key.replace('+', " "))?)
}
