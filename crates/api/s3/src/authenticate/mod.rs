//! Step 2: authentication with Signature Version 4 and 4A.
//!
//! [`Authenticator::claim`] parses the unverified signature (the claim) from the `Authorization` header
//! (`authorization`) or from the query (`presigned`), and checks its scope and timestamp. [`Keys`] then looks up the
//! access key. [`Authenticator::verify`] rebuilds the canonical request (`canonical`) and compares the signatures in
//! constant time. It also determines how the body is protected (`payload`). The body can be read only through
//! [`Payload`], so that no code path can skip its verification.
//!
//! Older clients may use Signature Version 2 (`version_2`) if the server allows it. `form` verifies the signed policies
//! of POST forms.
//!
//! Invariants: this module never checks whether a bucket exists. The signature covers every `x-amz-*` header that an
//! operation may act on.

mod algorithm;
mod authorization;
mod caller;
mod canonical;
#[cfg(feature = "tables")]
pub(crate) mod catalog;
mod form;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzzing;
mod keys;
mod payload;
mod presigned;
mod proxy;
mod scope;
mod signing_key;
mod verifying_key;
mod version_2;

use std::sync::Arc;
use std::time::Duration;

use env::{Clock, UnixMillis};
use http::request::Parts;
use iam::Credential;
use identity::Known;
use s3_wire::timestamp;
use s3_wire::uri::Query;

pub use caller::Caller;
pub(crate) use caller::Proof;
pub(crate) use form::FormClaim;
pub(crate) use keys::Attempt;
pub use keys::Keys;
pub(crate) use payload::{ChunkSigner, Payload};
pub(crate) use scope::Service;

use crate::config::{Config, Version2};
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::{Target, bucket_of_host};
use canonical::{CanonicalRequest, ValueOrder};
use scope::Scope;
use signing_key::{SigningKey, SigningKeys};

/// The maximum clock skew of a client, in either direction.
const SKEW_MAX: Duration = Duration::from_secs(15 * 60);

/// The name of the header and the query parameter that contain the session token of temporary credentials.
const SECURITY_TOKEN: &str = "x-amz-security-token";

/// The signature and session token of a request, before verification.
pub(crate) struct Claim<'a> {
    signature: ClaimedSignature<'a>,
    token: Option<&'a str>,
}

/// An unverified signature, by signature version.
enum ClaimedSignature<'a> {
    Version4(Version4),
    Version2(version_2::Claim<'a>),
}

/// An unverified signature of Version 4 or 4A.
struct Version4 {
    scope: Scope,
    /// Names of the headers that the signature covers, in lower case and sorted.
    signed_headers: Vec<String>,
    /// The signature of the request, as the client sent it.
    signature: String,
    /// When the request was signed.
    signed_at: UnixMillis,
    location: Location,
}

impl Claim<'_> {
    /// Returns the access key that the request claims to be signed with.
    pub(crate) fn access_key(&self) -> &str {
        match &self.signature {
            ClaimedSignature::Version4(claim) => &claim.scope.access_key,
            ClaimedSignature::Version2(claim) => claim.access_key,
        }
    }

    /// Returns the session token of temporary credentials.
    pub(crate) fn token(&self) -> Option<&str> {
        self.token
    }

    /// Returns the service that the request was signed for.
    pub(crate) fn service(&self) -> Option<Service> {
        match &self.signature {
            ClaimedSignature::Version4(claim) => Service::parse(&claim.scope.service),
            ClaimedSignature::Version2(_) => Some(Service::S3),
        }
    }

    /// Returns the region that the request was signed for. It is empty for Version 2.
    pub(crate) fn region(&self) -> &str {
        match &self.signature {
            ClaimedSignature::Version4(claim) => &claim.scope.region,
            ClaimedSignature::Version2(_) => "",
        }
    }
}

/// The part of the request that contains the signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Location {
    /// The signature is in the `Authorization` header.
    Header,
    /// The signature is in the query (a presigned URL). It is valid for `expires` after the signing time.
    Query { expires: Duration },
}

