//! [`VolumeKey`]: reads and copies the versions of one key of a MinIO volume.

use std::sync::Arc;

use bytes::Bytes;
use env::UnixMillis;
use http::{HeaderMap, HeaderName, HeaderValue};
use minio_volume::{Finding, FindingKind, Key, Volume};
use s3_client::{Checksum, ChecksumKind, Description, Details, Object, count};
use tokio::sync::Semaphore;

use super::Import;
use super::report::Report;
use super::source::{Reading, SourceKey};
use crate::services::place::Remote;
use crate::transfer::Sequence;
use crate::{Error, Result};

/// The error codes with which a target refuses the key or the attributes of one version.
const REFUSALS: [&str; 7] = [
    "InvalidArgument",
    "InvalidRequest",
    "InvalidTag",
    "InvalidURI",
    "KeyTooLongError",
    "MetadataTooLarge",
    "RequestHeaderSectionTooLarge",
];

/// The state that the keys of a bucket share.
pub(super) struct VolumeBucket {
    pub(super) volume: Volume,
    pub(super) name: String,
    pub(super) is_versioned: bool,
    pub(super) has_lock: bool,
    pub(super) has_default_encryption: bool,
    /// One permit for each body that is being read.
    pub(super) readers: Arc<Semaphore>,
}

/// A key of a MinIO volume.
pub(super) struct VolumeKey {
    bucket: Arc<VolumeBucket>,
    key: Key,
    /// The versions of `key` as a listing shows them.
    listed: Vec<Object>,
    /// The number of findings that `key` had when it was listed.
    surveyed_count: usize,
}

impl VolumeKey {
    pub(super) fn new(bucket: Arc<VolumeBucket>, mut key: Key) -> Self {
        let surveyed_count = key.findings.len();
        // A bucket whose settings are outdated can have versions without versioning.
        while !bucket.is_versioned && 1 < key.versions.len() {
            key.omit(0, "the version is not current, and the bucket has no versioning configuration");
        }
        key.versions.retain(|version| bucket.is_versioned || !version.is_marker);
        Self { listed: list(&bucket, &key, 0), bucket, key, surveyed_count }
    }

    /// Returns the attributes of a version. They include an expired retention, because the clock may be ahead.
    fn details(&self, index: usize) -> Result<Details> {
        let version = &self.key.versions[index];
        let invalid = || minio_volume::Error::Unreadable { reason: "the metadata is not valid in HTTP headers" };
        let mut headers = HeaderMap::new();
        for (name, value) in &version.headers {
            let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| invalid())?;
            let value = HeaderValue::from_bytes(value.as_bytes().trim_ascii()).map_err(|_| invalid())?;
            headers.try_insert(name, value).map_err(|_| invalid())?;
        }
        let found =
            Description { size: version.size, modified: version.modified(), etag: version.etag.clone(), headers };
        let details = Details::new(&found, version.tags.iter().cloned().collect(), UnixMillis(0));
        // A plain version must not get a default of SSE-KMS, which anonymous clients cannot read.
        let is_encrypted = version.is_encrypted || self.bucket.has_default_encryption;
        Ok(Details { is_encrypted, ..details.map_err(|_| invalid())? })
    }

    /// Opens the body of a version. If there is a `report`, it receives a note about repaired blocks.
    async fn open(&self, index: usize, report: Option<Arc<Report>>) -> Sequence {
        let permit = self.bucket.readers.clone().acquire_owned().await.expect("the semaphore is never closed");
        let version = &self.key.versions[index];
        let mut body = self.bucket.volume.read(version);
        let subject = format!("{}/{}", self.bucket.name, self.key.name);
        let id = version.id.clone();
        let mut next = move || -> Result<Option<Bytes>> {
            let _held = &permit;
            let piece = body.next()?;
            if let (None, Some(report), 1..) = (&piece, &report, body.repaired_count()) {
                let detail = format!("version {id}: {} read from parity", count(body.repaired_count(), "block"));
                report.found(&[Finding::new(FindingKind::Repaired, subject.as_str(), detail)])?;
            }
            Ok(piece)
        };
        Sequence::new(version.size, std::iter::from_fn(move || next().transpose()))
    }

    /// Fails as a copy of the version would, but writes nothing.
    async fn rehearse(&self, import: &Import, index: usize, target: &Remote) -> Result<()> {
        let details = self.details(index)?;
        let mut headers = details.headers().map_err(target.error())?;
        import.mover.checksum(self.open(index, None).await).await?;
        // Only the target of a conversion is known to validate the headers first, and then to observe the condition.
        if !import.report.is_conversion() {
            return Ok(());
        }
        // The target may check the lock only after the condition.
        if !self.bucket.has_lock && (details.is_held || details.retention.is_some()) {
            let reason = "the version has a retention or a legal hold, but its bucket has no object lock";
            return Err(minio_volume::Error::Unreadable { reason }.into());
        }
        let absent = Object { etag: format!("{:032x}", import.env.random_u128()), ..Object::default() };
        headers.extend(self.listed[index].replica_headers(Some(&absent)).map_err(target.error())?);
        let sum = Checksum::of(ChecksumKind::Crc64Nvme, &[]);
        match target.service.put(target.name(), Bytes::new(), headers, sum).await {
            Err(error) if !error.has_code(&["PreconditionFailed", "NoSuchKey"]) => Err(target.error()(error)),
            _ => Ok(()),
        }
    }
}

