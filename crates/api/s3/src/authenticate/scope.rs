//! The credential scope: the access key, day, region and service for which a signature is valid.

use crate::authenticate::Location;
use crate::authenticate::algorithm::Algorithm;
use crate::error::{Error, ErrorCode, Result};

/// The last component of every credential scope.
const TERMINATOR: &str = "aws4_request";

/// The region that AWS uses for its global services.
const REGION_GLOBAL: &str = "us-east-1";

/// An AWS service that this server implements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Service {
    /// Buckets and objects.
    S3,
    /// Identities.
    Iam,
    /// Temporary credentials.
    Sts,
    /// The Iceberg catalog.
    S3Tables,
    /// The Iceberg catalog, under the default signing name of Iceberg's clients.
    ExecuteApi,
}

impl Service {
    /// Parses the service name of a credential scope.
    pub(super) fn parse(name: &str) -> Option<Self> {
        [Self::S3, Self::Iam, Self::Sts, Self::S3Tables, Self::ExecuteApi]
            .into_iter()
            .find(|service| service.name() == name)
    }

    /// Returns the name that is used in credential scopes.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::S3 => "s3",
            Self::Iam => "iam",
            Self::Sts => "sts",
            Self::S3Tables => "s3tables",
            Self::ExecuteApi => "execute-api",
        }
    }
}

/// A credential scope: `<access key>/<date>/<region>/<service>/aws4_request`. Version 4A omits the region.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Scope {
    pub(super) algorithm: Algorithm,
    pub(super) access_key: String,
    pub(super) date: String,
    /// The region of the credential scope. In Version 4A, a comma-separated set of region patterns.
    pub(super) region: String,
    pub(super) service: String,
    terminator: String,
}

impl Scope {
    /// Parses a credential. Returns `None` unless it has five components, of which only the access key may contain
    /// slashes. Version 4A has four components and takes the region from `region_set`.
    pub(super) fn parse(algorithm: Algorithm, credential: &str, region_set: Option<&str>) -> Option<Self> {
        let part_count = if algorithm == Algorithm::Ecdsa { 4 } else { 5 };
        let mut parts = credential.rsplitn(part_count, '/').map(str::to_owned);
        let (terminator, service) = (parts.next()?, parts.next()?);
        let region = match algorithm {
            Algorithm::Hmac => parts.next()?,
            Algorithm::Ecdsa => region_set.unwrap_or_default().to_owned(),
        };
        let date = parts.next()?;
        let access_key = parts.next().filter(|key| !key.is_empty())?;
        let date_valid = date.len() == 8 && date.bytes().all(|byte| byte.is_ascii_digit());
        date_valid.then_some(Self { algorithm, access_key, date, region, service, terminator })
    }

    /// Returns whether the signature is valid in `region`.
    fn holds_in(&self, region: &str) -> bool {
        match self.algorithm {
            // Accept an empty region, with which clients sign if they have no region configured.
            Algorithm::Hmac => self.region == region || self.region.is_empty(),
            Algorithm::Ecdsa => self.region.split(',').any(|pattern| matches(pattern.trim(), region)),
        }
    }

    /// Checks the region, service and terminator of the credential scope. The service must be one of `services`. If
    /// `region` is `None`, any region is accepted.
    pub(super) fn check_names(&self, region: Option<&str>, services: &[Service], location: Location) -> Result<()> {
        let Self { service, terminator, .. } = self;
        // IAM and STS also accept the region of AWS's global services.
        let everywhere = !services.contains(&Service::S3) && self.holds_in(REGION_GLOBAL);
        if let Some(region) = region.filter(|region| !self.holds_in(region) && !everywhere) {
            let reason = format!("the region '{}' is wrong; expecting '{region}'", self.region);
            return Err(refuse(location, &reason).detail("Region", region));
        }
        if !services.iter().any(|own| own.name() == service) {
            let names = services.iter().map(|own| own.name()).collect::<Vec<_>>().join("\" or \"");
            let reason = format!("incorrect service \"{service}\". This endpoint belongs to \"{names}\".");
            return Err(refuse(location, &reason));
        }
        if terminator != TERMINATOR {
            let reason = format!("incorrect terminal \"{terminator}\". This endpoint uses \"{TERMINATOR}\".");
            return Err(refuse(location, &reason));
        }
        Ok(())
    }

    /// Formats the scope for the string to sign, which omits the access key.
    pub(super) fn to_signed_text(&self) -> String {
        let Self { algorithm, date, region, service, terminator, .. } = self;
        match algorithm {
            Algorithm::Hmac => [date, region, service, terminator].map(String::as_str).join("/"),
            Algorithm::Ecdsa => [date, service, terminator].map(String::as_str).join("/"),
        }
    }
}

/// Returns whether `region` matches `pattern`, in which `*` matches any characters. Each literal between two wildcards
/// is matched at its first occurrence. There is no backtracking that an unauthenticated client could exploit.
fn matches(pattern: &str, region: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == region };
    let (between, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inside = region.strip_prefix(start).and_then(|behind| behind.strip_suffix(end));
    let left = between.split('*').try_fold(inside, |left, part| Some(left?.split_once(part).map(|(_, behind)| behind)));
    left.flatten().is_some()
}

/// Returns the error for a malformed credential at `location`.
pub(super) fn refuse(location: Location, reason: &str) -> Error {
    match location {
        Location::Header => Error::with_message(
            ErrorCode::AuthorizationHeaderMalformed,
            format!("The authorization header is malformed; {reason}"),
        ),
        Location::Query { .. } => Error::with_message(
            ErrorCode::AuthorizationQueryParametersError,
            format!("Error parsing the X-Amz-Credential parameter; {reason}"),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_keys_may_hold_slashes() {
        let scope = Scope::parse(Algorithm::Hmac, "a/b/20130524/us-east-1/s3/aws4_request", None).unwrap();
        assert_eq!((scope.access_key.as_str(), scope.date.as_str()), ("a/b", "20130524"));
        assert_eq!(scope.to_signed_text(), "20130524/us-east-1/s3/aws4_request");
    }

    #[test]
    fn malformed_credentials_are_refused() {
        for credential in
            ["", "key", "key/20130524/us-east-1/s3", "/20130524/us-east-1/s3/aws4_request", "k/2013/r/s3/t"]
        {
            assert_eq!(Scope::parse(Algorithm::Hmac, credential, None), None, "{credential:?}");
        }
    }

    #[test]
    fn version_4a_signs_for_a_set_of_regions() {
        for (set, holds) in [
            ("us-east-1", true),
            ("*", true),
            ("us-*", true),
            ("eu-west-1, us-*-1", true),
            ("us-east", false),
            ("us-east-1*2", false),
            ("eu-*", false),
            ("", false),
            ("us-east-1*", true),
            ("*us-east-1", true),
            ("u*s*-e*t-1", true),
            ("us-east*east-1", false),
            ("u*t*s*1", false),
            (&"*".repeat(8192), true),
            (&format!("{}2", "*".repeat(8192)), false),
        ] {
            let scope = Scope::parse(Algorithm::Ecdsa, "key/20130524/s3/aws4_request", Some(set)).unwrap();
            assert_eq!(
                scope.check_names(Some("us-east-1"), &[Service::S3], Location::Header).is_ok(),
                holds,
                "{set:?}"
            );
            assert_eq!(scope.to_signed_text(), "20130524/s3/aws4_request");
        }
    }
}
