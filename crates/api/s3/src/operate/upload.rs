//! CreateMultipartUpload and AbortMultipartUpload.

use http::{HeaderMap, HeaderName, StatusCode};
use s3_wire::timestamp;
use s3_wire::xml::Writer;
use store::multipart::upload::CreateUploadRequest;
use store::{ChecksumAlgorithm, ChecksumKind};

use crate::authorize::kms;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::{Permitted, acl, lifecycle};
use crate::protocol::header::{checksum, encryption, lock, metadata, refusal, single, tagging};
use crate::protocol::{Response, response};
use crate::request::{Request, storage_class, upload_id};

/// The header that makes an abort conditional on the upload's initiation time.
const INITIATED: &str = "x-amz-if-match-initiated-time";

/// CreateMultipartUpload.
pub(super) async fn create_multipart_upload(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    refusal::check_object_headers(&request.headers)?;
    let checksum = upload_checksum(&request.headers)?;
    let create = CreateUploadRequest {
        headers: metadata::standard(&request.headers)?,
        user_metadata: metadata::user(&request.headers)?,
        storage_class: storage_class(&request.headers, request.settings())?,
        tags: tagging::requested(&request.headers)?,
        acl: acl::of_new_object(frontend, &mut request).await?,
        protection: kms::protection(frontend, &request)?,
        lock: lock::requested(
            &request.headers,
            frontend.config.retention_floor(&request.headers, frontend.env.clock.now()),
        )?,
        checksum,
    };
    frontend.store.classes().check_offered(request.found(), create.storage_class.as_deref()).await?;
    let customer_key = encryption::customer_key(&request.headers)?;

    let upload = frontend.store.uploads().create(request.found(), request.key(), create).await?;

    let mut document = Writer::new("InitiateMultipartUploadResult");
    document.text("Bucket", request.bucket());
    document.text("Key", request.key());
    document.text("UploadId", &upload.id.token);
    let mut created = response::xml(document);
    encryption::write(created.headers_mut(), upload.encryption.as_ref(), customer_key.as_ref());
    encryption::write_context(created.headers_mut(), upload.encryption.as_ref());
    let rules = request.settings().lifecycle.as_ref();
    lifecycle::announce_abort(rules, request.key(), upload.created, created.headers_mut());
    if let Some((algorithm, kind)) = checksum {
        let headers = created.headers_mut();
        response::set(headers, HeaderName::from_static("x-amz-checksum-algorithm"), algorithm.name());
        response::set(headers, HeaderName::from_static("x-amz-checksum-type"), checksum::kind_name(kind));
    }
    Ok(created)
}

/// Returns the checksum algorithm and type of the upload. S3 allows `FULL_OBJECT` for CRCs, and `COMPOSITE` for all
/// algorithms except CRC64NVME.
fn upload_checksum(headers: &HeaderMap) -> Result<Option<(ChecksumAlgorithm, ChecksumKind)>> {
    let kind = checksum::requested_kind(headers)?;
    let Some(algorithm) = checksum::requested_algorithm(headers)? else {
        return match kind {
            None => Ok(None),
            Some(_) => Err(Error::with_message(
                ErrorCode::InvalidRequest,
                "The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.",
            )),
        };
    };
    let (full_allowed, composite_allowed) = match algorithm {
        ChecksumAlgorithm::Crc32 | ChecksumAlgorithm::Crc32c => (true, true),
        ChecksumAlgorithm::Crc64Nvme => (true, false),
        // Other algorithms allow only composite checksums: the hashes of parts cannot be combined into the hash of the
        // whole object.
        _ => (false, true),
    };
    let default = if composite_allowed { ChecksumKind::Composite } else { ChecksumKind::FullObject };
    let kind = kind.unwrap_or(default);
    let allowed = if kind == ChecksumKind::FullObject { full_allowed } else { composite_allowed };
    if allowed {
        return Ok(Some((algorithm, kind)));
    }
    let (kind, algorithm) = (checksum::kind_name(kind), algorithm.name().to_ascii_lowercase());
    let message = format!("The {kind} checksum type cannot be used with the {algorithm} checksum algorithm.");
    Err(Error::with_message(ErrorCode::InvalidRequest, message))
}

/// AbortMultipartUpload.
pub(super) async fn abort_multipart_upload(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let upload = upload_id(&request);
    if let Some(initiated) = single(&request.headers, INITIATED)?.map(parse_initiated).transpose()? {
        // An upload's initiation time never changes, so checking it first cannot race with the abort.
        match frontend.store.uploads().list_parts(request.found(), &upload, 0, 1).await {
            Ok(found) if found.upload.created.0 / 1000 != initiated => {
                return Err(store::Error::PreconditionFailed { condition: INITIATED }.into());
            }
            Ok(_) | Err(store::Error::NoSuchUpload) => {}
            Err(error) => return Err(error.into()),
        }
    }
    frontend.store.uploads().abort(request.found(), &upload).await?;
    Ok(response::empty(StatusCode::NO_CONTENT))
}

/// Parses the expected initiation time of an upload, in Unix seconds.
fn parse_initiated(text: &str) -> Result<u64> {
    let initiated = timestamp::parse_any(text).map(|initiated| initiated.0 / 1000);
    initiated.ok_or_else(|| Error::invalid_argument("The initiated time is not a date", INITIATED, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn kinds_of_checksums_fit_their_algorithms() {
        use ChecksumKind::{Composite, FullObject};
        for (algorithm, kind, expected) in [
            (None, None, Ok(None)),
            (Some("CRC32"), None, Ok(Some((ChecksumAlgorithm::Crc32, Composite)))),
            (Some("CRC32"), Some("FULL_OBJECT"), Ok(Some((ChecksumAlgorithm::Crc32, FullObject)))),
            (Some("CRC64NVME"), None, Ok(Some((ChecksumAlgorithm::Crc64Nvme, FullObject)))),
            (Some("CRC64NVME"), Some("COMPOSITE"), Err(ErrorCode::InvalidRequest)),
            (Some("SHA256"), None, Ok(Some((ChecksumAlgorithm::Sha256, Composite)))),
            (Some("SHA256"), Some("FULL_OBJECT"), Err(ErrorCode::InvalidRequest)),
            (Some("SHA512"), Some("FULL_OBJECT"), Err(ErrorCode::InvalidRequest)),
            (Some("MD5"), None, Ok(Some((ChecksumAlgorithm::Md5, Composite)))),
            (Some("XXHASH3"), None, Ok(Some((ChecksumAlgorithm::Xxhash3, Composite)))),
            (Some("XXHASH64"), Some("FULL_OBJECT"), Err(ErrorCode::InvalidRequest)),
            (Some("xxhash128"), Some("COMPOSITE"), Ok(Some((ChecksumAlgorithm::Xxhash128, Composite)))),
            (Some("MD4"), None, Err(ErrorCode::InvalidRequest)),
            (Some("SHA1"), Some("HALF_OBJECT"), Err(ErrorCode::InvalidRequest)),
            (None, Some("COMPOSITE"), Err(ErrorCode::InvalidRequest)),
        ] {
            let mut headers = HeaderMap::new();
            algorithm.map(|value| headers.insert("x-amz-checksum-algorithm", HeaderValue::from_static(value)));
            kind.map(|value| headers.insert("x-amz-checksum-type", HeaderValue::from_static(value)));
            let found = upload_checksum(&headers).map_err(|error| error.code());
            assert_eq!(found, expected, "{algorithm:?} {kind:?}");
        }
    }
}
