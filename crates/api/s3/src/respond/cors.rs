//! CORS: preflight (OPTIONS) requests, and the response headers for cross-origin requests.

use bucket_config::{Allowed, CorsRequest};
use http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_METHOD,
    ORIGIN, VARY,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};

use crate::authorize::Authorizer;
use crate::error::{Error, ErrorCode, Result};
use crate::protocol::{Response, Target, response};
use crate::request::{RequestContext, Settings};

/// Responds to a preflight request. It has no credentials, so only the bucket's CORS rules apply. Without
/// rules, the origins of the server do.
///
/// # Errors
///
/// `BadRequest` for an incomplete request, `AccessForbidden` if no rule matches.
pub(crate) async fn preflight(
    authorizer: &Authorizer,
    head: &Parts,
    target: &Target,
    context: &RequestContext,
) -> Result<Response> {
    if !head.headers.contains_key(ORIGIN) {
        return Err(ErrorCode::BadRequest.into());
    }
    if !head.headers.contains_key(ACCESS_CONTROL_REQUEST_METHOD) {
        return Err(Error::with_message(ErrorCode::BadRequest, "Invalid Access-Control-Request-Method: null"));
    }
    let request = CorsRequest::of(&head.headers, &head.method).ok_or(ErrorCode::BadRequest)?;
    let allowed = match allowed_by_bucket(authorizer, target, context, &request).await? {
        Ok(allowed) => allowed,
        Err(no_rules) => request.allowed_from(&authorizer.config.cors_origins).ok_or(no_rules)?,
    };
    Ok(permission(&request, &allowed))
}

/// Builds the response to a preflight request that is allowed.
pub(crate) fn permission(request: &CorsRequest<'_>, allowed: &Allowed) -> Response {
    let mut response = response::empty(StatusCode::OK);
    if !request.headers.is_empty() {
        set(response.headers_mut(), ACCESS_CONTROL_ALLOW_HEADERS, &request.headers.join(", ").to_ascii_lowercase());
    }
    write(response.headers_mut(), allowed);
    response
}

/// Evaluates the CORS rules of the addressed bucket. The inner error means that there are none.
async fn allowed_by_bucket(
    authorizer: &Authorizer,
    target: &Target,
    context: &RequestContext,
    request: &CorsRequest<'_>,
) -> Result<Result<Allowed>> {
    let Some(bucket) = target.bucket() else { return Ok(Err(ErrorCode::AccessForbidden.into())) };
    let access = match authorizer.bucket_access(bucket).await {
        Err(error) if error.code() == ErrorCode::NoSuchBucket => {
            return Ok(Err(Error::with_message(ErrorCode::AccessForbidden, "CORSResponse: Bucket not found")));
        }
        access => access?,
    };
    context.bucket(&access);
    let Some(cors) = &access.settings.cors else { return Ok(Err(ErrorCode::AccessForbidden.into())) };
    cors.allow(request).map(Ok).ok_or_else(|| {
        let message = "CORSResponse: This CORS request is not allowed. This is usually because the evalution of \
                       Origin, request method / Access-Control-Request-Method or Access-Control-Request-Headers are \
                       not whitelisted by the resource's CORS spec.";
        Error::with_message(ErrorCode::AccessForbidden, message)
    })
}

/// Adds the CORS headers to a `response` if the request is allowed. `settings` are those of its bucket, if it has one.
pub(crate) fn allow_cors(
    authorizer: &Authorizer,
    (method, sent): (&Method, &HeaderMap),
    settings: Option<&Settings>,
    response: &mut HeaderMap,
) {
    let Some(request) = CorsRequest::of(sent, method) else { return };
    let allowed = match settings.and_then(|settings| settings.cors.as_ref()) {
        Some(cors) => cors.allow(&request),
        // Each header is named, because a browser does not treat `*` as a wildcard in a request with credentials.
        None => request.allowed_from(&authorizer.config.cors_origins).map(|allowed| Allowed {
            exposed: Some(Vec::from_iter(response.keys().map(HeaderName::as_str)).join(", ")),
            ..allowed
        }),
    };
    if let Some(allowed) = allowed {
        write(response, &allowed);
    }
}

/// Writes the CORS response headers.
fn write(headers: &mut HeaderMap, allowed: &Allowed) {
    set(headers, ACCESS_CONTROL_ALLOW_ORIGIN, &allowed.origin);
    set(headers, ACCESS_CONTROL_ALLOW_METHODS, &allowed.methods);
    if let Some(exposed) = &allowed.exposed {
        set(headers, ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    }
    if let Some(seconds) = allowed.max_age_seconds {
        headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from(seconds));
    }
    // Allow credentials only for a specific origin, because CORS forbids them together with a wildcard origin.
    if allowed.origin != "*" {
        headers.insert(ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
    let vary = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method";
    headers.insert(VARY, HeaderValue::from_static(vary));
}

/// Sets a header that echoes a value from the client, which is ASCII.
fn set(headers: &mut HeaderMap, name: HeaderName, value: &str) {
    if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
        headers.insert(name, value);
    }
}
