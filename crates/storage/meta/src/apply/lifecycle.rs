//! The lifecycle index: the versions and uploads that expire under a bucket's rules, ordered by due time.
//!
//! In a bucket with rules, every command that changes a version or creates, completes or aborts an upload updates the
//! index atomically. Buckets without rules have no overhead. An entry's due time is a function of the rules and the
//! record, so the entry can be found again without a search. If a rule retains a number of newer versions, a version is
//! indexed only once that many exist ([`raise`]). Entries that turn out to be premature are dropped when they come due.

use std::collections::BTreeSet;

use env::UnixMillis;

use super::arrange::{Candidate, arrange};
use super::draft::{Decision, Draft};
use super::object::{delete_only_version, hide};
use super::version::{self, Key};
use super::{event, lock, upload};
use crate::command::{Expire, Precondition};
use crate::error::Result;
use crate::keys;
use crate::lifecycle::{Facts, LifecycleRules, Subject};
use crate::outcome::{Refusal, Reply};
use crate::query::{self, PlacedVersion};
use crate::record::{
    BucketRecord, Governance, Hlc, LegalHold, MarkerRecord, ObjectRecord, UnknownFields, UploadId, VersionId,
    VersionName, VersionRecord,
};
use crate::view::{BucketId, TreeId};

/// Maximum number of records that are read when counting the newer versions of a key.
const SEARCH_MAX: usize = 1000;

/// The site number in the ids of delete markers that lifecycle rules create in paired buckets. No site has this number,
/// so the ids cannot collide.
const EXPIRY_SITE: u16 = u16::MAX;

/// The lifecycle rules of a bucket, and the generation that identifies their index.
pub(super) struct Lifecycle {
    bucket: BucketId,
    generation: Hlc,
    rules: LifecycleRules,
}

/// A version's tree key (`None` if it is new) and its record.
type Found<'a> = (Option<&'a [u8]>, &'a mut VersionRecord);

/// Loads the lifecycle rules of a bucket, if it has any.
pub(super) fn of(draft: &Draft<'_>, bucket: BucketId, record: &BucketRecord) -> Result<Option<Lifecycle>> {
    let Some(generation) = record.lifecycle else { return Ok(None) };
    let rules = query::lifecycle_rules(draft.view(), bucket)?;
    Ok(Some(Lifecycle { bucket, generation, rules }))
}

impl Lifecycle {
    fn entry(&self, due: UnixMillis, subject: &Subject) -> Vec<u8> {
        keys::due(self.bucket, self.generation, due, subject)
    }

    fn expires(&self, key: &str, object: &ObjectRecord) -> Option<UnixMillis> {
        self.rules.expires(&facts(key, object), object.modified)
    }

    /// Returns, for each matching rule, when a noncurrent version expires and how many newer objects the rule retains.
    /// A version does not expire before its retention ends, and never while it is under legal hold.
    fn expirations(&self, key: &str, version: &VersionRecord) -> Vec<(UnixMillis, u32)> {
        match version {
            VersionRecord::Object(object) => {
                let Some(since) = object.noncurrent_since else { return Vec::new() };
                if object.lock.hold == Some(LegalHold::On) {
                    return Vec::new();
                }
                let retained = object.lock.retention.map_or(UnixMillis(0), |retention| retention.until);
                let expirations = self.rules.noncurrent(&facts(key, object), since);
                expirations.into_iter().map(|(due, keep)| (due.max(retained), keep)).collect()
            }
            VersionRecord::Marker(marker) => {
                let since = marker.noncurrent_since.into_iter();
                since.flat_map(|since| self.rules.noncurrent_marker(key, since)).collect()
            }
        }
    }
}

fn facts<'a>(key: &'a str, object: &'a ObjectRecord) -> Facts<'a> {
    Facts { key, size: object.size, tags: &object.tags }
}

fn subject(key: &str, name: VersionName) -> Subject {
    Subject::Version(key.to_owned(), name)
}

/// Adds an object that has become current to the lifecycle index.
pub(super) fn enter_current(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) {
    let Some(lifecycle) = key.lifecycle else { return };
    if let Some(due) = lifecycle.expires(key.name, object) {
        draft.enter_due(lifecycle.entry(due, &subject(key.name, object.version.into())));
    }
}

