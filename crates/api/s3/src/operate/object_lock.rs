//! GetObjectLockConfiguration, PutObjectLockConfiguration; Get- and PutObjectRetention; Get- and PutObjectLegalHold.

use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use iam::Action;
use s3_wire::timestamp;
use s3_wire::xml::{Element, Writer};
use store::Object;
use store::bucket::{BucketLock, DefaultRetention, RetentionPeriod};
use store::events::EventKind;
use store::object::{Governance, LegalHold, Retention};

use crate::decode::digest;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::extension::import;
use crate::operate::{Context, Permitted};
use crate::protocol::header::lock;
use crate::protocol::{Response, response};
use crate::request::Request;

/// The maximum body size of the Object Lock operations.
const DOCUMENT_SIZE_MAX: usize = 64 * 1024;

/// The maximum default retention in days, as on AWS.
const DAYS_MAX: u32 = 36_500;
const YEARS_MAX: u32 = 100;

/// GetObjectLockConfiguration.
pub(super) async fn get_object_lock_configuration(_: &Permitted<'_>, request: Request) -> Result<Response> {
    let lock = request.access().bucket.lock.ok_or(ErrorCode::ObjectLockConfigurationNotFound)?;
    let mut document = Writer::new("ObjectLockConfiguration");
    document.text("ObjectLockEnabled", "Enabled");
    if let Some(DefaultRetention { mode, period }) = lock.default {
        document.open("Rule");
        document.open("DefaultRetention");
        document.text("Mode", lock::mode_name(mode));
        match period {
            RetentionPeriod::Days(days) => document.value("Days", days),
            RetentionPeriod::Years(years) => document.value("Years", years),
        }
        document.close();
        document.close();
    }
    Ok(response::xml(document))
}

/// PutObjectLockConfiguration.
pub(super) async fn put_object_lock_configuration(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let lock = read_bucket_lock(&read(frontend, &mut request, "ObjectLockConfiguration").await?)?;
    frontend.store.buckets().set_lock(request.found(), lock).await?;
    Ok(response::empty(StatusCode::OK))
}

pub(super) fn read_bucket_lock(document: &Element) -> Result<BucketLock> {
    let malformed = || Error::new(ErrorCode::MalformedXml);
    if document.child_text("ObjectLockEnabled")?.map(str::trim) != Some("Enabled") {
        return Err(malformed());
    }
    let Some(rule) = document.child("Rule")? else { return Ok(BucketLock::default()) };
    let retention = rule.child("DefaultRetention")?.ok_or_else(malformed)?;
    if retention.child("DefaultEventHold")?.is_some() {
        return Err(lock::event_hold_missing());
    }
    let mode = retention.child_text("Mode")?.and_then(|text| lock::parse_mode(text.trim())).ok_or_else(malformed)?;
    let period = match (retention.child_text("Days")?, retention.child_text("Years")?) {
        (Some(days), None) => RetentionPeriod::Days(read_count(days, DAYS_MAX)?),
        (None, Some(years)) => RetentionPeriod::Years(read_count(years, YEARS_MAX)?),
        _ => return Err(malformed()),
    };
    Ok(BucketLock { default: Some(DefaultRetention { mode, period }) })
}

fn read_count(text: &str, max: u32) -> Result<u32> {
    let count: i64 = text.trim().parse().map_err(|_| Error::new(ErrorCode::MalformedXml))?;
    let count = u32::try_from(count).ok().filter(|count| (1..=max).contains(count));
    count.ok_or_else(|| ErrorCode::InvalidRetentionPeriod.into())
}

/// GetObjectRetention.
pub(super) async fn get_object_retention(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let object = find(frontend, request, EventKind::GetRetention).await?;
    let Retention { mode, until } = object.lock.retention.ok_or(ErrorCode::NoSuchObjectLockConfiguration)?;
    let mut document = Writer::new("Retention");
    document.text("Mode", lock::mode_name(mode));
    document.text("RetainUntilDate", &timestamp::iso_8601(until));
    Ok(response::xml(document))
}

/// PutObjectRetention. Only an empty document removes the retention.
pub(super) async fn put_object_retention(frontend: &Context, mut request: Request) -> Result<Response> {
    let version = request.version()?;
    let document = read(frontend, &mut request, "Retention").await?;
    let (mode, until) = (document.child_text("Mode")?.map(str::trim), document.child_text("RetainUntilDate")?);
    let until = until.map(str::trim);
    show(&mut request.headers, lock::MODE, mode)?;
    show(&mut request.headers, lock::RETAIN_UNTIL, until)?;
    let frontend = &frontend.permitted(&frontend.check_described(&mut request, Action::PutObjectRetention).await?);
    require_lock(&request)?;
    let hold = document.child_text("EventHold")?.map(str::trim);
    let releases = hold == Some("OFF") && mode.is_some();
    if hold.is_some() && !releases || document.child("EventHoldDuration")?.is_some() {
        return Err(lock::event_hold_missing());
    }
    let retention = match (mode, until) {
        (None, None) => None,
        (Some(mode), Some(until)) => {
            let mode = lock::parse_mode(mode).ok_or(ErrorCode::MalformedXml)?;
            Some(Retention { mode, until: lock::parse_until(until, frontend.env.clock.now())? })
        }
        _ => return Err(ErrorCode::MalformedXml.into()),
    };
    let governance = governance(frontend, &request, request.key())?;
    let (bucket, key) = (request.found(), request.key());
    import::admit_change(frontend, &request).await?;
    frontend.store.object_settings().set_retention(bucket, key, version, retention, governance).await?;
    Ok(response::empty(StatusCode::OK))
}

