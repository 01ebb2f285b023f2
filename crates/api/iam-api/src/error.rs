//! Error responses of the AWS Query protocol.

use std::borrow::Cow;

use http::StatusCode;
use identity::LookUpError;
use s3_wire::xml::Writer;
use s3_wire::{Error, ErrorCode};

use crate::response::IAM_NAMESPACE;

/// The result of an IAM or STS request.
pub type Result<T> = std::result::Result<T, CallError>;

/// An error response, with its code, HTTP status and message.
#[derive(Debug)]
pub struct CallError {
    code: &'static str,
    status: StatusCode,
    message: Cow<'static, str>,
}

impl CallError {
    fn new(code: &'static str, status: StatusCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, status, message: message.into() }
    }

    /// Returns the error for a parameter with an invalid format or range.
    pub(crate) fn validation(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new("ValidationError", StatusCode::BAD_REQUEST, message)
    }

    /// Returns the error for a missing parameter.
    pub(crate) fn missing(parameter: &str) -> Self {
        Self::new(
            "MissingParameter",
            StatusCode::BAD_REQUEST,
            format!("The request must contain the parameter {parameter}."),
        )
    }

    /// Returns the error for a parameter that conflicts with other parameters, the caller or the configuration.
    pub(crate) fn bad_value(message: &'static str) -> Self {
        Self::new("InvalidParameterValue", StatusCode::BAD_REQUEST, message)
    }

    /// Returns the error for a form that cannot be parsed.
    pub fn malformed(message: &'static str) -> Self {
        Self::new("MalformedQueryString", StatusCode::BAD_REQUEST, message)
    }

    /// Returns the error for an unsupported action.
    pub(crate) fn unknown_action(name: &str) -> Self {
        Self::new("InvalidAction", StatusCode::BAD_REQUEST, format!("Could not find operation {name}"))
    }

    /// Returns the error for a request that lacks a required signature.
    pub(crate) fn unsigned() -> Self {
        Self::new("MissingAuthenticationToken", StatusCode::FORBIDDEN, "Request is missing Authentication Token")
    }

    /// Returns the error for an unauthorized request.
    pub(crate) fn denied(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new("AccessDenied", StatusCode::FORBIDDEN, message)
    }

    /// Returns the error for an invalid web identity token.
    pub(crate) fn bad_web_token(message: impl Into<Cow<'static, str>>) -> Self {
        Self::new("InvalidIdentityToken", StatusCode::BAD_REQUEST, message)
    }

    /// Returns the error for an expired web identity token.
    pub(crate) fn expired_web_token() -> Self {
        Self::new("ExpiredTokenException", StatusCode::BAD_REQUEST, "The web identity token has expired.")
    }

    /// Returns the error code, which clients use to distinguish errors.
    pub fn code(&self) -> &'static str {
        self.code
    }

    /// Returns the error message.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the HTTP status of the response.
    pub fn status(&self) -> StatusCode {
        self.status
    }

    /// Returns the XML body of the response.
    pub fn document(&self, request_id: &str) -> String {
        let mut document = Writer::in_namespace("ErrorResponse", IAM_NAMESPACE);
        document.open("Error");
        document.text("Type", if self.status.is_server_error() { "Receiver" } else { "Sender" });
        document.text("Code", self.code);
        document.text("Message", &self.message);
        document.close();
        document.text("RequestId", request_id);
        document.finish()
    }
}

impl From<Error> for CallError {
    /// Converts an S3 error from the checks that all requests share, such as signature verification.
    fn from(error: Error) -> Self {
        let message = error.message().to_owned();
        match error.code() {
            ErrorCode::RequestTimeTooSkewed => Self::new("SignatureDoesNotMatch", StatusCode::FORBIDDEN, message),
            ErrorCode::AuthorizationHeaderMalformed => {
                Self::new("IncompleteSignature", StatusCode::BAD_REQUEST, message)
            }
            code => Self::new(code.as_str(), code.status(), message),
        }
    }
}

impl From<ErrorCode> for CallError {
    fn from(code: ErrorCode) -> Self {
        Error::new(code).into()
    }
}

impl From<oidc::Error> for CallError {
    fn from(error: oidc::Error) -> Self {
        match error {
            oidc::Error::BadToken(reason) => Self::bad_web_token(reason),
            oidc::Error::Unreachable(reason) => Self::new("IDPCommunicationError", StatusCode::BAD_REQUEST, reason),
        }
    }
}

impl From<ldap::Error> for CallError {
    fn from(error: ldap::Error) -> Self {
        if matches!(error, ldap::Error::Refused) {
            return Self::denied("The user name or the password is wrong.");
        }
        tracing::warn!(%error, "LDAP login failed");
        Self::new(
            "IDPCommunicationError",
            StatusCode::BAD_REQUEST,
            "The LDAP request failed. See the server log for the cause.",
        )
    }
}

impl From<LookUpError> for CallError {
    fn from(error: LookUpError) -> Self {
        match error {
            LookUpError::UnknownKey | LookUpError::BadToken => Self::new(
                "InvalidClientTokenId",
                StatusCode::FORBIDDEN,
                "The security token included in the request is invalid.",
            ),
            LookUpError::Expired => Self::new(
                "ExpiredToken",
                StatusCode::FORBIDDEN,
                "The security token included in the request is expired",
            ),
            LookUpError::Failed(error) => error.into(),
        }
    }
}

impl From<identity::Error> for CallError {
    fn from(error: identity::Error) -> Self {
        use identity::Error as Identity;
        let message = error.to_string();
        let (code, status) = match error {
            Identity::Meta(error @ meta::Error::UpgradeUnfinished) => {
                return Error::with_message(ErrorCode::NotImplemented, error.to_string()).into();
            }
            Identity::NoSuchEntity { .. } => ("NoSuchEntity", StatusCode::NOT_FOUND),
            Identity::EntityAlreadyExists { .. } => ("EntityAlreadyExists", StatusCode::CONFLICT),
            Identity::DeleteConflict(_) => ("DeleteConflict", StatusCode::CONFLICT),
            Identity::LimitExceeded { .. } => ("LimitExceeded", StatusCode::CONFLICT),
            Identity::MalformedPolicy(_) => ("MalformedPolicyDocument", StatusCode::BAD_REQUEST),
            Identity::Validation(_) => ("ValidationError", StatusCode::BAD_REQUEST),
            Identity::InvalidInput(_) => ("InvalidInput", StatusCode::BAD_REQUEST),
            Identity::Unmodifiable(_) => ("AccessDenied", StatusCode::FORBIDDEN),
            Identity::Meta(_) | Identity::Contended => ("ServiceUnavailable", StatusCode::SERVICE_UNAVAILABLE),
            Identity::OtherRootSecret | Identity::Damaged { .. } => {
                tracing::error!(error = message, "cannot read an identity record");
                return ErrorCode::InternalError.into();
            }
        };
        Self::new(code, status, message)
    }
}
