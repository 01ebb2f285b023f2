//! [`Source`]: the content of an upload, which is read one part at a time.

use std::fs::File;
use std::io::Read;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use env::{Env, FileStat, UserFiles};
use http::{HeaderMap, HeaderName, HeaderValue};
use s3_client::{Checksum, ChecksumKind, Description, Verifier};

use super::download::RangeReader;
use super::download::verifier_of;
use crate::services::place::Remote;
use crate::terminal::progress::Progress;
use crate::{Error, Result};

/// The content of an upload.
pub(crate) enum Source {
    /// A small body that is in memory.
    Whole { body: Bytes, headers: HeaderMap },
    /// A large file.
    File { file: Arc<File>, path: PathBuf, stat: FileStat, headers: HeaderMap },
    /// A large object in another S3 service, which is read in ranges.
    Object { remote: Remote, description: Box<Description>, headers: HeaderMap },
}

impl Source {
    /// Opens a local file. A file of at most `part_size` bytes is read immediately.
    pub(crate) async fn file(env: &Env, path: &Path, part_size: u64) -> Result<Self> {
        let path = path.to_owned();
        env.blocking(move || {
            let reading = || Error::file("read", &path);
            let mut file = UserFiles.open(&path).map_err(reading())?;
            let stat = FileStat::try_from(&file).map_err(reading())?;
            if part_size < stat.size {
                return Ok(Self::File { file: Arc::new(file), headers: headers_of(&path), path, stat });
            }
            let mut body = Vec::with_capacity(usize::try_from(stat.size).unwrap_or_default() + 1);
            (&mut file).take(part_size + 1).read_to_end(&mut body).map_err(reading())?;
            if body.len() as u64 != stat.size || FileStat::try_from(&file).map_err(reading())? != stat {
                return Err(Error::Changed { name: path.to_string_lossy().into_owned() });
            }
            Ok(Self::Whole { body: body.into(), headers: headers_of(&path) })
        })
        .await
    }

    /// Opens an object of about `size` bytes in another service. A small object is read immediately. Also returns the
    /// headers that request its encryption for a copy.
    pub(super) async fn object(remote: &Remote, size: u64, part_size: u64) -> Result<(Self, HeaderMap)> {
        if size <= part_size {
            let (description, mut download) =
                remote.service.get(remote.name(), None, None).await.map_err(remote.error())?;
            if description.size <= part_size {
                let mut pieces = Vec::new();
                while let Some(piece) = download.next().await.map_err(remote.error())? {
                    pieces.extend_from_slice(&piece);
                }
                let body = Bytes::from(pieces);
                super::download::verify(remote, &description, &body).await?;
                return Ok((Self::Whole { body, headers: description.attributes() }, encryption_of(&description)));
            }
        }
        let description = remote.service.head(remote.name()).await.map_err(remote.error())?;
        let (headers, encryption) = (description.attributes(), encryption_of(&description));
        Ok((Self::Object { remote: remote.clone(), headers, description: Box::new(description) }, encryption))
    }

    pub(super) fn size(&self) -> u64 {
        match self {
            Self::Whole { body, .. } => body.len() as u64,
            Self::File { stat, .. } => stat.size,
            Self::Object { description, .. } => description.size,
        }
    }

    /// Returns the HTTP headers with which the object is uploaded.
    pub(super) fn headers(&self) -> HeaderMap {
        let (Self::Whole { headers, .. } | Self::File { headers, .. } | Self::Object { headers, .. }) = self;
        headers.clone()
    }

    /// Adds or replaces headers of the upload.
    pub(super) fn with_headers(mut self, more: HeaderMap) -> Self {
        let (Self::Whole { headers, .. } | Self::File { headers, .. } | Self::Object { headers, .. }) = &mut self;
        headers.extend(more);
        self
    }

    /// Returns a string that distinguishes this content from other versions of the same file or object.
    pub(super) fn identity(&self) -> String {
        match self {
            Self::Whole { .. } => String::new(),
            Self::File { path, stat, .. } => {
                let path = std::path::absolute(path).unwrap_or_else(|_| path.clone());
                format!("{}\n{}\n{}", path.display(), stat.size, stat.modified.0)
            }
            Self::Object { remote, description, .. } => {
                let version = remote.name().version.unwrap_or_default();
                format!("{}\n{}\n{}{version}", remote.service.endpoint(), remote.shown(), description.etag)
            }
        }
    }

