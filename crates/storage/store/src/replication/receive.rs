//! Writes canonical records into a replica. Every body and annotation is verified against the checksum in its record.
//! The ciphertext of an SSE-C version is stored as it arrives.

use std::collections::BTreeMap;

use encryption::{CHUNK_SIZE, Protection, SegmentName, TAG_SIZE};
use env::UnixMillis;
use meta::Command;
use meta::command::{
    ANNOTATION_SIZE_MAX, BindBucket, NewAnnotation, ReceiveVersion, Received, ReceivedObject, SwapVersion,
};
use meta::record::{Body, Hlc, ImportedId, ObjectRecord, Segment, StorageClass, WriteId};
use replication_wire::protocol::{Acquire, FencingToken, TAKEOVER_SNAPSHOT_PREFIX, Versioning, Write};
use replication_wire::{Annotation, Object, Piece, Record};

use super::ciphertext::as_stored;
use super::convert::{self, INVALID};
use super::transfers::Transfer;
use super::{Payload, Records};
use crate::active::ActiveWrite;
use crate::annotation::COUNT_MAX;
use crate::bucket::{self, Bucket, BucketLock};
use crate::checksum::{Checksum, ChecksumKind, ChecksumRequest};
use crate::error::{Error, Result};
use crate::store::Store;
use crate::write::body_writer::{BodyPlan, Content, DiscardOnDrop, Input, store_input};
use crate::write::encrypt::ObjectEncryptor;
use crate::write::pool::hint_if_tiered;
use crate::write::put::{ExpectedBody, OBJECT_SIZE_MAX};
use crate::write::retarget::WrittenTargets;

/// Maximum number of pieces (body and annotations) of one received version that are stored inline in its command.
/// Further pieces are striped, regardless of their size.
const INLINE_COUNT_MAX: usize = 64;
/// The size of the largest body or part with the tags of its chunks.
const CIPHERTEXT_SIZE_MAX: u64 = OBJECT_SIZE_MAX + OBJECT_SIZE_MAX.div_ceil(CHUNK_SIZE as u64) * TAG_SIZE as u64;

const NOT_KEPT: Error =
    Error::InvalidRequest("The first parts of the version are no longer kept, so its transfer must start again");

/// Stores the body and the annotations of one received version. Their shards are deleted unless the version is
/// committed.
pub(super) struct PieceWriter<'a> {
    store: &'a Store,
    bucket: &'a Bucket,
    protection: Option<Protection>,
    pub(super) input: Input,
    pub(super) payload: Payload,
    writes: Vec<ActiveWrite>,
    discards: Vec<DiscardOnDrop<'a>>,
    targets: WrittenTargets,
    /// The striped writes, with their storage classes.
    striped: Vec<(StorageClass, WriteId)>,
}

impl Records<'_> {
    /// Binds a bucket to a source (acquires its fencing token), and gives it the source's versioning.
    ///
    /// # Errors
    ///
    /// `BucketNotEmpty`; `InvalidBucketState` if it has another binding, lifecycle rules or a migration source.
    pub async fn acquire(self, bucket: &Bucket, acquire: Acquire) -> Result<()> {
        let undo = acquire
            .overwrites
            .then(|| format!("{TAKEOVER_SNAPSHOT_PREFIX}{:012x}", self.store.env().random_u128() >> 80));
        let (expected, binding) = (acquire.expected.map(stored), Some(stored(acquire.binding)));
        let command = BindBucket { bucket: bucket.id, expected, binding, undo };
        self.store.metadata().propose(Command::BindBucket(command)).await?;
        if let Some(former) = acquire.expected.filter(|former| former.source != acquire.binding.source) {
            self.forget_proven(bucket, former).await?;
        }
        self.follow_versioning(bucket, acquire.versioning).await
    }

    /// Gives a replica the versioning and the object lock of its source.
    ///
    /// # Errors
    ///
    /// `NoSuchBucket`.
    pub async fn follow_versioning(self, bucket: &Bucket, source: Versioning) -> Result<()> {
        let versioning = match source {
            _ if bucket.lock.is_some() => return Ok(()),
            Versioning::Never => return Ok(()),
            Versioning::Suspended => bucket::Versioning::Suspended,
            Versioning::Enabled | Versioning::Locked => bucket::Versioning::Enabled,
        };
        if bucket.versioning != Some(versioning) {
            self.store.buckets().set_versioning(bucket, versioning).await?;
        }
        if source == Versioning::Locked {
            self.store.buckets().set_lock(bucket, BucketLock::default()).await?;
        }
        Ok(())
    }

    /// Changes one version atomically. `protection` is the bucket's default encryption. A version that was encrypted
    /// at the source stays encrypted, and keeps SSE-KMS.
    ///
    /// # Errors
    ///
    /// `InvalidBucketState` for another binding, `InvalidRequest`, `Locked`; `PreconditionFailed` for a swap of a
    /// version that has changed; and those of [`Store::put_object`].
    pub async fn receive(
        self,
        (bucket, binding): (&Bucket, FencingToken),
        write: &Write,
        protection: Option<Protection>,
        payload: Payload,
    ) -> Result<()> {
        let expected = match write {
            Write::Repair(record, pieces) => return Box::pin(self.repair(bucket, record, pieces, payload)).await,
            Write::Swap(swap) => Some(self.fingerprint(bucket, write.name(), swap.expected).await?),
            Write::Put(..) | Write::Remove(_) => None,
        };
        let imported_id = self.imported_id(write)?;
        let (store, mut writer) = (self.store, PieceWriter::new(self.store, bucket, protection, payload));
        let (received, place) = match write.record() {
            None => (Received::Nothing, None),
            Some(record) => {
                self.check_lead(record).await?;
                let received = match &record.object {
                    Some(object) => Received::Object(Box::new(writer.object(record, object, write.pieces()).await?)),
                    None => Received::Marker(Hlc::from_millis(UnixMillis(record.modified))),
                };
                (received, record.place.map(Hlc::from_bits))
            }
        };
        writer.payload.finish().await?;
        writer.discards.into_iter().for_each(DiscardOnDrop::cancel);
        let ((key, name), write_id) = (convert::version_key(write.name()), store.metadata().new_write_id());
        let version =
            ReceiveVersion { bucket: bucket.id, binding: stored(binding), key, name, place, received, write_id };
        let command = match expected {
            Some(expected) => Command::SwapVersion(Box::new(SwapVersion { expected, version })),
            None => Command::ReceiveVersion(Box::new(version)),
        };
        store.bodies().commit_all(writer.writes, command.imported_as(imported_id), &writer.targets).await?;
        writer.striped.into_iter().for_each(|(class, write_id)| hint_if_tiered(store, class, write_id));
        Ok(())
    }

    /// Returns the imported id of a received version. Fails if this cluster cannot store it yet.
    fn imported_id(self, write: &Write) -> Result<Option<ImportedId>> {
        let Some(text) = write.record().and_then(|record| record.local.imported_id.as_ref()) else { return Ok(None) };
        self.store.require_level(meta::level::IMPORTED_IDS)?;
        ImportedId::parse(text).map(Some).ok_or(INVALID)
    }
}

