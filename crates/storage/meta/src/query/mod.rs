//! Read-only queries on a view of the metadata.

mod annotation;
mod bucket;
mod bundle;
mod changes;
mod class;
mod class_scan;
mod events;
mod groups;
mod handoff;
mod imported_id;
mod internal;
mod layout;
mod lifecycle;
mod list_objects;
mod list_uploads;
mod list_versions;
mod maintenance;
mod manifests;
mod object;
mod pair;
mod reference;
mod reference_scan;
mod shadow;
mod snapshot;
#[cfg(test)]
mod tests;
mod upload;
mod version;
mod version_changes;
#[cfg(test)]
mod version_tests;

use bytes::Bytes;

use crate::error::Result;
use crate::view::{TreeId, View};

pub(crate) use annotation::annotations;
pub use annotation::{Annotations, annotation, list_annotations};
pub use bucket::{
    Bucket, BucketPage, bucket, bucket_by_id, bucket_configuration, configuration_guard, draining_buckets, forks,
    list_buckets, list_buckets_and_deleted, list_buckets_for, listed_bucket, nearest_relatives, snapshots,
};
pub use bundle::{
    MemberPlace, PackedPlace, UnbundledBody, bundle, bundle_layout, bundles, bundling, member_place, packed_body,
    unbundled_bodies, waiting_bundles, waiting_members,
};
pub(crate) use bundle::{is_unbundled, waiting_member};
pub use changes::{ChangePage, ChangedKey, KeySelection, changed_keys, differ, is_same_key, object_guard};
pub use class::{Classes, classes, pool_table};
pub use class_scan::ClassScan;
pub(crate) use events::{entries, horizon};
pub use events::{
    event_count, events, feeds, listened_kinds, present, queue_head, target_queues, unexpanded_restores, wanted_reads,
};
pub use groups::{GroupMarks, GroupSelection};
pub use handoff::{HandoffEntry, are_handoffs_indexed, handoffs, has_handoff};
pub use imported_id::{has_imported_ids, imported_id, imported_version, public_id};
pub use internal::{
    RepairEntry, are_manifests_gathered, document, documents, group_fence, intent_epochs, is_blank, is_referenced,
    last_change, object_of, pinned_write, pinned_writes, placement_table, repair_queue, result_count, result_counts,
    retired_segments, secret_keys, segment_of, segments, unreferenced_since, write_record,
};
pub(crate) use layout::later_layout;
pub use layout::{LiveWrite, deletions, forwarded_layout, live_write, live_writes, write_entry, write_of_layout};
pub use lifecycle::{
    DueEntry, LifecycleState, RestoreStatus, colder_class, due, lifecycle_rules, lifecycles, may_predate_transitions,
    restore_status,
};
pub use list_objects::{ListObjects, ObjectEntry, ObjectPage, list_objects};
pub use list_uploads::{ListUploads, UploadEntry, UploadPage, list_uploads};
pub use list_versions::{ListVersions, ListedVersion, VersionEntry, VersionPage, list_versions};
pub use maintenance::{
    LayoutState, LookUpLayouts, Question, QuestionKind, RepairPage, SCAN_ENTRIES_MAX, ScanHandoffs, ScanManifests,
    ScanPosition, ScanRepairs,
};
pub use manifests::Manifests;
pub(crate) use object::with_body_at;
pub use object::{bucket_usage, object, object_without_body, prefix_usage};
pub use pair::{has_receipt, receipt_count, version_fingerprint};
pub use reference::{Reference, candidates};
pub use reference_scan::ReferenceScan;
pub use shadow::{is_unmarked, shadow_mark, shadows};
pub use snapshot::{Snapshot, exclusive_bytes, snapshot_by_name, snapshot_count, snapshot_share, snapshots_by_age};
pub use upload::{
    IncompleteUploads, PartPage, completed_upload, incomplete_uploads, list_parts, part, part_size_max, parts, upload,
};
pub(crate) use version::{decode_version, locate_null_version, locate_version, newest_versions, visit_versions};
pub use version::{hiding_marker, version, version_without_body};
pub use version_changes::{
    PlacedVersion, VersionChanges, VersionKey, changed_versions, placed_version, versions_differ,
};

/// Returns `key` up to and including the first delimiter after `prefix`. Returns `None` if there is none, if the
/// delimiter is empty, or if `key` does not start with `prefix`.
fn common_prefix<'a>(key: &'a str, prefix: &str, delimiter: &str) -> Option<&'a str> {
    if delimiter.is_empty() {
        return None;
    }
    let position = key.strip_prefix(prefix)?.find(delimiter)?;
    Some(&key[..prefix.len() + position + delimiter.len()])
}

/// Reads at most `limit` records whose keys start with `prefix`, from `start` on.
fn scan<T>(
    view: &dyn View,
    tree: TreeId,
    prefix: &[u8],
    start: Option<Vec<u8>>,
    limit: usize,
    mut read: impl FnMut(&[u8], &Bytes) -> Result<T>,
) -> Result<Vec<T>> {
    let mut cursor = view.cursor(tree)?;
    cursor.seek(start.as_deref().unwrap_or(prefix))?;
    let mut found = Vec::new();
    while found.len() < limit
        && let Some((key, value)) = cursor.next()?.filter(|(key, _)| key.starts_with(prefix))
    {
        found.push(read(&key, &value)?);
    }
    Ok(found)
}
