//! Uploads files, and copies objects within or between services.

use std::path::Path;
use std::pin::Pin;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::HeaderMap;
use s3_client::{Checksum, ChecksumKind, ObjectName, Part, Service, Upload};
use tokio::sync::OwnedSemaphorePermit;

use super::options::customer_key;
use super::source::{Source, encryption_of};
use super::upload_record::UploadRecord;
use super::{Mover, file_attributes, part_size, part_size_min, ranges};
use crate::services::place::Remote;
use crate::{Error, Result};

/// The maximum object size for one CopyObject request, in bytes.
const COPY_SIZE_MAX: u64 = 5 << 30;

/// The part size of a server-side copy, in bytes. It is large because the data does not pass through the client.
const COPY_PART_SIZE: u64 = 1 << 30;

/// A running part upload. The result keeps the bytes and their memory reservation if they still have to be verified.
type Sent<'a> = Pin<Box<dyn Future<Output = Result<(Part, Checksum, Option<Unverified>)>> + Send + 'a>>;
type Unverified = (Bytes, OwnedSemaphorePermit);

impl Mover {
    /// Uploads a file of about `size` bytes.
    pub(crate) async fn upload(&self, path: &Path, size: u64, target: &Remote) -> Result<()> {
        let memory = self.reserve(size.min(self.options.part_size)).await;
        let source = Source::file(&self.env, path, self.options.part_size).await?;
        let kept = if self.options.preserves { file_attributes::read(path)? } else { HeaderMap::new() };
        self.send(source.with_headers(self.options.headers_for(target, kept)), memory, target).await
    }

    /// Copies an object with its metadata, within its service or to another one.
    pub(crate) async fn relay(&self, source: &Remote, size: u64, target: &Remote) -> Result<()> {
        // A server-side copy uses the customer keys of the target's alias for the source too.
        let has_key = customer_key(source) == customer_key(&target.with_bucket(&source.bucket).at(&source.key));
        if source.service.is_same(&target.service) && has_key {
            return self.copy_within(source.name(), target).await;
        }
        let memory = self.reserve(size.min(self.options.part_size)).await;
        let kept =
            if self.options.preserves { tags_of(source).await.map_err(source.error())? } else { HeaderMap::new() };
        let (mut source, encryption) = Source::object(source, size, self.options.part_size).await?;
        let inherits = self.options.relays_encryption && !encryption.is_empty() && !self.options.encrypts(target);
        let requests = inherits && !self.encrypts_by_default(target).await;
        if requests {
            source = source.with_headers(encryption);
        }
        if let Source::Whole { .. } = source {
            self.options.download_limit.pass(size).await;
        }
        match self.send(source.with_headers(self.options.headers_for(target, kept)), memory, target).await {
            Err(Error::Service { place, source }) if requests && source.has_code(&["NotImplemented"]) => {
                let advice = "The source is encrypted: --allow-unencrypted permits an unencrypted copy";
                Err(Error::Refused { place, message: format!("{}. {advice}", source.summary()) })
            }
            sent => sent,
        }
    }

    /// Uploads `source`. `memory` is the reservation for a body that is already in memory.
    async fn send(&self, source: Source, memory: OwnedSemaphorePermit, target: &Remote) -> Result<()> {
        let Source::Whole { body, headers } = source else {
            // Release the memory reservation first. Holding it while the multipart upload waits for more memory could
            // deadlock.
            drop(memory);
            return self.send_large(&source, target, HeaderMap::new()).await;
        };
        let (size, sum) = (body.len() as u64, Checksum::of(ChecksumKind::Crc64Nvme, &body));
        self.options.upload_limit.pass(size).await;
        target.service.put(target.name(), body, headers, sum).await.map_err(target.error())?;
        self.progress.advance(size);
        Ok(())
    }

