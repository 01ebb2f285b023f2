//! The editor for the content type and user metadata of an object. S3 changes them only by copying the object onto
//! itself.

use axum::response::Response;
use http::Method;
use maud::{Html, html};
use s3_wire::uri::{encode, encode_path};

use super::Head;
use crate::api::Call;
use crate::failure::Result;
use crate::page_request::PageRequest;
use crate::pages::bucket;
use crate::view::{self, form, hint};

const PREFIX: &str = "x-amz-meta-";
/// Headers that CopyObject never inherits from the source object.
pub(crate) const OF_EVERY_COPY: [&str; 6] = [
    "x-amz-storage-class",
    "x-amz-server-side-encryption",
    "x-amz-server-side-encryption-aws-kms-key-id",
    "x-amz-server-side-encryption-context",
    "x-amz-server-side-encryption-bucket-key-enabled",
    "x-amz-website-redirect-location",
];
/// Standard headers that CopyObject drops when it replaces the object's metadata.
const STANDARD: [&str; 5] = ["cache-control", "content-disposition", "content-encoding", "content-language", "expires"];

pub(super) fn editor(request: &PageRequest, head: &Head) -> Html {
    let names = head.0.keys().map(|name| name.as_str());
    let pairs: Vec<_> = names.filter_map(|name| Some((name.strip_prefix(PREFIX)?, head.get(name)))).collect();
    let fields = html! {
        (form::hidden(&[("etag", head.get("etag"))]))
        (form::input("Content type", "type", head.get("content-type")))
        (form::pairs("Metadata", &pairs))
        (hint("Saving rewrites the object with the current time, a private ACL and the bucket's default retention."))
    };
    html! {
        (view::pairs(&pairs, "No user-defined metadata."))
        @if bucket::snapshot_of(request).is_none() && request.parameter("version").is_empty() {
            .tools { (form::dialog(request, "metadata", ["Edit metadata", "Save"], fields)) }
        }
    }
}

/// Prepares a request that copies `version`, which may be empty, over the current object with the same encryption. Also
/// returns the headers of the source.
pub(super) async fn copy<'a>(request: &'a PageRequest, version: &str) -> Result<(Head, Call<'a>)> {
    let (api, bucket, key) = (request.api(), request.required("bucket")?, request.required("key")?);
    let head = Head::read(api.object(Method::HEAD, bucket, key).with(&[("versionId", version)])).await?;
    let query = if version.is_empty() { "" } else { "?versionId=" };
    let source = format!("/{}/{}{query}{}", encode(bucket), encode_path(key), encode(version));
    let call = head.keep(&OF_EVERY_COPY, api.object(Method::PUT, bucket, key).header("x-amz-copy-source", &source));
    Ok((head, call))
}

pub(crate) async fn save(request: &PageRequest) -> Result<Response> {
    let (head, call) = copy(request, "").await?;
    let mut call = head.keep(&STANDARD, call).header("x-amz-metadata-directive", "REPLACE");
    for (name, value) in form::read_pairs(request) {
        call = call.header(&format!("{PREFIX}{}", name.trim()), value.trim());
    }
    // `If-Match` prevents the copy from overwriting a concurrent write.
    call.header("content-type", request.required("type")?)
        .header("if-match", request.required("etag")?)
        .xml("CopyObjectResult")
        .await?;
    request.done("The metadata was saved.")
}
