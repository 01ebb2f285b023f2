//! RestoreObject, and the state of restores in the responses to reads and listings.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, StatusCode};
use s3_wire::timestamp;
use s3_wire::xml::{Element, Writer};
use store::Object;
use store::bucket::Bucket;
use store::lifecycle::{Restore, RestoreStatus};
use store::list::ListedObject;
use store::version::VersionName;

use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::header::metadata;
use crate::protocol::{Response, response};
use crate::request::Request;

/// The maximum body size of RestoreObject. The body contains only a few numbers and names.
const BODY_SIZE_MAX: usize = 64 * 1024;

/// The maximum duration of a restore, in days: a hundred years.
const DAYS_MAX: i32 = 36_500;

/// The header with which a listing requests the state of restores.
const OPTIONAL_ATTRIBUTES: &str = "x-amz-optional-object-attributes";

/// RestoreObject. Keeps the data of an archived object on local disks for a number of days.
pub(super) async fn restore_object(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    let version = request.version()?;
    let body = decode::document(&frontend.buffered_bodies, &mut request, BODY_SIZE_MAX).await?;
    let days = check(&body)?;
    drop(body);

    let (bucket, key, settings) = (request.found(), request.key(), frontend.store.object_settings());
    let object = frontend.store.head_object(bucket, key, version).await?;
    let class = object.storage_class.as_deref();
    let restore = match days {
        Some(days) => settings.restore(bucket, key, version, days).await,
        None if settings.may_be_archived(class) => {
            return Err(Error::with_message(ErrorCode::MalformedXml, "A restore request must specify Days"));
        }
        None => Err(store::Error::NotArchived),
    };

    match restore {
        Ok(Restore::Accepted) => Ok(response::empty(StatusCode::ACCEPTED)),
        Ok(Restore::Restored) => Ok(response::empty(StatusCode::OK)),
        Err(error @ store::Error::NotArchived) => {
            Err(Error::from(error).detail("StorageClass", metadata::storage_class_name(class)))
        }
        Err(error) => Err(error.into()),
    }
}

/// Sets `x-amz-restore` in the response to a read of `object`, if a restore is in effect for it.
pub(super) async fn announce(
    frontend: &Permitted<'_>,
    (bucket, key): (&Bucket, &str),
    object: &Object,
    headers: &mut HeaderMap,
) -> Result<()> {
    let settings = frontend.store.object_settings();
    if !settings.may_be_archived(object.storage_class.as_deref()) {
        return Ok(());
    }
    let statuses = settings.restore_statuses(bucket, vec![(key.to_owned(), object.version)]);
    let value = match Box::pin(statuses).await?.pop().flatten() {
        None => return Ok(()),
        Some(RestoreStatus::Ongoing) => r#"ongoing-request="true""#.to_owned(),
        Some(RestoreStatus::Permanent) => r#"ongoing-request="false""#.to_owned(),
        Some(RestoreStatus::Until(end)) => {
            format!(r#"ongoing-request="false", expiry-date="{}""#, timestamp::http_date(end))
        }
    };
    response::set(headers, HeaderName::from_static("x-amz-restore"), &value);
    Ok(())
}

/// The states of the restores of the objects in one page of a listing.
#[derive(Default)]
pub(super) struct ListedRestores<'a>(BTreeMap<(&'a str, Option<VersionName>), RestoreStatus>);

impl<'a> ListedRestores<'a> {
    /// Looks up the restores of the listed versions (`None` is the current one), if the request asks for them.
    pub(super) async fn read(
        frontend: &Permitted<'_>,
        (bucket, headers): (&Bucket, &HeaderMap),
        mut listed: Vec<(&'a ListedObject, Option<VersionName>)>,
    ) -> Result<Self> {
        let values = headers.get_all(OPTIONAL_ATTRIBUTES).iter().filter_map(|value| value.to_str().ok());
        let is_requested = values.flat_map(|value| value.split(',')).any(|name| name.trim() == "RestoreStatus");
        let settings = frontend.store.object_settings();
        listed.retain(|(object, _)| is_requested && settings.may_be_archived(object.storage_class.as_deref()));
        if listed.is_empty() {
            return Ok(Self::default());
        }
        let versions = listed.iter().map(|(object, version)| (object.key.clone(), *version)).collect();
        let statuses = settings.restore_statuses(bucket, versions).await?;
        let names = listed.into_iter().map(|(object, version)| (object.key.as_str(), version));
        Ok(Self(names.zip(statuses).filter_map(|(name, status)| Some((name, status?))).collect()))
    }

    /// Writes the `RestoreStatus` element of a listed version, if a restore is in effect for it.
    pub(super) fn write(&self, document: &mut Writer, key: &'a str, version: Option<VersionName>) {
        let Some(status) = self.0.get(&(key, version)) else { return };
        document.open("RestoreStatus");
        document.value("IsRestoreInProgress", *status == RestoreStatus::Ongoing);
        if let RestoreStatus::Until(end) = status {
            document.text("RestoreExpiryDate", &timestamp::iso_8601(*end));
        }
        document.close();
    }
}

/// Validates the body of a RestoreObject request, and returns its number of days.
///
/// # Errors
///
/// The same errors as AWS for an invalid request.
pub(super) fn check(body: &[u8]) -> Result<Option<u32>> {
    let malformed = || Error::new(ErrorCode::MalformedXml);
    let document = Element::parse(body, "RestoreRequest")?;
    if document.child("Type")?.is_some() || document.child("SelectParameters")?.is_some() {
        // Reject a restore request with a query. AWS no longer accepts queries on archived objects either.
        return Err(ErrorCode::MethodNotAllowed.into());
    }
    let job_tier = match document.child("GlacierJobParameters")? {
        Some(parameters) => Some(parameters.child_text("Tier")?.ok_or_else(malformed)?),
        None => None,
    };
    let tiers = [document.child_text("Tier")?, job_tier].into_iter().flatten().map(str::trim);
    if tiers.into_iter().any(|tier| !matches!(tier, "Standard" | "Bulk" | "Expedited")) {
        return Err(malformed());
    }
    let Some(days) = document.child_text("Days")? else { return Ok(None) };
    match days.trim().parse::<i32>() {
        Ok(number @ 1..=DAYS_MAX) => Ok(Some(number.unsigned_abs())),
        Ok(_) => {
            let message = format!("restoration days should be at least 1 and at most {DAYS_MAX}");
            Err(Error::invalid_argument(message, "Days", days.trim()))
        }
        Err(_) => Err(malformed()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_to_restore_are_checked_first() {
        for (inside, expected) in [
            ("<Days>7</Days>", Ok(Some(7))),
            ("<Days>1</Days><GlacierJobParameters><Tier>Bulk</Tier></GlacierJobParameters>", Ok(Some(1))),
            ("", Ok(None)),
            ("<Days>36501</Days>", Err(ErrorCode::InvalidArgument)),
            ("<Days>0</Days>", Err(ErrorCode::InvalidArgument)),
            ("<Days>many</Days>", Err(ErrorCode::MalformedXml)),
            ("<Days>1</Days><Tier>Slow</Tier>", Err(ErrorCode::MalformedXml)),
            ("<Days>1</Days><GlacierJobParameters/>", Err(ErrorCode::MalformedXml)),
            ("<Type>SELECT</Type>", Err(ErrorCode::MethodNotAllowed)),
        ] {
            let body = format!("<RestoreRequest>{inside}</RestoreRequest>");
            assert_eq!(check(body.as_bytes()).map_err(|error| error.code()), expected, "{inside}");
        }
        assert_eq!(check(b"").unwrap_err().code(), ErrorCode::MalformedXml);
    }
}
