//! [`Error`]: the S3 error of a request, and the conversions from the errors of lower crates.

use std::borrow::Cow;

use http::HeaderName;
use http::header::{ALLOW, LAST_MODIFIED};
use identity::LookUpError;
pub use s3_wire::ErrorCode;
use s3_wire::Reason;
use s3_wire::timestamp;
use store::bucket::{SNAPSHOT_COUNT_MAX, SNAPSHOT_TOTAL_MAX};
use store::{BodyError, DeleteMarker};

/// The response header with the ID of the version that was read, written or deleted.
pub(crate) const VERSION_ID: HeaderName = HeaderName::from_static("x-amz-version-id");

/// The response header that tells whether the version that was read or deleted is a delete marker.
pub(crate) const DELETE_MARKER: HeaderName = HeaderName::from_static("x-amz-delete-marker");

/// The result of decoding and handling a request.
pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// An S3 error, with the document and headers of its response.
#[derive(Debug, thiserror::Error)]
#[error("{document}")]
pub struct Error {
    document: s3_wire::Error,
    headers: Vec<(HeaderName, String)>,
}

impl Error {
    /// Creates the error `code` with its default message.
    pub(crate) fn new(code: ErrorCode) -> Self {
        s3_wire::Error::new(code).into()
    }

    /// Creates the error `code` with a custom message.
    pub(crate) fn with_message(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        s3_wire::Error::with_message(code, message).into()
    }

    /// Creates an `InvalidArgument` error that includes the argument's name and value.
    pub(crate) fn invalid_argument(
        message: impl Into<Cow<'static, str>>,
        name: &'static str,
        value: impl Into<String>,
    ) -> Self {
        s3_wire::Error::invalid_argument(message, name, value).into()
    }

    /// Creates a `NotImplemented` error for an unsupported header, which must not be silently ignored.
    pub(crate) fn header_not_implemented(name: impl Into<String>) -> Self {
        Self::with_message(
            ErrorCode::NotImplemented,
            "A header you provided implies functionality that is not implemented",
        )
        .detail("Header", name)
    }

    /// Creates a `NotImplemented` error for a feature that needs a higher feature level.
    fn upgrade_unfinished() -> Self {
        Self::with_message(ErrorCode::NotImplemented, store::Error::UpgradeUnfinished.to_string())
    }

    /// Adds an element to the XML of the error.
    pub(crate) fn detail(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.document = self.document.detail(name, value);
        self
    }

