//! GetBucketVersioning and PutBucketVersioning.

use http::StatusCode;
use s3_wire::xml::{Element, Writer};
use store::bucket::Versioning;

use crate::decode;
use crate::error::{Error, ErrorCode, Result};
use crate::operate::Permitted;
use crate::protocol::header::refusal;
use crate::protocol::{Response, response};
use crate::request::Request;

/// The maximum size of a VersioningConfiguration, in bytes.
const CONFIGURATION_SIZE_MAX: usize = 64 * 1024;

/// GetBucketVersioning. A bucket whose versioning was never set has no status.
pub(super) async fn get_bucket_versioning(_: &Permitted<'_>, request: Request) -> Result<Response> {
    let mut document = Writer::new("VersioningConfiguration");
    match request.access().bucket.versioning {
        Some(Versioning::Enabled) => document.text("Status", "Enabled"),
        Some(Versioning::Suspended) => document.text("Status", "Suspended"),
        None => {}
    }
    Ok(response::xml(document))
}

/// PutBucketVersioning.
pub(super) async fn put_bucket_versioning(frontend: &Permitted<'_>, mut request: Request) -> Result<Response> {
    refusal::check_second_factor(&request.headers)?;
    let body = decode::document(&frontend.buffered_bodies, &mut request, CONFIGURATION_SIZE_MAX).await?;
    let versioning = read_configuration(&body)?;
    drop(body);
    if versioning == Versioning::Suspended && request.found().versioning == Some(Versioning::Enabled) {
        // Refuse to suspend the versioning of a replicated bucket: an overwrite would replace a version that the
        // replication target must keep.
        let replication = frontend.sites.rules(request.found()).await?;
        if replication.is_some_and(|all| all.rules.iter().any(|rule| !rule.removes)) {
            let message = "A replication configuration is present on this bucket, so versioning cannot be suspended.";
            return Err(Error::with_message(ErrorCode::InvalidBucketState, message));
        }
    }
    frontend.store.buckets().set_versioning(request.found(), versioning).await?;
    Ok(response::empty(StatusCode::OK))
}

pub(super) fn read_configuration(body: &[u8]) -> Result<Versioning> {
    let configuration = Element::parse(body, "VersioningConfiguration")?;
    let excludes_folders = configuration.child_text("ExcludeFolders")?.is_some_and(|text| text.trim() == "true");
    if excludes_folders || configuration.children("ExcludedPrefixes").any(|prefixes| !prefixes.is_empty()) {
        let message = "MinIO's ExcludedPrefixes and ExcludeFolders are not supported: versioning applies to all keys. \
                       A lifecycle rule can expire the noncurrent versions below a prefix";
        return Err(Error::with_message(ErrorCode::NotImplemented, message));
    }
    match configuration.child_text("MfaDelete")?.map(str::trim) {
        None | Some("Disabled") => {}
        // Refuse to enable MFA Delete. This server has no MFA devices, so no code can be valid.
        Some("Enabled") => {
            let message = "Mfa Authentication must be used for this request";
            return Err(Error::with_message(ErrorCode::AccessDenied, message));
        }
        Some(_) => return Err(ErrorCode::MalformedXml.into()),
    }
    match configuration.child_text("Status")?.map(str::trim) {
        Some("Enabled") => Ok(Versioning::Enabled),
        Some("Suspended") => Ok(Versioning::Suspended),
        Some(_) => Err(ErrorCode::MalformedXml.into()),
        None => Err(ErrorCode::IllegalVersioningConfiguration.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_enabled_and_suspended_are_states() {
        let status = |text: &str| format!("<Status>{text}</Status>");
        let mfa_delete = |text: &str| format!("<Status>Enabled</Status><MfaDelete>{text}</MfaDelete>");
        for (inside, expected) in [
            (status("Enabled"), Ok(Versioning::Enabled)),
            (status(" Suspended\n"), Ok(Versioning::Suspended)),
            (status("enabled"), Err(ErrorCode::MalformedXml)),
            (status(""), Err(ErrorCode::MalformedXml)),
            (String::new(), Err(ErrorCode::IllegalVersioningConfiguration)),
            (mfa_delete("Disabled"), Ok(Versioning::Enabled)),
            (mfa_delete("Enabled"), Err(ErrorCode::AccessDenied)),
            (mfa_delete("on"), Err(ErrorCode::MalformedXml)),
        ] {
            let body = format!("<VersioningConfiguration>{inside}</VersioningConfiguration>");
            assert_eq!(read_configuration(body.as_bytes()).map_err(|error| error.code()), expected, "{inside}");
        }
        assert_eq!(read_configuration(b"<Other/>").unwrap_err().code(), ErrorCode::MalformedXml);
    }
}
