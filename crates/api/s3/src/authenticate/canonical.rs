//! The canonical request, which client and server each derive from the same request. In the S3 variant, the path is
//! encoded once and is not normalised.

use std::fmt::Write;

use env::UnixMillis;
use http::HeaderMap;
use http::header::HOST;
use http::request::Parts;
use s3_wire::replica::SHADOW;
use s3_wire::timestamp;
use s3_wire::uri::{self, Query};
use sha2::{Digest, Sha256};

use crate::authenticate::payload::CONTENT_SHA256;
use crate::authenticate::scope::Scope;
use crate::error::{Error, ErrorCode, Result};

/// The prefixes of the headers that change the meaning of a request.
const EXTENSIONS: [&str; 3] = ["x-amz-", "x-minio-", "x-stonecrop-"];

/// Rejects a signature that omits `host` or an extension header. Otherwise the holder of a presigned URL could add
/// metadata, conditions or a copy source to it. `x-amz-content-sha256` may be omitted, as on AWS, because its value is
/// the last line of the canonical request and is therefore always signed. Shadowing stores do not sign [`SHADOW`],
/// which can only cause a refusal.
pub(super) fn check_signed_headers(signed: &[String], headers: &HeaderMap) -> Result<()> {
    let is_signed = |name: &str| signed.binary_search_by(|other| other.as_str().cmp(name)).is_ok();
    let is_extension = |name: &str| EXTENSIONS.iter().any(|prefix| name.starts_with(prefix));
    let must_be_signed =
        |name: &str| name == HOST.as_str() || (is_extension(name) && ![CONTENT_SHA256, SHADOW].contains(&name));
    let unsigned: Vec<&str> =
        headers.keys().map(|name| name.as_str()).filter(|name| must_be_signed(name) && !is_signed(name)).collect();
    if unsigned.is_empty() && is_signed(HOST.as_str()) {
        return Ok(());
    }
    let unsigned = if unsigned.is_empty() { HOST.as_str().to_owned() } else { unsigned.join(", ") };
    let message = "There were headers present in the request which were not signed";
    Err(Error::with_message(ErrorCode::AccessDenied, message).detail("HeadersNotSigned", unsigned))
}

/// Rejects the extension headers of a Version 2 request, whose signature covers only `x-amz-*`.
pub(super) fn check_version_2_headers(headers: &HeaderMap) -> Result<()> {
    let covered = headers.keys().map(|name| name.as_str()).filter(|name| name.starts_with("x-amz-"));
    let mut signed: Vec<_> = covered.chain([HOST.as_str()]).map(str::to_owned).collect();
    signed.sort_unstable();
    check_signed_headers(&signed, headers)
}

/// The order of the values of a repeated query parameter in a canonical request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ValueOrder {
    /// The values are sorted, as Amazon specifies.
    Sorted,
    /// The values keep their order in the request. minio-go signs them in this way.
    AsSent,
}

/// The canonical form of a request. It is stored as bytes because header values need not be UTF-8.
pub(super) struct CanonicalRequest(Vec<u8>);

impl CanonicalRequest {
    pub(super) fn new(head: &Parts, query: &Query, signed_headers: &[String], payload_hash: &str) -> Self {
        Self::in_order(head, (query, ValueOrder::Sorted), signed_headers, payload_hash)
    }

    pub(super) fn in_order(
        head: &Parts,
        (query, order): (&Query, ValueOrder),
        signed_headers: &[String],
        payload_hash: &str,
    ) -> Self {
        Self::of_target(
            head,
            (&canonical_path(head.uri.path()), &canonical_query(query, order)),
            signed_headers,
            payload_hash,
        )
    }

    /// Builds the canonical request with a path and a query that are already in canonical form.
    pub(super) fn of_target(
        head: &Parts,
        (path, query): (&str, &str),
        signed_headers: &[String],
        payload_hash: &str,
    ) -> Self {
        let mut text = Vec::with_capacity(512);
        text.extend_from_slice(head.method.as_str().as_bytes());
        text.push(b'\n');
        text.extend_from_slice(path.as_bytes());
        text.push(b'\n');
        text.extend_from_slice(query.as_bytes());
        text.push(b'\n');
        for name in signed_headers {
            text.extend_from_slice(name.as_bytes());
            text.push(b':');
            push_values(&mut text, name, head);
            text.push(b'\n');
        }
        text.push(b'\n');
        text.extend_from_slice(signed_headers.join(";").as_bytes());
        text.push(b'\n');
        text.extend_from_slice(payload_hash.as_bytes());
        Self(text)
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the Signature Version 4 string to sign for this canonical request.
    pub(super) fn string_to_sign(&self, signed_at: UnixMillis, scope: &Scope) -> String {
        let digest = hex::encode(Sha256::digest(&self.0));
        let signed_at = timestamp::iso_8601_basic(signed_at);
        [scope.algorithm.name(), &signed_at, &scope.to_signed_text(), &digest].join("\n")
    }
}

/// Decodes and re-encodes the path, because clients differ in which characters they escape. A path that cannot be
/// decoded is returned unchanged. Such a request is rejected after authentication.
fn canonical_path(path: &str) -> String {
    match uri::decode(path) {
        Ok(decoded) => uri::encode_path(&decoded).to_string(),
        Err(_) => path.to_owned(),
    }
}

/// Encodes and then sorts all query parameters except the signature itself.
pub(super) fn canonical_query(query: &Query, order: ValueOrder) -> String {
    let mut pairs: Vec<(String, String)> = query
        .pairs()
        .iter()
        .filter(|(name, _)| name != "X-Amz-Signature")
        .map(|(name, value)| (uri::encode(name).to_string(), uri::encode(value).to_string()))
        .collect();
    match order {
        ValueOrder::Sorted => pairs.sort_unstable(),
        ValueOrder::AsSent => pairs.sort_by(|(one, _), (other, _)| one.cmp(other)),
    }
    let mut text = String::new();
    for (name, value) in &pairs {
        let separator = if text.is_empty() { "" } else { "&" };
        // The result is ignored, because writing to a string cannot fail.
        let _ = write!(text, "{separator}{name}={value}");
    }
    text
}

/// Appends the values of a header, with whitespace collapsed and joined by commas. A missing header appends nothing.
fn push_values(text: &mut Vec<u8>, name: &str, head: &Parts) {
    let mut values = head.headers.get_all(name).iter().map(|value| value.as_bytes()).peekable();
    if name == HOST.as_str() && values.peek().is_none() {
        // Without a `Host` header, take the host from the absolute request target.
        text.extend_from_slice(head.uri.authority().map_or("", |authority| authority.as_str()).as_bytes());
        return;
    }
    for (index, value) in values.enumerate() {
        if index > 0 {
            text.push(b',');
        }
        let words = value.split(|byte| *byte == b' ' || *byte == b'\t').filter(|word| !word.is_empty());
        for (index, word) in words.enumerate() {
            if index > 0 {
                text.push(b' ');
            }
            text.extend_from_slice(word);
        }
    }
}
