//! The endpoints that `transfer.js` calls for PutObject and multipart uploads. The browser sends the SHA-256 of each
//! body, which S3 verifies. It also sends `If-None-Match` until the user agrees to overwrite objects.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use s3_wire::xml::Writer;
use serde_json::{Map, Value, json};

use crate::api::Xml;
use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;

/// Uploads an object or a part, and responds with its ETag.
pub(crate) async fn put(request: &PageRequest, body: Body) -> Result<Response> {
    let size = request.header("content-length").parse();
    let size =
        size.map_err(|_| Failure::new(StatusCode::LENGTH_REQUIRED, "An upload requires a Content-Length header."))?;
    let call = request
        .object(Method::PUT)?
        .with(&[("uploadId", request.parameter("upload")), ("partNumber", request.parameter("part"))]);
    let call = call.forward(&["content-type", "if-none-match", "x-amz-checksum-sha256"]).stream(body, size);
    Ok(super::Head::read(call).await?.get("etag").to_owned().into_response())
}

/// Starts a multipart upload, and responds with its id.
pub(crate) async fn begin(request: &PageRequest) -> Result<Response> {
    let call = request.object(Method::POST)?.flag("uploads").header("x-amz-checksum-algorithm", "SHA256");
    let begun = call.header("content-type", request.required("type")?).xml("InitiateMultipartUploadResult").await?;
    Ok(begun.at("UploadId").to_owned().into_response())
}

/// Responds with the stored parts by number, as JSON. A resumed upload skips those whose checksums match its file.
pub(crate) async fn parts(request: &PageRequest) -> Result<Response> {
    let (mut parts, mut marker) = (Map::new(), String::new());
    loop {
        let page =
            [("uploadId", request.required("upload")?), ("part-number-marker", &marker), ("encoding-type", "url")];
        let page = request.object(Method::GET)?.with(&page).xml("ListPartsResult").await?;
        for part in page.all("Part") {
            let size: u64 = part.at("Size").parse().unwrap_or_default();
            let stored = json!({ "etag": part.at("ETag"), "checksum": part.at("ChecksumSHA256"), "size": size });
            parts.insert(part.at("PartNumber").to_owned(), stored);
        }
        if page.at("IsTruncated") != "true" {
            return Ok(Value::Object(parts).to_string().into_response());
        }
        marker = page.at("NextPartNumberMarker").to_owned();
    }
}

pub(crate) async fn complete(request: &PageRequest) -> Result<Response> {
    let mut document = Writer::new("CompleteMultipartUpload");
    for ((etag, checksum), number) in request.fields("etag").zip(request.fields("checksum")).zip(1..) {
        document.open("Part");
        document.value("PartNumber", number);
        document.text("ETag", etag);
        document.text("ChecksumSHA256", checksum);
        document.close();
    }
    let call =
        request.object(Method::POST)?.with(&[("uploadId", request.required("upload")?)]).forward(&["if-none-match"]);
    call.body(document.finish()).xml("CompleteMultipartUploadResult").await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(crate) async fn abort(request: &PageRequest) -> Result<Response> {
    request.object(Method::DELETE)?.with(&[("uploadId", request.required("upload")?)]).run().await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
