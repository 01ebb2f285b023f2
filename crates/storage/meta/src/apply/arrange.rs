//! Inserts a received version among the other versions of its key, in the order of version ids.
//!
//! A null version has no id, so it arrives with its position (`place`). While it is current here but not at the source,
//! its record keeps that position in `noncurrent_since`. The result therefore does not depend on the order of arrival.

use std::collections::BTreeSet;

use super::draft::{Decision, Draft};
use super::version::{self, Key};
use super::{bundle, lifecycle, manifest};
use crate::keys;
use crate::query::{self, PlacedVersion};
use crate::record::{Body, Current, EventObject, VersionId, VersionName, VersionRecord};

/// An object version that may get another tree key when the command rearranges the versions of its key.
pub(super) struct Candidate {
    pub(super) version: PlacedVersion,
    /// The version's present key in the metadata tree; `None` if the version is new.
    pub(super) tree_key: Option<Vec<u8>>,
}

impl Candidate {
    /// Returns the key's current object as events report it, given that this is the newest version after the version
    /// `received` was added or removed.
    fn as_current(&self, key: &Key<'_>, received: VersionName) -> Current {
        match &self.version.record {
            VersionRecord::Marker(_) => Current::Absent,
            record if record.name() == received => Current::New,
            _ if self.tree_key == Some(key.current()) => Current::Unchanged,
            VersionRecord::Object(object) => Current::Uncovered(Box::new(EventObject::of(object))),
        }
    }
}

/// Inserts `new` among the other versions of its key. The newest version becomes current unless it is a delete marker.
/// Removes the records under the `vacated` keys that are not rewritten. A current null version without a position gets
/// `null_place`. Returns the key's resulting current object, as events report it.
pub(super) fn arrange(
    draft: &mut Draft<'_>,
    key: &Key<'_>,
    (name, new): (VersionName, Option<Candidate>),
    mut vacated: BTreeSet<Vec<u8>>,
    null_place: Option<VersionId>,
) -> Decision<Current> {
    let current = draft.current(key.bucket, key.name)?.map(|object| (key.current(), VersionRecord::Object(object)));
    draft.grow(key, 0, -i64::from(current.is_some()));
    let others = if key.versioning.is_some() {
        query::newest_versions(draft.view(), key.bucket, key.name, 2)?
    } else {
        Vec::new()
    };
    let newest = current.into_iter().chain(others).find(|(_, record)| record.name() != name);
    let newest = newest.map(|(at, record)| {
        let PlacedVersion { record, place } = PlacedVersion::at(&at, record);
        Candidate { version: PlacedVersion { record, place: place.or(null_place) }, tree_key: Some(at) }
    });
    let slot = |it: &Candidate| it.version.place.map_or_else(|| key.current(), |place| keys::version(key.name, place));
    let mut candidates: Vec<Candidate> = newest.into_iter().chain(new).collect();
    candidates.sort_by_key(slot);
    debug_assert!(
        candidates.windows(2).all(|pair| slot(&pair[0]) != slot(&pair[1])),
        "two versions of a key never have the same position"
    );
    let current = candidates.first().map_or(Current::Absent, |newest| newest.as_current(key, name));
    if name == VersionName::Null && key.versioning.is_some() {
        vacated.insert(keys::null_version(key.name));
    }
    let mut filled = BTreeSet::new();
    for (rank, mut candidate) in candidates.into_iter().enumerate() {
        let is_current = rank == 0 && matches!(candidate.version.record, VersionRecord::Object(_));
        let tree_key = if is_current { key.current() } else { slot(&candidate) };
        draft.grow(key, 0, i64::from(is_current));
        let own_name = candidate.version.record.name();
        let found = (candidate.tree_key.as_deref(), &mut candidate.version.record);
        let is_redated =
            if rank == 0 { lifecycle::top(draft, key, found) } else { lifecycle::sink(draft, key, found)? };
        if own_name == name || is_redated || candidate.tree_key.as_ref() != Some(&tree_key) {
            vacated.extend(candidate.tree_key.clone());
            vacated.extend((own_name != name && own_name == VersionName::Null).then(|| keys::null_version(key.name)));
            filled.extend(put(draft, key, candidate, tree_key)?);
        }
    }
    vacated.difference(&filled).for_each(|tree_key| draft.remove(key.tree(), tree_key.clone()));
    Ok(current)
}

/// Writes a version under `tree_key`. Returns all tree keys that were written.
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
    if is_current || key.lifecycle.is_none() {
        object.noncurrent_since = null_place.filter(|_| is_current).map(|place| place.committed);
    }
    let class = object.class();
    match (&mut object.body, candidate.tree_key) {
        (_, Some(_)) => version::own(draft, key, &object, &tree_key)?,
        (Body::Striped(segments), None) => {
            for segment in segments {
                *segment = manifest::stamped(segment, draft.now());
                manifest::adopt(draft, segment, key.tree(), &tree_key, class)?;
            }
        }
        (Body::Inline(bytes), None) if !bytes.is_empty() => {
            let body_key = keys::body(key.name, object.version);
            object.body = bundle::store_body(draft, key.tree(), body_key.clone(), bytes);
            filled.extend((object.body == Body::Apart).then_some(body_key));
        }
        (Body::Inline(_) | Body::Apart | Body::Member(_), None) => {}
    }
    draft.put(key.tree(), tree_key, &object);
    Ok(filled)
}
