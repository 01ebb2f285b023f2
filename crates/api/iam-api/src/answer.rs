//! Answers of the Query protocol.

use std::collections::BTreeMap;

use env::UnixMillis;
use identity::{Listing, Page};
use s3_wire::timestamp;
use s3_wire::uri;
use s3_wire::xml::Writer;

/// The namespace of IAM's answers.
pub(crate) const IAM_NAMESPACE: &str = "https://iam.amazonaws.com/doc/2010-05-08/";

/// The namespace of STS's answers.
pub(crate) const STS_NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// Ends a document, which is in its root element.
pub(crate) fn finish(mut document: Writer, request_id: &str) -> String {
    document.open("ResponseMetadata");
    document.text("RequestId", request_id);
    document.close();
    document.finish()
}

/// Writes a moment: IAM knows no parts of seconds.
pub(crate) fn write_time(document: &mut Writer, name: &'static str, moment: UnixMillis) {
    document.value(name, timestamp::iso_8601_seconds(moment));
}

/// Writes the document of a policy, percent-encoded as IAM does.
pub(crate) fn write_policy(document: &mut Writer, name: &'static str, policy: &str) {
    document.value(name, uri::encode(policy));
}

/// Writes tags; none of them as nothing.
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

/// Writes a list of texts.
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

/// The page that `listing` wants of entries that are all at hand, each of which has a name of its own.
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

/// Writes a page: its entries under `name`, and whether there are more.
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

/// Writes whether there are more pages.
pub(crate) fn write_end<T>(document: &mut Writer, page: &Page<T>) {
    document.value("IsTruncated", page.marker.is_some());
    if let Some(marker) = &page.marker {
        document.text("Marker", marker);
    }
}
