//! Errors. A message that starts with a capital letter has the wording that clients of the Java library expect.

use std::fmt::Arguments;

/// Messages quote the input, which may be megabytes long.
const MESSAGE_SIZE_MAX: usize = 1024;

/// The result of an operation of this crate.
pub type Result<T> = std::result::Result<T, Error>;

/// Why a request or a file was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input is malformed, or would produce invalid metadata. Respond with 400.
    #[error("{0}")]
    Invalid(String),
    /// The commit was prepared for older metadata. Respond with 409, so that the client prepares it again.
    #[error("{0}")]
    Conflict(String),
    /// The metadata has snapshots of the commit, but not all of its other effects. Report an unknown outcome, because
    /// success could lose an update, and a refusal lets the client delete the snapshots' files.
    #[error("{0}")]
    Ambiguous(String),
    /// Retry with a higher memory limit.
    #[error("reading the file takes more memory than the limit allows")]
    MemoryExceeded,
}

#[cold]
pub(crate) fn message(arguments: Arguments<'_>) -> String {
    let text = arguments.to_string();
    text[..text.floor_char_boundary(MESSAGE_SIZE_MAX)].to_owned()
}

/// Formats an [`Error::Invalid`].
macro_rules! invalid {
    ($($format:tt)+) => { $crate::Error::Invalid($crate::error::message(format_args!($($format)+))) };
}

/// Formats an [`Error::Conflict`].
macro_rules! conflict {
    ($($format:tt)+) => { $crate::Error::Conflict($crate::error::message(format_args!($($format)+))) };
}

/// Returns an [`Error::Invalid`] unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($format:tt)+) => {
        if !$condition {
            return Err($crate::error::invalid!($($format)+));
        }
    };
}

pub(crate) use {conflict, ensure, invalid};
