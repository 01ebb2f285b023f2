//! PutObject.

use std::collections::BTreeMap;
use std::sync::Arc;

use encryption::{Method, Protection, SegmentName};
use env::UnixMillis;
pub use meta::command::Replica;
use meta::command::{Cause, PutAnnotated, PutObject, ReplicaWrite};
use meta::record::{Body, ObjectRecord, StorageClass, VersionLock};
use meta::{Command, ObjectPut, Reply};

use crate::active::ActiveWrite;
use crate::annotation::StoredAnnotations;
use crate::bucket::Bucket;
use crate::checksum::{Checksum, ChecksumAlgorithm, ChecksumRequest};
use crate::condition::Precondition;
use crate::error::{Error, Result};
use crate::etag::Etag;
use crate::speculation;
use crate::store::Store;
use crate::version::VersionName;
use crate::write::body;
use crate::write::body_writer::{BodyPlan, Content, store_body};
use crate::write::encrypt::ObjectEncryptor;
use crate::write::pool::hint_if_tiered;
use crate::write::retarget::WrittenTargets;

/// Maximum size in bytes of the body of a PUT, of a part and of a copy.
pub(crate) const OBJECT_SIZE_MAX: u64 = 5 << 30;

/// The checksum that S3 has computed since 2024 when the client specifies no algorithm.
pub(crate) const CHECKSUM_DEFAULT: ChecksumAlgorithm = ChecksumAlgorithm::Crc64Nvme;

/// The parameters of a PUT, other than its body.
#[derive(Clone, Debug, Default)]
pub struct PutRequest {
    /// Standard headers to keep (`content-type`, `cache-control`, ...), names in lower case.
    pub headers: BTreeMap<String, String>,
    /// User metadata, names in lower case and without `x-amz-meta-`.
    pub user_metadata: BTreeMap<String, String>,
    /// The storage class of the object, which determines where its data is stored; `None` is `STANDARD`.
    pub storage_class: Option<String>,
    /// Tags.
    pub tags: BTreeMap<String, String>,
    /// Access control list, stored verbatim. `None` makes the object private to the bucket's owner.
    pub acl: Option<String>,
    /// The encryption to use. `None` stores the object unencrypted.
    pub protection: Option<Protection>,
    /// The Object Lock settings. The bucket's default applies where they are unset.
    pub lock: VersionLock,
    /// The precondition that the key's current version must meet for the PUT to succeed.
    pub condition: Precondition,
    /// The declared size and digests of the body.
    pub expected: ExpectedBody,
    /// The original identity of a version that is copied from another store. `None` for a new one.
    pub replica: Option<Replica>,
}

/// The properties of a body that the client declared. A body that differs is not stored.
#[derive(Clone, Debug, Default)]
pub struct ExpectedBody {
    /// Number of bytes after decoding any transfer or chunk encoding.
    pub size: Option<u64>,
    /// `Content-MD5`.
    pub md5: Option<[u8; 16]>,
    /// The checksum that the client declared or requested with `x-amz-checksum-*` and related headers.
    pub checksum: ChecksumRequest,
}

/// The result of a PUT, a part upload, a copy or the completion of a multipart upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutResult {
    /// ETag.
    pub etag: Etag,
    /// Stored checksum.
    pub checksum: Option<Checksum>,
    /// Size in bytes.
    pub size: u64,
    /// The time at which the object or part was committed.
    pub modified: UnixMillis,
    /// The version id. `None` for a part, and in a bucket that has never had versioning.
    pub version: Option<VersionName>,
    /// The encryption method, or `None` if unencrypted.
    pub encryption: Option<Method>,
}

/// An object whose body is stored and verified, but not yet committed.
pub(crate) struct PreparedPut {
    pub(crate) write: ActiveWrite,
    pub(crate) command: PutObject,
    cause: Option<Arc<Cause>>,
    replica: Option<Replica>,
    pub(crate) targets: WrittenTargets,
    encryption: Option<Method>,
}

impl Store {
    /// Stores `body` under `key`, whole or not at all.
    ///
    /// Durable on return. Dropped before it resolves, the object may or may not be stored.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`, `PreconditionFailed`, `NoSuchKey` (`If-Match` on a missing key), `BadDigest`,
    /// `ChecksumMismatch`, `EntityTooLarge` (5 GiB), `Key`, `Body`, `QuotaExceeded`, `SlowDown`, `DiskFull`,
    /// `Unavailable`.
    pub async fn put_object(
        &self,
        bucket: &Bucket,
        key: &str,
        request: PutRequest,
        body: Box<dyn body::Body>,
    ) -> Result<PutResult> {
        self.shadows().before_write(bucket, key, &request.condition).await?;
        let prepared = self.prepare_put(bucket, key, request, body).await?;
        self.commit_put(prepared, StoredAnnotations::none(self.bodies())).await
    }

