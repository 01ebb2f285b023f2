//! Files and objects on their way into a service.

use std::path::Path;
use std::pin::Pin;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::HeaderMap;
use s3_client::{Checksum, ChecksumKind, ObjectName, Part, Service, Upload};
use tokio::sync::OwnedSemaphorePermit;

use super::source::Source;
use super::upload_record::UploadRecord;
use super::{Mover, PART_SIZE, PARTS_AT_ONCE, part_size, ranges};
use crate::place::Remote;
use crate::{Error, Result};

/// Services copy no larger object in one request, in bytes.
const COPY_SIZE_MAX: u64 = 5 << 30;

/// Size of the parts that a service copies by itself, in bytes: they cross no network.
const COPY_PART_SIZE: u64 = 1 << 30;

/// A part that is sent, with its bytes and their memory if they are still to be verified.
type Sent<'a> = Pin<Box<dyn Future<Output = Result<(Part, Checksum, Option<Unverified>)>> + Send + 'a>>;
type Unverified = (Bytes, OwnedSemaphorePermit);

impl Mover {
    /// Writes a file of about this size as an object.
    pub(crate) async fn upload(&self, path: &Path, size: u64, target: &Remote) -> Result<()> {
        let memory = self.reserve(size.min(PART_SIZE)).await;
        let source = Source::file(&self.env, path).await?;
        self.send(source, memory, target).await
    }

    /// Writes an object within its service, or in another one, with its metadata.
    pub(crate) async fn relay(&self, source: &Remote, size: u64, target: &Remote) -> Result<()> {
        if source.service.is_same(&target.service) {
            return self.copy_within(source.name(), target).await;
        }
        let memory = self.reserve(size.min(PART_SIZE)).await;
        let source = Source::object(source, size).await?;
        self.send(source, memory, target).await
    }

    /// Writes all bytes of `source`, for which there is `memory` if it has them all.
    async fn send(&self, source: Source, memory: OwnedSemaphorePermit, target: &Remote) -> Result<()> {
        let Source::Whole { body, headers } = source else {
            // Whoever waits for more must not keep others from it.
            drop(memory);
            return self.send_large(&source, target, HeaderMap::new()).await;
        };
        let (size, sum) = (body.len() as u64, Checksum::of(ChecksumKind::Crc64Nvme, &body));
        target.service.put(target.name(), body, headers, sum).await.map_err(target.error())?;
        self.progress.advance(size);
        Ok(())
    }

    /// Writes an object in parts, and goes on where an earlier run was stopped.
    pub(super) async fn send_large(&self, source: &Source, target: &Remote, completion: HeaderMap) -> Result<()> {
        let record = UploadRecord::open(&self.env, &self.records, &source.identity(), target).await;
        let (upload, known) = self.begin_or_resume(source, target, record.as_ref()).await?;
        let upload = Upload { completion, ..upload };
        let sent = self.send_parts(source, &upload, &known, target).await;
        let completed = match sent {
            Ok((parts, whole)) => complete(target, &upload, &parts, whole).await,
            Err(error) => Err(error),
        };
        let is_hopeless = completed.as_ref().is_err_and(is_hopeless);
        if is_hopeless {
            // The first failure is what people need to know.
            let _ = target.service.abort_upload(&upload).await;
        }
        if let Some(record) = record.filter(|_| is_hopeless || completed.is_ok()) {
            record.remove();
        }
        completed
    }

    /// The upload of these bytes that an earlier run has left, with the parts that the server has; else a fresh one.
    async fn begin_or_resume(
        &self,
        source: &Source,
        target: &Remote,
        record: Option<&UploadRecord>,
    ) -> Result<(Upload, Vec<Part>)> {
        if let Some(id) = record.and_then(UploadRecord::id) {
            let upload =
                Upload { bucket: target.bucket.clone(), key: target.key.clone(), id, completion: HeaderMap::new() };
            match target.service.parts(&upload).await {
                Ok(parts) => return Ok((upload, parts)),
                // It is over, or was ended by somebody.
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(target.error()(error)),
            }
        }
        let upload = target.service.begin_upload(target.name(), source.headers()).await.map_err(target.error())?;
        if let Some(record) = record {
            record.write(&upload.id);
        }
        Ok((upload, Vec::new()))
    }

    /// Sends all parts but those that the server has; returns all of them, and the checksum of everything.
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
                        let sent = target.service.put_part(upload, number, body, sum).await.map_err(target.error())?;
                        self.progress.advance(length);
                        sent
                    }
                };
                Ok((part, sum, kept.map(|body| (body, memory))))
            })
        };
        // Parts reserve memory in order, so those that wait here for their turn cannot starve an earlier one.
        let mut parts = stream::iter(ranges(size, part_size(size)).zip(1..).map(send)).buffered(PARTS_AT_ONCE);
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

    /// Has the service copy an object of its own, with its metadata. The copy is encrypted like its source, unless it
    /// goes to another bucket that may have a default encryption.
    pub(crate) async fn copy_within(&self, source: ObjectName<'_>, target: &Remote) -> Result<()> {
        let service = &target.service;
        let description =
            service.head(source).await.map_err(target.with_bucket(source.bucket).at(source.key).error())?;
        let mut headers = description.encryption();
        if !headers.is_empty() && source.bucket != target.bucket && self.may_encrypt_by_default(target).await {
            headers.clear();
        }
        if description.size <= COPY_SIZE_MAX {
            service.copy(source, target.name(), headers).await.map_err(target.error())?;
            self.progress.advance(description.size);
            return Ok(());
        }
        headers.extend(description.attributes());
        let begun = service.begin_upload(target.name(), headers).await;
        let upload = begun.map_err(target.error())?;
        let copied = self.copy_parts(service, &upload, source, description.size).await;
        let completed = match copied {
            Ok(parts) => service.complete_upload(&upload, &parts, None).await,
            Err(error) => Err(error),
        };
        if completed.is_err() {
            // The first failure is what people need to know.
            let _ = service.abort_upload(&upload).await;
        }
        completed.map_err(target.error())
    }

    /// Returns whether the bucket of `target` has a default encryption, or does not tell this user. The headers of
    /// the source would override that default, possibly with a weaker method.
    async fn may_encrypt_by_default(&self, target: &Remote) -> bool {
        let known = self.encrypting_buckets.lock().get(&target.bucket).copied();
        if let Some(encrypts) = known {
            return encrypts;
        }
        let encrypts = match target.service.bucket_document(&target.bucket, "encryption").await {
            Ok(default) => default.is_some(),
            Err(error) => error.has_code(&["AccessDenied"]),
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

/// Whether an upload can never be completed. After all other failures the next run goes on with it.
fn is_hopeless(error: &Error) -> bool {
    let Error::Service { source, .. } = error else {
        return matches!(error, Error::Changed { .. } | Error::Damaged { .. });
    };
    let codes = ["InvalidPart", "InvalidPartOrder", "EntityTooSmall", "BadDigest", "InvalidRequest", "NoSuchUpload"];
    source.has_code(&codes) || source.has_code(&["PreconditionFailed"])
}

/// Makes the object. A completion whose answer was lost is found done when it is asked for again.
async fn complete(target: &Remote, upload: &Upload, parts: &[Part], whole: Checksum) -> Result<()> {
    let Err(error) = target.service.complete_upload(upload, parts, Some(whole)).await else { return Ok(()) };
    if error.is_not_found()
        && let Ok(found) = target.service.head(target.name()).await
        && Checksum::in_headers(&found.headers) == Some((whole.kind, whole.encode()))
    {
        return Ok(());
    }
    Err(target.error()(error))
}