    /// Runs a multipart upload, or resumes the one of an interrupted run.
    pub(super) async fn send_large(&self, source: &Source, target: &Remote, completion: HeaderMap) -> Result<()> {
        let identity = source.identity() + &self.options.identity(target);
        let record = UploadRecord::open(&self.env, &self.records, &identity, target).await;
        let (upload, known) = self.begin_or_resume(source, target, record.as_ref()).await?;
        let upload = Upload { completion, ..upload };
        let sent = self.send_parts(source, &upload, &known, target).await;
        let completed = match sent {
            Ok((parts, whole)) => complete(target, &upload, &parts, whole).await,
            Err(error) => Err(error),
        };
        let is_hopeless = completed.as_ref().is_err_and(is_hopeless);
        if is_hopeless {
            // A failure to abort the upload is ignored, so that the original error is reported.
            let _ = target.service.abort_upload(&upload).await;
        }
        if let Some(record) = record.filter(|_| is_hopeless || completed.is_ok()) {
            record.remove();
        }
        completed
    }

    /// Returns the unfinished multipart upload that was recorded for this content, with its existing parts, or starts a
    /// new upload.
    async fn begin_or_resume(
        &self,
        source: &Source,
        target: &Remote,
        record: Option<&UploadRecord>,
    ) -> Result<(Upload, Vec<Part>)> {
        if let Some(id) = record.and_then(UploadRecord::id) {
            let upload = Upload::new(&target.bucket, &target.key, id);
            match target.service.parts(&upload).await {
                Ok(parts) => return Ok((upload, parts)),
                // The recorded upload was completed or aborted, so a new one is started.
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(target.error()(error)),
            }
        }
        let upload = target.service.begin_upload(target.name(), source.headers()).await.map_err(target.error())?;
        // The record holds only the id, so a resumed upload would lose deferred tags.
        if let Some(record) = record.filter(|_| upload.deferred_tags.is_none()) {
            record.write(&upload.id);
        }
        Ok((upload, Vec::new()))
    }

