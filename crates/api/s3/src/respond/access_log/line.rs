//! Formatting of server access log lines (S3 user guide, "Amazon S3 server access log format").

use std::borrow::Cow;
use std::fmt::{Display, Write};
use std::time::Duration;

use delivery::LoggedBucket;
use http::{HeaderValue, Method, Uri, Version};
use s3_wire::timestamp;
use s3_wire::uri;

use super::{AccessLog, RequestHead};
use crate::listen::TlsSession;
use crate::protocol::{LogName, Operation, Target};
use crate::request::LoggedObject;

/// The fields that can differ between the log lines of one request.
pub(super) struct LogEntry<'a> {
    operation: Cow<'static, str>,
    key: Option<&'a str>,
    version: Option<&'a str>,
    status: Option<u16>,
    error_code: Option<&'a str>,
    /// The sizes and durations of the whole request, which appear only in its main log line.
    totals: Option<RequestTotals>,
}

/// The sizes and durations of a whole request.
struct RequestTotals {
    sent: u64,
    object_size: Option<u64>,
    total: Duration,
    turn_around: Option<Duration>,
}

impl<'a> LogEntry<'a> {
    /// Returns the access log entry for the request itself.
    pub(super) fn request(log: &'a AccessLog, operation: Option<Operation>) -> Self {
        Self {
            operation: operation_name(log, operation),
            key: log.target.as_ref().and_then(Target::key),
            version: log.version.as_deref(),
            status: log.status.map(|status| status.as_u16()),
            error_code: log.error_code,
            totals: Some(RequestTotals {
                sent: log.sent,
                object_size: log.object_size,
                total: log.elapsed(),
                turn_around: log.turn_around,
            }),
        }
    }

    /// Returns the access log entry for the source of a copy.
    pub(super) fn source(log: &'a AccessLog, operation: Option<Operation>, source: &'a LoggedObject) -> Self {
        let is_part = operation == Some(Operation::UploadPartCopy);
        Self {
            operation: Cow::Borrowed(if is_part { "REST.COPY.PART_GET" } else { "REST.COPY.OBJECT_GET" }),
            key: Some(&source.key),
            version: source.version.as_deref(),
            status: log.status.map(|status| status.as_u16()),
            error_code: log.error_code,
            totals: None,
        }
    }

    /// Returns the access log entry for one object of a DeleteObjects request.
    pub(super) fn deletion(deleted: &'a LoggedObject) -> Self {
        Self {
            operation: Cow::Borrowed("BATCH.DELETE.OBJECT"),
            key: Some(&deleted.key),
            version: deleted.version.as_deref(),
            status: Some(deleted.failure.map_or(204, |(status, _)| status)),
            error_code: deleted.failure.map(|(_, code)| code),
            totals: None,
        }
    }
}

/// Returns the operation field of an access log line, such as `REST.GET.OBJECT`.
fn operation_name(log: &AccessLog, operation: Option<Operation>) -> Cow<'static, str> {
    let by_target = match log.target {
        _ if log.is_catalog => "CATALOG",
        Some(Target::Object { .. }) => "OBJECT",
        Some(Target::Bucket(_) | Target::Tags(_)) => "BUCKET",
        Some(Target::Service) | None => "SERVICE",
    };
    let method = &log.head.method;
    if log.is_website {
        return format!("WEBSITE.{method}.OBJECT").into();
    }
    match operation.map(Operation::log_name) {
        None if *method == Method::OPTIONS => "REST.OPTIONS.PREFLIGHT".into(),
        None | Some(LogName::Target) => format!("REST.{method}.{by_target}").into(),
        Some(LogName::Resource(resource)) => format!("REST.{method}.{resource}").into(),
        Some(LogName::Fixed(name)) => name.into(),
    }
}

