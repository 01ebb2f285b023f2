//! The layout of a key's versions in the tree, and the moves between current and noncurrent.
//!
//! The newest version is current and is stored under [`keys::object`], unless it is a delete marker. Noncurrent
//! versions and all delete markers are stored under [`keys::version`], newest first. The null version can be in either
//! place. While it is not current, [`keys::null_version`] points to it. Unversioned buckets have only current versions.

use super::draft::{Decision, Draft};
use super::lifecycle::{self, Lifecycle};
use super::quota::signed;
use super::{annotation, event, imported_id, lock, manifest};
use crate::error::Result;
use crate::keys;
use crate::query;
use crate::record::{
    Body, BucketRecord, Current, EventObject, Governance, Hlc, MarkerRecord, NullVersionRecord, ObjectRecord, Quota,
    UnknownFields, VersionId, VersionName, VersionRecord, Versioning,
};
use crate::view::{BucketId, TreeId};

/// A key whose versions a command changes.
#[derive(Clone, Copy)]
pub(super) struct Key<'a> {
    pub(super) bucket: BucketId,
    pub(super) versioning: Option<Versioning>,
    pub(super) name: &'a str,
    /// The lifecycle rules of the key's bucket.
    pub(super) lifecycle: Option<&'a Lifecycle>,
    /// The quota of the key's bucket.
    pub(super) quota: Option<Quota>,
    /// When the tree of the key's bucket was last copied.
    pub(super) copied: Option<Hlc>,
    /// Whether the key's bucket has object lock.
    pub(super) has_lock: bool,
    /// The site number of the key's bucket, if that is paired.
    pub(super) site: Option<u16>,
    /// The distance by which the version ids of the key's bucket lead the log's clock.
    pub(super) id_lead: u64,
}

impl<'a> Key<'a> {
    /// Creates a key in the bucket with this record and these lifecycle rules.
    pub(super) fn of(bucket: BucketId, record: &BucketRecord, name: &'a str, lifecycle: Option<&'a Lifecycle>) -> Self {
        let BucketRecord { versioning, quota, copied, site, id_lead, .. } = *record;
        Self { bucket, versioning, name, lifecycle, quota, copied, has_lock: record.lock.is_some(), site, id_lead }
    }

    /// Converts a time on the log's clock to a position among the versions of the key's bucket.
    pub(super) fn position(&self, time: Hlc) -> Hlc {
        Hlc::from_bits(time.bits().saturating_add(self.id_lead))
    }

    /// Returns the tree that holds the key's versions.
    pub(super) fn tree(&self) -> TreeId {
        TreeId::Objects(self.bucket)
    }

    /// Returns the tree key of the key's current version.
    pub(super) fn current(&self) -> Vec<u8> {
        keys::object(self.name)
    }
}

/// The null version that a new version replaces, if any.
#[derive(Default)]
pub(super) struct Replaced {
    /// The object of the old null version, which is removed because the new version is the null version.
    pub(super) object: Option<ObjectRecord>,
    /// Whether the old null version was noncurrent, and so has a pointer record.
    pub(super) was_noted: bool,
}

/// Makes room for a new version: makes `current` noncurrent and, if the new version is the null version, removes the
/// old null version wherever it is. The caller replaces or removes the record of the current version and the pointer to
/// the null version.
pub(super) fn displace_current(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    current: Option<ObjectRecord>,
) -> Decision<Replaced> {
    match &current {
        Some(current) => lifecycle::leave_current(draft, key, current),
        None if key.versioning.is_some() => {
            lifecycle::cover_marker(draft, key, key.versioning == Some(Versioning::Suspended))?;
        }
        None => {}
    }
    let is_null = current.as_ref().is_some_and(|current| current.version.is_none());
    let replaced = match key.versioning {
        None => Replaced { object: current, was_noted: false },
        Some(Versioning::Suspended) if is_null => Replaced { object: current, was_noted: false },
        Some(versioning) => {
            if let Some(current) = current {
                displace(draft, key, &current)?;
            }
            match versioning {
                Versioning::Enabled => Replaced::default(),
                Versioning::Suspended => remove_null_version(draft, key)?,
            }
        }
    };
    if let Some(removed) = &replaced.object {
        debug_assert!(removed.version.is_none(), "a new version replaces only the null version");
        lock::check_removal(draft, key, removed, Governance::Observed)?;
        draft.grow(key, -signed(removed.size), 0);
    }
    Ok(replaced)
}

