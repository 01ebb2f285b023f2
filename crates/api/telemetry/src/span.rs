//! Encodes a request as a span in OTLP JSON, with hexadecimal ids, numeric enums and 64-bit integers as strings.

use std::time::Duration;

use s3::ObservedRequest;
use serde_json::{Value, json};

use crate::event::{Origin, known};

const SPAN_KIND_SERVER: u8 = 2;
const STATUS_CODE_ERROR: u8 = 2;

/// The trace that a span belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TraceContext {
    pub(crate) trace: u128,
    /// The id of the caller's span.
    pub(crate) parent: Option<u64>,
    pub(crate) is_sampled: bool,
}

impl TraceContext {
    /// Parses a W3C Trace Context `traceparent` header. Versions above 0 may have additional fields.
    pub(crate) fn parse(header: &str) -> Option<Self> {
        let mut fields = header.split('-');
        let mut field = |digits: usize| {
            let text = fields.next().filter(|text| text.len() == digits)?;
            let is_hex = text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
            u128::from_str_radix(text, 16).ok().filter(|_| is_hex)
        };
        let (version, trace, parent, flags) = (field(2)?, field(32)?, field(16)?, field(2)?);
        let is_valid = version != 0xff && trace != 0 && parent != 0 && (0 < version || fields.next().is_none());
        is_valid.then_some(Self { trace, parent: parent.try_into().ok(), is_sampled: flags & 1 == 1 })
    }
}

/// Encodes `request` as the span with this `id`.
pub(crate) fn encode(context: TraceContext, id: u64, request: &ObservedRequest) -> String {
    let ObservedRequest { summary, head, .. } = request;
    let at = |offset: Duration| (Duration::from_millis(request.began.0) + offset).as_nanos().to_string();
    let events = [("request received", request.received_after), ("response begun", request.responded_after)];
    let events = events.iter().filter_map(|(name, after)| Some(json!({ "name": name, "timeUnixNano": at((*after)?) })));
    // A client error does not mark the span as failed. A response that fails after its 200 status does.
    let has_failed =
        summary.status.is_some_and(|status| 500 <= status || (status < 300 && summary.error_code.is_some()));
    let attributes = attributes(json!({
        "http.request.method": summary.method,
        "http.request.body.size": summary.received,
        "http.response.status_code": summary.status,
        "http.response.body.size": summary.sent,
        "url.scheme": request.scheme,
        "url.path": head.path,
        "client.address": request.address,
        "user_agent.original": head.headers.get("user-agent"),
        "aws.request_id": summary.id,
        "aws.s3.bucket": summary.bucket,
        "aws.s3.key": summary.key,
        "stonecrop.error_code": summary.error_code,
    }));
    let span = json!({
        "traceId": format!("{:032x}", context.trace),
        "spanId": format!("{id:016x}"),
        "parentSpanId": context.parent.map(|parent| format!("{parent:016x}")),
        "traceState": context.parent.and(head.headers.get("tracestate")),
        "name": summary.operation,
        "kind": SPAN_KIND_SERVER,
        "startTimeUnixNano": at(Duration::ZERO),
        "endTimeUnixNano": at(summary.elapsed),
        "attributes": attributes,
        "events": events.collect::<Value>(),
        "status": has_failed.then(|| json!({ "code": STATUS_CODE_ERROR })),
    });
    known(span).to_string()
}

/// Builds an `ExportTraceServiceRequest` from encoded `spans`.
pub(crate) fn export_request(origin: Origin, spans: &[Box<str>]) -> String {
    let attributes = attributes(json!({
        "service.name": "stonecrop",
        "service.version": env!("CARGO_PKG_VERSION"),
        "service.instance.id": format!("{:032x}/{}", origin.cluster, origin.node),
    }));
    let scope = format!(r#"{{"scope":{{"name":"stonecrop"}},"spans":[{}]}}"#, spans.join(","));
    format!(r#"{{"resourceSpans":[{{"resource":{{"attributes":{attributes}}},"scopeSpans":[{scope}]}}]}}"#)
}

/// Converts the string and integer fields of `object` into a list of `KeyValue`.
fn attributes(object: Value) -> Value {
    let attribute = |(key, value): (&String, &Value)| match value {
        Value::String(text) => Some(json!({ "key": key, "value": { "stringValue": text } })),
        Value::Number(number) => Some(json!({ "key": key, "value": { "intValue": number.to_string() } })),
        _ => None,
    };
    object.as_object().into_iter().flatten().filter_map(attribute).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_traceparent_is_continued() {
        let parse = |form: &str| TraceContext::parse(&form.replace('T', &"0".repeat(31)).replace('P', &"0".repeat(15)));
        let context = |is_sampled| Some(TraceContext { trace: 10, parent: Some(11), is_sampled });
        assert_eq!(parse("00-Ta-Pb-01"), context(true));
        assert_eq!(parse("00-Ta-Pb-02"), context(false));
        assert_eq!(parse("01-Ta-Pb-03-more"), context(true));
        for wrong in [
            "",
            "00-Ta-Pb",
            "00-Ta-Pb-01-more",
            "ff-Ta-Pb-01",
            "00-T0-Pb-01",
            "00-Ta-P0-01",
            "00-TA-Pb-01",
            "00-Ta-Pb-+1",
        ] {
            assert_eq!(parse(wrong), None, "{wrong}");
        }
    }
}
