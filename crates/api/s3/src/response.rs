//! Helpers that build responses, including error responses.

use std::fmt::Write;

use axum::body::Body;
use http::header::{CONTENT_TYPE, ETAG, LAST_MODIFIED};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use s3_wire::timestamp;
use s3_wire::xml::Writer;
use store::{Checksum, ChecksumKind, Etag, Object, PutResult, VersionName};

use crate::error::{Error, ErrorCode};
use crate::header::checksum;
use crate::target::Target;

/// The response of an operation.
pub(crate) type Response = http::Response<Body>;

/// The version that was read, written or deleted.
pub(crate) const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");

/// Whether that version is a delete marker.
pub(crate) const DELETE_MARKER: HeaderName = HeaderName::from_static("x-amz-delete-marker");

/// The version that a copy has read.
const COPY_SOURCE_VERSION_ID: HeaderName = HeaderName::from_static("x-amz-copy-source-version-id");

/// A quoted multipart ETag has at most 40 bytes: 32 digits, `-10000` and two quotes.
const QUOTED_ETAG_BYTES: usize = 40;

/// A response extension with the size of the written object, for the access log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObjectSize(pub(crate) u64);

/// Builds a response without a body.
pub(crate) fn empty(status: StatusCode) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

/// Builds a response with an XML document.
pub(crate) fn xml(document: Writer) -> Response {
    xml_text(document.finish())
}

/// Builds a response with a serialized XML document.
pub(crate) fn xml_text(document: String) -> Response {
    let mut response = Response::new(Body::from(document));
    set(response.headers_mut(), CONTENT_TYPE, "application/xml");
    response
}

/// Builds a response with a JSON document.
pub(crate) fn json(document: &impl serde::Serialize) -> Response {
    let document = serde_json::to_vec(document).expect("answers are plain values, which always encode");
    let mut response = Response::new(Body::from(document));
    set(response.headers_mut(), CONTENT_TYPE, "application/json");
    response
}

/// Sets a header. Panics if `value` is not a valid header value.
pub(crate) fn set(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    let value = HeaderValue::try_from(value).expect("values made by this server are visible ASCII");
    headers.insert(name, value);
}

/// Sets `ETag`.
pub(crate) fn set_etag(headers: &mut HeaderMap, etag: &Etag) {
    set(headers, ETAG, &quoted(etag));
}

/// Formats an ETag with quotes, for headers and XML bodies.
pub(crate) fn quoted(etag: &Etag) -> String {
    // `format!` would grow the string three times for each entry of a listing.
    let mut text = String::with_capacity(QUOTED_ETAG_BYTES);
    write!(text, "\"{etag}\"").expect("writing to a string cannot fail");
    text
}

/// Returns the number of parts that a multipart ETag encodes.
pub(crate) fn part_count(etag: &Etag) -> Option<u16> {
    match etag {
        Etag::Multipart { part_count, .. } => Some(*part_count),
        Etag::Md5(_) | Etag::Opaque(_) => None,
    }
}

/// Sets `ETag` and `Last-Modified`.
pub(crate) fn set_validators(headers: &mut HeaderMap, object: &Object) {
    set_etag(headers, &object.etag);
    set(headers, LAST_MODIFIED, &timestamp::http_date(object.modified));
}

/// Sets `x-amz-version-id` to the version that was read or deleted, if there is one.
pub(crate) fn set_version(headers: &mut HeaderMap, version: Option<VersionName>) {
    if let Some(version) = version {
        set(headers, VERSION_ID, &version.to_string());
    }
}

/// Sets the version ID of a written object, and records its size for the access log.
pub(crate) fn set_written(response: &mut Response, result: &PutResult) {
    // S3 omits the header for the null version.
    set_version(response.headers_mut(), result.version.filter(|version| *version != VersionName::Null));
    response.extensions_mut().insert(ObjectSize(result.size));
}

/// Sets `x-amz-copy-source-version-id`.
pub(crate) fn set_source_version(headers: &mut HeaderMap, version: Option<VersionName>) {
    if let Some(version) = version {
        set(headers, COPY_SOURCE_VERSION_ID, &version.to_string());
    }
}

/// Sets the headers of a checksum.
pub(crate) fn set_checksum(headers: &mut HeaderMap, checksum: Option<&Checksum>, part_count: Option<u16>) {
    let Some(checksum) = checksum else { return };
    let name = HeaderName::from_static(checksum::header_name(checksum.algorithm()));
    set(headers, name, &checksum::encode_value(checksum, part_count));
    set_checksum_kind(headers, checksum.kind());
}

/// Sets `x-amz-checksum-type`.
pub(crate) fn set_checksum_kind(headers: &mut HeaderMap, kind: ChecksumKind) {
    set(headers, HeaderName::from_static("x-amz-checksum-type"), checksum::kind_name(kind));
}

/// Writes the XML elements for the value and the type of a checksum.
pub(crate) fn write_checksum(document: &mut Writer, result: &PutResult) {
    let Some(checksum) = &result.checksum else { return };
    let value = checksum::encode_value(checksum, part_count(&result.etag));
    document.text(checksum::element_name(checksum.algorithm()), &value);
    document.text("ChecksumType", checksum::kind_name(checksum.kind()));
}

/// The request that an error response belongs to.
pub(crate) struct ErrorContext<'a> {
    /// The method. The response to a HEAD has no body.
    pub(crate) method: &'a Method,
    /// The path as it was sent.
    pub(crate) path: &'a str,
    /// The addressed resource, if it could be parsed.
    pub(crate) target: Option<&'a Target>,
    /// The request ID.
    pub(crate) request_id: &'a str,
    /// The ID of this server.
    pub(crate) host_id: &'a str,
}

/// Builds the response for `error`.
pub(crate) fn error(error: &Error, context: &ErrorContext<'_>) -> Response {
    let code = error.code();
    let has_body = *context.method != Method::HEAD && code.status() != StatusCode::NOT_MODIFIED;
    let mut response = if has_body { xml(error_document(error, context)) } else { empty(code.status()) };
    *response.status_mut() = code.status();
    if code == ErrorCode::InvalidRange
        && let Some((_, size)) = error.details().iter().find(|(name, _)| *name == "ActualObjectSize")
    {
        set(response.headers_mut(), http::header::CONTENT_RANGE, &format!("bytes */{size}"));
    }
    for (name, value) in error.headers() {
        set(response.headers_mut(), name.clone(), value);
    }
    if code == ErrorCode::SlowDown || code == ErrorCode::ServiceUnavailable {
        set(response.headers_mut(), http::header::RETRY_AFTER, "1");
    }
    response
}

fn error_document(error: &Error, context: &ErrorContext<'_>) -> Writer {
    let mut document = Writer::without_namespace("Error");
    document.text("Code", error.code().as_str());
    document.text("Message", error.message());
    for (name, value) in error.details() {
        document.text(name, value);
    }
    match (error.code(), context.target) {
        (ErrorCode::NoSuchBucket | ErrorCode::BucketNotEmpty | ErrorCode::BucketAlreadyOwnedByYou, Some(target)) => {
            document.text("BucketName", target.bucket().unwrap_or_default());
        }
        (ErrorCode::NoSuchKey | ErrorCode::NoSuchVersion, Some(target)) => {
            document.text("Key", target.key().unwrap_or_default());
        }
        _ => {}
    }
    document.text("Resource", context.path);
    document.text("RequestId", context.request_id);
    document.text("HostId", context.host_id);
    document
}
