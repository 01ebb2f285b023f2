//! Versions that a bound bucket receives: each keeps its id, and comes to lie where that says.
//!
//! A null version has no id, so its place comes with it. While it is current here and not at the source, its record
//! keeps that place in `noncurrent_since`. The result therefore does not depend on the order of arrival.

use std::collections::{BTreeMap, BTreeSet};

use super::draft::{Decision, Draft, ResultKey};
use super::quota::signed;
use super::version::{self, Key};
use super::{KEY_SIZE_MAX, annotation, check_name, event, lock, manifest};
use crate::command::{ANNOTATION_COUNT_MAX, ReceiveVersion, Received, ReceivedObject};
use crate::keys;
use crate::outcome::{InvalidManifest, ObjectDeleted, Refusal, Reply};
use crate::query::{self, PlacedVersion};
use crate::record::{
    Body, BodyRecord, Current, EventObject, Governance, Hlc, MarkerRecord, ObjectRecord, RememberedReply,
    UnknownFields, VersionId, VersionName, VersionRecord,
};

/// Places end here, in the year 6429: the log's clock follows them, and must never run out.
const PLACE_MAX: Hlc = Hlc::from_bits(1 << 63);

/// A version that the command may move.
struct Candidate {
    version: PlacedVersion,
    /// Where it is; `None` if it is new.
    tree_key: Option<Vec<u8>>,
}

impl Candidate {
    /// What is current if this is the newest version after the one called `received` has come or gone.
    fn as_current(&self, key: &Key<'_>, received: VersionName) -> Current {
        match &self.version.record {
            VersionRecord::Marker(_) => Current::Absent,
            record if record.name() == received => Current::New,
            _ if self.tree_key == Some(key.current()) => Current::Unchanged,
            VersionRecord::Object(object) => Current::Uncovered(Box::new(EventObject::of(object))),
        }
    }
}

pub(super) fn receive(draft: &mut Draft<'_>, command: &ReceiveVersion) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    if bucket.binding != Some(command.binding) {
        return Err(Refusal::OtherSource.into());
    }
    let key = Key::of(command.bucket, &bucket, &command.key, None);
    let place = take_place(draft, &key, command)?;
    let (old_key, old) = query::locate_version(draft.view(), key.bucket, key.name, command.name)?.unzip();
    let (old, version) = (old.and_then(VersionRecord::object), command.name.id());
    let mut vacated: BTreeSet<Vec<u8>> = old_key.iter().cloned().collect();
    let candidate = |record, tree_key| Candidate { version: PlacedVersion { record, place }, tree_key };
    let new = match &command.received {
        Received::Object(new) if new.record.body == Body::Apart => {
            let old = old.ok_or(Refusal::NoSuchKey)?;
            let amended = amend(draft, &key, old.clone(), new)?;
            event::amended(draft, key.name, &old, &amended);
            Some(candidate(VersionRecord::Object(amended), old_key))
        }
        received => {
            if let Some(old) = &old {
                check_removal(draft, &key, old)?;
                draft.grow(&key, -signed(old.size), 0);
                version::retire(draft, &key, old)?;
                vacated.extend((old.body == Body::Apart).then(|| keys::body(key.name, version)));
            }
            new_version(draft, &key, version, received)?.map(|record| candidate(record, None))
        }
    };
    if let Received::Object(new) = &command.received {
        annotate(draft, &key, command, new)?;
    }
    let comes_or_goes = new.as_ref().map_or(!vacated.is_empty(), |new| new.tree_key.is_none());
    let current = arrange(draft, &key, (command.name, new), vacated)?;
    if comes_or_goes {
        event::received(draft, command, current);
    }
    draft.remember(result, RememberedReply::Deleted(ObjectDeleted::default()))?;
    Ok(Reply::ObjectDeleted(ObjectDeleted::default()))
}