/// Writes the current version among the noncurrent ones.
fn displace(draft: &mut Draft<'_>, key: &Key<'_>, current: &ObjectRecord) -> Decision<()> {
    let place = match current.version {
        Some(id) => id,
        None => {
            // The null version's position follows its timestamp, which may be ahead of the clock, but is older than the
            // new version.
            let place = VersionId::at(key.position(draft.place_below(current.modified)));
            note_null_version(draft, key, place);
            place
        }
    };
    let tree_key = keys::version(key.name, place);
    own(draft, key, current, &tree_key)?;
    let other = lifecycle::displaced(draft, key, current)?;
    draft.put(key.tree(), tree_key, &other);
    Ok(())
}

/// Removes a noncurrent null version, but not the pointer to it.
fn remove_null_version(draft: &mut Draft<'_>, key: &Key<'_>) -> Decision<Replaced> {
    let Some((tree_key, record)) = query::locate_null_version(draft.view(), key.bucket, key.name)? else {
        return Ok(Replaced::default());
    };
    draft.remove(key.tree(), tree_key);
    lifecycle::leave_other(draft, key, &record);
    Ok(Replaced { object: record.object(), was_noted: true })
}

/// Writes the pointer to a null version that is not current.
pub(super) fn note_null_version(draft: &mut Draft<'_>, key: &Key<'_>, place: VersionId) {
    let record = NullVersionRecord { place, unknown: UnknownFields::default() };
    draft.put(key.tree(), keys::null_version(key.name), &record);
}

/// Adds a delete marker as the newest version. `is_sole` means that the key will have no other version.
pub(super) fn put_marker(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    (id, modified): (Option<VersionId>, Hlc),
    is_sole: bool,
) {
    assert!(key.versioning.is_some(), "only a versioned bucket gets delete markers");
    let place = id.unwrap_or(VersionId::at(key.position(draft.now())));
    if id.is_none() {
        note_null_version(draft, key, place);
    }
    let marker = MarkerRecord { modified, version: id, noncurrent_since: None, unknown: UnknownFields::default() };
    if is_sole {
        lifecycle::enter_sole_marker(draft, key, &marker);
    }
    draft.put(key.tree(), keys::version(key.name, place), &marker);
    event::hidden(draft, key.name, id.into());
}

/// Permanently removes a current or noncurrent version, and releases its data. The newest remaining version becomes
/// current, unless it is a delete marker.
pub(super) fn remove(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    tree_key: Vec<u8>,
    record: &VersionRecord,
    governance: Governance,
) -> Decision<()> {
    if let VersionRecord::Object(object) = record {
        lock::check_removal(draft, key, object, governance)?;
        let ends_current = tree_key == key.current();
        draft.grow(key, -signed(object.size), -i64::from(ends_current));
        retire(draft, key, object)?;
        remove_body(draft, key, object);
    }
    let was_current = tree_key == key.current();
    lifecycle::leave(draft, key, &tree_key, record);
    imported_id::leave(draft, key, record.name())?;
    if record.name() == VersionName::Null && !was_current {
        draft.remove(key.tree(), keys::null_version(key.name));
    }
    let successor = successor(draft, key, &tree_key, record)?;
    event::removed(draft, key.name, record.name(), || match &successor {
        Some((_, object)) => Current::Uncovered(Box::new(EventObject::of(object))),
        None if was_current => Current::Absent,
        None => Current::Unchanged,
    });
    match successor {
        Some((successor_key, successor)) => {
            promote(draft, key, successor_key, successor)?;
            if !was_current {
                draft.remove(key.tree(), tree_key);
            }
        }
        None => {
            lifecycle::uncover_marker(draft, key, &tree_key)?;
            draft.remove(key.tree(), tree_key);
        }
    }
    Ok(())
}

