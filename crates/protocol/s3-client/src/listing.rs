//! Listings of objects and of their versions, a page at a time.

use env::UnixMillis;
use http::{Method, Response};
use s3_wire::uri::{decode_form, encode};
use s3_wire::xml::Element;

use crate::objects::is_of_stonecrop;
use crate::service::{bucket_path, child_time, document, text};
use crate::sign::Call;
use crate::{Error, Result, Service};

/// The keys that a listing covers.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scope<'a> {
    /// The prefix that all listed keys share.
    pub prefix: &'a str,
    /// Whether keys with a further slash are rolled up into folders (delimiter `/`).
    pub is_folded: bool,
}

impl Scope<'_> {
    fn query(self, from: Option<&Next>) -> String {
        let delimiter = if self.is_folded { "&delimiter=%2F" } else { "" };
        let cursor = from.map(|Next(from)| format!("&{from}")).unwrap_or_default();
        format!("prefix={}{delimiter}{cursor}", encode(self.prefix))
    }
}

/// The entries of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listed {
    /// The current objects.
    Objects,
    /// All versions and delete markers.
    Versions,
}

/// An object, or one version of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Object {
    /// The object key.
    pub key: String,
    /// Size in bytes.
    pub size: u64,
    /// The last-modified time.
    pub modified: UnixMillis,
    /// The ETag, without quotes.
    pub etag: String,
    /// The storage class.
    pub storage_class: String,
    /// The tags as a query string, if the listing has asked for MinIO's `metadata`.
    pub tags: String,
    /// The version attributes, in version listings only.
    pub version: Option<Version>,
}

impl Object {
    /// Returns whether this is a delete marker.
    pub fn is_marker(&self) -> bool {
        self.version.as_ref().is_some_and(|version| version.is_marker)
    }

    /// Returns the version id, in version listings only.
    pub fn version_id(&self) -> Option<&str> {
        self.version.as_ref().map(|version| version.id.as_str())
    }

    pub(crate) fn is_latest(&self) -> bool {
        self.version.as_ref().is_none_or(|version| version.is_latest)
    }
}

/// The attributes that distinguish the versions of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// The version id; `null` for an object that was written without versioning.
    pub id: String,
    /// Whether this is the current version.
    pub is_latest: bool,
    /// Whether this is a delete marker.
    pub is_marker: bool,
}

/// One page of a listing.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The objects in key order. The versions of a key are ordered newest first.
    pub objects: Vec<Object>,
    /// The common prefixes, if [`Scope::is_folded`] is set.
    pub folders: Vec<String>,
    /// The cursor of the next page; `None` on the last page.
    pub next: Option<Next>,
    /// Whether the server is Stonecrop.
    pub is_of_stonecrop: bool,
}

/// The cursor for the next page of a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Next(pub(crate) String);

impl Next {
    /// Returns the cursor with which [`Service::list`] starts after `key`.
    pub fn after(key: &str) -> Self {
        Self(format!("start-after={}", encode(key)))
    }
}

impl Service {
    /// Lists the next page of objects in `bucket` after `from`, at most 1000.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn list(&self, bucket: &str, scope: Scope<'_>, from: Option<&Next>) -> Result<Page> {
        self.list_page(bucket, Listed::Objects, &format!("list-type=2&{}", scope.query(from))).await
    }

    /// Lists the next page of versions in `bucket` after `from`, at most 1000.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn list_versions(&self, bucket: &str, scope: Scope<'_>, from: Option<&Next>) -> Result<Page> {
        let mut page = self.list_page(bucket, Listed::Versions, &scope.query(from)).await?;
        // Some servers list versions and delete markers separately. Sorting restores the order, newest first.
        let order = |object: &Object| (object.key.clone(), !object.is_latest(), std::cmp::Reverse(object.modified.0));
        page.objects.sort_by_cached_key(order);
        Ok(page)
    }

    /// Lists one page in the server's order. `query` has the escaped parameters.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn list_page(&self, bucket: &str, listed: Listed, query: &str) -> Result<Page> {
        let (flag, root, operation) = match listed {
            Listed::Objects => ("", "ListBucketResult", "ListObjectsV2"),
            Listed::Versions => ("versions&", "ListVersionsResult", "ListObjectVersions"),
        };
        let response = request_list(self, bucket, &format!("{flag}{query}")).await?;
        let page = document(response.body(), root, operation)?;
        let keys = Keys::of(&page);
        let mut objects = Vec::new();
        for entry in page.all_children() {
            let is_marker = match (listed, entry.name()) {
                (Listed::Objects, "Contents") => None,
                (Listed::Versions, "Version") => Some(false),
                (Listed::Versions, "DeleteMarker") => Some(true),
                _ => continue,
            };
            let is_latest = || text(entry, "IsLatest") == "true";
            let version =
                is_marker.map(|is_marker| Version { id: text(entry, "VersionId"), is_latest: is_latest(), is_marker });
            objects.push(Object { version, ..object(entry, &keys)? });
        }
        let next = (text(&page, "IsTruncated") == "true").then(|| {
            if listed == Listed::Objects {
                return Next(format!("continuation-token={}", encode(&text(&page, "NextContinuationToken"))));
            }
            let [key, version] = ["NextKeyMarker", "NextVersionIdMarker"].map(|name| text(&page, name));
            // The response escapes the marker like a key, which differs slightly from query escaping.
            let key = keys.read(&key).unwrap_or(key);
            Next(format!("key-marker={}&version-id-marker={}", encode(&key), encode(&version)))
        });
        Ok(Page {
            objects,
            folders: folders(&page, &keys)?,
            next,
            is_of_stonecrop: is_of_stonecrop(response.headers()),
        })
    }

    /// Returns the keys of the first 1000 incomplete multipart uploads in `bucket` that start with `prefix`.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn keys_of_uploads(&self, bucket: &str, prefix: &str) -> Result<Vec<String>> {
        let response = request_list(self, bucket, &format!("uploads&prefix={}", encode(prefix))).await?;
        let page = document(response.body(), "ListMultipartUploadsResult", "ListMultipartUploads")?;
        let keys = Keys::of(&page);
        page.children("Upload").map(|upload| keys.read(&text(upload, "Key"))).collect()
    }
}

async fn request_list(service: &Service, bucket: &str, query: &str) -> Result<Response<bytes::Bytes>> {
    let path = format!("{}?{query}&encoding-type=url", bucket_path(bucket));
    service.pool.request(&Call::new(Method::GET, path)).await
}

/// Decodes the keys of a page, which may be URL-encoded because XML cannot represent every key.
struct Keys {
    are_escaped: bool,
}

impl Keys {
    fn of(page: &Element) -> Self {
        Self { are_escaped: text(page, "EncodingType") == "url" }
    }

    fn read(&self, key: &str) -> Result<String> {
        if !self.are_escaped {
            return Ok(key.to_owned());
        }
        decode_form(key)
            .map_err(|_| Error::InvalidResponse { operation: "the listing", what: "a valid URL-encoded key" })
    }
}

fn object(entry: &Element, keys: &Keys) -> Result<Object> {
    Ok(Object {
        key: keys.read(&text(entry, "Key"))?,
        size: text(entry, "Size").parse().unwrap_or_default(),
        modified: child_time(entry, "LastModified"),
        etag: text(entry, "ETag").trim_matches('"').to_owned(),
        storage_class: text(entry, "StorageClass"),
        tags: text(entry, "UserTags"),
        version: None,
    })
}

fn folders(page: &Element, keys: &Keys) -> Result<Vec<String>> {
    page.children("CommonPrefixes").map(|folder| keys.read(&text(folder, "Prefix"))).collect()
}
