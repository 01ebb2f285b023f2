//! The lifecycle index: the expirations and transitions that a bucket's rules prescribe, ordered by due time.
//!
//! In a bucket with rules, every command that changes a version or creates, completes or aborts an upload updates the
//! index atomically. Buckets without rules have no overhead. An entry's due time is a function of the rules and the
//! record, so the entry can be found again without a search. If a rule retains a number of newer versions, a version is
//! indexed only once that many exist ([`raise`]). Entries that turn out to be premature are dropped when they come due.

use env::UnixMillis;

use super::draft::{Decision, Draft};
use super::version::Key;
use crate::error::Result;
use crate::keys;
use crate::lifecycle::{Facts, LifecycleRules, ScheduledTransition, Subject};
use crate::outcome::Refusal;
use crate::query;
use crate::record::{BucketRecord, Hlc, LegalHold, MarkerRecord, ObjectRecord, UploadId, VersionName, VersionRecord};
use crate::view::{BucketId, TreeId};

/// Maximum number of records that are read when counting the newer versions of a key.
const SEARCH_MAX: usize = 1000;

/// The lifecycle rules of a bucket, and the generation that identifies their index.
pub(super) struct Lifecycle {
    bucket: BucketId,
    generation: Hlc,
    pub(super) rules: LifecycleRules,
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

    /// Returns when a current object expires.
    pub(super) fn expires(&self, key: &str, object: &ObjectRecord) -> Option<UnixMillis> {
        self.rules.expires(&facts(key, object), object.modified)
    }

    /// Returns the transitions that remain for a current object.
    pub(super) fn transitions(&self, key: &str, object: &ObjectRecord) -> Vec<ScheduledTransition> {
        self.rules.transitions(&facts(key, object), object.class(), object.modified)
    }

    /// Returns the transitions that remain for a noncurrent object. Locks do not delay them.
    pub(super) fn noncurrent_transitions(&self, key: &str, object: &ObjectRecord) -> Vec<ScheduledTransition> {
        let Some(since) = object.noncurrent_since else { return Vec::new() };
        self.rules.noncurrent_transitions(&facts(key, object), object.class(), since)
    }

    /// Returns the index entries of a current object: that of its expiration, and that of its next transition.
    fn current_entries(&self, key: &str, object: &ObjectRecord) -> impl Iterator<Item = Vec<u8>> {
        let name = object.version.into();
        let expiration = self.expires(key, object).map(|due| self.entry(due, &subject(key, name)));
        let transition = self.transitions(key, object).into_iter().map(|transition| transition.due).min();
        expiration.into_iter().chain(transition.map(|due| self.entry(due, &Subject::Transition(key.to_owned(), name))))
    }

    /// Returns the index entries of a noncurrent version, each with the number of newer objects that its rule retains.
    fn other_entries(&self, key: &str, version: &VersionRecord) -> Vec<(Vec<u8>, u32)> {
        let expirations = self.expirations(key, version).into_iter();
        let mut entries: Vec<_> =
            expirations.map(|(due, keep)| (self.entry(due, &subject(key, version.name())), keep)).collect();
        if let VersionRecord::Object(object) = version {
            for ScheduledTransition { due, keep, .. } in self.noncurrent_transitions(key, object) {
                entries.push((self.entry(due, &Subject::Transition(key.to_owned(), version.name())), keep));
            }
        }
        entries
    }

    /// Returns, for each matching rule, when a noncurrent version expires and how many newer objects the rule retains.
    /// A version does not expire before its retention ends, and never while it is under legal hold.
    pub(super) fn expirations(&self, key: &str, version: &VersionRecord) -> Vec<(UnixMillis, u32)> {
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
    lifecycle.current_entries(key.name, object).for_each(|entry| draft.enter_due(entry));
}

/// Removes the lifecycle index entries of an object that is no longer current.
pub(super) fn leave_current(draft: &mut Draft<'_>, key: &Key<'_>, object: &ObjectRecord) {
    let Some(lifecycle) = key.lifecycle else { return };
    lifecycle.current_entries(key.name, object).for_each(|entry| draft.leave_due(entry));
}

/// Adds a noncurrent version to the lifecycle index, under the rules whose number of retained newer versions satisfies
/// `keeps`.
fn enter_other(draft: &mut Draft<'_>, key: &Key<'_>, version: &VersionRecord, keeps: impl Fn(u32) -> bool) {
    let Some(lifecycle) = key.lifecycle else { return };
    for (entry, _) in lifecycle.other_entries(key.name, version).into_iter().filter(|(_, keep)| keeps(*keep)) {
        draft.enter_due(entry);
    }
}

/// Removes the lifecycle index entries of a noncurrent version, or of a delete marker in any position.
pub(super) fn leave_other(draft: &mut Draft<'_>, key: &Key<'_>, version: &VersionRecord) {
    let Some(lifecycle) = key.lifecycle else { return };
    lifecycle.other_entries(key.name, version).into_iter().for_each(|(entry, _)| draft.leave_due(entry));
    if let VersionRecord::Marker(marker) = version
        && let Some(due) = lifecycle.rules.marker_expires(key.name, marker.modified)
    {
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

/// Removes an entry that is due from a lifecycle index. Returns the bucket's record and rules, unless the bucket was
/// deleted or has other rules by now.
pub(super) fn take_due(
    draft: &mut Draft<'_>,
    (id, generation): (BucketId, Hlc),
    due: UnixMillis,
    subject: &Subject,
) -> Decision<Option<(BucketRecord, Lifecycle)>> {
    if draft.confirmed() < due {
        return Err(Refusal::NotDue.into());
    }
    draft.leave_due(keys::due(id, generation, due, subject));
    let record: Option<BucketRecord> = draft.read(TreeId::Catalog, &keys::bucket(id))?;
    let Some(record) = record.filter(|record| record.lifecycle == Some(generation)) else { return Ok(None) };
    draft.observed.set(record.has_consumers.then_some(id));
    Ok(of(draft, id, &record)?.map(|rules| (record, rules)))
}

/// Counts the noncurrent objects that are newer than the version under `tree_key`, up to `limit`.
pub(super) fn count_newer(draft: &Draft<'_>, key: &Key<'_>, tree_key: &[u8], limit: u32) -> Result<u32> {
    let mut above = 0;
    if 0 < limit {
        query::visit_versions(draft.view(), key.bucket, key.name, SEARCH_MAX, |newer_key, newer| {
            let is_above = newer_key < tree_key;
            above += u32::from(is_above && matches!(newer, VersionRecord::Object(_)));
            is_above && above < limit
        })?;
    }
    Ok(above)
}
