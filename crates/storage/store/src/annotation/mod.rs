//! Annotations: named texts that belong to an object version and are deleted with it.
//!
//! An annotation is stored like an object: inline in the metadata if it is small, otherwise in stripes. It is encrypted
//! in the same way as its object. Repair, scrubbing and garbage collection therefore cover it too. Copies of an object
//! include its annotations.

mod copy;
mod text;

use encryption::{Method, Protection, SegmentName};
use env::UnixMillis;
use meta::command::{ANNOTATION_SIZE_MAX, DeleteAnnotation, NewAnnotation, PutAnnotation};
use meta::query;
use meta::record::{Body as RecordBody, ObjectRecord, StorageClass};
use meta::{Command, Refusal, Reply};

pub(crate) use self::copy::StoredAnnotations;
use self::text::TextBody;
use crate::active::{ActiveRead, ActiveWrite};
use crate::bucket::Bucket;
use crate::checksum::Checksum;
use crate::condition::{EtagCondition, Precondition};
use crate::error::{Error, ProposeError, Result};
use crate::etag::Etag;
use crate::keys::ObjectEncryption;
use crate::object::{Found, Governance, find_without_body};
use crate::read::get::{ObjectBody, RESTARTS_MAX};
use crate::store::Store;
use crate::version::VersionName;
use crate::write::body::Body;
use crate::write::body_writer::{BodyPlan, Content, store_body};
use crate::write::encrypt::ObjectEncryptor;
use crate::write::put::{CHECKSUM_DEFAULT, ExpectedBody, PutResult};
use crate::write::retarget::WrittenTargets;

/// Maximum number of annotations of one version, and therefore of one page of their listing.
pub const COUNT_MAX: u64 = meta::command::ANNOTATION_COUNT_MAX;

/// Maximum length of an annotation's name, in bytes.
pub const NAME_SIZE_MAX: usize = meta::command::ANNOTATION_NAME_SIZE_MAX;

/// The request header of the only precondition that annotation operations support.
const CONDITION: &str = "x-amz-object-if-match";

/// The error message for annotations on an object with SSE-C.
const NOT_WITH_CUSTOMER_KEYS: &str =
    "Objects that are encrypted with customer-provided keys (SSE-C) cannot have annotations";

/// Identifies one annotation of an object.
#[derive(Clone, Debug)]
pub struct AnnotationTarget {
    /// The key of the object.
    pub key: String,
    /// The version of the annotated object; `None` is the current one.
    pub version: Option<VersionName>,
    /// The name of the annotation. The caller must have validated it.
    pub name: String,
}

/// The parameters of storing an annotation, other than its body.
#[derive(Clone, Debug, Default)]
pub struct AnnotationRequest {
    /// The encryption of the annotation if its object is unencrypted.
    pub protection: Option<Protection>,
    /// The ETag that the annotated object must have.
    pub if_match: Option<EtagCondition>,
    /// The declared size and digests of the body.
    pub expected: ExpectedBody,
}

/// The metadata of an annotation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Annotation {
    /// Its name.
    pub name: String,
    /// Its size.
    pub size: u64,
    /// The time at which the annotation was stored.
    pub modified: UnixMillis,
    /// ETag.
    pub etag: Etag,
    /// Stored checksum.
    pub checksum: Option<Checksum>,
}

/// An annotation being read.
pub struct AnnotationReader {
    /// Its metadata.
    pub annotation: Annotation,
    /// The encryption method of the annotation, or `None` if it is unencrypted.
    pub encryption: Option<Method>,
    /// The object version that the annotation belongs to; `None` in a bucket whose objects never had versions.
    pub object_version: Option<VersionName>,
    /// The annotation's data. After an error that follows the first chunk, the caller must abort the connection.
    pub body: ObjectBody,
}

