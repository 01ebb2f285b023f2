//! Request signing (AWS Signature Version 4), in headers or in the query of a presigned URL.

use std::time::{Duration, UNIX_EPOCH};

use aws_sigv4::http_request::{
    PayloadChecksumKind, PercentEncodingMode, SignableBody, SignableRequest, SignatureLocation, SigningSettings,
    UriPathNormalizationMode, sign,
};
use aws_sigv4::sign::v4;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use env::UnixMillis;
use http::{HeaderMap, HeaderName, Method, Request};
use http_body_util::Full;
use md5::{Digest, Md5};

use crate::route::Route;
use crate::{Endpoint, Error, Result};

/// How much of a request its signature covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cover {
    /// The signature covers only the request head (`UNSIGNED-PAYLOAD`), because hashing large bodies costs more than
    /// sending them.
    Head,
    /// The signature covers the request head and the body.
    Body,
    /// The signature covers the request head and a body with this SHA-256.
    Digest([u8; 32]),
    /// The signature covers the request head and the body, and is for the service `iam`.
    IamCall,
    /// The signature covers the request head and the body, and is for the service `sts`.
    StsCall,
}

/// A request before it is signed.
#[derive(Clone, Debug)]
pub struct Call {
    /// The HTTP method.
    pub method: Method,
    /// The path and query of the request, escaped.
    pub path: String,
    /// The headers other than `Host`. All of them are signed.
    pub headers: HeaderMap,
    /// The request body, which is empty if there is none.
    pub body: Bytes,
    /// How much of the request is signed when a connection pool sends it.
    pub cover: Cover,
    /// Whether the response may be encoded with gzip.
    pub accepts_gzip: bool,
    /// Whether the body is delayed, so that the server can refuse the request first (`Expect: 100-continue`).
    pub delays_body: bool,
}

impl Call {
    /// Creates a request without extra headers or a body.
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self {
            method,
            path: path.into(),
            headers: HeaderMap::new(),
            body: Bytes::new(),
            cover: Cover::Head,
            accepts_gzip: false,
            delays_body: false,
        }
    }

    /// Returns the bucket of an S3 request. It is empty for ListBuckets, and for the admin, IAM and STS APIs.
    pub(crate) fn bucket(&self) -> &str {
        let path = self.path.strip_prefix('/').filter(|_| self.cover == Cover::Head);
        path.and_then(|path| path.split(['/', '?']).next()).unwrap_or_default()
    }

    /// Returns whether this is GetObject or HeadObject.
    pub(crate) fn reads_object(&self) -> bool {
        let (path, query) = self.path.split_once('?').unwrap_or((&self.path, ""));
        let has_key = !self.bucket().is_empty() && self.bucket().len() + "//".len() < path.len();
        let selects_data =
            |parameter: &str| parameter.starts_with("versionId=") || parameter.starts_with("partNumber=");
        matches!(self.method, Method::GET | Method::HEAD) && has_key && query.split_terminator('&').all(selects_data)
    }

    /// Creates an IAM API request with the URL-encoded parameters in `form`.
    pub fn of_iam(form: String) -> Result<Self> {
        let call = Self { cover: Cover::IamCall, ..Self::new(Method::POST, "/").with_body(form) };
        call.with_header("content-type", "application/x-www-form-urlencoded")
    }

    /// Sets the body.
    pub fn with_body(self, body: impl Into<Bytes>) -> Self {
        Self { body: body.into(), ..self }
    }

    /// Sets the body and its `Content-MD5`, which servers require for most XML documents.
    pub fn with_document(self, body: impl Into<Bytes>) -> Result<Self> {
        let body = body.into();
        Ok(self.with_header("content-md5", &STANDARD.encode(Md5::digest(&body)))?.with_body(body))
    }

    /// Adds a header.
    ///
    /// # Errors
    ///
    /// [`Error::Request`] if `value` is not a valid header value.
    pub fn with_header(mut self, name: &str, value: &str) -> Result<Self> {
        let name = HeaderName::try_from(name).map_err(http::Error::from)?;
        self.headers.insert(name, value.as_bytes().try_into().map_err(http::Error::from)?);
        Ok(self)
    }
}

