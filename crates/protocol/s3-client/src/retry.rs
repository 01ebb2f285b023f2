//! Classifies failures as transient. The rules cover the `standard` and `legacy` retry modes of botocore.

use std::io;

use bytes::Bytes;
use http::{Method, Response, StatusCode};

use crate::sign::Call;
use crate::{Error, Result};

const TRANSIENT_STATUSES: [u16; 7] = [408, 429, 500, 502, 503, 504, 509];

/// The error codes that are retried with any status.
const TRANSIENT_CODES: [&str; 18] = [
    "BandwidthLimitExceeded",
    "EC2ThrottledException",
    "IDPCommunicationError",
    "InternalError",
    "LimitExceededException",
    "PriorRequestNotComplete",
    "ProvisionedThroughputExceededException",
    "RequestLimitExceeded",
    "RequestThrottled",
    "RequestThrottledException",
    "RequestTimeout",
    "RequestTimeoutException",
    "SlowDown",
    "ThrottledException",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
    "TransactionInProgressException",
];

/// The missing part of a truncated response.
const WHOLE_DOCUMENT: &str = "a complete XML document";

/// Returns whether another attempt of `call` may succeed after `error`.
pub(crate) fn is_transient(call: &Call, error: &Error) -> bool {
    match error {
        Error::Http(_) | Error::Silent | Error::InvalidResponse { what: WHOLE_DOCUMENT, .. } => true,
        Error::Connect { source, .. } => is_interrupted(source),
        Error::Refused { status, .. } => {
            let is_damaged_in_transit = call.method == Method::PUT && error.has_code(&["BadDigest"]);
            TRANSIENT_STATUSES.contains(&status.as_u16()) || error.has_code(&TRANSIENT_CODES) || is_damaged_in_transit
        }
        _ => false,
    }
}

/// Returns whether the server has asked for a lower request rate.
pub(crate) fn is_throttled(error: &Error) -> bool {
    match error {
        // The response to a HEAD request has no error code.
        Error::Refused { method: Method::HEAD, status: StatusCode::SERVICE_UNAVAILABLE, .. }
        | Error::Refused { status: StatusCode::TOO_MANY_REQUESTS, .. } => true,
        _ => error.has_code(&["SlowDown"]),
    }
}

/// Returns whether the server accepted the connection and closed it during the TLS handshake.
fn is_interrupted(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionReset | io::ErrorKind::UnexpectedEof | io::ErrorKind::BrokenPipe)
        || error.get_ref().and_then(|inner| inner.downcast_ref()).is_some_and(is_interrupted)
}

/// Detects a failure after the status 200 was sent: the body is an error document, or ends early.
pub(crate) fn check_body(call: &Call, response: &Response<Bytes>) -> Result<()> {
    if call.reads_object() {
        return Ok(());
    }
    let Ok(body) = str::from_utf8(response.body().trim_ascii()) else { return Ok(()) };
    let after_declaration = body.strip_prefix("<?xml").map(|rest| rest.split_once("?>").unwrap_or_default().1);
    let tag = after_declaration.unwrap_or(body).trim_start().strip_prefix('<').unwrap_or_default();
    let root = tag.split(['>', '/', ' ', '\t', '\r', '\n']).next().unwrap_or_default();
    if root == "Error" {
        let status = StatusCode::INTERNAL_SERVER_ERROR;
        return Err(Error::refused(call.method.clone(), call.path.clone(), status, body.as_bytes()));
    }
    let is_completion = call.method == Method::POST && call.path.contains("?uploadId=");
    let is_document = after_declaration.is_some() || is_completion || call.headers.contains_key("x-amz-copy-source");
    // A document that starts with a comment or a processing instruction is left to the XML parser.
    let is_closed = || {
        root.starts_with(['!', '?']) && body.ends_with('>')
            || body.ends_with("/>")
            || body.rfind(&format!("</{root}")).is_some()
    };
    if is_document && !is_closed() {
        return Err(Error::InvalidResponse { operation: "the request", what: WHOLE_DOCUMENT });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_retried(method: Method, path: &str, body: &[u8]) -> bool {
        let (call, response) = (Call::new(method, path), Response::new(Bytes::copy_from_slice(body)));
        check_body(&call, &response).is_err_and(|error| is_transient(&call, &error))
    }

    #[test]
    fn a_result_that_ends_before_its_closing_tag_is_retried() {
        let result = b" <?xml version=\"1.0\"?>\n  <Result xmlns=\"a\"><ETag>1</ETag></Result>";
        assert!(!is_retried(Method::POST, "/b/k?uploadId=1", result));
        for size in 0..result.len() - 1 {
            assert!(is_retried(Method::POST, "/b/k?uploadId=1", &result[..size]), "{size}");
        }
    }

    #[test]
    fn an_object_may_contain_an_error_document() {
        let error = b"<Error><Code>SlowDown</Code></Error>";
        for (path, expected) in [("/b/k", false), ("/b/k?versionId=1", false), ("/b/k?tagging", true), ("/b?a=/", true)]
        {
            assert_eq!(is_retried(Method::GET, path, error), expected, "{path}");
        }
    }
}