    /// Stores and verifies `body` without committing the object to the metadata.
    pub(crate) async fn prepare_put(
        &self,
        bucket: &Bucket,
        key: &str,
        request: PutRequest,
        body: Box<dyn body::Body>,
    ) -> Result<PreparedPut> {
        let may_write_shards = request.expected.size.is_none_or(|size| (self.config().inline_size_max as u64) < size);
        if may_write_shards {
            speculation::confirm().await?;
        }
        let encryptor = self.keys().new_encryptor(request.protection.as_ref(), bucket.origin).await?;
        let write = self.metadata().begin_write();
        let algorithm = request.expected.checksum.algorithm().unwrap_or(CHECKSUM_DEFAULT);
        let class = StorageClass::of(request.storage_class.as_deref());
        let plan = BodyPlan {
            class,
            expected: &request.expected,
            algorithms: &[algorithm],
            inline_size_max: self.config().inline_size_max,
            size_max: OBJECT_SIZE_MAX,
            segment_encryptor: encryptor
                .as_ref()
                .map(|encryptor| encryptor.for_segment(SegmentName::Whole))
                .transpose()?,
        };
        let stored = store_body(self.bodies(), &write, &plan, body).await?;
        let etag = stored.etag(encryptor.as_ref());
        let (body, targets) = match stored.content {
            Content::Inline(bytes) => (Body::Inline(bytes), WrittenTargets::new()),
            Content::Striped(segment, targets) => (Body::Striped(vec![segment]), targets),
        };
        let mut object = ObjectRecord {
            storage_class: request.storage_class,
            checksum: Some(stored.digests.checksum(algorithm)),
            headers: request.headers,
            user_metadata: request.user_metadata,
            tags: request.tags,
            acl: request.acl,
            encryption: encryptor.as_ref().map(ObjectEncryptor::record),
            lock: request.lock,
            ..ObjectRecord::plain(stored.size, etag, body)
        };
        if class.is_archive() {
            object.set_class(class);
        }
        let command = PutObject {
            bucket: bucket.id,
            key: key.to_owned(),
            object,
            precondition: request.condition,
            write_id: write.write_id(),
            intent_epoch: write.intent_epoch(),
        };
        let encryption = encryptor.map(|encryptor| encryptor.method().clone());
        Ok(PreparedPut { write, command, cause: bucket.cause.clone(), replica: request.replica, targets, encryption })
    }

    /// Commits a prepared object together with its annotations.
    pub(crate) async fn commit_put(
        &self,
        prepared: PreparedPut,
        annotations: StoredAnnotations<'_>,
    ) -> Result<PutResult> {
        let PreparedPut { write, command, cause, replica, mut targets, encryption } = prepared;
        let condition = command.precondition.clone();
        let striped = command.object.segments().first().map(|segment| (command.object.class(), segment.write_id));
        let (mut writes, annotations) = annotations.take(&mut targets);
        writes.push(write);
        let command = if annotations.is_empty() {
            ReplicaWrite::Put(Box::new(command)).command(replica)
        } else {
            Command::PutAnnotated(Box::new(PutAnnotated { put: command, annotations }))
        };
        let reply = self.bodies().commit_all(writes, command.caused_by(cause.as_deref()), &targets).await;
        let result = PutResult::of(reply.map_err(|error| error.under(&condition))?)?;
        if let Some((class, write_id)) = striped {
            hint_if_tiered(self, class, write_id);
        }
        Ok(PutResult { encryption, ..result })
    }
}

impl PutResult {
    /// Converts the metadata's reply to a PUT or a multipart completion. The reply lacks the encryption method, so the
    /// caller sets it.
    pub(crate) fn of(reply: Reply) -> Result<Self> {
        let Reply::ObjectPut(put) = reply else { return Err(Error::unexpected_reply()) };
        let ObjectPut { modified, etag, checksum, size, version } = put;
        Ok(Self { etag, checksum, size, modified: modified.millis(), version, encryption: None })
    }
}
