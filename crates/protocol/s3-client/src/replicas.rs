//! Support for copying a version to another store with all its attributes.

use std::collections::BTreeMap;

use bytes::Bytes;
use env::UnixMillis;
use http::header::RANGE;
use http::{HeaderMap, HeaderValue, Method};
use s3_wire::replica::{REPLICATION_REQUEST, SOURCE_ETAG, SOURCE_MTIME, SOURCE_VERSION_ID};
use s3_wire::timestamp;
use s3_wire::uri::encode;
use s3_wire::xml::Element;

use crate::service::{bucket_path, document, object_path, text};
use crate::sign::Call;
use crate::{Description, Error, Object, ObjectName, Result, Service};

/// The storage classes that are portable between stores. Others refer to one store's tiers and archives.
const STORAGE_CLASSES: [&str; 5] =
    ["REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR"];
/// The subresource and the root element of each lock.
const RETENTION: [&str; 2] = ["retention", "Retention"];
const LEGAL_HOLD: [&str; 2] = ["legal-hold", "LegalHold"];

/// The attributes of a version other than its data, its timestamp and its ETag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// `Content-Type` and similar headers, and the user metadata.
    pub attributes: HeaderMap,
    /// The object tags.
    pub tags: BTreeMap<String, String>,
    /// The mode and retain-until date of the retention.
    pub retention: Option<(String, UnixMillis)>,
    /// Whether the version has a legal hold.
    pub is_held: bool,
    /// Whether the version has server-side encryption.
    pub is_encrypted: bool,
    /// The storage class, if it is portable and not `STANDARD`.
    pub storage_class: Option<String>,
}

impl Details {
    /// Returns the attributes that the version `found` has. A retention that ends by `now` is left out.
    ///
    /// # Errors
    ///
    /// Same as [`Details::headers`].
    pub fn new(found: &Description, tags: BTreeMap<String, String>, now: UnixMillis) -> Result<Self> {
        let header = |name: &str| found.headers.get(name).and_then(|value| value.to_str().ok());
        let until = header("x-amz-object-lock-retain-until-date").and_then(timestamp::parse_rfc_3339);
        let until = until.filter(|until| now < *until);
        let mut attributes = found.attributes();
        let redirect = "x-amz-website-redirect-location";
        attributes.extend(header_map([(redirect, header(redirect).map(str::to_owned))])?);
        let storage_class = header("x-amz-storage-class").filter(|class| STORAGE_CLASSES.contains(class));
        Ok(Self {
            attributes,
            tags,
            retention: header("x-amz-object-lock-mode").map(str::to_ascii_uppercase).zip(until),
            is_held: header("x-amz-object-lock-legal-hold").is_some_and(|hold| hold.eq_ignore_ascii_case("ON")),
            is_encrypted: header("x-amz-server-side-encryption").is_some(),
            storage_class: storage_class.map(str::to_owned),
        })
    }

    /// Returns the headers that set these attributes in an upload.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Request`] if a value is not a valid header value.
    pub fn headers(&self) -> Result<HeaderMap> {
        let tags: Vec<_> =
            self.tags.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
        let (mode, until) = self.retention.clone().unzip();
        let mut headers = header_map([
            ("x-amz-tagging", (!tags.is_empty()).then(|| tags.join("&"))),
            ("x-amz-object-lock-mode", mode),
            ("x-amz-object-lock-retain-until-date", until.map(timestamp::iso_8601)),
            ("x-amz-object-lock-legal-hold", self.is_held.then(|| "ON".to_owned())),
            ("x-amz-server-side-encryption", self.is_encrypted.then(|| "AES256".to_owned())),
            ("x-amz-storage-class", self.storage_class.clone()),
        ])?;
        headers.extend(self.attributes.clone());
        Ok(headers)
    }

    /// Returns the headers that start the upload of a replica, whose retention may have expired.
    ///
    /// # Errors
    ///
    /// Same as [`Details::headers`].
    pub fn replica_headers(&self) -> Result<HeaderMap> {
        let mut headers = self.headers()?;
        headers.extend(header_map([(REPLICATION_REQUEST, self.retention.as_ref().map(|_| "true".to_owned()))])?);
        Ok(headers)
    }
}