    /// Uploads the parts that the server lacks. Returns all parts and the checksum of the whole object.
    async fn send_parts(
        &self,
        source: &Source,
        upload: &Upload,
        known: &[Part],
        target: &Remote,
    ) -> Result<(Vec<Part>, Checksum)> {
        let (size, mut verifier) = (source.size(), source.verifier(&self.progress).await?);
        let is_verified = verifier.is_some();
        let send = |(range, number): (std::ops::Range<u64>, u32)| -> Sent<'_> {
            Box::pin(async move {
                let length = range.end - range.start;
                let memory = self.reserve(length).await;
                self.pace(length).await;
                if let Source::Object { .. } = source {
                    self.options.download_limit.pass(length).await;
                }
                let (body, sum) = source.read(&self.env, range).await?;
                let kept = is_verified.then(|| body.clone());
                let is_same = |part: &&Part| {
                    let has_sum = part
                        .checksum
                        .as_ref()
                        .map_or_else(|| part.etag == s3_client::hex_md5(&body), |checksum| *checksum == sum.encode());
                    part.number == number && part.size == length && has_sum
                };
                let part = match known.iter().find(is_same) {
                    Some(part) => {
                        self.progress.skip(length);
                        part.clone()
                    }
                    None => {
                        self.options.upload_limit.pass(length).await;
                        let sent = target.service.put_part(upload, number, body, sum).await.map_err(target.error())?;
                        self.progress.advance(length);
                        sent
                    }
                };
                Ok((part, sum, kept.map(|body| (body, memory))))
            })
        };
        // Upload parts reserve memory in order, so finished parts that wait for their turn cannot starve an earlier
        // one.
        let ranges = ranges(size, self.options.part_size.max(part_size_min(size)));
        let mut parts = stream::iter(ranges.zip(1..).map(send)).buffered(self.options.parts_at_once);
        let mut sent = Vec::new();
        while let Some((part, sum, unverified)) = parts.try_next().await? {
            sent.push((part, sum));
            if let Some(((body, _memory), mut own)) = unverified.zip(verifier.take()) {
                let add = move || {
                    own.add(&body);
                    own
                };
                verifier = Some(self.env.blocking(add).await);
            }
        }
        let whole = sent.iter().map(|(_, sum)| *sum).reduce(Checksum::then).expect("there is more than one part");
        source.check(whole, verifier)?;
        Ok((sent.into_iter().map(|(part, _)| part).collect(), whole))
    }

    /// Runs a server-side copy of an object with its metadata. The copy is encrypted like its source, unless it goes to
    /// another bucket that has a default encryption.
    pub(crate) async fn copy_within(&self, source: ObjectName<'_>, target: &Remote) -> Result<()> {
        let service = &target.service;
        let description =
            service.head(source).await.map_err(target.with_bucket(source.bucket).at(source.key).error())?;
        let mut headers = description.encryption();
        // The server cannot reuse the customer key (SSE-C) of a source.
        let is_new = headers.is_empty();
        if is_new && self.options.relays_encryption {
            headers = encryption_of(&description);
        }
        let yields = !headers.is_empty() && (is_new || source.bucket != target.bucket);
        if self.options.encrypts(target) || yields && self.encrypts_by_default(target).await {
            headers.clear();
        }
        if description.size <= COPY_SIZE_MAX {
            let headers = self.options.copy_headers(&description, target, headers);
            service.copy(source, target.name(), headers).await.map_err(target.error())?;
            self.progress.advance(description.size);
            return Ok(());
        }
        headers.extend(description.attributes());
        let begun = service.begin_upload(target.name(), self.options.headers_for(target, headers)).await;
        let upload = begun.map_err(target.error())?;
        let copied = self.copy_parts(service, &upload, source, description.size).await;
        let completed = match copied {
            Ok(parts) => service.complete_upload(&upload, &parts, None).await,
            Err(error) => Err(error),
        };
        if completed.is_err() {
            // A failure to abort the multipart copy is ignored, so that the original error is reported.
            let _ = service.abort_upload(&upload).await;
        }
        completed.map_err(target.error())
    }

    /// Returns whether the bucket of `target` is known to have a default encryption. The headers of the source would
    /// override that default, possibly with a weaker method.
    async fn encrypts_by_default(&self, target: &Remote) -> bool {
        let known = self.encrypting_buckets.lock().get(&target.bucket).copied();
        if let Some(encrypts) = known {
            return encrypts;
        }
        let encrypts = match target.service.bucket_document(&target.bucket, "encryption").await {
            Ok(default) => default.is_some(),
            Err(error) if error.has_code(&["AccessDenied"]) => {
                target.service.probe_encryption(target.name()).await.unwrap_or(false)
            }
            Err(_) => false,
        };
        self.encrypting_buckets.lock().insert(target.bucket.clone(), encrypts);
        encrypts
    }

    async fn copy_parts(
        &self,
        service: &Service,
        upload: &Upload,
        source: ObjectName<'_>,
        size: u64,
    ) -> s3_client::Result<Vec<Part>> {
        let mut parts = Vec::new();
        for (range, number) in ranges(size, COPY_PART_SIZE.max(part_size(size))).zip(1..) {
            let length = range.end - range.start;
            parts.push(service.copy_part(upload, number, source, range).await?);
            self.progress.advance(length);
        }
        Ok(parts)
    }
}

/// Returns the header that gives an upload the tags of `source`.
async fn tags_of(source: &Remote) -> s3_client::Result<HeaderMap> {
    let found = source.service.head(source.name()).await?;
    let tags = source.service.details_with_tags(source.name(), &found).await?.headers()?.remove("x-amz-tagging");
    Ok(tags.into_iter().map(|tags| (http::HeaderName::from_static("x-amz-tagging"), tags)).collect())
}

/// Returns whether an upload can never be completed. After any other failure, the next run resumes it.
fn is_hopeless(error: &Error) -> bool {
    let Error::Service { source, .. } = error else {
        return matches!(error, Error::Changed { .. } | Error::Damaged { .. });
    };
    let codes = ["InvalidPart", "InvalidPartOrder", "EntityTooSmall", "BadDigest", "InvalidRequest", "NoSuchUpload"];
    source.has_code(&codes) || source.has_code(&["PreconditionFailed"])
}

/// Completes a multipart upload. A retry after a lost response finds no upload, so the object's checksum is checked
/// instead.
pub(super) async fn complete(target: &Remote, upload: &Upload, parts: &[Part], whole: Checksum) -> Result<()> {
    let Err(error) = target.service.complete_upload(upload, parts, Some(whole)).await else { return Ok(()) };
    if error.is_not_found()
        && let Ok(found) = target.service.head(target.name()).await
        && Checksum::in_headers(&found.headers) == Some((whole.kind, whole.encode()))
    {
        return Ok(());
    }
    Err(target.error()(error))
}
