//! Values shared by the samples.

use std::collections::BTreeMap;

use bytes::Bytes;
use meta::record::{
    Body, Checksum, ChecksumAlgorithm, ChecksumKind, EncryptionRecord, Etag, Hlc, LegalHold, ObjectPart, ObjectRecord,
    PartRecord, Retention, RetentionMode, Segment, StripeException, StripeSlot, UnknownFields, UploadId, VersionId,
    VersionLock, WriteId,
};
use placement::{DiskId, Epoch, GroupId};

pub(crate) const TIME: Hlc = Hlc::from_bits(0x0190_1234_5678_0005);
pub(crate) const WRITE: WriteId = WriteId(0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10);
pub(crate) const UPLOAD: UploadId = UploadId { initiated: TIME, site: 2 };
pub(crate) const VERSION: VersionId = VersionId { committed: TIME, site: 3 };

pub(crate) fn texts<const N: usize>(texts: [(&str, &str); N]) -> BTreeMap<String, String> {
    texts.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(crate) fn checksum() -> Checksum {
    let value = Bytes::from_static(&[1, 2, 3, 4]);
    Checksum::new(ChecksumAlgorithm::Crc32c, ChecksumKind::Composite, value).unwrap()
}

/// Returns a segment of two stripes. The second has one missing shard and one handed-off shard.
pub(crate) fn segment() -> Segment {
    let slot = |group, epoch| StripeSlot { group: GroupId(group), epoch: Epoch(epoch) };
    let exception = StripeException { missing: [1].into(), since: TIME, overrides: [(5, DiskId(9))].into() };
    Segment {
        write_id: WRITE,
        size: 5 << 20,
        coding: meta::record::Coding::Plain,
        data: 4,
        parity: 2,
        shard_size: 1 << 20,
        slots: vec![slot(7, 1), slot(300, 2)],
        exceptions: [(1, exception)].into(),
    }
}

pub(crate) fn part() -> PartRecord {
    PartRecord {
        modified: TIME,
        etag: Etag::Md5([0x22; 16]),
        checksum: Some(checksum()),
        segment: segment(),
        plain_size: Some(5_000_000),
        unknown: UnknownFields::default(),
    }
}

/// Returns an object with all optional fields set.
pub(crate) fn object() -> ObjectRecord {
    let retention = Retention { mode: RetentionMode::Compliance, until: env::UnixMillis(1_700_000_000_000) };
    ObjectRecord {
        modified: TIME,
        storage_class: Some("GLACIER".to_owned()),
        checksum: Some(checksum()),
        headers: texts([("content-type", "text/plain")]),
        user_metadata: texts([("colour", "blue")]),
        tags: texts([("tag", "value")]),
        parts: vec![ObjectPart { number: 3, size: 5 << 20, checksum: Some(checksum()) }],
        version: Some(VERSION),
        acl: Some("acl".to_owned()),
        encryption: Some(EncryptionRecord { layers: 1, envelope: Bytes::from_static(b"envelope") }),
        lock: VersionLock { retention: Some(retention), hold: Some(LegalHold::On) },
        noncurrent_since: Some(TIME),
        was_whole: true,
        annotations: 2,
        ..ObjectRecord::plain(
            5 << 20,
            Etag::Multipart { md5: [0x11; 16], part_count: 2 },
            Body::Striped(vec![segment()]),
        )
    }
}

/// Returns an object with an inline body.
pub(crate) fn small_object() -> ObjectRecord {
    ObjectRecord::plain(4, Etag::Md5([0x33; 16]), Body::Inline(Bytes::from_static(b"body")))
}
