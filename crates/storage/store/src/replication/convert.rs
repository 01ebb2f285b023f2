//! Converts between metadata records and canonical records.

use std::collections::BTreeMap;

use env::UnixMillis;
use meta::query::{self, PlacedVersion, VersionKey};
use meta::record::{Body, Hlc, ObjectPart, ObjectRecord, PART_NUMBER_MAX, VersionId, VersionName, VersionRecord};
use meta::{BucketId, View};
use replication_wire::{Annotation, Content, Local, Name, Object, Part, Record};

use crate::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind};
use crate::error::{Error, Result};
use crate::etag::Etag;
use crate::multipart::complete_upload::MULTIPART_SIZE_MAX;
use crate::object::{LegalHold, Retention, RetentionMode, VersionLock};

/// The error for a received version record that is inconsistent.
pub(super) const INVALID: Error = Error::InvalidRequest("The version record is inconsistent");

pub(super) fn version_key(name: &Name) -> VersionKey {
    let id = name.id.map(|(time, site)| VersionId { committed: Hlc::from_bits(time), site });
    (name.key.clone(), id.into())
}

pub(super) fn name(key: String, version: VersionName) -> Name {
    Name { key, id: version.id().map(|id| (id.committed.bits(), id.site)) }
}

/// Returns the canonical record of a version of `key`.
pub(super) fn record(view: &dyn View, bucket: BucketId, key: &str, version: PlacedVersion) -> Result<Record> {
    let name = name(key.to_owned(), version.record.name());
    let imported_id = query::imported_id(view, bucket, key, version.record.name())?.map(|id| id.as_str().to_owned());
    let place = version.place.filter(|_| name.id.is_none()).map(|place| place.committed.bits());
    let (modified, local, object) = match version.record {
        VersionRecord::Marker(marker) => (marker.modified, Local::default(), None),
        VersionRecord::Object(stored) => {
            let annotations = annotations(view, bucket, key, &stored)?;
            (stored.modified, local(view, bucket, &stored)?, Some(Object { annotations, ..object(stored) }))
        }
    };
    Ok(Record { name, place, modified: modified.millis().0, object, local: Local { imported_id, ..local } })
}

fn annotations(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    object: &ObjectRecord,
) -> Result<BTreeMap<String, Annotation>> {
    if object.annotations == 0 {
        return Ok(BTreeMap::new());
    }
    let all = query::Annotations { key, version: object.version.into(), prefix: "", after: None, limit: usize::MAX };
    let annotation =
        |it: ObjectRecord| Annotation { size: it.size, etag: it.etag.to_string(), checksum: it.checksum.map(checksum) };
    Ok(query::list_annotations(view, bucket, &all)?.into_iter().map(|(name, it)| (name, annotation(it))).collect())
}

fn object(stored: ObjectRecord) -> Object {
    let part = |part: ObjectPart| Part { number: part.number, size: part.size, checksum: part.checksum.map(checksum) };
    let content = Content {
        size: stored.size,
        etag: stored.etag.to_string(),
        checksum: stored.checksum.map(checksum),
        parts: stored.parts.into_iter().map(part).collect(),
        storage_class: stored.storage_class,
        headers: stored.headers,
        metadata: stored.user_metadata,
    };
    let retention = stored.lock.retention.map(|Retention { mode, until }| replication_wire::Retention {
        is_compliance: mode == RetentionMode::Compliance,
        until: until.0,
    });
    let hold = stored.lock.hold.map(|hold| hold == LegalHold::On);
    Object { content, tags: stored.tags, retention, hold, annotations: BTreeMap::new() }
}

fn local(view: &dyn View, bucket: BucketId, stored: &ObjectRecord) -> Result<Local> {
    let encryption = super::protection::canonical(view, bucket, stored)?;
    let writes: Vec<u8> = stored.segments().iter().flat_map(|segment| segment.write_id.0.to_be_bytes()).collect();
    let body_id = if writes.is_empty() { None } else { blake3::hash(&writes).as_bytes().first_chunk().copied() };
    Ok(Local { encryption, acl: stored.acl.clone(), body_id, imported_id: None })
}

fn checksum(stored: Checksum) -> replication_wire::Checksum {
    let numbered = ChecksumAlgorithm::ALL.into_iter().zip(1..).find(|(known, _)| *known == stored.algorithm());
    let (_, algorithm) = numbered.expect("all algorithms are listed");
    replication_wire::Checksum {
        algorithm,
        is_composite: stored.kind() == ChecksumKind::Composite,
        value: stored.value().to_vec(),
    }
}

pub(super) fn stored_checksum(checksum: Option<&replication_wire::Checksum>) -> Result<Option<Checksum>> {
    let Some(replication_wire::Checksum { algorithm, is_composite, value }) = checksum else { return Ok(None) };
    let algorithm = ChecksumAlgorithm::ALL.get(usize::from(algorithm.wrapping_sub(1))).ok_or(INVALID)?;
    let kind = if *is_composite { ChecksumKind::Composite } else { ChecksumKind::FullObject };
    Checksum::new(*algorithm, kind, value.clone().into()).map(Some).ok_or(INVALID)
}

pub(super) fn stored_etag(text: &str) -> Result<Etag> {
    Etag::parse(text).filter(|_| text.bytes().all(|byte| byte.is_ascii_graphic())).ok_or(INVALID)
}

/// Validates a canonical object and converts it to a metadata record, still without a body.
pub(super) fn stored(record: &Record, object: &Object) -> Result<ObjectRecord> {
    let Content { size, etag, checksum, parts, storage_class, headers, metadata } = object.content.clone();
    let fits = parts.is_sorted_by(|first, second| first.number < second.number)
        && parts.iter().all(|part| (1..=PART_NUMBER_MAX).contains(&part.number) && part.size <= size)
        && size <= MULTIPART_SIZE_MAX
        && (parts.is_empty() || parts.iter().map(|part| part.size).sum::<u64>() == size);
    if !fits {
        return Err(INVALID);
    }
    let part = |Part { number, size, checksum }| {
        Ok(ObjectPart { number, size, checksum: stored_checksum(checksum.as_ref())? })
    };
    let retention = object.retention.map(|retention| Retention {
        mode: if retention.is_compliance { RetentionMode::Compliance } else { RetentionMode::Governance },
        until: UnixMillis(retention.until),
    });
    let hold = object.hold.map(|is_on| if is_on { LegalHold::On } else { LegalHold::Off });
    Ok(ObjectRecord {
        modified: Hlc::from_millis(UnixMillis(record.modified)),
        checksum: stored_checksum(checksum.as_ref())?,
        parts: parts.into_iter().map(part).collect::<Result<_>>()?,
        storage_class,
        headers,
        user_metadata: metadata,
        tags: object.tags.clone(),
        acl: record.local.acl.clone(),
        lock: VersionLock { retention, hold },
        ..ObjectRecord::plain(size, stored_etag(&etag)?, Body::Apart)
    })
}