/// Removes the lifecycle index entry of an object that is no longer current.
pub(super) fn leave_current(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) {
    let Some(lifecycle) = key.lifecycle else { return };
    if let Some(due) = lifecycle.expires(key.name, object) {
        draft.leave_due(lifecycle.entry(due, &subject(key.name, object.version.into())));
    }
}

/// Adds a noncurrent version to the lifecycle index, under the rules whose number of retained newer versions satisfies
/// `keeps`.
fn enter_other(draft: &mut Draft<'_>, key: &Key<'_>, version: &VersionRecord, keeps: impl Fn(u32) -> bool) {
    let Some(lifecycle) = key.lifecycle else { return };
    for (due, _) in lifecycle.expirations(key.name, version).into_iter().filter(|(_, keep)| keeps(*keep)) {
        draft.enter_due(lifecycle.entry(due, &subject(key.name, version.name())));
    }
}

/// Removes the lifecycle index entries of a noncurrent version, or of a delete marker in any position.
pub(super) fn leave_other(draft: &mut Draft<'_>, key: &Key<'_>, version: &VersionRecord) {
    let Some(lifecycle) = key.lifecycle else { return };
    let mut dues: Vec<_> = lifecycle.expirations(key.name, version).into_iter().map(|(due, _)| due).collect();
    if let VersionRecord::Marker(marker) = version {
        dues.extend(lifecycle.rules.marker_expires(key.name, marker.modified));
    }
    for due in dues {
        draft.leave_due(lifecycle.entry(due, &subject(key.name, version.name())));
    }
}

/// Adds a delete marker that is the only version of its key to the lifecycle index.
pub(super) fn enter_sole_marker(draft: &mut Draft<'_>, key: &Key<'_>, marker: &MarkerRecord) {
    let Some(lifecycle) = key.lifecycle else { return };
    if let Some(due) = lifecycle.rules.marker_expires(key.name, marker.modified) {
        draft.enter_due(lifecycle.entry(due, &subject(key.name, marker.version.into())));
    }
}

/// Updates the lifecycle index for a current version that becomes noncurrent now, and returns its updated record.
pub(super) fn displaced(draft: &mut Draft<'_>, key: &Key<'_>, current: &ObjectRecord) -> Decision<ObjectRecord> {
    let mut other = current.clone();
    if key.lifecycle.is_some() {
        other.noncurrent_since = Some(draft.date());
        enter_other(draft, key, &VersionRecord::Object(other.clone()), |keep| keep == 0);
        raise(draft, key)?;
    }
    Ok(other)
}

/// Updates the lifecycle index for one more noncurrent object of a key: adds the older versions that now have as many
/// newer objects as a rule retains.
fn raise(draft: &mut Draft<'_>, key: &Key<'_>) -> Decision<()> {
    let Some(lifecycle) = key.lifecycle else { return Ok(()) };
    let keep_max = lifecycle.rules.keep_max();
    if keep_max == 0 {
        return Ok(());
    }
    let mut above = 1;
    query::visit_versions(draft.view(), key.bucket, key.name, SEARCH_MAX, |_, version| {
        enter_other(draft, key, &version, |keep| keep == above);
        above += u32::from(matches!(version, VersionRecord::Object(_)));
        above <= keep_max
    })?;
    Ok(())
}

/// Makes the newest version noncurrent if it is a delete marker, because a new version is being added.
pub(super) fn cover_marker(draft: &mut Draft<'_>, key: &Key<'_>, replaces_null: bool) -> Decision<()> {
    if key.lifecycle.is_none() {
        return Ok(());
    }
    let newest = query::newest_versions(draft.view(), key.bucket, key.name, 1)?.pop();
    let Some((tree_key, VersionRecord::Marker(mut marker))) = newest else { return Ok(()) };
    leave_other(draft, key, &VersionRecord::Marker(marker.clone()));
    if replaces_null && marker.version.is_none() {
        // The new null version replaces this null delete marker, which therefore needs no lifecycle index entry.
        return Ok(());
    }
    marker.noncurrent_since = Some(draft.date());
    draft.put(key.tree(), tree_key, &marker);
    enter_other(draft, key, &VersionRecord::Marker(marker), |keep| keep == 0);
    Ok(())
}

