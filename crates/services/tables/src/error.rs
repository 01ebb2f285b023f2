//! The errors of the REST catalog protocol.

use http::StatusCode;
use iceberg::{Identifier, Kind};
use serde_json::json;

use crate::name;

/// The maximum number of characters in a message, which may quote the request.
const MESSAGE_LENGTH_MAX: usize = 2048;

/// The result of a catalog operation.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why a catalog operation failed. Most variants contain the message for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request, or a file that it needs, is malformed or exceeds a limit.
    #[error("{0}")]
    Invalid(String),
    /// The definition of a new table or view is inconsistent.
    #[error("{0}")]
    InvalidDefinition(String),
    /// The credentials are missing or wrong.
    #[error("{0}")]
    Unauthenticated(String),
    /// The caller lacks a permission.
    #[error("{0}")]
    Forbidden(String),
    /// The bucket does not exist.
    #[error("{0}")]
    NoSuchWarehouse(String),
    /// The namespace does not exist.
    #[error("Namespace does not exist: {}", .0.join("."))]
    NoSuchNamespace(Vec<String>),
    /// The table or view does not exist.
    #[error("{} does not exist: {}", name::title(*.0), name::dotted(.1))]
    NoSuchEntry(Kind, Identifier),
    /// The server does not offer the operation.
    #[error("{0}")]
    Unsupported(String),
    /// The name is taken.
    #[error("{0}")]
    AlreadyExists(String),
    /// The namespace contains tables, views or namespaces.
    #[error("Namespace {} is not empty", .0.join("."))]
    NamespaceNotEmpty(Vec<String>),
    /// The table has changed. The client can reload it and commit again.
    #[error("{0}")]
    CommitFailed(String),
    /// The request both sets and removes the property.
    #[error("The property {0} is both updated and removed")]
    ContradictoryUpdate(String),
    /// The change may take effect. The client must keep its files.
    #[error("The outcome of the change is unknown: {0}")]
    OutcomeUnknown(String),
    /// The client can repeat the request later.
    #[error("{0}")]
    Unavailable(String),
}

impl Error {
    /// Returns the status of the response.
    pub fn status(&self) -> StatusCode {
        self.classify().0
    }

    /// Returns the protocol's name for the error.
    pub fn type_name(&self) -> &'static str {
        self.classify().1
    }

    /// Returns the body of the response.
    pub fn to_json(&self) -> Vec<u8> {
        let message: String = self.to_string().chars().take(MESSAGE_LENGTH_MAX).collect();
        let error = json!({"message": message, "type": self.type_name(), "code": self.status().as_u16()});
        json!({"error": error}).to_string().into_bytes()
    }

    fn classify(&self) -> (StatusCode, &'static str) {
        match self {
            Self::Invalid(_) => (StatusCode::BAD_REQUEST, "BadRequestException"),
            Self::InvalidDefinition(_) => (StatusCode::BAD_REQUEST, "IllegalArgumentException"),
            Self::Unauthenticated(_) => (StatusCode::UNAUTHORIZED, "NotAuthorizedException"),
            Self::Forbidden(_) => (StatusCode::FORBIDDEN, "ForbiddenException"),
            Self::NoSuchWarehouse(_) => (StatusCode::NOT_FOUND, "NoSuchWarehouseException"),
            Self::NoSuchNamespace(_) => (StatusCode::NOT_FOUND, "NoSuchNamespaceException"),
            Self::NoSuchEntry(Kind::Table, _) => (StatusCode::NOT_FOUND, "NoSuchTableException"),
            Self::NoSuchEntry(Kind::View, _) => (StatusCode::NOT_FOUND, "NoSuchViewException"),
            Self::Unsupported(_) => (StatusCode::NOT_ACCEPTABLE, "UnsupportedOperationException"),
            Self::AlreadyExists(_) => (StatusCode::CONFLICT, "AlreadyExistsException"),
            Self::NamespaceNotEmpty(_) => (StatusCode::CONFLICT, "NamespaceNotEmptyException"),
            Self::CommitFailed(_) => (StatusCode::CONFLICT, "CommitFailedException"),
            Self::ContradictoryUpdate(_) => (StatusCode::UNPROCESSABLE_ENTITY, "UnprocessableEntityException"),
            Self::OutcomeUnknown(_) => (StatusCode::INTERNAL_SERVER_ERROR, "CommitStateUnknownException"),
            Self::Unavailable(_) => (StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailableException"),
        }
    }

    /// Adds the key of the file that is invalid.
    pub(crate) fn in_file(self, key: &str) -> Self {
        match self {
            Self::Invalid(reason) => Self::Invalid(format!("Cannot read {key}: {reason}")),
            error => error,
        }
    }
}

impl From<iceberg::Error> for Error {
    fn from(error: iceberg::Error) -> Self {
        match error {
            iceberg::Error::Conflict(message) => Self::CommitFailed(message),
            iceberg::Error::Ambiguous(message) => Self::OutcomeUnknown(message),
            iceberg::Error::Invalid(_) | iceberg::Error::MemoryExceeded => Self::Invalid(error.to_string()),
        }
    }
}

impl From<store::Error> for Error {
    /// Converts the error of a read, or of a change that has had no effect.
    fn from(error: store::Error) -> Self {
        use store::Error as Store;
        match error {
            Store::NoSuchBucket => Self::NoSuchWarehouse("The bucket of the warehouse does not exist".to_owned()),
            Store::UpgradeUnfinished => Self::Unsupported(error.to_string()),
            Store::Key(encryption::Error::CustomerKeyMissing | encryption::Error::NoSuchKey { .. })
            | Store::IsSnapshot
            | Store::InvalidBucketState(_)
            | Store::InvalidRequest(_)
            | Store::Locked
            | Store::QuotaExceeded => Self::Invalid(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}