impl Endpoint {
    /// Signs `request` at time `now` and returns its head, for callers that deliver the request themselves.
    ///
    /// # Errors
    ///
    /// [`Error::Sign`] or [`Error::Request`] if the request cannot be represented in HTTP.
    pub fn sign(&self, request: Request<Bytes>, cover: Cover, now: UnixMillis) -> Result<Request<()>> {
        let (head, body) = request.into_parts();
        let call = Call { headers: head.headers, ..Call::new(head.method, head.uri.to_string()).with_body(body) };
        Ok(self.signed(&call, cover, now)?.map(drop))
    }

    /// Builds the HTTP request for `call`, signed at time `now`.
    pub(crate) fn signed(&self, call: &Call, cover: Cover, now: UnixMillis) -> Result<Request<Full<Bytes>>> {
        self.signed_for(&Call { cover, ..call.clone() }, &self.direct_route(call), now)
    }

    /// Builds the HTTP request for `call` on `route`, signed at time `now`.
    pub(crate) fn signed_for(&self, call: &Call, route: &Route, now: UnixMillis) -> Result<Request<Full<Bytes>>> {
        let call = &*self.access.applied_to(call);
        let mut request = Request::builder().method(call.method.clone()).uri(&route.path);
        let headers = request.headers_mut();
        if let Some(headers) = headers {
            headers.insert("host", route.host().parse().map_err(http::Error::from)?);
            headers.extend(self.headers.clone());
            headers.extend(call.headers.clone());
            // Servers require `Content-Length` even for an empty body.
            if call.method == Method::PUT || call.method == Method::POST {
                headers.insert("content-length", call.body.len().into());
            }
        }
        let mut request = request.body(Full::new(call.body.clone()))?;
        let mut settings = SigningSettings::default();
        settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
        self.apply(call, route, now, settings, &mut request)?;
        Ok(request)
    }

    /// Returns a presigned URL for `call`, which expires `valid` after `now`.
    ///
    /// # Errors
    ///
    /// [`Error::Sign`] without credentials.
    pub(crate) fn presign(&self, call: &Call, valid: Duration, now: UnixMillis) -> Result<String> {
        if self.current_credentials().is_none() {
            return Err(Error::Sign { reason: "no credentials are configured".to_owned() });
        }
        let route = self.route(call)?;
        let mut request = Request::builder().method(call.method.clone()).uri(&route.path).body(Full::default())?;
        let mut settings = SigningSettings::default();
        settings.signature_location = SignatureLocation::QueryParams;
        settings.expires_in = Some(valid);
        self.apply(call, &route, now, settings, &mut request)?;
        Ok(format!("{}://{}{}", route.server.scheme_str().unwrap_or_default(), route.host(), request.uri()))
    }

