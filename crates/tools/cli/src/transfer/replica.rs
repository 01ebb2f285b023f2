//! Copies object versions to another service, with their metadata, tags and locks.

use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use http::HeaderValue;
use s3_client::{Checksum, ChecksumKind, Object};

use super::source::Source;
use super::{Mover, PART_SIZE, download};
use crate::services::place::Remote;
use crate::{Error, Result};

const ENCRYPTION: &str = "x-amz-server-side-encryption";

impl Mover {
    /// Copies `version` from the bucket `from` to the bucket `to`, if the key's newest version in `to` still matches
    /// `below`. `has_lock` tells whether `from` has object lock.
    pub(crate) async fn replicate(
        &self,
        (from, has_lock): (&Remote, bool),
        to: &Remote,
        version: &Object,
        below: Option<&Object>,
    ) -> Result<()> {
        let (source, target) = (from.at_version(version), to.at(&version.key));
        let stamp = version.replica_headers(below).map_err(source.error())?;
        if version.is_marker() {
            return target.service.put_marker(target.name(), stamp).await.map_err(target.error());
        }
        let memory = self.reserve(version.size.min(PART_SIZE)).await;
        self.pace(if version.size <= PART_SIZE { version.size } else { 0 }).await;
        let got = source.service.get(source.name(), None, Some(&version.etag)).await;
        let (description, download) = got.map_err(source.error())?;
        if (description.size, &description.etag) != (version.size, &version.etag) {
            return Err(Error::Changed { name: source.shown() });
        }
        let mut details =
            source.service.details_with_tags(source.name(), &description).await.map_err(source.error())?;
        if has_lock {
            source.service.require_locks(source.name(), &mut details).await.map_err(source.error())?;
        }
        let mut headers = details.replica_headers().map_err(source.error())?;
        if description.has_restricting_kms() {
            // SSE-S3 would admit anonymous readers of a public bucket. The source's key does not exist in the target,
            // so the copy gets the KMS key of the bucket's default, or else the managed key.
            let default = target.service.known_document(&target.bucket, "encryption").await.map_err(target.error())?;
            if String::from_utf8_lossy(&default.unwrap_or_default()).contains(">aws:kms") {
                headers.remove(ENCRYPTION);
            } else {
                headers.insert(ENCRYPTION, HeaderValue::from_static("aws:kms"));
            }
        }
        if PART_SIZE < version.size {
            // Drop the download of a large version, because only its headers were needed. GET is used because some
            // stores omit the tag count from a HEAD response.
            drop((memory, download));
            let source = Source::Object { remote: source, description: Box::new(description), headers };
            return self.send_large(&source, &target, stamp).await;
        }
        let body: Bytes = download.finish().await.map_err(source.error())?.into_body();
        let is_verified = download::verify(&source, &description, &body).await?;
        self.progress.unverified.fetch_add(u64::from(!is_verified), Relaxed);
        headers.extend(stamp);
        let sum = Checksum::of(ChecksumKind::Crc64Nvme, &body);
        target.service.put(target.name(), body, headers, sum).await.map_err(target.error())?;
        self.progress.advance(version.size);
        Ok(())
    }
}