/// Returns whether a key has no noncurrent versions or delete markers, apart from a null version that is being
/// replaced. Always false in a bucket without lifecycle rules.
pub(super) fn has_no_other(draft: &Draft<'_>, key: &Key<'_>, replaces_null: bool) -> Decision<bool> {
    if key.lifecycle.is_none() {
        return Ok(false);
    }
    let others = query::newest_versions(draft.view(), key.bucket, key.name, 2)?;
    Ok(others.iter().all(|(_, other)| replaces_null && other.name() == VersionName::Null))
}

/// Updates the lifecycle index when the version at `removed` is deleted and no object is promoted to current. A delete
/// marker may then be the newest version, or the only one.
pub(super) fn uncover_marker(draft: &mut Draft<'_>, key: &Key<'_>, removed: &[u8]) -> Decision<()> {
    let was_current = removed == key.current();
    if key.lifecycle.is_none() || key.versioning.is_none() {
        return Ok(());
    }
    if !was_current && draft.current(key.bucket, key.name)?.is_some() {
        return Ok(());
    }
    let mut others = query::newest_versions(draft.view(), key.bucket, key.name, 3)?;
    others.retain(|(tree_key, _)| tree_key != removed);
    let Some((tree_key, VersionRecord::Marker(marker))) = others.first() else { return Ok(()) };
    leave_other(draft, key, &VersionRecord::Marker(marker.clone()));
    let newest = MarkerRecord { noncurrent_since: None, ..marker.clone() };
    if newest != *marker {
        draft.put(key.tree(), tree_key.clone(), &newest);
    }
    if others.len() == 1 {
        enter_sole_marker(draft, key, &newest);
    }
    Ok(())
}

/// Removes the lifecycle index entries of the version under `tree_key`.
pub(super) fn leave(draft: &mut Draft<'_>, key: &Key<'_>, tree_key: &[u8], version: &VersionRecord) {
    match version {
        VersionRecord::Object(object) if tree_key == key.current() => leave_current(draft, key, object),
        _ => leave_other(draft, key, version),
    }
}

/// Enters a version in the lifecycle index as the newest of its key, after replication added or removed a version. The
/// version is new or is stored under `tree_key`. Returns whether its record must be rewritten even if it does not move.
pub(super) fn top(draft: &mut Draft<'_>, key: &Key<'_>, (tree_key, version): Found<'_>) -> bool {
    if key.lifecycle.is_none() {
        return false;
    }
    tree_key.inspect(|tree_key| leave(draft, key, tree_key, version));
    match version {
        VersionRecord::Object(object) => {
            enter_current(draft, key, object);
            false
        }
        VersionRecord::Marker(marker) => {
            // The delete marker is indexed as the only version of its key. Expiry checks that when the entry comes due.
            enter_sole_marker(draft, key, marker);
            marker.noncurrent_since.take().is_some()
        }
    }
}

/// Enters a version in the lifecycle index as [`top`] does, but as one that is not the newest of its key.
pub(super) fn sink(draft: &mut Draft<'_>, key: &Key<'_>, (tree_key, version): Found<'_>) -> Decision<bool> {
    if key.lifecycle.is_none() {
        return Ok(false);
    }
    tree_key.inspect(|tree_key| leave(draft, key, tree_key, version));
    let since = match version {
        VersionRecord::Object(object) => &mut object.noncurrent_since,
        VersionRecord::Marker(marker) => &mut marker.noncurrent_since,
    };
    let is_redated = since.is_none() || tree_key == Some(&key.current());
    if is_redated {
        *since = Some(draft.date());
    }
    enter_other(draft, key, version, |_| true);
    raise(draft, key)?;
    Ok(is_redated)
}

