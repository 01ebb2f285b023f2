//! The errors of the protocol. Clients compare their codes, and the Terraform provider also compares their messages.

use std::fmt::Display;

use http::StatusCode;
use s3_wire::ErrorCode;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// An error response.
#[derive(Debug)]
pub struct Error {
    /// The HTTP status.
    pub status: StatusCode,
    /// The field `Code`.
    pub code: &'static str,
    /// The field `Message`.
    pub message: String,
}

impl Error {
    pub(crate) fn new(status: StatusCode, code: &'static str, message: impl Into<String>) -> Self {
        Self { status, code, message: message.into() }
    }

    pub(crate) fn bad_request(code: &'static str, message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, code, message)
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::bad_request("XMinioAdminInvalidArgument", message)
    }

    pub(crate) fn bad_body(cause: impl Display) -> Self {
        Self::bad_request("XMinioAdminConfigBadJSON", format!("The request body is invalid: {cause}."))
    }

    pub(crate) fn denied(reason: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, "AccessDenied", format!("Access Denied. {reason}"))
    }

    /// Returns the error for a change that no permission allows.
    pub(crate) fn not_allowed(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "XMinioIAMActionNotAllowed", message)
    }

    /// Returns status 501. Clients repeat a request ten times after most other server errors.
    pub(crate) fn not_implemented(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_IMPLEMENTED, "NotImplemented", message)
    }

    /// Returns the error for a missing entity of the kind `what`.
    pub(crate) fn no_such(what: &str) -> Self {
        let (code, message) = match what {
            "user" => ("XMinioAdminNoSuchUser", "The specified user does not exist. (Specified user does not exist)"),
            "group" => {
                ("XMinioAdminNoSuchGroup", "The specified group does not exist. (Specified group does not exist)")
            }
            "policy" => (
                "XMinioAdminNoSuchPolicy",
                "The canned policy does not exist. (Specified canned policy does not exist)",
            ),
            "service account" => (
                "XMinioInvalidIAMCredentials",
                "The specified service account is not found (Specified service account does not exist)",
            ),
            _ => ("XMinioAdminNoSuchAccessKey", "The specified access key does not exist."),
        };
        Self::new(StatusCode::NOT_FOUND, code, message)
    }

    pub(crate) fn unavailable(cause: impl Display) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", cause.to_string())
    }
}

impl From<s3_wire::Error> for Error {
    fn from(error: s3_wire::Error) -> Self {
        Self::new(error.code().status(), error.code().as_str(), error.message())
    }
}

impl From<ErrorCode> for Error {
    fn from(code: ErrorCode) -> Self {
        s3_wire::Error::new(code).into()
    }
}

impl From<iam::Error> for Error {
    fn from(error: iam::Error) -> Self {
        let is_secret = error != iam::Error::BadAccessKey;
        let code = if is_secret { "XMinioAdminInvalidSecretKey" } else { "XMinioAdminInvalidAccessKey" };
        Self::bad_request(code, format!("The {error}."))
    }
}

impl From<store::Error> for Error {
    fn from(error: store::Error) -> Self {
        match error {
            store::Error::NoSuchBucket => ErrorCode::NoSuchBucket.into(),
            error => Self::unavailable(error),
        }
    }
}

impl From<identity::Error> for Error {
    fn from(error: identity::Error) -> Self {
        use identity::Error as Identity;
        let message = error.to_string();
        match error {
            Identity::NoSuchEntity { what, .. } => Self::no_such(what),
            Identity::EntityAlreadyExists { .. } => Self::invalid(format!(
                "{message} The names of users, groups and policies must differ in more than case."
            )),
            Identity::DeleteConflict(_)
            | Identity::LimitExceeded { .. }
            | Identity::Validation(_)
            | Identity::InvalidInput(_) => Self::invalid(message),
            Identity::MalformedPolicy(_) => Self::bad_request("XMinioMalformedIAMPolicy", message),
            Identity::Unmodifiable(_) => Self::not_allowed(message),
            Identity::Meta(error @ meta::Error::UpgradeUnfinished) => Self::not_implemented(error.to_string()),
            Identity::Meta(_) | Identity::Contended => Self::unavailable(message),
            Identity::OtherRootSecret | Identity::Damaged { .. } => {
                tracing::error!(error = message, "cannot read an identity record");
                ErrorCode::InternalError.into()
            }
        }
    }
}
