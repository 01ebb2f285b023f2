//! CompleteMultipartUpload: assembles the parts of an upload into an object.

use encryption::{CustomerKey, Method};
use meta::command::{CompleteUpload, Replica, ReplicaWrite};
use meta::query;
use meta::record::{PartRecord, UploadRecord};

use crate::bucket::Bucket;
use crate::checksum::{Checksum, ChecksumKind, combine};
use crate::condition::Precondition;
use crate::error::{Error, Result};
use crate::etag::{self, Etag};
use crate::keys::ObjectEncryption;
use crate::multipart::upload::{UploadId, Uploads};
use crate::write::put::{CHECKSUM_DEFAULT, PutResult};

/// A part as listed in a completion request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedPart {
    /// Part number.
    pub number: u16,
    /// ETag, without quotes.
    pub etag: String,
    /// The checksum of the part, if the client repeats it in the completion request.
    pub checksum: Option<Checksum>,
}

/// The parameters of CompleteMultipartUpload.
#[derive(Clone, Debug, Default)]
pub struct CompleteRequest {
    /// The parts that make up the object, in ascending order of part number.
    pub parts: Vec<CompletedPart>,
    /// Checksum of the whole object as the client computed it.
    pub checksum: Option<Checksum>,
    /// `x-amz-checksum-type`.
    pub checksum_kind: Option<ChecksumKind>,
    /// `x-amz-mp-object-size`.
    pub size: Option<u64>,
    /// The precondition on the current version of the key.
    pub condition: Precondition,
    /// The SSE-C key of the upload, if any.
    pub customer_key: Option<CustomerKey>,
    /// The modification time and ETag that a version copied from another store keeps. `None` for a new version.
    pub replica: Option<Replica>,
}

/// Maximum size of an object that results from a completion or an append.
pub(crate) const MULTIPART_SIZE_MAX: u64 = 5 << 40;

impl Uploads<'_> {
    /// Completes the upload with the listed parts. Repeating the request with the same parts returns the same result.
    ///
    /// # Errors
    ///
    /// `NoSuchUpload`, `InvalidPart`, `InvalidPartOrder`, `EntityTooSmall`, `EntityTooLarge` (5 TiB),
    /// `ChecksumMismatch`, `InvalidRequest`, `Key`, `PreconditionFailed`, `NoSuchKey`.
    pub async fn complete(self, bucket: &Bucket, upload: &UploadId, request: CompleteRequest) -> Result<PutResult> {
        self.store.shadows().before_write(bucket, &upload.key, &request.condition).await?;
        let (origin, cause) = (bucket.origin, bucket.cause());
        let (bucket, reading) = (bucket.id, self.store.metadata().read_since(bucket.found_at).await?);
        let id = meta::record::UploadId::parse(&upload.token).ok_or(Error::NoSuchUpload)?;
        let key = upload.key.clone();
        let found = self
            .store
            .metadata()
            .query_on(reading, move |view| match query::upload(view, bucket, &key, id)? {
                Some(record) => Ok(Some((record, query::parts(view, bucket, id)?))),
                None => Ok(None),
            })
            .await?;
        let checksum = match &found {
            Some((record, parts)) => completed_checksum(record, parts, &request)?,
            // The upload may already be completed. Applying the command again then returns the original result.
            None => None,
        };
        let encryption = found.as_ref().and_then(|(record, _)| record.encryption.as_ref());
        let encryption = encryption.map(|record| ObjectEncryption::of(record, origin)).transpose()?;
        let is_customer = encryption.as_ref().is_some_and(|encryption| encryption.method == Method::Customer);
        // As on Amazon, only an upload with a checksum algorithm needs the key. Without it, no checksum is returned.
        let has_algorithm = found.as_ref().is_some_and(|(record, _)| record.checksum.is_some());
        let omits_key = is_customer && !has_algorithm && request.customer_key.is_none();
        if is_customer && !omits_key {
            self.store.keys().decrypt_keys(encryption.as_ref(), request.customer_key.as_ref()).await?;
        }
        let named = named_parts(&request.parts);
        // For an unknown upload, `NoSuchUpload` takes precedence over `InvalidPart`.
        let (parts, etag) = if found.is_none() { named.map_err(|_| Error::NoSuchUpload)? } else { named? };
        let command = CompleteUpload {
            bucket,
            key: upload.key.clone(),
            upload: id,
            etag,
            checksum,
            parts,
            precondition: request.condition.clone(),
        };
        let command = ReplicaWrite::Complete(Box::new(command)).command(request.replica).caused_by(cause);
        let reply = self.store.metadata().propose(command).await;
        let result = PutResult::of(reply.map_err(|error| error.under(&request.condition))?)?;
        let checksum = result.checksum.clone().filter(|_| !omits_key);
        Ok(PutResult { encryption: encryption.map(|encryption| encryption.method), checksum, ..result })
    }
}

