//! [`Observer`]: who is told of every request, without its secrets.
//!
//! Values of headers and parameters are kept only if their names are known to be harmless. A list of secret ones would
//! miss those that proxies and later protocols add.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use env::UnixMillis;
use http::request::Parts;
use s3_wire::uri::Query;

use crate::trace::TracedRequest;

/// Stands for a value that may be a secret.
const REDACTED: &str = "*REDACTED*";

/// Bounds on what a client can have recorded: names, and bytes in one name or value.
const NAMES_MAX: usize = 64;
const TEXT_SIZE_MAX: usize = 4096;

/// Not `referer`: it may be a signed link.
const HEADERS: &str = "content-encoding content-length content-type host if-match if-modified-since if-none-match \
    if-unmodified-since origin range traceparent tracestate user-agent x-amz-acl x-amz-bypass-governance-retention \
    x-amz-copy-source x-amz-copy-source-range x-amz-date x-amz-decoded-content-length x-amz-object-lock-legal-hold \
    x-amz-object-lock-mode x-amz-object-lock-retain-until-date x-amz-rename-source x-amz-server-side-encryption \
    x-amz-server-side-encryption-customer-algorithm x-amz-storage-class x-forwarded-for";

/// Of S3, then of IAM and STS.
const PARAMETERS: &str = "delimiter encoding-type key-marker list-type marker max-keys partNumber prefix start-after \
    uploadId versionId x-id X-Amz-Algorithm X-Amz-Date X-Amz-Expires \
    AccessKeyId Action DurationSeconds GroupName NewGroupName NewUserName OpenIDConnectProviderArn PolicyArn PolicyName \
    RoleArn RoleName RoleSessionName Status UserName Version VersionId";

/// Is told of every request once it is over.
pub trait Observer: Send + Sync {
    /// Called on the thread that has served the request: must not wait.
    fn observe(&self, request: &ObservedRequest);
}

/// A request that is over.
#[derive(Clone, Debug)]
pub struct ObservedRequest {
    /// What it did, and how it ended.
    pub summary: TracedRequest,
    /// What its head said.
    pub head: RedactedHead,
    /// When its head arrived.
    pub began: UnixMillis,
    /// From then until the last byte of its body, if it had one.
    pub received_after: Option<Duration>,
    /// From then until the head of the response, if there was one.
    pub answered_after: Option<Duration>,
    /// Where the client is.
    pub address: Option<IpAddr>,
    /// `http` or `https`, as the client sees it.
    pub scheme: &'static str,
    /// The caller's ARN, or the canonical id of an account's root user.
    pub requester: Option<String>,
    /// The version that it was about.
    pub version: Option<String>,
    /// The objects of DeleteObjects.
    pub deletions: Vec<LoggedObject>,
}

/// One object that a request was about besides the one in its address.
#[derive(Clone, Debug)]
pub struct LoggedObject {
    /// Its key.
    pub key: String,
    /// The version that was named.
    pub version: Option<String>,
    /// Status and code, unless it succeeded.
    pub failure: Option<(u16, &'static str)>,
}

/// The head of a request without signatures, tokens and keys.
#[derive(Clone, Debug)]
pub struct RedactedHead {
    /// The path, escaped as it came.
    pub path: String,
    /// Those of the query, and of the form of a call of IAM or STS.
    pub parameters: BTreeMap<String, String>,
    /// By their names in lower case.
    pub headers: BTreeMap<String, String>,
}

impl RedactedHead {
    pub(crate) fn of(head: &Parts) -> Self {
        let mut headers = BTreeMap::new();
        for (name, value) in &head.headers {
            keep(&mut headers, HEADERS, name.as_str(), &String::from_utf8_lossy(value.as_bytes()));
        }
        let mut redacted = Self { path: bounded(head.uri.path()), parameters: BTreeMap::new(), headers };
        if let Ok(query) = Query::parse(head.uri.query().unwrap_or_default()) {
            redacted.add_parameters(&query);
        }
        redacted
    }

    pub(crate) fn add_parameters(&mut self, query: &Query) {
        for (name, value) in query.pairs() {
            // A query that was escaped twice is one long name, with its signature in it.
            keep(&mut self.parameters, PARAMETERS, name.split(['=', '%']).next().unwrap_or_default(), value);
        }
    }
}

/// Known names are always kept, so that a caller cannot crowd them out.
fn keep(kept: &mut BTreeMap<String, String>, harmless: &str, name: &str, value: &str) {
    let is_harmless = harmless.split(' ').any(|known| known == name);
    if is_harmless || kept.len() < NAMES_MAX {
        let value = if is_harmless || value.is_empty() { value } else { REDACTED };
        let join = |earlier: &mut String| *earlier = bounded(&format!("{earlier},{value}"));
        kept.entry(bounded(name)).and_modify(join).or_insert_with(|| bounded(value));
    }
}

fn bounded(text: &str) -> String {
    text[..text.floor_char_boundary(TEXT_SIZE_MAX)].to_owned()
}
