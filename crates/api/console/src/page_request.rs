//! [`PageRequest`]: the request context that is passed to page and form handlers.

use std::sync::Arc;

use admin_wire::permissions::Permissions;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::LOCATION;
use http::request::Parts;
use s3_wire::uri::Query;

use crate::api::Api;
use crate::console::{Browser, Config, Console};
use crate::failure::{Failure, Result};
use crate::session::Session;

/// A browser request.
pub(crate) struct PageRequest {
    pub(crate) console: Arc<Console>,
    pub(crate) browser: Browser,
    pub(crate) head: Parts,
    /// The query parameters, which name the subject of a page. Names are not in the path, because browsers would
    /// resolve `..` there.
    pub(crate) query: Query,
    pub(crate) form: Query,
    pub(crate) session: Option<Arc<Session>>,
    pub(crate) permissions: Permissions,
}

impl PageRequest {
    pub(crate) fn new(console: Arc<Console>, browser: Browser, head: Parts) -> Self {
        Self {
            console,
            browser,
            head,
            query: Query::default(),
            form: Query::default(),
            session: None,
            permissions: Permissions::default(),
        }
    }

    /// Returns a copy without the form, with which a response body can make API calls.
    pub(crate) fn detached(&self) -> Self {
        let blank = Self::new(self.console.clone(), self.browser.clone(), self.head.clone());
        Self { query: self.query.clone(), session: self.session.clone(), ..blank }
    }

    /// Returns the part of the request path after `/console/`.
    pub(crate) fn page(&self) -> &str {
        self.head.uri.path().strip_prefix("/console/").unwrap_or_default()
    }

    /// Returns the path and query of the request.
    pub(crate) fn here(&self) -> String {
        self.head.uri.path_and_query().map(ToString::to_string).unwrap_or_default()
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// Splits the `Host` header. The port may be empty.
    pub(crate) fn host_and_port(&self) -> (&str, &str) {
        let whole = self.header("host");
        whole.rsplit_once(':').filter(|_| !whole.ends_with(']')).unwrap_or((whole, ""))
    }

    /// Returns the console's origin as browsers serialize it.
    pub(crate) fn origin(&self) -> String {
        let (scheme, usual) = if self.browser.is_secure { ("https", ":443") } else { ("http", ":80") };
        format!("{scheme}://{}", self.header("host").trim_end_matches(usual))
    }

    /// Returns the S3 URL that the user should configure in S3 clients.
    pub(crate) fn s3_url(&self) -> String {
        let Config { public_url, s3_address, has_tls, .. } = &self.console.config;
        let (host, port) = (self.host_and_port().0, s3_address.port());
        match public_url {
            Some(url) => url.clone(),
            None if *has_tls => format!("https://{host}:{port}"),
            None if s3_address.ip().is_unspecified() => format!("http://{host}:{port}"),
            None => format!("http://{s3_address}"),
        }
    }

    /// Returns whether the console's script sent the request.
    pub(crate) fn is_scripted(&self) -> bool {
        self.head.headers.contains_key("x-console-token")
    }

    pub(crate) fn session(&self) -> Result<&Session> {
        self.session.as_deref().ok_or_else(|| Failure::new(StatusCode::UNAUTHORIZED, "Log in first."))
    }

    /// Returns an API client with the user's credentials.
    pub(crate) fn api(&self) -> Api<'_> {
        Api { request: self, keys: self.session.as_ref().map(|session| &session.keys) }
    }

    /// Returns a query parameter, or an empty string.
    pub(crate) fn parameter(&self, name: &str) -> &str {
        self.query.get(name).unwrap_or_default()
    }

    /// Returns a query parameter unless it is empty.
    pub(crate) fn given(&self, name: &str) -> Option<String> {
        self.query.get_non_empty(name).map(str::to_owned)
    }

    /// Returns a form field without surrounding whitespace.
    pub(crate) fn field(&self, name: &str) -> &str {
        self.form.get(name).unwrap_or_default().trim_start_matches('\u{feff}').trim()
    }

    /// Returns all form fields with this name, untrimmed.
    pub(crate) fn fields(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.form.pairs().iter().filter(move |(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    /// Returns a form field or query parameter, and fails if it is empty. The APIs would take an empty key to mean the
    /// bucket, and an empty user name to mean the caller.
    pub(crate) fn required(&self, name: &str) -> Result<&str> {
        let found = if self.form.has(name) { self.field(name) } else { self.parameter(name) };
        Some(found)
            .filter(|value| !value.is_empty())
            .ok_or_else(|| Failure::invalid(format!("The field “{name}” is required.")))
    }

    /// Parses a form field as an integer. Returns `None` if it is empty.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>> {
        let given = Some(self.field(name)).filter(|text| !text.is_empty());
        given
            .map(str::parse)
            .transpose()
            .map_err(|_| Failure::invalid(format!("The field “{name}” must be a whole number.")))
    }

    /// Fails with the prompt `question` until the form is resubmitted with the user's confirmation.
    pub(crate) fn confirm(&self, question: impl Into<String>) -> Result<()> {
        if self.form.has("confirmed") { Ok(()) } else { Err(Failure::new(StatusCode::PRECONDITION_REQUIRED, question)) }
    }

    /// Redirects the browser to `to`. The console's script gets a 204 and navigates itself, because `fetch` would
    /// follow a 303.
    pub(crate) fn redirect(&self, to: &str) -> Response {
        let status = if self.is_scripted() { StatusCode::NO_CONTENT } else { StatusCode::SEE_OTHER };
        (status, [(LOCATION, to)]).into_response()
    }

    /// Completes a change by redirecting to the same page, which shows `notice`.
    pub(crate) fn done(&self, notice: impl Into<String>) -> Result<Response> {
        self.done_at(&self.here(), notice)
    }

    /// Completes a change by redirecting to the page `to`, which shows `notice`.
    pub(crate) fn done_at(&self, to: &str, notice: impl Into<String>) -> Result<Response> {
        *self.session()?.notice.lock() = Some(notice.into());
        Ok(self.redirect(to))
    }
}