/// GetObjectLegalHold.
pub(super) async fn get_object_legal_hold(frontend: &Permitted<'_>, request: Request) -> Result<Response> {
    let object = find(frontend, request, EventKind::GetLegalHold).await?;
    let hold = object.lock.hold.ok_or(ErrorCode::NoSuchObjectLockConfiguration)?;
    let mut document = Writer::new("LegalHold");
    document.text("Status", lock::hold_name(hold));
    Ok(response::xml(document))
}

/// PutObjectLegalHold.
pub(super) async fn put_object_legal_hold(frontend: &Context, mut request: Request) -> Result<Response> {
    let version = request.version()?;
    let document = read(frontend, &mut request, "LegalHold").await?;
    let status = document.child_text("Status")?.map(str::trim);
    show(&mut request.headers, lock::LEGAL_HOLD, status)?;
    let frontend = &frontend.permitted(&frontend.check_described(&mut request, Action::PutObjectLegalHold).await?);
    require_lock(&request)?;
    let hold: LegalHold = status.and_then(lock::parse_hold).ok_or(ErrorCode::MalformedXml)?;
    import::admit_change(frontend, &request).await?;
    frontend.store.object_settings().set_legal_hold(request.found(), request.key(), version, hold).await?;
    Ok(response::empty(StatusCode::OK))
}

/// Reads and parses an XML body, for which the request must declare a digest.
async fn read(frontend: &Context, request: &mut Request, root: &str) -> Result<Element> {
    let body = request.body.read_whole(&frontend.buffered_bodies, DOCUMENT_SIZE_MAX).await?;
    digest::check_required(&request.headers, &mut request.body, &body)?;
    Ok(Element::parse(&body, root)?)
}

/// Copies a value from the body into the headers, so that policy conditions see it as they would in a PutObject.
fn show(headers: &mut HeaderMap, name: &'static str, value: Option<&str>) -> Result<()> {
    let name = HeaderName::from_static(name);
    headers.remove(&name);
    if let Some(value) = value {
        headers.insert(name, HeaderValue::try_from(value).map_err(|_| ErrorCode::MalformedXml)?);
    }
    Ok(())
}

fn require_lock(request: &Request) -> Result<()> {
    if request.access().bucket.lock.is_some() { Ok(()) } else { Err(store::Error::NoObjectLock.into()) }
}

async fn find(frontend: &Permitted<'_>, request: Request, read: EventKind) -> Result<Object> {
    require_lock(&request)?;
    let object = frontend.store.head_object(request.found(), request.key(), request.version()?).await?;
    frontend.store.events().note_read(request.found(), read, request.key(), &object);
    Ok(object)
}

/// Determines whether `request` bypasses governance-mode retention. It must both request this and have permission.
pub(super) fn governance(frontend: &Context, request: &Request, key: &str) -> Result<Governance> {
    let bypassed = lock::requests_bypass(&request.headers)?
        && frontend.check_object(request, Action::BypassGovernanceRetention, key).is_ok();
    Ok(if bypassed { Governance::Bypassed } else { Governance::Observed })
}

/// Writes the Object Lock headers of `object` that the caller has permission to read.
pub(super) fn write(frontend: &Context, request: &Request, object: &Object, headers: &mut HeaderMap) {
    let may = |action| frontend.permits(request, object, action);
    if object.lock.retention.is_some() && may(Action::GetObjectRetention) {
        lock::write_retention(&object.lock, headers);
    }
    if object.lock.hold.is_some() && may(Action::GetObjectLegalHold) {
        lock::write_hold(&object.lock, headers);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use store::object::RetentionMode;

    #[test]
    fn a_default_retention_has_one_period_of_possible_length() {
        let (malformed, period) = (Err(ErrorCode::MalformedXml), Err(ErrorCode::InvalidRetentionPeriod));
        let lock = |mode, period| Ok(BucketLock { default: Some(DefaultRetention { mode, period }) });
        let rule = |inside: &str| {
            format!(
                "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention>{inside}</DefaultRetention></Rule>"
            )
        };
        for (inside, expected) in [
            ("<ObjectLockEnabled>Enabled</ObjectLockEnabled>".to_owned(), Ok(BucketLock::default())),
            (
                rule("<Mode>GOVERNANCE</Mode><Days>30</Days>"),
                lock(RetentionMode::Governance, RetentionPeriod::Days(30)),
            ),
            (
                rule("<Mode>COMPLIANCE</Mode><Years>100</Years>"),
                lock(RetentionMode::Compliance, RetentionPeriod::Years(100)),
            ),
            (rule("<Mode>COMPLIANCE</Mode><Years>101</Years>"), period),
            (rule("<Mode>COMPLIANCE</Mode><Days>0</Days>"), period),
            (rule("<Mode>COMPLIANCE</Mode><Years>-1</Years>"), period),
            (rule("<Mode>COMPLIANCE</Mode><Days>1</Days><Years>1</Years>"), malformed),
            (rule("<Mode>COMPLIANCE</Mode>"), malformed),
            (rule("<Mode>COMPLIANCE</Mode><Days>many</Days>"), malformed),
            (rule("<Mode>compliance</Mode><Days>1</Days>"), malformed),
            (rule("<Days>1</Days>"), malformed),
            ("<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule/>".to_owned(), malformed),
            ("<ObjectLockEnabled>Disabled</ObjectLockEnabled>".to_owned(), malformed),
            (String::new(), malformed),
        ] {
            let body = format!("<ObjectLockConfiguration>{inside}</ObjectLockConfiguration>");
            let document = Element::parse(body.as_bytes(), "ObjectLockConfiguration").unwrap();
            assert_eq!(read_bucket_lock(&document).map_err(|error| error.code()), expected, "{inside}");
        }
    }
}
