//! The `x-amz-object-lock-*` headers and `x-amz-bypass-governance-retention`.

use env::UnixMillis;
use http::{HeaderMap, HeaderName};
use s3_wire::timestamp;
use store::object::{LegalHold, Retention, RetentionMode, VersionLock};

use crate::error::{Error, ErrorCode, Result};
use crate::protocol::header::single;
use crate::protocol::response;

pub(crate) const MODE: &str = "x-amz-object-lock-mode";
pub(crate) const RETAIN_UNTIL: &str = "x-amz-object-lock-retain-until-date";
pub(crate) const LEGAL_HOLD: &str = "x-amz-object-lock-legal-hold";
const EVENT_HOLD: &str = "x-amz-object-lock-event-hold";
const EVENT_HOLD_DURATIONS: [&str; 2] =
    ["x-amz-object-lock-event-hold-duration-days", "x-amz-object-lock-event-hold-duration-years"];
const BYPASS: &str = "x-amz-bypass-governance-retention";

/// Parses the Object Lock settings for a new object.
///
/// # Errors
///
/// `InvalidArgument` for an incomplete or expired retention and for unknown values; `NotImplemented` for an event hold.
pub(crate) fn requested(headers: &HeaderMap, now: UnixMillis) -> Result<VersionLock> {
    // An Object Lock event hold of `OFF` is accepted, because no object on this server has an event hold.
    let holds = single(headers, EVENT_HOLD)?.is_some_and(|status| status != "OFF");
    if holds || EVENT_HOLD_DURATIONS.iter().any(|name| headers.contains_key(*name)) {
        return Err(event_hold_missing());
    }
    let retention = match (single(headers, MODE)?, single(headers, RETAIN_UNTIL)?) {
        (None, None) => None,
        (Some(mode), Some(until)) => {
            let unknown = || Error::invalid_argument("Unknown wormMode directive.", MODE, mode);
            let mode = parse_mode(mode).ok_or_else(unknown)?;
            Some(Retention { mode, until: parse_until(until, now)? })
        }
        (mode, _) => {
            let message = "x-amz-object-lock-retain-until-date and x-amz-object-lock-mode must both be supplied";
            let missing = if mode.is_some() { RETAIN_UNTIL } else { MODE };
            return Err(Error::invalid_argument(message, missing, ""));
        }
    };
    let parse = |text| {
        let unknown = || Error::invalid_argument("Legal Hold must be either of 'ON' or 'OFF'", LEGAL_HOLD, text);
        parse_hold(text).ok_or_else(unknown)
    };
    Ok(VersionLock { retention, hold: single(headers, LEGAL_HOLD)?.map(parse).transpose()? })
}

/// Returns whether a request asks to bypass governance-mode retention.
pub(crate) fn requests_bypass(headers: &HeaderMap) -> Result<bool> {
    Ok(single(headers, BYPASS)?.is_some_and(|value| value.eq_ignore_ascii_case("true")))
}

/// Parses a retain-until date.
///
/// # Errors
///
/// `InvalidArgument` for an invalid date or one that is not in the future.
pub(crate) fn parse_until(text: &str, now: UnixMillis) -> Result<UnixMillis> {
    let refused = |message: &'static str| Error::invalid_argument(message, RETAIN_UNTIL, text);
    let until = timestamp::parse_any(text).ok_or_else(|| refused("The retain until date must be a date"))?;
    if now < until { Ok(until) } else { Err(refused("The retain until date must be in the future!")) }
}

/// Parses a retention mode, which must be in upper case.
pub(crate) fn parse_mode(name: &str) -> Option<RetentionMode> {
    match name {
        "GOVERNANCE" => Some(RetentionMode::Governance),
        "COMPLIANCE" => Some(RetentionMode::Compliance),
        _ => None,
    }
}

/// Returns the name of a retention mode.
pub(crate) fn mode_name(mode: RetentionMode) -> &'static str {
    match mode {
        RetentionMode::Governance => "GOVERNANCE",
        RetentionMode::Compliance => "COMPLIANCE",
    }
}

