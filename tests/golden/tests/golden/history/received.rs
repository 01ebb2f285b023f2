//! Commands about bound buckets, and a model of what they do.

use std::collections::{BTreeMap, BTreeSet};

use env::UnixMillis;
use meta::command::*;
use meta::query::{self, ListVersions, VersionEntry, VersionKey};
use meta::record::{
    Body, FencingToken, Hlc, ObjectRecord, Quota, VersionId, VersionName, VersionRecord, Versioning, WriteId,
};
use meta::testing::MemoryView;
use meta::{BucketId, Edit, LogStamp, Outcome, Refusal, TreeId, View};

use super::writer::{Maker, Writer};
use crate::snapshot_commands::new_bucket;

/// The weighted generators that apply from feature level 5.
pub(super) const MAKERS: [(u64, Maker); 2] = [(2, Writer::bind_bucket), (12, Writer::receive_version)];

/// The name of the bound bucket, which the other generators do not use.
pub(super) const BOUND: &str = "bound";

impl Writer {
    fn bind_bucket(&mut self, view: &dyn View) -> Option<Command> {
        let Some(query::Bucket { id: bucket, record }) = query::bucket(view, BOUND).unwrap() else {
            return Some(Command::CreateBucket(new_bucket(BOUND.to_owned())));
        };
        if record.versioning.is_none() {
            return Some(Command::SetBucketVersioning(SetBucketVersioning { bucket, versioning: Versioning::Enabled }));
        }
        let binding = Some(FencingToken { source: 7, round: record.binding.map_or(1, |binding| binding.round + 1) });
        Some(Command::BindBucket(BindBucket { bucket, expected: record.binding, binding, undo: None }))
    }

    /// Generates a received version. Ids are even and positions are odd, so that they never collide.
    fn receive_version(&mut self, view: &dyn View) -> Option<Command> {
        let query::Bucket { id: bucket, record } = query::bucket(view, BOUND).unwrap()?;
        let key = self.pick(vec!["a", "a\0", "b"])?.to_owned();
        let id = VersionId { committed: Hlc::from_bits(2 + 2 * self.below(3)), site: 0 };
        let name = if self.once_in(3) { VersionName::Null } else { VersionName::Id(id) };
        let had = query::version_without_body(view, bucket, &key, name).unwrap().and_then(VersionRecord::object);
        let (received, may_be_top) = match self.below(7) {
            0..3 => (Received::Nothing, true),
            3 => (Received::Marker(Hlc::from_millis(UnixMillis(self.time))), false),
            choice => (self.received_object(view, had.filter(|_| choice == 4)), true),
        };
        let place = (!may_be_top || self.once_in(2)).then(|| Hlc::from_bits(1 + 2 * self.below(4)));
        let (binding, write_id) = (record.binding?, self.write_id());
        Some(Command::ReceiveVersion(Box::new(ReceiveVersion {
            bucket,
            binding,
            key,
            name,
            place,
            received,
            write_id,
        })))
    }

    pub(super) fn received_object(&mut self, view: &dyn View, had: Option<ObjectRecord>) -> Received {
        let (write_id, is_striped) = (self.write_id(), self.once_in(2));
        let may_keep = had.as_ref().is_some_and(|had| 0 < had.annotations);
        let record = match had {
            Some(had) => ObjectRecord { body: Body::Apart, tags: [("at".to_owned(), self.key())].into(), ..had },
            None => self.new_object(view, write_id, is_striped),
        };
        let annotation = self.once_in(2).then(|| (!may_keep || self.once_in(2)).then(|| self.annotation(view)));
        let annotations = annotation.into_iter().map(|annotation| ("note".to_owned(), annotation)).collect();
        let intent_epochs = vec![Self::epoch(view); record.segments().len()];
        Received::Object(Box::new(ReceivedObject { record, intent_epochs, annotations }))
    }
}

/// The expected state of a version.
#[derive(Clone, PartialEq)]
struct Expected {
    place: Option<Hlc>,
    /// The object record, including its body.
    object: Option<ObjectRecord>,
    annotation: Option<ObjectRecord>,
}

type Model = BTreeMap<VersionKey, Expected>;

fn apply(view: &mut MemoryView, command: &Command) -> Outcome {
    let stamp = LogStamp { index: 1, time: UnixMillis(1000), confirmed: Some(UnixMillis(1000)) };
    let (outcome, edits) = meta::apply(view, command, stamp).unwrap();
    let mut edited = BTreeSet::new();
    for edit in edits {
        if let Edit::Put { tree, key, .. } | Edit::Remove { tree, key } = &edit {
            assert!(edited.insert((*tree, key.clone())), "{key:?} is edited twice by {command:?}");
        }
        view.edit(edit);
    }
    outcome
}

fn follow(model: &mut Model, ReceiveVersion { key, name, place, received, .. }: ReceiveVersion) {
    let (had, place) = (model.remove(&(key.clone(), name)), name.id().map(|id| id.committed).or(place));
    let (object, annotation) = match received {
        Received::Nothing => return,
        Received::Marker(_) => (None, None),
        Received::Object(mut new) => {
            let (object, annotation) = had.map(|had| (had.object, had.annotation)).unwrap_or_default();
            if new.record.body == Body::Apart {
                new.record.body = object.unwrap().body;
            }
            (Some(new.record), new.annotations.remove("note").and_then(|new| new.map(|new| new.record).or(annotation)))
        }
    };
    model.insert((key, name), Expected { place, object, annotation });
}

