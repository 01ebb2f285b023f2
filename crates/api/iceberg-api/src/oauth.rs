//! `oauth/tokens`: issues bearer tokens for client credentials (RFC 6749 §4.4) and by token exchange (RFC 8693).

use axum::body::Body;
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};
use identity::delegation::Delegator;
use s3::ErrorCode;
use s3::entrance::{Exchange, refused, single};
use s3_wire::uri::{self, Query};
use serde_json::json;
use subtle::ConstantTimeEq;
use tables::{Error, Result};

use crate::{IcebergApi, login, routes};

const OPERATION: &str = "GetCatalogToken";
const EXCHANGE: &str = "urn:ietf:params:oauth:grant-type:token-exchange";

/// The maximum size of the form, in bytes.
const FORM_SIZE_MAX: usize = 32 * 1024;

/// An error with its OAuth code.
struct Refusal(&'static str, Error);

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self(if error.status() == StatusCode::UNAUTHORIZED { "invalid_client" } else { "invalid_request" }, error)
    }
}

impl From<s3::Error> for Refusal {
    fn from(error: s3::Error) -> Self {
        Error::from(error).into()
    }
}

/// Handles a token request. The client's errors have the format of OAuth.
pub(super) async fn handle(api: &IcebergApi, exchange: &mut Exchange<'_>, body: Body) -> Result<Response> {
    exchange.log_operation(OPERATION, None);
    let (status, document) = match issue(api, exchange, body).await {
        Ok(document) => (StatusCode::OK, document),
        Err(Refusal(_, error)) if error.status().is_server_error() => return Err(error),
        Err(Refusal(code, error)) => {
            exchange.log_error(code);
            let status = if code == "invalid_client" { StatusCode::UNAUTHORIZED } else { StatusCode::BAD_REQUEST };
            (status, json!({ "error": code, "error_description": error.to_string() }))
        }
    };
    let mut response = routes::json(status, document.to_string().into());
    if status == StatusCode::UNAUTHORIZED && matches!(login::authorization(exchange.head, "Basic"), Ok(Some(_))) {
        // The challenge must have the scheme that the client has used (RFC 6749, section 5.2).
        response
            .headers_mut()
            .insert(http::header::WWW_AUTHENTICATE, HeaderValue::from_static(r#"Basic realm="catalog""#));
    }
    Ok(response)
}

async fn issue(api: &IcebergApi, exchange: &mut Exchange<'_>, body: Body) -> Result<serde_json::Value, Refusal> {
    let head = exchange.head;
    if head.method != Method::POST {
        return Err(invalid("a token request must be a POST").into());
    }
    let is_listed = single(&head.headers, "host")?.is_some_and(|host| exchange.config.plain_hosts.contains(host));
    if !exchange.remote.is_secure && !is_listed && !is_local(head)? {
        let message = "tokens are issued only over TLS or on a loopback address; sign the requests instead, or start \
                       the server with --tls-self-signed HOST or --plain-http-host HOST";
        return Err(invalid(message).into());
    }
    let body = exchange.read_anonymous(body, FORM_SIZE_MAX).await?;
    let form = str::from_utf8(&body)
        .ok()
        .and_then(|text| Query::parse(text).ok())
        .ok_or_else(|| invalid("the body is not a form"))?;
    let client = authenticate_client(exchange, &form).await?;
    let delegator = match form.get_single("grant_type").ok_or_else(|| invalid("grant_type is missing or repeated"))? {
        "client_credentials" => client.ok_or_else(bad_client)?,
        EXCHANGE => {
            let subject =
                form.get_single("subject_token").ok_or_else(|| invalid("subject_token is missing or repeated"))?;
            renew(api, exchange, subject, client).await.map_err(|error| Refusal("invalid_grant", error))?
        }
        _ => return Err(Refusal("unsupported_grant_type", invalid("use client_credentials or token exchange"))),
    };
    let caller = exchange.log_operation(OPERATION, Some(&delegator));
    exchange.admit_login(&caller).await?;
    let (token, expires) = exchange.keys.create_tokens().await?.issue_bearer(&delegator);
    Ok(json!({
        "access_token": token,
        "token_type": "bearer",
        "issued_token_type": "urn:ietf:params:oauth:token-type:access_token",
        "expires_in": expires.0.saturating_sub(api.env.clock.now().0).div_ceil(1000),
    }))
}

/// Returns whether the client has addressed its own machine. The peer's address does not show this behind a container's
/// published port. A client that forges the host exposes only its own secret, but a proxy may replace it unnoticed.
fn is_local(head: &Parts) -> Result<bool> {
    let is_of_proxy =
        |name: &str| name.starts_with("x-forwarded-") || matches!(name, "forwarded" | "via" | "x-real-ip");
    let is_proxied = head.headers.keys().any(|name| is_of_proxy(name.as_str()));
    Ok(!is_proxied && single(&head.headers, "host")?.is_some_and(https::is_loopback))
}

/// Verifies the access key and secret in the `Authorization` header or in the form, if there are any.
async fn authenticate_client(exchange: &Exchange<'_>, form: &Query) -> Result<Option<Delegator>> {
    let decode = |text| String::from_utf8(STANDARD.decode(text).ok()?).ok();
    let basic =
        login::authorization(exchange.head, "Basic")?.map(|text| decode(text).ok_or_else(bad_client)).transpose()?;
    let (key, secret) = match (&basic, form.get("client_secret")) {
        (Some(pair), _) => pair.split_once(':').ok_or_else(bad_client)?,
        (None, Some(secret)) => (form.get_single("client_id").ok_or_else(bad_client)?, secret),
        (None, None) => return Ok(None),
    };
    // RFC 6749 percent-encodes both parts of the header. Iceberg's clients do not.
    let unescaped = |text: &str| uri::decode(text).ok().filter(|_| basic.is_some()).unwrap_or_else(|| text.to_owned());
    let found = match exchange.keys.find(&unescaped(key), None).await {
        Err(error) if error.code() == ErrorCode::InvalidAccessKeyId => return Err(bad_client()),
        found => found.map_err(refused)?,
    };
    let own = found.known.credential.secret_key.expose().as_bytes();
    if !bool::from(own.ct_eq(secret.as_bytes()) | own.ct_eq(unescaped(secret).as_bytes())) {
        return Err(bad_client());
    }
    exchange.note_use(&found.known);
    Ok(Some(Delegator { found, session_token: None }))
}

/// Returns the caller of the token `subject`. Java renews an expired token by adding the credentials of its client.
async fn renew(
    api: &IcebergApi,
    exchange: &Exchange<'_>,
    subject: &str,
    client: Option<Delegator>,
) -> Result<Delegator> {
    if let Some(client) = client
        && let Ok(tokens) = exchange.keys.open_tokens().await
        && tokens.key_of_bearer(subject).as_deref() == Some(client.found.known.credential.access_key.as_str())
    {
        return Ok(client);
    }
    login::find_bearer(api, exchange, subject).await
}

fn invalid(message: &str) -> Error {
    Error::Invalid(message.to_owned())
}

fn bad_client() -> Error {
    Error::Unauthenticated("the client ID and secret must be an active access key and its secret key".to_owned())
}
