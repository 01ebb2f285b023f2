//! Single objects: read, write, copy, delete.

use std::ops::Range;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use env::UnixMillis;
use http::{HeaderMap, Method, Response, StatusCode};
use md5::{Digest, Md5};
use s3_wire::replica::SNOWBALL_EXTRACT;
use s3_wire::table_files::KEEP_TABLES;
use s3_wire::timestamp;
use s3_wire::uri::{encode, encode_path};
use s3_wire::xml::Writer;

use crate::checksum::Checksum;
use crate::fallback::{Feature, TAGGING};
use crate::object_size::{content_size, stated_size};
use crate::pool::Download;
use crate::replicas::is_of_minio;
use crate::service::{bucket_path, document, header, object_path, text};
use crate::sign::Call;
use crate::{ETags, Error, Result, Service};

/// The standard headers that are stored with an object and carried over to its copies.
const ATTRIBUTES: [&str; 6] =
    ["content-type", "content-encoding", "content-disposition", "content-language", "cache-control", "expires"];

/// Headers that describe the encryption of an object in a response, and request it in a write.
const ENCRYPTION: [&str; 3] = [
    "x-amz-server-side-encryption",
    "x-amz-server-side-encryption-aws-kms-key-id",
    "x-amz-server-side-encryption-bucket-key-enabled",
];

/// The bucket, key and optional version id of an object.
#[derive(Clone, Copy, Debug)]
pub struct ObjectName<'a> {
    /// The bucket name.
    pub bucket: &'a str,
    /// The object key.
    pub key: &'a str,
    /// The version id; `None` for the current version.
    pub version: Option<&'a str>,
}

/// The attributes of an object, from its response headers.
#[derive(Clone, Debug)]
pub struct Description {
    /// Size in bytes.
    pub size: u64,
    /// The last-modified time, with a precision of one second.
    pub modified: UnixMillis,
    /// The ETag, without quotes.
    pub etag: String,
    /// All response headers.
    pub headers: HeaderMap,
}

impl Description {
    fn of(size: u64, headers: HeaderMap) -> Self {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        Self {
            size,
            modified: timestamp::parse_http_date(text("last-modified")).unwrap_or_default(),
            etag: text("etag").trim_matches('"').to_owned(),
            headers,
        }
    }

    /// Returns whether the server is Stonecrop.
    pub fn is_of_stonecrop(&self) -> bool {
        is_of_stonecrop(&self.headers)
    }

    /// Returns the headers that a copy must preserve: `Content-Type` and similar headers, and the user metadata.
    /// [`SNOWBALL_EXTRACT`] is omitted, because the target would extract the object instead of storing it.
    pub fn attributes(&self) -> HeaderMap {
        let is_own = |name: &str| ATTRIBUTES.contains(&name) || name.starts_with("x-amz-meta-");
        let own = self.headers.iter().filter(|(name, _)| is_own(name.as_str()) && *name != SNOWBALL_EXTRACT);
        own.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// Returns whether the object has an SSE-KMS encryption that refuses anonymous readers. That of MinIO admits them.
    pub fn has_restricting_kms(&self) -> bool {
        let has_kms = self.headers.get(ENCRYPTION[0]).is_some_and(|value| value.as_bytes().starts_with(b"aws:kms"));
        has_kms && !is_of_minio(&self.headers)
    }

    /// Returns the headers that give a copy in the same service the same SSE-S3 or SSE-KMS encryption.
    pub fn encryption(&self) -> HeaderMap {
        let own = self.headers.iter().filter(|(name, _)| ENCRYPTION.contains(&name.as_str()));
        own.map(|(name, value)| (name.clone(), value.clone())).collect()
    }
}

pub(crate) fn is_of_stonecrop(headers: &HeaderMap) -> bool {
    headers.get("server").is_some_and(|server| server == "Stonecrop")
}

/// One entry of a DeleteObjects request.
#[derive(Clone, Debug, Default)]
pub struct Deletion {
    /// The object key.
    pub key: String,
    /// The version id; `None` for the current version.
    pub version: Option<String>,
    /// The ETag that the object must still have. Servers without conditional deletes ignore it.
    pub etag: Option<String>,
    /// The last-modified time that the object must still have. Amazon S3 supports it only in directory buckets.
    pub modified: Option<UnixMillis>,
}

impl Deletion {
    /// Returns the unconditional deletion of the current object at `key`.
    pub fn of(key: String) -> Self {
        Self { key, ..Self::default() }
    }
}

/// An object or version that could not be deleted.
#[derive(Clone, Debug)]
pub struct Undeleted {
    /// The object key.
    pub key: String,
    /// The server's error code.
    pub code: String,
    /// The server's error message.
    pub message: String,
}

impl Service {
    /// Returns the attributes of an object, including its checksum.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn head(&self, name: ObjectName<'_>) -> Result<Description> {
        let path = object_path(name.bucket, name.key, name.version);
        let mut call = Call::new(Method::HEAD, path).with_header("x-amz-checksum-mode", "ENABLED")?;
        let mut response = self.pool.request_adapting(&mut call, &[Feature::ChecksumMode]).await?;
        let headers = std::mem::take(response.headers_mut());
        Ok(Description::of(content_size(&self.pool, &call.path, &headers).await?, headers))
    }

