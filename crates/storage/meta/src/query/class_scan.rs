//! [`ClassScan`]: reads the storage classes of the records that reference each write.

use std::collections::BTreeSet;

use bytes::Bytes;
use env::UnixMillis;

use super::{ReferenceScan, decode_version, lifecycle_rules, snapshots_by_age};
use crate::error::Result;
use crate::keys;
use crate::record::{BucketRecord, Hlc, PartRecord, StorageClass, VersionRecord, WriteId};
use crate::view::{TreeId, View, decode};

/// One pass over the records of one state, which yields each reference to a write with the class of its record. A write
/// may move to the warmest class that a finished scan has yielded for it (decision 0018).
///
/// The scan omits the unlocked snapshots of deleted buckets, and of buckets with transitions. Their data follows the
/// objects that still share it. Annotations and the parts of unfinished uploads count as `STANDARD`.
pub struct ClassScan {
    records: ReferenceScan,
}

impl ClassScan {
    /// Starts a scan at the confirmed time `now`. All steps must be given the same state.
    ///
    /// # Errors
    ///
    /// [`crate::Error`] when the state cannot be read.
    pub fn begin(view: &dyn View, now: UnixMillis) -> Result<Self> {
        Ok(Self { records: ReferenceScan::begin_without(view, &following_snapshots(view, now)?)? })
    }

    /// Reads up to `limit` more records, appends their writes and classes to `found`, and returns whether any records
    /// are left. The items are unordered, and can repeat.
    ///
    /// # Errors
    ///
    /// As [`ReferenceScan::step`].
    pub fn step(&mut self, view: &dyn View, limit: usize, found: &mut Vec<(WriteId, StorageClass)>) -> Result<bool> {
        self.records
            .step_with(view, limit, found, |stretch, key, value, found| classes_of(stretch.tree, key, value, found))
    }

    /// Returns the log clock of the scanned state.
    pub fn seen(&self) -> Hlc {
        self.records.seen()
    }
}

/// Appends the writes of one record to `found`, each with the record's class.
fn classes_of(tree: TreeId, key: &[u8], value: &Bytes, found: &mut Vec<(WriteId, StorageClass)>) -> Result<()> {
    match tree {
        TreeId::Objects(_) if keys::names_writes(key) => {
            if let VersionRecord::Object(object) = decode_version(tree, key, value)? {
                let class = if keys::is_annotation(key) { StorageClass::Standard } else { object.class() };
                found.extend(object.segments().iter().map(|segment| (segment.write_id, class)));
            }
        }
        TreeId::Uploads(_) if keys::is_part(key) => {
            let part: PartRecord = decode(tree, key, value)?;
            found.push((part.segment.write_id, StorageClass::Standard));
        }
        _ => {}
    }
    Ok(())
}

/// Returns the trees of the snapshots that keep no write in its class.
fn following_snapshots(view: &dyn View, now: UnixMillis) -> Result<BTreeSet<TreeId>> {
    let (prefix, mut trees) = (keys::buckets(), BTreeSet::new());
    let mut cursor = view.cursor(TreeId::Catalog)?;
    cursor.seek(&prefix)?;
    while let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(&prefix)) {
        let Some(bucket) = keys::parse_bucket(&key) else { continue };
        let record: BucketRecord = decode(TreeId::Catalog, &key, &value)?;
        if record.is_deleted() || (record.lifecycle.is_some() && lifecycle_rules(view, bucket)?.has_transitions()) {
            let unlocked = snapshots_by_age(view, bucket)?.into_iter().filter(|it| !it.record.is_locked(now));
            trees.extend(unlocked.map(|snapshot| TreeId::Objects(snapshot.record.id)));
        }
    }
    Ok(trees)
}
