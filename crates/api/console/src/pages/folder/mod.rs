//! The object browser: listings of folders, and operations on their objects.

pub(super) mod browse;
mod bulk;
pub(super) mod deletion;
pub(super) mod emptying;
mod entries;
mod order;
pub(super) mod search;
mod selection;
pub(super) mod transfer;
pub(super) mod unfinished;
pub(crate) mod zip;
mod zip_names;

use crate::page_request::PageRequest;
use crate::view::url;

/// Returns the prefix of the folder that the page shows, or that contains the page's object.
fn prefix(request: &PageRequest) -> &str {
    parent(request.parameter(if request.page() == "object" { "key" } else { "prefix" }))
}

/// Returns `key` up to and including its last slash.
fn parent(key: &str) -> &str {
    key.rfind('/').map_or("", |end| &key[..=end])
}

/// Returns the parameters that name the page's folder.
fn scope(request: &PageRequest) -> [(&str, &str); 2] {
    ["bucket", "prefix"].map(|name| (name, request.parameter(name)))
}

/// Returns the URL of the listing to which an operation returns.
fn listing_url(request: &PageRequest) -> String {
    match request.page() {
        "object" => url("objects", &[("bucket", request.parameter("bucket")), ("prefix", prefix(request))]),
        _ => request.here(),
    }
}
