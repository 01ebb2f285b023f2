//! PutObjectExtract: stores each file of a tar archive as an object (MinIO's snowball upload).
//!
//! The signature and the checksums cover the archive as a whole. It is therefore buffered and verified, and all its
//! entries are authorized, before the first object is stored. Each entry then takes the path of a PutObject.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use admission::{Share, Shares};
use axum::body::Body;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use env::Clock;
use futures_util::stream::{self, TryStreamExt};
use http::header::{CONTENT_LENGTH, HeaderName};
use http::{HeaderMap, HeaderValue, StatusCode};
use iam::{Action, Permit};
use md5::{Digest, Md5};
use parking_lot::Mutex;
use store::Etag;
use store::bucket::Bucket;

use crate::authenticate::{Caller, Payload};
use crate::config::Limits;
use crate::decode::archive::{Compression, Entry};
use crate::decode::{archive, digest};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::{Context, run};
use crate::protocol::header::{checksum, metadata, refusal, single_utf8};
use crate::protocol::{Operation, Response, Target, check_key, response};
use crate::request::body::BufferedBodies;
use crate::request::{Origin, Request};

const PREFIX: &str = "x-amz-meta-minio-snowball-prefix";
const IGNORE_DIRECTORIES: &str = "x-amz-meta-minio-snowball-ignore-dirs";
const IGNORE_ERRORS: &str = "x-amz-meta-minio-snowball-ignore-errors";

/// The starts of the headers that describe the archive's own body. All other headers apply to each entry.
const OF_ARCHIVE: [&str; 7] = [
    "x-amz-meta-",
    "x-amz-checksum-",
    "x-amz-sdk-checksum-",
    "x-amz-trailer",
    "x-amz-decoded-content-length",
    "content-",
    "transfer-encoding",
];

/// The number of entries that are stored concurrently.
const PUTS_AT_ONCE: usize = 32;

/// The memory for the archives of all requests.
pub(crate) struct Archives {
    bodies: BufferedBodies,
    /// One permit, which a request holds for as long as it keeps a decompressed archive. Accounts take turns.
    expansion: Shares,
    working_memory: Option<Shares>,
    size_max: usize,
    timeout: Duration,
}

impl Archives {
    pub(crate) fn new(limits: &Limits, working_memory: Option<Shares>, clock: Arc<dyn Clock>) -> Self {
        let (size_max, timeout) = (limits.archive_bytes_max, limits.http.body_timeout);
        let bodies =
            BufferedBodies::new(limits.received_archive_bytes_max(), timeout, clock).within(working_memory.clone());
        Self { bodies, expansion: Shares::new(1), working_memory, size_max, timeout }
    }

    /// Waits until `account` may decompress `count` archives.
    async fn reserve_expansions(&self, account: &str, count: usize) -> (Share, Option<Share>) {
        // The permit comes first, so that queued archives hold no working memory.
        let permit = self.expansion.take(account, count).await;
        let Some(memory) = &self.working_memory else { return (permit, None) };
        if let Some(share) = memory.try_take(account, count * self.size_max) {
            return (permit, Some(share));
        }
        // Another account may have memory for its archive.
        drop(permit);
        let share = memory.take(account, count * self.size_max).await;
        (self.expansion.take(account, count).await, Some(share))
    }
}