impl<'a> PieceWriter<'a> {
    pub(super) fn new(store: &'a Store, bucket: &'a Bucket, protection: Option<Protection>, payload: Payload) -> Self {
        let (writes, discards, targets) = (Vec::new(), Vec::new(), WrittenTargets::new());
        Self {
            store,
            bucket,
            protection,
            input: Input::Plaintext,
            payload,
            writes,
            discards,
            targets,
            striped: Vec::new(),
        }
    }

    async fn object(&mut self, record: &Record, object: &Object, pieces: &[(Piece, u64)]) -> Result<ReceivedObject> {
        if COUNT_MAX < object.annotations.len() as u64 || !pieces.is_sorted_by(|first, second| first.0 < second.0) {
            return Err(INVALID);
        }
        let envelope = record.envelope().map(|it| self.store.records().stored_envelope(object, it)).transpose()?;
        if envelope.is_some() {
            (self.protection, self.input) = (None, Input::Ciphertext);
        } else if !pieces.is_empty() {
            self.protection = self.store.records().protection(self.bucket, record, self.protection.take()).await?;
        }
        let (mut stored, mut intent_epochs) = (convert::stored(record, object)?, Vec::new());
        let mut annotations: BTreeMap<_, _> = object.annotations.keys().map(|name| (name.clone(), None)).collect();
        for (piece, size) in pieces {
            match piece {
                Piece::Body => {
                    let mut sent = as_stored(ObjectRecord { encryption: envelope.clone(), ..stored.clone() });
                    if sent.parts.is_empty() {
                        self.fill(&mut sent).await?;
                    } else {
                        self.fill_resumably(&mut sent, record, *size).await?;
                    }
                    (stored.body, stored.encryption) = (sent.body, envelope.clone().or(sent.encryption));
                    intent_epochs
                        .extend(self.writes.iter().take(stored.segments().len()).map(ActiveWrite::intent_epoch));
                }
                Piece::Annotation(name) => {
                    let new = self.annotation(object.annotations.get(name).ok_or(INVALID)?).await?;
                    annotations.insert(name.clone(), Some(new));
                }
            }
        }
        Ok(ReceivedObject { record: stored, intent_epochs, annotations })
    }

    async fn annotation(&mut self, Annotation { size, etag, checksum }: &Annotation) -> Result<NewAnnotation> {
        if !(1..=ANNOTATION_SIZE_MAX).contains(size) {
            return Err(INVALID);
        }
        let mut record = ObjectRecord::plain(*size, convert::stored_etag(etag)?, Body::Apart);
        record.checksum = convert::stored_checksum(checksum.as_ref())?;
        self.fill(&mut record).await?;
        let write = self.writes.last().expect("the write was just added");
        Ok(NewAnnotation { record, write_id: write.write_id(), intent_epoch: write.intent_epoch() })
    }

