//! Rejects the elements of a lifecycle rule that the parser would ignore. A rule with a misspelt filter would expire
//! every object, and one with an action of MinIO would expire fewer than its author expects.

use s3_wire::xml::Element;
use s3_wire::{Error, ErrorCode, Result};

const CONDITIONS: &[&str] = &["And", "Prefix", "Tag", "ObjectSizeGreaterThan", "ObjectSizeLessThan"];
const RULE: &[&str] = &[
    "ID",
    "Status",
    "Prefix",
    "Filter",
    "Expiration",
    "Transition",
    "NoncurrentVersionExpiration",
    "NoncurrentVersionTransition",
    "AbortIncompleteMultipartUpload",
];

/// The actions that only MinIO has.
const OF_MINIO: [&str; 4] =
    ["ExpiredObjectAllVersions", "DelMarkerExpiration", "AllVersionsExpiration", "MaxNoncurrentVersions"];

/// Checks the descendants of a `Rule` element. An unknown element that is empty or `false` requests nothing, and
/// passes.
pub(super) fn check(element: &Element) -> Result<()> {
    let known = match element.name() {
        "Rule" => RULE,
        "Filter" => CONDITIONS,
        "And" => &CONDITIONS[1..],
        "Expiration" => &["Days", "Date", "ExpiredObjectDeleteMarker"],
        "NoncurrentVersionExpiration" => &["NoncurrentDays", "NewerNoncurrentVersions"],
        "NoncurrentVersionTransition" => &["NoncurrentDays", "NewerNoncurrentVersions", "StorageClass"],
        _ => return Ok(()),
    };
    element.all_children().iter().try_for_each(|child| match child.name() {
        name if known.contains(&name) => check(child),
        _ if child.is_empty() || child.text().trim() == "false" => Ok(()),
        name if OF_MINIO.contains(&name) => {
            let message = format!(
                "MinIO's {name} is not supported: combine Expiration, NoncurrentVersionExpiration and \
                 ExpiredObjectDeleteMarker instead"
            );
            Err(Error::with_message(ErrorCode::NotImplemented, message))
        }
        name => Err(Error::new(ErrorCode::MalformedXml).detail("Element", name)),
    })
}