    /// Reads a byte range of the content to upload, and returns it with its checksum.
    pub(super) async fn read(&self, env: &Env, range: Range<u64>) -> Result<(Bytes, Checksum)> {
        let size = usize::try_from(range.end - range.start).expect("a part fits in memory");
        let body = match self {
            Self::Whole { body, .. } => body.clone(),
            Self::File { file, path, .. } => {
                let (file, path) = (file.clone(), path.clone());
                let read = env.blocking(move || {
                    let mut body = vec![0; size];
                    file.read_exact_at(&mut body, range.start).map_err(Error::file("read", path))?;
                    let sum = Checksum::of(ChecksumKind::Crc64Nvme, &body);
                    Ok((Bytes::from(body), sum))
                });
                return read.await;
            }
            Self::Object { remote, description, .. } => {
                RangeReader::open(remote, range, &description.etag).await?.read(size).await?.concat().into()
            }
        };
        let sum = Checksum::of(ChecksumKind::Crc64Nvme, &body);
        Ok((body, sum))
    }

    /// Returns a verifier for the source object's digest, which must receive the parts in order. CRC64NVME needs none,
    /// because the upload computes it anyway.
    pub(super) async fn verifier(&self, progress: &Progress) -> Result<Option<Verifier>> {
        let Self::Object { remote, description, .. } = self else { return Ok(None) };
        match Checksum::in_headers(&description.headers) {
            Some((ChecksumKind::Crc64Nvme, _)) => Ok(None),
            _ => {
                let verifier = verifier_of(remote, description).await?;
                progress.unverified.fetch_add(u64::from(verifier.is_none()), Relaxed);
                Ok(verifier)
            }
        }
    }

    /// Checks that all parts came from the same version of the source. `sum` is their combined checksum.
    pub(super) fn check(&self, sum: Checksum, verifier: Option<Verifier>) -> Result<()> {
        match self {
            Self::Whole { .. } => Ok(()),
            Self::File { file, path, stat, .. } => {
                let now = FileStat::try_from(&**file).map_err(Error::file("read", path))?;
                if now == *stat { Ok(()) } else { Err(Error::Changed { name: path.to_string_lossy().into_owned() }) }
            }
            Self::Object { remote, description, .. } => match Checksum::in_headers(&description.headers) {
                Some((kind, expected)) if kind == sum.kind && expected != sum.encode() => {
                    Err(Error::Damaged { name: remote.shown() })
                }
                _ if verifier.is_none_or(Verifier::matches) => Ok(()),
                _ => Err(Error::Damaged { name: remote.shown() }),
            },
        }
    }
}

/// Returns the `Content-Type` header for a file, based on its extension. Browsers depend on it.
pub(crate) fn headers_of(path: &Path) -> HeaderMap {
    let kind = mime_guess::from_path(path).first_raw().unwrap_or("application/octet-stream");
    HeaderMap::from_iter([(http::header::CONTENT_TYPE, HeaderValue::from_static(kind))])
}

/// Returns the headers that give a copy the protection of `source`, with the key of the target's service.
pub(super) fn encryption_of(source: &Description) -> HeaderMap {
    const ENCRYPTION: HeaderName = HeaderName::from_static("x-amz-server-side-encryption");
    // Amazon S3 gives SSE-S3 to all objects, so it is not a choice of their owner there.
    let is_amazon = source.headers.get("server").is_some_and(|server| server == "AmazonS3");
    let method = if source.has_restricting_kms() {
        Some("aws:kms")
    } else {
        let has_customer_key = source.headers.contains_key("x-amz-server-side-encryption-customer-algorithm");
        (has_customer_key || source.headers.contains_key(ENCRYPTION) && !is_amazon).then_some("AES256")
    };
    method.map(|method| (ENCRYPTION, HeaderValue::from_static(method))).into_iter().collect()
}
