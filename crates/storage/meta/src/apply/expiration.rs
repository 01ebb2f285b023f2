//! Expires the versions and uploads whose entries in the lifecycle index are due.

use std::collections::BTreeSet;

use env::UnixMillis;

use super::arrange::{Candidate, arrange};
use super::draft::{Decision, Draft};
use super::lifecycle::{Lifecycle, count_newer, take_due};
use super::object::{delete_only_version, hide};
use super::version::{self, Key};
use super::{event, lock, upload};
use crate::command::{Expire, Precondition};
use crate::keys;
use crate::lifecycle::Subject;
use crate::outcome::{Refusal, Reply};
use crate::query::{self, PlacedVersion};
use crate::record::{Governance, MarkerRecord, ObjectRecord, UnknownFields, VersionId, VersionName, VersionRecord};
use crate::warehouse;

/// The site number in the ids of delete markers that lifecycle rules create in paired buckets. No site has this number,
/// so the ids cannot collide.
const EXPIRY_SITE: u16 = u16::MAX;

/// Removes a lifecycle index entry and expires its version or upload, if the rules still require it and no lock
/// prevents it.
pub(super) fn expire(draft: &mut Draft<'_>, command: &Expire) -> Decision<Reply> {
    let Expire { bucket: id, generation, due_millis, subject } = command;
    let now = draft.confirmed();
    let Some((record, rules)) = take_due(draft, (*id, *generation), UnixMillis(*due_millis), subject)? else {
        return Ok(Reply::Done);
    };
    match subject {
        Subject::Transition(..) => return Err(Refusal::InvalidName.into()),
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
            if has_expired(draft, key, lifecycle, &object)? {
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

/// Returns whether a current object has expired. Tables are exempt, because a restore or a promotion can place them
/// under any rule.
fn has_expired(draft: &Draft<'_>, key: &Key<'_>, lifecycle: &Lifecycle, object: &ObjectRecord) -> Decision<bool> {
    let is_due = lifecycle.expires(key.name, object).is_some_and(|due| due <= draft.confirmed());
    Ok(is_due && !warehouse::never_expires(draft.view(), key.bucket, key.name)?)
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

/// Returns whether a rule is due that deletes the object under `tree_key` permanently.
pub(super) fn is_due_for_deletion(
    draft: &Draft<'_>,
    key: &Key<'_>,
    tree_key: &[u8],
    object: &ObjectRecord,
) -> Decision<bool> {
    let Some(lifecycle) = key.lifecycle else { return Ok(false) };
    if tree_key == key.current() {
        return Ok(key.versioning.is_none() && has_expired(draft, key, lifecycle, object)?);
    }
    is_over(draft, key, lifecycle, tree_key, &VersionRecord::Object(object.clone()))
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
    Ok(keep <= count_newer(draft, key, tree_key, keep)?)
}
