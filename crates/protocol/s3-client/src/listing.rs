//! Listings of objects and of their versions, a page at a time.

use env::UnixMillis;
use http::Method;
use s3_wire::uri::{decode, encode};
use s3_wire::xml::Element;

use crate::service::{bucket_path, document, moment, text};
use crate::sign::Call;
use crate::{Error, Result, Service};

/// What a listing is about.
#[derive(Clone, Copy, Debug, Default)]
pub struct Scope<'a> {
    /// How the keys begin.
    pub prefix: &'a str,
    /// Whether keys with a further slash are one entry, as folders are.
    pub is_folded: bool,
}

/// An object, or one version of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Object {
    /// Its key.
    pub key: String,
    /// Size in bytes.
    pub size: u64,
    /// When it was written.
    pub modified: UnixMillis,
    /// Its entity tag, without quotes.
    pub etag: String,
    /// Its storage class.
    pub storage_class: String,
    /// What is known of it as a version, in listings of versions.
    pub version: Option<Version>,
}

impl Object {
    /// Whether it only says that the object was deleted.
    pub fn is_marker(&self) -> bool {
        self.version.as_ref().is_some_and(|version| version.is_marker)
    }

    /// Its id, in listings of versions.
    pub fn version_id(&self) -> Option<&str> {
        self.version.as_ref().map(|version| version.id.as_str())
    }

    pub(crate) fn is_latest(&self) -> bool {
        self.version.as_ref().is_none_or(|version| version.is_latest)
    }
}

/// What tells versions of an object apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// Its identity: `null` for what was written without versions.
    pub id: String,
    /// Whether it is what a GET gives.
    pub is_latest: bool,
    /// Whether it only says that the object was deleted.
    pub is_marker: bool,
}

/// A part of a listing.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// Objects in the order of their keys; versions from the newest on.
    pub objects: Vec<Object>,
    /// What the folders of [`Scope::is_folded`] begin with.
    pub folders: Vec<String>,
    /// Where the next page begins; `None` at the end.
    pub next: Option<Next>,
}

/// Where the next page of a listing begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Next(pub(crate) String);

impl Service {
    /// The next objects of `bucket` after `from`, at most 1000.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn list(&self, bucket: &str, scope: Scope<'_>, from: Option<&Next>) -> Result<Page> {
        let answer = self.ask_list(bucket, "list-type=2", scope, from).await?;
        let page = document(&answer, "ListBucketResult", "ListObjectsV2")?;
        let keys = Keys::of(&page);
        let objects = page.children("Contents").map(|entry| object(entry, &keys)).collect::<Result<_>>()?;
        let next = Some(text(&page, "NextContinuationToken")).filter(|_| text(&page, "IsTruncated") == "true");
        let next = next.map(|token| Next(format!("continuation-token={}", encode(&token))));
        Ok(Page { objects, folders: folders(&page, &keys)?, next })
    }

    /// The next versions of objects of `bucket` after `from`, at most 1000.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn list_versions(&self, bucket: &str, scope: Scope<'_>, from: Option<&Next>) -> Result<Page> {
        let answer = self.ask_list(bucket, "versions", scope, from).await?;
        let page = document(&answer, "ListVersionsResult", "ListObjectVersions")?;
        let keys = Keys::of(&page);
        let mut objects = Vec::new();
        for entry in page.all_children().iter().filter(|entry| matches!(entry.name(), "Version" | "DeleteMarker")) {
            let (id, is_marker) = (text(entry, "VersionId"), entry.name() == "DeleteMarker");
            let version = Version { id, is_latest: text(entry, "IsLatest") == "true", is_marker };
            objects.push(Object { version: Some(version), ..object(entry, &keys)? });
        }
        // Some stores list versions and markers apart. Sorted by their times they are in order again, the newest first.
        let order = |object: &Object| (object.key.clone(), !object.is_latest(), std::cmp::Reverse(object.modified.0));
        objects.sort_by_cached_key(order);
        let next = (text(&page, "IsTruncated") == "true").then(|| {
            let [key, version] = ["NextKeyMarker", "NextVersionIdMarker"].map(|name| text(&page, name));
            // Escaped in the answer as keys are, which is not quite as queries are.
            let key = keys.read(&key).unwrap_or(key);
            Next(format!("key-marker={}&version-id-marker={}", encode(&key), encode(&version)))
        });
        Ok(Page { objects, folders: folders(&page, &keys)?, next })
    }

    /// The keys of the first 1000 unfinished multipart uploads of `bucket` that start with `prefix`.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn keys_of_uploads(&self, bucket: &str, prefix: &str) -> Result<Vec<String>> {
        let answer = self.ask_list(bucket, "uploads", Scope { prefix, is_folded: false }, None).await?;
        let page = document(&answer, "ListMultipartUploadsResult", "ListMultipartUploads")?;
        let keys = Keys::of(&page);
        page.children("Upload").map(|upload| keys.read(&text(upload, "Key"))).collect()
    }

    async fn ask_list(&self, bucket: &str, kind: &str, scope: Scope<'_>, from: Option<&Next>) -> Result<bytes::Bytes> {
        let mut path = format!("{}?{kind}&encoding-type=url&prefix={}", bucket_path(bucket), encode(scope.prefix));
        if scope.is_folded {
            path.push_str("&delimiter=%2F");
        }
        if let Some(Next(from)) = from {
            path.push('&');
            path.push_str(from);
        }
        Ok(self.pool.ask(&Call::new(Method::GET, path)).await?.into_body())
    }
}

/// How a page writes keys: XML cannot hold all of them as they are.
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
        // Some stores write a space as forms do; a plus is always escaped.
        decode(&key.replace('+', " ")).map_err(|_| Error::Answer { operation: "the listing", what: "a readable key" })
    }
}

fn object(entry: &Element, keys: &Keys) -> Result<Object> {
    Ok(Object {
        key: keys.read(&text(entry, "Key"))?,
        size: text(entry, "Size").parse().unwrap_or_default(),
        modified: moment(entry, "LastModified"),
        etag: text(entry, "ETag").trim_matches('"').to_owned(),
        storage_class: text(entry, "StorageClass"),
        version: None,
    })
}

fn folders(page: &Element, keys: &Keys) -> Result<Vec<String>> {
    page.children("CommonPrefixes").map(|folder| keys.read(&text(folder, "Prefix"))).collect()
}
