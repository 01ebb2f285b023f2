//! GetPart: reads one part of a multipart upload, before or after the upload is completed.

use std::collections::BTreeMap;
use std::ops::Range;

use encryption::Method;
use env::CoveragePoint;
use meta::record::{Body, ObjectPart, ObjectRecord, PartRecord, UploadRecord, VersionRecord};
use meta::{View, query};

use crate::bucket::{Bucket, BucketId};
use crate::checksum::Checksum;
use crate::error::{Error, Result};
use crate::etag::Etag;
use crate::keys::ObjectEncryption;
use crate::multipart::upload::{UploadId, Uploads};
use crate::object::class_name;
use crate::read::get::{ByteRange, ObjectBody, RESTARTS_MAX};
use crate::version::VersionName;

/// The state of an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadStatus {
    /// The upload is in progress: parts may still be added and replaced.
    InProgress,
    /// The upload has become an object.
    Completed,
}

/// The properties of an upload, or of the resulting object, that are needed to authorize reading its parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartSource {
    /// Whether the upload is in progress or completed.
    pub status: UploadStatus,
    /// The access control list of the upload or the resulting object. `None` means that it is private to the bucket's
    /// owner.
    pub acl: Option<String>,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}

/// A part being read.
pub struct PartReader {
    /// Whether the part's upload is in progress or completed.
    pub status: UploadStatus,
    /// The part's ETag. `None` once the upload is completed, because objects do not keep the ETags of their parts.
    pub etag: Option<Etag>,
    /// Its checksum.
    pub checksum: Option<Checksum>,
    /// Its size.
    pub size: u64,
    /// The range within the part that `body` yields.
    pub range: Range<u64>,
    /// Storage class of the object; `None` is `STANDARD`.
    pub storage_class: Option<String>,
    /// The version id of the completed object, if the bucket has versions.
    pub version: Option<VersionName>,
    /// The encryption method of the part, or `None` if it is unencrypted.
    pub encryption: Option<Method>,
    /// The part's data. After an error that follows the first chunk, the caller must abort the connection.
    pub body: ObjectBody,
}

/// The records of an upload, before or after its completion.
enum Found {
    InProgress(UploadRecord, Option<PartRecord>),
    Completed(ObjectRecord, Option<VersionName>),
}

