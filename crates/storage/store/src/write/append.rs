//! PutObject that appends to an existing object.
//!
//! The new bytes become a separate segment, like a part of an upload, and the object becomes a multipart object. The
//! existing data is not read, unless it is inline in the metadata: the first append moves an inline body into a
//! segment.

use bytes::Bytes;
use encryption::{Method, Protection, SegmentName};
use md5::{Digest, Md5};
use meta::command::{AppendObject, ObjectBase, StripeBody};
use meta::record::{Body as RecordBody, ObjectRecord, PART_NUMBER_MAX, PartRecord};
use meta::{BucketId, Command, Refusal};

use crate::bucket::Bucket;
use crate::checksum::{Checksum, ChecksumKind, combine};
use crate::condition::EtagCondition;
use crate::error::{Error, NO_APPENDING_TO_VERSIONS, ProposeError, Result};
use crate::etag::Etag;
use crate::keys::ObjectEncryption;
use crate::multipart::complete_upload::MULTIPART_SIZE_MAX;
use crate::multipart::part::{PartPlan, StoredPart, store_part};
use crate::object::Object;
use crate::read::decrypt::decrypt_small;
use crate::store::Store;
use crate::write::body::Body;
use crate::write::encrypt::ObjectEncryptor;
use crate::write::pool::hint_if_tiered;
use crate::write::put::{CHECKSUM_DEFAULT, ExpectedBody, OBJECT_SIZE_MAX, PutRequest, PutResult};

/// The parameters of an append.
#[derive(Clone, Debug)]
pub struct Append {
    /// `x-amz-write-offset-bytes`: the size that the object must have. An offset of 0 also creates a missing object.
    pub offset: u64,
    /// Whether the client specified the encryption, as opposed to the request carrying the bucket's default.
    pub names_encryption: bool,
    /// The state of the key against which the append was authorized, if it matters. `Some(None)` is a missing object.
    pub expected: Option<Option<Box<Object>>>,
}

/// The error message for an append to an object with SSE-C.
const NO_APPENDING_WITH_CUSTOMER_KEYS: &str =
    "Data cannot be appended to objects that are encrypted with customer-provided keys";

impl Store {
    /// Appends `body` to an object, or creates the object. An existing object keeps its metadata; only the conditions,
    /// the expected body and the encryption of `request` are checked. The result describes the whole object.
    ///
    /// # Errors
    ///
    /// `InvalidWriteOffset` (also when a concurrent append wins), `TooManyParts`, `EncryptionTypeMismatch`,
    /// `ConcurrentChange`, `InvalidRequest` in a bucket that has or had versioning and for objects with SSE-C, and
    /// those of [`Store::put_object`].
    pub async fn append_object(
        &self,
        bucket: &Bucket,
        key: &str,
        append: &Append,
        request: PutRequest,
        body: Box<dyn Body>,
    ) -> Result<PutResult> {
        if bucket.versioning.is_some() {
            return Err(Error::InvalidRequest(NO_APPENDING_TO_VERSIONS));
        }
        if matches!(request.protection, Some(Protection::Customer(_))) {
            return Err(Error::InvalidRequest(NO_APPENDING_WITH_CUSTOMER_KEYS));
        }
        let found = match self.object_with_body(bucket, key, None).await {
            Ok(found) => found,
            Err(Error::NoSuchKey) if append.offset == 0 => return self.create_first(bucket, key, request, body).await,
            Err(Error::NoSuchKey) => return Err(Error::InvalidWriteOffset),
            Err(error) => return Err(error),
        };
        if found.record.size != append.offset {
            return Err(Error::InvalidWriteOffset);
        }
        // The commit is a compare-and-swap on this record, so it detects a later replacement.
        if let Some(expected) = &append.expected
            && expected.as_deref() != Some(&Object::of(&found)?)
        {
            return Err(Error::ConcurrentChange);
        }
        let record = found.record;
        if !request.lock.is_empty() {
            return Err(Error::NoObjectLock);
        }
        let encryption = record.encryption.as_ref().map(|it| ObjectEncryption::of(it, bucket.origin)).transpose()?;
        let method = encryption.map(|encryption| encryption.method);
        check_encryption(method.as_ref(), request.protection.as_ref().filter(|_| append.names_encryption))?;
        let part_count = u16::try_from(record.parts.len()).unwrap_or(PART_NUMBER_MAX);
        if PART_NUMBER_MAX <= part_count || record.parts.last().is_some_and(|part| part.number == PART_NUMBER_MAX) {
            return Err(Error::TooManyParts);
        }
        let encryptor = self.keys().part_encryptor(record.encryption.as_ref(), bucket.origin, None).await?;
        let small = match &record.body {
            RecordBody::Inline(bytes) => bytes.clone(),
            RecordBody::Member(member) => self.bodies().read_member(*member).await?,
            RecordBody::Apart | RecordBody::Striped(_) => Bytes::new(),
        };
        if !small.is_empty() {
            self.stripe_body(bucket.id, key, (&record, &small), encryptor.as_ref()).await?;
        }
        self.append_part(bucket, key, (&record, encryptor.as_ref()), &request, body).await
    }