/// Which annotations to list.
#[derive(Clone, Debug, Default)]
pub struct ListAnnotations {
    /// Lists only annotations whose names start with this prefix.
    pub prefix: String,
    /// Lists only annotations whose names sort after this name.
    pub after: Option<String>,
    /// Maximum number of annotations in the page.
    pub limit: usize,
}

/// A page of the annotations of a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnnotationPage {
    /// The annotations, in order of name.
    pub annotations: Vec<Annotation>,
    /// Whether others follow.
    pub truncated: bool,
    /// The object version that the annotations belong to; `None` in a bucket whose objects never had versions.
    pub object_version: Option<VersionName>,
}

impl Annotation {
    fn of(name: String, record: &ObjectRecord) -> Self {
        let ObjectRecord { size, modified, etag, checksum, .. } = record;
        Self { name, size: *size, modified: modified.millis(), etag: etag.clone(), checksum: checksum.clone() }
    }
}

/// Puts, reads, lists and removes annotations.
#[derive(Clone, Copy)]
pub struct Annotations<'a> {
    pub(crate) store: &'a Store,
}

impl Annotations<'_> {
    /// Attaches `body` to a version of an object, replacing any annotation of the same name. The result has the
    /// object's version id.
    ///
    /// # Errors
    ///
    /// Those of [`Store::head_object`], `TooManyAnnotations`, `NotText`, `InvalidRequest` for an empty body and for
    /// objects with SSE-C, `EntityTooLarge` (1 MiB), `Locked` when it would replace an annotation of a locked object,
    /// `PreconditionFailed`, `ConcurrentChange` when the object was replaced meanwhile, `BadDigest`,
    /// `ChecksumMismatch`, `Key`, `Body`, `QuotaExceeded`, `SlowDown`, `DiskFull`, `Unavailable`.
    pub async fn put(
        self,
        bucket: &Bucket,
        target: AnnotationTarget,
        request: AnnotationRequest,
        body: Box<dyn Body>,
    ) -> Result<PutResult> {
        let AnnotationTarget { key, version, name } = target;
        let Found { record, .. } = self.store.object_without_body(bucket, &key, version).await?;
        let encryption = record.encryption.as_ref().map(|it| ObjectEncryption::of(it, bucket.origin)).transpose()?;
        let protection = inherited(encryption.map(|it| it.method))?.or(request.protection);
        let encryptor = self.store.keys().new_encryptor(protection.as_ref(), bucket.origin).await?;
        let (body, checked) = TextBody::new(body);
        let inline_size_max = self.store.config().inline_size_max;
        let stored = self.write(encryptor.as_ref(), &request.expected, inline_size_max, Box::new(body)).await;
        let stored = stored.map_err(|error| if checked.is_text() { error } else { Error::NotText })?;

        let StoredAnnotation { write, annotation, targets } = stored;
        // A new null version can get the date of a deleted one, so the commit also compares an ETag.
        let requested = request.if_match.filter(|condition| *condition != EtagCondition::Any);
        let names_etag = requested.is_some();
        let if_match = requested.or(Some(EtagCondition::OneOf(vec![record.etag])));
        let command = PutAnnotation {
            bucket: bucket.id,
            key,
            version: record.version.into(),
            base: record.modified,
            name,
            annotation,
            precondition: Precondition { if_match, ..Precondition::default() },
        };
        let command = Command::PutAnnotation(Box::new(command)).caused_by(bucket.cause());
        let reply = self.store.bodies().commit(write, command, &targets).await;
        let result = PutResult::of(reply.map_err(|error| match error {
            ProposeError::Refused(Refusal::PreconditionFailed) if !names_etag => Error::ConcurrentChange,
            error => conditional(error),
        })?)?;
        Ok(PutResult { encryption: encryptor.map(|encryptor| encryptor.method().clone()), ..result })
    }

    /// Opens an annotation for reading. Its first stripe has been read and verified on return.
    ///
    /// # Errors
    ///
    /// Those of [`Store::head_object`], `NoSuchAnnotation`, `Key`, `SlowDown`, `Unavailable`.
    pub async fn get(self, bucket: &Bucket, target: &AnnotationTarget) -> Result<AnnotationReader> {
        let mut restarts = 0;
        loop {
            // Register the read before reading the record, so that its shards are not freed in the meantime.
            let reading = self.store.metadata().begin_read();
            let (object, record) = self.find(bucket, target).await?;
            match self.open(bucket, &record, reading).await {
                Ok((body, encryption)) => {
                    let annotation = Annotation::of(target.name.clone(), &record);
                    return Ok(AnnotationReader { annotation, encryption, object_version: object.version(), body });
                }
                // The annotation may have been replaced and its shards freed. If so, read the current one.
                Err(error) => {
                    self.store.metadata().read().await?;
                    let (_, current) = self.find(bucket, target).await?;
                    if current.body == record.body || RESTARTS_MAX <= restarts {
                        return Err(error);
                    }
                    restarts += 1;
                }
            }
        }
    }

    /// Lists the annotations of a version in order of name. The cost is proportional to the page.
    ///
    /// # Errors
    ///
    /// Those of [`Store::head_object`].
    pub async fn list(
        self,
        bucket: &Bucket,
        (key, version): (&str, Option<VersionName>),
        request: ListAnnotations,
    ) -> Result<AnnotationPage> {
        self.store.shadows().settle(bucket, key).await?;
        let (bucket, key, reading) =
            (bucket.id, key.to_owned(), self.store.metadata().read_since(bucket.found_at).await?);
        let limit = request.limit;
        let page = self.store.metadata().query_on(reading, move |view| {
            let found = match find_without_body(view, bucket, &key, version)? {
                Ok(found) => found,
                Err(error) => return Ok(Err(error)),
            };
            let ListAnnotations { prefix, after, limit } = &request;
            let (version, limit) = (found.record.version.into(), limit.saturating_add(1));
            let page = query::Annotations { key: &key, version, prefix, after: after.as_deref(), limit };
            Ok(Ok((found.version(), query::list_annotations(view, bucket, &page)?)))
        });
        let (object_version, mut found) = page.await??;
        let truncated = limit < found.len();
        found.truncate(limit);
        let annotations = found.into_iter().map(|(name, record)| Annotation::of(name, &record)).collect();
        Ok(AnnotationPage { annotations, truncated, object_version })
    }

    /// Removes an annotation. Removing one that does not exist succeeds. Returns the version of its object.
    ///
    /// # Errors
    ///
    /// Those of [`Store::head_object`], `PreconditionFailed`, `Locked`.
    pub async fn delete(
        self,
        bucket: &Bucket,
        target: AnnotationTarget,
        if_match: Option<EtagCondition>,
        governance: Governance,
    ) -> Result<Option<VersionName>> {
        let AnnotationTarget { key, version, name } = target;
        let found = self.store.object_without_body(bucket, &key, version).await?;
        let command = DeleteAnnotation {
            bucket: bucket.id,
            key,
            version: Some(found.record.version.into()),
            name,
            precondition: Precondition { if_match, ..Precondition::default() },
            governance,
            write_id: self.store.metadata().new_write_id(),
        };
        let command = Command::DeleteAnnotation(command).caused_by(bucket.cause());
        match self.store.metadata().propose(command).await.map_err(conditional)? {
            Reply::ObjectDeleted(deleted) => Ok(deleted.version),
            _ => Err(Error::unexpected_reply()),
        }
    }

    /// Stores the body of an annotation without committing it.
    async fn write(
        self,
        encryptor: Option<&ObjectEncryptor>,
        expected: &ExpectedBody,
        inline_size_max: usize,
        body: Box<dyn Body>,
    ) -> Result<StoredAnnotation> {
        let write = self.store.metadata().begin_write();
        let algorithm = expected.checksum.algorithm().unwrap_or(CHECKSUM_DEFAULT);
        let plan = BodyPlan {
            class: StorageClass::Standard,
            expected,
            algorithms: &[algorithm],
            inline_size_max,
            size_max: ANNOTATION_SIZE_MAX,
            segment_encryptor: encryptor.map(|encryptor| encryptor.for_segment(SegmentName::Whole)).transpose()?,
        };
        let stored = store_body(self.store.bodies(), &write, &plan, body).await?;
        if stored.size == 0 {
            self.store.bodies().discard(write.write_id());
            return Err(Error::InvalidRequest("An annotation must contain at least 1 byte"));
        }
        let etag = stored.etag(encryptor);
        let checksum = Some(stored.digests.checksum(algorithm));
        let (body, targets) = match stored.content {
            Content::Inline(bytes) => (RecordBody::Inline(bytes), WrittenTargets::new()),
            Content::Striped(segment, targets) => (RecordBody::Striped(vec![segment]), targets),
        };
        let encryption = encryptor.map(ObjectEncryptor::record);
        let record = ObjectRecord { checksum, encryption, ..ObjectRecord::plain(stored.size, etag, body) };
        let (write_id, intent_epoch) = (write.write_id(), write.intent_epoch());
        Ok(StoredAnnotation { annotation: NewAnnotation { record, write_id, intent_epoch }, write, targets })
    }

    /// Looks up an object and one of its annotations, including an inline body.
    async fn find(self, bucket: &Bucket, target: &AnnotationTarget) -> Result<(Found, ObjectRecord)> {
        self.store.shadows().settle(bucket, &target.key).await?;
        let (bucket, target, reading) =
            (bucket.id, target.clone(), self.store.metadata().read_since(bucket.found_at).await?);
        let found = self.store.metadata().query_small(reading, move |view| {
            let AnnotationTarget { key, version, name } = &target;
            let found = match find_without_body(view, bucket, key, *version)? {
                Ok(found) => found,
                Err(error) => return Ok(Err(error)),
            };
            let record = query::annotation(view, bucket, (key, found.record.version.into()), name)?;
            Ok(record.map(|record| (found, record)).ok_or(Error::NoSuchAnnotation))
        });
        found.await?
    }

    /// Starts to read an annotation. Also returns its encryption method.
    async fn open(
        self,
        bucket: &Bucket,
        record: &ObjectRecord,
        reading: ActiveRead,
    ) -> Result<(ObjectBody, Option<Method>)> {
        let encryption = record.encryption.as_ref().map(|it| ObjectEncryption::of(it, bucket.origin)).transpose()?;
        let keys = self.store.keys().decrypt_keys(encryption.as_ref(), None).await?;
        let body = self.store.bodies().open(record, keys.as_deref(), 0..record.size, reading).await?;
        Ok((body, encryption.map(|encryption| encryption.method)))
    }
}

/// A stored annotation that has the size and digests that the client declared, and is not committed yet.
pub(crate) struct StoredAnnotation {
    write: ActiveWrite,
    annotation: NewAnnotation,
    targets: WrittenTargets,
}

/// Returns the encryption that an annotation inherits from its object, or `None` if the object is unencrypted.
fn inherited(method: Option<Method>) -> Result<Option<Protection>> {
    Ok(Some(match method {
        None => return Ok(None),
        Some(Method::S3) => Protection::S3,
        Some(Method::Kms(key)) => Protection::Kms(key),
        Some(Method::Dual(key)) => Protection::Dual(key),
        Some(Method::Customer) => return Err(Error::InvalidRequest(NOT_WITH_CUSTOMER_KEYS)),
    }))
}

/// Converts the error of a command, naming the header of a failed precondition.
fn conditional(error: ProposeError) -> Error {
    match error {
        ProposeError::Refused(Refusal::PreconditionFailed) => Error::PreconditionFailed { condition: CONDITION },
        error => error.into(),
    }
}
