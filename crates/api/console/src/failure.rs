//! [`Failure`]: the error of a page or form, and its conversion into a response.

use axum::response::{IntoResponse, Response};
use http::{Method, StatusCode};
use maud::html;
use s3_client::{Refusal, printable};

use crate::page_request::PageRequest;
use crate::view::text::short;
use crate::view::{Page, form, url};

/// API error codes for credentials that are no longer valid.
const LOGGED_OUT: [&str; 4] = ["InvalidAccessKeyId", "InvalidClientTokenId", "InvalidToken", "ExpiredToken"];

pub(crate) type Result<T> = std::result::Result<T, Failure>;

/// An error from an API or from the console itself.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    /// The HTTP status of the error. 401 asks the user to log in, and 428 asks for a confirmation.
    pub(crate) status: StatusCode,
    /// The API's error code. Empty for the console's own errors.
    pub(crate) code: String,
    pub(crate) message: String,
}

impl Failure {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, code: String::new(), message: message.into() }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn unreadable() -> Self {
        Self::new(StatusCode::BAD_GATEWAY, "The server's response cannot be read.")
    }

    /// Returns whether the error means that the credentials are valid but lack the permission.
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self.code.as_str(), "AccessDenied" | "ForbiddenException")
    }

    pub(crate) fn is_logged_out(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED || LOGGED_OUT.contains(&self.code.as_str())
    }

    /// Builds the error response. The console's script gets plain text to show beside the form, and browsers get a
    /// page.
    pub(crate) fn respond(&self, request: &PageRequest) -> Response {
        if self.is_logged_out() {
            if request.is_scripted() || request.head.method == Method::PUT {
                let message = "Your session has ended. Reload the page to log in.";
                return (StatusCode::UNAUTHORIZED, message).into_response();
            }
            return request.redirect(&url("login", &[("next", &request.here())]));
        }
        if request.is_scripted() {
            return (self.status, printable(&self.message).into_owned()).into_response();
        }
        let asks = self.status == StatusCode::PRECONDITION_REQUIRED;
        let title = if asks { "Are you sure?" } else { self.status.canonical_reason().unwrap_or("Error") };
        let body = html! {
            section.card {
                p { (short(&self.message, 2000)) }
                @if asks {
                    form method="post" {
                        @for (name, value) in request.form.pairs() {
                            @if name == form::SECRET_KEY { (form::secret_key()) }
                            @else { input type="hidden" name=(name) value=(value); }
                        }
                        button.danger name="confirmed" value="yes" { "Confirm" }
                    }
                }
                @if request.head.method == Method::POST { a href=(request.here()) { "Go back" } }
                @else { a href="/console/" { "Go to the overview" } }
            }
        };
        (self.status, Page::new(request, title).render(body)).into_response()
    }
}

/// Maps a 404 error to `None`, unless the bucket itself is missing.
pub(crate) fn optional<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(failure) if failure.status == StatusCode::NOT_FOUND && failure.code != "NoSuchBucket" => Ok(None),
        result => result.map(Some),
    }
}

/// Maps a denial to `None`.
pub(crate) fn permitted<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(failure) if failure.is_denied() => Ok(None),
        result => result.map(Some),
    }
}

impl From<s3_wire::Error> for Failure {
    fn from(error: s3_wire::Error) -> Self {
        Self::new(error.code().status(), error.message())
    }
}

impl From<s3_client::Error> for Failure {
    fn from(error: s3_client::Error) -> Self {
        use s3_client::Error::{InvalidResponse, NotStonecrop, Refused, Request};
        match (&error, error.refusal()) {
            (Refused { status, body, .. }, Some(Refusal { code, message })) if !body.is_empty() => {
                Self { status: *status, code, message }
            }
            (Refused { status, .. }, _) => Self::new(*status, format!("The server returned {status}.")),
            (InvalidResponse { .. } | NotStonecrop, _) => Self::unreadable(),
            (Request(_), _) => {
                Self::invalid("A name or value is too long, or contains characters that are invalid in HTTP.")
            }
            _ => Self::invalid(error.to_string()),
        }
    }
}

impl From<replication_client::Error> for Failure {
    fn from(error: replication_client::Error) -> Self {
        match error {
            replication_client::Error::Request(error) => error.into(),
            error => Self::new(StatusCode::BAD_GATEWAY, error.to_string()),
        }
    }
}

impl From<oidc::Error> for Failure {
    fn from(error: oidc::Error) -> Self {
        match error {
            oidc::Error::BadToken(reason) => Self::invalid(reason),
            oidc::Error::Unreachable(reason) => Self::new(StatusCode::BAD_GATEWAY, reason),
        }
    }
}
