//! Login through an OpenID Connect provider. The state of a pending login is stored only in a browser cookie.

use axum::response::Response;
use http::StatusCode;
use oidc::{Attempt, RelyingParty, Token};
use s3_wire::uri::{decode, encode};

use crate::failure::{Failure, Result};
use crate::guard::Cookie;
use crate::visit::Visit;

/// Holds the PKCE verifier and the redirect target, separated by a dot.
const ATTEMPT: Cookie = Cookie("oidc");

pub(crate) async fn begin(visit: &Visit) -> Result<Response> {
    let verifier = visit.console.random_token();
    let attempt = Attempt { verifier: &verifier, redirect_uri: &redirect_uri(visit) };
    let address = provider(visit)?.authorization_url(&attempt).await?;
    let cookie = format!("{verifier}.{}", encode(super::next(visit.parameter("next"))));
    Ok(ATTEMPT.write(visit, &cookie, visit.redirect(&address)))
}

pub(crate) async fn finish(visit: &Visit) -> Result<Response> {
    let begun = ATTEMPT.read(visit).and_then(|cookie| cookie.split_once('.'));
    let (verifier, next) = begun.ok_or_else(|| Failure::invalid("This login was not started in this browser."))?;
    if let Some(error) = visit.query.get("error") {
        return Err(Failure::new(StatusCode::FORBIDDEN, format!("The identity provider rejected the login: {error}")));
    }
    let attempt = Attempt { verifier, redirect_uri: &redirect_uri(visit) };
    let token = provider(visit)?.redeem(&attempt, visit.parameter("state"), visit.required("code")?).await?;
    let keys = super::temporary(visit, "AssumeRoleWithWebIdentity", &[("WebIdentityToken", &token)]).await?;
    let claims = Token::parse(&token)?.claims;
    let name = ["preferred_username", "email", "sub"].into_iter().find_map(|claim| claims.text(claim));
    Ok(ATTEMPT.write(visit, "", super::begin(visit, keys, name, &decode(next)?).await?))
}

fn provider(visit: &Visit) -> Result<&RelyingParty> {
    let configured = visit.console.config.oidc.as_deref();
    configured.ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, "No identity provider is configured."))
}

fn redirect_uri(visit: &Visit) -> String {
    format!("{}/console/oidc/callback", visit.origin())
}