/// Formats `entry` as a line for the access log of `bucket`, without the newline.
pub(super) fn write(
    log: &AccessLog,
    bucket: &LoggedBucket,
    entry: &LogEntry<'_>,
    host_id: &str,
    by_acl: bool,
) -> String {
    let RequestHead { received_at, remote, id, uri, version, .. } = &log.head;
    let mut line = Fields(String::with_capacity(512));
    line.text(Some(&bucket.owner));
    line.text(Some(&bucket.name));
    line.add(format_args!("[{}]", timestamp::log_date(*received_at)));
    line.value(remote.address);
    line.text(log.requester.as_deref());
    line.text(Some(id));
    line.text(Some(&entry.operation));
    line.value(entry.key.map(uri::encode_path));
    line.quoted(Some(request_line(&log.head.method, uri, *version).as_bytes()));
    line.value(entry.status);
    line.text(entry.error_code);
    let totals = entry.totals.as_ref();
    line.value(totals.map(|totals| totals.sent).filter(|sent| *sent != 0));
    line.value(totals.and_then(|totals| totals.object_size));
    line.value(totals.map(|totals| totals.total.as_millis()));
    line.value(totals.and_then(|totals| totals.turn_around).map(|span| span.as_millis()));
    let header = |value: &'static str| log.head.header(value).map(HeaderValue::as_bytes);
    let referer = header("referer").map(|referer| without_signature(&String::from_utf8_lossy(referer)));
    line.quoted(referer.as_deref().map(str::as_bytes));
    line.quoted(header("user-agent"));
    line.text(entry.version);
    line.text(Some(host_id));
    let signature = log.head.signature;
    line.text(signature.map(|(version, _)| version));
    // The TLS fields stay empty behind a proxy, where the client's TLS parameters are unknown.
    line.text(remote.tls.and_then(TlsSession::suite).as_deref());
    line.text(signature.map(|(_, place)| place));
    line.text(log.head.header("host").and_then(|host| host.to_str().ok()));
    line.text(remote.tls.and_then(TlsSession::version));
    // The access point ARN and the source region are always empty.
    line.text(None);
    line.text(by_acl.then_some("Yes"));
    line.text(None);
    line.0
}

fn request_line(method: &Method, uri: &Uri, version: Version) -> String {
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    format!("{method} {} {version:?}", without_signature(path))
}

/// Masks the signature and the session token of a presigned URL, which a reader of the log could otherwise use.
fn without_signature(url: &str) -> String {
    const SECRETS: [&str; 3] = ["X-Amz-Signature", "X-Amz-Security-Token", "Signature"];
    let Some((path, query)) = url.split_once('?') else { return url.to_owned() };
    let mask = |pair: &str| match pair.split_once('=') {
        Some((name, _)) if SECRETS.iter().any(|secret| secret.eq_ignore_ascii_case(name)) => format!("{name}=XXXX"),
        _ => pair.to_owned(),
    };
    format!("{path}?{}", query.split('&').map(mask).collect::<Vec<_>>().join("&"))
}

/// A log line of space-separated fields.
struct Fields(String);

impl Fields {
    /// Adds a log field that needs neither quotes nor escapes.
    fn add(&mut self, field: impl Display) {
        let space = if self.0.is_empty() { "" } else { " " };
        write!(self.0, "{space}{field}").expect("writing to a string cannot fail");
    }

    /// Adds a field that needs no escaping, or `-` if it is unknown.
    fn value(&mut self, field: Option<impl Display>) {
        match field {
            Some(field) => self.add(field),
            None => self.add('-'),
        }
    }

    /// Adds an unquoted field, escaping every character that could end it.
    fn text(&mut self, field: Option<&str>) {
        let field = field.filter(|field| !field.is_empty());
        self.value(field.map(|field| escaped(field.as_bytes(), |byte| byte.is_ascii_graphic() && byte != b'"')));
    }

    /// Adds a quoted, client-supplied field, escaping every character that could end it.
    fn quoted(&mut self, field: Option<&[u8]>) {
        let field = field.filter(|field| !field.is_empty()).unwrap_or(b"-");
        let keeps = |byte: u8| (byte.is_ascii_graphic() || byte == b' ') && byte != b'"' && byte != b'\\';
        self.add(format_args!("\"{}\"", escaped(field, keeps)));
    }
}

/// Percent-encodes the bytes for which `keeps` returns `false`.
fn escaped(bytes: &[u8], keeps: impl Fn(u8) -> bool) -> String {
    let mut text = String::with_capacity(bytes.len());
    for &byte in bytes {
        if keeps(byte) {
            text.push(char::from(byte));
        } else {
            write!(text, "%{byte:02X}").expect("writing to a string cannot fail");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_that_a_client_sends_ends_a_field() {
        let mut line = Fields(String::new());
        line.text(Some("a b\"\n"));
        line.text(Some(""));
        line.value(None::<u64>);
        line.value(Some(7));
        line.quoted(Some(b"agent \"1\"\\ \xc3\xa4\r\n"));
        line.quoted(None);
        assert_eq!(line.0, "a%20b%22%0A - - 7 \"agent %221%22%5C %C3%A4%0D%0A\" \"-\"");
    }

    #[test]
    fn the_request_line_is_the_one_that_was_sent() {
        let uri: Uri = "/bucket/a%20b?acl&x=1".parse().unwrap();
        assert_eq!(request_line(&Method::GET, &uri, Version::HTTP_11), "GET /bucket/a%20b?acl&x=1 HTTP/1.1");
    }
}
