//! Commands about objects, their versions and annotations.

use std::collections::BTreeMap;

use bytes::Bytes;
use env::UnixMillis;
use meta::command::*;
use meta::query::{self, Annotations, Bucket, ListVersions, VersionEntry};
use meta::record::{
    Body, EncryptionRecord, Etag, Governance, Hlc, LegalHold, ObjectRecord, PartRecord, Retention, RetentionMode,
    UnknownFields, VersionLock, VersionName, WriteId,
};
use meta::{Command, View};

use super::writer::Writer;
use crate::values::texts;

const DAY: u64 = 24 * 3_600_000;

impl Writer {
    /// Returns a new object record, inline or striped.
    pub(super) fn new_object(&mut self, view: &dyn View, write_id: WriteId, is_striped: bool) -> ObjectRecord {
        let etag = Self::etag(write_id);
        if !is_striped {
            // From level 7 on, some bodies are large enough to become members.
            let base = if 7 <= self.level && self.once_in(3) { 252 } else { 0 };
            let body = Bytes::from(vec![b'x'; base + usize::try_from(self.below(12)).unwrap()]);
            return ObjectRecord::plain(body.len() as u64, etag, Body::Inline(body));
        }
        let size = 1 + self.below(9 << 20);
        let envelope = Bytes::from_static(b"envelope");
        let encryption = self.once_in(5).then_some(EncryptionRecord { layers: 1, envelope });
        let mut object = ObjectRecord { encryption, ..ObjectRecord::plain(size, etag, Body::Apart) };
        object.body = Body::Striped(vec![self.segment(view, write_id, object.stored_size())]);
        object
    }

    fn put(&mut self, view: &dyn View) -> PutObject {
        let (bucket, key) = (self.bucket(view), self.key());
        let pinned = if self.once_in(10) { query::pinned_writes(view, None, 10).unwrap() } else { Vec::new() };
        let write_id = self.pick(pinned).map_or_else(|| self.write_id(), |(write, _)| write);
        let is_striped = self.once_in(2);
        let mut object = self.new_object(view, write_id, is_striped);
        if self.once_in(4) {
            object.tags = texts([("tag", ["1", "2"][usize::from(self.once_in(2))])]);
            object.headers = texts([("content-type", "text/plain")]);
        }
        if bucket.record.lock.is_some() && self.once_in(3) {
            object.lock = VersionLock { retention: Some(self.retention()), hold: None };
        }
        if 7 <= self.level && self.once_in(2) {
            object.set_class(self.pick(super::classes::CLASSES.into()).unwrap());
        }
        let current = query::object_without_body(view, bucket.id, &key).unwrap();
        let precondition = match (self.below(8), current) {
            (0, Some(current)) => Precondition::matches(current.etag),
            (0, None) => Precondition::absent(),
            (1, _) if self.once_in(4) => Precondition::absent(),
            _ => Precondition::default(),
        };
        PutObject { bucket: bucket.id, key, object, precondition, write_id, intent_epoch: Self::epoch(view) }
    }

    pub(super) fn put_object(&mut self, view: &dyn View) -> Option<Command> {
        Some(Command::PutObject(Box::new(self.put(view))))
    }

    pub(super) fn put_annotated(&mut self, view: &dyn View) -> Option<Command> {
        let put = self.put(view);
        let names = ["one", "two", "three"].into_iter().take(1 + usize::from(self.once_in(2)));
        let annotations = names.map(|name| (name.to_owned(), self.annotation(view))).collect::<BTreeMap<_, _>>();
        Some(Command::PutAnnotated(Box::new(PutAnnotated { put, annotations })))
    }

    pub(super) fn annotation(&mut self, view: &dyn View) -> NewAnnotation {
        let write_id = self.write_id();
        let body = Bytes::from(vec![b'y'; 1 + usize::try_from(self.below(8)).unwrap()]);
        let mut record = ObjectRecord::plain(body.len() as u64, Self::etag(write_id), Body::Inline(body));
        if self.once_in(4) {
            let size = 1 + self.below(ANNOTATION_SIZE_MAX);
            let body = Body::Striped(vec![self.segment(view, write_id, size)]);
            record = ObjectRecord::plain(size, record.etag, body);
        }
        NewAnnotation { record, write_id, intent_epoch: Self::epoch(view) }
    }

