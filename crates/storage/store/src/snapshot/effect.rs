//! [`Effect`]: the change that a restore or a merge would make to a key. Policies, quotas and readability are checked
//! against the effects before anything changes.

use std::collections::{BTreeMap, BTreeSet};

use encryption::{Envelope, Method};
use meta::query::PlacedVersion;
use meta::query::{Annotations, VersionKey};
use meta::record::{Body, ObjectRecord, VersionName, VersionRecord, Versioning};
use meta::{View, query};

use super::{ObjectBase, Snapshots};
use crate::bucket::{Bucket, BucketId};
use crate::error::{Error, Result};
use crate::object::class_name;

/// Versions that are compared in one step to find the effects of a restore.
pub(super) const VERSION_COUNT_MAX: usize = 1000;
/// Maximum number of pages that are read to count the versions that a restore would remove.
const COUNTED_PAGES_MAX: usize = 100;

/// One change that a restore or a merge would make.
#[derive(Clone, Debug)]
pub struct Effect {
    /// The key.
    pub key: String,
    /// The S3 operation that the change is equivalent to.
    pub kind: EffectKind,
    /// The bytes and objects that the change adds to the bucket. Zero unless the change counts against a quota.
    pub(super) growth: Growth,
}

/// One page of the effects of restoring all versions of a bucket.
#[derive(Clone, Debug)]
pub struct EffectPage {
    /// The changes that clients can see.
    pub effects: Vec<Effect>,
    /// The versions that only get another copy of the same small body. They need no permission, but that copy can be
    /// lost.
    pub conversions: Vec<Effect>,
    /// The cursor of the next page.
    pub next: Option<String>,
}

/// The S3 operation that an [`Effect`] is equivalent to.
#[derive(Clone, Debug)]
pub enum EffectKind {
    /// PutObject.
    Put(Box<NewObject>),
    /// The change is equivalent to DeleteObject without a version id.
    Delete,
    /// The change is equivalent to DeleteObject with this version id, as clients see it.
    DeleteVersion(String),
}

/// An object that a restore or a merge would put.
#[derive(Clone, Debug)]
pub struct NewObject {
    /// Its tags.
    pub tags: BTreeMap<String, String>,
    /// The names of the tags in which it differs from the same content in the target.
    pub changed_tags: BTreeSet<String>,
    /// Its ACL in the source, in stored form.
    pub acl: Option<String>,
    /// The new object's storage class, unless that is the standard one.
    pub storage_class: Option<String>,
    /// Its encryption method.
    pub encryption: Option<Method>,
    /// The ETag of the object that the new object replaces.
    pub replaces: Option<String>,
    /// Further attributes that an atomic restore sets. A key-by-key copy sets none.
    pub sets: Vec<Attribute>,
    pub(super) envelopes: Vec<Envelope>,
    /// The bucket and the version that the new object is copied from. `None` if it cannot have any shards.
    pub(super) striped: Option<(BucketId, VersionName)>,
}

/// An attribute of a version that has its own S3 operation.
#[derive(Clone, Debug)]
pub enum Attribute {
    /// An ACL that differs from the version's current one, in stored form.
    Acl(String),
    /// The restore sets the tags of an existing version.
    Tags,
    /// The restore sets the annotations of an existing version.
    Annotations,
    /// The restore sets the encryption of an existing version.
    Encryption,
}

/// The bytes and objects that are added to a bucket, or removed from it if negative.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// Bytes of all versions and annotations.
    pub bytes: i64,
    /// Current objects.
    pub objects: i64,
}

