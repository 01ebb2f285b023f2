//! The server side of `stonecrop login`. The terminal shows a URL and a code, the user enters the code at that URL, and
//! the terminal polls for temporary credentials. As in RFC 8628, the browser may be on another machine.

use std::collections::VecDeque;
use std::time::Duration;

use admin_wire::console::{Grant, TerminalLogin};
use axum::Json;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use maud::html;
use parking_lot::Mutex;

use crate::failure::{Failure, Result};
use crate::page_request::PageRequest;
use crate::view::{Page, form};

/// How long the credentials granted to `stonecrop login` are kept until the terminal collects them. `COUNT_MAX` limits
/// the number of such grants.
const WAIT_MAX: Duration = Duration::from_secs(60);
const COUNT_MAX: usize = 256;

/// The credentials that terminals have not collected yet, each with its request id and its monotonic expiry time.
#[derive(Default)]
pub(crate) struct Grants(Mutex<VecDeque<(String, Duration, Grant)>>);

pub(crate) async fn show(request: &PageRequest) -> Result<Response> {
    let fields = html! {
        p {
            "A terminal requests your permissions for up to an hour. Continue only if you have just run "
            code { "stonecrop login" } " yourself. Never enter a code that someone else sent you."
        }
        (form::required("Code from your terminal", "code", ""))
        (form::primary("allow", "Allow"))
    };
    Ok(Page::new(request, "Log in a terminal").render(html! { section.card.narrow { (form::post(request, fields)) } }))
}

pub(crate) async fn allow(request: &PageRequest) -> Result<Response> {
    let login = request.parameter("request");
    if !request.field("code").eq_ignore_ascii_case(&TerminalLogin::code_of(login)) {
        return Err(Failure::invalid("The code does not match the code shown in the terminal."));
    }
    let keys = match request.session()?.keys.clone() {
        // Temporary credentials are passed on unchanged. GetCallerIdentity only checks that they have not expired.
        own if own.session_token.is_some() => request.api().iam("GetCallerIdentity", &[]).await.map(|_| own)?,
        _ => super::temporary(request, "GetSessionToken", &[("DurationSeconds", "3600")]).await?,
    };
    let grant = Grant {
        endpoint: request.s3_url(),
        region: request.console.config.region.clone(),
        access_key: keys.access_key,
        secret_key: keys.secret_key,
        session_token: keys.session_token.unwrap_or_default(),
    };
    let mut grants = request.console.grants.0.lock();
    grants.push_front((login.to_owned(), request.console.env.clock.monotonic() + WAIT_MAX, grant));
    grants.truncate(COUNT_MAX);
    request.done_at("/console/", "The terminal is logged in.")
}

pub(crate) fn collect(request: &PageRequest) -> Result<Response> {
    let login = TerminalLogin { secret: request.required("secret")?.to_owned() }.request();
    let (mut grants, now) = (request.console.grants.0.lock(), request.console.env.clock.monotonic());
    grants.retain(|(_, end, _)| now < *end);
    let found = grants.iter().position(|(own, ..)| *own == login).and_then(|index| grants.remove(index));
    Ok(found.map_or(StatusCode::NO_CONTENT.into_response(), |(.., grant)| Json(grant).into_response()))
}
