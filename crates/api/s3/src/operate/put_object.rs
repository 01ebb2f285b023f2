//! PutObject.

use std::collections::BTreeMap;

use ::encryption::CustomerKey;
use http::header::TRANSFER_ENCODING;
use http::{HeaderMap, HeaderValue, StatusCode};
use iam::Action;
use meta::warehouse::RECORD_TYPE;
use store::lifecycle::Facts;
use store::object::VersionLock;
use store::write::append::Append;
use store::write::put::ExpectedBody;
use store::{ChecksumRequest, PutRequest, PutResult};

use crate::authorize::{catalog, kms, resulting};
use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::{import, replica};
use crate::operate::{Permitted, acl, lifecycle};
use crate::protocol::header::{checksum, condition, content_length, encryption, lock, metadata, single, tagging};
use crate::protocol::{Response, response};
use crate::request::{Request, storage_class};

/// PutObject. Stores the request body as an object under the key.
pub(super) async fn put_object(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let mut append = append(&request.headers)?;
    let customer_key = encryption::customer_key(&request.headers)?;
    let lock =
        lock::requested(&request.headers, frontend.config.retention_floor(&request.headers, frontend.env.clock.now()))?;
    let expected = expected_body(&request)?;
    check_digest(&request, &lock, &expected)?;
    let mut put = PutRequest {
        headers: metadata::standard(&request.headers)?,
        user_metadata: metadata::user(&request.headers)?,
        storage_class: storage_class(&request.headers, request.settings())?,
        tags: tagging::requested(&request.headers)?,
        acl: acl::of_new_object(frontend, &mut request).await?,
        protection: kms::protection(frontend, &request)?,
        lock,
        condition: condition::precondition(&request.headers)?,
        expected,
        replica: if append.is_none() { replica::requested(frontend, &request, Action::ReplicateObject)? } else { None },
    };
    let (bucket, key) = (request.found().clone(), request.key().to_owned());
    let is_plain = append.is_none() && put.replica.is_none();
    if is_plain && catalog::may_be_record(&key) && Box::pin(catalog::uploads_record(frontend, &mut request)).await? {
        put.headers.insert("content-type".to_owned(), RECORD_TYPE.to_owned());
    }
    frontend.store.classes().check_offered(&bucket, put.storage_class.as_deref()).await?;
    if let Some(append) = append.as_mut().filter(|_| bucket.versioning.is_none()) {
        let object = frontend.object_if_present(&bucket, &key, None).await?;
        if let Some(object) = &object {
            frontend.check_kept(&request, object)?;
        }
        append.expected = resulting::has_conditions(&request).then(|| object.map(Box::new));
    }
    // The response to an append announces no expiry. An append does not set the object's tags, so the applicable
    // lifecycle rules are unknown here.
    let has_rules = append.is_none() && request.settings().lifecycle.is_some();
    let rules = has_rules.then(|| request.access().settings.clone());
    let tags = if rules.is_some() { put.tags.clone() } else { BTreeMap::new() };

    let (unmarked, body) = (import::unmarked(&request), request.into_body());
    let result = match &append {
        None => unmarked.scope(frontend.store.put_object(&bucket, &key, put, body)).await?,
        Some(append) => unmarked.scope(frontend.store.append_object(&bucket, &key, append, put, body)).await?,
    };

    let mut stored = encode(&result, customer_key.as_ref());
    if append.is_some() {
        stored.headers_mut().insert("x-amz-object-size", HeaderValue::from(result.size));
    }
    if let Some(rules) = rules {
        let facts = Facts { key: &key, size: result.size, tags: &tags };
        lifecycle::announce_expiry(rules.lifecycle.as_ref(), &facts, result.modified, stored.headers_mut());
    }
    Ok(stored)
}

/// Parses the write offset of an append, if one is requested.
fn append(headers: &HeaderMap) -> Result<Option<Append>> {
    const NAME: &str = "x-amz-write-offset-bytes";
    let Some(text) = single(headers, NAME)? else { return Ok(None) };
    let message = "The write offset must be the size of the object";
    let offset = text.parse().map_err(|_| Error::invalid_argument(message, NAME, text))?;
    Ok(Some(Append { offset, names_encryption: encryption::is_requested(headers), expected: None }))
}

/// Requires a digest of the body if the object will be locked, as S3 does.
fn check_digest(request: &Request, lock: &VersionLock, expected: &ExpectedBody) -> Result<()> {
    let by_default = request.access().bucket.lock.is_some_and(|lock| lock.default.is_some());
    let declared = matches!(expected.checksum, ChecksumRequest::Expect(_) | ChecksumRequest::Trailer(_));
    let has_digest = declared || expected.md5.is_some();
    if has_digest || lock.is_empty() && !by_default { Ok(()) } else { Err(lock::digest_missing()) }
}

/// Returns the declared size and checksums of the body of an object or part.
///
/// # Errors
///
/// `MissingContentLength` if there is neither a length nor a transfer encoding, and errors for invalid checksums.
pub(super) fn expected_body(request: &Request) -> Result<ExpectedBody> {
    let framed = content_length(&request.headers)?.is_some() || request.headers.contains_key(TRANSFER_ENCODING);
    if !framed {
        return Err(ErrorCode::MissingContentLength.into());
    }
    Ok(ExpectedBody {
        size: request.body.declared_size(),
        md5: checksum::content_md5(&request.headers)?,
        checksum: checksum::request(&request.headers)?,
    })
}

/// Builds the response to PutObject or UploadPart. `customer_key` is the request's SSE-C key, if any.
pub(super) fn encode(result: &PutResult, customer_key: Option<&CustomerKey>) -> Response {
    let mut stored = response::empty(StatusCode::OK);
    response::set_etag(stored.headers_mut(), &result.etag);
    response::set_written(&mut stored, result);
    encryption::write(stored.headers_mut(), result.encryption.as_ref(), customer_key);
    encryption::write_context(stored.headers_mut(), result.encryption.as_ref());
    response::set_checksum(stored.headers_mut(), result.checksum.as_ref(), response::part_count(&result.etag));
    stored
}
