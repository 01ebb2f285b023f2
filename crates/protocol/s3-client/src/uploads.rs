//! Multipart uploads.

use std::ops::Range;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method};
use s3_wire::uri::encode;
use s3_wire::xml::Writer;

use crate::checksum::Checksum;
use crate::fallback::{Feature, TAGGING};
use crate::objects::{copy_source, etag_of};
use crate::service::{document, object_path, text};
use crate::sign::Call;
use crate::{ChecksumKind, Error, ObjectName, Result, Service};

/// A multipart upload in progress.
#[derive(Clone, Debug)]
pub struct Upload {
    /// The destination bucket.
    pub bucket: String,
    /// The object key.
    pub key: String,
    /// The upload id that the server has assigned.
    pub id: String,
    /// The XML element with the checksum of a part.
    pub checksum_element: &'static str,
    /// Extra headers for CompleteMultipartUpload, such as preconditions.
    pub completion: HeaderMap,
    /// The `x-amz-tagging` header, if the server has refused it. These tags are set after the completion.
    pub deferred_tags: Option<HeaderValue>,
}

/// An uploaded part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    /// The part number, starting at 1.
    pub number: u32,
    /// The size of the part in bytes; 0 if the server did not report it.
    pub size: u64,
    /// The ETag, without quotes.
    pub etag: String,
    /// The checksum in the server's encoding, if the server stores one.
    pub checksum: Option<String>,
}

impl Upload {
    /// Refers to an upload whose parts may have a [`ChecksumKind::Crc64Nvme`] checksum.
    pub fn new(bucket: &str, key: &str, id: String) -> Self {
        let (bucket, key, completion) = (bucket.to_owned(), key.to_owned(), HeaderMap::new());
        Self { bucket, key, id, checksum_element: "ChecksumCRC64NVME", completion, deferred_tags: None }
    }

    fn path(&self) -> String {
        format!("{}?uploadId={}", object_path(&self.bucket, &self.key, None), encode(&self.id))
    }

    fn part_path(&self, number: u32) -> String {
        format!("{}&partNumber={number}", self.path())
    }

    /// Builds the CompleteMultipartUpload request.
    fn completing(&self, parts: &[Part], whole: Option<Checksum>) -> Result<Call> {
        let mut body = Writer::new("CompleteMultipartUpload");
        for Part { number, etag, checksum, .. } in parts {
            body.open("Part");
            body.value("PartNumber", number);
            body.text("ETag", &format!("\"{etag}\""));
            checksum.iter().for_each(|sum| body.text(self.checksum_element, sum));
            body.close();
        }
        let mut call = Call::new(Method::POST, self.path()).with_body(body.finish());
        call.headers.clone_from(&self.completion);
        if let Some(whole) = whole {
            assert_eq!(whole.kind, ChecksumKind::Crc64Nvme, "multipart uploads are created with CRC64NVME");
            call = call.with_header(whole.kind.header(), &whole.encode())?;
            call = call.with_header("x-amz-checksum-type", "FULL_OBJECT")?;
        }
        Ok(call)
    }
}