impl Snapshots<'_> {
    /// Counts the versions and delete markers that restoring all versions of `bucket` would remove. Also returns
    /// whether the count is exact, which it is unless more than 100,000 versions differ.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::diff`].
    pub async fn count_removed_versions(self, bucket: &Bucket, from: &Bucket) -> Result<(u64, bool)> {
        let (sides, mut count, mut after) = ([bucket.id, from.id], 0, None::<VersionKey>);
        for _ in 0..COUNTED_PAGES_MAX {
            let page = self.query_relatives([bucket, from], move |view| {
                query::changed_versions(view, sides, [after.as_ref(), None], VERSION_COUNT_MAX)
            });
            let page = page.await?;
            after = page.rest.and(page.changes.keys().next_back().cloned());
            for [now, then] in page.changes.into_values() {
                count += u64::from(now.is_some_and(|now| then.is_none_or(|then| !is_same(&now.record, &then.record))));
            }
            if after.is_none() {
                break;
            }
        }
        Ok((count, after.is_none()))
    }

    /// Returns one page of the effects of restoring all versions of `bucket`.
    ///
    /// # Errors
    ///
    /// As [`Snapshots::diff`]; `InvalidRequest` for a malformed cursor.
    pub async fn whole_effects(self, bucket: &Bucket, from: &Bucket, cursor: Option<String>) -> Result<EffectPage> {
        let after = cursor.as_deref().map(parse_cursor).transpose()?;
        let (sides, is_versioned) = ([bucket.id, from.id], bucket.versioning.is_some());
        let page = self.query_relatives([bucket, from], move |view| {
            let page = query::changed_versions(view, sides, [after.as_ref(), None], VERSION_COUNT_MAX)?;
            let next = page.rest.and(page.changes.keys().next_back().map(format_cursor));
            let (mut effects, mut conversions) = (Vec::new(), Vec::new());
            for ((key, name), found) in page.changes {
                let is_conversion = is_conversion(view, sides, (&key, name), &found)?;
                let [before, after] = found.map(|version| version.map(|version| version.record));
                if is_versioned && before.as_ref().zip(after.as_ref()).is_some_and(|(old, new)| !is_same(old, new)) {
                    let kind = EffectKind::DeleteVersion(query::public_id(view, sides[0], &key, name)?);
                    effects.push(Effect { key: key.clone(), kind, growth: Growth::default() });
                }
                let kind = match after {
                    Some(VersionRecord::Object(object)) => {
                        let before = before.and_then(VersionRecord::object);
                        let sets = set_attributes(before.as_ref(), &object);
                        let object = new_object(view, sides[1], &key, object, before.as_ref())?;
                        EffectKind::Put(Box::new(NewObject { sets, ..object }))
                    }
                    None if is_versioned => EffectKind::DeleteVersion(query::public_id(view, sides[0], &key, name)?),
                    Some(VersionRecord::Marker(_)) | None => EffectKind::Delete,
                };
                let list = if is_conversion { &mut conversions } else { &mut effects };
                list.push(Effect { key, kind, growth: Growth::default() });
            }
            Ok(EffectPage { effects, conversions, next })
        });
        page.await
    }
}

impl Effect {
    /// Returns the object that is put, or `None` for a deletion.
    pub fn new_object(&self) -> Option<&NewObject> {
        match &self.kind {
            EffectKind::Put(object) => Some(object),
            EffectKind::Delete | EffectKind::DeleteVersion(_) => None,
        }
    }

    /// Returns the effect of copying `key`, which differs between the buckets, from `source` to `target`.
    pub(super) fn of_copy(view: &dyn View, source: BucketId, target: &Bucket, key: &str) -> meta::Result<Self> {
        let after = query::object_without_body(view, source, key)?;
        let before = query::object_without_body(view, target.id, key)?;
        let mut growth = Growth::default();
        if target.quota.is_some() {
            // Unless versioning is enabled, a PUT or a DELETE removes the null version.
            let removed = match target.versioning {
                None => before.clone(),
                Some(Versioning::Enabled) => None,
                Some(Versioning::Suspended) => query::version_without_body(view, target.id, key, VersionName::Null)?
                    .and_then(VersionRecord::object),
            };
            growth.objects = i64::from(after.is_some()) - i64::from(before.is_some());
            growth.bytes = size(view, source, key, after.as_ref())? - size(view, target.id, key, removed.as_ref())?;
            // New keys are copied after the other keys, so the quota check must not count any space that a new key
            // frees.
            if 0 < growth.objects {
                growth.bytes = growth.bytes.max(0);
            }
        }
        let kind = match after {
            Some(object) => {
                let version = query::version_without_body(view, target.id, key, object.version.into())?;
                let mut of_version = changed_tags(version.and_then(VersionRecord::object).as_ref(), &object);
                let mut object = new_object(view, source, key, object, before.as_ref())?;
                object.changed_tags.append(&mut of_version);
                EffectKind::Put(Box::new(object))
            }
            None => EffectKind::Delete,
        };
        Ok(Self { key: key.to_owned(), kind, growth })
    }
}

impl Growth {
    /// Returns whether bytes or objects are added.
    pub fn is_positive(self) -> bool {
        0 < self.bytes || 0 < self.objects
    }

    pub(super) fn plus(self, other: Self) -> Self {
        Self { bytes: self.bytes.saturating_add(other.bytes), objects: self.objects.saturating_add(other.objects) }
    }
}

/// Returns the encryption key envelope of a version, and one for each further set of keys that its annotations use.
pub(super) fn envelopes(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    object: &ObjectRecord,
) -> meta::Result<Vec<Envelope>> {
    let (annotations, mut envelopes) = (annotations(view, bucket, key, object)?, Vec::<Envelope>::new());
    for envelope in std::iter::once(object).chain(&annotations).filter_map(envelope_of) {
        if !envelopes.iter().any(|known| known.key_names().eq(envelope.key_names())) {
            envelopes.push(envelope);
        }
    }
    Ok(envelopes)
}

/// Encodes a version as the cursor after which a scan continues.
pub(super) fn format_cursor((key, version): &VersionKey) -> String {
    format!("{version}/{key}")
}

/// Parses the output of [`format_cursor`].
pub(super) fn parse_cursor(text: &str) -> Result<VersionKey> {
    let parsed = text.split_once('/').and_then(|(version, key)| Some((key.to_owned(), VersionName::parse(version)?)));
    parsed.ok_or(Error::InvalidRequest("The cursor is invalid. Use a cursor that this server returned"))
}

