//! Signature Version 4 for the Iceberg catalog: verifies its requests, and signs S3 requests for its clients.

use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::sign::v4::{calculate_signature, generate_signing_key};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use env::UnixMillis;
use http::request::Parts;
use http::{HeaderName, HeaderValue};
use iam::Credential;
use identity::TemporaryCredential;
use s3_wire::timestamp;
use s3_wire::uri::{self, Query};

use super::algorithm::Algorithm;
use super::canonical::{CanonicalRequest, ValueOrder, canonical_query};
use super::payload::{CONTENT_SHA256, UNSIGNED, UNSIGNED_CHUNKS_TRAILER, parse_sha256};
use super::scope::Scope;
use super::{Authenticator, Claim, ClaimedSignature, Location, Payload, SECURITY_TOKEN, Version4};
use crate::error::{Error, ErrorCode, Result};
use crate::listen::check_head;
use crate::protocol::header::single;

/// Returns the last line of the canonical request and the protection of the body, if the request declares them.
///
/// # Errors
///
/// `InvalidArgument`.
pub(crate) fn declared_payload(head: &Parts) -> Result<Option<(String, Payload)>> {
    let Some(text) = single(&head.headers, CONTENT_SHA256)? else { return Ok(None) };
    if text == UNSIGNED {
        return Ok(Some((text.to_owned(), Payload::Unsigned)));
    }
    // The Java library sends the hash in base64, but signs it in hexadecimal.
    let hash = parse_sha256(text).or_else(|| STANDARD.decode(text).ok()?.try_into().ok());
    let message = "x-amz-content-sha256 must be the SHA-256 of the body, or UNSIGNED-PAYLOAD";
    let hash = hash.ok_or_else(|| Error::invalid_argument(message, CONTENT_SHA256, text))?;
    Ok(Some((hex::encode(hash), Payload::Sha256(hash))))
}

impl Authenticator {
    /// Verifies the signature of a catalog request.
    ///
    /// # Errors
    ///
    /// `SignatureDoesNotMatch`; `AccessDenied` for a presigned URL or a Version 2 signature.
    pub(crate) fn verify_catalog(
        &self,
        claim: &Claim<'_>,
        (head, query): (&Parts, &Query),
        payload_hash: &str,
        credential: &Credential,
    ) -> Result<()> {
        let ClaimedSignature::Version4(claim @ Version4 { location: Location::Header, .. }) = &claim.signature else {
            let message = "The catalog accepts only Signature Version 4 in the Authorization header";
            return Err(Error::with_message(ErrorCode::AccessDenied, message));
        };
        let key = self.signing_keys.derive(credential, &claim.scope);
        let is_signed = |target: (&str, &str)| {
            let canonical = CanonicalRequest::of_target(head, target, &claim.signed_headers, payload_hash);
            key.verify(canonical.string_to_sign(claim.signed_at, &claim.scope).as_bytes(), &claim.signature)
        };
        let (path, sorted) = (head.uri.path(), canonical_query(query, ValueOrder::Sorted));
        // The AWS SDKs encode the path a second time, except for S3. DuckDB does so only for slashes within a name,
        // and does not sort the query.
        let is_valid = is_signed((&uri::encode_path(path).to_string(), &sorted))
            || is_signed((path, &sorted))
            || is_signed((&path.replace("%2F", "%252F"), head.uri.query().unwrap_or_default()));
        if is_valid { Ok(()) } else { Err(ErrorCode::SignatureDoesNotMatch.into()) }
    }
}

/// Signs an S3 request, and returns the headers that its sender must add.
///
/// # Errors
///
/// `InvalidRequest` for an invalid region or a request that is already signed; `InvalidURI`.
pub fn sign(
    mut head: Parts,
    region: &str,
    credential: &TemporaryCredential,
    now: UnixMillis,
) -> Result<Vec<(&'static str, String)>> {
    check_head(&head)?;
    let invalid = |message| Error::with_message(ErrorCode::InvalidRequest, message);
    let time = timestamp::iso_8601_basic(now);
    let scope_text = format!("{}/{}/{region}/s3/aws4_request", credential.access_key, &time[..8]);
    let is_region = region.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    let scope = Scope::parse(Algorithm::Hmac, &scope_text, None)
        .filter(|_| is_region)
        .ok_or_else(|| invalid("The region is not valid"))?;
    let mut added = vec![("x-amz-date", time), (SECURITY_TOKEN, credential.token.clone())];
    if !head.headers.contains_key(CONTENT_SHA256) {
        let hash = if head.headers.contains_key("x-amz-trailer") { UNSIGNED_CHUNKS_TRAILER } else { UNSIGNED };
        added.push((CONTENT_SHA256, hash.to_owned()));
    }
    for (name, value) in &added {
        let value = HeaderValue::try_from(value).expect("times and tokens are visible ASCII");
        if head.headers.insert(*name, value).is_some() {
            return Err(invalid("The request to sign already has the headers of a signature"));
        }
    }
    let is_covered = |name: &&str| name.starts_with("x-amz-") || matches!(*name, "host" | "content-md5");
    let mut names = Vec::from_iter(head.headers.keys().map(HeaderName::as_str).filter(is_covered).map(str::to_owned));
    names.sort_unstable();
    let query = Query::parse(head.uri.query().unwrap_or_default())?;
    let hash = single(&head.headers, CONTENT_SHA256)?.unwrap_or(UNSIGNED);
    let text = CanonicalRequest::new(&head, &query, &names, hash).string_to_sign(now, &scope);
    let key = generate_signing_key(&credential.secret_key, UNIX_EPOCH + Duration::from_millis(now.0), region, "s3");
    let (signature, names) = (calculate_signature(key, text.as_bytes()), names.join(";"));
    let value = format!("AWS4-HMAC-SHA256 Credential={scope_text}, SignedHeaders={names}, Signature={signature}");
    added.push(("Authorization", value));
    Ok(added)
}
