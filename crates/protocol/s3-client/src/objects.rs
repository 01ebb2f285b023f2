//! Single objects: read, write, copy, delete.

use std::ops::Range;

use bytes::Bytes;
use env::UnixMillis;
use http::{HeaderMap, Method};
use md5::{Digest, Md5};
use s3_wire::timestamp;
use s3_wire::uri::encode_path;
use s3_wire::xml::Writer;

use crate::checksum::Checksum;
use crate::pool::Download;
use crate::service::{bucket_path, document, header, object_path, text};
use crate::sign::Call;
use crate::{Error, Result, Service};

/// Headers of an object that belong to it wherever it is.
const ATTRIBUTES: [&str; 6] =
    ["content-type", "content-encoding", "content-disposition", "content-language", "cache-control", "expires"];

/// Headers that describe the encryption of an object in a response, and request it in a write.
const ENCRYPTION: [&str; 3] = [
    "x-amz-server-side-encryption",
    "x-amz-server-side-encryption-aws-kms-key-id",
    "x-amz-server-side-encryption-bucket-key-enabled",
];

/// Where an object is, and which version of it is meant.
#[derive(Clone, Copy, Debug)]
pub struct ObjectName<'a> {
    /// Its bucket.
    pub bucket: &'a str,
    /// Its key.
    pub key: &'a str,
    /// One version; `None` for the newest.
    pub version: Option<&'a str>,
}

/// What the headers say of an object.
#[derive(Clone, Debug)]
pub struct Description {
    /// Size in bytes.
    pub size: u64,
    /// When it was written, to the second.
    pub modified: UnixMillis,
    /// Its entity tag, without quotes.
    pub etag: String,
    /// All headers of the answer.
    pub headers: HeaderMap,
}

impl Description {
    fn of(headers: HeaderMap) -> Self {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        Self {
            size: text("content-length").parse().unwrap_or_default(),
            modified: timestamp::parse_http_date(text("last-modified")).unwrap_or_default(),
            etag: text("etag").trim_matches('"').to_owned(),
            headers,
        }
    }

    /// The headers with which a copy elsewhere is the same object: its type and the like, and its metadata.
    pub fn attributes(&self) -> HeaderMap {
        let is_own = |name: &str| ATTRIBUTES.contains(&name) || name.starts_with("x-amz-meta-");
        let own = self.headers.iter().filter(|(name, _)| is_own(name.as_str()));
        own.map(|(name, value)| (name.clone(), value.clone())).collect()
    }

    /// The headers with which a copy in the same service is encrypted in the same way, by SSE-S3 or SSE-KMS.
    pub fn encryption(&self) -> HeaderMap {
        let own = self.headers.iter().filter(|(name, _)| ENCRYPTION.contains(&name.as_str()));
        own.map(|(name, value)| (name.clone(), value.clone())).collect()
    }
}

/// An object or version that could not be deleted.
#[derive(Clone, Debug)]
pub struct Undeleted {
    /// Its key.
    pub key: String,
    /// What the server says.
    pub message: String,
}