/// Returns the tree key and record of the noncurrent object that becomes current once `record` at `tree_key` is
/// removed.
pub(super) fn successor(
    draft: &Draft<'_>,
    key: &Key<'_>,
    tree_key: &[u8],
    record: &VersionRecord,
) -> Decision<Option<(Vec<u8>, ObjectRecord)>> {
    let newest = |limit| query::newest_versions(draft.view(), key.bucket, key.name, limit);
    let below = if tree_key == key.current() {
        // An unversioned bucket has no noncurrent versions.
        if key.versioning.is_some() { newest(1)?.pop() } else { None }
    } else {
        // Only a delete marker can be newest without being current.
        let can_hide = matches!(record, VersionRecord::Marker(_)) && draft.current(key.bucket, key.name)?.is_none();
        let mut newest = if can_hide { newest(2)?.into_iter() } else { Vec::new().into_iter() };
        newest.next().filter(|(newest_key, _)| newest_key == tree_key).and_then(|_| newest.next())
    };
    Ok(below.and_then(|(tree_key, version)| Some((tree_key, version.object()?))))
}

/// Makes the newest noncurrent version current.
fn promote(draft: &mut Draft<'_>, key: &Key<'_>, tree_key: Vec<u8>, mut object: ObjectRecord) -> Result<()> {
    debug_assert!(key.versioning.is_some(), "only a versioned bucket has noncurrent versions");
    if object.version.is_none() {
        draft.remove(key.tree(), keys::null_version(key.name));
    }
    lifecycle::leave_other(draft, key, &VersionRecord::Object(object.clone()));
    object.noncurrent_since = None;
    own(draft, key, &object, &key.current())?;
    draft.put(key.tree(), key.current(), &object);
    lifecycle::enter_current(draft, key, &object);
    draft.grow(key, 0, 1);
    draft.remove(key.tree(), tree_key);
    Ok(())
}

/// Removes the current version from its key without releasing its segments, because the object moves to another key. In
/// a versioned bucket the caller then adds a delete marker. If that marker will be the null version, a noncurrent null
/// version is removed, as in [`displace_current`].
pub(super) fn take_current(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) -> Decision<Replaced> {
    lock::check_removal(draft, key, object, Governance::Observed)?;
    lifecycle::leave_current(draft, key, object);
    imported_id::leave(draft, key, object.version.into())?;
    draft.grow(key, -signed(object.size), -1);
    draft.remove(key.tree(), key.current());
    event::removed(draft, key.name, object.version.into(), || Current::Absent);
    remove_body(draft, key, object);
    let replaced = match key.versioning {
        Some(Versioning::Suspended) if object.version.is_some() => remove_null_version(draft, key)?,
        _ => Replaced::default(),
    };
    if let Some(removed) = &replaced.object {
        lock::check_removal(draft, key, removed, Governance::Observed)?;
        draft.grow(key, -signed(removed.size), 0);
    }
    Ok(replaced)
}

/// Moves the references to the segments of `object` to the record under `tree_key`.
pub(super) fn own(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord, tree_key: &[u8]) -> Result<()> {
    object.segments().iter().try_for_each(|segment| manifest::move_name(draft, segment, key.tree(), tree_key))
}

/// Drops a removed object's references to its segments or its member, and deletes its annotations.
pub(super) fn retire(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) -> Decision<()> {
    lock::assert_compliant(draft, key, object.lock.retention, None);
    for segment in object.segments() {
        manifest::drop_name(draft, segment, key.copied)?;
    }
    drop_member(draft, object);
    annotation::retire_all(draft, key, object)
}

/// Drops an object's reference to its member, if it has one. Only a garbage collection scan can tell whether it was the
/// last reference.
pub(super) fn drop_member(draft: &mut Draft<'_>, object: &ObjectRecord) {
    if object.member().is_some() {
        draft.state.unreferenced_since = Some(draft.now());
    }
}

/// Removes the separate body record of a removed object, if it has one.
pub(super) fn remove_body(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) {
    if object.body == Body::Apart {
        draft.remove(key.tree(), keys::body(key.name, object.version));
    }
}
