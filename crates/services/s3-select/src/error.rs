//! Errors are those of S3, since each of them goes to the client.

use std::borrow::Cow;

pub(crate) use s3_wire::{Error, ErrorCode as Code, Result};

/// Fails with `code` and a message of its own.
pub(crate) fn refuse<T>(code: Code, message: impl Into<Cow<'static, str>>) -> Result<T> {
    Err(Error::with_message(code, message))
}

/// The beginning of a user's text, quoted for a message.
pub(crate) fn excerpt(text: &str) -> String {
    format!("{:?}", &text[..text.floor_char_boundary(40)])
}
