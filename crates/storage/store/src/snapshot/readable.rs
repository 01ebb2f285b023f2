//! Checks that the objects which a restore or a merge would put can be read: their encryption keys and their data.

use std::collections::{BTreeMap, BTreeSet};

use encryption::{Envelope, KeyCheck};
use futures_util::future::try_join_all;
use meta::record::{ObjectRecord, VersionName, VersionRecord};
use meta::{View, query};
use replication_wire::Name;
use replication_wire::readability::Cause;

use super::effect::annotations;
use super::{Effect, NewObject, Snapshots};
use crate::bucket::{Bucket, BucketId};
use crate::error::Result;
use crate::read::layouts::PresentLayouts;
use crate::replication::Sample;

/// Versions whose encryption keys are checked concurrently. Each may need a request to the key service.
const KEY_CHECKS_AT_ONCE: usize = 16;
/// Versions whose stripes are held in memory at a time while their shards are looked up.
const SAMPLED_VERSIONS_MAX: usize = 128;

/// Collects the encryption keys that a restore or a merge needs and this server cannot use.
#[derive(Default)]
pub struct MissingKeys {
    /// The names of the unusable encryption keys.
    pub names: BTreeSet<String>,
    /// The object key of the first object that needs an unusable encryption key.
    pub first_object: Option<String>,
}

impl Snapshots<'_> {
    /// Adds to `missing` the encryption keys that the objects of `effects` need in `bucket` and this server cannot use.
    ///
    /// # Errors
    ///
    /// `Key` if the key service does not respond.
    pub async fn find_missing_keys(self, bucket: &Bucket, effects: &[Effect], missing: &mut MissingKeys) -> Result<()> {
        let objects = new_objects(effects);
        let versions: Vec<&[Envelope]> = objects.iter().map(|(_, object)| object.envelopes.as_slice()).collect();
        let checked = self.check_keys(&KeyCheck::default(), &versions, bucket.origin).await?;
        for ((key, _), needed) in objects.into_iter().zip(checked) {
            for (name, _) in needed.into_iter().filter(|(_, is_usable)| !is_usable) {
                missing.names.insert(name);
                missing.first_object.get_or_insert_with(|| key.to_owned());
            }
        }
        Ok(())
    }

    /// Returns the key of an object of `effects` whose shards or tier cannot deliver it, and the cause. Reads no data.
    ///
    /// # Errors
    ///
    /// Only server errors.
    pub async fn find_missing_shards(self, effects: &[Effect]) -> Result<Option<(String, Cause)>> {
        let striped = new_objects(effects).into_iter().filter_map(|(key, it)| Some((key.to_owned(), it.striped?)));
        self.first_without_shards(&Vec::from_iter(striped)).await
    }

    /// Like [`Snapshots::find_missing_shards`], for keys with their buckets and versions.
    pub(crate) async fn first_without_shards(
        self,
        striped: &[(String, (BucketId, VersionName))],
    ) -> Result<Option<(String, Cause)>> {
        for batch in striped.chunks(SAMPLED_VERSIONS_MAX) {
            // Register a read, so that the shards of a version that is deleted meanwhile are not freed and reported as
            // lost.
            let _reading = self.metadata.begin_read();
            let batch = batch.to_vec();
            let samples = self.metadata.query(move |view| sample(view, &batch)).await?;
            if let Some(found) = self.store.records().first_unreadable(&samples).await? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns the encryption keys that each of `versions` needs, and for each key whether it opens that version's
    /// envelopes.
    pub(super) async fn check_keys(
        self,
        check: &KeyCheck,
        versions: &[&[Envelope]],
        origin: BucketId,
    ) -> Result<Vec<BTreeMap<String, bool>>> {
        let mut checked = Vec::new();
        for batch in versions.chunks(KEY_CHECKS_AT_ONCE) {
            let checks: Vec<_> = batch.iter().map(|envelopes| self.keys.check(check, envelopes, origin)).collect();
            checked.extend(try_join_all(checks).await?);
        }
        Ok(checked)
    }
}

fn new_objects(effects: &[Effect]) -> Vec<(&str, &NewObject)> {
    effects.iter().filter_map(|effect| Some((effect.key.as_str(), effect.new_object()?))).collect()
}

/// Returns the samples that represent `versions`, each with its key.
///
/// Stripes of one placement group and epoch are on the same disks, and the manifest records the shards that are known
/// to be missing. One stripe for each group, epoch and number of missing shards therefore represents a version of any
/// size. The lookup of one sample at a tier covers its whole layout.
fn sample(view: &dyn View, versions: &[(String, (BucketId, VersionName))]) -> meta::Result<Vec<Sample>> {
    let (mut layouts, mut samples) = (PresentLayouts::of(view)?, Vec::new());
    for (key, (bucket, version)) in versions {
        let found = query::version_without_body(view, *bucket, key, *version)?;
        let Some(object) = found.and_then(VersionRecord::object) else { continue };
        let (annotations, mut seen) = (annotations(view, *bucket, key, &object)?, BTreeSet::new());
        let member = query::packed_body(view, &object)?;
        samples.extend(member.map(|member| Sample::of_member(Name { key: key.clone(), id: None }, member)));
        for segment in std::iter::once(&object).chain(&annotations).flat_map(ObjectRecord::segments) {
            let layout = layouts.resolve(segment)?;
            let sample = |number| Sample::new(Name { key: key.clone(), id: None }, segment.write_id, &layout, number);
            samples.extend(layout.is_at_tier().then(|| sample(0)));
            for (slot, number) in layout.slots.iter().zip(0..) {
                if seen.insert((slot.group, slot.epoch, layout.spare_shards(number))) {
                    samples.push(sample(number));
                }
            }
        }
    }
    Ok(samples)
}