    pub(super) fn delete_object(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view);
        let (key, object) = self.object(view, &bucket)?;
        let precondition = if self.once_in(3) { Precondition::matches(object.etag) } else { Precondition::default() };
        Some(Command::DeleteObject(DeleteObject { bucket: bucket.id, key, precondition, write_id: self.write_id() }))
    }

    /// A version of any kind.
    fn version(&mut self, view: &dyn View, bucket: &Bucket) -> Option<(String, VersionName)> {
        let request = ListVersions { limit: 1000, ..ListVersions::default() };
        match self.pick(query::list_versions(view, bucket.id, &request).unwrap().entries)? {
            VersionEntry::Version { key, name, .. } => Some((key, name)),
            VersionEntry::CommonPrefix(_) => None,
        }
    }

    pub(super) fn delete_version(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.versioned_bucket(view);
        let (key, version) = self.version(view, &bucket)?;
        Some(Command::DeleteVersion(DeleteVersion {
            bucket: bucket.id,
            key,
            version,
            precondition: Precondition::default(),
            governance: self.governance(),
            write_id: self.write_id(),
        }))
    }

    fn governance(&mut self) -> Governance {
        if self.once_in(2) { Governance::Bypassed } else { Governance::Observed }
    }

    fn retention(&mut self) -> Retention {
        let mode = if self.once_in(3) { RetentionMode::Compliance } else { RetentionMode::Governance };
        Retention { mode, until: UnixMillis(self.time + 1 + self.below(5 * DAY)) }
    }

    pub(super) fn set_detail(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = if self.once_in(2) { self.versioned_bucket(view) } else { self.bucket(view) };
        let (key, version) = self.version(view, &bucket)?;
        let object = query::version_without_body(view, bucket.id, &key, version).unwrap()?.object()?;
        let has_lock = bucket.record.lock.is_some();
        let detail = match (self.below(5), object.encryption) {
            (0, _) if has_lock => {
                let retention = if self.once_in(4) { None } else { Some(self.retention()) };
                ObjectDetail::Retention { retention, governance: self.governance() }
            }
            (1, _) if has_lock => ObjectDetail::LegalHold(if self.once_in(3) { LegalHold::On } else { LegalHold::Off }),
            (2 | 3, Some(encryption)) => ObjectDetail::Envelope {
                from: encryption.envelope.to_vec(),
                to: self.below(99).to_string().into_bytes(),
            },
            (4, _) => ObjectDetail::Acl((!self.once_in(3)).then(|| "acl".to_owned())),
            _ => ObjectDetail::Tags(texts([("tag", ["1", "2"][usize::from(self.once_in(2))])])),
        };
        let version = Some(version);
        Some(Command::SetObjectDetail(SetObjectDetail { bucket: bucket.id, key, version, detail }))
    }

    pub(super) fn put_annotation(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view);
        let (key, version) = self.version(view, &bucket)?;
        let object = query::version_without_body(view, bucket.id, &key, version).unwrap()?.object()?;
        Some(Command::PutAnnotation(Box::new(PutAnnotation {
            bucket: bucket.id,
            key,
            version,
            base: object.modified,
            name: ["one", "two", "three"][usize::try_from(self.below(3)).unwrap()].to_owned(),
            annotation: self.annotation(view),
            precondition: Precondition::default(),
        })))
    }

    pub(super) fn delete_annotation(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view);
        let (key, version) = self.version(view, &bucket)?;
        let request = Annotations { key: &key, version, prefix: "", after: None, limit: 10 };
        let (name, _) = self.pick(query::list_annotations(view, bucket.id, &request).unwrap())?;
        Some(Command::DeleteAnnotation(DeleteAnnotation {
            bucket: bucket.id,
            key,
            version: Some(version),
            name,
            precondition: Precondition::default(),
            governance: self.governance(),
            write_id: self.write_id(),
        }))
    }

    pub(super) fn rename_object(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.bucket(view);
        let (source, object) = self.object(view, &bucket)?;
        let tags = if self.once_in(3) { Precondition::matches(object.etag) } else { Precondition::default() };
        let modified_since_seconds = self.once_in(4).then_some(1_600_000_000);
        let source_condition = RenameCondition { tags, modified_since_seconds, unmodified_since_seconds: None };
        let write_id = self.write_id();
        Some(Command::RenameObject(Box::new(RenameObject {
            bucket: bucket.id,
            source,
            source_condition,
            target: self.key(),
            target_condition: RenameCondition::default(),
            write_id,
            fingerprint: write_id.0,
        })))
    }

    /// Returns a part of `size` bytes with the given encryption.
    pub(super) fn part(&mut self, view: &dyn View, size: u64, encryption: Option<&EncryptionRecord>) -> PartRecord {
        let write_id = self.write_id();
        let encrypted_size = encryption.map_or(size, |encryption| encryption.encrypted_size(size));
        PartRecord {
            modified: Hlc::ZERO,
            etag: Self::etag(write_id),
            checksum: None,
            segment: self.segment(view, write_id, encrypted_size),
            plain_size: encryption.map(|_| size),
            unknown: UnknownFields::default(),
        }
    }

    pub(super) fn stripe_body(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.plain_bucket(view);
        let (key, object) = self.object(view, &bucket)?;
        if !matches!(object.body, Body::Apart | Body::Member(_)) {
            return None;
        }
        let (base, intent_epoch) = (ObjectBase::of(&object), Self::epoch(view));
        let body = self.part(view, object.size, object.encryption.as_ref());
        Some(Command::StripeBody(Box::new(StripeBody { bucket: bucket.id, key, base, body, intent_epoch })))
    }

    pub(super) fn append_object(&mut self, view: &dyn View) -> Option<Command> {
        let bucket = self.plain_bucket(view);
        let (key, object) = self.object(view, &bucket)?;
        if object.body == Body::Apart {
            return None;
        }
        let number = match object.parts.last() {
            Some(last) => last.number + 1,
            None => 1 + u16::from(object.size != 0),
        };
        let size = 1 + self.below(5 << 20);
        let part = self.part(view, size, object.encryption.as_ref());
        Some(Command::AppendObject(Box::new(AppendObject {
            bucket: bucket.id,
            key,
            base: ObjectBase::of(&object),
            etag: Etag::Multipart { md5: [number.to_be_bytes()[1]; 16], part_count: number },
            part,
            number,
            checksum: None,
            precondition: Precondition::default(),
            intent_epoch: Self::epoch(view),
        })))
    }
}
