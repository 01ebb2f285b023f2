//! Rejection of headers that request unsupported features. Ignoring them would break a guarantee that the client relies
//! on.

use http::HeaderMap;

use crate::error::{Error, ErrorCode, Result};

/// Headers that only PutObject supports. Copies and multipart uploads cannot append.
const UNSUPPORTED: [&str; 1] = ["x-amz-write-offset-bytes"];

/// Rejects the headers that copies and multipart uploads do not support.
///
/// # Errors
///
/// `NotImplemented` with the name of the header.
pub(crate) fn check_object_headers(headers: &HeaderMap) -> Result<()> {
    for name in UNSUPPORTED {
        if headers.contains_key(name) {
            return Err(Error::header_not_implemented(name));
        }
    }
    Ok(())
}

/// Rejects `x-amz-mfa`, because this server has no MFA devices to verify it with.
///
/// # Errors
///
/// `AccessDenied`.
pub(crate) fn check_second_factor(headers: &HeaderMap) -> Result<()> {
    if !headers.contains_key("x-amz-mfa") {
        return Ok(());
    }
    let message = "The code in x-amz-mfa cannot be verified: this server does not support multi-factor authentication";
    Err(Error::with_message(ErrorCode::AccessDenied, message))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{HeaderName, HeaderValue};

    #[test]
    fn promises_that_cannot_be_kept_are_refused() {
        for (name, value, expected) in [
            ("x-amz-acl", "public-read", None),
            ("x-amz-write-offset-bytes", "5", Some(ErrorCode::NotImplemented)),
            ("x-amz-meta-color", "red", None),
        ] {
            let headers = HeaderMap::from_iter([(HeaderName::from_static(name), HeaderValue::from_static(value))]);
            let found = check_object_headers(&headers).err().map(|error| error.code());
            assert_eq!(found, expected, "{name}: {value}");
        }
    }
}
