//! [`Observer`]: receives every finished request, with its secrets redacted.
//!
//! The values of headers and parameters are kept only if their names are on an allowlist. A denylist would miss the
//! secrets that proxies and future protocols add.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use env::UnixMillis;
use http::request::Parts;
use iam::{AuditRecord, Principal};
use s3_wire::uri::Query;

use crate::request::LoggedObject;
use crate::respond::trace::TracedRequest;

/// The placeholder for a value that may be a secret.
const REDACTED: &str = "*REDACTED*";

/// Limits on the request headers and query parameters that observers record: their number, and the size of one name or
/// value.
const NAMES_MAX: usize = 64;
const TEXT_SIZE_MAX: usize = 4096;

/// The request headers whose values observers see unredacted. `referer` is excluded, because it may be a presigned URL.
const HEADERS: &str = "content-encoding content-length content-type host if-match if-modified-since if-none-match \
    if-unmodified-since origin range traceparent tracestate user-agent x-amz-acl x-amz-bypass-governance-retention \
    x-amz-copy-source x-amz-copy-source-range x-amz-date x-amz-decoded-content-length x-amz-object-lock-legal-hold \
    x-amz-object-lock-mode x-amz-object-lock-retain-until-date x-amz-rename-source x-amz-server-side-encryption \
    x-amz-server-side-encryption-customer-algorithm x-amz-storage-class x-forwarded-for";

/// The request parameters whose values observers see unredacted: those of S3 and the catalog, then IAM and STS.
const PARAMETERS: &str = "delimiter encoding-type key-marker list-type marker max-keys partNumber prefix start-after \
    uploadId versionId x-id X-Amz-Algorithm X-Amz-Date X-Amz-Expires purgeRequested warehouse \
    AccessKeyId Action DurationSeconds GroupName NewGroupName NewUserName OpenIDConnectProviderArn PolicyArn PolicyName \
    RoleArn RoleName RoleSessionName Status UserName Version VersionId \
    ClientID MaxSessionDuration NewPath Path PermissionsBoundary PolicyDialect SetAsDefault";

/// The further parameters of admin requests and of Stonecrop's S3 extensions whose values observers see. In other
/// requests, such as those for a website, an application may use these names for secrets.
const OWN_PARAMETERS: &str = "accessKey all bucket dry-run dry_run expire group isGroup keep-deleted key lock \
    lower_tolerance name policyName rules seconds site status table to undo user userOrGroup";

/// An observer that receives every finished request, such as the audit log.
pub trait Observer: Send + Sync {
    /// Receives one finished request. It is called on the thread that served the request, so it must not block.
    fn observe(&self, request: &ObservedRequest);

    /// Returns why the frontend must refuse requests now, as a phrase, if this observer could not record them.
    fn refusal(&self) -> Option<&'static str> {
        None
    }
}

/// A finished request.
#[derive(Clone, Debug)]
pub struct ObservedRequest {
    /// The request's operation and its result.
    pub summary: TracedRequest,
    /// The redacted request head.
    pub head: RedactedHead,
    /// The time at which the request head arrived.
    pub began: UnixMillis,
    /// The time from `began` to the last byte of the request body, if there was one.
    pub received_after: Option<Duration>,
    /// The time from `began` to the response headers, if there was a response.
    pub responded_after: Option<Duration>,
    /// The client's address.
    pub address: Option<IpAddr>,
    /// The URL scheme, `http` or `https`, as the client sees it.
    pub scheme: &'static str,
    /// The caller's ARN, or the canonical id of an account's root user.
    pub requester: Option<String>,
    /// The version ID that was requested or returned.
    pub version: Option<String>,
    /// The objects that a DeleteObjects request names.
    pub deletions: Vec<LoggedObject>,
    /// The authorized effects, and the values that the request sets.
    pub audit: AuditRecord,
}

/// The head of a request without signatures, tokens and keys.
#[derive(Clone, Debug)]
pub struct RedactedHead {
    /// The request path, escaped as it was sent.
    pub path: String,
    /// The query parameters, and the form parameters of an IAM or STS request.
    pub parameters: BTreeMap<String, String>,
    /// The request headers, by lower-case name.
    pub headers: BTreeMap<String, String>,
}

impl RedactedHead {
    pub(crate) fn of(head: &Parts) -> Self {
        let mut headers = BTreeMap::new();
        for (name, value) in &head.headers {
            keep(&mut headers, &[HEADERS], name.as_str(), &String::from_utf8_lossy(value.as_bytes()));
        }
        let mut redacted = Self { path: bounded(head.uri.path()), parameters: BTreeMap::new(), headers };
        if let Ok(query) = Query::parse(head.uri.query().unwrap_or_default()) {
            redacted.add_parameters(&query);
        }
        redacted
    }

    pub(crate) fn add_parameters(&mut self, query: &Query) {
        let is_own = ["/admin/v2/", "/minio/admin/"].iter().any(|prefix| self.path.starts_with(prefix))
            || query.pairs().iter().any(|(name, _)| name.starts_with(s3_wire::extension::PREFIX));
        let harmless: &[&str] = if is_own { &[PARAMETERS, OWN_PARAMETERS] } else { &[PARAMETERS] };
        for (name, value) in query.pairs() {
            // A query that was escaped twice parses as one long name that contains the signature, so truncate the name.
            keep(&mut self.parameters, harmless, name.split(['=', '%']).next().unwrap_or_default(), value);
        }
    }
}

/// Returns the name of a caller in logs: its ARN, or the canonical id of an account's root user.
pub(crate) fn requester(principal: &Principal) -> Option<String> {
    principal.caller_arn().filter(|_| !principal.is_root()).or(principal.canonical_id()).map(str::to_owned)
}

/// Records a header or parameter, redacted unless its name is in `harmless`. Allowlisted names are exempt from the
/// count limit, so that a caller cannot crowd them out.
fn keep(kept: &mut BTreeMap<String, String>, harmless: &[&str], name: &str, value: &str) {
    let is_harmless = harmless.iter().flat_map(|list| list.split(' ')).any(|known| known == name);
    if is_harmless || kept.len() < NAMES_MAX {
        let value = if is_harmless || value.is_empty() { value } else { REDACTED };
        let join = |earlier: &mut String| *earlier = bounded(&format!("{earlier},{value}"));
        kept.entry(bounded(name)).and_modify(join).or_insert_with(|| bounded(value));
    }
}

fn bounded(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_SIZE_MAX)].to_owned()
}
