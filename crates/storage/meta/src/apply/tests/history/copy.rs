//! Steps of the random histories that copy records and compare buckets, checked against the reference model.

use std::collections::{BTreeMap, BTreeSet};

use super::super::model::{ModelBucket, ModelVersion, Stored, Subject, condition_on};
use super::{History, KEYS};
use crate::command::{Command, CopyDetails, CopyKey, CopyObject, CopyPart, ObjectBase};
use crate::outcome::{Refusal, Reply};
use crate::query::{self, KeySelection};
use crate::record::{Etag, Hlc, VersionLock, VersionName};
use crate::view::BucketId;

impl History {
    /// Copies one of the versions of a key. If `stale`, the expected source is outdated.
    pub(super) fn copy_object(
        &mut self,
        (from, source_key, version): (usize, usize, usize),
        (bucket, key): (usize, &str),
        stale: bool,
        condition: usize,
    ) {
        let Some((from, model)) = self.pick_source(from) else { return };
        let source_key = KEYS[source_key];
        let Some(versions) = model.keys.get(source_key) else { return };
        let named = versions.get(version % (versions.len() + 1));
        let ModelVersion { name, object: Some(stored) } = named.unwrap_or(&versions[0]).clone() else { return };
        let record = query::version(&self.fixture.view, from, source_key, name).unwrap().unwrap().object().unwrap();
        let (precondition, allowed) = condition_on(condition, &Subject::of_current(self.current(bucket, key)));
        let fresh = if stale { Err(Refusal::BaseChanged { size: Some(stored.size) }) } else { Ok(()) };
        let expected = self.enter(bucket).and(self.check_gathered()).and(fresh).and(allowed);
        let command = CopyObject {
            from,
            source_key: source_key.to_owned(),
            source_version: named.map(|named| named.name),
            source: if stale { other_base() } else { ObjectBase::of(&record) },
            bucket: self.fixture.bucket,
            key: key.to_owned(),
            details: CopyDetails::default(),
            precondition,
            write_id: self.fixture.write_id(),
        };
        let stored = Stored { annotations: BTreeMap::new(), ..stored };
        self.apply_copy(Command::CopyObject(Box::new(command)), expected, (bucket, key), Some(stored));
    }

    /// Copies a key from another bucket or snapshot. If `stale`, the expected target is outdated.
    pub(super) fn copy_key(&mut self, from: usize, (bucket, key): (usize, &str), stale: bool) {
        let Some((from, model)) = self.pick_source(from) else { return };
        let expected = self.enter(bucket).and(self.check_gathered());
        let id = self.fixture.bucket;
        let expected = expected.and_then(|()| match () {
            () if model.origin != self.model(bucket).origin.or(Some(id)) => Err(Refusal::Unrelated),
            () if stale => Err(Refusal::BaseChanged { size: self.current(bucket, key).map(|stored| stored.size) }),
            () => Ok(()),
        });
        let base = |bucket| query::object(&self.fixture.view, bucket, key).unwrap().as_ref().map(ObjectBase::of);
        let (source, target) = (base(from), if stale { Some(other_base()) } else { base(id) });
        if source.is_none() && target.is_none() {
            return;
        }
        let command =
            CopyKey { from, bucket: id, key: key.to_owned(), source, target, write_id: self.fixture.write_id() };
        if self.apply_copy(Command::CopyKey(Box::new(command)), expected, (bucket, key), model.current(key).cloned()) {
            assert!(query::is_same_key(&self.fixture.view, [from, id], key).unwrap());
        }
    }

    /// Copies an object into a part of the first upload of a bucket.
    pub(super) fn copy_part(&mut self, from: usize, source_key: &str, bucket: usize, number: u16) {
        let Some((from, model)) = self.pick_source(from) else { return };
        let Some(stored) = model.current(source_key).cloned() else { return };
        if self.pick_upload(bucket, 0).is_none() {
            self.create_upload(bucket, source_key);
        }
        let Some((upload, key)) = self.pick_upload(bucket, 0) else { return };
        let source = ObjectBase::of(&query::object(&self.fixture.view, from, source_key).unwrap().unwrap());
        let (source_key, source_version) = (source_key.to_owned(), None);
        let command =
            CopyPart { from, source_key, source_version, source, bucket: self.fixture.bucket, key, upload, number };
        let fits = self.has_room_for_part(bucket, upload, number, stored.size);
        let is_copied = self.fixture.apply(Command::CopyPart(Box::new(command))).is_ok();
        assert_eq!(is_copied, fits && stored.writes.len() == 1 && self.check_gathered().is_ok());
        if is_copied {
            let part = Stored { lock: VersionLock::default(), annotations: BTreeMap::new(), ..stored };
            self.model(bucket).uploads.get_mut(&upload).unwrap().parts.insert(number, part);
        }
    }

    /// Applies a command that sets a key to `stored`, or deletes it. Returns whether it succeeded.
    fn apply_copy(
        &mut self,
        command: Command,
        expected: Result<(), Refusal>,
        (bucket, key): (usize, &str),
        stored: Option<Stored>,
    ) -> bool {
        let object = stored.map(|stored| Stored { lock: self.lock_of_new(bucket, None), ..stored });
        let fits = object.as_ref().map_or(Ok(()), |object| self.check_quota(bucket, key, object.bytes()));
        let outcome = self.fixture.apply(command.clone());
        assert_eq!(outcome.clone().map(drop), expected.and(fits));
        let version = match &outcome {
            Ok(Reply::ObjectPut(put)) => put.version,
            Ok(Reply::ObjectDeleted(deleted)) => deleted.version,
            _ => return false,
        };
        let name = self.check_new(bucket, version);
        if object.is_none() && version.is_none() {
            self.model(bucket).remove(key, VersionName::Null);
        } else {
            self.model(bucket).add(key, ModelVersion { name, object });
        }
        self.done.push((command, outcome));
        true
    }

    /// Checks that a comparison of two buckets finds exactly the differing keys, with various page sizes.
    pub(super) fn compare(&self, first: usize, second: usize) {
        let limit = 1 + first % 3;
        let Some((first, second)) = self.pick_source(first).zip(self.pick_source(second)) else { return };
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let selection = KeySelection::Page { prefix: String::new(), after, limit };
            let page = query::changed_keys(&self.fixture.view, [first.0, second.0], &selection).unwrap();
            found.extend(page.changes.into_iter().map(|change| change.key));
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        let seen = |(id, model): &(BucketId, ModelBucket), key| {
            let Stored { etag, size, annotations, .. } = model.current(key)?.clone();
            // The model has no tags, so the expected tags are read from the real state.
            Some((etag, size, annotations, query::object(&self.fixture.view, *id, key).unwrap()?.tags))
        };
        let expected = BTreeSet::from(KEYS).into_iter().filter(|key| seen(&first, key) != seen(&second, key));
        assert_eq!(found, expected.collect::<Vec<_>>());
    }
}

fn other_base() -> ObjectBase {
    ObjectBase { modified: Hlc::ZERO, etag: Etag::Md5([0; 16]), size: 0 }
}
