//! GetObject and HeadObject.

use axum::body::Body;
use http::header::{ACCEPT_RANGES, CONTENT_LENGTH, CONTENT_RANGE};
use http::{HeaderMap, HeaderValue, StatusCode};
use iam::Action;
use store::events::EventKind;
use store::lifecycle::Facts;
use store::{GetRequest, Object, ObjectReader, Selection};

use crate::authorize::kms;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::smart_storage;
use crate::operate::{Permitted, lifecycle, object_lock, restore_object};
use crate::protocol::header::condition::IfRange;
use crate::protocol::header::{condition, encryption, metadata, range, single};
use crate::protocol::{Response, response};
use crate::request::Request;

/// The query parameters that override response headers, with the header of each.
const OVERRIDES: [(&str, &str); 6] = [
    ("response-cache-control", "cache-control"),
    ("response-content-disposition", "content-disposition"),
    ("response-content-encoding", "content-encoding"),
    ("response-content-language", "content-language"),
    ("response-content-type", "content-type"),
    ("response-expires", "expires"),
];

/// GetObject.
pub(super) async fn get_object(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let (mut wanted, if_range) = decode(&request)?;
    let (bucket, key) = (request.found(), request.key());
    let is_known = !request.caller.principal.is_anonymous();
    let fetch = |wanted| frontend.store.get_object(bucket, key, wanted);

    let reader = match select(&mut wanted, if_range.as_ref(), fetch, |reader| &reader.object).await {
        Err(store::Error::NoSuchKey) if is_known => {
            smart_storage::read(frontend, (bucket, key), &mut wanted, if_range.as_ref()).await
        }
        reader => reader,
    };
    let ObjectReader { object, range, part, body } = match reader {
        Err(store::Error::NotModified(object)) => return not_modified(frontend, &request, &object),
        reader => reader?,
    };
    let selection = Selection { object, range, part };
    let mut found = encode(frontend, &request, &wanted, &selection)?;
    restore_object::announce(frontend, (bucket, key), &selection.object, found.headers_mut()).await?;
    frontend.store.events().note_read(bucket, EventKind::Get, key, &selection.object);
    *found.body_mut() = Body::from_stream(body);
    Ok(found)
}

/// HeadObject.
pub(super) async fn head_object(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let (mut wanted, if_range) = decode(&request)?;
    let (bucket, key) = (request.found(), request.key());
    let is_known = !request.caller.principal.is_anonymous();
    let fetch = |wanted| frontend.store.head_range(bucket, key, wanted);

    let found = match select(&mut wanted, if_range.as_ref(), fetch, |selection| &selection.object).await {
        Err(store::Error::NoSuchKey) if is_known => {
            smart_storage::read(frontend, (bucket, key), &mut wanted, if_range.as_ref())
                .await
                .map(|ObjectReader { object, range, part, .. }| Selection { object, range, part })
        }
        found => found,
    };
    let selection = match found {
        Err(store::Error::NotModified(object)) => return not_modified(frontend, &request, &object),
        found => found?,
    };
    let mut found = encode(frontend, &request, &wanted, &selection)?;
    restore_object::announce(frontend, (bucket, key), &selection.object, found.headers_mut()).await?;
    frontend.store.events().note_read(bucket, EventKind::Head, key, &selection.object);
    Ok(found)
}

/// Fetches the requested range with `fetch`. If the `If-Range` condition fails, fetches the whole object instead and
/// clears the range in `wanted`.
async fn select<T, F>(
    wanted: &mut GetRequest,
    if_range: Option<&IfRange>,
    fetch: impl Fn(GetRequest) -> F,
    object: impl Fn(&T) -> &Object,
) -> store::Result<T>
where
    F: Future<Output = store::Result<T>>,
{
    let found = fetch(wanted.clone()).await;
    let Some(if_range) = if_range else { return found };
    let holds = |found: &T| if_range.holds(object(found));
    // If the range is unsatisfiable, the object must be fetched without it to evaluate `If-Range`.
    let is_outside = matches!(found, Err(store::Error::InvalidRange { .. }));
    if !is_outside && found.as_ref().map_or(true, holds) {
        return found;
    }
    let whole = GetRequest { range: None, ..wanted.clone() };
    let other = fetch(whole.clone()).await;
    if is_outside && other.as_ref().is_ok_and(holds) {
        return found;
    }
    *wanted = whole;
    other
}

fn decode(request: &Request) -> Result<(GetRequest, Option<IfRange>)> {
    let version = request.version()?;
    encryption::check_reader(&request.headers)?;
    let customer_key = encryption::customer_key(&request.headers)?;
    let range = range::requested(&request.headers)?;
    let part_number = part_number(request)?;
    if range.is_some() && part_number.is_some() {
        let message = "Cannot specify both Range header and partNumber query parameter";
        return Err(Error::with_message(ErrorCode::InvalidRequest, message));
    }
    let conditions = condition::read_conditions(&request.headers)?;
    let if_range = if range.is_some() { IfRange::requested(&request.headers)? } else { None };
    Ok((GetRequest { version, range, part_number, conditions, customer_key }, if_range))
}

