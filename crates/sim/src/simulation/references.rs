//! Checks the garbage collection invariant, which holds in every state of the metadata. No referenced write is retired.
//! An unreferenced write may exist only while a garbage collection scan or a bucket removal is pending.
//!
//! References are found through the listings that clients use, not through the scan that is under test.

use std::collections::BTreeMap;

use meta::query::{self, Annotations, ListUploads, ListVersions, LiveWrite, UploadEntry, VersionEntry};
use meta::record::{BundleId, ObjectRecord, VersionRecord, WriteId};
use meta::{BucketId, View};

use super::bundles;
use super::door::Node;
use crate::oracle::Violation;

/// A page size for listings that no simulation run reaches.
pub(super) const ALL: usize = 100_000;

/// Checks the garbage collection invariant on the node's latest state: no referenced write is retired, and no
/// unreferenced write is left behind. Read errors from failing disks are ignored.
pub(super) fn check(node: &Node) -> Result<(), Violation> {
    if node.maintenance.reclaimer().is_faulty() {
        return Err(Violation("a garbage collection scan missed a reference".to_owned()));
    }
    match find_fault(node.cluster.engine().view().as_ref()) {
        Ok(Some(fault)) => Err(Violation(fault)),
        Ok(None) | Err(_) => Ok(()),
    }
}

fn find_fault(view: &dyn View) -> meta::Result<Option<String>> {
    let (mut referenced, mut objects) = (BTreeMap::new(), Vec::new());
    for bucket in query::list_buckets_and_deleted(view, "", ALL)?.buckets {
        for state in query::snapshots(view, bucket.id, "")?.into_iter().chain([bucket]) {
            let records = records_of(view, state.id)?;
            let mut writes = of_parts(view, state.id)?;
            writes.extend(records.iter().flat_map(ObjectRecord::segments).map(|segment| segment.write_id));
            objects.extend(records);
            referenced.extend(writes.into_iter().map(|write| (write, state.record.name.clone())));
        }
    }
    if let Some(fault) = bundles::find_fault(view, &objects)? {
        return Ok(Some(fault.to_owned()));
    }
    let bundles = query::bundles(view, BundleId(0), ALL)?;
    referenced.extend(bundles.into_iter().map(|(bundle, record)| (record.write_id, format!("bundle {}", bundle.0))));
    let may_be_unreferenced =
        query::unreferenced_since(view)?.is_some() || !query::draining_buckets(view, 1)?.is_empty();
    for LiveWrite { write_id, .. } in query::live_writes(view, None, ALL)?.0 {
        let is_of_bundle = query::write_entry(view, write_id)?.is_some_and(|entry| entry.bundle().is_some());
        if referenced.remove(&write_id).is_none() && (is_of_bundle || !may_be_unreferenced) {
            return Ok(Some("an unreferenced write is never retired".to_owned()));
        }
    }
    Ok(referenced.pop_first().map(|(_, bucket)| format!("a retired write is still referenced by {bucket}")))
}

/// Returns the records of all versions and annotations of a bucket.
fn records_of(view: &dyn View, bucket: BucketId) -> meta::Result<Vec<ObjectRecord>> {
    let mut records = Vec::new();
    for entry in query::list_versions(view, bucket, &ListVersions { limit: ALL, ..ListVersions::default() })?.entries {
        let VersionEntry::Version { key, name: version, .. } = entry else { continue };
        records.extend(query::version_without_body(view, bucket, &key, version)?.and_then(VersionRecord::object));
        let all = Annotations { key: &key, version, prefix: "", after: None, limit: ALL };
        records.extend(query::list_annotations(view, bucket, &all)?.into_iter().map(|(_, record)| record));
    }
    Ok(records)
}

fn of_parts(view: &dyn View, bucket: BucketId) -> meta::Result<Vec<WriteId>> {
    let mut writes = Vec::new();
    for entry in query::list_uploads(view, bucket, &ListUploads { limit: ALL, ..ListUploads::default() })?.entries {
        let UploadEntry::Upload { id, .. } = entry else { continue };
        writes.extend(query::parts(view, bucket, id)?.into_iter().map(|(_, part)| part.segment.write_id));
    }
    Ok(writes)
}