    /// Adds a header to the response; `value` is visible ASCII.
    pub(crate) fn header(mut self, name: HeaderName, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// Returns the error code.
    pub fn code(&self) -> ErrorCode {
        self.document.code()
    }

    /// Returns the human-readable message.
    pub fn message(&self) -> &str {
        self.document.message()
    }

    /// Returns the additional XML elements of this error.
    pub(crate) fn details(&self) -> &[(&'static str, String)] {
        self.document.details()
    }

    /// Returns the additional response headers of this error.
    pub(crate) fn headers(&self) -> &[(HeaderName, String)] {
        &self.headers
    }

    /// Returns the value of an additional response header.
    pub(crate) fn header_mut(&mut self, name: &HeaderName) -> Option<&mut String> {
        self.headers.iter_mut().find(|(own, _)| own == name).map(|(_, value)| value)
    }

    /// Returns the error document, without the headers.
    pub(crate) fn into_document(self) -> s3_wire::Error {
        self.document
    }

    /// Adds the headers that describe a delete marker.
    fn delete_marker(self, marker: &DeleteMarker) -> Self {
        self.header(DELETE_MARKER, "true").header(VERSION_ID, marker.version.to_string())
    }
}

/// Maps `NoSuchKey` to `AccessDenied` for callers without `s3:ListBucket`, so that they cannot probe for keys.
pub(crate) fn hide_missing(error: Error, may_list: bool) -> Error {
    match error.code() {
        ErrorCode::NoSuchKey if !may_list => ErrorCode::AccessDenied.into(),
        _ => error,
    }
}

impl From<http_server::ProxyError> for Error {
    fn from(error: http_server::ProxyError) -> Self {
        Self::with_message(ErrorCode::InvalidRequest, error.to_string())
    }
}

impl From<bucket_access::Error> for Error {
    fn from(error: bucket_access::Error) -> Self {
        match error {
            bucket_access::Error::Store(error) => error.into(),
            bucket_access::Error::S3(error) => error.into(),
        }
    }
}

impl From<s3_wire::Error> for Error {
    fn from(document: s3_wire::Error) -> Self {
        Self { document, headers: Vec::new() }
    }
}

impl From<ErrorCode> for Error {
    fn from(code: ErrorCode) -> Self {
        Self::new(code)
    }
}

impl From<store::Error> for Error {
    fn from(error: store::Error) -> Self {
        use store::Error as Store;
        match error {
            Store::NoSuchBucket => ErrorCode::NoSuchBucket.into(),
            Store::NoSuchKey => ErrorCode::NoSuchKey.into(),
            Store::KeyDeleted(marker) => Self::new(ErrorCode::NoSuchKey).delete_marker(&marker),
            Store::NoSuchVersion(version) => {
                Self::new(ErrorCode::NoSuchVersion).detail("VersionId", version.to_string())
            }
            Store::IsDeleteMarker(marker) => Self::new(ErrorCode::MethodNotAllowed)
                .detail("ResourceType", "DeleteMarker")
                .delete_marker(&marker)
                .header(ALLOW, "DELETE")
                .header(LAST_MODIFIED, timestamp::http_date(marker.modified)),
            Store::NoSuchUpload => ErrorCode::NoSuchUpload.into(),
            Store::BucketExists => ErrorCode::BucketAlreadyOwnedByYou.into(),
            Store::BucketNotEmpty => ErrorCode::BucketNotEmpty.into(),
            Store::HasSnapshots => {
                let message = "The bucket you tried to delete has snapshots. Delete them first.";
                Self::with_message(ErrorCode::BucketNotEmpty, message)
                    .detail(Reason::ELEMENT, Reason::HasSnapshots.name())
            }
            Store::IsSnapshot => Self::with_message(ErrorCode::MethodNotAllowed, "Snapshots are read-only."),
            Store::SnapshotLocked => Self::with_message(
                ErrorCode::AccessDenied,
                "A snapshot cannot be deleted while it is locked, and its lock cannot be shortened.",
            ),
            Store::NoSuchSnapshot => {
                Self::with_message(ErrorCode::NoSuchBucket, "The specified snapshot does not exist.")
            }
            Store::TooManySnapshots => {
                let message = format!(
                    "The limit is {SNAPSHOT_COUNT_MAX} snapshots per bucket and {SNAPSHOT_TOTAL_MAX} per account. \
                     An account gets fewer if other accounts have many."
                );
                Self::with_message(ErrorCode::TooManyBuckets, message)
            }
            Store::InvalidPart { number } => Self::new(ErrorCode::InvalidPart).detail("PartNumber", number.to_string()),
            Store::InvalidPartOrder => ErrorCode::InvalidPartOrder.into(),
            Store::EntityTooSmall { number, size } => Self::new(ErrorCode::EntityTooSmall)
                .detail("ProposedSize", size.to_string())
                .detail("MinSizeAllowed", MULTIPART_PART_SIZE_MIN.to_string())
                .detail("PartNumber", number.to_string()),
            Store::EntityTooLarge { size, limit } => Self::new(ErrorCode::EntityTooLarge)
                .detail("ProposedSize", size.to_string())
                .detail("MaxSizeAllowed", limit.to_string()),
            Store::NoSuchPart { count } => {
                Self::new(ErrorCode::InvalidPart).detail("ActualPartCount", count.to_string())
            }
            Store::PartMissing { number } => Self::new(ErrorCode::NoSuchPart).detail("PartNumber", number.to_string()),
            Store::PreconditionFailed { condition } => {
                Self::new(ErrorCode::PreconditionFailed).detail("Condition", condition)
            }
            Store::NotModified(_) => ErrorCode::NotModified.into(),
            Store::InvalidRange { size } => {
                Self::new(ErrorCode::InvalidRange).detail("ActualObjectSize", size.to_string())
            }
            Store::BadDigest => ErrorCode::BadDigest.into(),
            Store::ChecksumMismatch { algorithm } => Self::with_message(
                ErrorCode::BadDigest,
                format!("The {} you specified did not match the calculated checksum.", algorithm.name()),
            ),
            Store::InvalidRequest(reason) => Self::with_message(ErrorCode::InvalidRequest, reason),
            Store::Key(error) => error.into(),
            Store::Locked => {
                let message = "Access Denied because object protected by object lock.";
                Self::with_message(ErrorCode::AccessDenied, message)
            }
            Store::InvalidStorageClass => ErrorCode::InvalidStorageClass.into(),
            Store::ClassRefused { reason } | Store::ConsentNeeded { reason } => {
                Self::with_message(ErrorCode::InvalidStorageClass, reason)
            }
            Store::NotArchived => ErrorCode::InvalidObjectState.into(),
            Store::QuotaExceeded => ErrorCode::BucketQuotaExceeded.into(),
            Store::NoObjectLock => {
                Self::with_message(ErrorCode::InvalidRequest, "Bucket is missing Object Lock Configuration")
            }
            Store::InvalidWriteOffset => ErrorCode::InvalidWriteOffset.into(),
            Store::TooManyParts => ErrorCode::TooManyParts.into(),
            Store::EncryptionTypeMismatch => ErrorCode::EncryptionTypeMismatch.into(),
            Store::ConcurrentChange => ErrorCode::OperationAborted.into(),
            Store::TokenReused => ErrorCode::IdempotencyParameterMismatch.into(),
            Store::NoSuchAnnotation => ErrorCode::NoSuchAnnotation.into(),
            Store::TooManyAnnotations => ErrorCode::AnnotationLimitExceeded.into(),
            Store::NotText => ErrorCode::UnsupportedMediaType.into(),
            Store::InvalidBucketState(reason) => Self::with_message(ErrorCode::InvalidBucketState, reason),
            Store::UpgradeUnfinished => Self::upgrade_unfinished(),
            Store::Body(error) => error.into(),
            Store::SlowDown => ErrorCode::SlowDown.into(),
            Store::DiskFull => ErrorCode::StorageFull.into(),
            error @ Store::TooFewDisks { .. } => {
                Self::with_message(ErrorCode::ServiceUnavailable, format!("Please try again later: {error}."))
            }
            Store::TierUnavailable { reason } => {
                tracing::warn!(reason, "request to a tier failed");
                let message = "Please try again later: the remote tier that stores the object is unavailable.";
                Self::with_message(ErrorCode::ServiceUnavailable, message)
            }
            Store::LostAtTier { .. } => Self::with_message(
                ErrorCode::ServiceUnavailable,
                "The object's data at its remote tier is missing, corrupt or encrypted under a lost master key. Repair \
                 the object from a backup or a replica.",
            ),
            Store::MigrationSource(reason) => {
                tracing::warn!(reason, "request to the migration source failed");
                Self::with_message(
                    ErrorCode::ServiceUnavailable,
                    "Please try again later: a request to the migration source failed.",
                )
            }
            Store::Unavailable { .. } | Store::Undecodable { .. } | Store::Superseded => {
                ErrorCode::ServiceUnavailable.into()
            }
        }
    }
}

impl From<LookUpError> for Error {
    fn from(error: LookUpError) -> Self {
        match error {
            LookUpError::UnknownKey => ErrorCode::InvalidAccessKeyId.into(),
            LookUpError::BadToken => ErrorCode::InvalidToken.into(),
            LookUpError::Expired => ErrorCode::ExpiredToken.into(),
            LookUpError::Failed(error) => error.into(),
        }
    }
}

impl From<replication::Error> for Error {
    fn from(error: replication::Error) -> Self {
        match error {
            replication::Error::Store(error) => error.into(),
            replication::Error::Identity(error) => error.into(),
            replication::Error::Peer(error) => {
                Self::with_message(ErrorCode::InvalidRequest, format!("request to the remote site failed: {error}"))
            }
            error => Self::with_message(ErrorCode::InvalidRequest, error.to_string()),
        }
    }
}

impl From<replication_wire::message::Malformed> for Error {
    fn from(error: replication_wire::message::Malformed) -> Self {
        Self::with_message(ErrorCode::InvalidRequest, error.to_string())
            .detail(Reason::ELEMENT, Reason::UnknownMessage.name())
    }
}

impl From<identity::Error> for Error {
    /// Converts the error of an identity lookup. No other errors occur, because S3 operations do not modify identities.
    fn from(error: identity::Error) -> Self {
        match error {
            identity::Error::Meta(meta::Error::UpgradeUnfinished) => Self::upgrade_unfinished(),
            identity::Error::Meta(_) | identity::Error::Contended => ErrorCode::ServiceUnavailable.into(),
            error => {
                tracing::error!(%error, "cannot read an identity");
                ErrorCode::InternalError.into()
            }
        }
    }
}

impl From<encryption::Error> for Error {
    fn from(error: encryption::Error) -> Self {
        use encryption::Error as Key;
        let (code, message) = match error {
            Key::NoSuchKey { name } => {
                return Self::with_message(ErrorCode::KmsNotFound, format!("Invalid keyId {name}"));
            }
            Key::KeyRefused { name } => {
                let message = format!("The key service denies this server access to the key {name}");
                return Self::with_message(ErrorCode::AccessDenied, message);
            }
            Key::CustomerKeyMissing => (
                ErrorCode::InvalidRequest,
                "The object was stored using a form of Server Side Encryption. The correct parameters must be provided to \
                 retrieve the object.",
            ),
            Key::CustomerKeyWrong => (
                ErrorCode::InvalidRequest,
                "The provided encryption parameters did not match the ones used originally.",
            ),
            Key::CustomerKeyUnexpected => {
                (ErrorCode::InvalidRequest, "The encryption parameters are not applicable to this object.")
            }
            Key::ServiceUnavailable { reason } => {
                tracing::error!(reason, "the key service is unavailable");
                (ErrorCode::ServiceUnavailable, "Please try again later: the key service is unavailable.")
            }
            error @ (Key::Damaged { .. } | Key::Setting { .. }) => {
                tracing::error!(%error, "cannot decrypt an object");
                (ErrorCode::InternalError, "The object cannot be decrypted: its key was replaced, or it is corrupt.")
            }
        };
        Self::with_message(code, message)
    }
}

impl From<BodyError> for Error {
    fn from(error: BodyError) -> Self {
        match error {
            BodyError::Incomplete => ErrorCode::IncompleteBody.into(),
            BodyError::TooSlow => ErrorCode::RequestTimeout.into(),
            BodyError::ChunkSignature => ErrorCode::SignatureDoesNotMatch.into(),
            BodyError::Malformed(reason) => Self::with_message(ErrorCode::InvalidRequest, reason),
            BodyError::ContentSha256Mismatch => ErrorCode::XAmzContentSha256Mismatch.into(),
        }
    }
}

/// The minimum size of every part except the last, as S3 documents it.
const MULTIPART_PART_SIZE_MIN: u64 = 5 * 1024 * 1024;
