//! Login through an OpenID Connect provider. The state of a pending login is stored only in a browser cookie.

use axum::response::Response;
use http::StatusCode;
use oidc::{Attempt, RelyingParty, Token};
use s3_wire::uri::{decode, encode};

use crate::failure::{Failure, Result};
use crate::guard::Cookie;
use crate::page_request::PageRequest;

/// The cookie of a pending OIDC login. It holds the PKCE verifier and the redirect target, separated by a dot.
const ATTEMPT: Cookie = Cookie("oidc");

pub(crate) async fn begin(request: &PageRequest) -> Result<Response> {
    let verifier = request.console.random_token();
    let attempt = Attempt { verifier: &verifier, redirect_uri: &redirect_uri(request) };
    let address = provider(request)?.authorization_url(&attempt).await?;
    let cookie = format!("{verifier}.{}", encode(super::next(request.parameter("next"))));
    Ok(ATTEMPT.write(request, &cookie, request.redirect(&address)))
}

pub(crate) async fn finish(request: &PageRequest) -> Result<Response> {
    let begun = ATTEMPT.read(request).and_then(|cookie| cookie.split_once('.'));
    let (verifier, next) = begun.ok_or_else(|| Failure::invalid("This login was not started in this browser."))?;
    if let Some(error) = request.query.get("error") {
        return Err(Failure::new(StatusCode::FORBIDDEN, format!("The identity provider rejected the login: {error}")));
    }
    let attempt = Attempt { verifier, redirect_uri: &redirect_uri(request) };
    let tokens = provider(request)?.redeem(&attempt, request.parameter("state"), request.required("code")?).await?;
    let mut parameters = vec![("WebIdentityToken", tokens.id.as_str())];
    parameters.extend(tokens.access.as_deref().map(|token| ("WebIdentityAccessToken", token)));
    let keys = super::temporary(request, "AssumeRoleWithWebIdentity", &parameters).await?;
    let claims = Token::parse(&tokens.id)?.claims;
    let name = ["preferred_username", "email", "sub"].into_iter().find_map(|claim| claims.text(claim));
    Ok(ATTEMPT.write(request, "", super::begin(request, keys, name, &decode(next)?).await?))
}

fn provider(request: &PageRequest) -> Result<&RelyingParty> {
    let configured = request.console.config.oidc.as_deref();
    configured.ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, "No identity provider is configured."))
}

fn redirect_uri(request: &PageRequest) -> String {
    format!("{}/console/oidc/callback", request.origin())
}
