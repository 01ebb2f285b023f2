//! The test fixture: a state with one bucket, helpers to change it, and the invariants checked after every command.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use env::UnixMillis;
use placement::{Epoch, GroupId};

use super::pools::segment_in;
use crate::apply::apply;
use crate::command::{
    AbortUpload, Command, CompleteUpload, CompletedPart, CreateBucket, CreateUpload, DeleteObject, LogStamp,
    NewAnnotation, Precondition, PutObject, PutPart, RaiseLevel,
};
use crate::keys;
use crate::level::{self, FeatureLevel};
use crate::outcome::{Outcome, Refusal, Reply};
use crate::query;
use crate::record::{
    Body, BundleId, Coding, Etag, Hlc, IntentEpoch, ObjectRecord, PartRecord, PinnedWrite, Record, RetiredRecord,
    Segment, StateRecord, StripeSlot, UnknownFields, UploadId, UploadRecord, VersionId, VersionName, VersionRecord,
    WriteId, WriteRecord,
};
use crate::testing::MemoryView;
use crate::view::{BucketId, Edit, TreeId, View};

pub(super) const GROUP_COUNT: u32 = 4;
pub(super) const SHARD_SIZE: u32 = 1 << 20;
/// The numbers of data shards and parity shards of every striped test object.
pub(super) const GEOMETRY: (u8, u8) = (4, 2);

pub(super) struct Fixture {
    pub(super) view: MemoryView,
    pub(super) bucket: BucketId,
    pub(super) time: u64,
    /// The confirmed time that the fixture puts in log entries, from feature level 2 on.
    pub(super) confirmed: Option<u64>,
    index: u64,
    next_write: u128,
    /// Whether the write index still records the location of each reference. Restores and forks do not update it.
    knows_places: bool,
}

impl Fixture {
    /// Creates a state with one bucket, whose placement groups accept commits at epoch 1.
    pub(super) fn new() -> Self {
        Self::at(level::HIGHEST)
    }

    /// Creates a state with one bucket, as `new` does, at the feature level `level`.
    pub(super) fn at(level: FeatureLevel) -> Self {
        let mut view = MemoryView::new();
        let stamp = LogStamp { index: 1, time: UnixMillis(0), confirmed: None };
        view.apply(&Command::RaiseLevel(RaiseLevel { to: level }), stamp).unwrap().unwrap();
        view.accept_groups(GROUP_COUNT).unwrap().unwrap();
        let mut fixture = Self {
            view,
            bucket: BucketId(0),
            time: 1_000_000,
            confirmed: None,
            index: 1,
            next_write: 1,
            knows_places: true,
        };
        fixture.bucket = fixture.create_bucket("bucket");
        fixture
    }

    /// Applies a command twice from the same state, compares the results, and checks the invariants.
    pub(super) fn apply(&mut self, command: Command) -> Outcome {
        self.index += 1;
        let confirmed = self.confirmed.map(UnixMillis);
        let stamp = LogStamp { index: self.index, time: UnixMillis(self.time), confirmed };
        let (outcome, edits) = apply(&self.view, &command, stamp).unwrap();
        let decoded = postcard::from_bytes(&postcard::to_vec(&command).unwrap()).unwrap();
        assert_eq!(command, decoded, "commands survive the log");
        assert_eq!(apply(&self.view, &decoded, stamp).unwrap(), (outcome.clone(), edits.clone()), "deterministic");
        assert!(outcome.is_ok() || edits.is_empty(), "a refused command changes nothing");
        check_disjoint(&edits);
        edits.into_iter().for_each(|edit| self.view.edit(edit));
        self.knows_places &=
            !matches!(command, Command::RestoreBucket(_) | Command::PromoteBucket(_) | Command::ForkBucket(_));
        check_invariants(self);
        outcome
    }

    pub(super) fn refusal(&mut self, command: Command) -> Refusal {
        self.apply(command).expect_err("the command should be refused")
    }