    /// Creates the object for an append at offset 0. Fails with `InvalidWriteOffset` if another request has created it
    /// in the meantime.
    async fn create_first(
        &self,
        bucket: &Bucket,
        key: &str,
        mut request: PutRequest,
        body: Box<dyn Body>,
    ) -> Result<PutResult> {
        request.condition.if_none_match = Some(EtagCondition::Any);
        self.put_object(bucket, key, request, body).await.map_err(|error| match error {
            Error::PreconditionFailed { .. } => Error::InvalidWriteOffset,
            error => error,
        })
    }

    /// Moves a small body into a segment. It is encrypted with the same keys and name, which gives the same
    /// ciphertext.
    async fn stripe_body(
        &self,
        bucket: BucketId,
        key: &str,
        (record, stored): (&ObjectRecord, &Bytes),
        encryptor: Option<&ObjectEncryptor>,
    ) -> Result<()> {
        let write = self.metadata().begin_write();
        let plain = match encryptor {
            Some(encryptor) => decrypt_small(encryptor.keys(), stored)?,
            None => stored.clone(),
        };
        let (class, write_id) = (record.class(), write.write_id());
        let plan = PartPlan {
            class,
            expected: &ExpectedBody { size: Some(plain.len() as u64), ..ExpectedBody::default() },
            algorithms: &[],
            size_max: OBJECT_SIZE_MAX,
            encryptor,
            name: SegmentName::Whole,
        };
        let StoredPart { part: body, targets, .. } = store_part(self.bodies(), &write, plan, Box::new(plain)).await?;
        let intent_epoch = write.intent_epoch();
        let command = StripeBody { bucket, key: key.to_owned(), base: ObjectBase::of(record), body, intent_epoch };
        match self.bodies().commit(write, Command::StripeBody(Box::new(command)), &targets).await {
            Ok(_) => hint_if_tiered(self, class, write_id),
            // A refusal means that another append has moved the inline body, or the object was replaced. The commit of
            // the append detects which.
            Err(ProposeError::Refused(Refusal::BaseChanged { .. })) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    async fn append_part(
        &self,
        bucket: &Bucket,
        key: &str,
        (record, encryptor): (&ObjectRecord, Option<&ObjectEncryptor>),
        request: &PutRequest,
        body: Box<dyn Body>,
    ) -> Result<PutResult> {
        let number = record.parts.last().map_or(u16::from(is_whole(record)), |part| part.number) + 1;
        let kept = record.checksum.as_ref().map(Checksum::algorithm);
        let declared = request.expected.checksum.algorithm();
        let algorithm = kept.or(declared).unwrap_or(CHECKSUM_DEFAULT);
        let write = self.metadata().begin_write();
        let (class, write_id) = (record.class(), write.write_id());
        let plan = PartPlan {
            class,
            expected: &request.expected,
            algorithms: &[algorithm, declared.unwrap_or(algorithm)],
            size_max: OBJECT_SIZE_MAX.min(MULTIPART_SIZE_MAX - record.size),
            encryptor,
            name: SegmentName::Part { number, write_id: write_id.0 },
        };
        let StoredPart { part, targets, .. } = store_part(self.bodies(), &write, plan, body).await?;
        let command = AppendObject {
            bucket: bucket.id,
            key: key.to_owned(),
            base: ObjectBase::of(record),
            etag: appended_etag(record, &part.etag),
            checksum: appended_checksum(record, &part),
            part,
            number,
            precondition: request.condition.clone(),
            intent_epoch: write.intent_epoch(),
        };
        let command = Command::AppendObject(Box::new(command)).caused_by(bucket.cause());
        let reply = self.bodies().commit(write, command, &targets).await;
        let reply = reply.map_err(|error| match error {
            ProposeError::Refused(Refusal::BaseChanged { .. }) => error.of_append(record.size),
            error => error.under(&request.condition),
        })?;
        hint_if_tiered(self, class, write_id);
        Ok(PutResult { encryption: encryptor.map(|encryptor| encryptor.method().clone()), ..PutResult::of(reply)? })
    }
}

/// Checks that the encryption that the client specified matches the object's `method`.
fn check_encryption(method: Option<&Method>, named: Option<&Protection>) -> Result<()> {
    let same = match (method, named) {
        (Some(Method::Customer), _) => return Err(Error::InvalidRequest(NO_APPENDING_WITH_CUSTOMER_KEYS)),
        (_, None) | (Some(Method::S3), Some(Protection::S3)) => true,
        (Some(Method::Kms(own)), Some(Protection::Kms(named)))
        | (Some(Method::Dual(own)), Some(Protection::Dual(named))) => own.key_id == named.key_id,
        _ => false,
    };
    if same { Ok(()) } else { Err(Error::EncryptionTypeMismatch) }
}

/// Returns whether the object has data but no parts, so that its data becomes the first part.
fn is_whole(record: &ObjectRecord) -> bool {
    let is_empty = matches!(&record.body, RecordBody::Inline(bytes) if bytes.is_empty());
    record.parts.is_empty() && !is_empty
}

/// Returns the ETag of an object after an append. It identifies the object, but is not a digest of its content.
fn appended_etag(record: &ObjectRecord, part: &Etag) -> Etag {
    let part_count = record.parts.len() + usize::from(is_whole(record)) + 1;
    let part_count = u16::try_from(part_count).expect("at most 10,000 parts");
    Etag::Multipart { md5: Md5::digest(format!("{} {part}", record.etag)).into(), part_count }
}

/// Returns the checksum of an object after an append: a full-object checksum if it can be derived from the previous
/// one, otherwise a composite checksum of the parts.
fn appended_checksum(record: &ObjectRecord, part: &PartRecord) -> Option<Checksum> {
    let (before, added) = (record.checksum.as_ref()?, part.checksum.as_ref()?);
    let (algorithm, added) = (added.algorithm(), (added.value(), part.size()));
    if before.kind() == ChecksumKind::FullObject {
        let joined = combine(algorithm, ChecksumKind::FullObject, &[(before.value(), record.size), added]);
        if joined.is_some() {
            return joined;
        }
    }
    let first = is_whole(record).then_some((Some(before), record.size)).into_iter();
    let parts = first.chain(record.parts.iter().map(|part| (part.checksum.as_ref(), part.size)));
    let parts = parts.map(|(checksum, size)| Some((checksum.filter(|it| it.algorithm() == algorithm)?.value(), size)));
    let parts: Option<Vec<_>> = parts.chain([Some(added)]).collect();
    combine(algorithm, ChecksumKind::Composite, &parts?)
}

#[cfg(test)]
mod tests {
    use encryption::KeyUse;

    use super::*;

    #[test]
    fn what_is_said_of_the_encryption_must_be_so() {
        let key = |key_id: &str| KeyUse { key_id: key_id.to_owned(), context: None, bucket_key: false };
        let check = |method: Option<Method>, named: Option<Protection>| {
            check_encryption(method.as_ref(), named.as_ref()).map_err(|error| error.to_string())
        };
        let mismatch = Err(Error::EncryptionTypeMismatch.to_string());
        assert_eq!(check(None, None), Ok(()));
        assert_eq!(check(Some(Method::S3), None), Ok(()));
        assert_eq!(check(Some(Method::S3), Some(Protection::S3)), Ok(()));
        assert_eq!(check(Some(Method::Kms(key("a"))), Some(Protection::Kms(key("a")))), Ok(()));
        assert_eq!(check(Some(Method::Kms(key("a"))), Some(Protection::Kms(key("b")))), mismatch);
        assert_eq!(check(Some(Method::Kms(key("a"))), Some(Protection::Dual(key("a")))), mismatch);
        assert_eq!(check(None, Some(Protection::S3)), mismatch);
        assert_eq!(check(Some(Method::Customer), None), Err(NO_APPENDING_WITH_CUSTOMER_KEYS.to_owned()));
    }
}