/// Updates the lifecycle index for an object whose tags, lock or other attributes changed.
pub(super) fn change(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    tree_key: &[u8],
    before: ObjectRecord,
    after: &ObjectRecord,
) {
    if tree_key == key.current() {
        leave_current(draft, key, &before);
        enter_current(draft, key, after);
    } else {
        leave_other(draft, key, &VersionRecord::Object(before));
        enter_other(draft, key, &VersionRecord::Object(after.clone()), |_| true);
    }
}

/// Indexes an upload.
pub(super) fn enter_upload(draft: &mut Draft<'_>, lifecycle: Option<&Lifecycle>, key: &str, id: UploadId) {
    let Some(lifecycle) = lifecycle else { return };
    if let Some(due) = lifecycle.rules.aborts(key, id.initiated) {
        draft.enter_due(lifecycle.entry(due, &Subject::Upload(key.to_owned(), id)));
    }
}

/// Removes the lifecycle index entry of a multipart upload.
pub(super) fn leave_upload(draft: &mut Draft<'_>, lifecycle: Option<&Lifecycle>, key: &str, id: UploadId) {
    let Some(lifecycle) = lifecycle else { return };
    if let Some(due) = lifecycle.rules.aborts(key, id.initiated) {
        draft.leave_due(lifecycle.entry(due, &Subject::Upload(key.to_owned(), id)));
    }
}

/// Indexes a noncurrent version or delete marker that predates the lifecycle rules. `newer` is the time at which the
/// next newer version was written, if there is one.
pub(super) fn enter_old(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    (tree_key, version): (&[u8], VersionRecord),
    newer: Option<Hlc>,
    is_sole: bool,
) {
    let version = match version {
        VersionRecord::Object(mut object) => {
            if object.noncurrent_since.is_none() {
                object.noncurrent_since = newer;
                draft.put(key.tree(), tree_key.to_vec(), &object);
            }
            VersionRecord::Object(object)
        }
        VersionRecord::Marker(mut marker) => {
            if marker.noncurrent_since != newer {
                leave_other(draft, key, &VersionRecord::Marker(marker.clone()));
                marker.noncurrent_since = newer;
                draft.put(key.tree(), tree_key.to_vec(), &marker);
            }
            if is_sole {
                enter_sole_marker(draft, key, &marker);
            }
            VersionRecord::Marker(marker)
        }
    };
    enter_other(draft, key, &version, |_| true);
}

/// Removes a lifecycle index entry and expires its version or upload, if the rules still require it and no lock
/// prevents it.
pub(super) fn expire(draft: &mut Draft<'_>, command: &Expire) -> Decision<Reply> {
    let Expire { bucket: id, generation, due_millis, subject } = command;
    let (due, now) = (UnixMillis(*due_millis), draft.confirmed());
    if now < due {
        return Err(Refusal::NotDue.into());
    }
    draft.leave_due(keys::due(*id, *generation, due, subject));
    let record: Option<BucketRecord> = draft.read(TreeId::Catalog, &keys::bucket(*id))?;
    let Some(record) = record.filter(|record| record.lifecycle == Some(*generation)) else { return Ok(Reply::Done) };
    let Some(rules) = of(draft, *id, &record)? else { return Ok(Reply::Done) };
    draft.observed.set(record.has_consumers.then_some(*id));
    match subject {
        Subject::Version(name, version) => {
            let key = Key::of(*id, &record, name, Some(&rules));
            expire_version(draft, &key, &rules, *version)?;
        }
        Subject::Upload(name, upload) => {
            let is_due = rules.rules.aborts(name, upload.initiated).is_some_and(|due| due <= now);
            if is_due && query::upload(draft.view(), *id, name, *upload)?.is_some() {
                upload::drop_upload(draft, Some(&rules), *id, name, *upload)?;
            }
        }
    }
    Ok(Reply::Done)
}