    /// Calls [`Service::head`] for an object that a user has specified. A response to HEAD has no body, so a rejected
    /// request is repeated as a GET to learn the cause, such as a missing bucket or a wrong secret key.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn head_explained(&self, name: ObjectName<'_>) -> Result<Description> {
        let found = self.head(name).await;
        if let Err(Error::Refused { status, .. }) = &found
            && let Err(error) = self.get(name, Some(0..1), None).await
            && matches!(&error, Error::Refused { status: repeated, .. } if repeated == status)
        {
            return Err(error);
        }
        found
    }

    /// Returns the size of one part of the object that has this ETag, or 0 if it is unknown. Parts are numbered from 1.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn part_size(&self, name: ObjectName<'_>, etag: &str, number: u16) -> Result<u64> {
        let (path, joint) = (object_path(name.bucket, name.key, name.version), name.version.map_or('?', |_| '&'));
        let call = Call::new(Method::HEAD, format!("{path}{joint}partNumber={number}"));
        let response = self.pool.request(&call.with_header("if-match", &format!("\"{etag}\""))?).await?;
        Ok(stated_size(response.headers()).unwrap_or_default())
    }

    /// Starts to download an object or a byte range of it. `etag`, if given, is sent as `If-Match`.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn get(
        &self,
        name: ObjectName<'_>,
        range: Option<Range<u64>>,
        etag: Option<&str>,
    ) -> Result<(Description, Download)> {
        let path = object_path(name.bucket, name.key, name.version);
        let mut call = Call::new(Method::GET, path);
        match range {
            Some(range) => call = call.with_header("range", &format!("bytes={}-{}", range.start, range.end - 1))?,
            None => call = call.with_header("x-amz-checksum-mode", "ENABLED")?,
        }
        if let Some(etag) = etag {
            call = call.with_header("if-match", &format!("\"{etag}\""))?;
        }
        let download = match self.pool.download_adapting(&mut call).await {
            // For an encrypted folder object, MinIO (2025-01-20) compares the condition with the sealed ETag. Listings
            // and the response have the plain one, so the client evaluates the condition.
            Err(error) if name.key.ends_with('/') && error.has_code(&["PreconditionFailed"]) => {
                call.headers.remove("if-match");
                let download = self.pool.download_adapting(&mut call).await?;
                let found = download.headers.get("etag").and_then(|found| found.to_str().ok());
                if found.map(|found| found.trim_matches('"')) != etag {
                    return Err(error);
                }
                download
            }
            download => download?,
        };
        let headers = download.headers.clone();
        Ok((Description::of(content_size(&self.pool, &call.path, &headers).await?, headers), download))
    }

    /// Reads an object or a range of up to 64 MiB into memory. Unlike a download, it is retried if the body breaks off.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn fetch(&self, name: ObjectName<'_>, range: Option<Range<u64>>) -> Result<Bytes> {
        let mut call = Call::new(Method::GET, object_path(name.bucket, name.key, name.version));
        if let Some(range) = range {
            call = call.with_header("range", &format!("bytes={}-{}", range.start, range.end - 1))?;
        }
        Ok(self.pool.request(&call).await?.into_body())
    }

    /// Uploads an object in one request, with a checksum for the server to verify. Returns the ETag.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; [`Error::Damaged`] if the server ignores the checksum and its ETag does not match;
    /// [`Error::Untagged`] if it stores the object but not its tags.
    pub async fn put(&self, name: ObjectName<'_>, body: Bytes, headers: HeaderMap, sum: Checksum) -> Result<String> {
        let call = Call { headers, ..Call::new(Method::PUT, object_path(name.bucket, name.key, None)) };
        let (tags, mut call) = (call.headers.get(TAGGING).cloned(), call.with_body(body));
        let response = self.send_checked(&mut call, sum, &[Feature::ObjectChecksum, Feature::TaggingHeader]).await?;
        if let Some(tags) = tags.filter(|_| !call.headers.contains_key(TAGGING)) {
            self.tag_upload(name, &response, &tags).await?;
        }
        Ok(etag_of(&response))
    }

    /// Uploads an object in one request, with `md5` as its `Content-MD5`. Servers that ignore the newer checksums
    /// verify this one too.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; `BadDigest` if the body that the server received has another digest;
    /// [`Error::InvalidResponse`] if the response has a status of success but does not confirm the object.
    pub async fn put_with_md5(&self, name: ObjectName<'_>, body: Bytes, md5: [u8; 16]) -> Result<()> {
        let call = Call::new(Method::PUT, object_path(name.bucket, name.key, None)).with_body(body);
        let response = self.pool.request(&call.with_header("content-md5", &STANDARD.encode(md5))?).await?;
        // The status is not enough: a proxy can send its own page, and a server an error, with 200 OK.
        if header(&response, "etag").is_empty() || !response.body().trim_ascii().is_empty() {
            return Err(Error::InvalidResponse { operation: "PutObject", what: "an ETag and no body" });
        }
        Ok(())
    }

    /// Sends a body with its checksum. A server that does not echo the checksum has not verified it. In that case an
    /// ETag in MD5 form must match the body, unless the server encrypts the object.
    ///
    /// Those `features` that the server refuses are removed from `call`.
    pub(crate) async fn send_checked(
        &self,
        call: &mut Call,
        sum: Checksum,
        features: &[Feature],
    ) -> Result<Response<Bytes>> {
        call.headers.insert(sum.kind.header(), sum.encode().parse().map_err(http::Error::from)?);
        let response = self.pool.request_adapting(call, features).await?;
        let etag = etag_of(&response);
        let is_compared = response.headers().contains_key(sum.kind.header())
            || self.endpoint().etags == ETags::Opaque && call.headers.contains_key("content-md5");
        let is_encrypted =
            response.headers().keys().any(|name| name.as_str().starts_with("x-amz-server-side-encryption"));
        if !is_compared && !is_encrypted && is_md5(&etag) && !etag.eq_ignore_ascii_case(&hex_md5(&call.body)) {
            return Err(Error::Damaged { path: call.path.clone() });
        }
        Ok(response)
    }

    /// Copies an object of up to 5 GiB within the service, with its metadata.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn copy(&self, source: ObjectName<'_>, target: ObjectName<'_>, headers: HeaderMap) -> Result<()> {
        let call = Call { headers, ..Call::new(Method::PUT, object_path(target.bucket, target.key, None)) };
        let response = self.pool.request(&call.with_header("x-amz-copy-source", &copy_source(source))?).await?;
        document(response.body(), "CopyObjectResult", "CopyObject").map(drop)
    }

    /// Deletes an object, or one version of it.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn delete(&self, name: ObjectName<'_>) -> Result<()> {
        let path = object_path(name.bucket, name.key, name.version);
        self.pool.request(&Call::new(Method::DELETE, path)).await.map(drop)
    }

    /// Like [`Service::delete`], but does not trust every status of success. S3 specifies 204 No Content. An empty
    /// 200 OK is accepted only with S3's request id, because proxies and other web servers send that status too.
    /// Returns whether the bucket may have versions. MinIO does not reveal them while its versioning is suspended.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; [`Error::InvalidResponse`] if the response does not confirm the deletion.
    pub async fn delete_confirmed(&self, name: ObjectName<'_>) -> Result<bool> {
        let path = object_path(name.bucket, name.key, name.version);
        let response = self.pool.request(&Call::new(Method::DELETE, path)).await?;
        let is_from_s3 = !header(&response, "x-amz-request-id").is_empty();
        let is_versioned = header(&response, "x-amz-delete-marker") == "true"
            || !header(&response, "x-amz-version-id").is_empty()
            || is_of_minio(response.headers());
        match response.status() {
            StatusCode::NO_CONTENT => Ok(is_versioned),
            StatusCode::OK if is_from_s3 && response.body().trim_ascii().is_empty() => Ok(is_versioned),
            _ => Err(Error::InvalidResponse { operation: "DeleteObject", what: "204 No Content" }),
        }
    }

    /// Deletes an object if it still has this ETag. Servers without conditional deletes ignore the condition.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; `PreconditionFailed` for one that has changed.
    pub async fn delete_same(&self, name: ObjectName<'_>, etag: Option<&str>) -> Result<()> {
        self.delete_if(Call::new(Method::DELETE, object_path(name.bucket, name.key, name.version)), etag).await
    }

    /// Like [`Service::delete_same`], but Stonecrop refuses the file of an Iceberg table.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn delete_same_outside_tables(&self, name: ObjectName<'_>, etag: Option<&str>) -> Result<()> {
        let call = Call::new(Method::DELETE, object_path(name.bucket, name.key, name.version));
        self.delete_if(call.with_header(KEEP_TABLES, "true")?, etag).await
    }

    async fn delete_if(&self, mut call: Call, etag: Option<&str>) -> Result<()> {
        if let Some(etag) = etag {
            call = call.with_header("if-match", &format!("\"{etag}\""))?;
        }
        self.pool.request(&call).await.map(drop)
    }

    /// Deletes up to 1000 objects or versions in one request, and returns those that could not be deleted.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn delete_all(&self, bucket: &str, names: &[Deletion]) -> Result<Vec<Undeleted>> {
        self.delete_listed(Call::new(Method::POST, format!("{}?delete", bucket_path(bucket))), names).await
    }

    /// Like [`Service::delete_all`], but Stonecrop refuses the files of Iceberg tables.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn delete_outside_tables(&self, bucket: &str, names: &[Deletion]) -> Result<Vec<Undeleted>> {
        let call = Call::new(Method::POST, format!("{}?delete", bucket_path(bucket)));
        self.delete_listed(call.with_header(KEEP_TABLES, "true")?, names).await
    }

    async fn delete_listed(&self, call: Call, names: &[Deletion]) -> Result<Vec<Undeleted>> {
        let mut request = Writer::new("Delete");
        request.text("Quiet", "true");
        for Deletion { key, version, etag, modified } in names {
            request.open("Object");
            request.text("Key", key);
            if let Some(version) = version {
                request.text("VersionId", version);
            }
            if let Some(etag) = etag {
                request.text("ETag", &format!("\"{etag}\""));
            }
            if let Some(modified) = modified {
                request.text("LastModifiedTime", &timestamp::http_date(*modified));
            }
            request.close();
        }
        let call = call.with_document(request.finish())?;
        let response = self.pool.request(&call).await?;
        let result = document(response.body(), "DeleteResult", "DeleteObjects")?;
        let undeleted =
            |error| Undeleted { key: text(error, "Key"), code: text(error, "Code"), message: text(error, "Message") };
        Ok(result.children("Error").map(undeleted).collect())
    }
}

/// Returns the ETag of a response, without quotes.
pub(crate) fn etag_of(response: &Response<Bytes>) -> String {
    header(response, "etag").trim_matches('"').to_owned()
}

/// Formats the value of the `x-amz-copy-source` header.
pub(crate) fn copy_source(ObjectName { bucket, key, version }: ObjectName<'_>) -> String {
    let version = version.map_or(String::new(), |version| format!("?versionId={}", encode(version)));
    format!("/{bucket}/{}{version}", encode_path(key))
}

/// Returns whether an ETag has the form of an MD5 digest.
pub fn is_md5(etag: &str) -> bool {
    etag.len() == 32 && etag.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Returns the MD5 digest of `bytes` in hexadecimal, as in an ETag.
pub fn hex_md5(bytes: &[u8]) -> String {
    Md5::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}