    /// Stores the next bytes of the payload as the body of `record`.
    pub(super) async fn fill(&mut self, record: &mut ObjectRecord) -> Result<()> {
        let encryptor = self.store.keys().new_encryptor(self.protection.as_ref(), self.bucket.origin).await?;
        record.encryption = encryptor.as_ref().map(ObjectEncryptor::record);
        let class = record.class();
        if record.parts.is_empty() {
            let written = self.write(encryptor.as_ref(), (class, None), record.size, record.checksum.clone()).await?;
            record.body = self.adopt(class, written);
            return Ok(());
        }
        let mut segments = Vec::new();
        for part in &record.parts {
            let written =
                self.write(encryptor.as_ref(), (class, Some(part.number)), part.size, part.checksum.clone()).await?;
            segments.extend(self.adopt_part(class, written));
        }
        record.body = Body::Striped(segments);
        Ok(())
    }

    /// Like [`PieceWriter::fill`], for the multipart object `canonical`. The payload has the last `size` bytes of its
    /// body, and an interrupted transfer has the others. The parts that arrive are kept if this transfer fails too.
    async fn fill_resumably(&mut self, record: &mut ObjectRecord, canonical: &Record, size: u64) -> Result<()> {
        let (store, class) = (self.store, record.class());
        let transfer = if size < record.size {
            store.transfers().take(self.bucket.id, canonical, record.size - size).ok_or(NOT_KEPT)?
        } else {
            let encryptor = store.keys().new_encryptor(self.protection.as_ref(), self.bucket.origin).await?;
            Transfer::new(store.bodies().clone(), self.bucket.id, canonical.clone(), encryptor)
        };
        let (encryptor, kept_count) = (transfer.encryptor.clone(), transfer.parts.len());
        let slot = store.transfers().share(transfer);
        for part in record.parts.iter().skip(kept_count) {
            let written =
                self.write(encryptor.as_deref(), (class, Some(part.number)), part.size, part.checksum.clone()).await?;
            let mut shared = slot.lock();
            let Some(transfer) = shared.as_mut() else {
                // Adopting the part lets this writer discard it.
                self.adopt(class, written);
                return Err(NOT_KEPT);
            };
            transfer.add(written, part.size);
        }
        let mut transfer = slot.lock().take().ok_or(NOT_KEPT)?;
        record.encryption = encryptor.as_deref().map(ObjectEncryptor::record);
        record.body = Body::Striped(transfer.parts.drain(..).flat_map(|part| self.adopt_part(class, part)).collect());
        Ok(())
    }

    /// Stores the whole body of a received version or annotation, or the part with this number, in a storage class.
    async fn write(
        &mut self,
        encryptor: Option<&ObjectEncryptor>,
        (class, part): (StorageClass, Option<u16>),
        size: u64,
        checksum: Option<Checksum>,
    ) -> Result<(ActiveWrite, Content)> {
        let write = self.store.metadata().begin_write();
        let write_id = write.write_id();
        let name = part.map_or(SegmentName::Whole, |number| SegmentName::Part { number, write_id: write_id.0 });
        let checksum = checksum.filter(|checksum| checksum.kind() == ChecksumKind::FullObject);
        let algorithm = checksum.as_ref().map(Checksum::algorithm);
        let checksum = checksum.map(ChecksumRequest::Expect).unwrap_or_default();
        let may_be_inline = part.is_none() && self.writes.len() < INLINE_COUNT_MAX;
        let plan = BodyPlan {
            class,
            expected: &ExpectedBody { size: Some(size), md5: None, checksum },
            algorithms: algorithm.as_slice(),
            inline_size_max: if may_be_inline { self.store.config().inline_size_max } else { 0 },
            size_max: if self.input == Input::Ciphertext { CIPHERTEXT_SIZE_MAX } else { OBJECT_SIZE_MAX },
            segment_encryptor: encryptor.map(|encryptor| encryptor.for_segment(name)).transpose()?,
        };
        let stored = store_input(self.store.bodies(), &write, &plan, self.payload.section(size), self.input).await?;
        Ok((write, stored.content))
    }

    /// Makes a finished write part of the received version.
    fn adopt(&mut self, class: StorageClass, (write, content): (ActiveWrite, Content)) -> Body {
        let write_id = write.write_id();
        self.writes.push(write);
        match content {
            Content::Inline(bytes) => Body::Inline(bytes),
            Content::Striped(segment, targets) => {
                self.discards.push(DiscardOnDrop::new(self.store.bodies(), write_id));
                self.targets.extend(targets);
                self.striped.push((class, write_id));
                Body::Striped(vec![segment])
            }
        }
    }

    fn adopt_part(&mut self, class: StorageClass, part: (ActiveWrite, Content)) -> Vec<Segment> {
        match self.adopt(class, part) {
            Body::Striped(segments) => segments,
            Body::Inline(_) | Body::Apart | Body::Member(_) => unreachable!("parts are never inline"),
        }
    }
}

pub(super) fn stored(FencingToken { source, round }: FencingToken) -> meta::record::FencingToken {
    meta::record::FencingToken { source, round }
}
