//! Error helpers. The crate uses S3 errors, because every error is returned to the client.

use std::borrow::Cow;

pub(crate) use s3_wire::{Error, ErrorCode as Code, Result};

/// Returns an error with `code` and a custom message.
pub(crate) fn refuse<T>(code: Code, message: impl Into<Cow<'static, str>>) -> Result<T> {
    Err(Error::with_message(code, message))
}

/// Returns the first characters of a client-supplied text, quoted for an error message.
pub(crate) fn excerpt(text: &str) -> String {
    format!("{:?}", &text[..text.floor_char_boundary(40)])
}