/// Reads `partNumber`.
///
/// # Errors
///
/// `InvalidArgument` unless it is from 1 to 10 000.
pub(super) fn part_number(request: &Request) -> Result<Option<u16>> {
    let Some(text) = request.query.get("partNumber") else { return Ok(None) };
    let number = text.parse().ok().filter(|number| (1..=10_000).contains(number));
    let message = "Part number must be an integer between 1 and 10000, inclusive";
    number.map(Some).ok_or_else(|| Error::invalid_argument(message, "partNumber", text))
}

fn not_modified(frontend: &Permitted<'_>, request: &Request, object: &Object) -> Result<Response> {
    // This response lets a cache continue to serve the object.
    kms::check_reader_of(frontend, request, object)?;
    let mut found = response::empty(StatusCode::NOT_MODIFIED);
    response::set_validators(found.headers_mut(), object);
    response::set_version(found.headers_mut(), object.version);
    for name in ["cache-control", "expires"] {
        let value = object.headers.get(name).and_then(|value| HeaderValue::from_bytes(value.as_bytes()).ok());
        value.map(|value| found.headers_mut().insert(name, value));
    }
    Ok(found)
}

/// Builds the status and headers of a GetObject or HeadObject response.
fn encode(frontend: &Permitted<'_>, request: &Request, wanted: &GetRequest, selection: &Selection) -> Result<Response> {
    let Selection { object, range, .. } = selection;
    kms::check_reader_of(frontend, request, object)?;
    let partial = wanted.range.is_some() || wanted.part_number.is_some();
    let mut found = response::empty(if partial { StatusCode::PARTIAL_CONTENT } else { StatusCode::OK });
    let headers = found.headers_mut();
    metadata::write(object, headers);
    object_lock::write(frontend, request, object, headers);
    if wanted.version.is_none() {
        let facts = Facts { key: request.key(), size: object.size, tags: &object.tags };
        lifecycle::announce_expiry(request.settings().lifecycle.as_ref(), &facts, object.modified, headers);
    }
    response::set_validators(headers, object);
    response::set_version(headers, object.version);
    let method = object.encryption.as_ref().map(|encryption| &encryption.method);
    encryption::write(headers, method, wanted.customer_key.as_ref());
    headers.insert(ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    headers.insert(CONTENT_LENGTH, HeaderValue::from(range.end - range.start));
    if partial && !range.is_empty() {
        response::set(headers, CONTENT_RANGE, &range::content_range(range, object.size));
    }
    let of_version = request.query.has("versionId");
    let reads_tags = if of_version { Action::GetObjectVersionTagging } else { Action::GetObjectTagging };
    if !object.tags.is_empty() && frontend.permits(request, object, reads_tags) {
        headers.insert("x-amz-tagging-count", HeaderValue::from(object.tags.len()));
    }
    if let Some(count) = object.part_count.filter(|_| wanted.part_number.is_some()) {
        headers.insert("x-amz-mp-parts-count", HeaderValue::from(count));
    }
    let asked = single(&request.headers, "x-amz-checksum-mode")?;
    if asked.is_some_and(|mode| mode.eq_ignore_ascii_case("enabled")) {
        write_checksum(headers, selection);
    }
    for (parameter, name) in OVERRIDES {
        let Some(value) = request.query.get_non_empty(parameter) else { continue };
        if request.caller.principal.is_anonymous() {
            // Anonymous callers may not override response headers: anyone could craft a URL that serves a public object
            // with, for example, another content type.
            let message = "Request specific response headers cannot be used for anonymous GET requests.";
            return Err(Error::with_message(ErrorCode::InvalidRequest, message));
        }
        let value = HeaderValue::from_bytes(value.as_bytes())
            .map_err(|_| Error::invalid_argument("The value is not a valid header value", parameter, value))?;
        headers.insert(name, value);
    }
    Ok(found)
}

/// Writes the checksum of the returned bytes, which clients verify: that of the object or the part, and none for a
/// partial range. The checksum type is always the object's.
fn write_checksum(headers: &mut HeaderMap, selection: &Selection) {
    let Selection { object, range, part } = selection;
    match part {
        None if *range == (0..object.size) => {
            response::set_checksum(headers, object.checksum.as_ref(), object.part_count);
        }
        None => {}
        Some(part) => {
            response::set_checksum(headers, part.checksum.as_ref(), None);
            if let (Some(_), Some(checksum)) = (&part.checksum, &object.checksum) {
                response::set_checksum_kind(headers, checksum.kind());
            }
        }
    }
}
