//! The part of the consistency check that compares versions and annotations with the listing and the write index.

use meta::query::{self, Annotations, ListVersions, ListedVersion, MemberPlace, VersionEntry};
use meta::record::{MEMBER_CHECKSUM_SIZE, ObjectRecord, Segment, VersionName, VersionRecord, WriteId};
use meta::{BucketId, View};

use super::{FsckReport, PAGE_SIZE, Problem, hex};
use crate::read::layouts::PresentLayouts;

/// The result of checking one version.
pub(super) struct VersionCheck {
    key: String,
    name: VersionName,
    listed: ListedVersion,
    is_latest: bool,
    annotations: u64,
    /// Whether a lookup by version id matches the listing.
    is_found: bool,
    /// Writes whose manifest differs in the write index.
    inconsistent: Vec<WriteId>,
}

impl VersionCheck {
    pub(super) fn count(self, report: &mut FsckReport) {
        let Self { key, name, listed, is_latest, annotations, is_found, inconsistent } = self;
        report.annotations += annotations;
        match listed {
            ListedVersion::Marker { .. } => report.delete_markers += 1,
            ListedVersion::Object(head) => {
                report.object_bytes += head.size;
                *if is_latest { &mut report.objects } else { &mut report.noncurrent_versions } += 1;
            }
        }
        for write_id in inconsistent {
            report.inconsistent_manifests += 1;
            report.add_problem(Problem::Manifest { write_id: hex(write_id), key: key.clone() });
        }
        if !is_found {
            report.inconsistent_versions += 1;
            report.add_problem(Problem::Version { key, version: name.to_string() });
        }
    }
}

/// Key marker and version marker of a listing.
type Marker = (String, Option<VersionName>);

/// Checks a page of versions. Returns the marker of the next page and the results.
pub(super) fn check_versions(
    view: &dyn View,
    bucket: BucketId,
    (key_marker, version_marker): &Marker,
) -> meta::Result<(Option<Marker>, Vec<VersionCheck>)> {
    let (version_marker, limit) = (*version_marker, PAGE_SIZE);
    let request = ListVersions { key_marker, version_marker, limit, ..ListVersions::default() };
    let page = query::list_versions(view, bucket, &request)?;
    let (mut checks, mut layouts) = (Vec::new(), PresentLayouts::of(view)?);
    for entry in page.entries {
        let VersionEntry::Version { key, name, is_latest, version: listed } = entry else { continue };
        let found = query::version_without_body(view, bucket, &key, name)?;
        let is_found = match (&found, &listed) {
            (Some(VersionRecord::Object(object)), ListedVersion::Object(head)) => {
                object.etag == head.etag && has_its_member(view, object)?
            }
            (Some(VersionRecord::Marker(marker)), ListedVersion::Marker { modified }) => marker.modified == *modified,
            _ => false,
        };
        let annotations = match &found {
            Some(VersionRecord::Object(_)) => annotations_of(view, bucket, (&key, name))?,
            Some(VersionRecord::Marker(_)) | None => Vec::new(),
        };
        let counted = match &found {
            Some(VersionRecord::Object(object)) => object.annotations,
            Some(VersionRecord::Marker(_)) | None => 0,
        };
        let is_found = is_found && counted == annotations.len() as u64;
        let of_annotations = annotations.iter().flat_map(|(_, annotation)| annotation.segments());
        let mut inconsistent = Vec::new();
        for segment in found.iter().flat_map(VersionRecord::segments).chain(of_annotations) {
            if !is_indexed(view, &mut layouts, segment)? {
                inconsistent.push(segment.write_id);
            }
        }
        let annotations = annotations.len() as u64;
        checks.push(VersionCheck { key, name, listed, is_latest, annotations, is_found, inconsistent });
    }
    Ok((page.next, checks))
}

/// Returns whether the member of an object is live and has the object's size. It is true for any other body.
fn has_its_member(view: &dyn View, object: &ObjectRecord) -> meta::Result<bool> {
    let Some(member) = object.member() else { return Ok(true) };
    Ok(match query::member_place(view, member)? {
        Some(MemberPlace::Waiting(body)) => body.len() as u64 == object.stored_size(),
        Some(MemberPlace::Packed(place)) => {
            place.range.end - place.range.start == MEMBER_CHECKSUM_SIZE + object.stored_size()
        }
        None => false,
    })
}

/// Lists the annotations of a version, even if its annotation count is zero.
fn annotations_of(
    view: &dyn View,
    bucket: BucketId,
    (key, version): (&str, VersionName),
) -> meta::Result<Vec<(String, ObjectRecord)>> {
    query::list_annotations(view, bucket, &Annotations { key, version, prefix: "", after: None, limit: usize::MAX })
}

/// Returns whether the write index agrees with the manifest in a record. A rewritten write must have a live layout of
/// the same size, whose entry leads back to the write.
fn is_indexed(view: &dyn View, layouts: &mut PresentLayouts<'_>, segment: &Segment) -> meta::Result<bool> {
    let Some(layout) = layouts.find(segment.write_id)? else { return Ok(false) };
    if layout.write_id == segment.write_id {
        return Ok(layout.is_same_write(segment));
    }
    Ok(layout.size == segment.size && query::write_of_layout(view, layout.write_id)? == Some(segment.write_id))
}