/// Checks where the version is to lie, and moves the log's clock there: later versions must lie above it.
fn take_place(draft: &mut Draft<'_>, key: &Key<'_>, command: &ReceiveVersion) -> Decision<Option<VersionId>> {
    let is_marker = matches!(command.received, Received::Marker(_));
    let place = command.name.id().or(command.place.map(VersionId::at));
    if command.received == Received::Nothing {
        return Ok(None);
    }
    if key.versioning.is_none() && (is_marker || command.name != VersionName::Null) {
        return Err(Refusal::NotVersioned.into());
    }
    if place.map_or(is_marker, |place| PLACE_MAX < place.committed) {
        return Err(Refusal::InvalidName.into());
    }
    let Some(place) = place else { return Ok(None) };
    let rival = if command.name == VersionName::Null { VersionName::Id(place) } else { VersionName::Null };
    if query::placed_version(draft.view(), key.bucket, key.name, rival)?.is_some_and(|it| it.place == Some(place)) {
        return Err(Refusal::PreconditionFailed.into());
    }
    draft.state.clock = draft.state.clock.max(place.committed);
    Ok(Some(place))
}

/// The source has decided about legal holds and governance. Compliance binds it too.
fn check_removal(draft: &Draft<'_>, key: &Key<'_>, object: &ObjectRecord) -> Decision<()> {
    let mut object = object.clone();
    object.lock.hold = None;
    Ok(lock::check_removal(draft, key, &object, Governance::Bypassed)?)
}

/// `old` with what can change about it, and without the annotations that it does not keep.
fn amend(draft: &mut Draft<'_>, key: &Key<'_>, mut old: ObjectRecord, new: &ReceivedObject) -> Decision<ObjectRecord> {
    let ObjectRecord { modified, size, etag, tags, acl, lock, .. } = new.record.clone();
    if (old.modified.millis(), old.size, &old.etag) != (modified.millis(), size, &etag) {
        return Err(Refusal::PreconditionFailed.into());
    }
    let mut kept: BTreeSet<_> = new.annotations.iter().filter(|(_, new)| new.is_none()).map(|(name, _)| name).collect();
    for (name, record) in query::annotations(draft.view(), key.bucket, (key.name, old.version.into()))? {
        if !kept.remove(&name) {
            check_removal(draft, key, &old)?;
            annotation::retire(draft, key, keys::annotation(key.name, old.version.into(), &name), &name, &record)?;
        }
    }
    if !kept.is_empty() {
        return Err(Refusal::PreconditionFailed.into());
    }
    if key.has_lock {
        lock::set_retention(draft, &mut old.lock, lock.retention, Governance::Bypassed)?;
    }
    Ok(ObjectRecord { tags, acl, lock, annotations: new.annotations.len() as u64, ..old })
}

fn new_version(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    version: Option<VersionId>,
    received: &Received,
) -> Decision<Option<VersionRecord>> {
    let ReceivedObject { record, intent_epochs, annotations } = match *received {
        Received::Nothing => return Ok(None),
        Received::Marker(modified) => {
            let marker = MarkerRecord { modified, version, noncurrent_since: None, unknown: UnknownFields::default() };
            return Ok(Some(VersionRecord::Marker(marker)));
        }
        Received::Object(ref new) => new.as_ref(),
    };
    if !has_its_size(record) || intent_epochs.len() != record.segments().len() {
        return Err(Refusal::InvalidManifest(InvalidManifest::Size).into());
    }
    if annotations.values().any(Option::is_none) {
        return Err(Refusal::PreconditionFailed.into());
    }
    for (segment, epoch) in record.segments().iter().zip(intent_epochs) {
        manifest::check_intent_epoch(draft, segment.write_id, *epoch)?;
        manifest::check_segment(draft, segment)?;
    }
    draft.grow(key, signed(record.size), 0);
    Ok(Some(VersionRecord::Object(ObjectRecord { version, annotations: annotations.len() as u64, ..record.clone() })))
}

/// Whether the body is as large as the record says, with a segment for each part.
fn has_its_size(object: &ObjectRecord) -> bool {
    let stored = |size| object.encryption.as_ref().map_or(size, |encryption| encryption.encrypted_size(size));
    let segments = object.segments().iter().map(|segment| segment.size);
    let parts = || object.parts.iter().map(|part| part.size);
    match &object.body {
        Body::Inline(bytes) => object.parts.is_empty() && bytes.len() as u64 == object.stored_size(),
        _ if object.parts.is_empty() => segments.eq([object.stored_size()]),
        _ => segments.eq(parts().map(stored)) && parts().sum::<u64>() == object.size,
    }
}