    fn apply(
        &self,
        call: &Call,
        route: &Route,
        now: UnixMillis,
        mut settings: SigningSettings,
        request: &mut Request<Full<Bytes>>,
    ) -> Result<()> {
        let Some(credentials) = self.current_credentials() else { return Ok(()) };
        // The signer panics if it cannot put these values into a header.
        let sent = [credentials.access_key_id(), credentials.session_token().unwrap_or_default(), &route.region];
        if sent.iter().any(|text| text.contains(char::is_control)) {
            let reason = "the access key, the session token or the region contains a control character".to_owned();
            return Err(Error::Sign { reason });
        }
        let now = self.skew.as_ref().map_or(now, |skew| skew.applied_to(now));
        let sign_error = |error: &dyn std::fmt::Display| Error::Sign { reason: error.to_string() };
        // The holder of a presigned URL does not send the endpoint's headers.
        let common = settings.expires_in.is_none().then_some(&self.headers);
        settings.percent_encoding_mode = PercentEncodingMode::Single;
        settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
        let identity = credentials.into();
        let parameters = v4::SigningParams::builder()
            .identity(&identity)
            .region(&route.region)
            .name(match call.cover {
                Cover::Head | Cover::Body | Cover::Digest(_) => "s3",
                Cover::IamCall => "iam",
                Cover::StsCall => "sts",
            })
            .time(UNIX_EPOCH + Duration::from_millis(now.0))
            .settings(settings)
            .build()
            .map_err(|error| sign_error(&error))?
            .into();
        let authority = route.host();
        // The scheme is not signed. It is only needed to form a valid URL.
        let mut url = format!("http://{authority}{}", route.path);
        // The admin API verifies the signature of the decoded path, also if a name in it has an escaped slash.
        if route.path.starts_with("/admin/v") {
            url = url.replace("%2F", "/");
        }
        let own = call
            .headers
            .iter()
            .chain(common.into_iter().flatten())
            .filter_map(|(name, value)| Some((name.as_str(), str::from_utf8(value.as_bytes()).ok()?)));
        let headers = std::iter::once(("host", authority)).chain(own);
        let body = match call.cover {
            Cover::Head => SignableBody::UnsignedPayload,
            Cover::Digest(digest) => SignableBody::Precomputed(digest.map(|byte| format!("{byte:02x}")).concat()),
            Cover::Body | Cover::IamCall | Cover::StsCall => SignableBody::Bytes(&call.body),
        };
        let signable =
            SignableRequest::new(call.method.as_str(), &url, headers, body).map_err(|error| sign_error(&error))?;
        let (instructions, _) = sign(signable, &parameters).map_err(|error| sign_error(&error))?.into_parts();
        instructions.apply_to_request_http1x(request);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_names_its_credentials_and_its_end() {
        let endpoint = Endpoint::new("http://127.0.0.1:9000", "us-east-1", "KEY", "SECRET").unwrap();
        let call = Call::new(Method::GET, "/photos/a%20b.jpg");
        let presigned_url =
            endpoint.presign(&call, Duration::from_secs(86_400), UnixMillis(1_369_353_600_000)).unwrap();
        assert!(presigned_url.starts_with("http://127.0.0.1:9000/photos/a%20b.jpg?"), "{presigned_url}");
        for part in ["X-Amz-Credential=KEY%2F20130524%2Fus-east-1%2Fs3%2Faws4_request", "X-Amz-Expires=86400"] {
            assert!(presigned_url.contains(part), "{presigned_url}");
        }
        let anonymous = Endpoint::anonymous("http://127.0.0.1:9000", "us-east-1").unwrap();
        assert!(anonymous.presign(&call, Duration::from_secs(1), UnixMillis(0)).is_err());
        assert!(anonymous.signed(&call, Cover::Head, UnixMillis(0)).unwrap().headers().get("authorization").is_none());
    }

    #[test]
    fn all_headers_are_signed_and_the_token_is_sent() {
        let endpoint = Endpoint::new("http://127.0.0.1:9000", "us-east-1", "KEY", "SECRET").unwrap();
        let call = Call::new(Method::PUT, "/photos/a").with_header("content-type", "image/jpeg").unwrap();
        let keys =
            crate::Keys { access_key: "KEY".into(), secret_key: "SECRET".into(), session_token: Some("TOKEN".into()) };
        let request = endpoint.with_keys(keys).signed(&call, Cover::Head, UnixMillis(0)).unwrap();
        let authorization = request.headers()["authorization"].to_str().unwrap();
        assert!(authorization.contains("SignedHeaders=content-type;host;"), "{authorization}");
        assert_eq!(request.headers()["x-amz-security-token"], "TOKEN");
        assert_eq!(request.headers()["x-amz-content-sha256"], "UNSIGNED-PAYLOAD");
    }
}
