//! Applies replicated versions to a bucket that is bound to a source or paired. Each version keeps its id, which
//! determines its position among the versions of its key.

use std::collections::{BTreeMap, BTreeSet};

use env::Bug;

use super::arrange::{Candidate, arrange};
use super::draft::{Decision, Draft, ResultKey};
use super::quota::signed;
use super::version::{self, Key};
use super::{KEY_SIZE_MAX, annotation, check_name, event, imported_id, lifecycle, lock, manifest};
use crate::command::{ANNOTATION_COUNT_MAX, ReceiveVersion, Received, ReceivedObject, SwapVersion};
use crate::outcome::{InvalidManifest, ObjectDeleted, Refusal, Reply};
use crate::query::{self, PlacedVersion};
use crate::record::{
    Body, BucketRecord, Governance, Hlc, MarkerRecord, ObjectRecord, ReceiptRecord, RememberedReply, UnknownFields,
    VersionId, VersionName, VersionRecord,
};
use crate::view::{BucketId, TreeId};
use crate::{keys, level};

/// The highest accepted position (timestamp) of a replicated version, in the year 6429. Later ids advance beyond
/// received positions and must not overflow.
const PLACE_MAX: Hlc = Hlc::from_bits(1 << 63);
/// The log's clock follows a received position that is at most this far in the future.
const FOLLOWED_MILLIS_MAX: u64 = 3_600_000;

pub(super) fn receive(draft: &mut Draft<'_>, command: &ReceiveVersion) -> Decision<Reply> {
    write(draft, command, |_, bucket| if bucket.site.is_none() { Ok(()) } else { Err(Refusal::OtherSource.into()) })
}

pub(super) fn swap(draft: &mut Draft<'_>, SwapVersion { expected, version }: &SwapVersion) -> Decision<Reply> {
    let ReceiveVersion { bucket, ref key, name, .. } = *version;
    write(draft, version, |draft, record| {
        record.site.ok_or(Refusal::OtherSource)?;
        let has_changed = query::version_fingerprint(draft.view(), bucket, key, name)? != *expected;
        if has_changed && !Bug::SwapUnchecked.is_injected() || query::has_receipt(draft.view(), bucket, key, name)? {
            return Err(Refusal::PreconditionFailed.into());
        }
        draft.put(TreeId::Receipts(bucket), keys::receipt(key, name), &ReceiptRecord::default());
        Ok(())
    })
}