impl SourceKey for VolumeKey {
    fn name(&self) -> &str {
        &self.key.name
    }

    fn versions(&self) -> &[Object] {
        &self.listed
    }

    fn copy<'a>(
        &'a self,
        import: &'a Import,
        index: usize,
        target: &'a Remote,
        below: Option<&'a Object>,
    ) -> Reading<'a, ()> {
        Box::pin(async move {
            let target = target.at(self.name());
            let commit = self.listed[index].replica_headers(below).map_err(target.error())?;
            if self.listed[index].is_marker() {
                return target.service.put_marker(target.name(), commit).await.map_err(target.error());
            }
            // A verification reads the body again, and then reports its repairs.
            let body = self.open(index, (!import.options.verifies).then(|| import.report.clone())).await;
            let headers = self.details(index)?.replica_headers().map_err(target.error())?;
            import.mover.send_sequence(body, &target, headers, commit).await
        })
    }

    fn read<'a>(&'a self, import: &'a Import, index: usize) -> Reading<'a, (Option<Checksum>, Details)> {
        Box::pin(async move {
            let details = self.details(index)?;
            if !import.options.verifies {
                return Ok((None, details));
            }
            let body = self.open(index, Some(import.report.clone())).await;
            Ok((Some(import.mover.checksum(body).await?), details))
        })
    }

    fn omit_if_hopeless<'a>(&'a mut self, import: &'a Import, index: usize, target: &'a Remote) -> Reading<'a, bool> {
        Box::pin(async move {
            // Without its newest marker, a deleted key would return. Any other marker is tested as an empty object.
            if self.listed[index].is_marker() && 0 < index && index + 1 == self.listed.len() {
                return Ok(false);
            }
            let (kind, reason) = match self.rehearse(import, index, &target.at(self.name())).await {
                Ok(()) => return Ok(false),
                Err(Error::Volume(minio_volume::Error::Unreadable { reason })) => {
                    (FindingKind::Lost, reason.to_owned())
                }
                Err(Error::Service { source, .. }) if source.has_code(&REFUSALS) => {
                    (FindingKind::Difference, format!("Stonecrop refuses the version: {}", source.summary()))
                }
                Err(error) => return Err(error),
            };
            self.key.omit(index, &reason);
            if let Some(finding) = self.key.findings.last_mut() {
                finding.kind = kind;
            }
            self.listed.remove(index);
            let cover = list(&self.bucket, &self.key, self.listed.len());
            self.listed.extend(cover);
            Ok(true)
        })
    }

    fn has_omissions(&self) -> bool {
        self.key.findings.iter().any(|finding| finding.kind.is_omission())
    }

    fn report_findings(&self, report: &Report) -> Result<()> {
        let (surveyed, found) = self.key.findings.split_at(self.surveyed_count);
        report.surveyed(surveyed)?;
        report.found(found)
    }
}

/// Returns the versions of `key` from the index `first` on.
fn list(bucket: &VolumeBucket, key: &Key, first: usize) -> Vec<Object> {
    let versions = key.versions[first..].iter().zip(first + 1..).map(|(version, number)| Object {
        tags: String::new(),
        key: key.name.clone(),
        size: version.size,
        modified: version.modified(),
        etag: version.etag.clone(),
        storage_class: String::new(),
        version: bucket.is_versioned.then(|| s3_client::Version {
            id: version.id.clone(),
            is_latest: key.versions.len() == number,
            is_marker: version.is_marker,
        }),
    });
    versions.collect()
}