/// The result of authenticating a request that is correctly signed or anonymous.
pub(crate) struct Authenticated {
    /// The verified signature, or `None` for an anonymous request.
    pub(crate) signature: Option<Signature>,
    /// How the signature protects the request body.
    pub(crate) payload: Payload,
}

/// A signature that has been verified.
pub(crate) struct Signature {
    /// The identity that signed the request.
    pub(crate) known: Arc<Known>,
    /// Whether the signature came in the query of a presigned URL, and covers that whole query.
    pub(crate) presigned: bool,
    /// The kind of signature, as policies see it.
    pub(crate) proof: Proof,
}

impl Signature {
    fn version_4(known: Arc<Known>, presigned: bool, signed_at: UnixMillis) -> Self {
        Self { known, presigned, proof: if presigned { Proof::Query(signed_at) } else { Proof::Header } }
    }
}

/// Verifies signatures.
pub(crate) struct Authenticator {
    /// The region that clients must sign for. `None` accepts any region.
    region: Option<String>,
    clock: Arc<dyn Clock>,
    signing_keys: SigningKeys,
    version_2: Version2,
    /// The base domains for virtual-hosted-style requests. Version 2 signs the bucket in the host as part of the path.
    domains: Vec<String>,
}

impl Authenticator {
    /// Creates an authenticator that accepts requests signed for the region of `config`.
    pub(crate) fn new(config: &Config, clock: Arc<dyn Clock>) -> Self {
        let region = config.own_region().map(str::to_owned);
        let Config { domains, version_2_signatures, .. } = config.clone();
        Self { region, clock, signing_keys: SigningKeys::default(), version_2: version_2_signatures, domains }
    }