impl Service {
    /// Starts a multipart upload whose parts each carry a [`ChecksumKind::Crc64Nvme`] checksum, or `Content-MD5` if
    /// the server refuses that.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn begin_upload(&self, name: ObjectName<'_>, headers: HeaderMap) -> Result<Upload> {
        let path = format!("{}?uploads", object_path(name.bucket, name.key, None));
        let call = Call { headers, ..Call::new(Method::POST, path) };
        let call = call.with_header("x-amz-checksum-algorithm", "CRC64NVME")?;
        let mut call = call.with_header("x-amz-checksum-type", "FULL_OBJECT")?;
        let tags = call.headers.get(TAGGING).cloned();
        let response = self.pool.request_adapting(&mut call, &[Feature::PartChecksum, Feature::TaggingHeader]).await?;
        let deferred_tags = tags.filter(|_| !call.headers.contains_key(TAGGING));
        let begun = document(response.body(), "InitiateMultipartUploadResult", "CreateMultipartUpload")?;
        let id = text(&begun, "UploadId");
        if id.is_empty() {
            return Err(Error::InvalidResponse { operation: "CreateMultipartUpload", what: "UploadId" });
        }
        Ok(Upload { deferred_tags, ..Upload::new(name.bucket, name.key, id) })
    }

    /// Returns whether the service would encrypt an object at `name` by default. Starts and aborts a multipart upload,
    /// which needs no permission to read the bucket's settings. The empty upload stays if the abort is denied.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn probe_encryption(&self, name: ObjectName<'_>) -> Result<bool> {
        let path = format!("{}?uploads", object_path(name.bucket, name.key, None));
        let response = self.pool.request(&Call::new(Method::POST, path)).await?;
        let begun = document(response.body(), "InitiateMultipartUploadResult", "CreateMultipartUpload")?;
        // Without an ID, the abort could be taken for a deletion of the object.
        if !text(&begun, "UploadId").is_empty() {
            drop(self.abort_upload(&Upload::new(name.bucket, name.key, text(&begun, "UploadId"))).await);
        }
        Ok(response.headers().contains_key("x-amz-server-side-encryption"))
    }

    /// Uploads one part of a multipart upload.
    ///
    /// # Errors
    ///
    /// Same as [`Service::put`].
    pub async fn put_part(&self, upload: &Upload, number: u32, body: Bytes, sum: Checksum) -> Result<Part> {
        let size = body.len() as u64;
        let mut call = Call::new(Method::PUT, upload.part_path(number)).with_body(body);
        let etag = etag_of(&self.send_checked(&mut call, sum, &[Feature::PartChecksum]).await?);
        Ok(Part { number, size, etag, checksum: call.headers.contains_key(sum.kind.header()).then(|| sum.encode()) })
    }

    /// Creates a part by a server-side copy of a range of `source`.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn copy_part(
        &self,
        upload: &Upload,
        number: u32,
        source: ObjectName<'_>,
        range: Range<u64>,
    ) -> Result<Part> {
        let call = Call::new(Method::PUT, upload.part_path(number));
        let call = call.with_header("x-amz-copy-source", &copy_source(source))?;
        let range_text = format!("bytes={}-{}", range.start, range.end - 1);
        let response = self.pool.request(&call.with_header("x-amz-copy-source-range", &range_text)?).await?;
        let copied = document(response.body(), "CopyPartResult", "UploadPartCopy")?;
        let checksum = Some(text(&copied, upload.checksum_element)).filter(|sum| !sum.is_empty());
        let etag = text(&copied, "ETag").trim_matches('"').to_owned();
        Ok(Part { number, size: range.end - range.start, etag, checksum })
    }

    /// Lists all uploaded parts, in order.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`]; `NoSuchUpload` if the upload was completed or aborted.
    pub async fn parts(&self, upload: &Upload) -> Result<Vec<Part>> {
        let (mut parts, mut marker) = (Vec::new(), String::from("0"));
        // The response repeats the key, and XML cannot represent every character.
        let is_plain = upload.key.chars().all(|it| !it.is_control() && !matches!(it, '\u{fffe}' | '\u{ffff}'));
        let encoding = if is_plain { "" } else { "&encoding-type=url" };
        loop {
            let path = format!("{}&part-number-marker={}{encoding}", upload.path(), encode(&marker));
            let response = self.pool.request(&Call::new(Method::GET, path)).await?;
            let page = document(response.body(), "ListPartsResult", "ListParts")?;
            let before = parts.len();
            parts.extend(page.children("Part").filter_map(|part| {
                let etag = text(part, "ETag").trim_matches('"').to_owned();
                let checksum = Some(text(part, upload.checksum_element)).filter(|sum| !sum.is_empty());
                let (number, size) = (text(part, "PartNumber").parse().ok()?, text(part, "Size").parse().ok()?);
                Some(Part { number, size, etag, checksum })
            }));
            if text(&page, "IsTruncated") != "true" || parts.len() == before {
                return Ok(parts);
            }
            marker = text(&page, "NextPartNumberMarker");
        }
    }

    /// Completes the upload from `parts`, which must be in order. The server verifies the checksum `whole`, if given.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn complete_upload(&self, upload: &Upload, parts: &[Part], whole: Option<Checksum>) -> Result<()> {
        let has_checksums = parts.iter().any(|part| part.checksum.is_some());
        let response = match self.pool.request(&upload.completing(parts, whole.filter(|_| has_checksums))?).await {
            // Each part was verified during its upload, and its ETag identifies it.
            Err(error) if has_checksums && Feature::PartChecksum.may_cause(&error) => {
                let parts = Vec::from_iter(parts.iter().map(|part| Part { checksum: None, ..part.clone() }));
                self.pool.request(&upload.completing(&parts, None)?).await.map_err(|_| error)?
            }
            response => response?,
        };
        document(response.body(), "CompleteMultipartUploadResult", "CompleteMultipartUpload")?;
        let Some(tags) = &upload.deferred_tags else { return Ok(()) };
        self.tag_upload(ObjectName { bucket: &upload.bucket, key: &upload.key, version: None }, &response, tags).await
    }

    /// Aborts an upload.
    ///
    /// # Errors
    ///
    /// Same as [`Service::buckets`].
    pub async fn abort_upload(&self, upload: &Upload) -> Result<()> {
        self.pool.request(&Call::new(Method::DELETE, upload.path())).await.map(drop)
    }
}