fn expire_version(draft: &mut Draft<'_>, key: &Key<'_>, lifecycle: &Lifecycle, name: VersionName) -> Decision<()> {
    let now = draft.confirmed();
    let Some((tree_key, version)) = query::locate_version(draft.view(), key.bucket, key.name, name)? else {
        return Ok(());
    };
    match version {
        VersionRecord::Object(object) if tree_key == key.current() => {
            if lifecycle.expires(key.name, &object).is_some_and(|due| due <= now) {
                expire_current(draft, key, object)?;
            }
        }
        version => {
            let is_sole = |others: Vec<(Vec<u8>, VersionRecord)>| others.len() == 1;
            let alone = match &version {
                VersionRecord::Marker(marker) => {
                    let due = lifecycle.rules.marker_expires(key.name, marker.modified);
                    due.is_some_and(|due| due <= now)
                        && hides_nothing_elsewhere(key, marker)
                        && draft.current(key.bucket, key.name)?.is_none()
                        && is_sole(query::newest_versions(draft.view(), key.bucket, key.name, 2)?)
                }
                VersionRecord::Object(_) => false,
            };
            let kept = match &version {
                VersionRecord::Object(object) => lock::check_removal(draft, key, object, Governance::Observed).is_err(),
                VersionRecord::Marker(_) => false,
            };
            if !kept && (alone || is_over(draft, key, lifecycle, &tree_key, &version)?) {
                version::remove(draft, key, tree_key, &version, Governance::Observed)?;
            }
        }
    }
    Ok(())
}

/// Expires a current object: deletes it in an unversioned bucket, and otherwise covers it with a delete marker.
fn expire_current(draft: &mut Draft<'_>, key: &Key<'_>, object: ObjectRecord) -> Decision<()> {
    match (key.versioning, key.site) {
        (None, _) => delete_only_version(draft, key, Some(object), &Precondition::default()).map(drop),
        (Some(_), None) => hide(draft, key, Some(object), &Precondition::default()).map(drop),
        (Some(_), Some(_)) => hide_only(draft, key, &object),
    }
}

/// Expires a current object in a paired bucket. The delete marker is placed directly after the object, so it does not
/// hide newer versions that have not been replicated yet.
fn hide_only(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) -> Decision<()> {
    let below = query::newest_versions(draft.view(), key.bucket, key.name, 1)?.pop();
    let above_others = below.and_then(|(at, _)| keys::parse_version(&at)).map(|(_, place)| place.committed.next());
    let by_date = object.modified.max(above_others.unwrap_or_default());
    let place = object.version.map(|id| id.committed).or(object.noncurrent_since).unwrap_or(by_date);
    let id = VersionId { committed: place.next(), site: EXPIRY_SITE };
    let (modified, unknown) = (draft.date(), UnknownFields::default());
    let marker = MarkerRecord { modified, version: Some(id), noncurrent_since: None, unknown };
    let version = PlacedVersion { record: VersionRecord::Marker(marker), place: Some(id) };
    let marker = (VersionName::Id(id), Some(Candidate { version, tree_key: None }));
    arrange(draft, key, marker, BTreeSet::new(), Some(VersionId::at(place)))?;
    event::hidden(draft, key.name, VersionName::Id(id));
    Ok(())
}

/// Returns whether a delete marker without other versions is safe to remove. In a paired bucket, a marker from the
/// other site may hide versions that have not arrived yet. Its removal would be replicated back and expose them.
fn hides_nothing_elsewhere(key: &Key<'_>, marker: &MarkerRecord) -> bool {
    key.site.is_none_or(|own| marker.version.is_some_and(|id| id.site == own || id.site == EXPIRY_SITE))
}

/// Returns whether a noncurrent version has expired: a lifecycle rule is due, and enough newer objects exist.
fn is_over(
    draft: &Draft<'_>,
    key: &Key<'_>,
    lifecycle: &Lifecycle,
    tree_key: &[u8],
    version: &VersionRecord,
) -> Decision<bool> {
    let now = draft.confirmed();
    let expirations = lifecycle.expirations(key.name, version);
    let Some(keep) = expirations.into_iter().filter(|(due, _)| *due <= now).map(|(_, keep)| keep).min() else {
        return Ok(false);
    };
    let mut above = 0;
    if 0 < keep {
        query::visit_versions(draft.view(), key.bucket, key.name, SEARCH_MAX, |newer_key, newer| {
            let is_above = newer_key < tree_key;
            above += u32::from(is_above && matches!(newer, VersionRecord::Object(_)));
            is_above && above < keep
        })?;
    }
    Ok(keep <= above)
}