/// Converts to `i64`, saturating. Only a quota can be large enough to saturate.
pub(super) fn signed(amount: u64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX)
}

/// Returns whether two records with the same version id come from the same write. A null version can be overwritten.
fn is_same(one: &VersionRecord, other: &VersionRecord) -> bool {
    match (one, other) {
        (VersionRecord::Object(one), VersionRecord::Object(other)) => is_same_write(one, other),
        (VersionRecord::Marker(_), VersionRecord::Marker(_)) => true,
        _ => false,
    }
}

/// Returns whether two objects come from the same write. The date alone does not show that: a new null version can get
/// the date of a deleted one.
fn is_same_write(one: &ObjectRecord, other: &ObjectRecord) -> bool {
    ObjectBase::of(one) == ObjectBase::of(other)
}

/// Returns the attributes that are set when `after` replaces `before`. Annotations are not compared, so they count as
/// set if either version has any.
fn set_attributes(before: Option<&ObjectRecord>, after: &ObjectRecord) -> Vec<Attribute> {
    let kept = before.filter(|before| is_same_write(before, after));
    let acl = after.acl.clone().filter(|_| kept.is_none_or(|kept| kept.acl != after.acl));
    let in_place = kept.into_iter().flat_map(|kept| {
        [
            (kept.tags != after.tags).then_some(Attribute::Tags),
            (0 < kept.annotations || 0 < after.annotations).then_some(Attribute::Annotations),
            (kept.encryption != after.encryption).then_some(Attribute::Encryption),
        ]
    });
    in_place.flatten().chain(acl.map(Attribute::Acl)).collect()
}

/// Returns whether two states of a version differ only in that its small body has become a member in one or both.
fn is_conversion(
    view: &dyn View,
    sides: [BucketId; 2],
    (key, name): (&str, VersionName),
    found: &[Option<PlacedVersion>; 2],
) -> meta::Result<bool> {
    let [Some(before), Some(after)] = found else { return Ok(false) };
    let (VersionRecord::Object(old), VersionRecord::Object(new)) = (&before.record, &after.record) else {
        return Ok(false);
    };
    let is_small = |object: &ObjectRecord| matches!(object.body, Body::Apart | Body::Member(_));
    let is_rest_equal = before.place == after.place && *new == ObjectRecord { body: new.body.clone(), ..old.clone() };
    // The fingerprint covers the annotations, which are records of their own.
    let fingerprint = |side| query::version_fingerprint(view, side, key, name);
    Ok(is_small(old) && is_small(new) && is_rest_equal && fingerprint(sides[0])? == fingerprint(sides[1])?)
}

fn new_object(
    view: &dyn View,
    source: BucketId,
    key: &str,
    object: ObjectRecord,
    replaced: Option<&ObjectRecord>,
) -> meta::Result<NewObject> {
    Ok(NewObject {
        sets: Vec::new(),
        changed_tags: changed_tags(replaced, &object),
        envelopes: envelopes(view, source, key, &object)?,
        striped: (!object.segments().is_empty() || object.member().is_some() || 0 < object.annotations)
            .then(|| (source, object.version.into())),
        encryption: envelope_of(&object).map(|envelope| envelope.method),
        replaces: replaced.map(|replaced| replaced.etag.to_string()),
        storage_class: class_name(object.class()),
        acl: object.acl,
        tags: object.tags,
    })
}

/// Returns the names of the tags that differ between two objects, if those have the same content.
fn changed_tags(before: Option<&ObjectRecord>, after: &ObjectRecord) -> BTreeSet<String> {
    let Some(before) = before.filter(|before| before.etag == after.etag) else { return BTreeSet::new() };
    let names = before.tags.keys().chain(after.tags.keys());
    names.filter(|name| before.tags.get(*name) != after.tags.get(*name)).cloned().collect()
}

fn envelope_of(record: &ObjectRecord) -> Option<Envelope> {
    Envelope::decode(&record.encryption.as_ref()?.envelope).ok()
}

/// Returns the bytes that a version and its annotations count in a quota.
fn size(view: &dyn View, bucket: BucketId, key: &str, object: Option<&ObjectRecord>) -> meta::Result<i64> {
    let Some(object) = object else { return Ok(0) };
    let annotations = annotations(view, bucket, key, object)?;
    Ok(signed(object.size + annotations.iter().map(|annotation| annotation.size).sum::<u64>()))
}

pub(super) fn annotations(
    view: &dyn View,
    bucket: BucketId,
    key: &str,
    object: &ObjectRecord,
) -> meta::Result<Vec<ObjectRecord>> {
    if object.annotations == 0 {
        return Ok(Vec::new());
    }
    let all = Annotations { key, version: object.version.into(), prefix: "", after: None, limit: usize::MAX };
    Ok(query::list_annotations(view, bucket, &all)?.into_iter().map(|(_, annotation)| annotation).collect())
}
