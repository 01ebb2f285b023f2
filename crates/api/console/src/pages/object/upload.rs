//! The endpoints that `transfer.js` calls for PutObject and multipart uploads. The browser sends the SHA-256 of each
//! body, which S3 verifies. It also sends `If-None-Match` until the user agrees to overwrite objects.

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use http::header::IF_NONE_MATCH;
use http::{Method, StatusCode};
use s3_client::{Part, Upload};
use serde_json::{Value, json};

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
    let describe = |Part { number, size, etag, checksum }| {
        (number.to_string(), json!({ "etag": etag, "checksum": checksum.unwrap_or_default(), "size": size }))
    };
    let parts = request.api().service().parts(&upload(request)?).await?;
    Ok(Value::Object(parts.into_iter().map(describe).collect()).to_string().into_response())
}

pub(crate) async fn complete(request: &PageRequest) -> Result<Response> {
    let part = |((etag, checksum), number): ((&str, &str), u32)| Part {
        number,
        size: 0,
        etag: etag.trim_matches('"').to_owned(),
        checksum: Some(checksum.to_owned()),
    };
    let parts = Vec::from_iter(request.fields("etag").zip(request.fields("checksum")).zip(1..).map(part));
    let mut upload = upload(request)?;
    upload.completion.extend(request.head.headers.get(IF_NONE_MATCH).map(|value| (IF_NONE_MATCH, value.clone())));
    request.api().service().complete_upload(&upload, &parts, None).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

pub(crate) async fn abort(request: &PageRequest) -> Result<Response> {
    request.api().service().abort_upload(&upload(request)?).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

fn upload(request: &PageRequest) -> Result<Upload> {
    let upload =
        Upload::new(request.required("bucket")?, request.required("key")?, request.required("upload")?.to_owned());
    Ok(Upload { checksum_element: "ChecksumSHA256", ..upload })
}