fn writes(record: &ObjectRecord) -> Vec<WriteId> {
    record.segments().iter().map(|segment| segment.write_id).collect()
}

fn check(view: &MemoryView, bucket: BucketId, model: &Model) {
    let mut order: Vec<_> = model.iter().collect();
    order.sort_by_key(|((key, _), it)| (key, it.place.map(std::cmp::Reverse)));
    let listed = query::list_versions(view, bucket, &ListVersions { limit: 100, ..ListVersions::default() }).unwrap();
    let name = |entry| if let VersionEntry::Version { key, name, .. } = entry { Some((key, name)) } else { None };
    assert!(listed.entries.into_iter().filter_map(name).eq(order.iter().map(|(name, _)| (*name).clone())));
    let shown = |it: &ObjectRecord| {
        (it.etag.clone(), it.tags.clone(), writes(it), writes(it).is_empty().then(|| it.body.clone()))
    };
    for ((key, name), expected) in &order {
        let newest = order.iter().find(|((other, _), _)| other == key).unwrap().1;
        assert_eq!(query::object(view, bucket, key).unwrap().as_ref().map(shown), newest.object.as_ref().map(shown));
        let found = query::version(view, bucket, key, *name).unwrap().unwrap().object();
        assert_eq!(found.as_ref().map(shown), expected.object.as_ref().map(shown));
        let found = query::annotation(view, bucket, (key, *name), "note").unwrap();
        assert_eq!(found.as_ref().map(shown), expected.annotation.as_ref().map(shown));
    }
    let records = model.values().flat_map(|it| it.object.iter().chain(&it.annotation));
    let unretired = query::segments(view, None, usize::MAX).unwrap().into_iter().map(|segment| segment.write_id);
    assert_eq!(unretired.collect::<BTreeSet<_>>(), records.flat_map(writes).collect());
}

/// Checks that pages of `limit` entries return exactly the versions that differ between `sides`, with their positions.
fn check_changes(view: &MemoryView, sides: [BucketId; 2], models: [&Model; 2], limit: usize) {
    let mut found = BTreeMap::new();
    loop {
        let page = query::changed_versions(view, sides, [found.keys().last(), None], limit).unwrap();
        assert!(page.changes.len() <= limit);
        found.extend(page.changes);
        if page.rest.is_none() {
            break;
        }
    }
    for name in models.into_iter().flat_map(Model::keys).chain(found.keys()) {
        let expected =
            models.map(|model| model.get(name).map(|it| (it.place, it.object.as_ref().map(|it| it.etag.clone()))));
        let annotations = models.map(|model| model.get(name).map(|it| &it.annotation));
        let shown = |it: query::PlacedVersion| (it.place.map(|it| it.committed), it.record.object().map(|it| it.etag));
        match found.get(name) {
            Some(sides) => assert_eq!(sides.clone().map(|side| side.map(shown)), expected),
            None => assert!(expected[0] == expected[1] && annotations[0] == annotations[1], "{name:?} is not found"),
        }
    }
}

#[test]
fn versions_that_arrive_in_any_order_lie_where_the_model_has_them() {
    let (mut writer, mut view, mut model) = (Writer::new(5), MemoryView::new(), Model::new());
    writer.entry(&view).commands.iter().for_each(|command| drop(apply(&mut view, command)));
    for _ in 0..3 {
        let command = writer.bind_bucket(&view).unwrap();
        apply(&mut view, &command).unwrap();
    }
    let (bucket, copy) = (query::bucket(&view, BOUND).unwrap().unwrap().id, BucketId(1000));
    let quota = Some(Quota { bytes: Some(1 << 27), objects: Some(3) });
    apply(&mut view, &Command::SetBucketQuota(SetBucketQuota { bucket, quota })).unwrap();
    let mut last = None;
    for round in 0..400 {
        let before = model.clone();
        view.edit(Edit::CopyTree { from: TreeId::Objects(bucket), to: TreeId::Objects(copy) });
        for _ in 0..=writer.below(6) {
            let command = writer.receive_version(&view).unwrap();
            apply(&mut view, &command).unwrap();
            let Command::ReceiveVersion(command) = command else { unreachable!() };
            follow(&mut model, *command.clone());
            // Replaying the previous command must have no effect.
            last.replace(command).into_iter().for_each(|last| drop(apply(&mut view, &Command::ReceiveVersion(last))));
            check(&view, bucket, &model);
        }
        check_changes(&view, [copy, bucket], [&before, &model], 1 + round % 4);
        let retired = query::retired_segments(&view, u64::MAX, 100).unwrap().into_iter().map(|(id, _)| id).collect();
        apply(&mut view, &Command::FreeRetired(FreeRetired { retired })).unwrap();
    }
    assert_eq!(apply(&mut view, &Command::RemoveBucket(DeleteBucket { bucket })), Err(Refusal::Bound));
    for (key, name) in model.into_keys() {
        let removal = ReceiveVersion {
            key,
            name,
            received: Received::Nothing,
            write_id: writer.write_id(),
            ..*last.clone().unwrap()
        };
        let stale = ReceiveVersion { binding: FencingToken { round: 0, ..removal.binding }, ..removal.clone() };
        assert_eq!(apply(&mut view, &Command::ReceiveVersion(Box::new(stale))), Err(Refusal::OtherSource));
        apply(&mut view, &Command::ReceiveVersion(Box::new(removal))).unwrap();
    }
    assert_eq!(view.records(TreeId::Objects(bucket)).count(), 0);
}
