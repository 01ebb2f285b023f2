//! GetPart.

use axum::body::Body;
use http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use store::multipart::get_part::{PartReader, UploadStatus};

use crate::authorize::kms;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Context;
use crate::operate::get_object::part_number;
use crate::protocol::header::{checksum, encryption, metadata, range, single};
use crate::protocol::{Response, response};
use crate::request::{Request, upload_id};

/// GetPart.
pub(crate) async fn get_part(frontend: &Context, mut request: Request) -> Result<Response> {
    let frontend = frontend.permitted(&frontend.authorize_upload(&mut request).await?);
    encryption::check_reader(&request.headers)?;
    if encryption::customer_key(&request.headers)?.is_some() {
        let message = "Server-side encryption with customer-provided keys is not supported for this operation.";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    let checksum_mode = single(&request.headers, "x-amz-checksum-mode")?;
    let returns_checksum = checksum_mode.is_some_and(|mode| mode.eq_ignore_ascii_case("enabled"));
    let range = range::requested(&request.headers)?;
    let number = part_number(&request)?.ok_or_else(|| {
        Error::invalid_argument("This operation requires both partNumber and uploadId.", "partNumber", "")
    })?;

    let part = frontend.store.uploads().get_part(request.found(), &upload_id(&request), number, range).await?;
    kms::check_reader(&frontend, &request, part.encryption.as_ref())?;

    let mut found = response::empty(if range.is_some() { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK });
    encode(&part, found.headers_mut());
    if range.is_some() {
        response::set(found.headers_mut(), CONTENT_RANGE, &range::content_range(&part.range, part.size));
    } else if let Some(checksum) = part.checksum.as_ref().filter(|_| returns_checksum) {
        let name = HeaderName::from_static(checksum::header_name(checksum.algorithm()));
        response::set(found.headers_mut(), name, &checksum::encode_value(checksum, None));
    }
    *found.body_mut() = Body::from_stream(part.body);
    Ok(found)
}

fn encode(part: &PartReader, headers: &mut HeaderMap) {
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(CONTENT_LENGTH, HeaderValue::from(part.range.end - part.range.start));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("binary/octet-stream"));
    let status = match part.status {
        UploadStatus::InProgress => "IN_PROGRESS",
        UploadStatus::Completed => "COMPLETED",
    };
    headers.insert("x-amz-multipart-upload-status", HeaderValue::from_static(status));
    if let Some(etag) = &part.etag {
        response::set_etag(headers, etag);
    }
    response::set_version(headers, part.version);
    encryption::write(headers, part.encryption.as_ref(), None);
    if let Some(class) = &part.storage_class {
        response::set(headers, HeaderName::from_static(metadata::STORAGE_CLASS), class);
    }
}
