//! [`Error`]: the content of an S3 error response.

use std::borrow::Cow;

use crate::ErrorCode;
use crate::xml::Element;

/// The result of parsing client input.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// An S3 error, as it is returned to the client.
#[derive(Debug, thiserror::Error)]
#[error("{code:?}: {message}")]
pub struct Error {
    code: ErrorCode,
    message: Cow<'static, str>,
    details: Vec<(&'static str, String)>,
}

/// The cause of an error that a client treats differently from others with the same code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// `BucketNotEmpty`: the bucket has snapshots.
    HasSnapshots,
    /// `BucketNotEmpty`: the deletion of the objects would reach a replica or a partner.
    IsReplicated,
    /// `InvalidRequest`: the replication message is damaged, or of a newer release.
    UnknownMessage,
    /// `InvalidRequest`: the listener accepts only HTTPS.
    HttpsRequired,
    /// `InvalidBucketState`: the restore or merge was undone while it ran.
    Undone,
}

impl Reason {
    /// The element of an error document that holds the name of the reason.
    pub const ELEMENT: &str = "StonecropReason";

    /// Returns the name in an error document.
    pub fn name(self) -> String {
        format!("{self:?}")
    }

    /// Returns whether an error document states this reason. Releases up to 0.7 state it only in their message.
    pub fn is_stated(self, document: &Element) -> bool {
        let text = |name| document.child_text(name).ok().flatten();
        let released = match self {
            Self::HasSnapshots => Some("The bucket you tried to delete has snapshots"),
            Self::UnknownMessage => Some("a message is damaged, or of a newer release"),
            Self::HttpsRequired => Some("accepts only HTTPS"),
            Self::IsReplicated | Self::Undone => None,
        };
        let is_in_message = || text("Message").zip(released).is_some_and(|(message, part)| message.contains(part));
        text(Self::ELEMENT).map_or_else(is_in_message, |name| name == self.name())
    }
}

impl Error {
    /// Creates an error with the default message of `code`.
    pub fn new(code: ErrorCode) -> Self {
        Self::with_message(code, code.message())
    }

    /// Creates an error with a custom message.
    pub fn with_message(code: ErrorCode, message: impl Into<Cow<'static, str>>) -> Self {
        Self { code, message: message.into(), details: Vec::new() }
    }

    /// Creates an `InvalidArgument` error that reports the argument's name and value.
    pub fn invalid_argument(
        message: impl Into<Cow<'static, str>>,
        name: &'static str,
        value: impl Into<String>,
    ) -> Self {
        Self::with_message(ErrorCode::InvalidArgument, message)
            .detail("ArgumentName", name)
            .detail("ArgumentValue", value)
    }

    /// Adds an element to the error document.
    #[must_use]
    pub fn detail(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.details.push((name, value.into()));
        self
    }

    /// Returns the machine-readable error code.
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Returns the human-readable message.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the additional elements of the error document, as names and values.
    pub fn details(&self) -> &[(&'static str, String)] {
        &self.details
    }
}

impl From<ErrorCode> for Error {
    fn from(code: ErrorCode) -> Self {
        Self::new(code)
    }
}