impl Object {
    /// Returns the headers that make a write a replica of this version, on condition that `below` is the target's
    /// current version.
    ///
    /// # Errors
    ///
    /// Same as [`Details::headers`].
    pub fn replica_headers(&self, below: Option<&Self>) -> Result<HeaderMap> {
        let below = below.filter(|below| !below.is_marker());
        header_map([
            (REPLICATION_REQUEST, Some("true".to_owned())),
            (SOURCE_MTIME, Some(timestamp::iso_8601(self.modified))),
            (SOURCE_ETAG, (!self.is_marker()).then(|| self.etag.clone())),
            (SOURCE_VERSION_ID, self.version_id().filter(|id| !id.is_empty()).map(|id| encode(id).to_string())),
            ("if-match", below.map(|below| format!("\"{}\"", below.etag))),
            ("if-none-match", (below.is_none() && !self.is_marker()).then(|| "*".to_owned())),
        ])
    }
}

impl Service {
    /// Returns the attributes that the response `found` shows. Requests the tags if it shows any. A store omits the
    /// tags and locks that the caller may not read. An expired retention is kept, because this machine's clock may be
    /// ahead.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn details(&self, name: ObjectName<'_>, found: &Description) -> Result<Details> {
        let mut tags = BTreeMap::new();
        if found.headers.get("x-amz-tagging-count").is_some_and(|count| count != "0") {
            tags = self.read_tags(name).await.map_err(withheld("tags", "s3:GetObjectTagging"))?;
        }
        Details::new(found, tags, UnixMillis(0))
    }

    /// Returns the attributes like [`Service::details`], but never without tags that the version has.
    ///
    /// # Errors
    ///
    /// Same as [`Service::require_tags`].
    pub async fn details_with_tags(&self, name: ObjectName<'_>, found: &Description) -> Result<Details> {
        let mut details = self.details(name, found).await?;
        // MinIO shows the number of tags to every reader.
        let is_minio = found.headers.get("server").is_some_and(|server| server.as_bytes().starts_with(b"MinIO"));
        if details.tags.is_empty() && !is_minio {
            details.tags = self.require_tags(name).await?;
        }
        Ok(details)
    }

    /// Returns the tags of a version. A service that does not support tags has none.
    ///
    /// # Errors
    ///
    /// [`Error::Withheld`], and those of [`Service::buckets`].
    pub async fn require_tags(&self, name: ObjectName<'_>) -> Result<BTreeMap<String, String>> {
        // A store that ignores the subresource would send the whole object.
        let headers = HeaderMap::from_iter([(RANGE, HeaderValue::from_static("bytes=0-65535"))]);
        let response = match self.subresource(Method::GET, name, "tagging", headers, String::new()).await {
            Err(error) if error.has_code(&["NotImplemented", "MethodNotAllowed", "InvalidRange", "NoSuchTagSet"]) => {
                return Ok(BTreeMap::new());
            }
            response => response.map_err(withheld("tags", "s3:GetObjectTagging or s3:GetObjectVersionTagging"))?,
        };
        let tagging = Element::parse(response.body(), "Tagging").ok();
        let sets = tagging.iter().flat_map(|tagging| tagging.children("TagSet"));
        Ok(sets.flat_map(|set| set.children("Tag")).map(|tag| (text(tag, "Key"), text(tag, "Value"))).collect())
    }

    /// Requests each lock that `details` lacks, for a version in a bucket with object lock.
    ///
    /// # Errors
    ///
    /// [`Error::Withheld`], and those of [`Service::buckets`].
    pub async fn require_locks(&self, name: ObjectName<'_>, details: &mut Details) -> Result<()> {
        if details.retention.is_none() {
            let found = lock_document(self, name, RETENTION).await;
            let found = found.map_err(withheld("retention", "s3:GetObjectRetention"))?;
            details.retention = found.and_then(|found| Some((text(&found, "Mode"), retained_until(&found)?)));
        }
        if !details.is_held {
            let found = lock_document(self, name, LEGAL_HOLD).await;
            details.is_held = found.map_err(withheld("legal hold", "s3:GetObjectLegalHold"))?.is_some_and(is_on);
        }
        Ok(())
    }

    /// Returns whether a legal hold or a retention period protects a version. Unlike [`Service::details`], this fails
    /// for a caller who may not read them.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn is_locked(&self, name: ObjectName<'_>) -> Result<bool> {
        if lock_document(self, name, LEGAL_HOLD).await?.is_some_and(is_on) {
            return Ok(true);
        }
        let until = lock_document(self, name, RETENTION).await?.and_then(|found| retained_until(&found));
        Ok(Some(self.pool.env().clock.now()) < until)
    }

    /// Sets the `tagging`, `retention` or `legal-hold` of a version.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn set_detail(&self, name: ObjectName<'_>, detail: &str, document: String) -> Result<()> {
        self.pool.request(&Call::new(Method::PUT, detail_path(name, detail)).with_document(document)?).await.map(drop)
    }

    /// Writes a delete marker with [`Object::replica_headers`].
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn put_marker(&self, name: ObjectName<'_>, headers: HeaderMap) -> Result<()> {
        let call = Call { headers, ..Call::new(Method::DELETE, object_path(name.bucket, name.key, None)) };
        self.pool.request(&call).await.map(drop)
    }

    /// Returns a bucket configuration like [`Service::bucket_document`], but also returns `None` if the service does
    /// not support the configuration.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn known_document(&self, bucket: &str, name: &str) -> Result<Option<Bytes>> {
        match self.bucket_document(bucket, name).await {
            Err(error) if error.has_code(&["NotImplemented", "MethodNotAllowed"]) => Ok(None),
            // Some servers treat an unknown subresource as a listing request, so a listing means that it is
            // unsupported.
            result => Ok(result?.filter(|body| document(body, "ListBucketResult", "ListObjects").is_err())),
        }
    }

    /// Returns whether a bucket has ever had versioning enabled, and whether it has object lock.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn versioning_and_lock(&self, bucket: &str) -> Result<(bool, bool)> {
        let says = |body: Option<Bytes>, root, field| {
            let found = body.and_then(|body| document(&body, root, "the request").ok());
            found.is_some_and(|found| !text(&found, field).is_empty())
        };
        if !says(self.known_document(bucket, "versioning").await?, "VersioningConfiguration", "Status") {
            return Ok((false, false));
        }
        let lock = self.known_document(bucket, "object-lock").await?;
        Ok((true, says(lock, "ObjectLockConfiguration", "ObjectLockEnabled")))
    }

    /// Returns whether the `Server` header identifies the service as MinIO or a fork of it. Probes `bucket`, or else
    /// ListBuckets.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn is_minio(&self, bucket: Option<&str>) -> Result<bool> {
        let call = bucket.map_or(Call::new(Method::GET, "/"), |bucket| Call::new(Method::HEAD, bucket_path(bucket)));
        Ok(is_of_minio(self.pool.request(&call).await?.headers()))
    }
}

