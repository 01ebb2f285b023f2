//! Helpers that write the XML responses of the AWS Query protocol.

use std::collections::BTreeMap;

use env::UnixMillis;
use identity::{Listing, Page};
use s3_wire::timestamp;
use s3_wire::uri;
use s3_wire::xml::Writer;

/// The XML namespace of IAM responses.
pub(crate) const IAM_NAMESPACE: &str = "https://iam.amazonaws.com/doc/2010-05-08/";

/// The XML namespace of STS responses.
pub(crate) const STS_NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// Appends the response metadata and finishes the document. Only the root element may still be open.
pub(crate) fn finish(mut document: Writer, request_id: &str) -> String {
    document.open("ResponseMetadata");
    document.text("RequestId", request_id);
    document.close();
    document.finish()
}

/// Writes a timestamp in whole seconds, as IAM does.
pub(crate) fn write_time(document: &mut Writer, name: &'static str, time: UnixMillis) {
    document.value(name, timestamp::iso_8601_seconds(time));
}

/// Writes a policy document, percent-encoded as in IAM.
pub(crate) fn write_policy(document: &mut Writer, name: &'static str, policy: &str) {
    document.value(name, uri::encode(policy));
}

/// Writes the `Tags` element, or nothing if there are no tags.
pub(crate) fn write_tags(document: &mut Writer, tags: &BTreeMap<String, String>) {
    if tags.is_empty() {
        return;
    }
    document.open("Tags");
    for (key, value) in tags {
        document.open("member");
        document.text("Key", key);
        document.text("Value", value);
        document.close();
    }
    document.close();
}

/// Writes a list of strings.
pub(crate) fn write_texts(document: &mut Writer, name: &'static str, texts: &[String]) {
    document.open(name);
    for text in texts {
        document.text("member", text);
    }
    document.close();
}

/// Writes the permissions boundary of a user or role.
pub(crate) fn write_boundary(document: &mut Writer, boundary: Option<&str>) {
    if let Some(arn) = boundary {
        document.open("PermissionsBoundary");
        document.text("PermissionsBoundaryType", "Policy");
        document.text("PermissionsBoundaryArn", arn);
        document.close();
    }
}

/// Selects the page that `listing` requests from a complete list. `name` returns each entry's unique marker.
pub(crate) fn page_of<T>(all: Vec<T>, listing: &Listing, name: impl Fn(&T) -> String) -> Page<T> {
    let skipped = match &listing.marker {
        Some(marker) => all.iter().position(|entry| name(entry) == *marker).map_or(all.len(), |position| position + 1),
        None => 0,
    };
    let more = skipped.saturating_add(listing.limit) < all.len();
    let entries: Vec<T> = all.into_iter().skip(skipped).take(listing.limit).collect();
    let marker = entries.last().map(name).filter(|_| more);
    Page { entries, marker }
}

/// Writes the entries of a page in the element `name`, followed by the pagination fields.
pub(crate) fn write_page<T>(
    document: &mut Writer,
    name: &'static str,
    page: &Page<T>,
    write: impl Fn(&mut Writer, &T),
) {
    document.open(name);
    for entry in &page.entries {
        document.open("member");
        write(document, entry);
        document.close();
    }
    document.close();
    write_end(document, page);
}

/// Writes the pagination fields `IsTruncated` and `Marker`.
pub(crate) fn write_end<T>(document: &mut Writer, page: &Page<T>) {
    document.value("IsTruncated", page.marker.is_some());
    if let Some(marker) = &page.marker {
        document.text("Marker", marker);
    }
}
