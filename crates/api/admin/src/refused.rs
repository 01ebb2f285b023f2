//! Error responses: a JSON body, and a status that distinguishes invalid requests from server failures.

use admin_wire::Refusal;
use admin_wire::refusal::Code;
use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use store::Maintenance;

/// The maximum size of a plain text body that is converted to an error message, in bytes.
const TEXT_SIZE_MAX: usize = 4096;

/// The error of a rejected or failed admin request.
#[derive(Debug)]
pub(crate) struct Refused {
    status: StatusCode,
    refusal: Refusal,
}

impl Refused {
    pub(crate) fn new(status: StatusCode, code: Code, message: impl Into<String>) -> Self {
        Self { status, refusal: Refusal { code, message: message.into() } }
    }

    pub(crate) fn denied(message: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, "AccessDenied".to_owned().into(), message)
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, Code::InvalidRequest, message)
    }
}

/// Converts an admin error into a response. The response also carries the error as an extension, for middleware that
/// renders it in another format.
impl IntoResponse for Refused {
    fn into_response(self) -> Response {
        let mut response = (self.status, Json(&self.refusal)).into_response();
        response.extensions_mut().insert(self.refusal);
        response
    }
}

impl From<cluster::Error> for Refused {
    fn from(error: cluster::Error) -> Self {
        use cluster::Error;

        let (status, code) = match &error {
            Error::NoSuchDisk { .. } => (StatusCode::NOT_FOUND, Code::NoSuchDisk),
            Error::NoSuchNode { .. } => (StatusCode::NOT_FOUND, Code::NoSuchNode),
            Error::InvalidDiskKind { .. } => (StatusCode::BAD_REQUEST, Code::InvalidRequest),
            Error::StillNeeded { .. } => (StatusCode::CONFLICT, Code::ConfirmationNeeded),
            Error::TooFewLeft { .. }
            | Error::TooFewMetadataNodes { .. }
            | Error::RackNeeded { .. }
            | Error::NoRoom { .. }
            | Error::Shortfall { .. }
            | Error::DiskInUse { .. }
            | Error::NotDrained { .. }
            | Error::DiskChanged { .. }
            | Error::SubstitutesLeft { .. }
            | Error::MirrorLeft { .. }
            | Error::LastDisk { .. }
            | Error::NotAdded { .. }
            | Error::NotFinished { .. }
            | Error::NotJoinable
            | Error::NotRotated { .. }
            | Error::Damaged { .. } => (StatusCode::CONFLICT, Code::Conflict),
            error if error.needs_finished_upgrade() => (StatusCode::NOT_IMPLEMENTED, Code::UpgradeUnfinished),
            _ => (StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable),
        };
        Self::new(status, code, error.to_string())
    }
}

impl From<store::Error> for Refused {
    fn from(error: store::Error) -> Self {
        let (status, code) = match &error {
            store::Error::NoSuchBucket => (StatusCode::NOT_FOUND, Code::NoSuchBucket),
            store::Error::ClassRefused { .. } => (StatusCode::CONFLICT, Code::Conflict),
            store::Error::ConsentNeeded { .. } => (StatusCode::CONFLICT, Code::ConfirmationNeeded),
            store::Error::UpgradeUnfinished => (StatusCode::NOT_IMPLEMENTED, Code::UpgradeUnfinished),
            _ => (StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable),
        };
        Self::new(status, code, error.to_string())
    }
}

/// Converts identity errors into errors about accounts, which are the only identities that operators change here.
impl From<identity::Error> for Refused {
    fn from(error: identity::Error) -> Self {
        use identity::Error;

        let (status, code) = match &error {
            Error::NoSuchEntity { .. } => (StatusCode::NOT_FOUND, Code::NoSuchAccount),
            Error::EntityAlreadyExists { .. } | Error::DeleteConflict(_) | Error::LimitExceeded { .. } => {
                (StatusCode::CONFLICT, Code::Conflict)
            }
            Error::Validation(_) | Error::InvalidInput(_) => (StatusCode::BAD_REQUEST, Code::InvalidRequest),
            _ => (StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable),
        };
        Self::new(status, code, error.to_string())
    }
}

/// Appends the missing nodes and disks to the message of an `Unavailable` error.
pub(crate) async fn name_missing(State(maintenance): State<Maintenance>, response: Response) -> Response {
    let Some(Refusal { code: Code::Unavailable, message }) = response.extensions().get::<Refusal>() else {
        return response;
    };
    let missing = maintenance.health_status().missing;
    if missing.is_empty() {
        return response;
    }
    Refused::new(response.status(), Code::Unavailable, format!("{message} ({})", missing.join(", "))).into_response()
}

/// Builds the error response for a request below `/admin/v2` that is rejected before it reaches a route.
pub fn refuse(status: StatusCode, code: &str, message: &str) -> Response {
    Refused::new(status, code.to_owned().into(), message).into_response()
}

/// Converts the plain text errors that `axum` generates to the JSON error format.
pub(crate) async fn in_json(response: Response) -> Response {
    let status = response.status();
    let is_text = response.headers().get(CONTENT_TYPE).is_none_or(|kind| kind != "application/json");
    if !(status.is_client_error() || status.is_server_error()) || !is_text {
        return response;
    }
    let code = match status {
        StatusCode::METHOD_NOT_ALLOWED => Code::MethodNotAllowed,
        _ => Code::InvalidRequest,
    };
    let text = axum::body::to_bytes(response.into_body(), TEXT_SIZE_MAX).await.unwrap_or_default();
    let message = match String::from_utf8_lossy(&text).into_owned() {
        empty if empty.is_empty() => status.canonical_reason().unwrap_or_default().to_owned(),
        text => text,
    };
    Refused::new(status, code, message).into_response()
}
