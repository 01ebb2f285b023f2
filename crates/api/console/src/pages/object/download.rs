//! Object downloads. An object is always served as a sandboxed attachment, regardless of its metadata. An `img` element
//! can still display it.

use axum::response::{IntoResponse, Response};
use http::Method;
use s3_client::printable;
use s3_wire::uri::encode;

use super::{Head, file_name, media};
use crate::failure::Result;
use crate::page_request::PageRequest;

/// The only S3 response headers that are forwarded to the browser.
const PASSED_ON: [&str; 5] = ["content-length", "content-range", "accept-ranges", "etag", "last-modified"];

pub(crate) async fn send(request: &PageRequest) -> Result<Response> {
    // Send `If-Range` as `If-Match`, because a resumed download must not continue with a different object.
    let call = match request.header("if-range") {
        "" => request.object(Method::GET)?,
        etag => request.object(Method::GET)?.header("if-match", etag),
    };
    let (reply, body) = call.forward(&["range"]).send().await?.into_parts();
    let (head, key) = (Head(reply.headers), request.parameter("key"));
    let disposition = attachment(file_name(key));
    let picture_type = media::type_of(key, &head).filter(|kind| kind.starts_with("image/"));
    let own = [
        ("content-type", picture_type.unwrap_or("application/octet-stream")),
        ("content-disposition", &disposition),
        ("content-security-policy", "sandbox; default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'"),
    ];
    let mut response = (reply.status, own, body).into_response();
    for (name, value) in head.0.iter().filter(|(name, _)| PASSED_ON.contains(&name.as_str())) {
        response.headers_mut().insert(name, value.clone());
    }
    Ok(response)
}

/// Returns the `Content-Disposition` of a download.
pub(crate) fn attachment(name: &str) -> String {
    format!("attachment; filename*=UTF-8''{}", encode(&printable(name)))
}