/// Parses a legal hold status.
pub(crate) fn parse_hold(text: &str) -> Option<LegalHold> {
    match text {
        "ON" => Some(LegalHold::On),
        "OFF" => Some(LegalHold::Off),
        _ => None,
    }
}

/// Returns the name of a legal hold status.
pub(crate) fn hold_name(hold: LegalHold) -> &'static str {
    match hold {
        LegalHold::On => "ON",
        LegalHold::Off => "OFF",
    }
}

/// Writes the retention headers of `lock`.
pub(crate) fn write_retention(lock: &VersionLock, headers: &mut HeaderMap) {
    if let Some(Retention { mode, until }) = lock.retention {
        response::set(headers, HeaderName::from_static(MODE), mode_name(mode));
        response::set(headers, HeaderName::from_static(RETAIN_UNTIL), &timestamp::iso_8601(until));
    }
}

/// Writes the legal hold header of `lock`.
pub(crate) fn write_hold(lock: &VersionLock, headers: &mut HeaderMap) {
    if let Some(hold) = lock.hold {
        response::set(headers, HeaderName::from_static(LEGAL_HOLD), hold_name(hold));
    }
}

/// Returns the error for an Object Lock event hold, which is unsupported. Ignoring the hold would make an unprotected
/// object appear protected.
pub(crate) fn event_hold_missing() -> Error {
    let message = "Event holds are not implemented: use a retention period, or set a legal hold until the event occurs";
    Error::with_message(ErrorCode::NotImplemented, message)
}

/// Returns the error for a write with Object Lock but without a digest of the body.
pub(crate) fn digest_missing() -> Error {
    let message =
        "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters";
    Error::with_message(ErrorCode::InvalidRequest, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::HeaderValue;

    #[test]
    fn a_retention_has_a_mode_and_an_end_in_the_future() {
        const NOW: UnixMillis = UnixMillis(1_000_000_000_000); // 2001
        let later = "2030-01-01T00:00:00.123456Z";
        let until = UnixMillis(1_893_456_000_123);
        let governed = Retention { mode: RetentionMode::Governance, until };
        let invalid = Err(ErrorCode::InvalidArgument);
        for (mode, end, hold, expected) in [
            (None, None, None, Ok(VersionLock::default())),
            (Some("GOVERNANCE"), Some(later), None, Ok(VersionLock { retention: Some(governed), hold: None })),
            (None, None, Some("ON"), Ok(VersionLock { retention: None, hold: Some(LegalHold::On) })),
            (None, None, Some("OFF"), Ok(VersionLock { retention: None, hold: Some(LegalHold::Off) })),
            (None, None, Some("on"), invalid),
            (Some("governance"), Some(later), None, invalid),
            (Some("GOVERNANCE"), None, None, invalid),
            (None, Some(later), None, invalid),
            (Some("COMPLIANCE"), Some("1999-01-01T00:00:00Z"), None, invalid),
            (Some("COMPLIANCE"), Some("tomorrow"), None, invalid),
        ] {
            let named = [(MODE, mode), (RETAIN_UNTIL, end), (LEGAL_HOLD, hold)];
            let headers = named
                .into_iter()
                .filter_map(|(name, value)| Some((HeaderName::from_static(name), HeaderValue::from_static(value?))));
            let found = requested(&headers.collect(), NOW).map_err(|error| error.code());
            assert_eq!(found, expected, "{mode:?} {end:?} {hold:?}");
        }
    }

    #[test]
    fn an_event_hold_is_refused_and_none_is_what_there_is() {
        let refused = Err(ErrorCode::NotImplemented);
        for (name, value, expected) in [
            (EVENT_HOLD, "OFF", Ok(VersionLock::default())),
            (EVENT_HOLD, "ON", refused),
            (EVENT_HOLD, "on", refused),
            (EVENT_HOLD_DURATIONS[0], "1", refused),
            (EVENT_HOLD_DURATIONS[1], "1", refused),
        ] {
            let headers = HeaderMap::from_iter([(HeaderName::from_static(name), HeaderValue::from_static(value))]);
            assert_eq!(requested(&headers, UnixMillis(0)).map_err(|error| error.code()), expected, "{name}: {value}");
        }
    }
}