impl Service {
    /// What is known of an object, with its checksum.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn head(&self, name: ObjectName<'_>) -> Result<Description> {
        let path = object_path(name.bucket, name.key, name.version);
        let call = Call::new(Method::HEAD, path).with_header("x-amz-checksum-mode", "ENABLED")?;
        Ok(Description::of(std::mem::take(self.pool.ask(&call).await?.headers_mut())))
    }

    /// As [`Service::head`], for an object that a user has named. A response to HEAD has no body, so a refusal is
    /// repeated by GET to learn its cause, such as a missing bucket or a wrong secret.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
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

    /// Returns the size of one part of the object that has this ETag. Parts are numbered from 1.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn part_size(&self, name: ObjectName<'_>, etag: &str, number: u16) -> Result<u64> {
        let (path, joint) = (object_path(name.bucket, name.key, name.version), name.version.map_or('?', |_| '&'));
        let call = Call::new(Method::HEAD, format!("{path}{joint}partNumber={number}"));
        let mut answer = self.pool.ask(&call.with_header("if-match", &format!("\"{etag}\""))?).await?;
        Ok(Description::of(std::mem::take(answer.headers_mut())).size)
    }

    /// Begins to read an object, whole or a range of its bytes. With `etag` only what has this entity tag is read.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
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
        let download = self.pool.download(&call).await?;
        Ok((Description::of(download.headers.clone()), download))
    }

    /// An object or a range of it, of up to 64 MiB. Unlike a download, it is asked for again if it breaks off.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn fetch(&self, name: ObjectName<'_>, range: Option<Range<u64>>) -> Result<Bytes> {
        let mut call = Call::new(Method::GET, object_path(name.bucket, name.key, name.version));
        if let Some(range) = range {
            call = call.with_header("range", &format!("bytes={}-{}", range.start, range.end - 1))?;
        }
        Ok(self.pool.ask(&call).await?.into_body())
    }

    /// Writes an object whole, and has the server compare its checksum. Returns its entity tag.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`]; [`Error::Damaged`] if a server that knows no such checksum has stored something else.
    pub async fn put(&self, name: ObjectName<'_>, body: Bytes, headers: HeaderMap, sum: Checksum) -> Result<String> {
        let call = Call { headers, ..Call::new(Method::PUT, object_path(name.bucket, name.key, None)) };
        self.send_checked(call.with_body(body), sum).await
    }

    /// Sends a body with its checksum. A server that does not answer with it has not compared it: then the entity tag
    /// must be the MD5 of the body, unless the server encrypts.
    pub(crate) async fn send_checked(&self, call: Call, sum: Checksum) -> Result<String> {
        let call = call.with_header(sum.kind.header(), &sum.encode())?;
        let answer = self.pool.ask(&call).await?;
        let etag = header(&answer, "etag").trim_matches('"').to_owned();
        let is_compared = answer.headers().contains_key(sum.kind.header());
        let is_encrypted =
            answer.headers().keys().any(|name| name.as_str().starts_with("x-amz-server-side-encryption"));
        if !is_compared && !is_encrypted && is_md5(&etag) && etag != hex_md5(&call.body) {
            return Err(Error::Damaged { path: call.path });
        }
        Ok(etag)
    }

    /// Copies an object of up to 5 GiB within the service, with its metadata.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn copy(&self, source: ObjectName<'_>, target: ObjectName<'_>, headers: HeaderMap) -> Result<()> {
        let call = Call { headers, ..Call::new(Method::PUT, object_path(target.bucket, target.key, None)) };
        let answer = self.pool.ask(&call.with_header("x-amz-copy-source", &copy_source(source))?).await?;
        document(answer.body(), "CopyObjectResult", "CopyObject").map(drop)
    }

    /// Deletes an object, or one version of it.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn delete(&self, name: ObjectName<'_>) -> Result<()> {
        let path = object_path(name.bucket, name.key, name.version);
        self.pool.ask(&Call::new(Method::DELETE, path)).await.map(drop)
    }

    /// Deletes an object if it still has this entity tag, on servers that look at it.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`]; `PreconditionFailed` for one that has changed.
    pub async fn delete_same(&self, name: ObjectName<'_>, etag: Option<&str>) -> Result<()> {
        let mut call = Call::new(Method::DELETE, object_path(name.bucket, name.key, name.version));
        if let Some(etag) = etag {
            call = call.with_header("if-match", &format!("\"{etag}\""))?;
        }
        self.pool.ask(&call).await.map(drop)
    }

    /// Deletes up to 1000 objects or versions in one request, and returns those that remain.
    ///
    /// # Errors
    ///
    /// As [`Service::buckets`].
    pub async fn delete_all(&self, bucket: &str, names: &[(String, Option<String>)]) -> Result<Vec<Undeleted>> {
        let mut request = Writer::new("Delete");
        request.text("Quiet", "true");
        for (key, version) in names {
            request.open("Object");
            request.text("Key", key);
            if let Some(version) = version {
                request.text("VersionId", version);
            }
            request.close();
        }
        let body = request.finish();
        let call = Call::new(Method::POST, format!("{}?delete", bucket_path(bucket)));
        let call = call.with_document(body)?;
        let answer = self.pool.ask(&call).await?;
        let result = document(answer.body(), "DeleteResult", "DeleteObjects")?;
        let errors = result.children("Error");
        Ok(errors.map(|error| Undeleted { key: text(error, "Key"), message: text(error, "Message") }).collect())
    }
}

/// An object as the header of a copy names it.
pub(crate) fn copy_source(ObjectName { bucket, key, version }: ObjectName<'_>) -> String {
    let version = version.map_or(String::new(), |version| format!("?versionId={version}"));
    format!("/{bucket}/{}{version}", encode_path(key))
}

/// Whether an entity tag has the form of an MD5.
pub fn is_md5(etag: &str) -> bool {
    etag.len() == 32 && etag.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// The MD5 of `bytes` as entity tags have it.
pub fn hex_md5(bytes: &[u8]) -> String {
    Md5::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}