/// PutObjectExtract.
pub(crate) async fn put_object_extract(frontend: &Context, mut request: Request) -> Result<Response> {
    refusal::check_object_headers(&request.headers)?;
    // A presigned URL grants one key, but an archive can write any key.
    request.caller.refuse_presigned("An archive cannot be extracted through a presigned URL")?;
    let mut extraction = Extraction::of(frontend, &request)?;
    // A caller who may write neither name must not occupy the memory for archives.
    frontend
        .check_object(&request, Action::PutObject, &extraction.prefix)
        .or_else(|_| frontend.check_object(&request, Action::PutObject, request.key()))?;

    let body = read_archive(frontend, &mut request).await?;
    extraction.has_digest = checksum::content_md5(&request.headers)?.is_some()
        || checksum::header_value(&request.headers)?.is_some()
        || checksum::announced_trailer(&request.headers)?.is_some();
    let Archives { size_max, timeout, .. } = &frontend.archives;
    let compression = Compression::of(&body)?;
    let account = request.caller.account.canonical_id();
    let permit = frontend.archives.reserve_expansions(account, usize::from(compression.is_some()));
    let permit = env::timeout(&*frontend.env.clock, *timeout, permit).await.ok_or(ErrorCode::SlowDown)?;
    let size_max = *size_max;
    let unpack = move || {
        let expanded = compression.map(|compression| compression.expand(&body, size_max)).transpose()?;
        let etag = Etag::Md5(Md5::digest(&body).into());
        let entries = archive::entries(&expanded.map_or(body, Bytes::from))?;
        // Hard links repeat the bytes of other entries.
        let size: usize = entries.iter().flatten().map(|entry| entry.content.len()).sum();
        if size <= size_max { Ok((etag, entries, permit)) } else { Err(too_large(size_max)) }
    };
    let (etag, entries, _permit) = frontend.env.blocking(unpack).await?;

    extraction.run(entries).await?;

    let mut stored = response::empty(StatusCode::OK);
    response::set_etag(stored.headers_mut(), &etag);
    Ok(stored)
}

/// Reads the body, and verifies it against the signature and the declared digests.
async fn read_archive(frontend: &Context, request: &mut Request) -> Result<Bytes> {
    let Archives { bodies, size_max, .. } = &frontend.archives;
    let body = request.body.read_whole(bodies, *size_max).await.map_err(|error| match error.code() {
        ErrorCode::MaxMessageLengthExceeded => too_large(*size_max),
        _ => error,
    })?;
    let (body, headers, trailer) =
        (body.into_bytes(), request.headers.clone(), store::Body::trailer(&mut request.body));
    frontend.env.blocking(move || digest::check_with_trailer(&headers, trailer, &body).map(|()| body)).await
}

fn too_large(size_max: usize) -> Error {
    Error::with_message(ErrorCode::EntityTooLarge, format!("An archive can have at most {size_max} bytes: split it"))
}

/// The parts of the request that apply to each entry of its archive.
struct Extraction<'a> {
    frontend: &'a Context,
    bucket: Bucket,
    caller: Caller,
    origin: Origin,
    headers: HeaderMap,
    /// The start of all keys. It is empty, or ends with a slash.
    prefix: String,
    ignores_directories: bool,
    ignores_errors: bool,
    /// Whether the client has declared a digest of the archive, which Object Lock requires.
    has_digest: bool,
}

impl<'a> Extraction<'a> {
    fn of(frontend: &'a Context, request: &Request) -> Result<Self> {
        let prefix = archive::normalized(single_utf8(&request.headers, PREFIX)?.unwrap_or_default().as_bytes())?;
        let is_inherited =
            |name: &str| !OF_ARCHIVE.iter().any(|start| name.starts_with(start)) && !metadata::is_standard(name);
        let headers = request.headers.iter().filter(|(name, _)| is_inherited(name.as_str()));
        Ok(Self {
            frontend,
            bucket: request.found().clone(),
            caller: request.caller.clone(),
            origin: Origin { seen_at: Some(request.found().found_at), ..request.origin() },
            headers: headers.map(|(name, value)| (name.clone(), value.clone())).collect(),
            prefix: if prefix.is_empty() { prefix } else { prefix + "/" },
            ignores_directories: metadata::is_true(&request.headers, IGNORE_DIRECTORIES),
            ignores_errors: metadata::is_true(&request.headers, IGNORE_ERRORS),
            has_digest: false,
        })
    }

