//! What it takes to write a version into another store as it is in this one.

use std::collections::BTreeMap;

use bytes::Bytes;
use env::UnixMillis;
use http::{HeaderMap, Method};
use s3_wire::replica::{REPLICATION_REQUEST, SOURCE_ETAG, SOURCE_MTIME};
use s3_wire::timestamp;
use s3_wire::uri::encode;

use crate::service::{bucket_path, document, header, object_path, text};
use crate::sign::Call;
use crate::{Description, Object, ObjectName, Result, Service};

/// Storage classes that mean the same everywhere. Others name tiers and archives of one store.
const STORAGE_CLASSES: [&str; 5] =
    ["REDUCED_REDUNDANCY", "STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR"];

/// All that belongs to a version besides its bytes, its date and its entity tag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Details {
    /// Its type and the like, and its metadata.
    pub attributes: HeaderMap,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// Mode and end of a retention that is not over.
    pub retention: Option<(String, UnixMillis)>,
    /// Whether it has a legal hold.
    pub is_held: bool,
    /// Whether the store encrypts it.
    pub is_encrypted: bool,
    /// Its storage class, unless that is the standard one.
    pub storage_class: Option<String>,
}

impl Details {
    /// The headers with which an upload gets them.
    ///
    /// # Errors
    ///
    /// [`crate::Error::Request`] for a value that no header can hold.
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
}

impl Object {
    /// The headers with which a write is a replica of this version, and happens only on top of `below`.
    ///
    /// # Errors
    ///
    /// As [`Details::headers`].
    pub fn replica_headers(&self, below: Option<&Self>) -> Result<HeaderMap> {
        let below = below.filter(|below| !below.is_marker());
        header_map([
            (REPLICATION_REQUEST, Some("true".to_owned())),
            (SOURCE_MTIME, Some(timestamp::iso_8601(self.modified))),
            (SOURCE_ETAG, (!self.is_marker()).then(|| self.etag.clone())),
            ("if-match", below.map(|below| format!("\"{}\"", below.etag))),
            ("if-none-match", (below.is_none() && !self.is_marker()).then(|| "*".to_owned())),
        ])
    }
}

impl Service {
    /// The details of the version that was `found`. Asks for its tags if it has any.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn details(&self, name: ObjectName<'_>, found: &Description) -> Result<Details> {
        let header = |name: &str| found.headers.get(name).and_then(|value| value.to_str().ok());
        let mut tags = BTreeMap::new();
        if header("x-amz-tagging-count").is_some_and(|count| count != "0") {
            let answer = self.pool.ask(&Call::new(Method::GET, detail_path(name, "tagging"))).await?;
            let tagging = document(answer.body(), "Tagging", "GetObjectTagging")?;
            let all = tagging.children("TagSet").flat_map(|set| set.children("Tag"));
            tags.extend(all.map(|tag| (text(tag, "Key"), text(tag, "Value"))));
        }
        let until = header("x-amz-object-lock-retain-until-date").and_then(timestamp::parse_rfc_3339);
        let until = until.filter(|until| self.pool.env().clock.now() < *until);
        let mut attributes = found.attributes();
        let redirect = "x-amz-website-redirect-location";
        attributes.extend(header_map([(redirect, header(redirect).map(str::to_owned))])?);
        let storage_class = header("x-amz-storage-class").filter(|class| STORAGE_CLASSES.contains(class));
        Ok(Details {
            attributes,
            tags,
            retention: header("x-amz-object-lock-mode").map(str::to_ascii_uppercase).zip(until),
            is_held: header("x-amz-object-lock-legal-hold").is_some_and(|hold| hold.eq_ignore_ascii_case("ON")),
            is_encrypted: header("x-amz-server-side-encryption").is_some(),
            storage_class: storage_class.map(str::to_owned),
        })
    }

    /// Returns whether a legal hold or a retention period protects a version. Unlike [`Service::details`], this fails
    /// for a caller who may not read them.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn is_locked(&self, name: ObjectName<'_>) -> Result<bool> {
        if self.lock_field(name, ["legal-hold", "LegalHold", "Status"]).await? == "ON" {
            return Ok(true);
        }
        let until = self.lock_field(name, ["retention", "Retention", "RetainUntilDate"]).await?;
        Ok(Some(self.pool.env().clock.now()) < timestamp::parse_any(&until))
    }

    /// Returns an empty string if the version has no such lock, or does not exist.
    async fn lock_field(&self, name: ObjectName<'_>, [detail, root, field]: [&'static str; 3]) -> Result<String> {
        match self.pool.ask(&Call::new(Method::GET, detail_path(name, detail))).await {
            Err(error) if error.is_not_found() || error.has_code(&["NoSuchObjectLockConfiguration"]) => {
                Ok(String::new())
            }
            answer => Ok(text(&document(answer?.body(), root, detail)?, field)),
        }
    }

    /// Sets the `tagging`, `retention` or `legal-hold` of a version.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn set_detail(&self, name: ObjectName<'_>, detail: &str, document: String) -> Result<()> {
        self.pool.ask(&Call::new(Method::PUT, detail_path(name, detail)).with_document(document)?).await.map(drop)
    }

    /// Writes a delete marker with [`Object::replica_headers`].
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn put_marker(&self, name: ObjectName<'_>, headers: HeaderMap) -> Result<()> {
        let call = Call { headers, ..Call::new(Method::DELETE, object_path(name.bucket, name.key, None)) };
        self.pool.ask(&call).await.map(drop)
    }

    /// As [`Service::bucket_document`]; `None` also if the service knows no such configuration.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn known_document(&self, bucket: &str, name: &str) -> Result<Option<Bytes>> {
        match self.bucket_document(bucket, name).await {
            Err(error) if error.has_code(&["NotImplemented", "MethodNotAllowed"]) => Ok(None),
            // Some take what they do not know for a listing.
            answered => Ok(answered?.filter(|body| document(body, "ListBucketResult", "ListObjects").is_err())),
        }
    }

    /// Whether a bucket has or had versioning, and whether it has object lock.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn versioning_and_lock(&self, bucket: &str) -> Result<(bool, bool)> {
        let says = |body: Option<Bytes>, root, member| {
            let found = body.and_then(|body| document(&body, root, "the request").ok());
            found.is_some_and(|found| !text(&found, member).is_empty())
        };
        if !says(self.known_document(bucket, "versioning").await?, "VersioningConfiguration", "Status") {
            return Ok((false, false));
        }
        let lock = self.known_document(bucket, "object-lock").await?;
        Ok((true, says(lock, "ObjectLockConfiguration", "ObjectLockEnabled")))
    }

    /// Whether the service calls itself MinIO. Asks about one of its buckets.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn is_minio(&self, bucket: Option<&str>) -> Result<bool> {
        let call = bucket.map_or(Call::new(Method::GET, "/"), |bucket| Call::new(Method::HEAD, bucket_path(bucket)));
        Ok(header(&self.pool.ask(&call).await?, "server").starts_with("MinIO"))
    }
}

fn detail_path(name: ObjectName<'_>, detail: &str) -> String {
    let separator = if name.version.is_some() { '&' } else { '?' };
    format!("{}{separator}{detail}", object_path(name.bucket, name.key, name.version))
}

/// The headers that have a value.
fn header_map(all: impl IntoIterator<Item = (&'static str, Option<String>)>) -> Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (name, value) in all.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        headers.insert(name, value.parse().map_err(http::Error::from)?);
    }
    Ok(headers)
}