    /// Parses the unverified signature of a request. Returns `None` for an anonymous request. `target` is the addressed
    /// S3 resource, if any.
    ///
    /// # Errors
    ///
    /// The error that AWS returns for each defect that can be detected without the secret key.
    pub(crate) fn claim<'a>(
        &self,
        head: &'a Parts,
        query: &'a Query,
        services: &[Service],
        target: Option<&Target>,
    ) -> Result<Option<Claim<'a>>> {
        let allowed = match self.version_2 {
            Version2::Refused => false,
            Version2::Reads => version_2::reads_object(head, query, target),
            Version2::Accepted => true,
        };
        if allowed && let Some(claim) = version_2::claim(head, query)? {
            claim.check(head, query, self.clock.now())?;
            canonical::check_version_2_headers(&head.headers)?;
            let token = token_header(head)?.or(query.get_single(SECURITY_TOKEN));
            return Ok(Some(Claim { signature: ClaimedSignature::Version2(claim), token }));
        }
        let Some(claim) = read_claim(head, query)? else { return Ok(None) };
        claim.scope.check_names(self.region.as_deref(), services, claim.location)?;
        self.check_time(&claim)?;
        canonical::check_signed_headers(&claim.signed_headers, &head.headers)?;
        let token = match claim.location {
            Location::Header => token_header(head)?,
            Location::Query { .. } => match query.get_single("X-Amz-Security-Token") {
                None if query.has("X-Amz-Security-Token") => return Err(ErrorCode::InvalidToken.into()),
                None => token_header(head)?,
                token => token,
            },
        };
        Ok(Some(Claim { signature: ClaimedSignature::Version4(claim), token }))
    }

    /// Verifies the signature of a request against `known`, the identity that owns the claimed access key.
    ///
    /// # Errors
    ///
    /// `SignatureDoesNotMatch`, or an error for an invalid payload hash declaration.
    pub(crate) fn verify(
        &self,
        claim: Claim<'_>,
        head: &Parts,
        query: &Query,
        known: Arc<Known>,
    ) -> Result<Authenticated> {
        let claim = match claim.signature {
            ClaimedSignature::Version4(claim) => claim,
            ClaimedSignature::Version2(claim) => return self.verify_version_2(&claim, head, query, known),
        };
        let payload_hash = payload::declared_hash(head, query, Some(claim.location))?;
        let signing_key = self.check_signature(&claim, head, query, &payload_hash, &known.credential)?;
        let signer = ChunkSigner::new(signing_key, claim.signed_at, &claim.scope, claim.signature);
        let payload = Payload::from_declared(&payload_hash, Some(signer), head)?;
        let presigned = claim.location != Location::Header;
        Ok(Authenticated { signature: Some(Signature::version_4(known, presigned, claim.signed_at)), payload })
    }

    /// Verifies the signature of a request whose body has already been read and has the hash `body_hash`.
    ///
    /// # Errors
    ///
    /// `SignatureDoesNotMatch`; `InvalidRequest` for a Version 2 signature, which does not cover the body.
    pub(crate) fn verify_whole(
        &self,
        claim: Claim<'_>,
        head: &Parts,
        query: &Query,
        body_hash: &str,
        known: Arc<Known>,
    ) -> Result<Signature> {
        let ClaimedSignature::Version4(claim) = claim.signature else { return Err(unsupported_version()) };
        self.check_signature(&claim, head, query, body_hash, &known.credential)?;
        let presigned = claim.location != Location::Header;
        Ok(Signature::version_4(known, presigned, claim.signed_at))
    }

    fn check_signature(
        &self,
        claim: &Version4,
        head: &Parts,
        query: &Query,
        payload_hash: &str,
        credential: &Credential,
    ) -> Result<SigningKey> {
        let signing_key = self.signing_keys.derive(credential, &claim.scope);
        let canonical = CanonicalRequest::new(head, query, &claim.signed_headers, payload_hash);
        let string_to_sign = canonical.string_to_sign(claim.signed_at, &claim.scope);
        if signing_key.verify(string_to_sign.as_bytes(), &claim.signature) {
            return Ok(signing_key);
        }
        let is_signed = |head: &Parts, order| {
            let canonical = CanonicalRequest::in_order(head, (query, order), &claim.signed_headers, payload_hash);
            signing_key.verify(canonical.string_to_sign(claim.signed_at, &claim.scope).as_bytes(), &claim.signature)
        };
        let is_signed_in_any_order =
            |sent: Parts| is_signed(&sent, ValueOrder::Sorted) || is_signed(&sent, ValueOrder::AsSent);
        if is_signed(head, ValueOrder::AsSent)
            || proxy::as_sent(head, &claim.signed_headers).into_iter().any(is_signed_in_any_order)
        {
            return Ok(signing_key);
        }
        Err(mismatch(claim, &string_to_sign, &canonical))
    }

    fn verify_version_2(
        &self,
        claim: &version_2::Claim<'_>,
        head: &Parts,
        query: &Query,
        known: Arc<Known>,
    ) -> Result<Authenticated> {
        let bucket = bucket_of_host(head, &self.domains);
        if !claim.is_signed_by(&known.credential.secret_key, head, query, bucket.as_deref()) {
            let text = claim.string_to_sign(head, query, bucket.as_deref());
            return Err(Error::new(ErrorCode::SignatureDoesNotMatch)
                .detail("AWSAccessKeyId", claim.access_key)
                .detail("StringToSign", String::from_utf8_lossy(&text)));
        }
        // A Version 2 signature does not cover the whole query, so `presigned` is false: no query parameter may count
        // as a header.
        let place =
            if head.headers.contains_key(http::header::AUTHORIZATION) { "REST-HEADER" } else { "REST-QUERY-STRING" };
        let signature = Signature { known, presigned: false, proof: Proof::Version2(place) };
        Ok(Authenticated { signature: Some(signature), payload: Payload::Unsigned })
    }

    fn require_version_2(&self) -> Result<()> {
        if self.version_2 == Version2::Accepted { Ok(()) } else { Err(unsupported_version()) }
    }

    fn check_time(&self, claim: &Version4) -> Result<()> {
        let now = self.clock.now();
        let skew_max = u64::try_from(SKEW_MAX.as_millis()).unwrap_or(u64::MAX);
        let too_early = now.0.saturating_add(skew_max) < claim.signed_at.0;
        match claim.location {
            Location::Header => {
                let too_late = claim.signed_at.0.saturating_add(skew_max) < now.0;
                if too_early || too_late {
                    return Err(Error::new(ErrorCode::RequestTimeTooSkewed)
                        .detail("RequestTime", timestamp::iso_8601_basic(claim.signed_at))
                        .detail("ServerTime", timestamp::iso_8601(now))
                        .detail("MaxAllowedSkewMilliseconds", skew_max.to_string()));
                }
            }
            Location::Query { .. } if too_early => {
                return Err(Error::with_message(ErrorCode::AccessDenied, "Request is not yet valid")
                    .detail("ServerTime", timestamp::iso_8601(now)));
            }
            Location::Query { expires } => {
                let expires_at =
                    claim.signed_at.0.saturating_add(u64::try_from(expires.as_millis()).unwrap_or(u64::MAX));
                if expires_at <= now.0 {
                    return Err(Error::with_message(ErrorCode::AccessDenied, "Request has expired")
                        .detail("X-Amz-Expires", expires.as_secs().to_string())
                        .detail("Expires", timestamp::iso_8601(UnixMillis(expires_at)))
                        .detail("ServerTime", timestamp::iso_8601(now)));
                }
            }
        }
        Ok(())
    }
}