    /// Checks all entries, and then stores them. If all are skipped, it returns the error of the first.
    async fn run(&self, entries: Vec<Result<Entry>>) -> Result<()> {
        let (mut accepted, mut first_skipped) = (Vec::new(), None);
        for entry in entries {
            let skipped = match entry {
                Ok(entry) if self.ignores_directories && entry.name.ends_with('/') => None,
                Ok(entry) => match self.authorized(&entry).await.map(drop) {
                    Ok(()) => {
                        accepted.push(entry);
                        None
                    }
                    Err(error) => Some(self.skip(error.detail("Key", entry.name))?),
                },
                Err(error) => Some(self.skip(error)?),
            };
            first_skipped = first_skipped.or(skipped);
            // No check waits for anything, so a large archive would keep other requests from this thread.
            tokio::task::coop::consume_budget().await;
        }
        let (has_stored, first_skipped) = (AtomicBool::new(false), Mutex::new(first_skipped));
        let store = |entry: Entry| {
            let (has_stored, first_skipped) = (&has_stored, &first_skipped);
            async move {
                match self.store(&entry).await {
                    Ok(()) => has_stored.store(true, Relaxed),
                    Err(error) => {
                        let skipped = self.skip(error.detail("Key", entry.name))?;
                        first_skipped.lock().get_or_insert(skipped);
                    }
                }
                Ok::<_, Error>(())
            }
        };
        stream::iter(accepted.into_iter().map(Ok)).try_for_each_concurrent(PUTS_AT_ONCE, store).await?;
        first_skipped.into_inner().filter(|_| !has_stored.into_inner()).map_or(Ok(()), Err)
    }

    /// Fails with `error`, unless it is the fault of an entry and the client has asked to skip such entries.
    fn skip(&self, error: Error) -> Result<Error> {
        let code = error.code();
        let is_of_bucket = matches!(code, ErrorCode::BucketQuotaExceeded | ErrorCode::NoSuchBucket);
        let is_of_entry = !is_of_bucket && (code.status().is_client_error() || code == ErrorCode::NotImplemented);
        if !self.ignores_errors || !is_of_entry {
            return Err(error);
        }
        tracing::debug!(code = code.as_str(), error = error.message(), "skipped an entry of an archive");
        Ok(error)
    }

    async fn store(&self, entry: &Entry) -> Result<()> {
        let (mut request, permit) = self.authorized(entry).await?;
        if self.has_digest && request.found().lock.is_some() {
            let content = entry.content.clone();
            let md5 = self.frontend.env.blocking(move || STANDARD.encode(Md5::digest(content))).await;
            response::set(&mut request.headers, HeaderName::from_static("content-md5"), &md5);
        }
        let permitted = permit.map(|permit| self.frontend.permitted(&permit));
        run(Operation::PutObject, self.frontend, permitted.as_ref(), request).await.map(drop)
    }

    /// Returns the authorized PutObject of `entry`.
    async fn authorized(&self, entry: &Entry) -> Result<(Request, Option<Permit>)> {
        let key = format!("{}{}", self.prefix, entry.name);
        check_key(&key)?;
        let mut headers = self.headers.clone();
        for (name, value) in &entry.headers {
            let is_stored = name.starts_with("x-amz-meta-") || metadata::is_standard(name);
            let is_allowed = is_stored || [metadata::STORAGE_CLASS, "x-amz-tagging"].contains(&name.as_str());
            let header = HeaderName::try_from(name).ok().zip(HeaderValue::from_bytes(value).ok());
            let unsupported = || Error::invalid_argument("An entry cannot have this header", "minio.metadata", name);
            let (name, value) = header.filter(|_| is_allowed).ok_or_else(unsupported)?;
            headers.insert(name, value);
        }
        metadata::user(&headers)?;
        headers.insert(CONTENT_LENGTH, entry.content.len().into());
        let body =
            self.frontend.body(Body::from(entry.content.clone()), Payload::Unsigned, &headers, Arc::default())?;
        let target = Target::Object { bucket: self.bucket.name.clone(), key };
        let request = Request::new(Operation::PutObject, target, body, self.caller.clone(), self.origin.clone());
        let mut request = Request { headers, ..request };
        let permit = self.frontend.authorize(&mut request).await?.permit;
        if let Some(access) = &mut request.access {
            access.bucket.cause.clone_from(&self.bucket.cause);
        }
        Ok((request, permit))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn an_account_without_working_memory_delays_no_archive_of_another() {
        let (limits, memory) = (Limits { archive_bytes_max: 10, ..Limits::default() }, Shares::with_reserve(60));
        let archives = Archives::new(&limits, Some(memory.clone()), env::Env::real().clock);
        let queries = memory.try_take("busy", 55).unwrap();
        let mut waiting = Box::pin(archives.reserve_expansions("busy", 1));
        assert!((&mut waiting).now_or_never().is_none());
        assert!(archives.reserve_expansions("quiet", 1).now_or_never().is_some());
        drop(queries);
        assert!(waiting.now_or_never().is_some());
    }
}