/// Returns whether a response is from MinIO, or from its fork Silo.
pub(crate) fn is_of_minio(headers: &HeaderMap) -> bool {
    let server = headers.get("server").map_or(&b""[..], |name| name.as_bytes());
    server.starts_with(b"MinIO") || server.starts_with(b"Silo")
}

/// Reads a version's retention or legal hold. Returns `None` if the version has no such lock, or does not exist, or
/// if its bucket has no object lock.
async fn lock_document(
    service: &Service,
    name: ObjectName<'_>,
    [detail, root]: [&'static str; 2],
) -> Result<Option<Element>> {
    match service.pool.request(&Call::new(Method::GET, detail_path(name, detail))).await {
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) if error.has_code(&["NoSuchObjectLockConfiguration", "InvalidRequest"]) => Ok(None),
        response => document(response?.body(), root, detail).map(Some),
    }
}

fn is_on(hold: Element) -> bool {
    text(&hold, "Status") == "ON"
}

fn retained_until(retention: &Element) -> Option<UnixMillis> {
    timestamp::parse_any(&text(retention, "RetainUntilDate"))
}

/// Returns a function that explains a denial to read `attribute`.
fn withheld(attribute: &'static str, action: &'static str) -> impl FnOnce(Error) -> Error {
    move |error| if error.has_code(&["AccessDenied"]) { Error::Withheld { attribute, action } } else { error }
}

pub(crate) fn detail_path(name: ObjectName<'_>, detail: &str) -> String {
    let separator = if name.version.is_some() { '&' } else { '?' };
    format!("{}{separator}{detail}", object_path(name.bucket, name.key, name.version))
}

/// Builds a header map from the entries that have a value.
fn header_map(all: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (name, value) in all.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        headers.insert(name, value.as_bytes().try_into().map_err(http::Error::from)?);
    }
    Ok(headers)
}