/// Parses the unverified Version 4 signature of a request. Returns `None` for an anonymous request.
fn read_claim(head: &Parts, query: &Query) -> Result<Option<Version4>> {
    let header = authorization::header(head)?;
    let presigned = presigned::is_presigned(query);
    match header {
        Some(value) if presigned => Err(Error::invalid_argument(
            "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, Signature query string \
             parameter or the Authorization header should be specified",
            "Authorization",
            value,
        )),
        Some(value) => authorization::claim(value, head).map(Some),
        None if presigned => presigned::claim(query).map(Some),
        None => Ok(None),
    }
}

/// Returns the error for a signature version that this server does not accept.
fn unsupported_version() -> Error {
    Error::with_message(
        ErrorCode::InvalidRequest,
        "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.",
    )
}

/// Returns the authentication result of an anonymous request, with its declared payload protection.
///
/// # Errors
///
/// Fails if the payload hash declaration is invalid.
pub(crate) fn unsigned(head: &Parts, query: &Query) -> Result<Authenticated> {
    let payload_hash = payload::declared_hash(head, query, None)?;
    Ok(Authenticated { signature: None, payload: Payload::from_declared(&payload_hash, None, head)? })
}

/// Returns the session token from the headers.
fn token_header(head: &Parts) -> Result<Option<&str>> {
    let mut values = head.headers.get_all(SECURITY_TOKEN).iter();
    let Some(token) = values.next() else { return Ok(None) };
    let single = values.next().is_none();
    token.to_str().ok().filter(|_| single).map(Some).ok_or_else(|| ErrorCode::InvalidToken.into())
}

fn mismatch(claim: &Version4, string_to_sign: &str, canonical: &CanonicalRequest) -> Error {
    let spaced_hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(" ");
    Error::new(ErrorCode::SignatureDoesNotMatch)
        .detail("AWSAccessKeyId", claim.scope.access_key.clone())
        .detail("StringToSign", string_to_sign)
        .detail("SignatureProvided", claim.signature.clone())
        .detail("StringToSignBytes", spaced_hex(string_to_sign.as_bytes()))
        .detail("CanonicalRequest", String::from_utf8_lossy(canonical.as_bytes()))
        .detail("CanonicalRequestBytes", spaced_hex(canonical.as_bytes()))
}

#[cfg(test)]
pub(crate) mod tests;