/// Writes a replicated version, if the bucket has the command's binding (fencing token) and `admit` accepts the
/// command.
fn write(
    draft: &mut Draft<'_>,
    command: &ReceiveVersion,
    admit: impl FnOnce(&mut Draft<'_>, &BucketRecord) -> Decision<()>,
) -> Decision<Reply> {
    check_name(&command.key, KEY_SIZE_MAX)?;
    let result = ResultKey::Write(keys::write_result(command.write_id));
    if let Some(reply) = draft.remembered(&result)? {
        return Ok(reply);
    }
    let bucket = draft.require_bucket(command.bucket)?;
    if bucket.binding != Some(command.binding) {
        return Err(Refusal::OtherSource.into());
    }
    admit(draft, &bucket)?;
    let rules = lifecycle::of(draft, command.bucket, &bucket)?;
    let key = Key::of(command.bucket, &bucket, &command.key, rules.as_ref());
    let place = take_place(draft, &key, command)?;
    if let Some(place) = place {
        issue_above(draft, (command.bucket, &bucket), place.committed);
    }
    let (old_key, old) = query::locate_version(draft.view(), key.bucket, key.name, command.name)?.unzip();
    old_key.as_ref().zip(old.as_ref()).inspect(|(tree_key, old)| lifecycle::leave(draft, &key, tree_key, old));
    let (old, version) = (old.and_then(VersionRecord::object), command.name.id());
    let mut vacated: BTreeSet<Vec<u8>> = old_key.iter().cloned().collect();
    let candidate = |record, tree_key| Candidate { version: PlacedVersion { record, place }, tree_key };
    let new = match &command.received {
        Received::Object(new) if new.record.body == Body::Apart => {
            let old = old.ok_or(Refusal::NoSuchKey)?;
            let amended = amend(draft, &key, old.clone(), new)?;
            lock::assert_compliant(draft, &key, old.lock.retention, amended.lock.retention);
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
    match new {
        Some(_) => imported_id::enter(draft, &key, command.name)?,
        None => imported_id::leave(draft, &key, command.name)?,
    }
    let comes_or_goes = new.as_ref().map_or(!vacated.is_empty(), |new| new.tree_key.is_none());
    let current = arrange(draft, &key, (command.name, new), vacated, None)?;
    if comes_or_goes {
        event::received(draft, command, current);
    }
    draft.remember(result, RememberedReply::Deleted(ObjectDeleted::default()))?;
    Ok(Reply::ObjectDeleted(ObjectDeleted::default()))
}

/// Validates and returns a replicated version's position.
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
    let Some(place) = place.map_or_else(|| below_newer(draft, key, command), |place| Ok(Some(place)))? else {
        return Ok(None);
    };
    let rival = if command.name == VersionName::Null { VersionName::Id(place) } else { VersionName::Null };
    if query::placed_version(draft.view(), key.bucket, key.name, rival)?.is_some_and(|it| it.place == Some(place)) {
        return Err(Refusal::PreconditionFailed.into());
    }
    Ok(Some(place))
}

/// Makes the later versions of a bucket sort above the received position `place`. A position from the future advances
/// only the ids of that bucket (decision 0008).
fn issue_above(draft: &mut Draft<'_>, (id, bucket): (BucketId, &BucketRecord), place: Hlc) {
    let is_near = place.millis().0 <= draft.date().millis().0.saturating_add(FOLLOWED_MILLIS_MAX);
    if is_near || draft.view().level() < level::ID_LEADS {
        draft.state.clock = draft.state.clock.max(place);
        return;
    }
    // The next command needs a free position below its own, for a null version that it displaces.
    let id_lead = place.next().bits().saturating_sub(draft.now().bits());
    if bucket.id_lead < id_lead {
        draft.put(TreeId::Catalog, keys::bucket(id), &BucketRecord { id_lead, ..bucket.clone() });
    }
}

/// Returns a position for a null version that is the newest at its source, if this side of the pair has written a
/// version since. The null version must not hide that newer version.
fn below_newer(draft: &Draft<'_>, key: &Key<'_>, command: &ReceiveVersion) -> Decision<Option<VersionId>> {
    let (Some(_), Received::Object(null)) = (key.site, &command.received) else { return Ok(None) };
    let current = draft.current(key.bucket, key.name)?.map(VersionRecord::Object);
    let others = query::newest_versions(draft.view(), key.bucket, key.name, 2)?.into_iter().map(|(_, other)| other);
    let newest = current.into_iter().chain(others).find_map(|other| Some((other.name().id()?, other.modified())));
    let date = null.record.modified;
    let newer = newest.filter(|(_, modified)| date.millis() < modified.millis());
    Ok(newer.map(|(id, _)| VersionId::at(date.min(id.committed.previous()))))
}

/// Refuses to remove a version under compliance retention, which binds the source too. Legal holds and governance
/// retention are ignored, because the source has already enforced them.
fn check_removal(draft: &Draft<'_>, key: &Key<'_>, object: &ObjectRecord) -> Decision<()> {
    let mut object = object.clone();
    object.lock.hold = None;
    Ok(lock::check_removal(draft, key, &object, Governance::Bypassed)?)
}

/// Returns the object `old` with the replicated tags, ACL and lock, and deletes the annotations that `new` does not
/// keep.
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
    // Each side of a pair keeps its own ACL, unless the version is the copy of another account's object.
    let is_kept = key.site.is_some() && (acl.is_none() || draft.view().level() < level::COPIED_ACLS);
    let acl = if is_kept { old.acl.take() } else { acl };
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

/// Returns whether an object's body has the size that its record states, with one segment per part.
fn has_its_size(object: &ObjectRecord) -> bool {
    let stored = |size| object.encryption.as_ref().map_or(size, |encryption| encryption.encrypted_size(size));
    let segments = object.segments().iter().map(|segment| segment.size);
    let parts = || object.parts.iter().map(|part| part.size);
    match &object.body {
        Body::Inline(bytes) => object.parts.is_empty() && bytes.len() as u64 == object.stored_size(),
        Body::Member(_) => false,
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
