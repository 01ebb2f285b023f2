//! Login and logout. Every login method results in credentials that STS accepts.

pub(crate) mod oidc;
pub(crate) mod terminal;

use std::sync::Arc;

use axum::response::Response;
use http::StatusCode;
use maud::{Html, html};
use s3_client::Keys;
use s3_wire::xml::Element;

use crate::api::{Api, Parameters, Xml};
use crate::failure::{Failure, Result};
use crate::guard::{self, Cookie};
use crate::page_request::PageRequest;
use crate::permissions::folders::start_page;
use crate::session::Session;
use crate::view::{Page, url};

const SESSION: Cookie = Cookie("session");
/// The cookie with the CSRF token of the login form, which has no session yet.
const FORM: Cookie = Cookie("login");
/// Maximum size of the redirect target after a login, in bytes. It must fit into a cookie.
const NEXT_SIZE_MAX: usize = 2000;

/// Returns the session of the request's cookie. The login pages never have a session.
pub(crate) fn session(request: &PageRequest) -> Option<Arc<Session>> {
    let cookie = SESSION.read(request).filter(|_| !matches!(request.page(), "login" | "oidc" | "oidc/callback"))?;
    request.console.sessions.find(cookie, request.console.env.clock.monotonic())
}

pub(crate) fn show(request: &PageRequest) -> Response {
    let token = FORM.read(request).map_or_else(|| request.console.random_token(), str::to_owned);
    let config = &request.console.config;
    let by_key = form(&token, "key", ["Access key", "Secret key", "Log in"]);
    let body = html! {
        section.card {
            @if config.oidc.is_some() {
                a.button.primary href=(url("oidc", &[("next", next(request.parameter("next")))])) {
                    "Log in with single sign-on"
                }
            }
            @if config.has_ldap { (form(&token, "ldap", ["User name", "Password", "Log in with LDAP"])) }
            @if config.oidc.is_some() || config.has_ldap {
                details { summary { "Use an access key" } (by_key) }
            } @else {
                (by_key)
                p.hint { "The server prints the root credentials when it first starts." }
            }
        }
    };
    FORM.write(request, &token, Page::new(request, "Log in").render(body))
}

fn form(token: &str, way: &str, [name, secret, submit]: [&str; 3]) -> Html {
    html! {
        form method="post" {
            input type="hidden" name="token" value=(token);
            label { (name) input name="name" required autocomplete="username" autocapitalize="off" spellcheck="false"; }
            label { (secret) input name="secret" type="password" required autocomplete="current-password"; }
            button.primary name="do" value=(way) { (submit) }
        }
    }
}

pub(crate) async fn submit(request: &PageRequest) -> Result<Response> {
    guard::check_change(request, FORM.read(request).unwrap_or_default())?;
    let (name, secret) = (request.required("name")?, request.form.get("secret").unwrap_or_default());
    if request.field("do") == "ldap" {
        let keys =
            temporary(request, "AssumeRoleWithLDAPIdentity", &[("LDAPUsername", name), ("LDAPPassword", secret)])
                .await?;
        return begin(request, keys, Some(name), request.parameter("next")).await;
    }
    let wrong = || Failure::new(StatusCode::FORBIDDEN, "The access key or the secret key is wrong.");
    // Validate the access key first, because the request signer panics on characters that are invalid in a header.
    iam::AccessKey::parse(name).map_err(|_| wrong())?;
    let keys = Keys { access_key: name.to_owned(), secret_key: secret.to_owned(), session_token: None };
    let begun = begin(request, keys, None, request.parameter("next")).await;
    begun.map_err(|failure| if failure.status.is_client_error() { wrong() } else { failure })
}

/// Calls an STS action and returns the temporary credentials that it issues.
async fn temporary(request: &PageRequest, action: &str, parameters: Parameters<'_>) -> Result<Keys> {
    let response: Element = request.api().iam(action, parameters).await?;
    let text = |name| response.at(&format!("*/Credentials/{name}")).to_owned();
    Ok(Keys {
        access_key: text("AccessKeyId"),
        secret_key: text("SecretAccessKey"),
        session_token: Some(text("SessionToken")),
    })
}

/// Validates the credentials, starts a session and redirects to `wanted`. A key for one bucket gets that bucket in
/// place of the overview.
async fn begin(request: &PageRequest, keys: Keys, name: Option<&str>, wanted: &str) -> Result<Response> {
    let (api, console) = (Api { request, keys: Some(&keys) }, &request.console);
    let arn = api.iam("GetCallerIdentity", &[]).await?.at("*/Arn").to_owned();
    let name = name.or_else(|| arn.rsplit([':', '/']).next()).unwrap_or_default().to_owned();
    // The login must also succeed while the buckets cannot be read.
    let start = if next(wanted) == "/console/" { start_page(api).await.unwrap_or_default() } else { None };
    let session = Session { keys, arn, name, token: console.random_token(), notice: None.into() };
    let cookie = console.random_token();
    console.sessions.end(SESSION.read(request).unwrap_or_default());
    console.sessions.begin(&cookie, session, console.env.clock.monotonic());
    Ok(SESSION.write(request, &cookie, request.redirect(start.as_deref().unwrap_or(next(wanted)))))
}

/// Returns `wanted` if it is a console page, and the overview page otherwise.
fn next(wanted: &str) -> &str {
    let is_plain = wanted.len() <= NEXT_SIZE_MAX && wanted.bytes().all(|byte| byte.is_ascii_graphic());
    if is_plain && wanted.starts_with("/console/") { wanted } else { "/console/" }
}

pub(crate) async fn log_out(request: &PageRequest) -> Result<Response> {
    request.console.sessions.end(SESSION.read(request).unwrap_or_default());
    Ok(SESSION.write(request, "", request.redirect("/console/login")))
}