/// Converts the listed parts to their form in the metadata command, and computes the ETag of the resulting object.
fn named_parts(parts: &[CompletedPart]) -> Result<(Vec<meta::command::CompletedPart>, Etag)> {
    let first = parts.first().map_or(0, |part| part.number);
    let parts = parts.iter().map(named_part).collect::<Result<Vec<_>>>()?;
    let etag = etag::of_parts(parts.iter().map(|part| &part.etag)).ok_or(Error::InvalidPart { number: first })?;
    Ok((parts, etag))
}

/// Converts a listed part to its form in the metadata command.
fn named_part(part: &CompletedPart) -> Result<meta::command::CompletedPart> {
    let number = part.number;
    let etag = Etag::parse(&part.etag).ok_or(Error::InvalidPart { number })?;
    Ok(meta::command::CompletedPart { number, etag, checksum: part.checksum.clone() })
}

/// Checks a completion request against the stored parts, and computes the object's checksum from those of the parts.
fn completed_checksum(
    upload: &UploadRecord,
    stored: &[(u16, PartRecord)],
    request: &CompleteRequest,
) -> Result<Option<Checksum>> {
    if !request.parts.is_sorted_by(|before, after| before.number < after.number) {
        return Err(Error::InvalidPartOrder);
    }
    let parts = request.parts.iter().map(|part| stored_part(stored, part)).collect::<Result<Vec<_>>>()?;
    let size = parts.iter().map(|part| part.size()).sum::<u64>();
    if MULTIPART_SIZE_MAX < size {
        return Err(Error::EntityTooLarge { size, limit: MULTIPART_SIZE_MAX });
    }
    if request.size.is_some_and(|declared| declared != size) {
        return Err(Error::InvalidRequest("the declared object size does not match the sum of the part sizes"));
    }
    let (algorithm, kind) = upload.checksum.unwrap_or((CHECKSUM_DEFAULT, ChecksumKind::FullObject));
    if upload.checksum.is_some() && request.checksum_kind.is_some_and(|declared| declared != kind) {
        return Err(Error::InvalidRequest("the declared checksum type does not match the upload's checksum type"));
    }
    let digests: Option<Vec<(&[u8], u64)>> = parts
        .iter()
        .map(|part| Some((part.checksum.as_ref()?, part.size())))
        .map(|part| part.filter(|(sum, _)| sum.algorithm() == algorithm).map(|(sum, size)| (sum.value(), size)))
        .collect();
    let computed = digests.and_then(|digests| combine(algorithm, kind, &digests));
    match (&request.checksum, &computed) {
        (Some(declared), Some(computed))
            if declared.algorithm() != algorithm || declared.value() != computed.value() =>
        {
            Err(Error::ChecksumMismatch { algorithm: declared.algorithm() })
        }
        _ => Ok(computed),
    }
}

/// Returns the stored part that matches a part in the completion request.
fn stored_part<'a>(stored: &'a [(u16, PartRecord)], named: &CompletedPart) -> Result<&'a PartRecord> {
    let number = named.number;
    let found = stored.binary_search_by_key(&number, |(number, _)| *number);
    let part = found.ok().map(|position| &stored[position].1).ok_or(Error::InvalidPart { number })?;
    let same_tag = Etag::parse(&named.etag).as_ref() == Some(&part.etag);
    let same_checksum = named.checksum.as_ref().is_none_or(|checksum| {
        part.checksum
            .as_ref()
            .is_none_or(|stored| stored.algorithm() != checksum.algorithm() || stored.value() == checksum.value())
    });
    if same_tag && same_checksum { Ok(part) } else { Err(Error::InvalidPart { number }) }
}