fn annotate(draft: &mut Draft<'_>, key: &Key<'_>, command: &ReceiveVersion, object: &ReceivedObject) -> Decision<()> {
    if ANNOTATION_COUNT_MAX < object.annotations.len() as u64 {
        return Err(Refusal::TooManyAnnotations.into());
    }
    let new: BTreeMap<_, _> =
        object.annotations.iter().filter_map(|(name, new)| Some((name.clone(), new.clone()?))).collect();
    annotation::check_all(draft, command.write_id, &new)?;
    new.iter().try_for_each(|(name, new)| annotation::enter(draft, (key, command.name), name, new).map(drop))
}

/// Puts `new` among the other versions of its key, of which the newest is current unless it is a delete marker. Removes
/// the records under the `vacated` keys that nothing replaces. Returns what is current then.
fn arrange(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    (name, new): (VersionName, Option<Candidate>),
    mut vacated: BTreeSet<Vec<u8>>,
) -> Decision<Current> {
    let current = draft.current(key.bucket, key.name)?.map(|object| (key.current(), VersionRecord::Object(object)));
    draft.grow(key, 0, -i64::from(current.is_some()));
    let others = if key.versioning.is_some() {
        query::newest_versions(draft.view(), key.bucket, key.name, 2)?
    } else {
        Vec::new()
    };
    let newest = current.into_iter().chain(others).find(|(_, record)| record.name() != name);
    let newest = newest.map(|(at, record)| Candidate { version: PlacedVersion::at(&at, record), tree_key: Some(at) });
    let slot = |it: &Candidate| it.version.place.map_or_else(|| key.current(), |place| keys::version(key.name, place));
    let mut candidates: Vec<Candidate> = newest.into_iter().chain(new).collect();
    candidates.sort_by_key(slot);
    let current = candidates.first().map_or(Current::Absent, |newest| newest.as_current(key, name));
    if name == VersionName::Null && key.versioning.is_some() {
        vacated.insert(keys::null_version(key.name));
    }
    let mut filled = BTreeSet::new();
    for (rank, candidate) in candidates.into_iter().enumerate() {
        let is_current = rank == 0 && matches!(candidate.version.record, VersionRecord::Object(_));
        let tree_key = if is_current { key.current() } else { slot(&candidate) };
        draft.grow(key, 0, i64::from(is_current));
        let own_name = candidate.version.record.name();
        if own_name == name || candidate.tree_key.as_ref() != Some(&tree_key) {
            vacated.extend(candidate.tree_key.clone());
            vacated.extend((own_name != name && own_name == VersionName::Null).then(|| keys::null_version(key.name)));
            filled.extend(put(draft, key, candidate, tree_key)?);
        }
    }
    vacated.difference(&filled).for_each(|tree_key| draft.remove(key.tree(), tree_key.clone()));
    Ok(current)
}

/// Puts a version under `tree_key`. Returns all keys that it has written.
fn put(draft: &mut Draft<'_>, key: &Key<'_>, candidate: Candidate, tree_key: Vec<u8>) -> Decision<Vec<Vec<u8>>> {
    let PlacedVersion { record, place } = candidate.version;
    let (null_place, is_current) = (place.filter(|_| record.name() == VersionName::Null), tree_key == key.current());
    let mut filled = vec![tree_key.clone()];
    if let Some(place) = null_place.filter(|_| !is_current) {
        version::note_null_version(draft, key, place);
        filled.push(keys::null_version(key.name));
    }
    let mut object = match record {
        VersionRecord::Object(object) => object,
        VersionRecord::Marker(marker) => {
            draft.put(key.tree(), tree_key, &marker);
            return Ok(filled);
        }
    };
    object.noncurrent_since = null_place.filter(|_| is_current).map(|place| place.committed);
    match (&mut object.body, candidate.tree_key) {
        (_, Some(_)) => version::own(draft, key, &object, &tree_key)?,
        (Body::Striped(segments), None) => {
            for segment in segments {
                *segment = manifest::stamped(segment, draft.now());
                manifest::adopt(draft, segment, key.tree(), &tree_key)?;
            }
        }
        (Body::Inline(bytes), None) if !bytes.is_empty() => {
            let body = BodyRecord { bytes: bytes.clone(), unknown: UnknownFields::default() };
            draft.put(key.tree(), keys::body(key.name, object.version), &body);
            filled.push(keys::body(key.name, object.version));
            object.body = Body::Apart;
        }
        (Body::Inline(_) | Body::Apart, None) => {}
    }
    draft.put(key.tree(), tree_key, &object);
    Ok(filled)
}