    pub(super) fn create_bucket(&mut self, name: &str) -> BucketId {
        match self.apply(create_bucket(name)) {
            Ok(Reply::BucketCreated(id)) => id,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn write_id(&mut self) -> WriteId {
        self.next_write += 1;
        WriteId(self.next_write << 80)
    }

    /// Builds a PUT of an inline body.
    pub(super) fn inline(&mut self, key: &str, body: &'static str) -> PutObject {
        let write_id = self.write_id();
        put_object(self.bucket, key, write_id, body.len() as u64, Body::Inline(Bytes::from_static(body.as_bytes())))
    }

    /// Builds a PUT of a striped body.
    pub(super) fn striped(&mut self, key: &str, size: u64) -> PutObject {
        let write_id = self.write_id();
        put_object(
            self.bucket,
            key,
            write_id,
            size,
            Body::Striped(vec![segment_in(self.classes().standard_pool(), write_id, size)]),
        )
    }

    /// Builds an annotation with an inline body (`Ok`), or with a striped body of this size (`Err`).
    pub(super) fn annotation(&mut self, body: Result<&'static str, u64>) -> NewAnnotation {
        let PutObject { object: record, write_id, .. } = match body {
            Ok(body) => self.inline("", body),
            Err(size) => self.striped("", size),
        };
        NewAnnotation { record, write_id, intent_epoch: self.epoch() }
    }

    pub(super) fn put(&mut self, put: PutObject) -> Outcome {
        self.apply(Command::PutObject(Box::new(put)))
    }

    pub(super) fn deletion(&mut self, key: &str) -> DeleteObject {
        let write_id = self.write_id();
        DeleteObject { bucket: self.bucket, key: key.to_owned(), precondition: Precondition::default(), write_id }
    }

    pub(super) fn object(&self, key: &str) -> Option<ObjectRecord> {
        query::object(&self.view, self.bucket, key).unwrap()
    }

    pub(super) fn create_upload(&mut self, key: &str) -> UploadId {
        let command = CreateUpload { bucket: self.bucket, key: key.to_owned(), upload: UploadRecord::default() };
        match self.apply(Command::CreateUpload(Box::new(command))) {
            Ok(Reply::UploadCreated(id)) => id,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn part(&mut self, key: &str, upload: UploadId, number: u16, size: u64) -> PutPart {
        let segment = segment_in(self.classes().standard_pool(), self.write_id(), size);
        let etag = Etag::Md5(segment.write_id.0.to_be_bytes());
        let unknown = UnknownFields::default();
        let part = PartRecord { modified: Hlc::ZERO, etag, checksum: None, segment, plain_size: None, unknown };
        PutPart { bucket: self.bucket, key: key.to_owned(), upload, number, part, intent_epoch: self.epoch() }
    }

    pub(super) fn put_part(&mut self, part: PutPart) -> Outcome {
        self.apply(Command::PutPart(Box::new(part)))
    }

    /// Uploads parts with these numbers and sizes. Returns the part list for a completion.
    pub(super) fn put_parts(&mut self, key: &str, upload: UploadId, parts: &[(u16, u64)]) -> Vec<CompletedPart> {
        let mut listed = Vec::new();
        for &(number, size) in parts {
            let part = self.part(key, upload, number, size);
            listed.push(CompletedPart { number, etag: part.part.etag.clone(), checksum: None });
            self.put_part(part).unwrap();
        }
        listed
    }

    pub(super) fn completion(&self, key: &str, upload: UploadId, parts: Vec<CompletedPart>) -> CompleteUpload {
        let part_count = u16::try_from(parts.len()).unwrap();
        CompleteUpload {
            bucket: self.bucket,
            key: key.to_owned(),
            upload,
            parts,
            etag: Etag::Multipart { md5: [7; 16], part_count: part_count.max(1) },
            checksum: None,
            precondition: Precondition::default(),
        }
    }

    pub(super) fn complete(&mut self, completion: CompleteUpload) -> Outcome {
        self.apply(Command::CompleteUpload(Box::new(completion)))
    }

    pub(super) fn abort(&mut self, key: &str, upload: UploadId) -> Outcome {
        self.apply(Command::AbortUpload(AbortUpload { bucket: self.bucket, key: key.to_owned(), upload }))
    }

    /// Returns the time of the next command.
    pub(super) fn now(&self) -> UnixMillis {
        let state = self.view.get(TreeId::Internal, &keys::state()).unwrap().unwrap();
        let clock = StateRecord::decode(&state).unwrap().clock;
        Hlc::from_millis(UnixMillis(self.time)).max(clock.next()).millis()
    }

    pub(super) fn epoch(&self) -> IntentEpoch {
        query::intent_epochs(&self.view).unwrap().0
    }

    pub(super) fn retired_writes(&self) -> Vec<WriteId> {
        let retired = query::retired_segments(&self.view, u64::MAX, usize::MAX).unwrap();
        retired.into_iter().map(|(id, _)| id.write_id).collect()
    }
}

pub(super) fn create_bucket(name: &str) -> Command {
    Command::CreateBucket(CreateBucket {
        name: name.to_owned(),
        owner: "owner".to_owned(),
        region: None,
        has_lock: false,
        configurations: BTreeMap::new(),
    })
}

/// Builds a segment without missing or relocated shards, with its stripes spread over all placement groups.
pub(super) fn segment(write_id: WriteId, size: u64) -> Segment {
    let (data, parity) = GEOMETRY;
    let stripe_count = size.div_ceil(u64::from(data) * u64::from(SHARD_SIZE));
    let slots = (0..stripe_count)
        .map(|stripe| StripeSlot { group: GroupId(u32::try_from(stripe).unwrap() % GROUP_COUNT), epoch: Epoch(1) })
        .collect();
    Segment {
        write_id,
        size,
        coding: Coding::Plain,
        data,
        parity,
        shard_size: SHARD_SIZE,
        slots,
        exceptions: BTreeMap::new(),
    }
}

pub(super) fn put_object(bucket: BucketId, key: &str, write_id: WriteId, size: u64, body: Body) -> PutObject {
    let object = ObjectRecord::plain(size, Etag::Md5(write_id.0.to_be_bytes()), body);
    let precondition = Precondition::default();
    PutObject { bucket, key: key.to_owned(), object, precondition, write_id, intent_epoch: IntentEpoch(0) }
}

/// Checks that each record is edited at most once, and that no record of a dropped tree is edited.
fn check_disjoint(edits: &[Edit]) {
    let mut seen = BTreeSet::new();
    let dropped: BTreeSet<_> = edits
        .iter()
        .filter_map(|edit| match edit {
            Edit::DropTree { tree } | Edit::CopyTree { to: tree, .. } => Some(*tree),
            Edit::Put { .. } | Edit::Remove { .. } => None,
        })
        .collect();
    for edit in edits {
        if let Edit::Put { tree, key, .. } | Edit::Remove { tree, key } = edit {
            assert!(seen.insert((*tree, key.clone())), "{tree:?} {key:02x?} is edited twice");
            assert!(!dropped.contains(tree), "{tree:?} is edited, and dropped or made");
        }
    }
}

/// A reference from a record to a segment.
struct Name {
    tree: TreeId,
    key: Bytes,
    segment: Segment,
    /// Whether the referencing record is in a snapshot, whose copy of the manifest may be outdated.
    is_snapshot: bool,
    /// When the tree of the referencing record was last copied.
    copied: Option<Hlc>,
}

/// Returns all references to segments from objects, annotations and parts.
fn names(view: &MemoryView) -> Vec<Name> {
    let mut names = Vec::new();
    let state = view.get(TreeId::Internal, &keys::state()).unwrap().unwrap();
    for bucket in (0..StateRecord::decode(&state).unwrap().next_bucket).map(BucketId) {
        let records: Vec<_> = view.records(TreeId::Objects(bucket)).collect();
        let record = query::bucket_by_id(view, bucket).unwrap();
        assert!(records.is_empty() || record.is_some(), "objects without a bucket");
        let is_snapshot = record.as_ref().is_some_and(|record| record.snapshot_of.is_some());
        let copied = record.as_ref().and_then(|record| record.copied);
        check_versions(view, bucket, record.is_some_and(|record| record.versioning.is_some()));
        for (key, value) in records.iter().filter(|(key, _)| keys::names_writes(key)) {
            let tree = TreeId::Objects(bucket);
            for segment in VersionRecord::decode(value).unwrap().segments() {
                names.push(Name { tree, key: (*key).clone(), segment: segment.clone(), is_snapshot, copied });
            }
        }
        for (key, value) in view.records(TreeId::Uploads(bucket)).filter(|(key, _)| keys::is_part(key)) {
            let (tree, segment) = (TreeId::Uploads(bucket), PartRecord::decode(value).unwrap().segment);
            names.push(Name { tree, key: key.clone(), segment, is_snapshot, copied: None });
        }
    }
    names
}

/// Checks that the write index, the repair index and the pins agree with the manifests, and that versions are in order.
fn check_invariants(Fixture { view, knows_places, .. }: &Fixture) {
    let mut index: BTreeMap<WriteId, WriteRecord> = view
        .records(TreeId::Internal)
        .filter_map(|(key, value)| Some((keys::parse_write(key)?, WriteRecord::decode(value).unwrap())))
        .collect();
    let pinned: Vec<(WriteId, PinnedWrite)> = query::pinned_writes(view, None, usize::MAX).unwrap();
    assert!(pinned.iter().all(|(write, _)| !index.contains_key(write)), "a committed write is not pinned");
    for write_id in index.keys() {
        assert_eq!(query::segment_of(view, *write_id).unwrap().unwrap().write_id, *write_id);
    }
    for (key, value) in view.records(TreeId::Internal).filter(|(key, _)| is_listed_for_deletion(key)) {
        let write_id = RetiredRecord::decode(value).unwrap().segment.write_id;
        assert_eq!(index.remove(&write_id), Some(WriteRecord::referenced_by(TreeId::Internal, key.clone())));
    }
    follow_forwards(view, &mut index);

    let (mut referenced, mut repairs) = (BTreeSet::new(), BTreeSet::new());
    let names = names(view);
    for (bundle, record) in query::bundles(view, BundleId(0), usize::MAX).unwrap() {
        let entry = &index[&record.write_id];
        assert_eq!(entry.bundle(), Some(bundle));
        referenced.insert(record.write_id);
        repairs.extend(missing_of(entry.manifest.as_ref().unwrap()));
    }
    assert!(index.iter().all(|(write_id, entry)| entry.bundle().is_none() || referenced.contains(write_id)));
    let mut counts: BTreeMap<WriteId, usize> = BTreeMap::new();
    names.iter().for_each(|name| *counts.entry(name.segment.write_id).or_default() += 1);
    for Name { tree, key, segment, is_snapshot, copied } in names {
        let write_id = segment.write_id;
        let record = index.get(&write_id).unwrap_or_else(|| panic!("{write_id:?} is lost, which {tree:?} names"));
        referenced.insert(write_id);
        if !is_snapshot && !record.is_shared && (copied.is_none() || copied < record.first_referenced) {
            assert_eq!(counts[&write_id], 1, "{write_id:?} would be retired with one of its names");
        }
        if !is_snapshot && !record.is_shared && *knows_places {
            assert_eq!((record.tree, &record.key), (tree, &key), "the index tells where the name is");
        }
        let manifest = record.manifest.as_ref().unwrap_or(&segment);
        assert!(!is_snapshot || record.manifest.is_some());
        assert!(manifest.is_same_write(&segment) || (record.layout.is_some() && manifest.size == segment.size));
        repairs.extend(missing_of(manifest));
    }
    let is_unreferenced = |write_id: &&WriteId| !referenced.contains(write_id);
    let unreferenced: Vec<&WriteId> = index.keys().filter(is_unreferenced).collect();
    assert!(
        unreferenced.is_empty() || query::unreferenced_since(view).unwrap().is_some(),
        "{unreferenced:?} stay for ever"
    );
    for write_id in unreferenced {
        repairs.extend(missing_of(index[write_id].manifest.as_ref().unwrap()));
    }
    let queued = query::repair_queue(view, None, usize::MAX).unwrap().into_iter();
    let queued = queued.map(|entry| (entry.spare_shards, entry.since, entry.write_id, entry.stripe, entry.missing));
    assert_eq!(queued.collect::<BTreeSet<_>>(), repairs, "the repair index equals the manifests");
    check_handoff_index(view);
    super::owner::check_index(view);
}

/// Checks that the handoff index has only entries that live manifests require, and all of them once it is complete.
fn check_handoff_index(view: &MemoryView) {
    let segments = query::segments(view, None, usize::MAX).unwrap();
    let required: Vec<_> = segments.iter().flat_map(query::HandoffEntry::required_by).collect();
    let listed = query::handoffs(view, None, usize::MAX).unwrap();
    assert!(listed.iter().all(|entry| required.contains(entry)), "{listed:?} are not among {required:?}");
    if query::are_handoffs_indexed(view).unwrap() {
        assert_eq!(listed.len(), required.len(), "the handoff index equals the manifests");
    }
    assert!(level::HANDOFF_INDEX <= view.level() || listed.is_empty(), "the handoff index precedes its level");
}

fn is_listed_for_deletion(key: &[u8]) -> bool {
    keys::parse_retired(key).is_some() || keys::parse_deletion(key).is_some()
}

/// Replaces the entry of each later layout in `index` by its forward, with the layout's manifest. Checks that forwards
/// and later layouts correspond, and that every live layout is in a pool that exists.
fn follow_forwards(view: &MemoryView, index: &mut BTreeMap<WriteId, WriteRecord>) {
    for (key, value) in view.records(TreeId::Internal) {
        let Some(write_id) = keys::parse_forward(key) else { continue };
        let forward = WriteRecord::decode(value).unwrap();
        let layout = index.remove(&forward.layout.unwrap()).unwrap();
        assert_eq!((layout.rewritten_write(), &forward.manifest), (Some(write_id), &None));
        assert_eq!(index.insert(write_id, WriteRecord { manifest: layout.manifest, ..forward }), None, "two layouts");
    }
    assert!(index.values().all(WriteRecord::is_referenced), "a later layout has no forward");
    let pools = query::classes(view).unwrap().pools;
    assert!(index.values().filter_map(|entry| entry.manifest.as_ref()?.pool()).all(|pool| pools.contains_key(&pool)));
}

type Missing = (i16, Hlc, WriteId, u32, BTreeSet<u8>);

/// Returns the repair index entries that a manifest requires.
fn missing_of(segment: &Segment) -> impl Iterator<Item = Missing> {
    let exceptions = segment.exceptions.iter().filter(|(_, exception)| !exception.missing.is_empty());
    exceptions.map(|(&stripe, exception)| {
        assert_ne!(exception.since, Hlc::ZERO);
        (segment.spare_shards(stripe), exception.since, segment.write_id, stripe, exception.missing.clone())
    })
}

/// Checks that every version is under the right tree key, and that the tree has no other records.
fn check_versions(view: &MemoryView, bucket: BucketId, is_versioned: bool) {
    let tree = TreeId::Objects(bucket);
    let mut expected = BTreeSet::new();
    let mut newest: BTreeMap<String, (VersionId, bool)> = BTreeMap::new();
    for (tree_key, value) in view.records(tree).filter(|(key, _)| keys::is_object(key)) {
        let key = keys::parse_object(tree_key).unwrap();
        let object = ObjectRecord::decode(value).unwrap();
        newest
            .insert(key.clone(), (object.version.unwrap_or(VersionId::at(object.modified)), object.version.is_none()));
        expected.insert(tree_key.to_vec());
        expect_body(&key, &object, &mut expected);
        expect_annotations(view, bucket, &key, &object, &mut expected);
        check_found(view, bucket, &key, &VersionRecord::Object(object));
    }
    for (tree_key, value) in view.records(tree).filter(|(key, _)| keys::is_version(key)) {
        assert!(is_versioned);
        let (key, place) = keys::parse_version(tree_key).unwrap();
        let version = VersionRecord::decode(value).unwrap();
        expected.insert(tree_key.to_vec());
        match version.name() {
            VersionName::Id(id) => assert_eq!(id, place),
            VersionName::Null => assert!(expected.insert(keys::null_version(&key)), "two null versions"),
        }
        let is_marker = matches!(version, VersionRecord::Marker(_));
        let (newer, is_unplaced) = newest.entry(key.clone()).or_insert_with(|| {
            assert!(is_marker, "an object is newest, but not current");
            (VersionId { committed: place.committed.next(), ..place }, false)
        });
        // A current null version has no position, and its date says nothing about the ids of another site.
        let is_exempt = std::mem::take(is_unplaced) && place.site != 0;
        assert!(is_exempt || keys::version(&key, *newer) < keys::version(&key, place), "versions are out of order");
        *newer = place;
        check_found(view, bucket, &key, &version);
        if let VersionRecord::Object(object) = &version {
            expect_body(&key, object, &mut expected);
            expect_annotations(view, bucket, &key, object, &mut expected);
        }
    }
    assert_eq!(view.records(tree).map(|(key, _)| key.to_vec()).collect::<BTreeSet<_>>(), expected);
}

fn expect_body(key: &str, object: &ObjectRecord, expected: &mut BTreeSet<Vec<u8>>) {
    if object.body == Body::Apart {
        expected.insert(keys::body(key, object.version));
    }
}

/// Checks that a version has as many annotations as its record states.
fn expect_annotations(
    view: &MemoryView,
    bucket: BucketId,
    key: &str,
    object: &ObjectRecord,
    expected: &mut BTreeSet<Vec<u8>>,
) {
    let version = object.version.into();
    let annotations = query::annotations(view, bucket, (key, version)).unwrap();
    assert_eq!(annotations.len() as u64, object.annotations);
    for (name, annotation) in annotations {
        expected.insert(keys::annotation(key, version, &name));
        if annotation.body == Body::Apart {
            assert!(expected.insert(keys::annotation_body(annotation.modified, &name)), "two of one body");
        }
        let whole = query::annotation(view, bucket, (key, version), &name).unwrap().unwrap();
        assert_ne!(whole.body, Body::Apart);
    }
}

/// Checks that a lookup by version id finds this version and no other.
fn check_found(view: &MemoryView, bucket: BucketId, key: &str, version: &VersionRecord) {
    assert_eq!(query::version_without_body(view, bucket, key, version.name()).unwrap().as_ref(), Some(version));
    let whole = query::version(view, bucket, key, version.name()).unwrap().unwrap();
    assert!(whole.object().is_none_or(|object| object.body != Body::Apart));
}