impl Uploads<'_> {
    /// Opens part `number` of an upload for reading.
    ///
    /// # Errors
    ///
    /// `NoSuchUpload` (also once the record of its completion is gone), `PartMissing`, `InvalidRange`, `InvalidRequest`
    /// for an upload with SSE-C, `SlowDown`, `Unavailable`.
    pub async fn get_part(
        self,
        bucket: &Bucket,
        upload: &UploadId,
        number: u16,
        range: Option<ByteRange>,
    ) -> Result<PartReader> {
        let mut restarts = 0;
        loop {
            // Register the read before reading the records, so that the shards are not freed in the meantime.
            let reading = self.store.metadata().begin_read();
            let part = Part::of(self.find_part(bucket, upload, number).await?, number)?;
            let size = part.within.end - part.within.start;
            let range = range.map_or(Ok(0..size), |range| range.resolve(size))?;
            let encryption = part.record.encryption.as_ref().map(|record| ObjectEncryption::of(record, bucket.origin));
            let encryption = encryption.transpose()?;
            if encryption.as_ref().is_some_and(|encryption| encryption.method == Method::Customer) {
                return Err(Error::InvalidRequest(
                    "Parts that are encrypted with a customer-provided key (SSE-C) cannot be read",
                ));
            }
            let keys = self.store.keys().decrypt_keys(encryption.as_ref(), None).await?;
            let wanted = part.within.start + range.start..part.within.start + range.end;
            match self.store.bodies().open(&part.record, keys.as_deref(), wanted, reading).await {
                Ok(body) => {
                    return Ok(PartReader {
                        status: part.status,
                        etag: part.etag,
                        checksum: part.checksum,
                        size,
                        range,
                        storage_class: class_name(part.record.class()),
                        version: part.version,
                        encryption: encryption.map(|encryption| encryption.method),
                        body,
                    });
                }
                // The part may have been replaced and its shards freed. If so, read the current one.
                Err(error) => {
                    self.store.metadata().read().await?;
                    let current = Part::of(self.find_part(bucket, upload, number).await?, number)?;
                    if current.record.body == part.record.body || RESTARTS_MAX <= restarts {
                        return Err(error);
                    }
                    CoveragePoint::ReadRestarted.note();
                    restarts += 1;
                }
            }
        }
    }

    /// Returns the state, access control list and tags of an upload, for authorizing GetPart.
    ///
    /// # Errors
    ///
    /// `NoSuchUpload`.
    pub async fn part_source(self, bucket: &Bucket, upload: &UploadId) -> Result<PartSource> {
        Ok(match self.find_part(bucket, upload, 0).await? {
            Found::InProgress(UploadRecord { acl, tags, .. }, _) => {
                PartSource { status: UploadStatus::InProgress, acl, tags }
            }
            Found::Completed(ObjectRecord { acl, tags, .. }, _) => {
                PartSource { status: UploadStatus::Completed, acl, tags }
            }
        })
    }

    async fn find_part(self, bucket: &Bucket, upload: &UploadId, number: u16) -> Result<Found> {
        let id = meta::record::UploadId::parse(&upload.token).ok_or(Error::NoSuchUpload)?;
        let (bucket, key, reading) =
            (bucket.id, upload.key.clone(), self.store.metadata().read_since(bucket.found_at).await?);
        let found = self.store.metadata().query_on(reading, move |view| match query::upload(view, bucket, &key, id)? {
            Some(upload) => Ok(Some(Found::InProgress(upload, query::part(view, bucket, id, number)?))),
            None => find_completed(view, bucket, &key, id),
        });
        found.await?.ok_or(Error::NoSuchUpload)
    }
}

/// Returns the object that resulted from an upload, if it still exists under `key`.
fn find_completed(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    id: meta::record::UploadId,
) -> meta::Result<Option<Found>> {
    let Some(put) = query::completed_upload(view, bucket, id)? else { return Ok(None) };
    let name = put.version.unwrap_or(VersionName::Null);
    let Some(VersionRecord::Object(record)) = query::version_without_body(view, bucket, key, name)? else {
        return Ok(None);
    };
    // Check that this is the object that the upload created: it may have been replaced, and the completion record does
    // not contain the key.
    let same = record.modified == put.modified && record.etag == put.etag;
    Ok(same.then_some(Found::Completed(record, put.version)))
}

/// A part prepared for reading: an object record that contains it, and its range within that object.
struct Part {
    record: ObjectRecord,
    within: Range<u64>,
    status: UploadStatus,
    etag: Option<Etag>,
    checksum: Option<Checksum>,
    version: Option<VersionName>,
}

impl Part {
    fn of(found: Found, number: u16) -> Result<Self> {
        match found {
            Found::InProgress(upload, part) => {
                let part = part.ok_or(Error::PartMissing { number })?;
                let (size, etag, checksum) = (part.size(), part.etag.clone(), part.checksum.clone());
                // Build the record of an object that consists of this part alone.
                let record = ObjectRecord {
                    storage_class: upload.storage_class,
                    parts: vec![ObjectPart { number, size, checksum: part.checksum }],
                    encryption: upload.encryption,
                    ..ObjectRecord::plain(size, part.etag, Body::Striped(vec![part.segment]))
                };
                let status = UploadStatus::InProgress;
                Ok(Self { record, within: 0..size, status, etag: Some(etag), checksum, version: None })
            }
            Found::Completed(record, version) => {
                let position = record.parts.iter().position(|part| part.number == number);
                let position = position.ok_or(Error::PartMissing { number })?;
                let start = record.parts[..position].iter().map(|part| part.size).sum::<u64>();
                let ObjectPart { size, ref checksum, .. } = record.parts[position];
                let (checksum, status) = (checksum.clone(), UploadStatus::Completed);
                Ok(Self { record, within: start..start + size, status, etag: None, checksum, version })
            }
        }
    }
}
